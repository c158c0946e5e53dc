"""Takes each distortion through each sink that keeps a table: the target equals the source, or a job has stopped
and says why. Sinks have only the settings that they need to write by key. StarRocks has no server here.
"""

import json
import re
import time
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from typing import Any, NamedTuple

import cassandra.auth
import cassandra.cluster
import confluent_kafka
import look
import pytest
from sink_run import send
from web import ELASTICSEARCH, OPENSEARCH, OpenSearch

from harness import databases
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import ROOT
from harness.plugin import kept_after_failure
from harness.servers import output, started
from harness.waiting import until
from harness.worker import JSON, STRING, count_committed, start_built_in, strings

pytestmark = pytest.mark.requires("PostgreSQL", "kcat", *databases.REQUIREMENTS["mariadb"])

ACCEPTED = "errors.accepted.distortions"
PLACEHOLDER = "__debezium_unavailable_value"
NO_REPAIR = {"converge.enabled": "false"}
TABLE = """CREATE TABLE t (id int PRIMARY KEY, big text, state varchar(9) DEFAULT 'open');
    ALTER TABLE t ALTER big SET STORAGE EXTERNAL;
    INSERT INTO t VALUES (1, repeat('x', 3000), 'a'), (2, repeat('y', 3000), 'b');"""
DEFERRABLE = "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (id) DEFERRABLE, REPLICA IDENTITY FULL"
INDEXED = """ALTER TABLE t ALTER state SET NOT NULL; CREATE UNIQUE INDEX i ON t (state);
    ALTER TABLE t REPLICA IDENTITY USING INDEX i"""
CHILD = """CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (1), (2), (3);
    CREATE TABLE t (id int PRIMARY KEY, big text, state varchar(9),
                    FOREIGN KEY (id) REFERENCES parent (id) ON DELETE CASCADE);
    INSERT INTO t VALUES (1, 'x', 'a'), (2, 'y', 'b'), (3, 'z', 'c');"""
MASK = {"column.mask.with.3.chars": r".*\.t\.state"}


class Case(NamedTuple):
    distortion: str
    change: str
    settings: dict = {}
    setup: str = ""
    is_binlog: bool = False
    #: The change happens while the connector is stopped.
    is_offline: bool = False


#: The source goes on, so that each sink has to cope.
THROUGH_SINKS = {
    "deleted": Case("", "DELETE FROM t WHERE id = 1"),
    "truncated": Case("", "TRUNCATE t; INSERT INTO t VALUES (3, 'z', 'c')"),
    "truncate_event": Case("", "TRUNCATE t", NO_REPAIR | {"skipped.operations": "none"}),
    "toast": Case("toast-placeholder", "UPDATE t SET state = 'c' WHERE id = 1", NO_REPAIR),
    "toast_new_key": Case("toast-placeholder", "UPDATE t SET id = 3 WHERE id = 1", NO_REPAIR),
    "toast_of_deleted_row": Case("", "BEGIN; UPDATE t SET state = 'c'; DELETE FROM t WHERE id = 2; "
                                 "COMMIT"),
    "kept_null": Case("", "INSERT INTO t VALUES (3, 'z', NULL)"),
    "shifted_keys": Case("deferrable-key", "UPDATE t SET id = id + 1", {}, DEFERRABLE),
    "wrong_key": Case("unlogged-key", "DELETE FROM t WHERE id = 1", {}, INDEXED),
    "cascaded": Case("cascade", "DELETE FROM parent WHERE id = 1; DELETE FROM parent WHERE id = 2", is_binlog=True),
    "through_view": Case("logged-statement", "CREATE VIEW v AS SELECT * FROM t; SET binlog_format = STATEMENT; "
                         "DELETE FROM v WHERE id = 1", is_binlog=True),
    "refiltered": Case("", "ALTER PUBLICATION own SET TABLE t", {},
                       "ALTER PUBLICATION own SET TABLE t WHERE (id < 2)", is_offline=True),
}
#: The source stops, so that no sink gets the change.
STOPPING = {
    "shifted": Case("deferrable-key", "UPDATE t SET id = id + 1", NO_REPAIR, DEFERRABLE),
    "unlogged": Case("unlogged-key", "DELETE FROM t WHERE id = 1", NO_REPAIR, INDEXED),
}
#: Plain JSON, by case: a field and its value.
VALUES = {
    "digits": ("n", "1.000000000000000001"),
    "unsigned": ("n", "18446744073709551615"),
    "places": ("cents", "1.2345"),
    "microseconds": ("at", '"2026-01-01T00:00:00.000001Z"'),
    "far_date": ("at", '"9999-12-31T00:00:00Z"'),
    "null": ("cents", "null"),
    "new_field": ("city", '"Oslo"'),
}
PLAIN = {f"{part}.converter{name}": value for part in ("key", "value")
         for name, value in {"": JSON, ".schemas.enable": "false"}.items()}
