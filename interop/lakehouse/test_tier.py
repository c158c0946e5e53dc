"""A table outlives its topic's records: through an outage, a rebuild, a replay and a move."""

import json
import re
import time
from collections.abc import Iterable
from contextlib import ExitStack
from pathlib import Path

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, ottla, start
from harness.servers import LOOPBACK, Minio
from harness.waiting import succeed, until
from judges import DuckDb, Endpoint, PyIceberg
from lake import Lake
from operating import JSON_TABLE, Cli, wait_for_numbers

TABLE = "kafka.t"
BUCKET = "s3://lake/warehouse"
OUTAGE_SECONDS = 60


def log_starts(cli: Cli, topic: str) -> list[int]:
    lines = ottla("kafka-get-offsets", "--bootstrap-server", cli.bootstrap, "--topic", topic, "--time", "earliest")
    return [int(it) for it in re.findall(rf"^{topic}:\d+:(\d+)$", lines, re.MULTILINE)]


def delete_records(lake: Lake, before: int) -> None:
    file = lake.node.folder / "offsets.json"
    partitions = [{"topic": "t", "partition": it, "offset": before} for it in range(3)]
    file.write_text(json.dumps({"version": 1, "partitions": partitions}))
    ottla("kafka-delete-records", "--bootstrap-server", lake.bootstrap, "--offset-json-file", file)


def expect_numbers(lake: Lake, numbers: Iterable[int]) -> None:
    for judge in lake.judges:
        wait_for_numbers(judge, TABLE, numbers)


def held_bytes(node: nodes.Node) -> float:
    page = nodes.HTTP.open(f"{node.settings['metrics.listeners']}/metrics").read().decode()
    return sum(map(float, re.findall(r'^ottla_iceberg_held_bytes\{topic="t"\} (\S+)', page, re.MULTILINE)))


def test_retention_waits_for_a_catalog_that_is_away(directory: Path, minio: Minio) -> None:
    """Without its bucket, the built-in catalog can neither load nor commit."""
    cluster = LocalCluster(nodes.Ottla, directory, 3, {
        "iceberg.warehouse.url": BUCKET, "default.replication.factor": 3, "offsets.topic.replication.factor": 3,
        "offsets.topic.num.partitions": 1, "log.retention.check.interval.ms": 500, "log.initial.task.delay.ms": 0,
        "remote.log.storage.url": (directory / "tiered").as_uri(), "remote.log.manager.task.interval.ms": 1000,
        "remote.log.metadata.topic.num.partitions": 1,
    })
    for node in cluster.nodes:
        for name in ("iceberg.listeners", "metrics.listeners"):
            node.settings[name] = f"http://{LOOPBACK}:{nodes.free_port()}"
    topics = {"t": "", "tiered": "--set remote.storage.enable=true --set local.retention.ms=1000"}
    with cluster:
        cli = Cli(cluster.bootstrap)
        reader = PyIceberg(Endpoint(str(cluster.nodes[0].settings["iceberg.listeners"]), minio))
        until("three brokers", lambda: len(re.findall(r"\(id: ", ottla(
            "kafka-broker-api-versions", "--bootstrap-server", cluster.bootstrap))) == 3)
        for topic, more in topics.items():
            cli(f"topic create {topic} {JSON_TABLE} --set retention.ms=5000 --set segment.ms=1000 {more}")
            cli.write(topic, range(30))
            wait_for_numbers(reader, f"kafka.{topic}", range(30))
        minio.kill()
        back_at = time.monotonic() + OUTAGE_SECONDS
        for node in cluster.nodes:
            for topic in topics:
                cli.write(topic, range(30 * node.id, 30 * node.id + 30))
            until("every replica holds expired records", lambda: all(map(held_bytes, cluster.nodes)))
            node.stop(kill=node.id == 2)
            node.start().wait_ready()
        until("the outage ends", lambda: time.monotonic() >= back_at, 2 * OUTAGE_SECONDS)
        minio.start()
        eventually("the rows", lambda: [it["rows"] for it in cli.tables().values()], [120] * 2, 2 * OUTAGE_SECONDS)
        for topic in topics:
            wait_for_numbers(reader, f"kafka.{topic}", range(120))
        eventually("the log starts", lambda: [log_starts(cli, it) for it in topics], [[40] * 3] * 2)
        until("no replica holds records", lambda: not any(map(held_bytes, cluster.nodes)))


