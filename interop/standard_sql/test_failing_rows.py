"""A view's answer equals PostgreSQL's or is an error, and its topic holds only results that were true."""

import contextlib
import json
import random
from typing import Any

import httpx
import psycopg
import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Message, TopicPartition
from standard_node import Connection, StandardNode, sqlstate
from table_support import create_topic, outcome, produce

from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.waiting import TIMEOUT_SECONDS

BILLS = "SELECT sum(total) AS total, max(total / heads) AS share FROM bills"


def records(node: StandardNode, topic: str) -> list[Message]:
    """All committed records of a topic with one partition."""
    settings = {"group.id": "unused", "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    found: list[Message] = []
    with contextlib.closing(Consumer({"bootstrap.servers": node.bootstrap, **settings})) as consumer:
        consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        while True:
            record = consumer.poll(TIMEOUT_SECONDS)
            assert record is not None
            if error := record.error():
                assert error.code() == KafkaError._PARTITION_EOF, error
                return found
            found.append(record)


def values(node: StandardNode, topic: str) -> list[tuple[Any, ...]]:
    return [tuple(json.loads(it.value() or b"").values()) for it in records(node, topic)]


def refreshed(sql: Connection, view: str) -> list[Any]:
    sql.execute(f"REFRESH MATERIALIZED VIEW {view}".encode())
    return sorted(sql.execute(f"TABLE {view}".encode()))


def crash(node: StandardNode, stack: contextlib.ExitStack) -> Connection:
    node.stop(kill=True)
    node.start().wait_ready()
    return stack.enter_context(contextlib.closing(node.connect()))


def change(draw: random.Random) -> str:
    key = draw.randrange(4)
    if draw.random() < 0.2:
        return f"DELETE FROM bills WHERE id = {key}"
    row = f"({key}, {draw.randrange(1, 1000)}, {draw.choice((0, 1, 2, 3, 4))})"
    update = "UPDATE SET total = excluded.total, heads = excluded.heads"
    return f"INSERT INTO bills VALUES {row} ON CONFLICT (id) DO {update}"


@pytest.mark.requires("PostgreSQL")
@pytest.mark.parametrize("has_epochs", [True, False])
def test_answers_equal_postgres_and_topics_hold_only_true_results(
    node: StandardNode, sql: Connection, oracle: Connection, stack: contextlib.ExitStack, has_epochs: bool
) -> None:
    table = "CREATE TABLE bills (id int PRIMARY KEY, total int, heads int)"
    oracle.execute(table)
    if not has_epochs:
        create_topic(node, "bills", "compact")
        table += " WITH (topic = 'bills')"
    sql.execute(table)
    views = {
        "sums": (BILLS, 1),
        "above": ("SELECT total * 2 AS twice FROM sums", 1),
        "parallel": (BILLS, 3),
    }
    for name, (query, parallelism) in views.items():
        oracle.execute(f"CREATE VIEW {name} AS {query}".encode())
        sql.execute(f"CREATE MATERIALIZED VIEW {name} WITH (parallelism = {parallelism}) AS {query}".encode())
    draw = random.Random(1)
    true_results = {(None, None)}
    has_failed: list[bool] = []
    for step in range(40):
        statement = change(draw)
        oracle.execute(statement.encode())
        sql.execute(statement.encode())
        has_failed.append(sqlstate(oracle, "TABLE sums") is not None)
        if not has_failed[-1]:
            true_results.update(oracle.execute("TABLE sums"))
        if has_failed[-2:] == [False, True] and has_failed.count(True) < 8:
            sql = crash(node, stack)
        for name in views:
            # PostgreSQL does not compute the column that `above` leaves out.
            expected = "22012" if has_failed[-1] else outcome(oracle, f"TABLE {name}")
            assert outcome(sql, f"TABLE {name}") == expected, (step, name)
    assert list(zip(has_failed, has_failed[1:], strict=False)).count((True, False)) >= 2, has_failed
    for name in ("sums", "parallel"):
        assert set(values(node, name)) <= true_results, name
    assert {it and it // 2 for (it,) in values(node, "above")} <= {total for total, _ in true_results}


def test_a_view_with_a_failing_row_is_a_failed_job_until_it_skips_it(node: StandardNode, sql: Connection) -> None:
    sql.execute("CREATE TABLE bills (id int PRIMARY KEY, total int, heads int)")
    sql.execute("INSERT INTO bills VALUES (1, 10, 1)")
    sql.execute(f"CREATE MATERIALIZED VIEW sums AS {BILLS}")
    sql.execute("CREATE MATERIALIZED VIEW above AS SELECT total FROM sums")
    assert refreshed(sql, "above") == [(10,)]
    sql.execute("INSERT INTO bills VALUES (2, 500, 0), (3, 1, 1)")
    with pytest.raises(psycopg.errors.DivisionByZero, match="view sums has a failing row") as error:
        sql.execute("TABLE above")

    def jobs() -> str:
        return ottla("job", "--bootstrap-server", node.bootstrap, "list", "--format", "json")

    eventually("the job fails", lambda: "A row fails: division by zero" in jobs(), True, 30)
    assert values(node, "sums")[-1] == (10, 10)
    sql.execute((error.value.diag.message_hint or "").partition("run ")[2].removesuffix(".").encode())
    assert refreshed(sql, "above") == [(11,)]
    [letter] = records(node, "sums_dead_letters")
    assert dict(letter.headers() or [])["__streams.errors.message"] == b"division by zero"
    assert "A row fails" not in jobs()


@pytest.mark.parametrize("bad", [b'{"total": 500, "heads": 0}', b"not JSON"])
@pytest.mark.parametrize("query", [BILLS, "SELECT total, total / heads AS share FROM bills"])
def test_a_record_that_nobody_can_correct_stops_the_view_until_it_is_skipped(
    node: StandardNode, sql: Connection, stack: contextlib.ExitStack, query: str, bad: bytes
) -> None:
    produce(node, "bills", [(None, b'{"total": 10, "heads": 1}')])
    sql.execute("CREATE TABLE bills (total int, heads int) WITH (topic = 'bills')")
    sql.execute(f"CREATE MATERIALIZED VIEW v AS {query}".encode())
    sql.execute("CREATE MATERIALIZED VIEW above AS SELECT sum(total)::int FROM v")
    assert refreshed(sql, "above") == [(10,)]
    produce(node, "bills", [(None, bad), (None, b'{"total": 1, "heads": 1}')])
    assert sqlstate(sql, "REFRESH MATERIALIZED VIEW v") == "55000"
    sql = crash(node, stack)
    skip = "ALTER MATERIALIZED VIEW v SET (dead_letter_topic = 'v_dead_letters')"
    for view in ("v", "above"):
        with pytest.raises(psycopg.Error, match=r"(zero|record at).* offset [12] of partition 0") as error:
            sql.execute(f"TABLE {view}".encode())
        assert skip in str(error.value)
    assert values(node, "v")[-1] == (10, 10)
    sql.execute(skip)
    assert refreshed(sql, "above") == [(11,)]
    assert [it.value() for it in records(node, "v_dead_letters")] == [bad]


def test_a_replacement_with_a_failing_row_changes_nothing(node: StandardNode, sql: Connection) -> None:
    sql.execute("CREATE TABLE bills (id int PRIMARY KEY, total int, heads int)")
    sql.execute("INSERT INTO bills VALUES (1, 10, 1), (2, 500, 0)")
    safe = BILLS.replace("/ heads", "/ nullif(heads, 0)")
    sql.execute(f"CREATE MATERIALIZED VIEW sums AS {BILLS}")
    assert sqlstate(sql, "TABLE sums") == "22012"
    sql.execute(f"CREATE OR REPLACE MATERIALIZED VIEW sums AS {safe}".encode())
    assert refreshed(sql, "sums") == [(510, 10)]
    with pytest.raises(psycopg.Error, match=r"division by zero\. The replacement is still pending"):
        sql.execute(f"CREATE OR REPLACE MATERIALIZED VIEW sums AS {BILLS}")
    assert refreshed(sql, "sums") == [(510, 10)]
    assert values(node, "sums") == [(510, 10)]


def test_a_view_stops_at_a_field_that_its_schema_has_dropped(node: StandardNode, sql: Connection) -> None:
    def register(*names: str) -> bytes:
        fields = [{"name": name, "type": "long", "default": 0} for name in names]
        body = {"schema": json.dumps({"type": "record", "name": f"{names[-1]}.Sale", "fields": fields})}
        url = node.urls["schema.registry"] + "/subjects/sales-value/versions"
        number: int = httpx.post(url, json=body, trust_env=False).raise_for_status().json()["id"]
        return b"\0" + number.to_bytes(4)

    def write(header: bytes, *numbers: int) -> None:
        produce(node, "sales", [(None, header + bytes(2 * it for it in numbers))])

    first = register("shop")
    write(register("shop", "total"), 1, 5)
    sql.execute("CREATE MATERIALIZED VIEW totals AS SELECT shop, sum(total)::int AS n FROM sales GROUP BY shop")
    sql.execute("CREATE MATERIALIZED VIEW counts AS SELECT shop, count(*) FROM sales GROUP BY shop")
    # A producer that has not learned of the field yet has dropped nothing.
    write(first, 1)
    assert refreshed(sql, "totals") == [(1, 5)]
    write(register("shop", "amount"), 1, 50)
    with pytest.raises(psycopg.Error, match='field "total" was dropped or renamed'):
        refreshed(sql, "totals")
    assert refreshed(sql, "counts") == [(1, 3)]
    sql.execute("CREATE OR REPLACE MATERIALIZED VIEW totals AS SELECT shop, sum(amount)::int n FROM sales GROUP BY 1")
    assert refreshed(sql, "totals") == [(1, 50)]


def test_a_file_of_views_can_be_applied_twice(node: StandardNode, sql: Connection) -> None:
    produce(node, "sales", [(None, b'{"shop": 1, "total": 500}')])
    statements = [
        "CREATE OR REPLACE VIEW plain AS SELECT shop, total FROM sales",
        "CREATE OR REPLACE MATERIALIZED VIEW large WITH (retention_ms = 86400000) "
        "AS SELECT * FROM plain WHERE total > 9",
        "CREATE OR REPLACE MATERIALIZED VIEW totals WITH (parallelism = 2) "
        "AS SELECT shop, sum(total) FROM sales GROUP BY 1",
    ]

    def apply() -> list[str]:
        for statement in statements:
            sql.execute(statement.encode())
        return sorted(it[0] for it in sql.execute("SHOW QUERIES"))

    before = apply()
    assert len(refreshed(sql, "large")) == len(refreshed(sql, "totals")) == 1
    produce(node, "sales", [(None, b'{"a_new_member": true, "shop": 1, "total": 5}')])
    assert apply() == before
    assert sqlstate(sql, "ALTER MATERIALIZED VIEW large SET (dead_letter_topic = 'totals')") == "22023"
    sql.execute("ALTER MATERIALIZED VIEW large SET (dead_letter_topic = 'skipped')")
    assert apply() == before
    assert sqlstate(sql, statements[1].replace("> 9", "> 8")) == "0A000"
    assert sqlstate(sql, statements[1].replace("86400000", "1000")) == "22023"
    statements[2] = statements[2].replace("sum(", "max(")
    assert apply() != before


def test_one_wrong_clock_makes_no_other_row_late(sql: Connection) -> None:
    sql.execute("CREATE TABLE clicks (at timestamptz, WATERMARK FOR at AS at - interval '5 seconds')")
    sql.execute("""CREATE MATERIALIZED VIEW counts AS
        SELECT window_start, count(*) AS n FROM TUMBLE(clicks, at, interval '1 minute') GROUP BY window_start""")
    # A backfill, and then the present.
    for minutes in (-180, 60, -179, -178, 0, 540, 0, 0):
        sql.execute(f"INSERT INTO clicks VALUES (now() + interval '{minutes} minutes')".encode())
    assert sql.execute("SELECT sum(n) FROM counts WHERE window_start <= now()").fetchall() == [(6,)]
    assert sql.execute("SELECT sum(n) FROM counts").fetchall() == [(8,)]
