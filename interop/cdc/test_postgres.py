"""Situations in which the PostgreSQL connector could lose, leak or distort data, against a real server.

Each test has a database of its own. Some also need Debezium, or an earlier release of Ottla.
"""

import functools
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import beside_debezium
import compare
import pytest
from postgres_rig import Case, Server, Settings

from harness import builds, certificates, install, jars
from harness.eventually import eventually
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.waiting import until
from harness.worker import Worker, start_broker

pytestmark = pytest.mark.requires("PostgreSQL", "kcat", "openssl", "localedef", "/usr/share/i18n/locales/ja_JP")

#: An earlier build of Ottla.
FILTERED = {"publication.autocreate.mode": "filtered", "table.include.list": "public.t"}
ALL_TABLES = {"publication.autocreate.mode": "all_tables"}
OWN = {"publication.autocreate.mode": "disabled", "publication.name": "own"}
PARTITIONED = """CREATE TABLE p (id int PRIMARY KEY) PARTITION BY RANGE (id);
    CREATE TABLE p_1 PARTITION OF p FOR VALUES FROM (0) TO (10); INSERT INTO p VALUES (1);"""


@pytest.fixture(scope="module")
def shared(request: pytest.FixtureRequest) -> Iterator[tuple[Path, ExitStack]]:
    """The directory and the stack of the servers that all tests use."""
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield directory, stack


@pytest.fixture(scope="module")
def server(shared: tuple[Path, ExitStack], pytestconfig: pytest.Config) -> Server:
    directory, stack = shared
    version = pytestconfig.getoption("--postgres-version")
    return started(stack, Server(directory, install.conda(f"postgresql={version}") / "bin" if version else None))


@pytest.fixture(scope="module")
def worker(shared: tuple[Path, ExitStack], server: Server) -> Callable[[str], Worker]:
    """Returns the worker `ottla`, `previous` or `debezium`, which starts when it is first needed."""
    directory, stack = shared
    bootstrap = start_broker(stack, directory).bootstrap

    @functools.cache
    def start(name: str) -> Worker:
        kind = {"kind": "apache", "plugins": [jars.debezium("postgres")]} if name == "debezium" else {}
        worker = Worker(directory / name, bootstrap, {"offset.flush.interval.ms": 300}, **kind)
        if name == "previous":
            worker.binary = str(builds.previous_release())
        return started(stack, worker)

    return start


@pytest.fixture
def it(server: Server, worker: Callable[[str], Worker], request: pytest.FixtureRequest) -> Iterator[Case]:
    case = Case(request.node.name.removeprefix("test_"), server, worker)
    yield case
    case.close()


def says(step: str, outcome: str, *texts: str) -> None:
    assert step.startswith(outcome) and all(text in step for text in texts), step


def test_recreated_slot(it: Case) -> None:
    connector = it.connector().start()
    it.insert(2)
    connector.has("r1 c2")
    connector.stop()
    it.insert(3)
    it.sql(f"SELECT pg_drop_replication_slot('{it.name}');"
           f"SELECT pg_create_logical_replication_slot('{it.name}', 'pgoutput')")
    connector.resume().fails_with("ahead of the offset")
    connector.stop()
    connector.resume({"snapshot.mode": "when_needed"}).has("r1 c2 r1 r2 r3")


def test_advanced_slot_before_any_change(it: Case) -> None:
    connector = it.connector({"snapshot.mode": "no_data"}).start()
    connector.stop()
    it.insert(2)
    it.sql(f"SELECT pg_replication_slot_advance('{it.name}', pg_current_wal_lsn())")
    connector.resume().fails_with("ahead of the offset")
    connector.stop()
    it.insert(3)
    connector.resume({"offset.mismatch.strategy": "trust_slot"}).has("c3")


