"""By default, the last record of each key equals the table's row, and a message is sent once."""

import itertools
import json
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
from binlog_rig import Rig, Run
from postgres_rig import Case, Connector, Server

from harness.databases import REQUIREMENTS
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.waiting import until
from harness.worker import Worker, start_broker

pytestmark = pytest.mark.requires("PostgreSQL", "kcat")

WHEN_NEEDED = {"snapshot.mode": "when_needed"}
OFF = {"converge.enabled": "false"}
SERIAL = itertools.count()
LARGE = "UPDATE t SET b = (SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) i)"


@pytest.fixture(scope="module")
def postgres(request: pytest.FixtureRequest) -> Iterator[tuple[Server, Worker]]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        worker = Worker(directory / "worker", start_broker(stack, directory).bootstrap,
                        {"offset.flush.interval.ms": 300})
        yield started(stack, Server(directory, None)), started(stack, worker)


@pytest.fixture
def it(postgres: tuple[Server, Worker]) -> Iterator[Case]:
    case = Case(f"converge{next(SERIAL)}", postgres[0], lambda _: postgres[1])
    case.sql("INSERT INTO t VALUES (2, 'c', 'd')")
    yield case
    case.close()


def canonical(row: Any) -> str:
    return json.dumps(row, sort_keys=True)


def compacted(connector: Connector, table: str = "t") -> list[str]:
    connector.assert_running()
    last = {canonical(it["key"]["payload"]): it["value"] for it in connector.records(f"public.{table}")}
    return sorted(canonical(it["payload"].get("after", it["payload"])) for it in last.values() if it)


def converges(connector: Connector, table: str = "t") -> None:
    rows = connector.case.sql(f"SELECT to_json(r) FROM {table} r").splitlines()
    eventually(f"rows of {table}", lambda: compacted(connector, table),
               sorted(canonical(json.loads(it)) for it in rows))


def lose(connector: Connector, sql: str, settings: dict[str, str] | None = None) -> None:
    """Runs statements that the slot skips, as after a restore of the cluster."""
    connector.store_offset()
    connector.stop()
    connector.case.sql(sql)
    connector.case.sql(f"SELECT pg_replication_slot_advance('{connector.name}', pg_current_wal_lsn())")
    connector.resume(settings)


def warns(connector: Connector, text: str) -> None:
    until(f"the warning {text!r}", lambda: text in connector.worker.log.read_text())


def accept(connector: Connector, distortion: str) -> None:
    """Resumes a task that has stopped for a distortion, after a restart has shown that it stays stopped."""
    advice = f"errors.accepted.distortions={distortion}"
    connector.fails_with(advice)
    connector.stop()
    connector.resume().fails_with(advice)
    connector.stop()
    connector.resume({"errors.accepted.distortions": distortion})


def stored_warnings(connector: Connector) -> str:
    return str(connector.store_offset()["offsets"][0]["offset"].get("ottla_warnings", ""))


def test_new_snapshot_deletes_only_missing_keys(it: Case) -> None:
    connector = it.connector(WHEN_NEEDED).start()
    lose(connector, "DELETE FROM t WHERE id = 1")
    connector.has("r1 r2 r2 d1")
    converges(connector)


def test_keys_are_compared_by_value(it: Case) -> None:
    connector = it.connector().start()
    it.sql("ALTER TABLE t ALTER id TYPE bigint USING id + 1")
    connector.has("r1 r2 r2 r3 d1 r2")
    converges(connector)
    it.sql("DELETE FROM t WHERE id = 2")

    def survivors() -> list[int]:
        """Compaction compares whole keys, with their schemas."""
        last = {canonical(record["key"]): record for record in connector.records("public.t")}
        return [record["key"]["payload"]["id"] for record in last.values() if record["value"]]

    eventually("the keys that outlast compaction", survivors, [3])


def test_transformed_records(it: Case) -> None:
    connector = it.connector({
        **WHEN_NEEDED, "transforms": "row,key", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
        "transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.key.field": "id",
    }).start()
    lose(connector, "DELETE FROM t WHERE id = 1")
    converges(connector)


def test_filtered_snapshot_deletes_nothing(it: Case) -> None:
    connector, setting = it.connector(WHEN_NEEDED).start(), "snapshot.select.statement.overrides"
    lose(connector, "DELETE FROM t WHERE id = 1",
         {setting: "public.t", f"{setting}.public.t": "SELECT * FROM t WHERE false"})
    warns(connector, "its snapshot does not read all rows")
    it.insert(3)
    connector.has("r1 r2 c3")


