"""The client scenarios of `broker/`. Each prints what it sees of a broker as `name: value` lines."""

import shutil
import subprocess

from harness import install, nodes
from harness.nodes import HERE
from harness.run import requirements

CLIENTS = HERE / "broker" / "clients"
EXPECTED = HERE / "broker" / "expected"
KAFKAJS = "2.2.4"


def prepare_python():
    """Returns an interpreter with confluent-kafka and kafka-python."""
    return install.python(*requirements(HERE / "harness"), *requirements(HERE / "broker"))


def prepare_node():
    """Returns a directory in which programs can import KafkaJS."""
    def fill(folder):
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", folder, f"kafkajs@{KAFKAJS}"], check=True)

    return install.installed(f"kafkajs-{KAFKAJS}", fill)


def with_kafkajs(program):
    """Returns the command that runs a Node.js program which imports KafkaJS."""
    copy = prepare_node() / program.name
    # Another suite may be reading the copy.
    with nodes.locked(copy.name):
        shutil.copy(program, copy.with_suffix(".new")).replace(copy)
    return ["node", str(copy)]


def java_scenario(main):
    return ["java", "javac", "mvn"], nodes.apache_libs, lambda b: nodes.java_program(main, b)


SCENARIOS = {
    "confluent": (["python3"], prepare_python, lambda b: [prepare_python(), CLIENTS / "confluent.py", b]),
    "kafka_python": (["python3"], prepare_python, lambda b: [prepare_python(), CLIENTS / "kafka_python.py", b]),
    "kafkajs": (["node", "npm"], prepare_node, lambda b: [*with_kafkajs(CLIENTS / "kafkajs.mjs"), b]),
    "java": java_scenario("Scenario"),
    "transactions": java_scenario("Transactions"),
    "consumer_groups": java_scenario("ConsumerGroups"),
    "consumer_group_requests": java_scenario("ConsumerGroupRequests"),
    "share_groups": java_scenario("ShareGroups"),
    "telemetry": java_scenario("Telemetry"),
    "streams": java_scenario("Streams"),
    "kcat": (["kcat"], lambda: None, lambda b: [CLIENTS / "kcat.sh", b]),
}
if nodes.KAFKA >= "4.4":
    SCENARIOS["group_versions"] = java_scenario("GroupVersions")
#: Ottla has the settings and the group coordinator of Kafka 4.4, so older clients are compared on that broker too.
ON_KAFKA_4_4 = ("confluent", "java", "consumer_groups", "consumer_group_requests", "share_groups", "streams")


#: Assignments at once, not a second after the last, so that answers do not depend on when requests come; and short
#: times, for members that fall silent.
CONSUMER_GROUPS = {
    "group.consumer.assignment.interval.ms": 0, "group.consumer.min.heartbeat.interval.ms": 100,
    "group.consumer.heartbeat.interval.ms": 200, "group.consumer.min.session.timeout.ms": 1000,
    "group.consumer.session.timeout.ms": 20000,
}
SHARE_GROUPS = {
    "share.coordinator.state.topic.num.partitions": 1, "share.coordinator.state.topic.replication.factor": 1,
    "share.coordinator.state.topic.min.isr": 1, "group.share.min.record.lock.duration.ms": 1000,
    "group.share.min.heartbeat.interval.ms": 100, "group.share.heartbeat.interval.ms": 200,
}


def settings(name, node_class, folder):
    """What a node is started with besides what all nodes are."""
    if name.startswith("consumer_group"):
        return CONSUMER_GROUPS
    if name == "share_groups":
        return SHARE_GROUPS
    if name == "group_versions":
        return {"group.streams.topology.description.plugin.class": "org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin"}
    if name != "telemetry":
        return {}
    received = folder / "telemetry"
    received.mkdir(parents=True)
    nodes.java_program("Telemetry")  # its plug-in is to be there when Apache Kafka starts
    if node_class is nodes.Apache:
        return {"telemetry.max.bytes": 2000, "metric.reporters": "Telemetry$Reporter",
                "telemetry.test.file": received / "received.jsonl"}
    return {"telemetry.max.bytes": 2000, "telemetry.receiver.dir": received}


def run(name, node_class, folder):
    """The lines a scenario prints against a fresh node."""
    SCENARIOS[name][1]()
    node = node_class(folder, settings(name, node_class, folder)).start()
    try:
        node.wait_ready()
        command = [str(part) for part in SCENARIOS[name][2](node.bootstrap)]
        result = subprocess.run(command, stdout=subprocess.PIPE, stderr=(folder / "scenario.err").open("wb"),
                                timeout=300, cwd=folder)
        lines = [line for line in result.stdout.decode().splitlines() if ": " in line]
        if result.returncode != 0:
            lines.append(f"exit: {result.returncode}")
    except subprocess.TimeoutExpired as late:
        lines = (late.stdout or b"").decode().splitlines() + ["exit: did not end in 300 s"]
    finally:
        node.stop()
    return lines
