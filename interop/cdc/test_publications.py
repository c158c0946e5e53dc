"""The default publication of a PostgreSQL source, and the tables that it cannot capture whole."""

import itertools
import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
from postgres_rig import Case, Connector, Server

from harness import install
from harness.eventually import eventually
from harness.local_cluster import error_of, ottla
from harness.plugin import kept_after_failure
from harness.servers import LOOPBACK, started
from harness.waiting import until
from harness.worker import ConnectApi, start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

SERIAL = itertools.count()
LINKS = "CREATE TABLE links (id int); INSERT INTO links VALUES (1), (2)"


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest) -> Iterator[tuple[Server, ConnectApi]]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        api = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 300})
        yield started(stack, Server(directory, None)), api


@pytest.fixture
def it(shared: tuple[Server, ConnectApi]) -> Iterator[Case]:
    server, api = shared
    case = Case(f"publications{next(SERIAL)}", server, lambda _: api)
    yield case
    case.close()


def published(it: Case) -> list[str]:
    return it.sql("SELECT tablename FROM pg_publication_tables ORDER BY 1").split()


def reason(connector: Connector) -> str:
    """Why the job is not healthy."""
    jobs = json.loads(ottla("job", "list", "--format", "json", "--server", connector.worker.bootstrap))
    return "".join(job.get("reason") or "" for job in jobs if job["name"] == connector.name)


def is_rejected(connector: Connector, cause: str) -> None:
    """Both the connection test and the task name the cause."""
    step = connector.test()["tables"]
    assert step.startswith("bad") and cause in step, step
    connector.create().fails_with(cause)
    connector.stop()


def test_only_the_captured_tables_are_published(it: Case) -> None:
    it.sql(LINKS)
    connector = it.connector({"table.include.list": "public.t"})
    assert connector.test()["publication"].startswith("good")
    assert not it.sql("TABLE pg_publication")
    connector.start().has("r1")
    it.sql("DELETE FROM links")
    assert published(it) == ["t"]


@pytest.mark.parametrize(("remedy", "settings"), [
    ("ALTER TABLE links REPLICA IDENTITY FULL", {}),
    ("SELECT", {"replica.identity.autoset.values": "public.links:FULL"}),
    ("SELECT", {"table.exclude.list": "public.links"}),
], ids=["fixed", "autoset", "excluded"])
def test_a_table_without_a_key_fails_the_start(it: Case, remedy: str, settings: dict[str, str]) -> None:
    it.sql(LINKS)
    connector = it.connector()
    is_rejected(connector, "public.links cannot be captured: it has no primary key")
    it.sql(f"DELETE FROM links WHERE id = 1; {remedy}")
    connector.resume(settings).has("r1")
    it.sql("DELETE FROM links")
    connector.has("" if "table.exclude.list" in settings else "r2 d2", "links")


def test_a_later_table_arrives_or_fails_alone(it: Case) -> None:
    it.sql("DROP TABLE t")
    connector = it.connector().start()
    it.sql(f"BEGIN; {LINKS}; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); COMMIT")
    connector.has("r1")
    it.sql("DELETE FROM links WHERE id = 1")
    until("the cause", lambda: "public.links cannot be captured" in reason(connector))
    status = ("connector", "status", connector.name, "--server", connector.worker.bootstrap)
    assert "table public.links: FAILED" in error_of(lambda: ottla(*status))
    connector.stop()
    it.insert(2)
    connector.resume().has("r1 c2")
    until("the cause after a restart", lambda: "public.links cannot be captured" in reason(connector))
    it.sql("ALTER TABLE links ADD PRIMARY KEY (id)")
    connector.has("r2", "links")
    eventually("the cause", lambda: reason(connector), "")


def test_a_table_that_loses_its_key_leaves_the_publication(it: Case) -> None:
    connector = it.connector().start()
    connector.has("r1")
    it.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")
    eventually("the publication", lambda: published(it), [])
    it.sql("UPDATE t SET a = 'missed'")
    until("the cause", lambda: "public.t cannot be captured" in reason(connector))
    it.sql("ALTER TABLE t ADD PRIMARY KEY (id)")
    until("the table is read again", lambda: connector.changes()[-1]["after"]["a"] == "missed")


@pytest.mark.parametrize("is_shared", [False, True], ids=["alone", "shared"])
def test_a_table_of_messages_stays_published_without_its_key(it: Case, is_shared: bool) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY)")
    connector = it.connector({"snapshot.mode": "no_data", "table.include.list": "public.t"}).start()
    others = [it.connector({"table.include.list": "public.u"}, "_u").start()] if is_shared else []
    it.insert(2)
    connector.has("c2")
    it.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")
    eventually("the replica identity", lambda: it.sql("SELECT relreplident FROM pg_class WHERE relname = 't'"), "f")
    for each in [connector, *others]:
        each.store_offset()
    assert "t" in published(it)
    it.insert(3)
    it.sql("UPDATE t SET a = 'new' WHERE id = 2; DELETE FROM t WHERE id = 3")
    connector.has("c2 c3 u2 d3")


