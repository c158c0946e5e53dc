"""Apache Kafka's StreamsSmokeTest under kill -9.

Its driver writes 20,000 records and checks the aggregates of two Kafka Streams applications with exactly_once_v2, while
the node is killed with kill -9 and started again. What the driver finds is what counts: every record delivered once.
"""

import subprocess
import time

from confluent_kafka.admin import AdminClient, NewTopic

from harness import jars, nodes

MAIN = "org.apache.kafka.streams.tests.StreamsSmokeTest"
TOPICS = ("data", "echo", "max", "min", "min-suppressed", "min-raw", "dif", "sum", "sws-raw", "sws-suppressed", "cnt",
          "avg", "tagg", "fk")


def start(node, role, name, protocol):
    """The driver (`run`) or an application (`process`), with its output in a file of its name."""
    properties = node.folder / f"{name}.properties"
    properties.write_text(
        f"bootstrap.servers={node.bootstrap}\nprocessing.guarantee=exactly_once_v2\nstate.dir={node.folder / name}\n"
        f"num.stream.threads=3\ngroup.protocol={protocol}\n")
    log = (node.folder / f"{name}.log").open("wb")
    command = nodes.java(MAIN, str(properties), role, heap="-Xmx512m")
    # Since 4.4, the driver and its helpers are in jars of their own.
    if tuple(map(int, nodes.KAFKA.split(".")[:2])) >= (4, 4):
        for name in ("kafka-streams", "kafka-clients"):
            fixtures = jars.single(f"org.apache.kafka:{name}:{nodes.KAFKA}:jar:test-fixtures")
            command[command.index("-cp") + 1] += f":{fixtures}/*"
    return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)


def run(node_class, folder, protocol, kills, randomness):
    """What the driver told of one run."""
    node = node_class(folder).start().wait_ready()
    processes = []
    try:
        admin = AdminClient({"bootstrap.servers": node.bootstrap})
        for created in admin.create_topics([NewTopic(topic, 5, 1) for topic in TOPICS]).values():
            created.result(30)
        processes = [start(node, "process", f"application-{n}", protocol) for n in (1, 2)]
        driver = start(node, "run", "driver", protocol)
        processes.append(driver)
        for _ in range(kills):
            time.sleep(randomness.uniform(8, 16))
            node.stop(kill=True)
            node.start().wait_ready()
        while driver.poll() is None and all(process.poll() is None for process in processes[:2]):
            time.sleep(1)
    finally:
        for process in processes:
            process.kill()
            process.wait()
        node.stop()
    return folder / "driver.log"
