"""Failovers of the database, and server settings under which a connector could lose rows or harm the application."""

import itertools
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from binlog_rig import FAST, Rig, Run
from postgres_rig import Case, Connector, Server

from harness import install
from harness.databases import REQUIREMENTS, MariaDb
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.worker import Worker, start_broker

pytestmark = pytest.mark.requires("PostgreSQL", "kcat", "micromamba")

ON = {"converge.enabled": "true"}
OWN = {"publication.autocreate.mode": "disabled", "publication.name": "own"}
FULL = {"replica.identity.autoset.values": "public.t:FULL"}
SERIAL = itertools.count(100)
on_18 = pytest.mark.parametrize("it", ["18"], indirect=True)
on_both = pytest.mark.parametrize("it", ["", "18"], ids=["debian", "18"], indirect=True)


@pytest.fixture(scope="module")
def worker(request: pytest.FixtureRequest) -> Iterator[Worker]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        bootstrap = start_broker(stack, directory).bootstrap
        yield started(stack, Worker(directory / "worker", bootstrap, {"offset.flush.interval.ms": 300}))


@pytest.fixture
def it(request: pytest.FixtureRequest, worker: Worker, stack: ExitStack, directory: Path) -> Iterator[Case]:
    """A server of its own. A parameter chooses the version from conda-forge."""
    version = getattr(request, "param", "")
    server = started(stack, Server(directory, install.conda(f"postgresql={version}") / "bin" if version else None))
    case = Case(f"servers{next(SERIAL)}", server, lambda _: worker)
    yield case
    case.close()


def start_standby(primary: Server, stack: ExitStack, directory: Path) -> Server:
    """It has copies of the primary's slots, as a cluster manager makes them."""
    directory.mkdir()
    standby = Server(directory, primary.programs)
    shutil.rmtree(standby.directory / "data")
    primary.stop()
    subprocess.run(["cp", "-a", primary.directory / "data", standby.directory], check=True)
    primary.start()
    signal = standby.directory / "data" / "standby.signal"
    signal.touch()
    standby.hand_over(signal)
    standby.configure(primary_conninfo=f"host={primary.address} port={primary.port} user=postgres")
    started(stack, standby)
    eventually("the standby", lambda: standby.sql("postgres", "SELECT status FROM pg_stat_wal_receiver"), "streaming\n")
    return standby


def fail_over(connector: Connector, standby: Server, is_lagging: bool) -> None:
    """Publishes row 2, which a lagging standby lacks. Row 3 is on the new timeline, whose WAL passes the offset."""
    it = connector.case
    if is_lagging:
        standby.sql("postgres", "SELECT pg_promote()")
    it.insert(2)
    connector.has("r1 c2")
    connector.store_offset()
    connector.stop()
    # A shutdown sends the remaining WAL to a standby.
    it.server.stop()
    if not is_lagging:
        standby.sql("postgres", "SELECT pg_promote()")
    it.server = standby
    it.insert(3)
    it.sql("SELECT pg_switch_wal()")


@on_both
@pytest.mark.parametrize(("is_lagging", "has_slot", "cause", "events"), [
    (True, True, "lacks WAL that the connector has read", "r1 r3 d2 c3 r1 r3"),
    (True, False, "lacks WAL that the connector has read", "r1 r3 d2"),
    (False, False, "promoted or restored, and replication slot", "r1 r2 r3"),
    (False, True, "", "c3"),
], ids=["lagging", "lagging_without_slot", "without_slot", "complete"])
def test_promoted_standby(it: Case, stack: ExitStack, is_lagging: bool, has_slot: bool, cause: str,
                          events: str) -> None:
    connector = it.connector().start()
    standby = start_standby(it.server, stack, it.server.directory.with_name("standby"))
    fail_over(connector, standby, is_lagging)
    if not has_slot:
        it.sql(f"SELECT pg_drop_replication_slot('{it.name}')")
    connector.resume({"database.port": str(standby.port)})
    if cause:
        connector.fails_with(cause)
        connector.stop()
        connector.resume(ON)
    connector.has(f"r1 c2 {events}")
    connector.store_offset()
    connector.stop()
    it.insert(4)
    connector.resume().has(f"r1 c2 {events} c4")


