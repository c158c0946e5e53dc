"""The table has its topic's records exactly once, or is stopped with the reason."""

import json
import random
import subprocess

import psycopg
import pytest
from confluent_kafka import Producer

from harness import nodes
from harness.databases import PostgresSource
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.servers import LOOPBACK, started
from harness.waiting import succeed, until
from harness.worker import ConnectApi
from lake import Lake

JSON = {"iceberg.key.format": "json", "iceberg.value.format": "json"}
QUICK_RETENTION = {"log.retention.check.interval.ms": 200, "log.initial.task.delay.ms": 0}
COLUMNS = "id, amount, day, seen, doc"


def numbers(values, **more):
    return [{"partition": n % 3, "value": json.dumps({"n": n}), **more} for n in values]


def status(lake, topic):
    # The exit code is 1 while a table has a problem.
    command = [nodes.Ottla.binary(), "table", "status", "--format", "json", "--server", lake.bootstrap]
    tables = json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "[]")
    return next((table for table in tables if table["topic"] == topic), {})


def expect_state(lake, topic, state, text):
    eventually("the state", lambda: status(lake, topic).get("state"), state)
    assert text in status(lake, topic)["reason"]


def expect_rows(judges, table, columns, rows):
    for judge in judges:
        eventually(f"{table} in {judge}", lambda judge=judge: sorted(
            tuple(row[name] for name in columns.split(", ")) for row in judge.rows(table, columns=columns)
        ), sorted(rows))


def expect_numbers(lake, values):
    expect_rows(lake.judges, "kafka.t", "n", [(n,) for n in values])


def offsets(lake, time):
    lines = ottla("kafka-get-offsets", "--bootstrap-server", lake.bootstrap, "--topic", "t", "--time", time)
    return [int(line.rsplit(":", 1)[1]) for line in lines.split()]


def change_rows(database, rng):
    """One transaction. Updates leave `doc` alone, which is too large for PostgreSQL to log again."""
    with database.transaction(force_rollback=rng.random() < 0.15):
        for _ in range(rng.randrange(1, 15)):
            values = {"id": rng.randrange(60), "n": rng.randrange(-30_000, 30_000), "doc": rng.randbytes(1500).hex()}
            database.execute(rng.choices([
                """INSERT INTO items VALUES (%(id)s, %(n)s / 100.0, date '1970-01-01' + %(n)s, now(), %(doc)s)
                   ON CONFLICT (id) DO UPDATE SET doc = excluded.doc""",
                "UPDATE items SET amount = amount + %(n)s / 100.0, seen = now() WHERE id - %(id)s BETWEEN 0 AND 2",
                "UPDATE items SET day = NULL WHERE id = %(id)s",
                "DELETE FROM items WHERE id = %(id)s",
            ], [5, 4, 1, 2])[0], values)


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("store", ["directory", pytest.param("minio", marks=pytest.mark.requires("micromamba"))])
def test_postgres_equals_its_table_after_kills(store, request, stack, directory):
    minio = request.getfixturevalue("minio") if store == "minio" else None
    url, rng = f"http://{LOOPBACK}:{nodes.free_port()}", random.Random(store)
    lake = Lake(stack, directory, {"connect.listeners": url}, minio=minio)
    server, connect = started(stack, PostgresSource(directory / "postgres")), ConnectApi(url, lake.bootstrap)
    database = stack.enter_context(psycopg.connect(host=LOOPBACK, port=server.port, user="postgres", autocommit=True))
    database.execute("""CREATE TABLE items (id int PRIMARY KEY, amount numeric(12, 2), day date, seen timestamptz,
                        doc text); ALTER TABLE items ALTER doc SET STORAGE EXTERNAL; INSERT INTO items VALUES (0)""")
    topic, table, config = "shop.public.items", "kafka.shop_public_items", server.connector("shop", lake.bootstrap)
    if minio:
        for part in ("key", "value"):
            config |= {f"{part}.converter": "io.confluent.connect.avro.AvroConverter",
                       f"{part}.converter.schema.registry.url": lake.registry}

    def expect_equal(columns):
        rows = database.execute(f"SELECT {columns} FROM items").fetchall()
        expect_rows(lake.judges, table, columns, rows)

    def commits_after_a_change():
        change_rows(database, rng)
        return status(lake, topic).get("last_commit_ms")

    lake.create(topic)
    succeed(lambda: connect.create("shop", config))
    expect_equal(COLUMNS)
    for step in range(3):
        commits = {None}
        until("two more commits", lambda seen=commits: seen.add(commits_after_a_change()) or len(seen) > 3)
        for _ in range(rng.randrange(1, 10)):
            change_rows(database, rng)
        lake.restart(kill=True)
        if step == 1:
            database.execute("ALTER TABLE items ADD note text; UPDATE items SET note = id WHERE id < 30")
    until("the new column", lambda: "note" in succeed(lambda: lake.pyiceberg.table(table)).schema().column_names)
    expect_equal(f"{COLUMNS}, note")
    database.execute("TRUNCATE items")
    expect_equal("id")
    database.execute("INSERT INTO items SELECT generate_series(1, 9)")
    expect_equal(COLUMNS)


