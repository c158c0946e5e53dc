"""A copy shows only states and values that its source had, and a deleted row stays deleted."""

import json
import random
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from decimal import Decimal

import pytest
from copy_rig import NAME, Database, Rig

from harness import builds, install
from harness.eventually import eventually
from harness.servers import Postgres, output, started
from harness.waiting import succeed, until

pytestmark = pytest.mark.requires("PostgreSQL")

#: Offsets are stored late, so that both connectors repeat much after a crash.
NODE_SETTINGS = {"connect.offset.flush.interval.ms": "5000"}
SECONDS = 120
BANK = """
    CREATE TABLE checking (id int PRIMARY KEY, balance int); CREATE TABLE savings (id int PRIMARY KEY, balance int);
    CREATE TABLE clock (id int PRIMARY KEY, tick int); INSERT INTO clock VALUES (1, 0);
    INSERT INTO checking SELECT generate_series(1, 1000), 100; INSERT INTO savings SELECT * FROM checking"""
TRANSFER = """UPDATE checking SET balance = balance - 1 WHERE id <= {0};
    UPDATE savings SET balance = balance + 1 WHERE id <= {0}; UPDATE clock SET tick = tick + 1"""
STATE = "SELECT (SELECT sum(balance) FROM checking) + (SELECT sum(balance) FROM savings), (SELECT tick FROM clock)"


@contextmanager
def sampled(read: Callable[[], object]) -> Iterator[list]:
    """Collects the distinct results of `read`, in their order."""
    seen, is_done = [], threading.Event()

    def sample() -> None:
        while not is_done.wait(0.005):
            if (found := read()) not in seen[-1:]:
                seen.append(found)

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield seen
    finally:
        is_done.set()
        thread.join()


def expect_true_states(seen: list[tuple[int, int]]) -> None:
    assert {total for total, _ in seen} == {200_000}
    ticks = [tick for _, tick in seen]
    assert ticks == sorted(ticks) and len(ticks) > 3


def test_the_target_has_only_states_of_the_source_also_through_crashes(rig: Rig):
    rig.source(BANK)
    rig.create()
    reader, dice = rig.target.connect(), random.Random(1)

    def transfer(times: int) -> None:
        for _ in range(times):
            rig.source(TRANSFER.format(dice.choice([1, 5, 700])))

    with sampled(lambda: reader.execute(STATE).fetchone()) as seen:
        for disturb in (
            rig.restart_node,
            lambda: rig.target("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'target' "
                               "AND application_name = 'ottla'"),
            rig.restart_node,
        ):
            for _ in range(4):
                transfer(2)
                rig.equal("clock", seconds=SECONDS)
            transfer(6)
            disturb()
            transfer(3)
        rig.equal("clock", seconds=SECONDS)
    expect_true_states(seen)
    rig.equal("checking")
    rig.equal("savings")


def test_a_copy_from_mariadb_commits_whole_transactions(rig: Rig):
    rig.mariadb.query("USE shop;" + BANK.replace("generate_series(1, 1000), 100", "seq, 100 FROM seq_1_to_1000"))
    rig.copy(f"create {NAME} {rig.mariadb_url} {rig.target.url}")
    reader = rig.target.connect()
    with sampled(lambda: reader.execute(STATE).fetchone()) as seen:
        for tick in range(1, 7):
            rig.mariadb.query(f"USE shop; BEGIN; {TRANSFER.format(700)}; COMMIT")
            if tick == 4:
                rig.restart_node()
            eventually("the clock", lambda: rig.target("SELECT tick FROM clock"), [(tick,)], SECONDS)
    expect_true_states(seen)


def test_a_view_of_a_copy_has_only_totals_of_the_source(rig: Rig):
    rig.source("CREATE TABLE accounts (id int PRIMARY KEY, balance int); "
               "INSERT INTO accounts SELECT generate_series(1, 2000), 100")
    rig.create()
    sql = succeed(rig.cluster.sql)
    sql.execute("CREATE MATERIALIZED VIEW total AS SELECT sum(balance), min(balance) FROM shop.public.accounts")
    read = lambda: sql.execute("SELECT * FROM total").fetchone()  # noqa: E731
    eventually("the view", read, (200_000, 100), SECONDS)
    with sampled(read) as seen:
        for _ in range(3):
            rig.source("UPDATE accounts SET balance = balance + CASE WHEN id <= 1000 THEN -1 ELSE 1 END")
        until("the view has all transfers", lambda: (200_000, 97) in seen, SECONDS)
    assert {total for total, _ in seen} == {200_000}
    assert f"{NAME}.transaction" in rig.cluster.ottla("topic list")
    rig.copy(f"delete {NAME} --yes")
    assert f"{NAME}." not in rig.cluster.ottla("topic list")


