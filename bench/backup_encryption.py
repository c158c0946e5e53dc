"""The CPU that a passphrase adds to a backup: `python3 bench/backup_encryption.py [MEGABYTES]`.

Full backups of one topic go to a directory, with and without a passphrase in turn. That is the worst case, because
an upload to an object store costs more CPU than a file does, with or without encryption.
"""

import os
import pathlib
import random
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "interop"))

from confluent_kafka import Producer  # noqa: E402
from harness import nodes  # noqa: E402
from harness.local_cluster import LocalCluster  # noqa: E402

RECORD = random.randbytes(1_000)
SAMPLES = 7


def fill(bootstrap: str, topic: str, megabytes: int) -> None:
    producer = Producer({"bootstrap.servers": bootstrap})
    for _ in range(megabytes):
        for _ in range(1_000):
            producer.produce(topic, RECORD)
        producer.flush()


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def backup_seconds(node: nodes.Ottla, location: pathlib.Path, topic: str, passphrase: str | None) -> float:
    """The CPU time of the command and of the node."""
    environment = {name: value for name, value in os.environ.items() if name != "OTTLA_BACKUP_PASSPHRASE"}
    if passphrase:
        environment["OTTLA_BACKUP_PASSPHRASE"] = passphrase
    command = [nodes.Ottla.binary(), "backup", "create", location.as_uri(), "--topic", topic]
    before = children_seconds() + node.cpu_seconds()
    subprocess.run([*command, "--server", node.bootstrap], env=environment, check=True, capture_output=True)
    seconds: float = children_seconds() + node.cpu_seconds() - before
    shutil.rmtree(location)
    return seconds


def main() -> None:
    megabytes = int(sys.argv[1]) if len(sys.argv) > 1 else 1_000
    with tempfile.TemporaryDirectory(prefix="ottla-bench-backup-") as name:
        folder = pathlib.Path(name)
        with LocalCluster(nodes.Ottla, folder / "site", 1, {}) as site:
            for topic, size in (("full", megabytes), ("empty", 0)):
                site.ottla("topic", "create", topic, "--partitions", 6)
                fill(site.bootstrap, topic, size)
            cases = [(topic, passphrase) for topic in ("full", "empty") for passphrase in (None, "sesame")]
            samples = [[backup_seconds(site.nodes[0], folder / "b", *case) for case in cases] for _ in range(SAMPLES)]
    clear, encrypted, clear_empty, encrypted_empty = (statistics.median(it) for it in zip(*samples, strict=True))
    # A backup of the empty topic has what does not grow with the records, above all the key derivation.
    clear_ms = (clear - clear_empty) / megabytes * 1e6
    encrypted_ms = (encrypted - encrypted_empty) / megabytes * 1e6
    ratio = encrypted_ms / clear_ms
    print(f"CPU per GB: {clear_ms:.0f} ms in clear, {encrypted_ms:.0f} ms encrypted, {ratio:.2f} times as much")
    print(f"CPU per backup for the key: {(encrypted_empty - clear_empty) * 1e3:.0f} ms")


if __name__ == "__main__":
    main()
