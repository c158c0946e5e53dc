"""A copy reads whole tables in chunks beside the stream: no table waits for another, and no lock lasts."""

import itertools
import os
import random
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest
from copy_rig import Rig

from harness.databases import REQUIREMENTS, start_binlog_source
from harness.eventually import eventually
from harness.servers import LOOPBACK
from harness.waiting import succeed, until
from harness.worker import count_committed

pytestmark = pytest.mark.requires("PostgreSQL")

ROWS = 3_000
#: Small chunks make a read of few rows last.
SLOW = {"incremental.snapshot.chunk.size": "10", "status.update.interval.ms": "2000"}
BEAT = "CREATE TABLE beat (id int PRIMARY KEY, n int); INSERT INTO beat VALUES (1, 0)"
ACCOUNTS = f"""
    CREATE TABLE accounts (id int PRIMARY KEY, n int, note text);
    ALTER TABLE accounts ALTER note SET STORAGE EXTERNAL;
    INSERT INTO accounts SELECT i, 0, repeat(md5(i::text), CASE WHEN i % 10 = 0 THEN 100 ELSE 1 END)
    FROM generate_series(1, {ROWS}) i
"""


def configure(rig: Rig, settings: dict[str, str]) -> None:
    config = rig.cluster.connectors("GET", "shop.source/config")
    rig.cluster.connectors("PUT", "shop.source/config", config | settings)
    eventually("the task's config", lambda: rig.cluster.connectors("GET", "shop.source/tasks")[0]["config"].items()
               >= settings.items(), True)


def table(rig: Rig, name: str) -> Any:
    return next(it for it in succeed(rig.status)["tables"] if it["source"].endswith(f".{name}"))


def records(rig: Rig, name: str) -> int:
    """The status counts offsets, and so commits too."""
    return count_committed(rig.cluster.node.bootstrap, table(rig, name)["topic"])


def read_again(rig: Rig, name: str) -> None:
    rig.cluster.connectors("POST", "shop.source/tasks/0/reread", {"table": name})


def wait_for_rows(rig: Rig, name: str, rows: int) -> None:
    """Waits until a running load has read so many rows."""
    until(f"{rows} rows of {name}", lambda: (it := table(rig, name))["state"] == "loading" and it["rows_read"] >= rows)


def wait_until_live(rig: Rig) -> None:
    def is_live() -> bool:
        status = succeed(rig.status)
        return status["snapshot"] is None and all(it["state"] == "live" for it in status["tables"])

    until("all tables are live", is_live)


def beat(rig: Rig, run: Callable[[str], object]) -> None:
    """Waits until a change of another table has arrived."""
    number = random.randrange(1, 1 << 30)
    run(f"UPDATE beat SET n = {number}")
    eventually("the other table", lambda: rig.target("SELECT n FROM beat"), [(number,)], 60)


@contextmanager
def writing(run: Callable[[str], object]) -> Iterator[None]:
    """Updates, deletes and inserts rows of `accounts`, and moves them to keys before and after all others."""
    dice, stop = random.Random(1), threading.Event()

    def statement(number: int) -> str:
        key = dice.randint(1, ROWS)
        return dice.choice([
            f"UPDATE accounts SET n = n + 1 WHERE id BETWEEN {key} AND {key + 10}",
            f"DELETE FROM accounts WHERE id = {key}",
            f"UPDATE accounts SET id = {-number} WHERE id = {key // 10 * 10}",
            f"UPDATE accounts SET id = {ROWS + 100 + number} WHERE id = {key}",
            f"DELETE FROM accounts WHERE id = {key}; "
            f"INSERT INTO accounts (id, n, note) VALUES ({key}, {number}, 'new')",
        ])

    def write() -> None:
        for number in itertools.count(1):
            run(statement(number))
            if stop.wait(0.2):
                return

    with ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
            writer.result()