@pytest.mark.parametrize("key", ["ADD PRIMARY KEY (id)", "REPLICA IDENTITY FULL"], ids=["key", "keyless"])
def test_a_later_table_of_messages_sends_each_once(it: Case, key: str) -> None:
    connector = it.connector({"snapshot.mode": "no_data", "table.include.list": "public.t,public.u"}).start()
    connector.store_offset()
    connector.stop()
    it.sql(f"CREATE TABLE u (id int, a text); ALTER TABLE u {key}; INSERT INTO u VALUES (1)")
    with psycopg.connect(host=LOOPBACK, port=it.server.port, user="postgres", dbname=it.name) as writer:
        # The first read waits for this transaction, so the next rows are both in it and in the stream.
        writer.execute("INSERT INTO u VALUES (2)")
        connector.resume()
        eventually("the publication", lambda: published(it), ["t", "u"])
        it.sql("INSERT INTO u VALUES (5); DELETE FROM u WHERE id = 5")
        it.sql("INSERT INTO u VALUES (3, 'three'), (4, NULL)")
    connector.has("r1 r2 r3 r4 c5 d5", "u")
    it.sql("DELETE FROM u WHERE id = 4; INSERT INTO u VALUES (4)")
    connector.has("r1 r2 r3 r4 c5 d5 d4 c4", "u")


def test_a_later_table_of_messages_is_read_after_a_kill_before_the_first_offset(it: Case) -> None:
    connector = it.connector({"snapshot.mode": "no_data"}).start()
    connector.stop()
    # This is what such a task leaves: its publication, and a slot that has not moved.
    connector.request("DELETE", "/offsets")
    it.sql(f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '{connector.name}'")
    it.sql(f"SELECT pg_create_logical_replication_slot('{connector.name}', 'pgoutput')")
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    it.sql("ALTER PUBLICATION dbz_publication ADD TABLE ONLY u")
    it.sql("CREATE TABLE v (id int PRIMARY KEY); INSERT INTO v VALUES (1)")
    it.insert(2)
    connector.resume().has("r1", "u")
    connector.has("r1", "v")
    connector.has("c2")


def test_an_outbox_has_to_exist_before_its_source(it: Case) -> None:
    columns = "(id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text)"
    it.sql(f"CREATE TABLE first {columns}")
    connector = it.connector({"table.include.list": "public.first,public.second", "transforms": "box",
                              "transforms.box.type": "io.debezium.transforms.outbox.EventRouter"})
    connector.create().fails_with("the outbox table public.second does not exist")
    connector.stop()
    it.sql(f"CREATE TABLE second {columns}")
    connector.resume().wait_streaming()


def test_a_later_table_of_messages_is_read_after_a_kill(it: Case) -> None:
    connector = it.connector({"snapshot.mode": "no_data"}).start()
    connector.store_offset()
    connector.stop()
    # This is what a task leaves that is killed between its ADD TABLE and the next offset.
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    it.sql("ALTER PUBLICATION dbz_publication ADD TABLE ONLY u")
    it.insert(2, "u")
    connector.resume().has("r1 r2", "u")
    it.insert(2)
    connector.has("c2")


@pytest.mark.parametrize("mode", ["filtered", "disabled"])
def test_a_restart_reads_no_later_table_of_messages_again(it: Case, mode: str) -> None:
    connector = it.connector({"snapshot.mode": "no_data"}).start()
    it.sql("BEGIN; CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1); COMMIT")
    connector.has("r1", "u")
    it.sql("BEGIN; CREATE TABLE v (id int PRIMARY KEY); ALTER PUBLICATION dbz_publication ADD TABLE v; COMMIT")
    it.insert(1, "v")
    connector.has("c1", "v")
    for each in (mode, "filtered"):
        connector.store_offset()
        connector.stop()
        connector.resume({"publication.autocreate.mode": each}).wait_streaming()
    it.insert(2)
    connector.has("c2")
    connector.has("r1", "u")
    connector.has("c1", "v")


def test_a_table_that_its_migration_publishes_is_not_read(it: Case) -> None:
    connector = it.connector({"snapshot.mode": "no_data", "status.update.interval.ms": "2000"}).start()
    it.sql("BEGIN; CREATE TABLE u (id int PRIMARY KEY); ALTER PUBLICATION dbz_publication ADD TABLE u;"
           "CREATE TABLE v (id int PRIMARY KEY); INSERT INTO v VALUES (1);"
           "ALTER PUBLICATION dbz_publication ADD TABLE v; COMMIT; INSERT INTO u VALUES (1)")
    connector.has("r1", "v")
    it.insert(2, "u")
    connector.has("c1 c2", "u")


def test_messages_that_were_deleted_before_their_table_was_published_are_reported(it: Case) -> None:
    connector = it.connector({"snapshot.mode": "no_data"}).start()
    connector.store_offset()
    connector.stop()
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1); DELETE FROM u")
    eventually("the statistics", lambda: it.sql("SELECT pg_stat_get_tuples_deleted('u'::regclass)"), "1")
    connector.resume()
    until("the loss", lambda: "deleted before it was published" in reason(connector))