def test_shared_topic_gets_no_deletes(it: Case) -> None:
    connector = it.connector().start()
    connector.has("r1 r2")
    other = connector.records("public.t")[0]
    other["value"]["payload"]["source"]["table"] = "other"
    subprocess.run(["kcat", "-b", connector.worker.bootstrap, "-P", "-t", f"{it.name}.public.t", "-K", "|"],
                   input=f"{json.dumps(other['key'])}|{json.dumps(other['value'])}\n", text=True, check=True)
    it.sql("TRUNCATE t")
    connector.fails_with("does not name this table as its source")
    it.insert(3)
    accept(connector, "unlogged-change")
    eventually("the warning", lambda: "does not name this table" in stored_warnings(connector), True)
    operations = [change["op"] for change in connector.changes()]
    assert "c" in operations and "d" not in operations


FLATTEN = {"transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState"}
NO_TOMBSTONES = {
    "transforms": "live", "transforms.live.type": "org.apache.kafka.connect.transforms.Filter",
    "transforms.live.predicate": "gone", "predicates": "gone",
    "predicates.gone.type": "org.apache.kafka.connect.transforms.predicates.RecordIsTombstone",
}


@pytest.mark.parametrize(("settings", "keys"), [
    (FLATTEN | {"transforms.row.delete.tombstone.handling.mode": "drop"}, "1 2 4"),
    (FLATTEN | {"transforms.row.delete.tombstone.handling.mode": "rewrite"}, "1 2 1 2 4"),
    (FLATTEN, "1 2 -1 -2 4"),
    (NO_TOMBSTONES, "1 2 1 2 4"),
], ids=["drop", "rewrite", "tombstone", "filter"])
def test_deletes_are_those_that_the_transforms_let_through(it: Case, settings: dict[str, str], keys: str) -> None:
    """A negative key is a tombstone."""
    connector = it.connector(settings).start()
    it.sql("TRUNCATE t")
    until("the load ends", lambda: "incremental_snapshot" not in str(connector.store_offset()))
    it.insert(4)

    def written() -> list[int]:
        return [record["key"]["payload"]["id"] * (1 if record["value"] else -1)
                for record in connector.records("public.t")]

    until("the insert", lambda: 4 in written())
    assert written() == [int(key) for key in keys.split()]


def test_tables_with_one_topic_name_get_no_deletes(it: Case) -> None:
    it.sql('CREATE TABLE "u$" (id int PRIMARY KEY); CREATE TABLE u_ (id int PRIMARY KEY);'
           'INSERT INTO "u$" VALUES (1); INSERT INTO u_ VALUES (2)')
    connector = it.connector(FLATTEN).start()
    it.sql("TRUNCATE u_")
    connector.fails_with("another table is routed")
    accept(connector, "unlogged-change")
    eventually("the warning", lambda: "another table is routed" in stored_warnings(connector), True)
    assert all(record["value"] for record in connector.records("public.u_"))


