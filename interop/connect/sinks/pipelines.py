"""Connectors on their servers, each of which copies numbers and can re-create what it depends on."""

import contextlib
import io
import json
import shutil
import urllib.parse
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any, ClassVar

import cassandra.auth
import cassandra.cluster
import fastavro
import mongo_servers
import pymongo
import queues
import web
from topics import Topics

from harness import databases, servers
from harness.nodes import free_port
from harness.servers import Server, output, started
from harness.waiting import expect, succeed, until
from harness.worker import STRING, ConnectApi, Settings, start_broker

PARTITIONS = 3


def erase(server: Server) -> None:
    server.stop()
    shutil.rmtree(server.directory / "data")


class Pipeline:
    """The server is shared by the tests of a connector. Each test has its own broker, and its own `name` for things."""

    #: Each has a method `recreate_THING`.
    things: tuple[str, ...] = ()
    #: For a thing that the connector need not follow, a pattern for the error with which its task may fail.
    causes: ClassVar[dict[str, str]] = {}

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack, self.directory = stack, directory
        self.start()

    def start(self) -> None:
        """Starts the server."""

    def prepare(self, name: str, bootstrap: str) -> None:
        self.name, self.topics = name, Topics(bootstrap)
        self.topics.create(self.topic(), PARTITIONS)
        self.create()

    def create(self) -> None:
        """Creates what the connector needs on the server."""

    def topic(self) -> str:
        return self.name

    def config(self) -> Settings:
        raise NotImplementedError

    def recreate_topic(self) -> None:
        self.topics.delete(self.topic())
        self.topics.create(self.topic(), PARTITIONS)


class Source(Pipeline):
    def number(self, value: bytes) -> int | None:
        """Returns None for a record that is not about a row."""
        return int(json.loads(value)["payload"])

    def read(self) -> list[int]:
        values = [value for partition in range(PARTITIONS) for value in self.topics.values(self.topic(), partition)]
        return [number for number in map(self.number, values) if number is not None]


class Sink(Pipeline):
    def value(self, number: int) -> str | bytes:
        schema = {"type": "struct", "fields": [{"field": "n", "type": "int32"}]}
        return json.dumps({"schema": schema, "payload": {"n": number}})

    def allow_replay(self) -> None:
        """Does what the guide asks for besides a reset of the offsets."""

    def write(self, numbers: Sequence[int]) -> None:
        for partition in range(PARTITIONS):
            records = [(f"{self.name}-{n}", self.value(n)) for n in numbers[partition::PARTITIONS]]
            self.topics.write(self.name, records, partition)


class Table(Pipeline):
    things: tuple[str, ...] = ("topic", "table", "database", "server")
    server: servers.Postgres | databases.MariaDb
    system_database: str
    url: str
    drop_options = ""

    def create(self) -> None:
        self.server.sql(self.system_database, f"CREATE DATABASE {self.name}")
        self.server.sql(self.name, "CREATE TABLE numbers (id serial PRIMARY KEY, n int, other int)")

    def recreate_table(self) -> None:
        """The columns change places, so that a cached layout gives wrong values."""
        self.server.sql(self.name, "DROP TABLE numbers; CREATE TABLE numbers (id serial PRIMARY KEY, other int, n int)")

    def recreate_database(self) -> None:
        self.server.sql(self.system_database, f"DROP DATABASE {self.name} {self.drop_options}")
        self.create()

    def recreate_server(self) -> None:
        erase(self.server)
        self.server.initialize()
        self.server.start()
        self.create()

    def connection(self) -> Settings:
        return {"connection.url": self.url.format(f"127.0.0.1:{self.server.port}/{self.name}")}


class Postgres(Table):
    system_database, url, drop_options = "postgres", "jdbc:postgresql://{}?user=postgres", "WITH (FORCE)"

    def start(self) -> None:
        self.server = started(self.stack, servers.Postgres(self.directory / "postgres"))


class MariaDb(Table):
    system_database, url = "mysql", "jdbc:mariadb://{}?user=root"

    def start(self) -> None:
        self.server = started(self.stack, databases.MariaDb(self.directory / "mariadb"))