STATE_AS_KEY = {"message.key.columns": "public.t:state"}
#: The source can neither repair it nor prevent it, and says so: by case, the warning.
COUNTED = {
    "lost_cascade": (Case("cascade", "DELETE FROM parent", NO_REPAIR, is_binlog=True), "a foreign key has CASCADE"),
    "other_filter": (Case("", "ALTER PUBLICATION own SET TABLE t WHERE (id < 2)", NO_REPAIR, is_offline=True),
                     "another row filter"),
    "other_column": (Case("", "ALTER TABLE t ADD n int DEFAULT 1", NO_REPAIR, is_offline=True),
                     "DDL changed its rows"),
}


class Site:
    """One node, one PostgreSQL and one MariaDB. Each case has a database and a source connector of its name."""

    def __init__(self, directory, stack):
        self.api = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 300})
        self.postgres = databases.PostgresSource(directory / "postgres")
        self.postgres.configure(max_replication_slots=40, max_wal_senders=40)
        started(stack, self.postgres)
        self.mariadb = databases.start_binlog_source(stack, directory, "mariadb")
        self.cases = {}

    def sql(self, name, statement):
        return (self.mariadb if self.cases[name].is_binlog else self.postgres).sql(name, statement)

    def topic(self, name):
        return f"{name}.{name if self.cases[name].is_binlog else 'public'}.t"

    def create(self, name, case):
        self.cases[name] = case
        server = self.mariadb if case.is_binlog else self.postgres
        server.query(f"CREATE DATABASE {name}")
        self.sql(name, CHILD if case.is_binlog else f"{TABLE} CREATE PUBLICATION own FOR TABLE t; {case.setup}")
        own = ({"database.include.list": name, "table.include.list": f"{name}.t",
                "database.server.id": 100 + len(self.cases)} if case.is_binlog else
               {"database.dbname": name, "publication.name": "own", "publication.autocreate.mode": "disabled",
                "status.update.interval.ms": 300})
        config = server.connector(name, self.api.bootstrap) | own
        config |= {"provide.transaction.metadata": None, "skipped.operations": None} | case.settings
        self.api.create(name, {setting: value for setting, value in config.items() if value is not None})

    def run(self, name, case):
        """Creates the source, and makes the change once it streams."""
        self.create(name, case)

        def streams():
            assert not self.api.failure(name)
            if not case.is_binlog:
                self.sql(name, "CREATE TABLE idle (); DROP TABLE idle")
            offsets = self.api.request("GET", f"/connectors/{name}/offsets")["offsets"]
            return any(case.is_binlog or "snapshot" not in it["offset"] for it in offsets)

        until(f"{name} has stored an offset after its snapshot", streams)
        if case.is_offline:
            self.stop(name)
        self.sql(name, case.change)
        self.api.request("PUT", f"/connectors/{name}/resume")

    def stop(self, name):
        self.api.request("PUT", f"/connectors/{name}/stop")
        eventually(f"{name} stops", lambda: self.api.states(name), ["STOPPED"])

    def delete(self, name):
        self.api.request("DELETE", f"/connectors/{name}")

    def rows(self, name):
        lines = self.sql(name, "SELECT concat(id, ' ', big, ' ', coalesce(state, 'null')) FROM t").splitlines()
        return {int(key): (big, None if state == "null" else state) for key, big, state in map(str.split, lines)}

    def records(self, name):
        return output("kcat", "-C", "-b", self.api.bootstrap, "-t", self.topic(name), "-e", "-q")

    def warnings(self, name):
        jobs = json.loads(ottla("job", "list", "--format", "json", "--server", self.api.bootstrap))
        return "".join(str(job["warnings"]) for job in jobs if job["name"] == name and job.get("warnings"))

    def warns(self, name, text):
        until(f"{name} warns: {text}", lambda: text in self.warnings(name))

    def stops(self, name, distortion):
        failure = until(f"{name} stops", lambda: self.api.failure(name))
        assert re.search(rf"set {ACCEPTED}=(.*,)?{distortion}($| )", failure), failure

    def accept(self, name, accepted):
        self.api.create(name, self.api.request("GET", f"/connectors/{name}/config") | {ACCEPTED: accepted})