def test_aborted_and_open_transactions_do_not_appear(lake):
    lake.create("t", JSON)
    producer = Producer({"bootstrap.servers": lake.bootstrap, "transactional.id": "t"})
    producer.init_transactions()
    for first, end in [(0, producer.abort_transaction), (6, producer.commit_transaction), (12, lambda: None)]:
        producer.begin_transaction()
        for record in numbers(range(first, first + 6)):
            producer.produce("t", **record)
        producer.flush()
        end()
    lake.produce("t", numbers([18]))
    expect_numbers(lake, range(6, 12))
    producer.abort_transaction()
    expect_numbers(lake, [*range(6, 12), 18])
    describe = ("kafka-consumer-groups", "--bootstrap-server", lake.bootstrap, "--describe", "--all-groups")
    eventually("the group's lag", lambda: [line.split()[5] for line in ottla(*describe).splitlines()
                                           if line.startswith("_ottla_iceberg.t ")], ["0"] * 3)


def test_a_late_start_and_a_bad_record_that_stops_the_table(lake):
    lake.create("t", {**JSON, "iceberg.enable": "false", "iceberg.start": "latest", "iceberg.errors": "stop"})
    lake.produce("t", numbers(range(3)))
    lake.alter("t", {"iceberg.enable": "true"})
    eventually("the state", lambda: status(lake, "t").get("state"), "running")
    lake.produce("t", [*numbers([3]), {"partition": 0, "value": "{"}, *numbers([6])])
    expect_state(lake, "t", "stopped", "partition 0, offset 2")
    expect_numbers(lake, [3])
    lake.ottla("table", "resume", "t", "--skip")
    expect_numbers(lake, [3, 6])
    expect_rows(lake.judges, "kafka.t_errors", "value", [(b"{",)])
    assert "iceberg.start=earliest" in error_of(lambda: lake.ottla("table", "rebuild", "t"))


def test_keys_beyond_the_budget_move_to_the_disk(stack, directory):
    lake = Lake(stack, directory, {"iceberg.memory.bytes": 16 << 20, "iceberg.state.dir": directory / "state"})
    lake.create("t", {**JSON, "iceberg.key.format": "string", "iceberg.mode": "upsert"})

    def upsert(values):
        lake.produce("t", [{"key": f"{n % 10_000:060}", "value": json.dumps({"n": n})} for n in values])

    upsert(range(10_000))
    lake.wait_rows("kafka.t", 10_000)
    (killed,) = until("a database", lambda: list(directory.glob("state/*/index/*")))
    lake.restart(kill=True)
    upsert(range(10_000, 11_000))
    expect_numbers(lake, range(1_000, 11_000))
    assert not killed.exists()


def test_a_recreated_topic_stops_the_table(lake):
    lake.create("t", JSON)
    lake.produce("t", numbers(range(6)))
    expect_numbers(lake, range(6))
    lake.ottla("topic", "delete", "t")
    lake.create("t", JSON)
    lake.produce("t", numbers(range(10, 30)))
    expect_state(lake, "t", "stopped", "re-created")
    lake.ottla("table", "resume", "t", "--skip")
    expect_numbers(lake, [*range(6), *range(10, 30)])
    lake.ottla("table", "rebuild", "t", "--accept-data-loss")
    expect_numbers(lake, range(10, 30))


def test_a_restored_topic_adds_no_row_twice(lake, directory):
    def restore():
        lake.ottla("topic", "delete", "t")
        lake.ottla("backup", "restore", f"file://{directory}/backups", "--topic", "t", "--execute")

    lake.create("t", JSON)
    lake.produce("t", numbers(range(6)))
    expect_numbers(lake, range(6))
    lake.ottla("backup", "create", f"file://{directory}/backups")
    restore()
    expect_state(lake, "t", "stopped", "--take-over")
    lake.ottla("table", "resume", "t", "--take-over")
    lake.produce("t", numbers(range(6, 12), partition=0))
    expect_numbers(lake, range(12))
    restore()
    lake.produce("t", numbers(range(12, 30)))
    expect_state(lake, "t", "stopped", "earlier state")
    lake.ottla("table", "resume", "t", "--skip")
    expect_numbers(lake, range(30))


