"""The target of each sink that declares a fence ignores a write that arrives after the next task's."""

import json
import re
import signal
import urllib.request

import pytest
import rows
from azure.storage import blob
from connectors import typed
from holding_proxy import HoldingProxy
from topics import Topics
from web import ELASTICSEARCH, OpenSearch

from harness import databases, servers
from harness.eventually import eventually
from harness.nodes import HERE
from harness.waiting import until
from harness.worker import STRING

WORKER = {"key.converter": STRING, "offset.flush.interval.ms": 300,
          "consumer.session.timeout.ms": 4000, "consumer.heartbeat.interval.ms": 500}
FIELDS = {"id": "string", "word": "string"}
ROTATION = {"flush.size": 100, "rotate.schedule.interval.ms": 1000, "timezone": "UTC", "format.class": "JsonFormat"}


class Target:
    """`config` has the sink write to a port, and `read` returns text that ends with the key's latest word."""

    #: The proxy holds a request from these bytes on.
    marker = b"stale"

    def value(self, word):
        return typed(FIELDS, {"id": "a", "word": word})


class Postgres(Target):
    title = "JDBC"

    def __init__(self, run):
        self.server = run.start(servers.Postgres)
        self.database, self.scheme, self.user = "postgres", "postgresql", "postgres"
        self.server.sql(self.database, "CREATE TABLE words (id text PRIMARY KEY, word text)")

    def config(self, port):
        return {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "connection.user": self.user,
                "connection.url": f"jdbc:{self.scheme}://127.0.0.1:{port}/{self.database}",
                "insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id"}

    def read(self):
        return self.server.sql(self.database, "SELECT word FROM words")


class MariaDb(Postgres):
    def __init__(self, run):
        self.server = run.start(databases.MariaDb)
        self.database, self.scheme, self.user = "shop", "mariadb", "root"
        self.server.create_shop()
        self.server.query("CREATE TABLE words (id varchar(9) PRIMARY KEY, word text)")


class Redis(Target):
    title = "Redis"

    def __init__(self, run):
        self.server = run.start(databases.Redis)

    def config(self, port):
        return {"connector.class": "RedisSinkConnector", "redis.hosts": f"127.0.0.1:{port}", "value.converter": STRING}

    def read(self):
        return servers.output(self.server.programs() / "redis-cli", "-p", self.server.port, "-n", 1, "GET", "a")


class Search(Target):
    title, marker = "Elasticsearch", b"/_bulk"

    def __init__(self, run):
        self.server = run.start(OpenSearch)

    def config(self, port):
        return {"connector.class": ELASTICSEARCH, "connection.url": f"http://127.0.0.1:{port}"}

    def read(self):
        return str(self.server.documents("words"))


class ClickHouse(Target):
    title = "ClickHouse"

    def __init__(self, run):
        self.server = run.start(databases.Chdb)
        self.sql("CREATE TABLE words (id String, word String, _version UInt64, is_deleted UInt8) "
                 "ENGINE = ReplacingMergeTree(_version, is_deleted) ORDER BY id")

    def sql(self, text):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.server.port}/", text.encode(), timeout=60) as response:
            return response.read().decode()

    def config(self, port):
        return {"connector.class": "ClickHouseSinkConnector", "hostname": "127.0.0.1", "port": port, "ssl": "false",
                "debeziumCDCEnabled": "true"}

    def value(self, word):
        row = super().value(word)
        images = [{**row["schema"], "field": name, "optional": True} for name in ("before", "after")]
        fields = [*images, {"field": "source", "type": "struct", "fields": []}, {"field": "op", "type": "string"}]
        return {"schema": {"type": "struct", "name": "words.Envelope", "fields": fields},
                "payload": {"after": row["payload"], "source": {}, "op": "u"}}

    def read(self):
        return self.sql("SELECT word FROM words FINAL")


class Cassandra(Target):
    title = "Cassandra"

    def __init__(self, run):
        self.server = run.start(databases.Cassandra)
        self.session = rows.session(self.server)
        run.stack.callback(self.session.cluster.shutdown)
        self.session.default_timeout = 60
        self.session.execute("CREATE KEYSPACE shop WITH replication = "
                             "{'class': 'SimpleStrategy', 'replication_factor': 1}")
        self.session.execute("CREATE TABLE shop.words (id text PRIMARY KEY, word text)")

    def config(self, port):
        return {**rows.settings(self.server), "port": port, "value.converter.schemas.enable": "true",
                "topic.words.shop.words.mapping": "id=key, word=value.word"}

    def read(self):
        return str(list(self.session.execute("SELECT word FROM shop.words")))