class JdbcSink(Table, Sink):
    def config(self) -> Settings:
        return {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", **self.connection(),
                "table.name.format": "numbers"}

    def read(self) -> list[int]:
        return [int(n) for n in self.server.sql(self.name, "SELECT n FROM numbers").split()]


class TableSource(Table, Source):
    def write(self, numbers: Sequence[int]) -> None:
        self.server.sql(self.name, f"INSERT INTO numbers (n, other) VALUES {', '.join(f'({n}, -1)' for n in numbers)}")


class JdbcSource(TableSource):
    causes: ClassVar = dict.fromkeys(("table", "database", "server"), "numbers|database")

    def topic(self) -> str:
        return "shop.numbers"

    def config(self) -> Settings:
        return {"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", **self.connection(),
                "mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": "shop."}

    def number(self, value: bytes) -> int:
        return int(json.loads(value)["payload"]["n"])


class Cdc(TableSource):
    def connection(self) -> Settings:
        return {"database.hostname": "127.0.0.1", "database.port": self.server.port, "topic.prefix": "shop"}

    def number(self, value: bytes) -> int:
        return int(json.loads(value)["payload"]["after"]["n"])


class PostgresJdbcSink(Postgres, JdbcSink):
    pass


class MariaDbJdbcSink(MariaDb, JdbcSink):
    pass


class PostgresJdbcSource(Postgres, JdbcSource):
    pass


class MariaDbJdbcSource(MariaDb, JdbcSource):
    pass


class PostgresCdc(Postgres, Cdc):
    # PostgreSQL does not drop a database that has an active slot.
    things: tuple[str, ...] = ("topic", "table", "server")
    causes: ClassVar = {"server": "slot|database"}

    def topic(self) -> str:
        return "shop.public.numbers"

    def config(self) -> Settings:
        return {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", **self.connection(),
                "database.user": "postgres", "database.dbname": self.name, "slot.name": self.name}


class FilteredPostgresCdc(PostgresCdc):
    """A dropped table leaves a publication that lists its tables."""

    things = ("table",)
    causes: ClassVar = {"table": "numbers"}

    def config(self) -> Settings:
        return {**super().config(), "publication.autocreate.mode": "filtered", "table.include.list": "public.numbers"}


class MariaDbCdc(MariaDb, Cdc):
    causes: ClassVar = {"server": "binlog|binary log"}

    def topic(self) -> str:
        return f"shop.{self.name}.numbers"

    def config(self) -> Settings:
        return {"connector.class": databases.MariaDb.connector_class, **self.connection(), "database.user": "root",
                "database.server.id": 5400, "database.include.list": self.name,
                "schema.history.internal.kafka.bootstrap.servers": self.topics.bootstrap,
                "schema.history.internal.kafka.topic": "history"}


class Mongo(Pipeline):
    things = ("topic", "collection", "database", "server")

    def start(self) -> None:
        self.server = started(self.stack, mongo_servers.Member(self.directory / "mongo"))
        self.uri = f"mongodb://127.0.0.1:{self.server.port}"
        self.initiate()

    def initiate(self) -> None:
        self.client: Any = self.stack.enter_context(pymongo.MongoClient(self.uri, directConnection=True))
        members = [{"_id": 0, "host": f"127.0.0.1:{self.server.port}"}]
        self.client.admin.command("replSetInitiate", {"_id": "rs", "members": members})
        until("there is a primary", lambda: self.client.admin.command("hello")["isWritablePrimary"])

    def create(self) -> None:
        self.collection = self.client[self.name].create_collection("numbers")

    def recreate_collection(self) -> None:
        self.collection.drop()
        self.create()

    def recreate_database(self) -> None:
        self.client.drop_database(self.name)
        self.create()

    def recreate_server(self) -> None:
        erase(self.server)
        self.server.start()
        self.initiate()
        self.create()

    def connection(self) -> Settings:
        return {"connection.uri": self.uri, "database": self.name, "collection": "numbers"}


class MongoSink(Mongo, Sink):
    def config(self) -> Settings:
        return {"connector.class": mongo_servers.SINK, **self.connection()}

    def read(self) -> list[int]:
        return [document["n"] for document in self.collection.find()]