@pytest.fixture(scope="module")
def site(request):
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Site(directory, stack)


@pytest.fixture(scope="module")
def sources(site):
    for name, case in THROUGH_SINKS.items():
        site.run(name, case)
    return site


def transforms(*aliases):
    kafka = "org.apache.kafka.connect.transforms"
    settings = {
        "row": {"type": "io.debezium.transforms.ExtractNewRecordState"},
        "copy": {"type": f"{kafka}.ReplaceField$Value", "exclude": "nothing"},
        "id": {"type": f"{kafka}.ExtractField$Key", "field": "id"},
    }
    own = {f"transforms.{alias}.{name}": value for alias in aliases for name, value in settings[alias].items()}
    return {"transforms": ",".join(aliases), **own}


def by_id(rows):
    return {int(row["id"]): (row["big"], row.get("state")) for row in rows}


class Target:
    """`sink` prepares a table and returns the config that writes a topic to it, and `read` returns its rows."""

    #: The cases in which the sink has to stop.
    stops = ("toast", "toast_new_key")
    #: What its error says of a truncate event that no deletes follow.
    truncate_error = "truncate"
    #: The cases of `VALUES` that it has to reject, each with a part of its error.
    rejects: dict[str, str] = {}

    def __init__(self, site, directory, stack):
        self.server = self.start(site, directory, stack)

    def plain_sink(self, table: str) -> dict[str, Any] | None:
        """Prepares a table for `VALUES` from the topic of its name. `None` if another class has those cases."""
        return None

    def plain_row(self, table: str) -> dict[str, Any] | None:
        raise NotImplementedError


def exact(text: str | bytes) -> Any:
    return json.loads(text, parse_float=Decimal)


class Jdbc(Target):
    stops = ("toast_new_key",)
    rejects = {"places": "=rounding", "microseconds": "=rounding", "new_field": "no column city"}

    def start(self, site, directory, stack):
        return site.postgres

    def sink(self, table, topic):
        self.server.query(f"CREATE TABLE {table} (id int PRIMARY KEY, big text, state text)")
        return {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "collection.name.format": table,
                "connection.url": f"jdbc:postgresql://127.0.0.1:{self.server.port}/postgres",
                "connection.username": "postgres", "insert.mode": "upsert", "primary.key.mode": "record_key"}

    def plain_sink(self, table: str) -> dict[str, Any]:
        config = self.sink(table, table)
        self.server.query(f"ALTER TABLE {table} ADD n numeric, ADD cents numeric(9, 2), ADD at timestamp(3)")
        return config

    def plain_row(self, table: str) -> dict[str, Any] | None:
        return exact(self.server.query(f"SELECT to_json(it) FROM {table} it") or "null")

    def read(self, table):
        return by_id(map(json.loads, self.server.query(f"SELECT to_json(it) FROM {table} it").splitlines()))


class Redis(Target):
    truncate_error = "no key"

    def start(self, site, directory, stack):
        self.databases = []
        return started(stack, databases.Redis(directory / "redis"))

    def sink(self, table, topic):
        self.databases.append(table)
        return {"connector.class": "com.github.jcustenborder.kafka.connect.redis.RedisSinkConnector",
                "redis.hosts": f"127.0.0.1:{self.server.port}", "redis.database": self.databases.index(table),
                "key.converter": STRING, "value.converter": STRING}

    def read(self, table):
        script = "local all = {} for _, key in ipairs(redis.call('KEYS', '{*')) do " \
                 "table.insert(all, redis.call('GET', key)) end return all"
        values = output(self.server.programs() / "redis-cli", "-p", self.server.port,
                        "-n", self.databases.index(table), "EVAL", script, 0)
        return by_id(filter(None, (json.loads(line)["payload"]["after"] for line in values.splitlines() if line)))