def test_idle_connector_releases_wal(it: Case) -> None:
    connector = it.connector(FILTERED).start()
    for key, events in ((2, "r1 c2"), (3, "r1 c2 c3")):
        # The insert is in the WAL before the position that is confirmed while its transaction is open.
        with subprocess.Popen(it.server.client(it.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:
            assert session.stdin and session.stdout
            session.stdin.write(f"BEGIN; INSERT INTO t VALUES ({key}) RETURNING id;\n".encode())
            session.stdin.flush()
            session.stdout.readline()
            connector.wait_confirmed()
            session.communicate(b"COMMIT;\n")
        connector.has(events)
        connector.stop()
        connector.resume().wait_confirmed()
    connector.has("r1 c2 c3")


def test_offset_beyond_the_wal(it: Case) -> None:
    connector = it.connector().start()
    connector.stop()
    offset = {"partition": {"server": it.name}, "offset": {"lsn": 1 << 50, "lsn_commit": 1 << 50}}
    connector.request("PATCH", "/offsets", {"offsets": [offset]})
    connector.resume().fails_with("restored or replaced")


def test_shared_publication(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY)")
    first = it.connector(FILTERED, "_1").start()
    second = it.connector(FILTERED | {"table.include.list": "public.u"}, "_2")
    says(second.test()["publication"], "good", "exists and will be altered", "ADD TABLE")
    second.start()
    first.stop()
    first.resume().wait_streaming()
    it.insert(2)
    it.insert(3, "u")
    first.has("r1 c2")
    second.has("c3", "u")
    # This is what Debezium does with a shared publication.
    it.sql("ALTER PUBLICATION dbz_publication SET TABLE u")
    first.fails_with("removed from the publication")
    first.stop()
    it.insert(4)
    first.resume().has("r1 c2 r1 r2 r4")


def test_changed_table_list(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)")
    connector = it.connector(FILTERED).start()
    connector.stop()
    connector.resume({"table.include.list": "public.u"}).wait_streaming()
    assert it.sql("SELECT tablename FROM pg_publication_tables") == "u"
    connector.has("r1", "u")
    it.insert(2, "u")
    connector.has("r1 c2", "u")


def test_new_table_in_filtered_publication(it: Case) -> None:
    connector = it.connector(FILTERED | {"table.include.list": "public.t.*"}).start()
    it.sql("BEGIN; CREATE TABLE t2 (id int PRIMARY KEY); INSERT INTO t2 VALUES (1); COMMIT")
    connector.has("r1", "t2")
    it.insert(2, "t2")
    connector.has("r1 c2", "t2")
    connector.stop()
    it.sql("CREATE TABLE t3 (id int PRIMARY KEY); INSERT INTO t3 VALUES (1)")
    connector.resume().has("r1", "t3")
    connector.has("r1 c2", "t2")


def test_incomplete_publication(it: Case) -> None:
    it.sql("CREATE TABLE u (id int PRIMARY KEY); CREATE PUBLICATION own FOR TABLE t WITH (publish = 'insert')")
    connector = it.connector(OWN | {"table.include.list": "public.t,public.u"})
    says(connector.test()["publication"], "bad", "does not include public.u")
    connector.create().fails_with("does not include public.u")
    connector.stop()
    connector.resume({"table.include.list": "public..*"}).fails_with("does not publish update, delete")
    connector.stop()
    connector.resume({"skipped.operations": "u,d,t"}).wait_streaming()
    says(connector.test()["publication"], "warning", "does not include public.u")
    it.sql("ALTER PUBLICATION own SET (publish = 'update')")
    connector.fails_with("does not publish insert")


def test_dropped_publication(it: Case) -> None:
    connector = it.connector().start()
    connector.stop()
    it.sql("DROP PUBLICATION dbz_publication")
    it.insert(2)
    connector.resume().fails_with("the publication did not exist")
    connector.stop()
    it.sql(f"SELECT pg_drop_replication_slot('{it.name}')")
    connector.resume({"snapshot.mode": "when_needed"}).has("r1 r1 r2")


def test_partition_root_by_publication(it: Case) -> None:
    it.sql(PARTITIONED + "CREATE PUBLICATION own FOR TABLE p WITH (publish_via_partition_root = true)")
    connector = it.connector(OWN | {"table.include.list": "public.p"}).start()
    it.insert(2, "p")
    connector.has("r1 c2", "p")
    it.connector(OWN | {"table.include.list": "public.p_1"}, "_1").create().fails_with("as those of public.p,")


def test_partitions(it: Case) -> None:
    it.sql(PARTITIONED)
    connector = it.connector(FILTERED | {"table.include.list": "public.p", "converge.enabled": "false"})
    connector.create().fails_with("under the names of its partitions")
    connector.stop()
    connector.resume({"table.include.list": "public.p.*", "replica.identity.autoset.values": "public.p:FULL"})
    connector.has("r1", "p_1")
    assert it.sql("SELECT relreplident FROM pg_class WHERE relname = 'p_1'") == "f"
    it.sql("CREATE TABLE p_2 PARTITION OF p FOR VALUES FROM (10) TO (20); INSERT INTO p VALUES (11)")
    connector.has("c11", "p_2")
    it.sql("ALTER TABLE p DETACH PARTITION p_2")
    published = "SELECT count(*) FROM pg_publication_tables WHERE tablename = 'p_2'"
    eventually("the detached partition is published", lambda: it.sql(published), "1")
    it.insert(2, "p")
    connector.has("r1 c2", "p_1")


def test_snapshot_has_the_published_columns(it: Case) -> None:
    it.sql("ALTER TABLE t ADD twice int GENERATED ALWAYS AS (id * 2) STORED;"
           "CREATE PUBLICATION own FOR TABLE t (id, a)")
    unsent = {} if it.server.version >= 18 else {"column.exclude.list": "public.t.twice"}
    generated, listed = it.connector(FILTERED | unsent, "_1").start(), it.connector(OWN, "_2").start()
    it.insert(2)
    stored = ["twice"] if it.server.version >= 18 else []
    for connector, columns in ((generated, ["id", "a", "b", *stored]), (listed, ["id", "a"])):
        connector.has("r1 c2")
        assert [list(change["after"]) for change in connector.changes()] == [columns, columns]


def test_key_that_cannot_be_captured(it: Case) -> None:
    it.sql("CREATE TABLE u (id int, at pg_lsn, PRIMARY KEY (id, at)); INSERT INTO u VALUES (1, '0/1')")
    connector = it.connector({"include.unknown.datatypes": "false"})
    says(connector.test()["columns"], "bad", "key column at cannot be captured")
    connector.create().fails_with("key column at cannot be captured")


def test_key_is_the_replica_identity(it: Case) -> None:
    it.sql("CREATE TABLE u (a int UNIQUE, id int NOT NULL UNIQUE); INSERT INTO u VALUES (5, 1)")
    connector = it.connector({"replica.identity.autoset.values": "public.u:INDEX u_id_key"}).start()
    it.sql("DELETE FROM u")
    connector.has("r1 d1", "u")
    assert all(record["key"]["payload"] == {"id": 1} for record in connector.records("public.u"))


def test_masks_in_every_kind_of_event(it: Case) -> None:
    it.sql(f"ALTER TABLE t REPLICA IDENTITY FULL; CREATE TABLE signals {beside_debezium.SIGNALS}")
    connector = it.connector(FILTERED | {
        "column.mask.with.5.chars": "public.t.a", "column.mask.hash.v2.MD5.with.salt.pepper": "public.t.b",
        "signal.data.collection": "public.signals", "snapshot.locking.mode": "shared"}).start()
    it.sql("""INSERT INTO signals VALUES ('1', 'execute-snapshot', '{"data-collections": ["public.t"]}')""")
    connector.has("r1 r1")
    it.sql("UPDATE t SET a = 'secret'; DELETE FROM t")
    connector.has("r1 r1 u1 d1")
    rows = [change[part] for change in connector.changes() for part in ("before", "after") if change[part]]
    assert rows == [{"id": 1, "a": "*****", "b": it.sql("SELECT md5('pepperb')")}] * 5, rows


def test_snapshot_statements(it: Case) -> None:
    it.insert(2)
    it.sql("CREATE SCHEMA other; CREATE VIEW other.wanted AS SELECT 1 AS id")
    connector = it.connector({
        "snapshot.mode": "initial_only", "database.initial.statements": "SET search_path = other, public",
        "snapshot.select.statement.overrides": "public.t",
        "snapshot.select.statement.overrides.public.t": "SELECT a, id FROM t JOIN wanted USING (id);"}).create()
    connector.has("r1")
    assert connector.changes()[0]["after"] == {"id": 1, "a": "a", "b": None}
    assert it.sql("SELECT count(*) FROM pg_publication") == "0"


def test_money_without_a_fraction(it: Case) -> None:
    it.sql(f"ALTER DATABASE {it.name} SET lc_monetary = 'yen'")
    it.sql("ALTER TABLE t ADD price money DEFAULT -1234")
    connector = it.connector({"decimal.handling.mode": "string"}).start()
    it.insert(2)
    connector.has("r1 c2")
    assert [change["after"]["price"] for change in connector.changes()] == ["-1234", "-1234"]


def test_validation(it: Case) -> None:
    assert it.connector().errors() == ""
    says(it.connector({"database.dbname": "missing"}).errors(), "database.hostname", "does not exist")
    for name, value in {"poll.interval.ms": "-1", "table.include.list": "a(", "table.whitelist": "public.t",
                        "column.mask.with.five.chars": "public.t.a", "post.processors": "reselect",
                        "signal.enabled.channels": "source,kafka"}.items():
        errors = it.connector({name: value}).errors()
        assert name in errors, errors


def test_client_certificate(it: Case) -> None:
    it.sql("CREATE ROLE certified LOGIN")
    settings = {"database.user": "certified", "database.sslmode": "require"}
    says(it.connector(settings).errors(), "database.hostname", "certificate")
    pem = it.server.authority.sign("certified")
    for password in ("", "secret"):
        key, encryption = pem.with_suffix(".pk8"), ["-passout", f"pass:{password}"] if password else ["-nocrypt"]
        certificates.openssl("pkcs8", "-topk8", "-in", pem, "-outform", "DER", "-out", key, *encryption)
        settings |= {"database.sslcert": str(pem.with_suffix(".crt")), "database.sslkey": str(key),
                     "database.sslpassword": password}
        assert it.connector(settings).errors() == ""


def test_connection_test_warns(it: Case) -> None:
    it.sql("ALTER TABLE t ADD state text DEFAULT 'open', ADD shape box; CREATE TABLE keyless (a int)")
    steps = it.connector({**ALL_TABLES, "table.include.list": "public.t,public.typo",
                          "message.key.columns": "public.t:a"}).test()
    says(steps["tables"], "warning", "public.typo matches no")
    says(steps["publication"], "warning", "FOR ALL TABLES")
    says(steps["replica identity"], "warning", "public.keyless", "wrong key: public.t.a;")
    steps = it.connector(FILTERED | {
        "replica.identity.autoset.values": "public.t:FULL", "column.exclude.list": "public.t.shape",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter",
        "value.converter.replace.null.with.default": "false"}).test()
    assert all(step.startswith("good") for step in steps.values()), steps
    assert it.sql("SELECT count(*) FROM pg_publication") == "0"
    it.sql("CREATE ROLE guest LOGIN REPLICATION; GRANT CREATE ON DATABASE " + it.name + " TO guest")
    says(it.connector(FILTERED | {"database.user": "guest"}).test()["publication"], "bad", "does not own")


def take_over(it: Case, worker: str) -> None:
    """The connector moves from another worker to Ottla and back, with a change while it is stopped."""
    connector = it.connector(FILTERED, worker=worker).start()
    it.insert(2)
    connector.has("r1 c2")
    if worker == "previous":
        connector.wait_confirmed()
    for key, target, events in ((3, "ottla", "r1 c2 c3"), (4, worker, "r1 c2 c3 c4")):
        connector.stop()
        it.insert(key)
        connector.move_to(it.worker(target))
        connector.has(events)
        if target == "ottla":
            connector.wait_confirmed()


@pytest.mark.timeout(3600)
def test_offsets_of_the_previous_release(it: Case) -> None:
    take_over(it, "previous")


@pytest.mark.requires("Apache Kafka")
def test_offsets_of_debezium(it: Case) -> None:
    take_over(it, "debezium")


def equal_to_debezium(it: Case, settings: Settings, script: str, topics: dict[str, int]) -> None:
    it.sql("CREATE PUBLICATION own FOR ALL TABLES")
    # Debezium ignores the setting, and never reads a table again.
    same = OWN | {"converge.enabled": "false"} | settings
    both = [it.connector(same, f"_{worker}", worker).start() for worker in ("debezium", "ottla")]
    it.sql(script)
    found = []
    for connector in both:
        for topic, count in topics.items():
            connector.wait_records(topic, count)
        found.append(beside_debezium.without_moments({topic: connector.records(topic) for topic in topics}))
    differences = compare.differences(found[0], found[1], [connector.name for connector in both])
    assert not differences, "\n".join(differences)


@pytest.mark.requires("Apache Kafka")
def test_masks(it: Case) -> None:
    row = "'Köln 😀', 'Köln', repeat('é', 40000), 'x', 'abcdef', '\\x01020304', '{\"a\": 1}', 'ab', 'sad'"
    it.sql("CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE m (id int PRIMARY KEY, v1 text, v1_short varchar(12),"
           "v1_long text, v2 char(3), cut text, cut_bytes bytea, cut_json json, cut_short varchar(3), star mood);"
           f"INSERT INTO m VALUES (1, {row}); INSERT INTO m VALUES (2)")
    settings = {"column.mask.hash.SHA-256.with.salt.pep.per": r"public\.m\.v1(_\p{Alpha}{4\,5})?",
                "column.mask.hash.v2.SHA3-256.with.salt.x": "public.m.v2", "column.mask.with.4.chars": "public.m.star",
                "column.truncate.to.3.chars": "public.m.cut.*"}
    equal_to_debezium(it, settings, f"INSERT INTO m VALUES (3, {row}); INSERT INTO m VALUES (4)", {"public.m": 4})


@pytest.mark.requires("Apache Kafka")
def test_source_types(it: Case) -> None:
    types = ["serial", "bigserial", "smallint", "oid", "real", "float8", "numeric", "numeric(10,2)", "money", "bool",
             "char(5)", "varchar", "varchar(7)", "bytea", "bit(5)", "varbit(9)", "uuid", "jsonb", "date", "time(1)",
             "timetz(2)", "timestamp(0)", "timestamp(1)", "timestamptz", "interval", "interval(3)", "int[]",
             "numeric[]", "varchar(4)[]", "short"]
    columns = ", ".join(f"c{at} {name}" for at, name in enumerate(types))
    it.sql(f"CREATE DOMAIN short AS varchar(3); CREATE TABLE m (id int PRIMARY KEY, {columns})")
    it.insert(1, "m")
    settings = {"column.propagate.source.type": "public.m.c.*", "datatype.propagate.source.type": r".+\.t\.VARCHAR"}
    equal_to_debezium(it, settings, "INSERT INTO m VALUES (2)", {"public.m": 2, "public.t": 1})


@pytest.mark.requires("Apache Kafka")
def test_keys_topics_and_messages(it: Case) -> None:
    it.sql("CREATE TABLE m (shop int, id int, a text, PRIMARY KEY (shop, id)); ALTER TABLE t REPLICA IDENTITY FULL")
    settings = {"column.exclude.list": "public.m.shop,public.t.b", "message.key.columns": "public.t:a|x",
                "errors.accepted.distortions": "excluded-key",
                "binary.handling.mode": "hex", "skip.messages.without.change": "true",
                "topic.naming.strategy": "io.debezium.schema.DefaultTopicNamingStrategy"}
    script = """INSERT INTO m VALUES (1, 1), (2, 1); UPDATE t SET b = 'hidden'; UPDATE t SET a = 'new key';
        SELECT pg_logical_emit_message(true, 'prefix', 'content')"""
    equal_to_debezium(it, settings, script, {"m": 2, "t": 4, "message": 1})


def test_an_offset_within_the_flush_delay_resumes(it: Case) -> None:
    """As after a failover, which takes the offset back by the standby's lag."""
    connector = it.connector({"lsn.flush.delay.ms": "3600000"}).start()
    older = connector.store_offset()
    it.insert(2)
    connector.has("r1 c2")
    connector.store_offset()
    connector.store_offset()
    connector.stop()
    connector.request("PATCH", "/offsets", older)
    connector.resume()
    it.insert(3)
    connector.has("r1 c2 c2 c3")


def test_shutdown(it: Case) -> None:
    """The server shuts down only after its replication clients have confirmed all WAL."""
    connector = it.connector(FILTERED | {"status.update.interval.ms": "10000"}).start()
    it.sql("CREATE TABLE uncaptured ()")
    it.server.process.send_signal(it.server.stop_signal)
    it.server.process.wait(30)
    it.server.start()
    it.insert(2)
    connector.has("r1 c2")


def test_migration_before_events_are_read(it: Case) -> None:
    it.sql("CREATE TYPE mood AS ENUM ('sad', 'ok'); CREATE TYPE gone AS ENUM ('x'); CREATE DOMAIN age AS int;"
           "CREATE TABLE m (id int PRIMARY KEY, m mood, g gone[], a age, n int, d date, s text)")
    connector = it.connector({"converge.enabled": "false"}).start()
    connector.stop()
    it.sql("INSERT INTO m VALUES (1, 'sad', '{x}', 7)")
    it.sql("""UPDATE m SET m = 'ok', n = 1, d = '1970-01-02', s = 's';
        ALTER TYPE mood RENAME TO former; CREATE TYPE mood AS ENUM ('ok');
        ALTER TABLE m ALTER m TYPE mood USING m::text::mood, ALTER g TYPE text[], ALTER a TYPE int,
            ALTER n SET NOT NULL, ALTER n SET DEFAULT 5, ALTER d SET NOT NULL, ALTER s SET NOT NULL;
        DROP TYPE former, gone; DROP DOMAIN age""")
    connector.resume().has("c1 u1", "m")
    assert connector.changes("m")[0]["after"] == {"id": 1, "m": "sad", "g": ["x"], "a": 7, **dict.fromkeys("nds")}


def test_added_enum_label(it: Case) -> None:
    it.sql("CREATE TYPE mood AS ENUM ('sad'); ALTER TABLE t ADD m mood")
    connector = it.connector().start()
    it.insert(2)
    connector.has("r1 c2")
    it.sql("ALTER TYPE mood ADD VALUE 'ok' BEFORE 'sad'")
    it.sql("INSERT INTO t (id, m) VALUES (3, 'ok')")
    connector.has("r1 c2 c3")
    assert "'allowed': 'ok,sad'" in str(connector.records("public.t")[-1])


def test_statement_timeout(it: Case) -> None:
    it.sql(f"ALTER DATABASE {it.name} SET statement_timeout = '3s'")
    slow = {"snapshot.select.statement.overrides": "public.t",
            "snapshot.select.statement.overrides.public.t": "SELECT t.* FROM t, pg_sleep(4)"}
    it.connector(slow).create().has("r1")


def test_incremental_snapshot_without_primary_key(it: Case) -> None:
    it.sql("CREATE TABLE s (id text PRIMARY KEY, type text, data text); CREATE TABLE twice (id int);"
           "CREATE TABLE u (id int); INSERT INTO u VALUES (3), (1), (2); INSERT INTO twice VALUES (1), (1), (1)")
    settings = {"snapshot.mode": "no_data", "signal.data.collection": "public.s",
                "incremental.snapshot.chunk.size": "2"}
    connector = it.connector(ALL_TABLES | settings).start()
    request = '{"data-collections": ["public.twice", "public.u"], "surrogate-key": "id"}'
    it.sql(f"INSERT INTO s VALUES ('1', 'execute-snapshot', '{request}')")
    connector.has("r1 r2 r3", "u")
    assert "snapshot of public.twice: it has no primary key" in connector.worker.log.read_text()


@pytest.mark.parametrize("meanwhile", ["VACUUM", "VACUUM FULL"], ids=["in_place", "rewritten"])
def test_snapshot_resumes(server: Server, worker: Callable[[str], Worker], meanwhile: str) -> None:
    """A value that cannot be represented interrupts it. Then an unread row moves into the part that was read."""
    it = Case(f"resumes_{len(meanwhile)}", server, worker)
    it.sql("CREATE TABLE u (id int PRIMARY KEY, n numeric(5));"
           "INSERT INTO u SELECT id, CASE id WHEN 3000 THEN 'NaN' ELSE 1.0 END FROM generate_series(1, 4000) id")
    connector = it.connector({"max.batch.size": "100", "event.converting.failure.handling.mode": "fail"}).create()
    connector.fails_with("NaN")
    connector.stop()
    before = len(connector.changes("u"))
    it.sql(f"DELETE FROM u WHERE id <= 500; {meanwhile} u; UPDATE u SET n = 2 WHERE id = 3000")
    connector.resume()
    until("the update", lambda: connector.changes("u")[-1]["op"] == "u")
    later = connector.changes("u")[before:]
    first = 2001 if meanwhile == "VACUUM" else 501
    assert sorted(event["after"]["id"] for event in later if event["op"] == "r") == list(range(first, 4001))
    # A snapshot that reads the whole table again deletes those keys before the stream does.
    assert sum(event["op"] == "d" for event in later) == (500 if meanwhile == "VACUUM" else 1000)
    connector.has("r1")
    it.close()


def test_parallel_snapshot(it: Case) -> None:
    """Table a cannot be read while a lock is held, which must not hold up the others."""
    it.sql("".join(f"CREATE TABLE {name} AS SELECT id FROM generate_series(1, 2500) id;" for name in "abc"))
    statement = "SELECT a.* FROM a, (SELECT pg_advisory_xact_lock_shared(1)) waiting"
    with subprocess.Popen(it.server.client(it.name), stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:
        assert session.stdin and session.stdout
        session.stdin.write(b"SELECT 1 FROM pg_advisory_lock(1);\n")
        session.stdin.flush()
        session.stdout.readline()
        connector = it.connector({**ALL_TABLES, "snapshot.max.threads": "3", "max.batch.size": "1",
                                  "snapshot.select.statement.overrides": "public.a",
                                  "snapshot.select.statement.overrides.public.a": statement}).create()
        until("other tables are read", lambda: min(len(connector.changes(name)) for name in "bc") > 2000)
        assert not connector.changes("a")
        connector.stop()
    connector.resume().wait_streaming()
    it.insert(2501, "a")
    until("the insert", lambda: len(connector.changes("a")) == 2501)
    for name in "abc":
        rows = [event["after"]["id"] for event in connector.changes(name) if event["op"] == "r"]
        assert set(rows) == set(range(1, 2501)) and rows.count(1) == 1


def test_predecessor_advances_the_slot(server: Server, stack: ExitStack, directory: Path) -> None:
    """A worker that resumes after a hang runs its task a little longer. Here it is of another group for that."""
    bootstrap = start_broker(stack, directory).bootstrap
    offsets = {"offset.storage.topic": "offsets"}
    it = Case("handover", server, lambda name: started(stack, Worker(directory / name, bootstrap, offsets, group=name)))
    former = it.connector(worker="former").start()
    former.wait_confirmed()
    successor = it.connector(worker="successor").create()
    until("the successor waits for the slot", lambda: "is active" in str(successor.tasks()))
    it.insert(2)
    former.wait_confirmed()
    former.request("PUT", "/stop")
    eventually("the former tasks", former.tasks, [])
    it.insert(3)
    successor.has("r1 c2 c3")


@pytest.mark.parametrize("is_restored", [True, False], ids=["restored", "only_the_slot"])
def test_copy_of_the_files(worker: Callable[[str], Worker], stack: ExitStack, directory: Path,
                           is_restored: bool) -> None:
    """The WAL passes the offset again before the connector looks. A slot alone also falls back in a crash."""
    server = started(stack, Server(directory, None))
    it = Case(f"copy_{is_restored:d}", server, worker)
    stack.callback(it.close)
    connector = it.connector().start()
    files = server.directory / "data" / ("" if is_restored else "pg_replslot")
    server.stop()
    subprocess.run(["cp", "-a", files, directory / "copy"], check=True)
    server.start()
    it.insert(2)
    connector.wait_confirmed()
    connector.stop()
    server.stop()
    shutil.rmtree(files)
    (directory / "copy").rename(files)
    server.start()
    it.insert(3)
    it.sql("SELECT pg_switch_wal()")
    if is_restored:
        connector.resume().fails_with("new transactions before the offset")
    else:
        connector.resume().has("r1 c2 c3")