def test_stale_standby_deletes_nothing_until_a_command_accepts_it(it: Case, stack: ExitStack) -> None:
    connector = it.connector({"snapshot.mode": "when_needed"}).start()
    standby = start_standby(it.server, stack, it.server.directory.with_name("standby"))
    fail_over(connector, standby, is_lagging=True)
    it.sql(f"SELECT pg_drop_replication_slot('{it.name}')")
    connector.resume({"database.port": str(standby.port)}).fails_with(f"reset-offsets {it.name} --execute")
    assert [change["op"] for change in connector.changes()] == ["r", "c"]
    ottla("connector", "--connect", connector.worker.url, "reset-offsets", it.name, "--execute")
    connector.wait_streaming()
    connector.has("r1 c2 r1 r3 d2")


@on_18
def test_existing_slot_becomes_a_failover_slot(it: Case) -> None:
    connector = it.connector().start()
    connector.stop()
    connector.resume({"slot.failover": "true"})
    eventually("the slot's failover", lambda: connector.slot("failover"), "t")
    assert "synchronized_standby_slots is empty" in connector.test()["slots"]


@pytest.mark.parametrize(("it", "sql"), [
    ("", "ALTER PUBLICATION own SET TABLE t (id, a, b)"),
    ("", "CREATE PUBLICATION other FOR TABLE t (id)"),
    ("18", "ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) STORED"),
    ("18", "ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) VIRTUAL;"
           "ALTER PUBLICATION own SET (publish_generated_columns = stored)"),
], ids=["list", "other_publication", "stored", "virtual"], indirect=["it"])
def test_full_identity_never_breaks_updates(it: Case, sql: str) -> None:
    it.sql(f"CREATE PUBLICATION own FOR TABLE t; {sql}")
    unsent = {"column.exclude.list": "public.t.g"} if "GENERATED" in sql else {}
    connector = it.connector(OWN | FULL | unsent).start()
    step = connector.test()["replica identity"]
    assert "FULL is not set on public.t" in step and "IDENTITY FULL" not in step, step
    it.sql("UPDATE t SET a = 'new'")
    connector.has("r1 u1")
    it.sql("ALTER TABLE t REPLICA IDENTITY FULL")
    assert "fail in your application on public.t" in connector.test()["replica identity"]


def test_a_policy_that_shows_all_rows_hides_no_delete(it: Case) -> None:
    it.sql("CREATE ROLE cdc LOGIN REPLICATION; GRANT SELECT ON t TO cdc; CREATE PUBLICATION own FOR TABLE t;"
           "INSERT INTO t VALUES (2); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (true)")
    connector = it.connector(OWN | {"database.user": "cdc"}).start()
    connector.has("r1 r2")
    assert connector.test()["tables"].startswith("good")
    it.sql("TRUNCATE t")
    connector.has("r1 r2 d1 d2")
    it.insert(3)
    connector.has("r1 r2 d1 d2 c3")
    it.sql("ALTER POLICY p ON t USING (id = 1)")
    connector.fails_with("row-level security hides rows")


def test_missing_replication_attribute(it: Case) -> None:
    it.sql(f"CREATE ROLE cdc LOGIN; GRANT CREATE ON DATABASE {it.name} TO cdc; ALTER TABLE t OWNER TO cdc")
    connector = it.connector({"database.user": "cdc"})
    assert "lacks the REPLICATION attribute" in connector.test()["rights"]
    it.sql("ALTER ROLE cdc REPLICATION")
    assert "will be created" in connector.test()["publication"]


def test_former_name_of_the_topic_prefix(it: Case) -> None:
    connector = it.connector({"database.server.name": "shop"})
    assert connector.errors() == ""
    del connector.settings["topic.prefix"]
    assert "renamed to topic.prefix" in connector.errors()


@pytest.fixture(scope="module", params=[
    pytest.param(name, marks=pytest.mark.requires(*REQUIREMENTS[name])) for name in ("mariadb", "mysql")
])
def rig(request: pytest.FixtureRequest) -> Iterator[Rig]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Rig(request.param, directory, stack)


