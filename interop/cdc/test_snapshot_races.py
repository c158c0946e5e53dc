"""A snapshot neither misses nor overwrites a change that commits while it begins.

A synchronous replica that does not exist keeps a transaction in the log, but hidden from queries.
"""

import itertools
import json
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest
from binlog_rig import Rig, Run
from postgres_rig import Case

from harness.databases import REQUIREMENTS
from harness.plugin import kept_after_failure
from harness.servers import Postgres, started
from harness.waiting import until
from harness.worker import Worker, start_broker

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

SIGNALS = "CREATE TABLE s (id varchar(42) PRIMARY KEY, type text, data text);"
SETTINGS = {"snapshot.mode": "no_data", "signal.data.collection": "public.s"}
SERIAL = itertools.count()
FLUSH = {"offset.flush.interval.ms": 300}
UPDATE = "UPDATE t SET a = 'new' WHERE id = 1;"


def signal(table, kind="incremental"):
    data = json.dumps({"data-collections": [table], "type": kind})
    return f"INSERT INTO s VALUES ('1', 'execute-snapshot', '{data}');"


def waits(worker):
    return worker.log.read_text().count("the snapshot waits")


@pytest.fixture(scope="module")
def postgres(request: pytest.FixtureRequest) -> Iterator[tuple[Postgres, Worker]]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        server = Postgres(directory / "database")
        server.configure(synchronous_standby_names="absent", synchronous_commit="local")
        bootstrap = start_broker(stack, directory).bootstrap
        yield started(stack, server), started(stack, Worker(directory / "worker", bootstrap, FLUSH))


@pytest.fixture
def it(postgres) -> Iterator[Case]:
    server, worker = postgres
    case = Case("race" + server.sql("postgres", "SELECT count(*) FROM pg_database").strip(), server, lambda _: worker)
    case.sql(SIGNALS)
    case.insert(2)
    yield case
    case.close()


@contextmanager
def hidden_in_postgres(it: Case, statement: str) -> Iterator[None]:
    waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    with subprocess.Popen([*it.server.client(it.name), "-c", f"SET synchronous_commit = on; {statement}"]):
        try:
            until("the commit waits", lambda: it.sql(f"SELECT pid {waiting}"))
            yield
        finally:
            it.sql(f"SELECT pg_cancel_backend(pid) {waiting}")


@pytest.mark.parametrize("kind", ["incremental", "blocking"])
def test_hidden_change_that_was_streamed(it: Case, kind: str) -> None:
    connector = it.connector(SETTINGS | {"status.update.interval.ms": "600000"}).start()
    before = waits(connector.worker)
    with hidden_in_postgres(it, UPDATE):
        it.sql(signal("public.t", kind))
        until("the snapshot", lambda: waits(connector.worker) > before or len(connector.changes()) > 1)
        connector.has("u1")
        until("the offset", lambda: "awaited" in str(connector.request("GET", "/offsets")))
        connector.stop()
        connector.resume().wait_streaming()
        connector.has("u1")
    connector.wait_records("public.t", 3)
    rows = [(change["op"], change["after"]["a"]) for change in connector.changes() if change["after"]["id"] == 1]
    assert rows == [("u", "new"), ("r", "new")]


def test_hidden_change_that_is_streamed_after_the_read(it: Case) -> None:
    connector = it.connector(SETTINGS).start()
    connector.stop()
    it.sql(signal("public.t"))
    with hidden_in_postgres(it, "DELETE FROM t WHERE id = 1"):
        connector.resume().has("d1 r2")


def test_connector_as_the_synchronous_standby(it: Case) -> None:
    def standby(names):
        it.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{names}'")
        it.sql("SELECT pg_reload_conf()")

    connector = it.connector(SETTINGS | {"lsn.flush.delay.ms": "0", "status.update.interval.ms": "100"}).start()
    connector.stop()
    it.sql(f"ALTER DATABASE {it.name} SET synchronous_commit = on")
    standby("*")
    try:
        connector.resume().wait_streaming()
        it.sql(signal("public.t"))
        connector.has("r1 r2")
    finally:
        standby("absent")