class MongoSource(Mongo, Source):
    causes: ClassVar = {"server": "oplog|resume token"}

    def topic(self) -> str:
        return f"shop.{self.name}.numbers"

    def config(self) -> Settings:
        return {"connector.class": mongo_servers.SOURCE, **self.connection(), "topic.prefix": "shop",
                "startup.mode": "copy_existing"}

    def write(self, numbers: Sequence[int]) -> None:
        self.collection.insert_many({"n": str(n)} for n in numbers)

    def number(self, value: bytes) -> int | None:
        document = json.loads(json.loads(value)["payload"]).get("fullDocument")
        return int(document["n"]) if document else None


class MongoCdc(MongoSource):
    def config(self) -> Settings:
        return {"connector.class": mongo_servers.DEBEZIUM, "mongodb.connection.string": self.uri,
                "topic.prefix": "shop", "database.include.list": self.name}

    def number(self, value: bytes) -> int:
        return int(json.loads(json.loads(value)["payload"]["after"])["n"])


class SearchSink(Sink):
    things = ("index",)

    def start(self) -> None:
        self.server = started(self.stack, web.OpenSearch(self.directory / "search"))

    def config(self) -> Settings:
        return {"connector.class": web.ELASTICSEARCH, "connection.url": f"http://127.0.0.1:{self.server.port}"}

    def read(self) -> list[int]:
        return [document["n"] for document in self.server.documents(self.name).values()]

    def recreate_index(self) -> None:
        for method in ("DELETE", "PUT"):
            self.server.ask(f"/{self.name}", method=method)


class ClickHouseSink(Sink):
    things = ("table",)

    def start(self) -> None:
        keeper = started(self.stack, databases.ZooKeeper(self.directory / "keeper"))
        self.server = started(self.stack, databases.Chdb(self.directory / "chdb", keeper))

    def sql(self, text: str) -> list[Any]:
        with urllib.request.urlopen(f"http://127.0.0.1:{self.server.port}/", text.encode(), timeout=60) as response:
            return [json.loads(line) for line in response]

    def create(self, columns: str = "n Int32, other Nullable(Int32)") -> None:
        self.sql(f"CREATE TABLE {self.name} ({columns}) ENGINE = MergeTree ORDER BY n "
                 "SETTINGS non_replicated_deduplication_window = 100")

    def config(self) -> Settings:
        return {"connector.class": "ClickHouseSinkConnector", "hostname": "127.0.0.1", "port": self.server.port,
                "ssl": "false"}

    def read(self) -> list[int]:
        return [row["n"] for row in self.sql(f"SELECT n FROM {self.name} FORMAT JSONEachRow")]

    def recreate_table(self) -> None:
        self.sql(f"DROP TABLE {self.name}")
        self.create("other Nullable(Int32), n Int32")


class ExactlyOnceClickHouseSink(ClickHouseSink):
    def config(self) -> Settings:
        return {**super().config(), "exactlyOnce": "true"}

    def allow_replay(self) -> None:
        self.sql("TRUNCATE TABLE connect_state")


class CassandraSink(Sink):
    things = ("topic", "table", "keyspace")

    def start(self) -> None:
        self.server = started(self.stack, databases.Cassandra(self.directory / "cassandra"))
        until("the first user exists", lambda: b"Created default superuser" in self.server.log.read_bytes())
        login = cassandra.auth.PlainTextAuthProvider("cassandra", "cassandra")
        cluster = cassandra.cluster.Cluster(["127.0.0.1"], self.server.port, auth_provider=login, connect_timeout=60)
        self.session = self.stack.enter_context(cluster).connect()
        self.session.default_timeout = 60

    def create(self, column_type: str = "int") -> None:
        self.session.execute(f"CREATE KEYSPACE IF NOT EXISTS {self.name} WITH replication = "
                             "{'class': 'NetworkTopologyStrategy', 'datacenter1': 1}")
        self.session.execute(f"CREATE TABLE {self.name}.numbers (id text PRIMARY KEY, n {column_type})")

    def config(self) -> Settings:
        return {"connector.class": "com.datastax.oss.kafka.sink.CassandraSinkConnector", "contactPoints": "127.0.0.1",
                "port": self.server.port, "loadBalancing.localDc": "datacenter1", "auth.username": "cassandra",
                "auth.password": "cassandra", f"topic.{self.name}.{self.name}.numbers.mapping": "id=key, n=value.n"}

    def read(self) -> list[float]:
        return [row.n for row in self.session.execute(f"SELECT n FROM {self.name}.numbers")]

    def recreate_table(self) -> None:
        """A float has the size of an int, so the server accepts a value that is encoded for the former table."""
        self.session.execute(f"DROP TABLE {self.name}.numbers")
        self.create("float")

    def recreate_keyspace(self) -> None:
        self.session.execute(f"DROP KEYSPACE {self.name}")
        self.create()