def test_partitions_with_keys_of_their_own(it: Case) -> None:
    it.sql("CREATE TABLE p (id int) PARTITION BY LIST (id); CREATE TABLE p1 PARTITION OF p (PRIMARY KEY (id)) DEFAULT;"
           "INSERT INTO p VALUES (1)")
    it.connector().start().has("r1", "p1")
    it.sql("CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2); INSERT INTO p VALUES (2); DELETE FROM p")


def test_connectors_that_share_the_publication_both_get_a_new_table(it: Case) -> None:
    both = [it.connector({"snapshot.mode": "no_data"}, suffix).start() for suffix in ("_1", "_2")]
    it.sql("BEGIN; CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1); COMMIT")
    for connector in both:
        connector.has("r1", "u")


def test_a_publication_of_all_tables_is_kept(it: Case) -> None:
    it.sql(LINKS)
    connector = it.connector({"publication.autocreate.mode": "all_tables"}).start()
    connector.store_offset()
    connector.stop()
    del connector.settings["publication.autocreate.mode"]
    connector.request("PUT", "/config", connector.settings)
    it.insert(3, "links")
    connector.resume().has("r1 r2 c3", "links")
    assert it.sql("SELECT puballtables FROM pg_publication") == "t"


def test_the_publication_of_an_administrator_is_kept(it: Case) -> None:
    it.sql("CREATE PUBLICATION dbz_publication FOR TABLE t;"
           "CREATE TABLE secrets (id int PRIMARY KEY); INSERT INTO secrets VALUES (1)")
    connector = it.connector().start()
    it.insert(2)
    connector.has("r1 c2")
    assert (published(it), connector.changes("secrets")) == (["t"], [])


def test_the_tables_of_extensions_are_left_out(it: Case) -> None:
    it.sql(f"{LINKS}; CREATE EXTENSION citext; ALTER EXTENSION citext ADD TABLE links")
    it.connector().start().has("r1")
    assert published(it) == ["t"]


def test_a_parent_of_inheriting_tables_fails(it: Case) -> None:
    it.sql("CREATE TABLE child (PRIMARY KEY (id)) INHERITS (t); INSERT INTO child VALUES (2)")
    connector = it.connector()
    is_rejected(connector, "public.t cannot be captured: other tables inherit from it")
    connector.resume({"table.exclude.list": "public.t"}).has("r2", "child")


def test_row_security_fails(it: Case) -> None:
    it.sql(f"CREATE ROLE {it.name} LOGIN REPLICATION; GRANT SELECT ON t TO {it.name}; INSERT INTO t VALUES (2);"
           "CREATE PUBLICATION dbz_publication FOR TABLE t;"
           "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (id = 1)")
    connector = it.connector({"database.user": it.name})
    is_rejected(connector, "public.t cannot be captured: row-level security")
    it.sql("ALTER POLICY p ON t USING (true)")
    connector.resume().has("r1 r2")
    connector.store_offset()
    it.sql("ALTER POLICY p ON t USING (false)")
    connector.fails_with("row-level security")
    connector.stop()
    it.sql(f"INSERT INTO t VALUES (3); ALTER ROLE {it.name} BYPASSRLS")
    connector.resume()
    until("the insert", lambda: connector.changes()[-1]["after"]["id"] == 3)


def test_a_new_table_is_published_beside_its_writers(it: Case) -> None:
    it.sql("CREATE TABLE staging (id int PRIMARY KEY)")
    connector = it.connector({"table.include.list": "public.t,public.u.*"}).start()
    with psycopg.connect(host=LOOPBACK, port=it.server.port, user="postgres", dbname=it.name) as writer:
        connector.store_offset()
        connector.stop()
        it.sql("ALTER TABLE staging RENAME TO u")
        # A lock against writers would wait for this one.
        writer.execute("INSERT INTO u VALUES (1)")
        connector.resume()
        eventually("the publication", lambda: published(it), ["t", "u"])
    connector.has("r1", "u")


def test_the_server_decides_who_may_publish(it: Case) -> None:
    """Neither a role's name nor its privileges tell: here an event trigger has the last word."""
    it.sql("CREATE FUNCTION refuse() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'not here'; END$$;"
           "CREATE EVENT TRIGGER refuse ON ddl_command_start EXECUTE FUNCTION refuse()")
    step = it.connector().test()["publication"]
    assert step.startswith("bad") and "not here" in step, step


@pytest.mark.requires("micromamba")
def test_a_full_identity_with_a_virtual_column_fails(shared: tuple[Server, ConnectApi], stack: ExitStack,
                                                     directory: Path) -> None:
    server = started(stack, Server(directory, install.conda("postgresql=18") / "bin"))
    it = Case("virtual", server, lambda _: shared[1])
    stack.callback(it.close)
    it.sql("ALTER TABLE t ADD g int GENERATED ALWAYS AS (id) VIRTUAL, REPLICA IDENTITY FULL")
    connector = it.connector()
    is_rejected(connector, "it has a virtual generated column")
    it.sql("UPDATE t SET a = 'new'; ALTER TABLE t REPLICA IDENTITY DEFAULT")
    connector.resume({"column.exclude.list": "public.t.g"}).has("r1")
