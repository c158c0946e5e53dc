"""Runs the same command lines with Apache Kafka's tools and with Ottla's and compares what they print.

The command lines are those of the transcripts in crates/ottla/tests/tools; with ~ in place of $ in front of one, what
it prints changes as Ottla grows and is not recorded. Each transcript runs once with Apache
Kafka's tools and once with Ottla's, each time from the beginning against a fresh broker of the same kind.
"""

import difflib
import re
import shlex
import shutil
import struct
import subprocess
import time

from harness import nodes
from harness.nodes import HERE, ROOT
from harness.waiting import until

LAG_SECONDS = 10
SETTINGS = "setting: "
TRANSCRIPTS = ROOT / "crates" / "ottla" / "tests" / "tools"
TOOLS = "org.apache.kafka.tools"
CLASSES = {
    "kafka-acls": f"{TOOLS}.AclCommand",
    "kafka-broker-api-versions": f"{TOOLS}.BrokerApiVersionsCommand",
    "kafka-client-metrics": f"{TOOLS}.ClientMetricsCommand",
    "kafka-cluster": f"{TOOLS}.ClusterTool",
    "kafka-configs": "kafka.admin.ConfigCommand" if nodes.KAFKA < "4.4" else f"{TOOLS}.ConfigCommand",
    "kafka-console-consumer": f"{TOOLS}.consumer.ConsoleConsumer",
    "kafka-console-producer": f"{TOOLS}.ConsoleProducer",
    "kafka-console-share-consumer": f"{TOOLS}.consumer.ConsoleShareConsumer",
    "kafka-consumer-groups": f"{TOOLS}.consumer.group.ConsumerGroupCommand",
    "kafka-consumer-perf-test": f"{TOOLS}.ConsumerPerformance",
    "kafka-delegation-tokens": f"{TOOLS}.DelegationTokenCommand",
    "kafka-delete-records": f"{TOOLS}.DeleteRecordsCommand",
    "kafka-dump-log": f"{TOOLS}.DumpLogSegments",
    "kafka-e2e-latency": f"{TOOLS}.EndToEndLatency",
    "kafka-features": f"{TOOLS}.FeatureCommand",
    "kafka-get-offsets": f"{TOOLS}.GetOffsetShell",
    "kafka-groups": f"{TOOLS}.GroupsCommand",
    "kafka-leader-election": f"{TOOLS}.LeaderElectionCommand",
    "kafka-log-dirs": f"{TOOLS}.LogDirsCommand",
    "kafka-metadata-quorum": f"{TOOLS}.MetadataQuorumCommand",
    "kafka-metadata-shell": "org.apache.kafka.shell.MetadataShell",
    "kafka-producer-perf-test": f"{TOOLS}.ProducerPerformance",
    "kafka-reassign-partitions": f"{TOOLS}.reassign.ReassignPartitionsCommand",
    "kafka-replica-verification": f"{TOOLS}.ReplicaVerificationTool",
    "kafka-share-consumer-perf-test": f"{TOOLS}.ShareConsumerPerformance",
    "kafka-share-groups": f"{TOOLS}.consumer.group.ShareGroupCommand",
    "kafka-storage": "kafka.tools.StorageTool",
    "kafka-streams-application-reset": f"{TOOLS}.StreamsResetter",
    "kafka-streams-groups": f"{TOOLS}.streams.StreamsGroupCommand",
    "kafka-topics": f"{TOOLS}.TopicCommand",
    "kafka-transactions": f"{TOOLS}.TransactionsCommand",
    "kafka-verifiable-consumer": f"{TOOLS}.VerifiableConsumer",
    "kafka-verifiable-producer": f"{TOOLS}.VerifiableProducer",
    "kafka-verifiable-share-consumer": f"{TOOLS}.VerifiableShareConsumer",
}


# Tools that say something while their process ends, or leave threads behind.
ALONE = {"kafka-verifiable-consumer", "kafka-verifiable-producer", "kafka-verifiable-share-consumer",
         "kafka-metadata-shell"}
