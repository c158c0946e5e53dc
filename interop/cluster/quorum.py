"""Clusters of Ottla's and Apache Kafka's nodes, mixed: one quorum, brokers of both kinds, every leader killed.

Each scenario starts three nodes, all of them broker and controller, on loopback. The leader of the quorum is killed
with kill -9 and started again, several times; a topic is made between any two kills, and at the end every node knows all
of them. Both kinds of tools describe the quorum through both kinds of nodes.

The scenario "records" kills the node that leads everything, quorum and partition, while a Java producer writes with
acks=all: nothing acknowledged may be lost, and it says how long nothing was acknowledged.
"""

import json
import re
import subprocess
import time

from harness import nodes
from harness.local_cluster import LocalCluster, retry
from harness.nodes import Apache, Ottla
from harness.waiting import Failure

REASSIGN, ELECT, LOG_DIRS = "kafka-reassign-partitions", "kafka-leader-election", "kafka-log-dirs"
QUORUM, TOPICS, STORAGE = "kafka-metadata-quorum", "kafka-topics", "kafka-storage"
CLUSTER, FEATURES = "kafka-cluster", "kafka-features"
CLASSES = {
    CLUSTER: "org.apache.kafka.tools.ClusterTool", FEATURES: "org.apache.kafka.tools.FeatureCommand",
    QUORUM: "org.apache.kafka.tools.MetadataQuorumCommand", TOPICS: "org.apache.kafka.tools.TopicCommand",
    STORAGE: "kafka.tools.StorageTool", REASSIGN: "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
    ELECT: "org.apache.kafka.tools.LeaderElectionCommand", LOG_DIRS: "org.apache.kafka.tools.LogDirsCommand",
}

QUIET_JAVA = ["java", "-Xmx256m", "-Dlog4j2.level=OFF", f"-Dlog4j2.configurationFile={nodes.HERE / 'apache' / 'silent.yaml'}",
              "-Djava.awt.headless=true", "-Duser.timezone=UTC"]


def run(tool, *words, apache=False, check=True, seconds=60):
    """What a tool prints; Ottla's, unless Apache Kafka's is asked for."""
    command = [*QUIET_JAVA, "-cp", f"{nodes.apache_libs()}/*", CLASSES[tool], *words] if apache else [Ottla.binary(), tool, *words]
    done = subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=seconds)
    text = done.stdout.decode()
    if check and done.returncode != 0:
        raise Failure(f"{tool} {' '.join(map(str, words))}:\n{text}")
    return text


class Cluster(LocalCluster):
    """Three nodes with one quorum. Kinds are given in the order of the nodes' ids, 1 to 3."""

    def __init__(self, folder, kinds, settings):
        kind = iter(kinds)
        # The built-in services keep their defaults, as in a properties file that comes from Apache Kafka.
        super().__init__(lambda *how: next(kind)(*how), folder, len(kinds), dict.fromkeys(nodes.NO_HTTP, "") | settings)

    def voters(self, node, **how):
        """The ids of the voters, as a node tells them."""
        return [int(number) for number in re.findall(r'"id": (\d+)', self.status(node, **how)["CurrentVoters"])]

    def status(self, node, **how):
        """What a node tells of the quorum, by name."""
        text = run(QUORUM, "--bootstrap-server", node.bootstrap, "describe", "--status", **how)
        return dict(re.findall(r"(\w+):\s+(.*)", text))

    def leader(self, among):
        """The node that leads the quorum, as one of these nodes says."""
        number = retry("a leader", lambda: int(self.status(among[0])["LeaderId"]))
        return self.nodes[number - 1]

    def make_topic(self, name, through):
        make = ("--bootstrap-server", through.bootstrap, "--create", "--topic", name, "--partitions", 1,
                "--replication-factor", 1, "--if-not-exists")
        retry(f"topic {name}", lambda: run(TOPICS, *make))

    def topics(self, node):
        return set(run(TOPICS, "--bootstrap-server", node.bootstrap, "--list").split())


#: The kinds of nodes, and whether they are killed or stopped in order.
RECORDS = {
    "records": ([Ottla] * 3, True), "records-rolling": ([Ottla] * 3, False),
    "records-mixed": ([Ottla, Apache, Ottla], True),
}
#: The kinds of nodes, and whether their quorum is dynamic.
SCENARIOS = {
    "static-two-of-ottla": ([Ottla, Ottla, Apache], False),
    "static-one-of-ottla": ([Apache, Ottla, Apache], False),
    "dynamic-first-of-ottla": ([Ottla, Apache, Ottla], True),
    "dynamic-first-of-apache": ([Apache, Ottla, Apache], True),
}


def format_dynamic(cluster):
    """Formats the directories of a dynamic quorum, each with the tool of the other kind."""
    for node in cluster.nodes:
        # The first node votes alone at first; the others know where it is.
        node.settings |= {"controller.quorum.voters": "",
                          "controller.quorum.bootstrap.servers": f"127.0.0.1:{cluster.nodes[0].controller_port}"}
        node.folder.mkdir(parents=True, exist_ok=True)
        (node.folder / "server.properties").write_text(node.properties())
        way = "--standalone" if node.id == 1 else "--no-initial-controllers"
        run(STORAGE, "format", "-t", nodes.CLUSTER_ID, "-c", node.folder / "server.properties", way,
            apache=isinstance(node, Ottla))