def test_retention_that_overtakes_the_writer_stops_the_table(stack, directory):
    lake = Lake(stack, directory, QUICK_RETENTION)
    lake.create("t", JSON)
    lake.produce("t", numbers(range(3)))
    expect_numbers(lake, range(3))
    lake.alter("t", {"iceberg.enable": "false", "retention.ms": 1})
    eventually("the state", lambda: status(lake, "t").get("state"), "detached")
    lake.produce("t", numbers(range(3, 9)))
    eventually("the log start offsets", lambda: offsets(lake, "earliest"), [3] * 3)
    lake.alter("t", {"iceberg.enable": "true", "retention.ms": -1})
    expect_state(lake, "t", "stopped", "offsets 1 to 2 of partition 0 were deleted")
    lake.produce("t", numbers(range(9, 12)))
    lake.ottla("table", "resume", "t", "--skip")
    expect_numbers(lake, [0, 1, 2, 9, 10, 11])


def test_tiered_records_and_a_store_that_is_down(stack, directory, minio):
    tiering = {"remote.log.storage.url": "s3://lake/tiered", "remote.log.manager.task.interval.ms": 200,
               "remote.log.metadata.topic.num.partitions": 1}
    lake = Lake(stack, directory, QUICK_RETENTION | tiering, minio=minio)
    lake.create("t", {**JSON, "iceberg.enable": "false", "remote.storage.enable": "true", "segment.bytes": 1 << 20,
                      "local.retention.bytes": 1})
    # The headers do not compress, so the data file is a multipart upload.
    rng = random.Random(1)
    lake.produce("t", [{**record, "headers": {"noise": rng.randbytes(100_000)}} for record in numbers(range(150))])
    until("the first segments are only in the store", lambda: min(offsets(lake, "earliest-local")) > 0)
    lake.alter("t", {"iceberg.enable": "true"})
    expect_numbers(lake, range(150))
    minio.kill()
    lake.produce("t", numbers(range(150, 160)))
    expect_state(lake, "t", "retrying", "s3://lake")
    minio.start()
    expect_numbers(lake, range(160))


def test_spark_maintains_the_table_in_a_foreign_catalog(stack, directory, foreign, spark):
    lake, rng, model = Lake(stack, directory, foreign=foreign), random.Random(1), {}
    engine = spark(lake.endpoint)
    lake.create("t", {**JSON, "cleanup.policy": "compact", "iceberg.maintenance.enable": "false"})

    def change():
        changes = [(rng.randrange(100), rng.randrange(10**6) if rng.random() < 0.8 else None) for _ in range(60)]
        model.update(changes)
        lake.produce("t", [{"key": json.dumps({"id": key}), "value": None if n is None else json.dumps({"n": n})}
                           for key, n in changes])

    def expect_model(*judges):
        expect_rows([*lake.judges, *judges], "kafka.t", "id, n", [it for it in model.items() if it[1] is not None])

    def rewrite():
        done = engine.sql("CALL system.rewrite_data_files(table => 'kafka.t', options => map('rewrite-all', 'true'))")
        assert done.to_pylist()[0]["rewritten_data_files_count"] > 0

    def snapshots():
        return lake.pyiceberg.table("kafka.t").snapshots()

    def step():
        change()
        expect_model()

    step()
    step()
    rewrite()
    step()
    # Expiry cuts the chain between Spark's last snapshot and the writer's.
    rewrite()
    rewrite()
    engine.sql("CALL system.expire_snapshots(table => 'kafka.t', older_than => TIMESTAMP '2999-01-01 00:00:00')")
    assert len(snapshots()) == 1
    lake.restart(kill=True)
    step()
    earlier = lake.pyiceberg.table("kafka.t").current_snapshot().snapshot_id
    step()
    engine.sql(f"CALL system.rollback_to_snapshot('kafka.t', {earlier})")
    step()
    expect_model(engine)
    engine.sql("INSERT INTO kafka.t SELECT * FROM kafka.t LIMIT 1")
    change()
    expect_state(lake, "t", "stopped", "have the same key")
    lake.ottla("table", "rebuild", "t")
    expect_model()