class S3(Target):
    """The late object has the name of the next task's, and lacks its last record."""

    title, marker = "S3", b"PUT /"

    def __init__(self, run):
        self.server = run.start(servers.Minio)
        self.settings = self.server.sink("lake")

    def config(self, port):
        return {**self.settings, **ROTATION, "store.url": f"http://127.0.0.1:{port}"}

    def read(self):
        return "".join(self.server.read("lake", key) for key in sorted(self.server.objects("lake")))


class AivenS3(S3):
    def config(self, port):
        return {"connector.class": "io.aiven.kafka.connect.s3.AivenKafkaConnectS3SinkConnector",
                "aws.s3.endpoint": f"http://127.0.0.1:{port}", "aws.s3.bucket.name": "lake",
                "aws.access.key.id": self.server.KEY, "aws.secret.access.key": self.server.SECRET,
                "format.output.type": "jsonl", "file.compression.type": "none"}


class Azure(Target):
    title, marker = "Azure", b"PUT /"

    def __init__(self, run):
        self.server = server = run.start(servers.Azurite)
        connection = f"AccountName={server.ACCOUNT};AccountKey={server.KEY};BlobEndpoint={server.url}"
        self.container = blob.BlobServiceClient.from_connection_string(connection).create_container("lake")

    def config(self, port):
        return {"connector.class": "io.confluent.connect.azure.blob.AzureBlobStorageSinkConnector", **ROTATION,
                "store.url": f"http://127.0.0.1:{port}/{self.server.ACCOUNT}", "azblob.container.name": "lake",
                "azblob.account.name": self.server.ACCOUNT, "azblob.account.key": self.server.KEY}

    def read(self):
        names = sorted(self.container.list_blob_names())
        return "".join(self.container.download_blob(name).readall().decode() for name in names)


NEEDS = {Postgres: ["PostgreSQL"], MariaDb: ["mariadbd"], Redis: ["micromamba"], Search: ["java", "mvn"],
         ClickHouse: [], Cassandra: ["java", "mvn", "micromamba"], S3: ["micromamba", "curl"],
         AivenS3: ["micromamba", "curl"], Azure: ["npm"]}


def test_every_declared_fence_has_a_target():
    reference = (HERE.parent / "docs/reference/connectors.md").read_text()
    fenced = re.findall(r"^\| (.*?) \| (?:Version|Conditional write) \|", reference, re.MULTILINE)
    assert fenced
    assert [titles for titles in fenced if not any(kind.title in titles for kind in NEEDS)] == []


def committed(worker):
    _, found = worker.ask("GET", "/connectors/words/offsets")
    offsets = found.get("offsets", []) if isinstance(found, dict) else []
    return worker.failure("words") or [entry["offset"]["kafka_offset"] for entry in offsets]


@pytest.mark.parametrize("kind", [
    pytest.param(kind, id=kind.__name__, marks=pytest.mark.requires(*needs)) for kind, needs in NEEDS.items()
])
def test_late_write(run, kind):
    target, topics = kind(run), Topics(run.broker.bootstrap)
    proxy = HoldingProxy(run.stack, target.server.port)

    def start_worker(name, port):
        """Workers whose connectors have one name share its consumer group."""
        return run.worker("ottla", name, {"words": {**target.config(port), "topics": "words"}}, WORKER)

    def write(word):
        topics.write("words", [("a", json.dumps(target.value(word)))])

    def latest():
        return re.findall("first|stale|fresh", target.read())[-1]

    topics.create("words")
    write("first")
    former = start_worker("former", proxy.port)
    eventually("the first commit", lambda: committed(former), [1])
    proxy.hold(target.marker)
    write("stale")
    until("the proxy holds the write", lambda: b"stale" in proxy.held)
    run.stack.callback(former.process.send_signal, signal.SIGCONT)
    former.process.send_signal(signal.SIGSTOP)

    write("fresh")
    successor = start_worker("successor", target.server.port)
    eventually("the successor's commit", lambda: committed(successor), [3])
    assert latest() == "fresh"

    proxy.release()
    assert latest() == "fresh"
    # The former task now gets its response, and must not follow it up with a commit or a retry.
    former.process.send_signal(signal.SIGCONT)
    until("the former task cancels its write", lambda: "as others may have its partitions" in former.log.read_text())
    former.stop()
    assert latest() == "fresh"