class ClickHouse(Target):
    rejects = {"places": "=rounding", "microseconds": "=rounding", "far_date": "outside the range",
               "null": "not Nullable", "new_field": "no column for the field city"}

    def start(self, site, directory, stack):
        return started(stack, databases.Chdb(directory / "clickhouse"))

    def sink(self, table, topic, order="id"):
        look.clickhouse(self.server, f"CREATE TABLE {table} (id Int32, big Nullable(String), state Nullable(String), "
                        "_version UInt64, is_deleted UInt8) ENGINE = ReplacingMergeTree(_version, is_deleted) "
                        f"ORDER BY ({order}) SETTINGS allow_nullable_key = 1")
        return {"connector.class": "com.clickhouse.kafka.connect.ClickHouseSinkConnector", "hostname": "127.0.0.1",
                "port": self.server.port, "ssl": "false", "debeziumCDCEnabled": "true",
                "topic2TableMap": f"{topic}={table}"}

    def read(self, table):
        return by_id(look.clickhouse(self.server, f"SELECT * FROM {table} FINAL FORMAT JSONEachRow"))

    def plain_sink(self, table: str) -> dict[str, Any]:
        config = self.sink(table, table)
        look.clickhouse(self.server, f"ALTER TABLE {table} ADD COLUMN n Decimal(38, 18), "
                        "ADD COLUMN cents Decimal(9, 2), ADD COLUMN at DateTime")
        return config

    def plain_row(self, table: str) -> dict[str, Any] | None:
        rows = look.clickhouse(self.server, f"SELECT toString(it.n) AS n FROM {table} it FORMAT JSONEachRow")
        return {"n": Decimal(rows[0]["n"])} if rows else None


class MongoDb(Target):
    def start(self, site, directory, stack):
        server = started(stack, databases.Mongo(directory / "mongodb"))
        self.database = look.mongo(server, "shop")
        stack.callback(self.database.client.close)
        return server

    def sink(self, table, topic):
        return {"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "database": "shop",
                "connection.uri": f"mongodb://127.0.0.1:{self.server.port}", "collection": table, **self.mode()}

    def mode(self):
        return {"document.id.strategy": "com.mongodb.kafka.connect.sink.processor.id.strategy.FullKeyStrategy",
                **transforms("row", "copy")}

    def plain_sink(self, table: str) -> dict[str, Any] | None:
        return self.sink(table, table)

    def plain_row(self, table: str) -> dict[str, Any] | None:
        document = self.database[table].find_one()
        return document and {name: value if value is None or isinstance(value, str | dict) else Decimal(str(value))
                             for name, value in document.items()}

    def read(self, table):
        return by_id(it | it["_id"] for it in self.database[table].find())


class MongoDbHandler(MongoDb):
    stops = ("toast_new_key",)

    def mode(self):
        return {"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"}

    def plain_sink(self, table: str) -> None:
        return None


class Search(Target):
    def start(self, site, directory, stack):
        self.indices = {}
        return started(stack, OpenSearch(directory / "search"))

    def sink(self, table, topic):
        self.indices[table] = topic
        return {"connector.class": ELASTICSEARCH, "connection.url": f"http://127.0.0.1:{self.server.port}",
                **transforms("row", "copy", "id")}

    def read(self, table):
        return by_id(self.server.documents(self.indices[table]).values())

    def plain_sink(self, table: str) -> dict[str, Any]:
        self.server.ask(f"/{table}", {"mappings": {"properties": {"n": {"type": "double"}}}}, "PUT")
        return self.sink(table, table)

    def plain_row(self, table: str) -> dict[str, Any] | None:
        text = output("curl", "-s", f"http://127.0.0.1:{self.server.port}/{table}/_doc/1")
        return exact(text).get("_source")


class SearchUpsert(Search):
    """The server reads the numbers of an update as doubles, as it does for its index."""

    stops = ("toast_new_key",)

    def sink(self, table: str, topic: str) -> dict[str, Any]:
        return super().sink(table, topic) | {"connector.class": OPENSEARCH, "index.write.method": "upsert"}

    def plain_sink(self, table: str) -> None:
        return None