def test_a_rebuild_keeps_the_old_table_until_it_is_complete(lake: Lake) -> None:
    cli = Cli(lake.bootstrap)
    cli(f"topic create t {JSON_TABLE}")
    cli.write("t", range(6))
    cli("record write t --partition 0 not-json")
    cli.write("t", range(6, 12))
    expect_numbers(lake, range(12))
    old = lake.pyiceberg.table(TABLE).location()
    cli("config set topic t iceberg.errors=stop")
    assert "--only bad-record" in cli.error("table rebuild t")
    lake.restart()
    cli.wait(TABLE, "stopped")
    assert [it["is_rebuilding"] for it in cli.tables().values()] == [True]
    expect_numbers(lake, range(12))
    cli.error("table resume --all --skip --only gap")
    cli("table resume --all --skip --only bad-record")
    assert lake.pyiceberg.table(TABLE).location() != old and cli.tables()[TABLE]["last_error"] is None
    expect_numbers(lake, range(12))
    assert len(lake.pyiceberg.rows(f"{TABLE}_errors")) == 1
    assert not list(lake.node.folder.rglob(f"{old.rsplit('/', 1)[1]}/data/*"))

    cli("config set topic t iceberg.errors=table")
    delete_records(lake, 1)
    assert "would lose 3 of the rows" in cli.error("table rebuild t")
    expect_numbers(lake, range(12))
    cli("table rebuild t --accept-data-loss")
    cli.write("t", range(12, 15))
    expect_numbers(lake, range(3, 15))


def test_rejected_records_are_replayed_after_they_have_expired(lake: Lake) -> None:
    cli = Cli(lake.bootstrap)
    lake.create("t", {"iceberg.value.format": "registry"})
    values = [*(json.dumps({"n": n}) for n in range(6)), "not-json"]
    lake.produce("t", [{"value": it, "partition": n % 3, "headers": {"h": b"v"}} for n, it in enumerate(values)])
    lake.wait_rows(f"{TABLE}_errors", 7)
    delete_records(lake, 1)
    lake.alter("t", {"iceberg.value.format": "json"})
    expect_numbers(lake, range(3, 6))
    for replayed in (6, 0):
        assert f"{replayed}, still rejected: 1" in cli("table replay t")
        expect_numbers(lake, range(6))
    for row in lake.pyiceberg.rows(TABLE):
        kafka = row["_kafka"]
        assert (kafka["offset"], kafka["partition"]) == divmod(row["n"], 3) and len(kafka["headers"]) == 1
    assert [len(it.rows(f"{TABLE}_errors")) for it in lake.judges] == [1, 1]


def test_tables_go_on_with_a_second_broker_and_move_into_a_bucket(
    stack: ExitStack, directory: Path, minio: Minio
) -> None:
    lake = Lake(stack, directory)
    cli, first = Cli(lake.bootstrap), lake.node

    def upsert(numbers: range) -> None:
        lake.produce("t", [{"key": f"k{n % 12}", "value": json.dumps({"n": n}), "partition": n % 3} for n in numbers])
        expect_numbers(lake, range(numbers.stop - 12, numbers.stop))

    lake.create("t", {"iceberg.value.format": "json", "iceberg.mode": "upsert"})
    upsert(range(12))
    snapshot = lake.pyiceberg.table(TABLE).current_snapshot().snapshot_id
    second = start(stack, nodes.Ottla(directory / "second", {
        **nodes.NO_HTTP, "node.id": 0, "process.roles": "broker", "listeners": f"PLAINTEXT://{LOOPBACK}:{{port}}",
        "controller.quorum.voters": f"1@{LOOPBACK}:{first.controller_port}",
    }))
    until("the warning", lambda: "ottla table move" in cli("job list --format json"))
    upsert(range(12, 14))
    delete_records(lake, 4)
    assert "iceberg.warehouse.url" in cli.error("table move")

    for node in (first, second):
        node.stop()
        node.settings["iceberg.warehouse.url"] = BUCKET
        node.start().wait_ready()
    cli.wait(TABLE, "stopped", "ottla table move")
    assert "no broker has the files" in cli.error(f"table move --from {directory / 'elsewhere'}")
    assert "running" in cli("table move")
    (former,) = first.folder.rglob("__cluster_metadata-1/iceberg")
    former.rename(directory / "former")
    lake.judges = [PyIceberg(lake.endpoint), DuckDb(lake.endpoint)]
    expect_numbers(lake, range(2, 14))
    upsert(range(14, 16))
    earlier = succeed(lambda: lake.pyiceberg.table(TABLE).scan(snapshot_id=snapshot).to_arrow())
    assert sorted(earlier["n"].to_pylist()) == list(range(12))
    cli(f"table move --from {directory / 'former'}")
    expect_numbers(lake, range(4, 16))
