"""With default settings, files arrive whole and once, and objects hold each record once under its own day."""

import json
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from connectors import Connectors
from sink_run import Run

from harness.eventually import eventually
from harness.servers import Minio
from harness.waiting import until

pytestmark = pytest.mark.requires("kcat")

#: 2020-01-01 12:00 UTC in milliseconds.
NOON = 1_577_880_000_000


def test_a_stalled_upload_and_a_corrected_file(run: Run, directory: Path) -> None:
    connectors = Connectors(run, "ottla")
    folders = {name: directory / name for name in ("input", "finished", "error")}
    for folder in folders.values():
        folder.mkdir()
    connectors.start("files", {"connector.class": "SpoolDirCsvSourceConnector", "topic": "rows",
                               "csv.first.row.as.header": "true", "halt.on.error": "false"}
                     | {f"{name}.path": str(folder) for name, folder in folders.items()})
    connectors.expect_status("files", "RUNNING", "")

    def expect(*amounts: str) -> None:
        connectors.expect("files", "amounts",
                          lambda: [row["payload"]["amount"] for row in connectors.read("rows")], list(amounts))

    with (folders["input"] / "a.csv").open("w") as upload:
        upload.write("id,amount\n2,25")
        upload.flush()
        (folders["input"] / "b.csv.filepart").write_text("id,amount\n3,30\n")
        (folders["input"] / "c.csv").write_text("id,amount\n" + "4,40\n" * 2500 + "5\n")
        until("the later file is rejected", (folders["error"] / "c.csv").exists)
        (folders["input"] / "c.csv").write_text("id,amount\n5,50\n")
        expect("50")
        upload.write("00\n")
    expect("50", "2500")


def send(bootstrap: str, numbers: range) -> None:
    producer = Producer({"bootstrap.servers": bootstrap})
    for number in numbers:
        producer.produce("events", json.dumps({"n": number}), partition=0, timestamp=NOON)
    assert producer.flush(30) == 0


def numbers(store: Minio) -> list[int]:
    return sorted(json.loads(line)["n"] for key in store.objects("lake") for line in store.read("lake", key).split())


def lake(store: Minio) -> dict[str, object]:
    return store.sink("lake") | {"topics": "events", "partitioner.class": "DailyPartitioner", "flush.size": 10,
                                 "value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}


@pytest.mark.requires("micromamba", "curl")
def test_a_rotation_by_the_clock_repeats_nothing_after_kills(run: Run) -> None:
    """The worker's own commits never come, so only those that the sink asks for count."""
    store = run.start(Minio)
    settings = {"offset.flush.interval.ms": 3_600_000, "consumer.session.timeout.ms": 2000,
                "consumer.heartbeat.interval.ms": 500}
    worker = run.worker("ottla", "worker", {"lake": lake(store) | {"rotate.schedule.interval.ms": 1000}}, settings)
    for turn in range(3):
        for start, end in ((0, 3), (3, 17)):
            send(run.broker.bootstrap, range(17 * turn + start, 17 * turn + end))
            eventually("the records", lambda: numbers(store), list(range(17 * turn + end)))  # noqa: B023
        worker.kill()
        worker.start()
    send(run.broker.bootstrap, range(51, 52))
    eventually("the records", lambda: numbers(store), list(range(52)))
    assert all("/year=2020/month=01/day=01/" in key for key in store.objects("lake"))


@pytest.mark.requires("micromamba", "curl")
def test_a_sink_from_before_the_upgrade_keeps_its_layout(run: Run, stack: ExitStack) -> None:
    store = run.start(Minio)
    send(run.broker.bootstrap, range(11))
    former = Consumer({"bootstrap.servers": run.broker.bootstrap, "group.id": "connect-lake"})
    stack.callback(former.close)
    former.commit(offsets=[TopicPartition("events", 0, 1)], asynchronous=False)
    year = time.gmtime().tm_year
    run.worker("ottla", "worker", {"lake": lake(store)})
    (key,) = until("there is an object", lambda: store.objects("lake"))
    assert int(key.partition("year=")[2][:4]) >= year