class Cassandra(Target):
    stops = ("toast_new_key",)
    rejects = {"microseconds": "=rounding"}

    def start(self, site, directory, stack):
        server = started(stack, databases.Cassandra(directory / "cassandra"))
        login = cassandra.auth.PlainTextAuthProvider("cassandra", "cassandra")

        def log_in():
            return cassandra.cluster.Cluster([server.address], port=server.port, auth_provider=login).connect()

        # The first user is created a moment after the port is open.
        self.session = until("the first login", log_in, 120, tolerate=(cassandra.cluster.NoHostAvailable,), pause=0.5)
        stack.callback(self.session.cluster.shutdown)
        self.session.default_timeout = 60
        self.session.execute("CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', "
                             "'replication_factor': 1}")
        return server

    def sink(self, table, topic):
        self.session.execute(f"CREATE TABLE shop.{table} (id int PRIMARY KEY, big text, state text)")
        return {"connector.class": "com.datastax.oss.kafka.sink.CassandraSinkConnector", "contactPoints": "127.0.0.1",
                "port": self.server.port, "loadBalancing.localDc": "datacenter1", "auth.username": "cassandra",
                "auth.password": "cassandra", **transforms("row", "copy"),
                f"topic.{topic}.shop.{table}.mapping": "id=key.id, big=value.big, state=value.state"}

    def read(self, table):
        return by_id(row._asdict() for row in self.session.execute(f"SELECT * FROM shop.{table}"))

    def plain_sink(self, table: str) -> dict[str, Any]:
        config = self.sink(table, table)
        self.session.execute(f"ALTER TABLE shop.{table} ADD (n decimal, cents decimal, at timestamp, city text)")
        field, _ = VALUES[table.partition("_")[2]]
        return config | {f"topic.{table}.shop.{table}.mapping": f"id=key.id, big=value.big, {field}=value.{field}"}

    def plain_row(self, table: str) -> dict[str, Any] | None:
        row = self.session.execute(f"SELECT JSON * FROM shop.{table}").one()
        return row and exact(row[0])


def needs(kind, *requirements):
    return pytest.param(kind, marks=pytest.mark.requires(*requirements), id=kind.__name__)


@pytest.mark.parametrize("kind", [
    needs(Jdbc), needs(Redis, "micromamba"), needs(ClickHouse), needs(MongoDb, "micromamba"),
    needs(MongoDbHandler, "micromamba"), needs(Search, "Apache Kafka"), needs(SearchUpsert, "Apache Kafka"),
    needs(Cassandra, "Apache Kafka", "micromamba"),
])
def test_the_target_equals_the_source_or_the_sink_has_stopped(sources, kind, directory, stack):
    site, target = sources, kind(sources, directory, stack)
    sinks = {name: f"{kind.__name__.lower()}_{name}" for name in THROUGH_SINKS}
    for name, sink in sinks.items():
        site.api.create(sink, {"topics": site.topic(name), **target.sink(sink, site.topic(name))})
        stack.callback(site.delete, sink)
    for name, sink in sinks.items():
        if name == "truncate_event":
            assert target.truncate_error in until(f"{sink} stops", lambda sink=sink: site.api.failure(sink))
        elif name in target.stops:
            site.stops(sink, THROUGH_SINKS[name].distortion)
            assert PLACEHOLDER not in str(target.read(sink))
        else:
            eventually(sink, lambda sink=sink: site.api.failure(sink) or target.read(sink), site.rows(name))
            assert not site.warnings(sink)
    check_values(site, target, stack)


def comparable(field: str, value: Any) -> Any:
    """A time is compared without its notation."""
    return re.sub(r"[ T]|(\.0+)?Z?$", "", value) if field == "at" and value else value


def check_values(site: Site, target: Target, stack: ExitStack) -> None:
    sinks = {}
    for name, (field, text) in VALUES.items():
        sink = f"{type(target).__name__.lower()}_{name}"
        if config := target.plain_sink(sink):
            send(site.api.bootstrap, sink, [('{"id": 1}', f'{{"id": 1, "big": "x", "{field}": {text}}}')])
            site.api.create(sink, {"topics": sink, **config, **PLAIN})
            stack.callback(site.delete, sink)
            sinks[name] = sink
    for name, sink in sinks.items():
        field, text = VALUES[name]
        found = until(f"{sink} writes or stops", lambda sink=sink: site.api.failure(sink) or target.plain_row(sink))
        if name in target.rejects:
            assert target.rejects[name] in str(found), sink
            assert not target.plain_row(sink)
        else:
            assert isinstance(found, dict), found
            assert comparable(field, found[field]) == comparable(field, exact(text)), sink
            assert not site.warnings(sink)