TYPES = """
    CREATE EXTENSION citext; CREATE EXTENSION cube; CREATE SCHEMA kinds;
    CREATE TYPE rating AS ENUM ('G', 'PG', 'R', 'NC-17', 'it''s, odd');
    CREATE TYPE kinds.review AS (rating rating, stars numeric(2,1), words text);
    CREATE DOMAIN year AS int CHECK (VALUE > 1900);
    CREATE TYPE span AS RANGE (subtype = float8);
    CREATE TABLE films (
        code varchar(9), rating rating, ratings rating[], review kinds.review, made year, years year[], length span,
        lengths span_multirange, seats int4multirange, screen polygon, title citext, size cube, price numeric,
        fee numeric(7,2), fees numeric[], opens timetz, flags varbit, pauses interval[], cost money,
        shown timestamp(0), tags varchar(5)[], info jsonb, PRIMARY KEY (code, rating))"""
FILM = """INSERT INTO films VALUES ('{}', 'R', '{{G,"it''s, odd"}}', '(PG,4.5,"a ""b"", c")',
    1999, '{{2001}}', '[1.5,2)',
    '{{[1,2),[3,4)}}', '{{[1,5)}}', '((0,0),(1,1),(1,0))', 'Up', '(1,2)', 10.50, 'NaN', '{{1.0,NaN}}', '10:00+05:30',
    '0010', '{{"1 day"}}', 12.34, '2020-01-01 10:00', '{{a}}', '{{"a": 1}}')"""


def expect_same(source: Database, target: Database, table: str) -> None:
    rows = f"SELECT it::text FROM {table} it ORDER BY 1"
    eventually(f"the rows of {table}", lambda: target(rows), source(rows), SECONDS)
    types = f"""SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute
        WHERE attrelid = '{table}'::regclass AND attnum > 0 AND NOT attisdropped ORDER BY 1"""
    assert target(types) == source(types)


def test_a_postgres_target_keeps_types_and_values(rig: Rig):
    rig.source(f"{TYPES}; {FILM.format('a')}")
    assert "warning: column" not in rig.create()
    rig.source(f"{FILM.format('b')}; {FILM.format('c')}; DELETE FROM films WHERE code = 'c'")
    expect_same(rig.source, rig.target, "films")
    rig.source("ALTER TYPE rating ADD VALUE 'PG-13' BEFORE 'R'")
    rig.source("UPDATE films SET ratings = '{PG-13,NULL}', price = '-Infinity' WHERE code = 'a'")
    expect_same(rig.source, rig.target, "films")
    rig.source("ALTER TYPE rating ADD VALUE 'X'; ALTER TYPE kinds.review ADD ATTRIBUTE seen date")
    rig.source("UPDATE films SET review = '(X,1,a,2020-01-01)' WHERE code = 'b'")
    expect_same(rig.source, rig.target, "films")
    labels = "SELECT enum_range(NULL::rating)::text"
    assert rig.target(labels) == rig.source(labels)
    rig.source("UPDATE films SET fees = '{1.0}'")
    expect_same(rig.source, rig.target, "films")
    rig.copy(f"verify {NAME}")
    rig.source("UPDATE films SET fees = '{{1,2},{3,4}}'")
    until("the cause", lambda: "several dimensions" in str(rig.status()["tables"]))
    rig.cluster.connectors("PATCH", f"{NAME}.source/config", {"event.converting.failure.handling.mode": "warn"})
    expect_same(rig.source, rig.target, "films")


def test_a_type_that_the_target_lacks_is_text(rig: Rig):
    with_vector = install.conda("postgresql=18", "pgvector") / "bin"
    server = started(rig.stack, Postgres(rig.directory / "pgvector", programs=with_vector))
    source, target = Database(rig.stack, server, "source"), Database(rig.stack, server, "target")
    source("CREATE EXTENSION vector; CREATE TABLE docs (id int PRIMARY KEY, embedding vector(3)); "
           "INSERT INTO docs VALUES (1, '[0.1,2,3]'), (2, NULL)")
    rig.copy(f"create same {source.url} {target.url}")
    expect_same(source, target, "docs")
    assert "column embedding of public.docs is text" in rig.copy(f"create other {source.url} {rig.target.url}")
    assert json.loads(rig.target("SELECT embedding FROM docs WHERE id = 1")[0][0]) == [0.1, 2, 3]
    rig.copy("verify same")
    rig.copy("verify other")


PRICES = """CREATE TYPE size AS ENUM ('S', 'L');
    CREATE TABLE prices (id int PRIMARY KEY, amount numeric, size size, area polygon);
    INSERT INTO prices VALUES (1, 9, 'S', '((0,0),(1,1))'), (2, 100.25, 'L', NULL)"""