def test_truncation_after_the_read(it: Case) -> None:
    it.sql("""CREATE FUNCTION replace_rows() RETURNS trigger LANGUAGE plpgsql
                  AS 'BEGIN TRUNCATE t; INSERT INTO t VALUES (3); RETURN NEW; END';
              CREATE TRIGGER closing BEFORE INSERT ON s FOR EACH ROW WHEN (NEW.type = 'snapshot-window-close')
                  EXECUTE FUNCTION replace_rows()""")
    connector = it.connector(SETTINGS | {"skipped.operations": "t"}).start()
    it.sql(signal("public.t"))
    until("the truncation", connector.changes)
    it.insert(4)
    connector.has("c3 c4")


@pytest.fixture(scope="module", params=[
    pytest.param((name, options), id=label, marks=pytest.mark.requires(*REQUIREMENTS[name]))
    for label, name, options in [
        ("mariadb", "mariadb", ()), ("mysql", "mysql", ()), ("mysql_without_gtids", "mysql", ("--gtid-mode=OFF",))]
])
def rig(request: pytest.FixtureRequest) -> Iterator[tuple[Rig, tuple[str, ...]]]:
    name, options = request.param
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        rig = Rig(name, directory, stack)
        if name == "mysql":
            rig.server(options).query("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
        yield rig, options


@pytest.fixture
def run(rig) -> Iterator[Run]:
    run = Run(rig[0], f"race{next(SERIAL)}", rig[1])
    run.sql(f"{SIGNALS} CREATE TABLE t (id int PRIMARY KEY, a text); INSERT INTO t VALUES (1, 'old')")
    yield run
    run.delete()


@contextmanager
def hidden_in_binlog(run: Run, statements: str) -> Iterator[None]:
    prefix = "rpl_semi_sync_" + ("source" if run.rig.name == "mysql" else "master")
    run.sql(f"SET GLOBAL {prefix}_wait_point = AFTER_SYNC, GLOBAL {prefix}_timeout = 600000;"
            f"SET GLOBAL {prefix}_enabled = ON")
    with subprocess.Popen([*run.server.client(), "-e", f"USE {run.name}; BEGIN; {statements} COMMIT"]):
        try:
            until("the commit waits", lambda: "semi-sync ACK" in run.sql("SHOW PROCESSLIST"))
            yield
        finally:
            run.sql(f"SET GLOBAL {prefix}_enabled = OFF")


def first_value(run: Run) -> str:
    return until("the snapshot", lambda: run.events("t"))[0]["after"]["a"]


def test_initial_snapshot_without_a_lock(run: Run) -> None:
    before = waits(run.rig.worker)
    with hidden_in_binlog(run, UPDATE):
        run.put({"snapshot.locking.mode": "none"})
        until("the snapshot", lambda: waits(run.rig.worker) > before or run.events("t"))
        assert not run.events("t")
    run.sync()
    assert run.events("t")[-1]["after"] == {"id": 1, "a": "new"}


@pytest.mark.parametrize("rig", [("mariadb", ("--max-binlog-size=16384",))], ids=["mariadb"], indirect=True)
@pytest.mark.requires(*REQUIREMENTS["mariadb"])
@pytest.mark.parametrize("event", ["rotation", "checkpoint"])
def test_event_after_a_hidden_commit(run: Run, event: str) -> None:
    """MariaDB's position of the last commit first jumps ahead, and after a checkpoint it stays behind."""
    large, before = "INSERT INTO t VALUES (2, REPEAT('a', 20000));", waits(run.rig.worker)
    if event == "checkpoint":
        # The checkpoint of a rotation waits for the next flush of the redo log.
        run.sql(f"SET GLOBAL innodb_flush_log_at_timeout = 3; {large}")
    with hidden_in_binlog(run, UPDATE if event == "checkpoint" else large + UPDATE):
        if event == "checkpoint":
            file = run.sql("SHOW MASTER STATUS").split()[0]
            until("the checkpoint", lambda: f"\t{file}\n" in run.sql(f"SHOW BINLOG EVENTS IN '{file}'"))
        run.put({"snapshot.locking.mode": "none"})
        until("the snapshot", lambda: waits(run.rig.worker) > before or run.events("t"))
    assert first_value(run) == "new"


def test_commit_that_stays_hidden_for_long(run: Run) -> None:
    with hidden_in_binlog(run, UPDATE):
        run.put({"snapshot.locking.mode": "none"})
        until("the snapshot", lambda: "taken over 16 s" in run.rig.worker.log.read_text() or run.events("t"))
    assert first_value(run) == "new"


@pytest.mark.parametrize("statement", ["FLUSH BINARY LOGS", "FLUSH PRIVILEGES", "ANALYZE TABLE t",
                                       "CREATE TABLE m (id int) ENGINE=MyISAM; INSERT INTO m VALUES (1)"])
def test_idle(run: Run, statement: str) -> None:
    """The wait also ends if the binlog's last event is not a commit."""
    run.sql(statement)
    run.put({"snapshot.locking.mode": "none"})
    assert first_value(run) == "old"


@pytest.mark.parametrize("rig", [("mysql", ("--binlog-order-commits=OFF",))], ids=["mysql"], indirect=True)
@pytest.mark.requires(*REQUIREMENTS["mysql"])
def test_commits_out_of_order(run: Run) -> None:
    """A transaction that owns its GTID looks like one that a later commit has overtaken."""
    run.start({"signal.data.collection": f"{run.name}.s"})
    with subprocess.Popen([*run.server.client(), run.name], stdin=subprocess.PIPE, bufsize=0) as session:
        session.stdin.write(f"SET gtid_next = '{uuid.UUID(int=1)}:1'; BEGIN; {UPDATE}\n".encode())
        until("the GTID", lambda: "#" in run.sql("SELECT @@GLOBAL.gtid_owned"))
        run.sql(signal(f"{run.name}.t"))
        until("the chunk", lambda: waits(run.rig.worker) or len(run.events("t")) > 1)
        session.stdin.write(b"COMMIT;\n")
    until("the window closes", lambda: run.sql("SELECT id FROM s WHERE type = 'snapshot-window-close'"))
    run.has("t", "r id=1 a=old", "u id=1 a=new")


def test_server_without_autocommit(run: Run) -> None:
    run.sql("SET GLOBAL autocommit = 0")
    try:
        run.put({"signal.data.collection": f"{run.name}.s", "snapshot.locking.mode": "none"})
        until("the snapshot", lambda: run.events("t"))
        run.sql(signal(f"{run.name}.t") + "COMMIT")
        until("the chunk", lambda: len(run.events("t")) == 2)
    finally:
        run.sql("SET GLOBAL autocommit = 1")


def test_blocking_snapshot(run: Run) -> None:
    run.start({"signal.data.collection": f"{run.name}.s"})
    before = waits(run.rig.worker)
    with hidden_in_binlog(run, UPDATE + signal(f"{run.name}.t", "blocking")):
        until("the snapshot", lambda: waits(run.rig.worker) > before or len(run.events("t")) == 3)
        assert len(run.events("t")) < 3
    run.has("t", "r id=1 a=old", "u id=1 a=new", "r id=1 a=new")


def test_truncation_in_the_binlog(run: Run) -> None:
    run.sql("CREATE TRIGGER closing BEFORE INSERT ON s FOR EACH ROW DO GET_LOCK(NEW.type, 600)")
    run.start({"signal.data.collection": f"{run.name}.s", "skipped.operations": "t", "converge.enabled": "false"})
    with subprocess.Popen(run.server.client(), stdin=subprocess.PIPE, bufsize=0) as session:
        session.stdin.write(b"DO GET_LOCK('snapshot-window-close', 0);\n")
        until("the lock", lambda: run.sql("SELECT IS_FREE_LOCK('snapshot-window-close')").strip() == "0")
        run.sql(signal(f"{run.name}.t"))
        until("the chunk is read", lambda: "User lock" in run.sql("SHOW PROCESSLIST"))
        run.sql("TRUNCATE t")
    until("the window closes", lambda: run.sql("SELECT id FROM s WHERE type = 'snapshot-window-close'"))
    run.has("t", "r id=1 a=old")