class S3Sink(Sink):
    things = ("bucket",)

    def start(self) -> None:
        self.server = started(self.stack, servers.Minio(self.directory / "minio"))

    def config(self) -> Settings:
        return {**self.server.sink(self.name), "flush.size": 5}

    def read(self) -> list[int]:
        files = [self.server.read(self.name, key) for key in self.server.objects(self.name)]
        return [json.loads(line)["n"] for file in files for line in file.splitlines()]

    def recreate_bucket(self) -> None:
        for key in self.server.objects(self.name):
            self.server.request("DELETE", f"{self.name}/{urllib.parse.quote(key)}")
        for method in ("DELETE", "PUT"):
            self.server.request(method, self.name)


class RedisSink(Sink):
    things = ("server",)

    def start(self) -> None:
        self.server = started(self.stack, databases.Redis(self.directory / "redis"))

    def config(self) -> Settings:
        return {"connector.class": "RedisSinkConnector", "redis.hosts": f"127.0.0.1:{self.server.port}",
                "value.converter": STRING}

    def command(self, *words: str) -> str:
        return output(self.server.programs() / "redis-cli", "-p", self.server.port, "-n", 1, *words)

    def read(self) -> list[int]:
        keys = self.command("KEYS", f"{self.name}-*").split()
        return [json.loads(it)["payload"]["n"] for it in self.command("MGET", *keys).splitlines()] if keys else []

    def allow_replay(self) -> None:
        self.command("DEL", *self.command("KEYS", "__kafka.offset.*").split())

    def recreate_server(self) -> None:
        self.server.stop()
        self.server.start()


class HttpSink(Sink):
    things = ("topic",)

    def create(self) -> None:
        self.server = web.Web()
        self.stack.callback(self.server.server.shutdown)

    def config(self) -> Settings:
        return {"connector.class": web.HTTP, "http.api.url": f"http://127.0.0.1:{self.server.port}/",
                "request.method": "PUT", "request.body.format": "json", "batch.json.as.array": "true",
                "batch.max.size": 10, "retry.backoff.ms": 10}

    def read(self) -> list[int]:
        return [row["n"] for _, body in self.server.taken for row in body]


class RabbitMq(Pipeline):
    things = ("topic", "queue", "server")

    def start(self) -> None:
        self.server = started(self.stack, servers.RabbitMq(self.directory / "rabbitmq"))

    @contextlib.contextmanager
    def channel(self) -> Iterator[Any]:
        channel = queues.open_channel(self.server)
        with channel.connection:
            yield channel

    def create(self) -> None:
        self.received: list[int] = []
        with self.channel() as channel:
            channel.exchange_declare(self.name, durable=True)
            channel.queue_declare(self.name, durable=True)
            channel.queue_bind(self.name, self.name)

    def recreate_queue(self) -> None:
        with self.channel() as channel:
            channel.queue_delete(self.name)
            channel.exchange_delete(self.name)
        self.create()

    def recreate_server(self) -> None:
        erase(self.server)
        self.server.start()
        self.create()


class RabbitMqSink(RabbitMq, Sink):
    def config(self) -> Settings:
        return {"connector.class": queues.SINK, **queues.login(self.server), "rabbitmq.exchange": self.name,
                "rabbitmq.routing.key": self.name, "rabbitmq.delivery.mode": "PERSISTENT"}

    def read(self) -> list[int]:
        with self.channel() as channel:
            while body := channel.basic_get(self.name, auto_ack=True)[2]:
                self.received.append(json.loads(body)["payload"]["n"])
        return self.received


