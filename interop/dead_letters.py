"""Dead letter topics (KIP-1191) of Apache Kafka 4.4 and of Ottla, on loopback.

dead_letters.py [SCENARIO ...]

records   both brokers write the same dead letters and treat the settings alike; Ottla at share.version 1 and 2
handover  each broker writes the dead letter that the other still owed in its data directory

The variable OTTLA names the binary.
"""

import difflib
import pathlib
import struct
import subprocess
import sys

from harness import nodes
from round_trip import NO_HTTP

SETTINGS: dict[str, object] = {
    "offsets.topic.num.partitions": 1, "share.coordinator.state.topic.num.partitions": 1,
    "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
    "group.share.min.record.lock.duration.ms": 1000, "group.share.min.heartbeat.interval.ms": 100,
    "group.share.heartbeat.interval.ms": 200,
}
#: Ottla copies a record's own headers too; see COMPAT.md.
OWN_HEADER = "[own=1, "
#: A batch starts with its base offset and the size of the rest.
BATCH_PREFIX = struct.Struct(">qi")


def observe(kind: type[nodes.Node], folder: pathlib.Path, *words: str, upgrade: bool = False) -> list[str]:
    """Runs java/DeadLetters.java against a broker, which is then killed."""
    node = kind(folder, {**SETTINGS, **(NO_HTTP if kind is nodes.Ottla else {})})
    try:
        node.start().wait_ready(300)
        if upgrade:
            features = [nodes.Ottla.binary(), "kafka-features", "--bootstrap-server", node.bootstrap, "upgrade"]
            subprocess.run([*features, "--feature", "share.version=2"], check=True, stdout=subprocess.DEVNULL)
        command = nodes.java_program("DeadLetters", words[0], node.bootstrap, *words[1:])
        command = [word.replace("log4j2.properties", "silent.yaml") for word in command]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=600).stdout.splitlines()
    finally:
        node.stop(kill=True)


def directory(name: str) -> pathlib.Path:
    return pathlib.Path(nodes.fresh(nodes.CACHE / "run" / f"dead-letters-{name}"))


def compare(what: str, apache: list[str], ottla: list[str]) -> bool:
    ottla = [line.replace(OWN_HEADER, "[") for line in ottla]
    difference = list(difflib.unified_diff(apache, ottla, "Apache Kafka", "Ottla", lineterm="", n=0))
    print("\n".join(difference) or f"{what}: the same {len(apache)} facts", flush=True)
    return not difference


def records() -> bool:
    expected = observe(nodes.Apache, directory("apache"), "records")
    same = [
        compare(f"share.version {n}", expected, observe(nodes.Ottla, directory("ottla"), "records", upgrade=n == 2))
        for n in (1, 2)
    ]
    return all(same)


def drop_last_batch(segment: pathlib.Path) -> None:
    data, start = segment.read_bytes(), 0
    while (end := start + BATCH_PREFIX.size + BATCH_PREFIX.unpack_from(data, start)[1]) < len(data):
        start = end
    segment.write_bytes(data[:start])


def handover() -> bool:
    # Ottla keeps the record in the archiving state for as long as the dead letter topic is missing.
    folder = directory("from-ottla")
    observe(nodes.Ottla, folder, "reject", "false", upgrade=True)
    by_apache = observe(nodes.Apache, folder, "resume")
    # Apache Kafka gives up instead. Without its last state write, it has crashed before it archived the record.
    folder = directory("from-apache")
    observe(nodes.Apache, folder, "reject", "true")
    drop_last_batch(folder / "data" / "__share_group_state-0" / "00000000000000000000.log")
    by_ottla = observe(nodes.Ottla, folder, "resume")
    assert by_apache[0] == "delivered: next" and len(by_apache) == 2, by_apache
    return compare("handover", by_apache, by_ottla)


def main() -> None:
    scenarios = {"records": records, "handover": handover}
    same = [scenarios[name]() for name in sys.argv[1:] or scenarios]
    sys.exit(0 if all(same) else 1)


if __name__ == "__main__":
    main()