def change_voters(cluster):
    """Adds the second and third node to the voters, removes and adds one again, through brokers and controllers."""
    first, *others = cluster.nodes

    def change(*words, apache, controller=False):
        at = ("--bootstrap-controller", f"127.0.0.1:{first.controller_port}") if controller else ("--bootstrap-server", first.bootstrap)
        retry(" ".join(map(str, words)), lambda: run(QUORUM, *at, *words, apache=apache))

    for number, node in enumerate(others):
        file = node.folder / "server.properties"
        change("--command-config", file, "add-controller", apache=number == 0, controller=number == 1)
    retry("three voters", lambda: cluster.voters(first) == [1, 2, 3])
    last = others[-1]
    meta = (last.folder / "data" / "meta.properties").read_text()
    directory = re.search(r"directory.id=(\S+)", meta).group(1)
    change("remove-controller", "--controller-id", last.id, "--controller-directory-id", directory, apache=True)
    retry("two voters", lambda: cluster.voters(first) == [1, 2])
    change("--command-config", last.folder / "server.properties", "add-controller", apache=False)
    retry("three voters", lambda: cluster.voters(first) == [1, 2, 3])


def use_features_of_4_4(cluster: Cluster) -> None:
    """Raises the feature levels, and unregisters the controllers that do not lead, which then register again."""
    at = ("--bootstrap-server", cluster.bootstrap)
    retry("the upgrade", lambda: run(FEATURES, *at, "upgrade", "--feature", "metadata.version=33", "--feature", "share.version=2"))
    leader = cluster.leader(cluster.nodes)
    for number, node in enumerate(node for node in cluster.nodes if node is not leader):
        run(CLUSTER, "unregister-controller", "--bootstrap-server", node.bootstrap, "--id", node.id, apache=number == 0)
    # An upgrade needs the registration of every voter.
    retry("registrations", lambda: run(FEATURES, *at, "upgrade", "--feature", "share.version=2", "--dry-run"))


def kill_leaders(cluster, kills):
    """Kills whoever leads, again and again; what was made stays."""
    made, gaps = set(), []
    for number in range(kills):
        leader = cluster.leader(cluster.nodes)
        leader.stop(kill=True)
        began = time.time()
        others = [node for node in cluster.nodes if node is not leader]
        name = f"topic-{number}"
        cluster.make_topic(name, others[number % 2])
        gaps.append((type(leader).__name__, round(time.time() - began, 1)))
        made.add(name)
        leader.start().wait_ready(180)
    for node in cluster.nodes:
        retry(f"all topics on node {node.id}", lambda: made <= cluster.topics(node), 30)
    return gaps


#: Three copies of everything.
REPLICATED = {"default.replication.factor": 3, "min.insync.replicas": 2, "offsets.topic.replication.factor": 3}


class Producer:
    """Apache Kafka's verifiable producer, and when its records were acknowledged, in ms, by their values."""

    def __init__(self, bootstrap, topic, log):
        command = nodes.java("org.apache.kafka.tools.VerifiableProducer", "--bootstrap-server", bootstrap, "--topic", topic,
                             "--throughput", "500", "--acks", "-1")
        self.process = subprocess.Popen([str(word) for word in command], stdout=log.open("wb"), stderr=subprocess.STDOUT)
        self.log, self.seen = log.open(), {}

    def acknowledged(self):
        """Reads on where it stopped; the last line may not be complete."""
        while (start := self.log.tell()) is not None and (line := self.log.readline()):
            if not line.endswith("\n"):
                self.log.seek(start)
                break
            if '"producer_send_success"' in line:
                record = json.loads(line)
                self.seen[int(record["value"])] = record["timestamp"]
        return self.seen


def read_all(bootstrap, topic, errors, *how):
    """The records of a topic in order, until none comes for 15 s."""
    command = [Ottla.binary(), "kafka-console-consumer", "--bootstrap-server", bootstrap, "--topic", topic, *how,
               "--timeout-ms", "15000"]
    return [int(line) for line in subprocess.run(command, stdout=subprocess.PIPE, stderr=errors.open("wb")).stdout.split()]


