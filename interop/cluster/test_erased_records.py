"""After an erasure, a marker is in no file of three nodes and their store, and the command names the other copies."""

import subprocess
from pathlib import Path

import pytest
from confluent_kafka import Producer

from harness.local_cluster import LocalCluster, retry
from harness.nodes import Ottla
from harness.waiting import TIMEOUT_SECONDS, until

MARKER = "leaked-password"
SETTINGS = {"offsets.topic.replication.factor": 3, "offsets.topic.num.partitions": 1}


def run(cluster: LocalCluster[Ottla], *words: object) -> str:
    """Returns both outputs of a command, which must succeed."""
    command = [str(word) for word in (Ottla.binary(), *words, "--server", cluster.bootstrap)]
    done = subprocess.run(command, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


def write(cluster: LocalCluster[Ottla], *batches: list[str]) -> None:
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "linger.ms": 1000})
    producer.list_topics("t", timeout=TIMEOUT_SECONDS)
    for batch in batches:
        for value in batch:
            producer.produce("t", value, partition=0)
        assert producer.flush(TIMEOUT_SECONDS) == 0


def values(cluster: LocalCluster[Ottla]) -> list[str]:
    return cluster.ottla("record", "read", "t", "--from", "beginning", "--values").split()


def files_with_marker(*folders: Path) -> list[Path]:
    found = []
    for path in (path for folder in folders for path in folder.rglob("*")):
        try:
            if path.is_file() and MARKER.encode() in path.read_bytes():
                found.append(path)
        except FileNotFoundError:
            continue
    return found


@pytest.mark.parametrize("command", ["trim t --offset 3 --execute", "delete t"])
def test_an_erasure_reaches_a_broker_that_has_just_crashed(command: str, directory: Path) -> None:
    with LocalCluster(Ottla, directory, 3, SETTINGS) as cluster:
        cluster.ottla("topic", "create", "t", "--partitions", 1, "--replicas", 3)
        write(cluster, ["first"], [MARKER], [MARKER, "stays"])
        disks = [node.folder / "data" for node in cluster.nodes]
        assert all(files_with_marker(disk) for disk in disks)
        cluster.nodes[2].stop(kill=True)
        assert "not erased: broker 3 is down" in run(cluster, "topic", *command.split(), "--erase")
        assert not files_with_marker(*disks[:2])
        cluster.nodes[2].start().wait_ready()
        until("broker 3 has erased the records", lambda: not files_with_marker(disks[2]), 30)
        if command.startswith("trim"):
            write(cluster, ["next"])
            assert values(cluster) == ["stays", "next"]
            run(cluster, "cluster", "verify")


def test_an_erasure_reaches_tiered_storage(directory: Path) -> None:
    store = directory / "store"
    store.mkdir()
    tiered = {"remote.log.storage.url": f"file://{store}", "remote.log.manager.task.interval.ms": 500}
    with LocalCluster(Ottla, directory, 3, SETTINGS | tiered) as cluster:
        settings = ["remote.storage.enable=true", "internal.segment.bytes=1000", "local.retention.bytes=1"]
        options = [word for setting in settings for word in ("--set", setting)]
        cluster.ottla("topic", "create", "t", "--partitions", 1, "--replicas", 3, *options)
        later = [str(number).ljust(200, ".") for number in range(12)]
        write(cluster, [MARKER], [MARKER, "stays"], *([value] for value in later))
        disks = [node.folder / "data" for node in cluster.nodes]
        until("the first segment is uploaded", lambda: files_with_marker(store))
        until("it has left the disks", lambda: not any(any(disk.glob(f"t-0/{0:020}.log")) for disk in disks))
        run(cluster, "topic", "trim", "t", "--offset", 2, "--erase", "--execute")
        assert not files_with_marker(store, *disks)
        assert values(cluster) == ["stays", *later]
        run(cluster, "topic", "delete", "t", "--erase")
        assert not [path for path in store.rglob("*") if path.is_file() and b"stays" in path.read_bytes()]


def test_the_command_names_backups_branches_and_mirrors(directory: Path) -> None:
    backups = f"file://{directory / 'backups'}"
    source = LocalCluster(Ottla, directory / "source", 1, {"backup.url": backups})
    with source, LocalCluster(Ottla, directory / "standby", 1, {}) as standby:
        source.ottla("topic", "create", "t", "--partitions", 1)
        write(source, [MARKER, "stays"])
        source.ottla("topic", "branch", "t", "t-test")
        standby.ottla("mirror", "create", "dr", "--from", source.bootstrap)
        retry("the mirror has the records", lambda: values(standby) == [MARKER, "stays"])
        retry("a backup exists", lambda: any(directory.glob("backups/*/*")))
        printed = run(source, "topic", "trim", "t", "--offset", 1, "--erase", "--execute")
        for copy in ("the topic t-test ", f"the backups in {backups} ", "the cluster at 127.0.0.1 "):
            assert f"not erased: {copy}" in printed
        assert {path.parent.name for path in files_with_marker(source.nodes[0].folder / "data")} == {"t-test-0"}

        retry("the mirror has followed the trim", lambda: values(standby) == ["stays"])
        assert "not erased: the cluster" not in run(standby, "trash", "erase", "t", "--records")
        assert "t-0" not in {path.parent.name for path in files_with_marker(standby.nodes[0].folder / "data")}