@pytest.fixture
def run(rig: Rig) -> Iterator[Run]:
    """A server of its own, with the table `t` and the row 1."""
    serial = next(SERIAL)
    run = Run(rig, f"servers{serial}", (f"--server-id={serial}",))
    run.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    server = run.server
    yield run
    run.delete()
    server.stop()


def start_replica(source: MariaDb, stack: ExitStack, directory: Path) -> MariaDb:
    """Its binlog files have other names than the source's."""
    replica = type(source)(directory, FAST)
    replica.flags = [*FAST, "--log-slave-updates", "--log-bin=replica-bin"]
    started(stack, replica)
    change = (f"CHANGE MASTER TO MASTER_HOST='{source.address}', MASTER_PORT={source.port}, MASTER_USER='root',"
              "MASTER_USE_GTID=slave_pos" if source.name == "mariadb" else
              f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{source.address}', SOURCE_PORT={source.port},"
              "SOURCE_USER='root', SOURCE_AUTO_POSITION=1, SOURCE_SSL=1")
    replica.sql("mysql", f"{change}; START REPLICA")
    return replica


def promote(replica: MariaDb, run: Run) -> None:
    query = "SELECT id FROM marks; SELECT id FROM t"
    eventually("the replica's rows", lambda: replica.sql(run.name, query), run.sql(query))
    replica.sql("mysql", "STOP REPLICA; RESET REPLICA ALL")


@pytest.mark.parametrize("is_lagging", [True, False])
def test_promoted_replica(run: Run, stack: ExitStack, directory: Path, is_lagging: bool) -> None:
    """A lagging replica lacks only the last transaction, which the offset's GTID set does not name."""
    replica = start_replica(run.server, stack, directory / "replica")
    run.start()
    if is_lagging:
        promote(replica, run)
    run.sql("INSERT INTO t VALUES (2)")
    eventually("events", lambda: len(run.events("t")), 2)
    run.delete()
    if not is_lagging:
        promote(replica, run)
    run.server = replica
    run.sql("INSERT INTO t VALUES (3)")
    if is_lagging:
        run.put()
        run.fails("the server lacks transactions that the connector read")
        run.start(ON)
        run.has("t", "r id=1", "c id=2", "r id=1", "r id=3", "d id=2")
    else:
        run.start()
        run.has("t", "r id=1", "c id=2", "c id=2", "c id=3")


def test_event_above_max_allowed_packet(run: Run) -> None:
    run.sql("SET GLOBAL max_allowed_packet = 1048576; CREATE TABLE big (a int, b longblob)")
    run.start({"table.exclude.list": f"{run.name}.big"})
    run.sql("INSERT INTO big VALUES (1, REPEAT('x', 900000)); UPDATE big SET a = 2; INSERT INTO t VALUES (2)")
    run.has("t", "r id=1", "c id=2")


def test_short_retention(run: Run) -> None:
    """A table stands in for that of RDS."""
    def report() -> str:
        path = f"/connector-plugins/{run.server.connector_class}/config/test"
        return str(run.rig.worker.request("PUT", path, run.config(run.name, {"name": run.name})))

    assert "keeps its binlog" not in report()
    run.sql("SET GLOBAL binlog_expire_logs_seconds = 600")
    assert "keeps its binlog for 600 s" in report()
    run.sql("CREATE TABLE mysql.rds_configuration (name text, value text);"
            "INSERT INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL)")
    assert "keeps its binlog for 0 s" in report()
    run.start()
    assert "keeps its binlog for 0 s" in run.rig.worker.log.read_text()
    run.sql("UPDATE mysql.rds_configuration SET value = '168'")
    assert "keeps its binlog" not in report()


def test_tagged_gtids(run: Run) -> None:
    if run.rig.name != "mysql":
        pytest.skip("a feature of MySQL")
    run.sql("SET gtid_next = 'AUTOMATIC:first'; INSERT INTO t VALUES (2)")
    run.start()
    run.sql("SET gtid_next = 'AUTOMATIC:second'; INSERT INTO t VALUES (3)")
    run.stop()
    run.start()
    run.has("t", "r id=1", "r id=2", "c id=3")
