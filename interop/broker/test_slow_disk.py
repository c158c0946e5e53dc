"""A partition whose disk hangs does not delay another, and reads of old data are detected.

A lease on a file blocks other processes that open it, for up to 45 s by default. That stands in for a hang.
"""

import base64
import contextlib
import ctypes
import fcntl
import os
import signal
import sys
import urllib.error
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness import nodes
from harness.certificates import Authority
from harness.waiting import TIMEOUT_SECONDS, until
from harness.worker import start_broker

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs file leases")


def send(producer, topic, offsets, **options):
    producer.produce(topic, b"x", on_delivery=lambda error, it: offsets.append(error or it.offset()), **options)


def status(url):
    try:
        return nodes.HTTP.open(url, timeout=30).status
    except urllib.error.HTTPError as error:
        return error.code


def metric(url: str, name: str) -> int:
    """The sum over all labels."""
    lines = nodes.HTTP.open(f"{url}/metrics").read().decode().splitlines()
    return sum(int(line.split()[1]) for line in lines if line.startswith(name))


def test_other_partitions_are_served(directory, stack):
    url = f"http://127.0.0.1:{nodes.free_port()}"
    node = start_broker(stack, directory, {"log.retention.ms": -1, "metrics.listeners": url})
    client = {"bootstrap.servers": node.bootstrap}
    # Every data thread gets connections that wait for the partition.
    producers = [Producer(client | {"enable.idempotence": True}) for _ in range(2 * len(os.sched_getaffinity(0)))]
    other, slow, fast = Producer(client), [], []
    for producer in producers:
        send(producer, "slow", slow, timestamp=1)
        producer.flush()
    send(other, "fast", fast)
    other.flush()

    # The segment's records are older than segment.ms, so the next one opens this file.
    segment = node.folder / "data" / "slow-0" / f"{len(slow):020}.log"
    segment.touch()
    stack.callback(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
    with segment.open("rb") as file:
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_RDLCK)
        for producer in producers:
            send(producer, "slow", slow)
        until("the broker waits for the file", lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) == fcntl.F_UNLCK)
        until("the liveness probe reports it", lambda: status(f"{url}/live") == 503)

        consumer = Consumer(client | {"group.id": "readers"})
        stack.callback(consumer.close)
        consumer.assign([TopicPartition("fast", 0, 1)])
        for offset in range(1, 21):
            send(other, "fast", fast)
            other.flush()
            assert until("the record arrives", lambda: consumer.poll(1)).offset() == offset
        assert segment.stat().st_size == 0, "the other partition was served only after the lease had expired"

    for producer in producers:
        producer.flush()
    assert (sorted(slow), fast) == (list(range(2 * len(producers))), list(range(21)))
    until("the node is live again", lambda: status(f"{url}/live") == 200)
    assert metric(url, "ottla_data_thread_stalls_total") > 0


def reads_without_waiting(descriptor: int) -> bool:
    """Calls libc, since Pythons that are built for an old one lack `os.RWF_NOWAIT`."""
    rwf_nowait = 8
    byte = ctypes.create_string_buffer(1)
    iovec = (ctypes.c_size_t * 2)(ctypes.addressof(byte), 1)
    return ctypes.CDLL(None).preadv2(descriptor, iovec, 1, ctypes.c_int64(0), rwf_nowait) == 1


def evict(segment: Path) -> bool:
    """Drops a file from the page cache. Returns False if its file system has no `RWF_NOWAIT`, as tmpfs."""
    with segment.open("rb") as file:
        os.fsync(file.fileno())
        if not reads_without_waiting(file.fileno()):
            return False
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return True


def read_all(client: dict[str, str], count: int) -> list[bytes | None]:
    with contextlib.closing(Consumer(client | {"group.id": "readers", "check.crcs": "true"})) as consumer:
        consumer.assign([TopicPartition("old", 0, 0)])
        return [it.value() for it in consumer.consume(count, TIMEOUT_SECONDS)]


@pytest.mark.parametrize(("protocol", "key"), [("PLAINTEXT", ""), ("SSL", ""), ("PLAINTEXT", "k")])
def test_cold_reads_are_detected(protocol: str, key: str, directory: Path, stack: contextlib.ExitStack) -> None:
    url = f"http://127.0.0.1:{nodes.free_port()}"
    authority = Authority(directory / "certificates")
    (directory / "keys").write_text(f"k:1={base64.b64encode(os.urandom(32)).decode()}\n")
    node = start_broker(stack, directory, {
        "metrics.listeners": url, "encryption.key.file": str(directory / "keys"),
        "listener.security.protocol.map": f"PLAINTEXT:{protocol},CONTROLLER:PLAINTEXT",
        "ssl.keystore.type": "PEM", "ssl.keystore.location": str(authority.sign("node")),
        "ssl.truststore.type": "PEM", "ssl.truststore.location": str(authority.certificate)})
    client = {"bootstrap.servers": node.bootstrap, "security.protocol": protocol}
    if protocol == "SSL":
        client["ssl.ca.location"] = str(authority.certificate)
    admin = AdminClient(client)
    admin.create_topics([NewTopic("old", 1, config={"encryption.key": key})])["old"].result(TIMEOUT_SECONDS)
    values = [os.urandom(100_000) for _ in range(240)]
    producer = Producer(client | {"enable.idempotence": "true"})
    for value in values:
        producer.produce("old", value)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    assert read_all(client, len(values)) == values
    assert metric(url, "ottla_log_cold_read_bytes_total") == 0

    segment = node.folder / "data" / "old-0" / f"{0:020}.log"
    if not evict(segment):
        pytest.skip("the file system does not report cold reads")
    stalls = metric(url, "ottla_data_thread_stalls_total")
    assert read_all(client, len(values)) == values
    size = segment.stat().st_size
    assert size / 2 < metric(url, "ottla_log_cold_read_bytes_total") <= size
    assert metric(url, "ottla_data_thread_stalls_total") > stalls