def keep_records(name, folder, kills, kinds, kill):
    """Kills or stops whoever leads quorum and partition, while records come in."""
    cluster = Cluster(folder, kinds, REPLICATED)
    gaps = []
    with cluster:
        topic, anywhere = "kept", cluster.bootstrap
        retry("a topic", lambda: run(TOPICS, "--bootstrap-server", anywhere, "--create", "--topic", topic, "--if-not-exists"))
        log = cluster.nodes[0].folder.parent / "producer.log"
        producer = Producer(anywhere, topic, log)
        cluster.stack.callback(producer.process.kill)
        retry("records", lambda: len(producer.acknowledged()) > 500)

        def partition():
            text = run(TOPICS, "--bootstrap-server", anywhere, "--describe", "--topic", topic)
            isr = re.search(r"Isr: ([\d,]+)", text).group(1)
            return int(re.search(r"Leader: (\d+)", text).group(1)) if isr.count(",") == 2 else None

        for _ in range(kills):
            retry("all in sync", partition)
            leader = cluster.leader(cluster.nodes)
            if partition() != leader.id:
                move_leadership(cluster, topic, leader)
            killed = time.time() * 1000
            leader.stop(kill=kill)
            retry("records again", lambda: list(producer.acknowledged().values())[-1] > killed + 3000)
            times = sorted(producer.acknowledged().values())
            gaps.append((type(leader).__name__, max(b - a for a, b in zip(times, times[1:]) if b > killed - 100)))
            leader.start().wait_ready(180)
        producer.process.terminate()
        producer.process.wait(60)
        sent = producer.acknowledged()
        found = read_all(anywhere, topic, log.parent / "consumer.err", "--partition", "0", "--offset", "earliest")
        of_group = read_all(anywhere, topic, log.parent / "group.err", "--group", "readers", "--from-beginning")
        assert of_group == found, f"a group reads {len(of_group)} records of {len(found)}"
        lost = sent.keys() - set(found)
        print(f"{name}: {len(sent)} records acknowledged, {len(lost)} lost, {len(found) - len(set(found))} doubled; "
              f"{len(gaps)} nodes {'killed' if kill else 'stopped'}, ms without an acknowledgement: {summary(gaps)}", flush=True)
        assert not lost and len(found) == len(set(found)), sorted(lost)[:10]


def compare_tools(folder):
    """Both kinds of tools move replicas and elect leaders on three nodes; each prints what the other does."""
    cluster = Cluster(folder, [Ottla] * 3, REPLICATED)
    at = ("--bootstrap-server", cluster.bootstrap)
    with cluster:
        run(TOPICS, *at, "--create", "--topic", "moved", "--replica-assignment", "1:2,2:3")
        plans = {"away": [[2, 3], [3, 1]], "back": [[1, 2], [2, 3]]}
        for plan, replicas in plans.items():
            partitions = [{"topic": "moved", "partition": index, "replicas": ids} for index, ids in enumerate(replicas)]
            (folder / f"{plan}.json").write_text(json.dumps({"version": 1, "partitions": partitions}))
        (folder / "topics.json").write_text('{"version":1,"topics":[{"topic":"moved"}]}')

        def steps(apache):
            seen = []

            def see(tool, *words, masked=r"$^", again=None):
                def ask():
                    return run(tool, *at, *words, apache=apache, check=False)
                text = retry(again, lambda: (text := ask()) and again in text and text) if again else ask()
                seen.append(f"{tool} {words[0]}\n" + re.sub(masked, "#", text))

            see(REASSIGN, "--generate", "--topics-to-move-json-file", folder / "topics.json", "--broker-list", "1,2,3",
                masked=r"Proposed[\s\S]*")
            for plan in plans:
                file = ("--reassignment-json-file", folder / f"{plan}.json")
                see(REASSIGN, "--execute", *file, "--throttle", "1000000", masked=r'"partitions":.*')
                see(REASSIGN, "--verify", *file, again="Clearing topic-level throttles")
                see(REASSIGN, "--list")
                see(ELECT, "--election-type", "preferred", "--topic", "moved", "--partition", "0")
                see(ELECT, "--election-type", "preferred", "--all-topic-partitions")
                see(TOPICS, "--describe", "--topic", "moved", masked=r"TopicId: \S+")
            see(LOG_DIRS, "--describe", "--topic-list", "moved", "--broker-list", "1,2,3")
            see(QUORUM, "describe", "--replication", masked=r"\d{2,}")
            return seen

        theirs, ours = steps(True), steps(False)
        differ = [f"--- Apache Kafka's\n{a}\n+++ Ottla's\n{b}" for a, b in zip(theirs, ours) if a != b]
        print("\n".join(differ) or f"{len(ours)} answers are the same from both kinds of tools", flush=True)
        assert not differ


def summary(gaps):
    """The median and the longest gap, by the kind of node that led."""
    by_kind = {kind: sorted(ms for of, ms in gaps if of == kind) for kind in dict(gaps)}
    return ", ".join(f"{kind} median {all[len(all) // 2]} longest {all[-1]}" for kind, all in by_kind.items())


def move_leadership(cluster, topic, node):
    """Makes a node the leader of partition 0."""
    others = [other.id for other in cluster.nodes if other is not node]
    replicas = [node.id, *others]
    folder = node.folder.parent
    (folder / "replicas.json").write_text(json.dumps({"version": 1, "partitions": [
        {"topic": topic, "partition": 0, "replicas": replicas}]}))
    at = ("--bootstrap-server", cluster.bootstrap)
    run(REASSIGN, *at, "--reassignment-json-file", folder / "replicas.json", "--execute")
    retry("the reassignment", lambda: "in progress" not in run(REASSIGN, *at, "--list"))
    run(ELECT, *at, "--election-type", "preferred", "--topic", topic, "--partition", 0, check=False)