@pytest.mark.parametrize("target", ["clickhouse", "iceberg"])
def test_a_numeric_stays_a_number_and_is_never_rounded(rig: Rig, target: str):
    def amounts() -> list[Decimal]:
        if target == "iceberg":
            return sorted(it["amount"] for it in rig.iceberg_rows(f"{NAME}.prices"))
        rows = rig.clickhouse.query("SELECT amount FROM prices FINAL ORDER BY amount")
        return [Decimal(it["amount"]) for it in rows]

    rig.source(PRICES)
    create = f"create {NAME} {rig.source.url} {rig.clickhouse.url if target == 'clickhouse' else target}"
    printed = rig.copy(f"{create} --decimal-scale 3")
    for part in ("amount of public.prices is a numeric", "decimal(38, 3)", "size of public.prices is an enum",
                 "area of public.prices is of type polygon"):
        assert part in printed
    eventually("the amounts", amounts, [9, Decimal("100.25")], SECONDS)
    rig.copy(f"verify {NAME}")
    assert "needs a new copy" in rig.copy(f"{create} --decimal-scale 4", fails=True)
    rig.source("INSERT INTO prices VALUES (3, 0.0005)")
    problem = "correct the row in the source" if target == "iceberg" else "more than 3 decimal places"
    until("the status has the problem", lambda: problem in rig.run(f"status {NAME}").stdout, SECONDS)
    assert amounts() == [9, Decimal("100.25")]
    eventually("the table's state", lambda: rig.status()["tables"][0]["state"], "failed", SECONDS)
    rig.source("UPDATE prices SET amount = 0.001 WHERE id = 3")
    if target == "iceberg":
        rig.cluster.ottla(f"table resume --skip {NAME}.public.prices")
    eventually("the amounts", amounts, [Decimal("0.001"), 9, Decimal("100.25")], SECONDS)


USERS = """CREATE TYPE role AS ENUM ('guest');
    CREATE TABLE users (id serial, role role DEFAULT 'guest', rank numeric(3) DEFAULT 1, PRIMARY KEY (id, role, rank));
    INSERT INTO users SELECT FROM generate_series(1, 3)"""
USERS_TOPIC = f"{NAME}.public.users"


def keys(rig: Rig) -> list[str]:
    """The key of each record. That of a tombstone begins with -1."""
    command = ("kcat", "-Ceq", "-b", rig.cluster.node.bootstrap, "-t", USERS_TOPIC, "-f", "%S %k\n")
    return output(*command).splitlines()


def expect_tombstone_for_a_key(rig: Rig, migration: str) -> None:
    """Compaction removes a row only if its tombstone has the same bytes."""
    written = {it.split(" ", 1)[1] for it in keys(rig)}
    rig.source(migration)
    rig.source("DELETE FROM users WHERE id = 2")
    tombstones = until("the tombstone", lambda: [it[3:] for it in keys(rig) if it.startswith("-1 ")], SECONDS)
    assert set(tombstones) <= written
    rig.equal("users")


IDENTITY = "ALTER TABLE users ALTER id DROP DEFAULT, ALTER id ADD GENERATED BY DEFAULT AS IDENTITY"


@pytest.mark.requires("kcat")
def test_the_bytes_of_a_key_outlast_its_default_labels_and_precision(rig: Rig):
    rig.source(USERS)
    rig.create()
    expect_tombstone_for_a_key(rig, f"{IDENTITY}, ALTER rank TYPE numeric(9); ALTER TYPE role ADD VALUE 'admin'")


@pytest.mark.requires("kcat")
def test_an_existing_copy_keeps_its_keys_and_types_and_gains_transactions(rig: Rig, monkeypatch: pytest.MonkeyPatch):
    rig.source(f"{BANK}; {USERS}; ALTER TABLE users ADD area polygon DEFAULT '((0,0),(1,1))'")
    with monkeypatch.context() as patch:
        patch.setenv("OTTLA", str(builds.release_0_2()))
        rig.cluster.destroy()
        rig.cluster.start()
        succeed(lambda: rig.cluster.http("connect", "GET", "/connectors"))
        rig.source("CREATE TABLE tokens (id serial PRIMARY KEY); INSERT INTO tokens VALUES (1)")
        rig.create()
        rig.source("ALTER TABLE tokens ALTER id DROP DEFAULT; INSERT INTO tokens VALUES (2)")
        rig.equal("tokens", seconds=SECONDS)
    types = "SELECT table_name, column_name, data_type FROM information_schema.columns WHERE table_schema = 'public'"
    before = sorted(rig.target(types))
    rig.cluster.node.stop()
    rig.cluster.start()
    reader = rig.target.connect()
    with sampled(lambda: reader.execute(STATE).fetchone()) as seen:
        for _ in range(5):
            rig.source(TRANSFER.format(700))
            rig.equal("clock", seconds=SECONDS)
    expect_true_states(seen)
    written = {it.split(" ", 1)[1] for it in keys(rig)}
    rig.source(f"{IDENTITY}; ALTER TYPE role ADD VALUE 'admin'")
    rig.source("DELETE FROM users WHERE id = 2; UPDATE users SET area = '((0,0),(2,2))'")
    until("the tombstone", lambda: any(it.startswith("-1 ") for it in keys(rig)), SECONDS)
    assert {it.split(" ", 1)[1] for it in keys(rig)} == written
    eventually("the rows", lambda: rig.target("SELECT id, area FROM users ORDER BY id"),
               [(1, b"((0,0),(2,2))"), (3, b"((0,0),(2,2))")])
    assert sorted(rig.target(types)) == before
    for table, has_aliases in (("tokens", True), ("users", False)):
        assert ("3153600000000" in rig.cluster.ottla(f"config show topic {NAME}.public.{table}")) == has_aliases