JAVA = ["java", "-Xmx256m", "-Dlog4j2.level=OFF", f"-Dlog4j2.configurationFile={HERE / 'apache' / 'silent.yaml'}",
        "-Djava.awt.headless=true", "-Duser.timezone=UTC"]


class Theirs:
    """Apache Kafka's tools, in one process where that is possible."""

    def __init__(self):
        classes, source = nodes.JAVA_CLASSES, HERE / "java" / "Tools.java"
        target = classes / "Tools.class"
        if not target.exists() or target.stat().st_mtime < source.stat().st_mtime:
            libs = nodes.apache_libs()
            subprocess.run(["javac", "-nowarn", "-cp", f"{libs}/*", "-d", str(classes), str(source)], check=True)
        self.process = subprocess.Popen(
            [*JAVA, "-cp", f"{classes}:{nodes.apache_libs()}/*", "Tools"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd="/")

    def run(self, words, stdin):
        if words[0] in ALONE:
            done = subprocess.run([*JAVA, "-cp", f"{nodes.apache_libs()}/*", CLASSES[words[0]], *words[1:]],
                                  input=stdin.encode(), capture_output=True, timeout=120)
            return done.returncode, done.stdout.decode(), done.stderr.decode()
        words = [CLASSES[words[0]], stdin, *words[1:]]
        pipe = self.process.stdin
        pipe.write(struct.pack(">i", len(words)))
        for word in words:
            data = word.encode()
            pipe.write(struct.pack(">i", len(data)) + data)
        pipe.flush()
        read = self.process.stdout.read
        code, = struct.unpack(">i", read(4))
        out = read(struct.unpack(">i", read(4))[0])
        err = read(struct.unpack(">i", read(4))[0])
        return code, out.decode(), err.decode()

    def close(self):
        self.process.stdin.close()
        self.process.wait(30)


class Ours:
    """Ottla's tools."""

    def run(self, words, stdin):
        done = subprocess.run([nodes.Ottla.binary(), *words], input=stdin.encode(), capture_output=True, timeout=120)
        return done.returncode, done.stdout.decode(), done.stderr.decode()

    def close(self):
        pass


FLAG = re.compile(r"(?<![\w-])--?[a-zA-Z][\w.-]*")
NOISE = re.compile(r"^(\[.*?\] )?(WARN|ERROR|INFO) |Caused by: |\tSuppressed: |com\.fasterxml\.| at \[Source|The consumer rebalance protocol \(KIP-848\) is production-ready!")
EXCEPTION = re.compile(r"^(Exception in thread .*)?(java|org|kafka|joptsimple|net|com)(\.\w+)*[.$]\w+(Exception|Error)\b(: )?")
UUID = re.compile(r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b")
TIME = re.compile(r"(?<![\w.-])1[0-9]{12}(?![\w])")
ID = re.compile(r"(?<![\w-])[\w-]{22}(?![\w-])")


# The rules of kafka-acls, whose order changes from run to run.
ACLS = re.compile(r"[ \t]+\(principal=.*(\n[ \t]+\(principal=.*)*")


def mask_id(match):
    text = match.group()
    is_id = re.search("[A-Z]", text) and re.search("[a-z]", text) and re.search("[0-9_-]|(.*[A-Z]){5}", text)
    return "{id}" if is_id else text


def without_traces(lines):
    """Stack traces of Java, with the line above them that names the exception."""
    kept, before = [], None
    for line in lines:
        if line.startswith(("\tat ", "\t... ")):
            if kept and kept[-1] is before and EXCEPTION.match(before):
                message = EXCEPTION.sub("", kept.pop(), count=1)
                if not (kept and message in kept[-1]):
                    kept.append(message)
        elif not NOISE.match(line):
            kept.append(line)
        before = line
    return kept


def measured(line):
    """A line without what was measured."""
    if " records/sec (" in line:
        return re.sub(r"(?<=records sent, ).*", lambda rest: re.sub(r"[0-9.]+(?= )|NaN|Infinity", "{n}", rest.group().replace("9.9th", "9th")), line)
    if re.match(r"[0-9]{4}-[0-9]{2}-[0-9]{2} [0-9:]+, ", line):
        fields = line.split(", ")
        kept = (2, 5) if len(fields) == 7 else (2, 4)
        return ", ".join(field if at in kept else "{n}" for at, field in enumerate(fields))
    if line.startswith(("Avg latency: ", "Percentiles: ")):
        return re.sub(r"(?<== )[0-9.]+|(?<=latency: )[0-9.]+", "{n}", line)
    if re.match(r"[0-9]+\t[0-9.]+$", line):
        return line.split("\t")[0] + "\t{n}"
    line = re.sub(r"(\{time\} *\t)[0-9]+ *(?=\t|$)", r"\1{n}", line)
    return re.sub(r'"avg_throughput":[0-9.E-]+', '"avg_throughput":{n}', line)


def in_order(match):
    """A list whose order changes from run to run."""
    return match.group(1) + ", ".join(sorted(match.group(2).split(", ")))


def mask(text, places):
    """What remains of an output when ids, times, hosts and the wording of help are taken out."""
    for found, shown in places:
        text = text.replace(found, shown)
    # Ottla lists the logger of a module only once that module has logged something.
    text = re.sub(r"(?m)^  \w+(::\w+)+=INFO sensitive=false .*\n", "", text)
    text = re.sub(r" crc: [0-9]+ ", " crc: {crc} ", text)
    text = re.sub(r"(?<=is not a valid JSON): .*|(?<=election data is empty), since .*", "", text)
    text = ID.sub(mask_id, TIME.sub("{time}", UUID.sub("{uuid}", text)))
    text = re.sub(r"(only supports operations \[)([A-Z_, ]+)", in_order, text)
    text = ACLS.sub(lambda rules: "\n".join(sorted("\t" + rule.strip() for rule in rules.group().split("\n"))), text)
    text = re.sub(r"()((?:\[[a-z-]+\], )+\[[a-z-]+\])", in_order, text)
    text = re.sub(r'(?<="offsets":\[)[0-9,]+', lambda found: ",".join(sorted(found.group().split(","), key=int)), text)
    text = re.sub(r"(Valid (?:states|types) are: )(.*)", in_order, text)
    lines, flags, error, style, table = [], None, None, "", False
    for line in without_traces(text.split("\n")):
        if error is not None:
            # Apache Kafka's parser spreads a refusal over lines of the same width.
            error += line if error.endswith("-") else f" {line}"
            continue
        if flags is None and re.match(r"Option( \(.*\))?\s+Description|usage: ", line):
            flags, style, table = {"-h"}, line.split(" ")[0], line.startswith("Option")
        if re.match(r"[a-z0-9.-]+:\s+error:", line) and flags is not None:
            error = line
        elif flags is None:
            lines.append(measured(line.rstrip()))
        else:
            # In a table the flags begin their lines, in a usage they are anywhere.
            if table := table or not line.strip() or line.startswith("---"):
                line = re.split(" {3,}", line[2:] if line[:2] in ("  ", "* ") else line)[0]
                line = line if line.startswith("-") and not line.startswith("---") else ""
                line = line if style == "usage" else line.split(" ")[0]
            flags.update(FLAG.findall(line))
    if flags is not None:
        lines.append("{flags: " + " ".join(sorted(flags - {"-h", "--help", "--version"})) + "}")
    if error is not None:
        lines.append(" ".join(error.split()))
    while lines and not lines[-1]:
        lines.pop()
    return lines


def read(path):
    """The steps of a transcript: lines before the outputs, the words of a command, what it is to print."""
    steps, head = [], []
    for line in path.read_text().splitlines():
        if line.startswith(("> ", "! ", "= ")) or line in (">", "!"):
            steps[-1][2].append(line)
        elif line.startswith(("$ ", "~ ")):
            steps.append((head, line[2:], [], line[0]))
            head = []
        else:
            head.append(line)
    return steps, head


def play(steps, tools, node_class, folder, expected=None):
    """What each step prints. Apache Kafka applies a change after it has answered, so a read may take time to be as expected."""
    given = [line[len(SETTINGS):].split("=", 1) for line in steps[0][0] if line.startswith(SETTINGS)]
    node = node_class(folder / "node", dict(given) | {
        "group.initial.rebalance.delay.ms": 0, "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1, "share.coordinator.state.topic.num.partitions": 3}).start()
    places = [(node.bootstrap, "{bootstrap}"), (f"127.0.0.1:{node.controller_port}", "{controller}"),
              (str(folder), "{dir}"), (f":{node.port}", ":{port}"), (f" {node.port} ", " {port} "),
              (f" {node.controller_port} ", " {port} ")]
    printed, created = [], []
    try:
        node.wait_ready()
        if node_class is nodes.Apache and nodes.KAFKA >= "4.4":
            # Its own copy is in the metadata log, where its kafka-metadata-shell needs the running broker's lock.
            data = node.folder / "data"
            shutil.copy(data / "__cluster_metadata-0" / f"{0:020}-{0:010}.checkpoint", data / "bootstrap.checkpoint")
        for head, command, _, _ in steps:
            stdin = ""
            for line in head:
                if line.startswith("file "):
                    file, content = line[5:].split(": ", 1)
                    content = fill(content, node, folder)
                    (folder / file).write_text(content.encode().decode("unicode_escape") + "\n")
                if line.startswith("stdin: "):
                    stdin = line[7:].encode().decode("unicode_escape") + "\n"
            words = shlex.split(fill(command, node, folder))
            while node_class is nodes.Apache and words[0] == "kafka-log-dirs" and created:
                wait_for_logs(node, created.pop())
            may_lag = expected and node_class is nodes.Apache and {"--describe", "--list"} & set(words)
            deadline = time.monotonic() + LAG_SECONDS
            while True:
                code, out, err = tools.run(words, stdin)
                lines = [f"> {line}".rstrip() for line in mask(out, places)] + [f"! {line}".rstrip() for line in mask(err, places)]
                lines.append(f"= {code}")
                if not may_lag or lines == expected[len(printed)] or time.monotonic() > deadline:
                    break
            created += re.findall(r"^Created topic (.+)\.$", out, re.M)
            printed.append(lines)
    finally:
        node.stop()
    return printed


def wait_for_logs(node, topic):
    """Apache Kafka creates a topic's logs after it has answered CreateTopics."""
    words = ["kafka-get-offsets", "--bootstrap-server", node.bootstrap, "--topic", topic]
    until(f"the logs of {topic}", lambda: f"{topic}:0:" in Ours().run(words, "")[1])


def fill(text, node, folder):
    text = text.replace("{b}", f"--bootstrap-server {node.bootstrap}")
    text = text.replace("{bootstrap}", node.bootstrap).replace("{controller}", f"127.0.0.1:{node.controller_port}")
    return text.replace("{dir}", str(folder))


def settled(command, lines):
    """The output without what changes from run to run in Apache Kafka: the order of resources, and a commit under way."""
    if command.startswith("kafka-acls") and " --add " in command:
        return sorted(lines)
    return [line.replace("\tPrepareCommit", "\tCompleteCommit") for line in lines]


def compare(steps, theirs, ours, name):
    """How many steps differ; shows how."""
    differ = 0
    for (_, command, _, _), expected, found in zip(steps, theirs, ours):
        if settled(command, expected) != settled(command, found):
            differ += 1
            print(f"\n{name}: $ {command}")
            print("\n".join(list(difflib.unified_diff(expected, found, "Apache Kafka", "Ottla", lineterm="", n=1))[2:]))
    return differ
