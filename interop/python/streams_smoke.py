"""Apache Kafka's StreamsSmokeTest under kill -9: streams_smoke.py [--protocol classic|streams] [--kills N] [--apache]

Its driver writes 20,000 records and checks the aggregates of two Kafka Streams applications with exactly_once_v2, while
the node is killed with kill -9 and started again. What the driver finds is what counts: every record delivered once.

Ends with 1 when it finds anything wrong.
"""

import argparse
import pathlib
import random
import re
import subprocess
import sys
import time

from confluent_kafka.admin import AdminClient, NewTopic

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness import nodes  # noqa: E402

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
    return subprocess.Popen(nodes.java(MAIN, str(properties), role, heap="-Xmx512m"), stdin=subprocess.DEVNULL,
                            stdout=log, stderr=subprocess.STDOUT)


def run(options, randomness):
    """What the driver told of one run."""
    node_class = nodes.Apache if options.apache else nodes.Ottla
    folder = nodes.CACHE / "run" / f"streams-smoke-{node_class.__name__.lower()}-{options.protocol}"
    node = node_class(nodes.fresh(folder)).start().wait_ready()
    processes = []
    try:
        admin = AdminClient({"bootstrap.servers": node.bootstrap})
        for created in admin.create_topics([NewTopic(topic, 5, 1) for topic in TOPICS]).values():
            created.result(30)
        processes = [start(node, "process", f"application-{n}", options.protocol) for n in (1, 2)]
        driver = start(node, "run", "driver", options.protocol)
        processes.append(driver)
        for _ in range(options.kills):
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


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--protocol", choices=("classic", "streams"), default="classic")
    arguments.add_argument("--kills", type=int, default=2)
    arguments.add_argument("--seed", type=int, default=int(time.time()))
    arguments.add_argument("--apache", action="store_true", help="kills Apache Kafka instead")
    options = arguments.parse_args()
    randomness = random.Random(options.seed)
    for _ in range(5):
        began, log = time.time(), run(options, randomness)
        told = log.read_text()
        # The driver asks where partitions end, and then for the end once more: it gives up when a transaction of the
        # applications ends in between.
        if "is larger than topic endOffset" not in told:
            break
        print("the driver has overtaken itself; once more", file=sys.stderr)
    verdicts = [line for line in told.splitlines() if re.fullmatch("[A-Z-]+", line.strip("- "))]
    ok = "SUCCESS" in verdicts and "ALL-RECORDS-DELIVERED" in verdicts
    print(f"{'Apache Kafka' if options.apache else 'Ottla'}: {options.protocol}, seed {options.seed}, {options.kills} "
          f"kills, {', '.join(verdicts)}, in {time.time() - began:.0f} s: {'ok' if ok else 'NOT ok, see ' + str(log)}")
    sys.exit(0 if ok else 1)


main()