class RabbitMqSource(RabbitMq, Source):
    causes: ClassVar = dict.fromkeys(("queue", "server"), "no queue")

    def config(self) -> Settings:
        return {"connector.class": queues.SOURCE, **queues.login(self.server), "rabbitmq.queue": self.name,
                "kafka.topic": self.name}

    def write(self, numbers: Sequence[int]) -> None:
        with self.channel() as channel:
            channel.confirm_delivery()
            for number in numbers:
                channel.basic_publish("", self.name, json.dumps({"payload": number}))


class File(Pipeline):
    things: tuple[str, ...] = ("topic", "file", "content")
    causes: ClassVar = dict.fromkeys(("file", "content"), r"\.txt")

    def create(self) -> None:
        self.file = self.directory / f"{self.name}.txt"
        self.file.touch()

    def recreate_file(self) -> None:
        self.file.unlink()
        self.file.touch()

    def recreate_content(self) -> None:
        """Does what logrotate's `copytruncate` does."""
        self.file.write_text("")


class FileSource(File, Source):
    def config(self) -> Settings:
        return {"connector.class": "FileStreamSource", "file": self.file, "topic": self.name}

    def write(self, numbers: Sequence[int]) -> None:
        with self.file.open("a") as file:
            file.writelines(f"{number}\n" for number in numbers)


class FileSink(File, Sink):
    def config(self) -> Settings:
        return {"connector.class": "FileStreamSink", "file": self.file, "transforms": "n", "transforms.n.field": "n",
                "transforms.n.type": "org.apache.kafka.connect.transforms.ExtractField$Value"}

    def read(self) -> list[int]:
        lines = self.file.read_text().splitlines()
        expect(all(line.isdigit() for line in lines), f"not all lines are numbers: {lines}")
        return [int(line) for line in lines]


class Avro(File):
    things = ("subject", "registry")
    causes: ClassVar = dict.fromkeys(things, "[Ss]chema")

    def start(self) -> None:
        self.api = ConnectApi(f"http://127.0.0.1:{free_port()}", "")
        self.node = start_broker(self.stack, self.directory, {"schema.registry.listeners": self.api.url})

    def create(self) -> None:
        super().create()
        self.recreate_registry(("n", "other"))

    def register(self, fields: Sequence[str]) -> None:
        self.schema = {"type": "record", "name": "Row", "fields": [{"name": it, "type": "int"} for it in fields]}
        path, body = f"/subjects/{self.name}-value/versions", {"schema": json.dumps(self.schema)}
        self.schema_id: int = succeed(lambda: self.api.request("POST", path, body))["id"]

    def recreate_subject(self) -> None:
        for query in ("", "?permanent=true"):
            self.api.request("DELETE", f"/subjects/{self.name}-value{query}")
        self.register(("other", "n"))

    def recreate_registry(self, fields: Sequence[str] = ("other", "n")) -> None:
        """The first schema ID is given out again."""
        self.node.stop()
        shutil.rmtree(self.node.folder / "data")
        self.node.start().wait_ready()
        self.register(fields)

    def converter(self) -> Settings:
        return {"value.converter": "AvroConverter", "value.converter.schema.registry.url": self.api.url}


class AvroSink(Avro, FileSink):
    def config(self) -> Settings:
        return {**super().config(), **self.converter()}

    def value(self, number: int) -> bytes:
        fastavro.schemaless_writer(body := io.BytesIO(), self.schema, {"n": number, "other": 0})
        return self.schema_id.to_bytes(5, "big") + body.getvalue()


class AvroSource(Avro, FileSource):
    def register(self, fields: Sequence[str]) -> None:
        """Leaves the subject to the connector."""

    def config(self) -> Settings:
        return {**super().config(), **self.converter()}

    def number(self, value: bytes) -> int | None:
        """Reads as a new consumer does, for which a record without a registered schema is lost."""
        status, found = self.api.ask("GET", f"/schemas/ids/{int.from_bytes(value[:5], 'big')}")
        if status != 200:
            return None
        return int(str(fastavro.schemaless_reader(io.BytesIO(value[5:]), json.loads(found["schema"]), None)))
