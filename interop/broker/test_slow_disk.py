"""A partition whose disk hangs does not delay another.

A lease on a file blocks other processes that open it, for up to 45 s by default. That stands in for the disk.
"""

import fcntl
import os
import signal
import sys
import urllib.error

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from harness import nodes
from harness.waiting import until
from harness.worker import start_broker

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="needs file leases")


def send(producer, topic, offsets, **options):
    producer.produce(topic, b"x", on_delivery=lambda error, it: offsets.append(error or it.offset()), **options)


def status(url):
    try:
        return nodes.HTTP.open(url, timeout=30).status
    except urllib.error.HTTPError as error:
        return error.code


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
    lines = nodes.HTTP.open(f"{url}/metrics").read().decode().splitlines()
    assert sum(int(line.split()[1]) for line in lines if line.startswith("ottla_data_thread_stalls_total")) > 0