def test_only_a_sweep_needs_to_read_the_topic(postgres: tuple[Server, Worker], stack: ExitStack,
                                              directory: Path) -> None:
    broker = start_broker(stack, directory, {
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true"})
    worker = started(stack, Worker(directory / "worker", broker.bootstrap, {"offset.flush.interval.ms": 300}))
    it = Case(f"converge{next(SERIAL)}", postgres[0], lambda _: worker)
    stack.callback(it.close)

    def allow(*operations: str) -> None:
        options = [word for operation in operations for word in ("--operation", operation)]
        ottla("kafka-acls", "--bootstrap-server", broker.bootstrap, "--add", "--allow-principal", "User:ANONYMOUS",
              "--topic", f"{it.name}.", "--resource-pattern-type", "prefixed", *options)

    allow("Write", "Create", "DescribeConfigs")
    connector = it.connector({"publication.autocreate.mode": "all_tables"}).start()
    connector.store_offset()
    connector.stop()
    connector.resume().store_offset()
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    until("the load", lambda: "loaded 1 rows of public.u" in worker.log.read_text() or connector.failure())
    connector.assert_running()
    it.sql("TRUNCATE t")
    connector.fails_with("Give the connector's producer READ")
    allow("Read")
    connector.stop()
    connector.resume().has("r1 d1")
    connector.has("c1 r1", "u")


@pytest.mark.parametrize("is_stopped", [False, True])
def test_ddl_and_truncate(it: Case, is_stopped: bool) -> None:
    connector = it.connector().start()
    for sql in ["ALTER TABLE t ADD state text NOT NULL DEFAULT 'open'",
                "UPDATE t SET a = a || 'x'; ALTER TABLE t RENAME a TO name",
                "ALTER TABLE t ALTER b TYPE text USING upper(b)",
                "ALTER TABLE t DROP b",
                "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id, name)",
                "TRUNCATE t; INSERT INTO t VALUES (3, 'new')"]:
        if is_stopped:
            connector.store_offset()
            connector.stop()
        it.sql(sql)
        converges(connector.resume())
    it.sql("ALTER TABLE t RENAME TO u")
    converges(connector, "u")
    eventually("the stored warning", lambda: "dropped or renamed" in stored_warnings(connector), True)
    assert compacted(connector) == compacted(connector, "u")
    it.sql("CREATE TABLE t (LIKE u INCLUDING ALL)")
    converges(connector)
    eventually("the stored warning", lambda: "public.t may differ" in stored_warnings(connector), False)


def test_warning_outlasts_a_restart_until_it_is_dismissed(it: Case) -> None:
    connector = it.connector(OFF).start()
    it.sql("TRUNCATE t")
    assert "skipping TRUNCATE" in stored_warnings(connector)
    connector.stop()
    assert "skipping TRUNCATE" in stored_warnings(connector.resume())
    ottla("connector", "--connect", connector.worker.url, "dismiss-warnings", connector.name)
    assert not stored_warnings(connector)


def test_partitions(it: Case) -> None:
    it.sql("CREATE TABLE p (LIKE t INCLUDING ALL) PARTITION BY LIST (id);"
           "CREATE TABLE p9 PARTITION OF p FOR VALUES IN (9); INSERT INTO p VALUES (9)")
    connector = it.connector({"table.include.list": "public.p", "publish.via.partition.root": "true"}).start()
    for sql in ["ALTER TABLE p ATTACH PARTITION t FOR VALUES IN (1, 2)", "TRUNCATE p9",
                "ALTER TABLE p DETACH PARTITION t"]:
        it.sql(sql)
        converges(connector, "p")


def test_unchanged_toast_values(it: Case) -> None:
    it.sql(LARGE)
    connector = it.connector().start()
    it.sql("BEGIN; UPDATE t SET a = 'new'; UPDATE t SET id = 3 WHERE id = 1; COMMIT")
    converges(connector)


def test_requested_keys(it: Case) -> None:
    connector = it.connector().start()
    connector.request("POST", "/tasks/0/reread", {"table": "public.t", "keys": [{"id": "2"}, {"id": "7"}]})
    connector.has("r1 r2 r2 d7")
    connector.request("POST", "/tasks/0/reread", {"table": "public.t", "keys": [{"a": "a"}]})
    warns(connector, "exactly the columns of the record key")


def test_turned_off_there_are_only_warnings(it: Case) -> None:
    it.sql(LARGE)
    connector = it.connector(OFF | WHEN_NEEDED).start()
    it.sql("UPDATE t SET a = 'new' WHERE id = 1")
    warns(connector, "a placeholder for an unchanged TOAST value")
    it.sql("ALTER TABLE t RENAME a TO name")
    warns(connector, "DDL changed its rows or names")
    assert connector.worker.ask("POST", f"/connectors/{it.name}/tasks/0/reread", {"table": "public.t"})[0] == 400
    lose(connector, "DELETE FROM t WHERE id = 1")
    warns(connector, "a new snapshot has no events for deleted rows")
    connector.has("r1 r2 u1 r2")


@contextmanager
def open_transaction(it: Case, statement: str) -> Iterator[None]:
    with subprocess.Popen(it.server.client(it.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:
        assert session.stdin and session.stdout
        session.stdin.write(f"BEGIN; {statement}; SELECT 1;\n".encode())
        session.stdin.flush()
        session.stdout.readline()
        yield
        session.communicate(b"COMMIT;\n")


def test_stream_goes_on_while_a_table_is_read_again(it: Case) -> None:
    """The open transaction holds the load up. The connector then restarts in the middle of the table."""
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO t SELECT generate_series(3, 2000)")
    connector = it.connector({"incremental.snapshot.chunk.size": "4"}).start()
    connector.store_offset()
    connector.stop()
    it.sql("ALTER TABLE t ADD state text DEFAULT 'open'")
    with open_transaction(it, "DELETE FROM t WHERE id = 1"):
        connector.resume()
        until("the load", lambda: '"load' in str(connector.request("GET", "/offsets")))
        it.insert(1, "u")
        connector.has("c1", "u")
    until("a stored chunk", lambda: "ranges" in str(connector.request("GET", "/offsets")))
    connector.stop()
    it.sql("DELETE FROM t WHERE id % 7 = 0; UPDATE t SET a = 'new' WHERE id % 5 = 0")
    converges(connector.resume())
    assert {change["op"] for change in connector.changes()} == {"r", "u", "d"}
    assert "ottla" not in json.dumps(connector.records("public.t")[-1])


def test_outbox_sends_each_message_once(it: Case) -> None:
    it.sql("CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype text, aggregateid text, payload text)")
    connector = it.connector({
        "table.include.list": "public.outbox", "transforms": "box",
        "transforms.box.type": "io.debezium.transforms.outbox.EventRouter",
        "transforms.box.route.topic.replacement": f"{it.name}.sent",
    }).start()
    for number, sql in enumerate(["ALTER TABLE outbox ADD n int DEFAULT 1", "TRUNCATE outbox", "SELECT"]):
        it.sql(f"INSERT INTO outbox VALUES ({number}, 'a', 'k', 'm{number}'); {sql}")
        connector.store_offset()
        connector.store_offset()
    assert [record["value"]["payload"] for record in connector.records("sent")] == ["m0", "m1", "m2"]
    assert "TRUNCATE" not in stored_warnings(connector)


@pytest.mark.parametrize(("settings", "sql", "events"), [
    ({"snapshot.mode": "no_data"}, "SELECT", "u t"),
    ({}, "ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL", "r r u t"),
    ({"converge.enabled": "true"}, "ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL", "r r u t"),
], ids=["no_data", "no_key", "no_key_forced"])
def test_truncate_without_deletes_is_published(it: Case, settings: dict[str, str], sql: str, events: str) -> None:
    it.sql(f"{LARGE}; {sql}")
    connector = it.connector(settings).start()
    it.sql("UPDATE t SET a = 'new' WHERE id = 1")
    until("the update", lambda: any(change["op"] == "u" for change in connector.changes()))
    assert connector.changes()[-1]["after"]["b"] == it.sql("SELECT b FROM t WHERE id = 1")
    it.sql("TRUNCATE t")
    eventually("the events", lambda: " ".join(change["op"] for change in connector.changes()), events)


def test_added_table_is_read_once(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    connector = it.connector({"table.include.list": "public.t"}).start()
    connector.store_offset()
    connector.stop()
    connector.resume({"table.include.list": "public.t,public.u"}).has("r1", "u")
    connector.store_offset()
    it.insert(2, "u")
    connector.has("r1 c2", "u")
    connector.has("r1 r2")


def test_older_slot_has_only_the_tables_with_its_changes_read_again(it: Case) -> None:
    """The replayed update would bring back a value from before the migration."""
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1); CREATE PUBLICATION own FOR TABLE t, u")
    it.sql(f"SELECT pg_create_logical_replication_slot('{it.name}', 'pgoutput')")
    it.sql("UPDATE t SET b = 'old' WHERE id = 1")
    it.sql("ALTER TABLE t ALTER b TYPE text USING upper(b)")
    connector = it.connector({"publication.name": "own"}).start()
    connector.has("r2 r1 u1 r1 r2")
    converges(connector)
    connector.store_offset()
    connector.has("r1", "u")


def test_offset_of_debezium_starts_no_read(it: Case) -> None:
    connector = it.connector().start()
    stored = connector.store_offset()["offsets"][0]
    connector.stop()
    it.sql("ALTER TABLE t ADD n int DEFAULT 1")
    offset = {name: stored["offset"][name] for name in ("lsn", "lsn_commit")}
    connector.request("PATCH", "/offsets", {"offsets": [stored | {"offset": offset}]})
    connector.resume().store_offset()
    connector.store_offset()
    it.insert(3)
    connector.has("r1 r2 c3")


def test_first_snapshot_into_a_merged_topic_has_no_warning(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (7)")
    connector = it.connector({
        "transforms": "all", "transforms.all.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.all.regex": r"(.*)\.[tu]", "transforms.all.replacement": "$1.all",
    }).start()
    connector.has("r1 r2 r7", "all")
    assert not stored_warnings(connector)


def reader(it: Case) -> dict[str, str]:
    """The settings of a user who may only read."""
    it.sql(f"CREATE TABLE s (id text PRIMARY KEY, type text, data text); CREATE PUBLICATION own FOR TABLE t, s;"
           f"CREATE ROLE {it.name} LOGIN REPLICATION; GRANT SELECT ON t, s TO {it.name}")
    return {"database.user": it.name, "publication.name": "own", "publication.autocreate.mode": "disabled"}


def test_table_that_cannot_be_read_again_stops_the_task(it: Case) -> None:
    connector = it.connector(reader(it)).start()
    it.sql(f"REVOKE SELECT ON t FROM {it.name}; TRUNCATE t")
    connector.fails_with("cannot read public.t")
    connector.stop()
    it.sql(f"GRANT SELECT ON t TO {it.name}")
    converges(connector.resume())


KEYLESS = "ALTER TABLE t DROP CONSTRAINT t_pkey, REPLICA IDENTITY FULL"
OWN_STATEMENT = {"snapshot.select.statement.overrides": "public.t",
                 "snapshot.select.statement.overrides.public.t": "SELECT * FROM t"}


@pytest.mark.parametrize(("sql", "settings", "cause"), [
    (KEYLESS, {}, "it has no key"), ("SELECT 1", OWN_STATEMENT, "a SELECT statement of its own"),
], ids=["no_key", "own_statement"])
def test_migration_that_no_read_follows_stops_the_task(it: Case, sql: str, settings: dict[str, str],
                                                       cause: str) -> None:
    it.sql(sql)
    connector = it.connector(settings).start()
    it.sql("ALTER TABLE t ADD n int DEFAULT 7")
    connector.fails_with(cause)
    it.sql("INSERT INTO t (id) VALUES (3)")
    accept(connector, "unlogged-change")
    eventually("the events", lambda: [change["op"] for change in connector.changes()], ["r", "r", "c"])
    eventually("the warning", lambda: cause in stored_warnings(connector), True)


@pytest.mark.parametrize(("sql", "settings"), [(KEYLESS, {}), ("SELECT 1", OWN_STATEMENT)],
                         ids=["no_key", "own_statement"])
def test_replay_after_a_snapshot_is_no_migration(it: Case, sql: str, settings: dict[str, str]) -> None:
    it.sql(f"{sql}; CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    connector = it.connector(settings | {"snapshot.mode": "always"}).start()
    connector.store_offset()
    connector.stop()
    it.sql("INSERT INTO t (id) VALUES (3)")
    connector.resume()
    until("the replayed insert", lambda: any(change["op"] == "c" for change in connector.changes()))
    # Its read follows a comparison of the catalog, and any read of the other table.
    it.sql("ALTER TABLE u ADD n int DEFAULT 7")
    converges(connector, "u")
    connector.assert_running()


def test_dropped_table_with_its_own_statement_only_warns(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY)")
    connector = it.connector(OWN_STATEMENT).start()
    connector.store_offset()
    it.sql("DROP TABLE t")
    eventually("the warning", lambda: "it was dropped or renamed" in stored_warnings(connector), True)
    connector.assert_running()


def test_table_without_a_key_is_added_and_requested_without_a_stop(it: Case) -> None:
    connector = it.connector().start()
    it.sql("BEGIN; CREATE TABLE u (n int); ALTER TABLE u REPLICA IDENTITY FULL; INSERT INTO u VALUES (1); COMMIT")
    until("its row", lambda: connector.records("public.u"))
    # Its read follows the comparison of the catalog that finds the new table.
    it.sql("ALTER TABLE t ADD n int DEFAULT 7")
    converges(connector)
    connector.request("POST", "/tasks/0/reread", {"table": "public.u"})
    eventually("the answer", lambda: "it has no key" in stored_warnings(connector), True)
    connector.assert_running()


def test_update_of_a_key_outside_the_replica_identity_is_repaired(it: Case) -> None:
    it.sql("ALTER TABLE t ADD code serial UNIQUE; ALTER TABLE t REPLICA IDENTITY USING INDEX t_code_key")
    connector = it.connector().start()
    it.sql("UPDATE t SET id = 10 WHERE id = 1")
    converges(connector)


def test_signal_needs_no_write(it: Case) -> None:
    connector = it.connector(reader(it) | {"signal.data.collection": "public.s"}).start()
    it.sql("""INSERT INTO s VALUES ('1', 'execute-snapshot', '{"data-collections": ["public.t"]}')""")
    connector.has("r1 r2 r1 r2")


@pytest.fixture(params=[
    pytest.param(name, marks=pytest.mark.requires(*REQUIREMENTS[name])) for name in ("mariadb", "mysql")
])
def run(request: pytest.FixtureRequest) -> Iterator[Run]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Run(Rig(request.param, directory, stack), "store", ())


def becomes(run: Run, table: str, *expected: str) -> None:
    """A load runs beside the stream, so its events may follow later changes."""
    until(f"the events of {table}", lambda: len(run.events(table)) >= len(expected) or run.trace())
    run.has(table, *expected)


def equals(run: Run, table: str) -> None:
    def keys() -> list[int]:
        last = {(it["after"] or it["before"])["id"]: it["after"] for it in run.events(table)}
        return sorted(key for key, row in last.items() if row)

    eventually(f"the keys of {table}", keys, [int(it) for it in run.sql(f"SELECT id FROM {table} ORDER BY id").split()])


def test_binlog(run: Run) -> None:
    run.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
    run.start({"skipped.operations": "t"})
    run.stop()
    run.sql("SET sql_log_bin = 0; DELETE FROM t WHERE id = 1")
    run.start({"snapshot.mode": "always"})
    run.rig.worker.request("POST", "/connectors/store/tasks/0/reread",
                           {"table": "store.t", "keys": [{"id": "2"}, {"id": "7"}]})
    events = ["r id=1", "r id=2", "r id=2", "d id=1", "r id=2", "d id=7"]
    run.has("t", *events)
    for sql, added in [("ALTER TABLE t ADD n int DEFAULT 5", ["r id=2 n=5"]),
                       ("ALTER TABLE t RENAME COLUMN id TO k", ["d id=2 n=5", "r k=2 n=5"])]:
        run.sql(sql)
        events += added
        becomes(run, "t", *events)
    run.sql("RENAME TABLE t TO u")
    becomes(run, "u", "r k=2 n=5")
    run.has("t", *events)
    run.sql("CREATE TABLE t LIKE u")
    becomes(run, "t", *events, "d k=2 n=5")
    run.sql("TRUNCATE u")
    becomes(run, "u", "r k=2 n=5", "d k=2 n=5")


def test_table_that_joins_a_merged_topic_deletes_no_other_rows(run: Run) -> None:
    run.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u LIKE t;"
            "INSERT INTO t VALUES (1); INSERT INTO u VALUES (2)")
    run.start(FLATTEN | {
        "table.include.list": "store.marks,store.t", "transforms": "all,row",
        "transforms.all.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.all.regex": r"(.*)\.[tu]", "transforms.all.replacement": "$1.all",
        "transforms.row.delete.tombstone.handling.mode": "rewrite", "transforms.row.predicate": "all",
        "predicates": "all", "predicates.all.pattern": r".*\.all",
        "predicates.all.type": "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
    })
    run.stop()
    run.start({"table.include.list": "store.marks,store.t,store.u"})
    until("the load", lambda: "loaded 1 rows of store.u" in run.rig.worker.log.read_text())
    assert [(it["id"], it["__deleted"]) for it in run.events("all")] == [(1, "false"), (2, "false")]


def test_changes_that_the_binlog_lacks(run: Run) -> None:
    run.sql("""CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1), (2), (3);
        CREATE TABLE t (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO t SELECT id FROM p; CREATE VIEW v AS SELECT * FROM t""")
    run.start({"table.include.list": "store.marks,store.t"})
    for sql in ["DELETE FROM p WHERE id = 1", "SET binlog_format = STATEMENT; DELETE FROM v WHERE id = 2"]:
        run.sql(sql)
        equals(run, "t")
    run.stop()
    run.start({"table.include.list": "store.marks,store.t,store.p,store.n"})
    becomes(run, "p", "r id=2", "r id=3")
    run.sql("CREATE TABLE n (id int PRIMARY KEY); INSERT INTO n VALUES (1)")
    run.has("n", "c id=1")


@pytest.mark.requires(*REQUIREMENTS["mariadb"])
def test_cascade_that_no_read_follows_stops_the_task(directory: Path, stack: ExitStack) -> None:
    """Recent versions of MySQL log their cascades."""
    run = Run(Rig("mariadb", directory, stack), "store", ())
    run.sql("""CREATE TABLE p (id int PRIMARY KEY); INSERT INTO p VALUES (1);
        CREATE TABLE t (id int PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1)""")
    run.start({"table.include.list": "store.marks,store.t", "snapshot.include.collection.list": "store.marks"})
    run.sql("DELETE FROM p")
    run.fails("errors.accepted.distortions=cascade")
    run.delete()
    run.start({"errors.accepted.distortions": "cascade"})
    run.sync()
