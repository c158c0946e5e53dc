"""Takes each distortion through each sink that keeps a table: the target equals the source, or a job has stopped
and says why. Sinks have only the settings that they need to apply changes. StarRocks has no server here.
"""

import json
import re
from contextlib import ExitStack
from typing import NamedTuple

import cassandra.auth
import cassandra.cluster
import look
import pytest
from sink_run import send
from web import ELASTICSEARCH, OpenSearch

from harness import databases
from harness.eventually import eventually
from harness.local_cluster import ottla
from harness.nodes import ROOT
from harness.plugin import kept_after_failure
from harness.servers import output, started
from harness.waiting import until
from harness.worker import STRING, count_records, start_built_in, strings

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
    "toast": Case("toast-placeholder", "UPDATE t SET state = 'c' WHERE id = 1", NO_REPAIR),
    "toast_new_key": Case("toast-placeholder", "UPDATE t SET id = 3 WHERE id = 1", NO_REPAIR),
    "toast_of_deleted_row": Case("toast-placeholder", "BEGIN; UPDATE t SET state = 'c'; DELETE FROM t WHERE id = 2; "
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
        config = server.connector(name, self.api.bootstrap) | own | case.settings
        config |= {"provide.transaction.metadata": None, "skipped.operations": None}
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
        assert re.search(rf"set {ACCEPTED}=(legacy,)?{distortion}$", failure), failure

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

    def __init__(self, site, directory, stack):
        self.server = self.start(site, directory, stack)


class Jdbc(Target):
    stops = ("toast_new_key",)

    def start(self, site, directory, stack):
        return site.postgres

    def sink(self, table, topic):
        self.server.query(f"CREATE TABLE {table} (id int PRIMARY KEY, big text, state text)")
        return {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "collection.name.format": table,
                "connection.url": f"jdbc:postgresql://127.0.0.1:{self.server.port}/postgres",
                "connection.username": "postgres", "insert.mode": "upsert", "primary.key.mode": "record_key",
                "delete.enabled": "true"}

    def read(self, table):
        return by_id(map(json.loads, self.server.query(f"SELECT to_json(it) FROM {table} it").splitlines()))


class Redis(Target):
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
                "delete.on.null.values": "true", **transforms("row", "copy")}

    def read(self, table):
        return by_id(it | it["_id"] for it in self.database[table].find())


class MongoDbHandler(MongoDb):
    stops = ("toast_new_key",)

    def mode(self):
        return {"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"}


class Search(Target):
    method = "insert"

    def start(self, site, directory, stack):
        self.indices = {}
        return started(stack, OpenSearch(directory / "search"))

    def sink(self, table, topic):
        self.indices[table] = topic
        return {"connector.class": ELASTICSEARCH, "connection.url": f"http://127.0.0.1:{self.server.port}",
                "behavior.on.null.values": "delete", "write.method": self.method, **transforms("row", "copy", "id")}

    def read(self, table):
        return by_id(self.server.documents(self.indices[table]).values())


class SearchUpsert(Search):
    method = "upsert"
    stops = ("toast_new_key",)


class Cassandra(Target):
    stops = ("toast_new_key",)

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
        if name in target.stops:
            site.stops(sink, THROUGH_SINKS[name].distortion)
            assert PLACEHOLDER not in str(target.read(sink))
        else:
            eventually(sink, lambda sink=sink: site.api.failure(sink) or target.read(sink), site.rows(name))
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


@pytest.mark.requires("micromamba")
def test_a_sink_of_an_earlier_release_goes_on_with_a_warning(sources, directory, stack):
    site, redis, jdbc = sources, Redis(sources, directory, stack), Jdbc(sources, directory, stack)
    configs = {"old_toast": {"topics": site.topic("toast"), **redis.sink("old_toast", "")},
               "old_null": {"topics": site.topic("kept_null"), **jdbc.sink("old_null", "")}}
    for name, config in configs.items():
        stored = json.dumps({"properties": strings({"name": name, **config})})
        send(site.api.bootstrap, "connect-configs", [(f"connector-{name}", stored)])
        stack.callback(site.delete, name)
    site.warns("old_toast", "has a placeholder for an unchanged TOAST value")
    eventually("the old result", lambda: redis.read("old_toast").get(1), (PLACEHOLDER, "c"))
    eventually("the NULL", lambda: jdbc.read("old_null").get(3), ("z", None))


@pytest.mark.parametrize("name", STOPPING)
def test_the_source_stops_until_the_distortion_is_accepted(site, name, stack):
    case = STOPPING[name]
    site.run(name, case)
    stack.callback(site.delete, name)
    site.stops(name, case.distortion)
    assert "secret" not in site.records(name)
    before = count_records(site.api.bootstrap, site.topic(name))
    site.accept(name, case.distortion)
    until("the change is published", lambda: count_records(site.api.bootstrap, site.topic(name)) > before)
    assert site.warnings(name)


@pytest.mark.parametrize("is_binlog", [False, True])
def test_an_idle_source_warns_of_a_masked_key(site, stack, is_binlog):
    name = f"idle_key_{is_binlog:d}"
    settings = MASK | {"message.key.columns": r".*\.t:state", ACCEPTED: "masked-key"}
    site.run(name, Case("", "SELECT 1", settings, is_binlog=is_binlog))
    stack.callback(site.delete, name)
    site.accept(name, "legacy")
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
    assert count_records(site.api.bootstrap, name) == 0
    site.accept(name, distortion)
    eventually("the records", lambda: count_records(site.api.bootstrap, name), 2)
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
    listed = set(re.findall(r"\| `([a-z-]+)`[^|]*\|$", table, re.MULTILINE))
    cases = {case.distortion for case in (THROUGH_SINKS | STOPPING).values()}
    # These are in cdc/test_masks.py.
    cases |= {"renamed-masked-column", "unmatched-mask", "excluded-key"}
    assert listed == (cases | {"masked-key", "sorting-key"}) - {""}