def test_a_repair_ends_its_warning(sources):
    for name in ("shifted_keys", "cascaded"):
        eventually(f"the warnings of {name}", lambda name=name: sources.warnings(name), "")


def test_clickhouse_stops_before_it_inserts_a_change_beside_its_row(sources, directory, stack):
    target, topic = ClickHouse(sources, directory, stack), sources.topic("toast_of_deleted_row")
    sources.api.create("sorted", {"topics": topic, **target.sink("sorted", topic, order="id, state")})
    stack.callback(sources.delete, "sorted")
    sources.stops("sorted", "sorting-key")
    sources.accept("sorted", "sorting-key")
    sources.warns("sorted", "keeps deleted or outdated rows")


def test_a_sink_of_an_earlier_release_asks_before_it_deletes(sources: Site, directory: Path, stack: ExitStack) -> None:
    site, name, topic = sources, "old_delete", sources.topic("deleted")
    target = Jdbc(site, directory, stack)
    config = strings({"name": name, "topics": topic, **target.sink(name, topic)})
    output("kcat", "-b", site.api.bootstrap, "-G", f"connect-{name}", "-X", "auto.offset.reset=earliest", "-c", 2,
           "-q", topic)
    target.server.query(f"INSERT INTO {name} VALUES (1, 'x', 'a')")
    send(site.api.bootstrap, "connect-configs", [(f"connector-{name}", json.dumps({"properties": config}))])
    stack.callback(site.delete, name)
    assert "set delete.enabled=true" in until("it asks", lambda: site.api.failure(name))
    assert target.read(name) == {1: ("x", "a")}
    site.api.create(name, config | {"delete.enabled": "true"})
    eventually("the delete", lambda: target.read(name), {})


def test_an_accepted_rounding_is_written_and_counted(site: Site, directory: Path, stack: ExitStack) -> None:
    name, target = "rounded", Jdbc(site, directory, stack)
    send(site.api.bootstrap, name, [('{"id": 1}', '{"cents": 1.2345}')])
    site.api.create(name, {"topics": name, **target.plain_sink(name), **PLAIN, ACCEPTED: "rounding"})
    stack.callback(site.delete, name)
    assert until("the row", lambda: target.plain_row(name))["cents"] == Decimal("1.23")
    site.warns(name, "column cents")


@pytest.mark.requires("Apache Kafka")
def test_opensearch_keeps_the_newest_record_of_a_key(site: Site, directory: Path, stack: ExitStack) -> None:
    """The backlog of a key's old partition is read after its new one, and a clock goes back within a partition."""
    name, target = "moved", Search(site, directory, stack)
    ottla("topic", "create", name, "--partitions", 2, "--server", site.api.bootstrap)
    site.api.create(name, {"topics": name, **target.plain_sink(name), **PLAIN})
    stack.callback(site.delete, name)
    producer = confluent_kafka.Producer({"bootstrap.servers": site.api.bootstrap})
    now = int(time.time() * 1000)

    def write(key: int, big: str, partition: int, age_ms: int) -> None:
        producer.produce(name, json.dumps({"id": key, "big": big}), json.dumps({"id": key}), partition,
                         timestamp=now - age_ms)
        assert producer.flush(30) == 0

    write(1, "new", 1, 0)
    write(2, "old", 0, 0)
    eventually("the first documents", lambda: len(target.read(name)), 2)
    write(1, "old", 0, 5000)
    write(2, "new", 0, 5000)
    eventually("the documents", lambda: target.read(name), {1: ("new", None), 2: ("new", None)})