def test_a_locked_table_does_not_hold_up_the_others(rig: Rig):
    rig.source(f"{BEAT}; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    rig.create()
    with (migration := rig.source.connect()).transaction():
        migration.execute("LOCK TABLE t")
        read_again(rig, "public.t")
        until("a read waits", lambda: rig.source("SELECT 1 FROM pg_locks WHERE NOT granted"))
        beat(rig, rig.source)
        assert table(rig, "t")["state"] == "loading"
        until("the cause is shown", lambda: "the load of public.t waits" in str(rig.status()["problems"]))
    wait_until_live(rig)
    assert rig.status()["problems"] == []


def test_a_rewritten_table_is_read_under_writes_without_a_lasting_lock_and_resumes_after_a_kill(rig: Rig):
    rig.source(f"{BEAT}; {ACCOUNTS}")
    rig.create()
    configure(rig, SLOW)
    beat(rig, rig.source)
    with writing(rig.source.connect().execute):
        rig.source("ALTER TABLE accounts ALTER n TYPE bigint USING n + 1000")
        wait_for_rows(rig, "accounts", 100)
        # A paused task takes no rows, so a single query would keep its lock.
        rig.cluster.connectors("PUT", "shop.source/pause")
        eventually("the task",
                   lambda: rig.cluster.connectors("GET", "shop.source/status")["tasks"][0]["state"], "PAUSED")
        rig.source("SET lock_timeout = '5s'; ALTER TABLE accounts ALTER n SET DEFAULT 7")
        assert table(rig, "accounts")["state"] == "loading"
        rig.cluster.connectors("PUT", "shop.source/resume")
        beat(rig, rig.source)
        wait_for_rows(rig, "accounts", ROWS // 2)
        rig.restart_node()
        wait_until_live(rig)
    rig.equal("accounts")
    assert "deleted rows stay" not in str(rig.status()["problems"])


def test_a_first_read_is_split_and_resumes_where_it_was(rig: Rig):
    rig.source(f"""{BEAT}; CREATE TABLE pairs (a text, b int, PRIMARY KEY (b, a));
        INSERT INTO pairs SELECT md5(i::text), i % 7 FROM generate_series(1, {ROWS}) i""")
    # The slot waits for this transaction, so nothing is read before the chunks are small.
    with (writer := rig.source.connect()).transaction():
        writer.execute("SELECT txid_current()")
        rig.create("--no-wait")
        configure(rig, SLOW)

    def stored() -> str:
        return str(rig.cluster.connectors("GET", "shop.source/offsets"))

    until("three ranges are stored", lambda: stored().count("]],[[") >= 2)
    wait_for_rows(rig, "pairs", ROWS // 2)
    rig.restart_node()
    wait_until_live(rig)
    rig.equal("pairs")
    assert records(rig, "pairs") < ROWS * 3 // 2


def test_a_load_proceeds_while_the_newest_commit_always_waits_for_a_standby(rig: Rig):
    rig.source(f"{BEAT}; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    rig.create()
    for setting in ("synchronous_commit = local", "synchronous_standby_names = absent"):
        rig.source(f"ALTER SYSTEM SET {setting}")
    rig.source("SELECT pg_reload_conf()")
    eventually("the setting", lambda: rig.source("SHOW synchronous_standby_names"), [("absent",)])
    writers = [rig.source.connect() for _ in range(2)]
    for writer in writers:
        writer.execute("SET synchronous_commit = on")
    waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    keys = itertools.count(2)

    with ThreadPoolExecutor(2) as pool:
        def commit_next() -> None:
            """Ends the wait of the last commit, as a standby would, once the next one is streamed."""
            key = next(keys)
            writer = writers[key % 2]
            pool.submit(writer.execute, "INSERT INTO beat VALUES (%s, 0)", [key])
            until("the commit is streamed", lambda: rig.target(f"SELECT 1 FROM beat WHERE id = {key}"))
            rig.source(f"SELECT pg_cancel_backend(pid) {waiting} AND pid <> {writer.info.backend_pid}")

        def is_loaded() -> bool:
            commit_next()
            return table(rig, "t")["state"] == "live" and records(rig, "t") > 1

        try:
            commit_next()
            read_again(rig, "public.t")
            until("the table was read", is_loaded, 30)
        finally:
            rig.source("ALTER SYSTEM RESET synchronous_standby_names")
            rig.source("SELECT pg_reload_conf()")


def test_large_values_make_chunks_small(rig: Rig):
    rig.source("""CREATE TABLE files (id int PRIMARY KEY, body text);
        INSERT INTO files SELECT i, repeat(md5(i::text), 8000) FROM generate_series(1, 80) i""")
    rig.create()
    rig.equal("files")
    assert records(rig, "files") in (80, 81)


def test_a_truncate_and_a_wider_key_are_swept_while_rows_come_back(rig: Rig):
    rig.source(f"{BEAT}; {ACCOUNTS}")
    rig.create()
    for statement in ("ALTER TABLE accounts ALTER id TYPE bigint", "TRUNCATE accounts"):
        with writing(rig.source.connect().execute):
            before = table(rig, "accounts")["position"]
            rig.source(statement)
            beat(rig, rig.source)
            until("the table was read", lambda before=before: table(rig, "accounts")["position"] != before)
            wait_until_live(rig)
        rig.equal("accounts")
    assert rig.status()["problems"] == []


def test_the_lag_counts_what_the_server_has_not_sent(rig: Rig):
    rig.source(BEAT)
    rig.create()
    configure(rig, {"status.update.interval.ms": "200"})
    beat(rig, rig.source)
    eventually("the lag", lambda: rig.status()["source_lag_ms"], 0)
    [(sender,)] = rig.source("SELECT active_pid FROM pg_replication_slots")
    os.kill(sender, signal.SIGSTOP)
    try:
        rig.source("UPDATE beat SET n = -1")
        until("the lag grows", lambda: (rig.status()["source_lag_ms"] or 0) > 2_000)
        assert "behind" in rig.copy("status shop")
    finally:
        os.kill(sender, signal.SIGCONT)
    eventually("the lag", lambda: rig.status()["source_lag_ms"], 0)


@pytest.mark.parametrize("kind", [pytest.param(it, marks=pytest.mark.requires(*REQUIREMENTS[it]))
                                  for it in ("mariadb", "mysql")])
def test_an_added_table_is_read_alone_under_writes_and_resumes_after_a_kill(rig: Rig, kind: str):
    server = start_binlog_source(rig.stack, rig.directory, kind)
    values = ", ".join(f"({it}, 0, 'n{it}')" for it in range(1, ROWS + 1))
    server.query(f"""{BEAT}; CREATE TABLE quiet (id int PRIMARY KEY); INSERT INTO quiet VALUES (1), (2);
        CREATE TABLE accounts (id int PRIMARY KEY, n int, note text); INSERT INTO accounts VALUES {values}""")
    create = f"create shop {kind}://cdc:cdc@{LOOPBACK}:{server.port}/shop {rig.target.url}"
    rig.copy(f"{create} --table beat,quiet")
    configure(rig, {"incremental.snapshot.chunk.size": "10"})
    quiet = records(rig, "quiet")

    def equal() -> None:
        lines = server.query("SELECT id, n, note FROM accounts ORDER BY id").splitlines()
        expected = [(int(key), int(n), note) for key, n, note in (it.split("\t") for it in lines)]
        eventually("the rows", lambda: rig.target("SELECT id, n, note FROM accounts ORDER BY id"), expected)

    with writing(server.query):
        rig.copy(f"{create} --table beat,quiet,accounts --no-wait")
        wait_for_rows(rig, "accounts", 100)
        server.query("SET lock_wait_timeout = 5; ALTER TABLE accounts ADD INDEX (n)")
        beat(rig, server.query)
        rig.restart_node()
        wait_until_live(rig)
    equal()
    with writing(server.query):
        server.query("TRUNCATE accounts")
        beat(rig, server.query)
        wait_until_live(rig)
    equal()
    assert records(rig, "quiet") == quiet