@pytest.mark.requires("Apache Kafka")
def test_opensearch_stops_at_an_alias_that_has_rolled_over(site: Site, directory: Path, stack: ExitStack) -> None:
    name, target = "rolling", Search(site, directory, stack)
    target.server.ask(f"/{name}-000001", {"aliases": {name: {"is_write_index": True}}}, "PUT")
    send(site.api.bootstrap, name, [('{"id": 1}', '{"id": 1, "big": "old"}')])
    site.api.create(name, {"topics": name, **target.sink(name, name), **PLAIN})
    stack.callback(site.delete, name)
    eventually("the document", lambda: target.read(name), {1: ("old", None)})
    target.server.ask(f"/{name}/_rollover", method="POST")
    send(site.api.bootstrap, name, [('{"id": 1}', '{"id": 1, "big": "new"}')])
    site.stops(name, "rollover")
    assert not target.server.documents(f"{name}-000002")


def test_mariadb_gets_no_date_in_place_of_infinity(site: Site, stack: ExitStack) -> None:
    name = "endless"
    site.mariadb.query(f"CREATE DATABASE {name}; CREATE TABLE {name}.{name} (at datetime)")
    field = {"field": "at", "type": "string", "name": "io.debezium.time.ZonedTimestamp"}
    value = {"schema": {"type": "struct", "fields": [field]}, "payload": {"at": "infinity"}}
    send(site.api.bootstrap, name, [("k", json.dumps(value))])
    site.api.create(name, {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": name,
                           "connection.url": f"jdbc:mariadb://127.0.0.1:{site.mariadb.port}/{name}",
                           "connection.username": "root", "key.converter": STRING})
    stack.callback(site.delete, name)
    site.stops(name, "date-range")


@pytest.mark.parametrize("name", STOPPING)
def test_the_source_stops_until_the_distortion_is_accepted(site, name, stack):
    case = STOPPING[name]
    site.run(name, case)
    stack.callback(site.delete, name)
    site.stops(name, case.distortion)
    assert "secret" not in site.records(name)
    before = count_committed(site.api.bootstrap, site.topic(name))
    site.accept(name, case.distortion)
    until("the change is published", lambda: count_committed(site.api.bootstrap, site.topic(name)) > before)
    assert site.warnings(name)


@pytest.mark.parametrize("is_binlog", [False, True])
def test_an_idle_source_warns_of_a_masked_key(site, stack, is_binlog):
    name = f"idle_key_{is_binlog:d}"
    settings = MASK | {"message.key.columns": r".*\.t:state", ACCEPTED: "masked-key"}
    site.run(name, Case("", "SELECT 1", settings, is_binlog=is_binlog))
    stack.callback(site.delete, name)
    site.accept(name, "")
    site.warns(name, "will stop at the next record")
    assert not site.api.failure(name)
    site.sql(name, "UPDATE t SET big = 'new'")
    site.stops(name, "masked-key")


def test_a_masked_column_does_not_reach_the_key(site, stack):
    name = "masked_key"
    distortion = "masked-key"
    site.create(name, Case(distortion, "", MASK | STATE_AS_KEY))
    stack.callback(site.delete, name)
    site.stops(name, distortion)
    assert count_committed(site.api.bootstrap, site.topic(name)) == 0
    site.accept(name, distortion)
    eventually("the records", lambda: count_committed(site.api.bootstrap, site.topic(name)), 2)
    assert not site.warnings(name)


@pytest.mark.parametrize("name", COUNTED)
def test_the_source_counts_it_also_after_a_restart(site, name, stack):
    case, warning = COUNTED[name]
    site.run(name, case)
    stack.callback(site.delete, name)
    site.warns(name, warning)
    site.stop(name)
    site.api.request("PUT", f"/connectors/{name}/resume")
    site.api.wait_running(name)
    site.warns(name, warning)


def test_every_distortion_with_a_repair_or_a_stop_has_a_case():
    table = (ROOT / "docs/reference/connectors.md").read_text().partition("\n## Distortions\n")[2]
    listed = set(re.findall(r"\| `([a-z-]+)`[^|]*\|[^|]*\|$", table, re.MULTILINE))
    cases = {case.distortion for case in (THROUGH_SINKS | STOPPING).values()}
    # These are in cdc/test_masks.py.
    cases |= {"renamed-masked-column", "unmatched-mask", "excluded-key"}
    # These are in cdc/test_values.py and cdc/test_converge.py.
    cases |= {"unchanged-toast", "unlogged-change"}
    assert listed == (cases | {"masked-key", "sorting-key", "rounding", "date-range", "rollover"}) - {""}
