"""What record.py does with each product.

Up to its `yield`, a function fills the node and waits until all is stored. After it, the function reads what the
archive has, and then uses the product again. The tests run these second halves at the same time, so one must not
change what another reads.
"""

import base64
import contextlib
import dataclasses
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pika
from confluent_kafka import Consumer, Producer, TopicPartition

if TYPE_CHECKING:
    from record import Session

type Steps = Callable[[Session], Iterator[None]]

RECORD = "partition offset key value headers*"
#: A recovery leaves a gap in the offsets before new records.
NEW_RECORD = "key value"
COMPACT = "--set cleanup.policy=compact"
STRINGS = {f"{part}.converter": "org.apache.kafka.connect.storage.StringConverter" for part in ("key", "value")}
DATABASE = "postgres://postgres@$HOST:$DATABASE_PORT"


@dataclasses.dataclass
class Product:
    title: str
    steps: Steps
    #: The first release that has it.
    since: str
    is_in_backups: bool


ALL: list[Product] = []


def product(title: str, since: str = "0.1.0", *, is_in_backups: bool = True) -> Callable[[Steps], None]:
    return lambda steps: ALL.append(Product(title, steps, since, is_in_backups))


def write_files(directory: Path) -> None:
    login = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret";'
    admin = f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={login}\n"
    files = {
        "admin.properties": admin,
        "registry.properties": f"{admin}basic.auth.user.info=admin:admin-secret\n",
        "topic.keys": f"cards:1={base64.b64encode(bytes(range(32))).decode()}\n",
        "keys.properties": "encryption.key.file=topic.keys\n",
        "passphrase": "open-sesame",
        "token": "Bearer push-token",
        "lines.txt": "one\ntwo\n",
    }
    for name, text in files.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o600)


def http(service: str, method: str, path: str, body: object) -> str:
    return f"http {service} {method} {path} '{json.dumps(body)}'"


def register(subject: str, schema: object, **more: object) -> str:
    text = schema if isinstance(schema, str) else json.dumps(schema)
    return http("schemas", "POST", f"/subjects/{subject}/versions", {"schema": text, **more})


def client(session: Session, **more: Any) -> dict[str, Any]:
    login = {"sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": "admin-secret"}
    settings = {"bootstrap.servers": session.run("address CLIENTS").strip(), "security.protocol": "SASL_PLAINTEXT"}
    return settings | login | {name.replace("_", "."): value for name, value in more.items()}


@contextlib.contextmanager
def amqp_channel(session: Session) -> Iterator[Any]:
    url = f"amqp://admin:admin-secret@{session.run("address 'amqp amqp'").strip()}"
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def stop_connector(session: Session, name: str) -> None:
    """The tests have no database, so its connectors must not start."""
    session.run(f"http connect PUT /connectors/{name}/stop")
    session.wait(f"http connect GET /connectors/{name}/status", '"tasks":[]')


@product("Topics")
def topics(session: Session) -> Iterator[None]:
    session.run("as admin topic create plain --partitions 2 --set max.message.bytes=500000")
    session.run("as admin record write plain apples Köln --key ann --header origin=garden --partition 0")
    for codec in ("gzip", "snappy", "lz4", "zstd"):
        producer = Producer(client(session, compression_type=codec, enable_idempotence=True))
        producer.produce("plain", codec * 20, partition=1, timestamp=session.now_ms())
        producer.flush()
        del producer
    session.run("as admin topic branch plain branch")
    session.run(f"as admin topic create compacted {COMPACT} --set segment.ms=1 --set min.cleanable.dirty.ratio=0")
    for words in ("1 --key a", "2 --key b", "3 --key a", "--tombstone --key b", "4 --key c"):
        session.run(f"as admin record write compacted {words}")
    session.wait("records compacted | wc -l", "3")
    session.run("as admin topic create cards --set encryption.key=cards; as admin record write cards visa")
    yield
    session.read("records plain", "last", f"{RECORD} time")
    session.read("records branch", "zstd", RECORD)
    session.read("records compacted", '"4"', RECORD)
    session.read("records cards", "visa", RECORD)
    session.read("tool configs --describe --topic plain | grep -o '^ *max.message.bytes=[0-9]*'", "500000")
    session.change("as admin record write cards amex")
    session.read("records cards", "amex", NEW_RECORD)


@product("Tiered storage")
def tiered_storage(session: Session) -> Iterator[None]:
    session.run("as admin topic create tiered --set remote.storage.enable=true --set local.retention.ms=1000")
    session.run("as admin config set topic tiered segment.ms=1")
    for value in ("cold", "cool", "warm"):
        session.run(f"as admin record write tiered {value}")
    session.wait("test ! -e data/tiered-0/00000000000000000000.log")
    yield
    session.read("records tiered", "cold", RECORD)
    session.change("as admin record write tiered hot")
    session.read("records tiered", "hot", NEW_RECORD)


@product("Transactions")
def transactions(session: Session) -> Iterator[None]:
    session.run("as admin topic create ledger; as admin topic create pending")
    producer = Producer(client(session, transactional_id="bookkeeper"))
    producer.init_transactions()
    for value in ("committed", "aborted", "committed again"):
        producer.begin_transaction()
        producer.produce("ledger", value, timestamp=session.now_ms())
        producer.flush()
        (producer.abort_transaction if value == "aborted" else producer.commit_transaction)()
    unfinished = Producer(client(session, transactional_id="unfinished", transaction_timeout_ms=900_000))
    unfinished.init_transactions()
    unfinished.begin_transaction()
    unfinished.produce("pending", "open", timestamp=session.now_ms())
    unfinished.flush()
    session.run("as admin record write pending behind")
    del producer, unfinished
    yield
    session.read("committed ledger 2", "again")
    # The open transaction must be aborted first.
    session.read("committed pending 1", "behind")
    session.change("transact ledger bookkeeper next")
    session.read("committed ledger 3", "next")


@product("Consumer groups")
def consumer_groups(session: Session) -> Iterator[None]:
    session.run("as admin topic create news; as admin record write news first second third")
    for protocol in ("classic", "consumer"):
        consumer = Consumer(client(session, group_id=protocol, group_protocol=protocol, enable_auto_commit=False))
        consumer.subscribe(["news"])
        while not consumer.assignment():
            consumer.poll(0.1)
        consumer.commit(offsets=[TopicPartition("news", 0, 2)], asynchronous=False)
        consumer.close()
    yield
    for protocol in ("classic", "consumer"):
        session.read(f"offsets {protocol}", "news 0 2")
        session.change(f"tool console-consumer --topic news --group {protocol} --max-messages 1", "third")


@product("Share groups")
def share_groups(session: Session) -> Iterator[None]:
    session.run("as admin topic create shared; as admin record write shared taken")
    session.run("tool configs --alter --group sharers --add-config share.auto.offset.reset=earliest")
    session.run("take shared sharers")
    session.run("as admin record write shared waiting")
    yield
    session.change("take shared sharers", "waiting")


@product("Users, ACLs and quotas")
def users(session: Session) -> Iterator[None]:
    session.run("as admin topic create team.notes; as admin topic create team.secrets")
    session.run("as admin user create ann --prefix team. --produce-rate 10MB --save ann.properties")
    session.run("tool acls --add --deny-principal User:ann --operation All --topic team.secrets")
    session.run("as admin role grant DeveloperRead --to User:ann --topic news")
    session.run("as admin service-account create robot --for User:ann --prefix robot.")
    session.wait("as ann record write team.notes hello")
    yield
    session.read("records team.notes ann", "hello", RECORD)
    session.read("as ann topic list --format json", "news", "topic")
    session.read("tool acls --list --principal User:ann | grep -o 'principal=.*' | sort", "DENY")
    session.read("tool configs --describe --user ann | grep -o 'producer_byte_rate=[0-9.E]*'", "rate")
    session.read("as admin service-account list --format json", "robot")
    session.change("as ann record write team.notes again")
    session.read("records team.notes ann", "again", NEW_RECORD)


@product("Disabled users", "0.3.0")
def disabled_users(session: Session) -> Iterator[None]:
    session.run("as admin user create bob --prefix bob. --save bob.properties; as admin user disable bob --execute")
    yield
    session.read("(as bob whoami 2>&1 || true) | grep -o 'user bob is disabled'", "disabled")
    session.change("as admin user enable bob")
    session.read("as bob whoami | grep -o User:bob", "bob")


@product("Schema Registry")
def schema_registry(session: Session) -> Iterator[None]:
    fields: list[object] = [{"name": "id", "type": "int"}]
    session.wait(register("parcels-value", {"type": "record", "name": "Parcel", "fields": fields}))
    fields.append({"name": "city", "type": "string", "default": ""})
    session.run(register("parcels-value", {"type": "record", "name": "Parcel", "fields": fields}))
    session.run(register("cities-value", {"type": "object"}, schemaType="JSON"))
    session.run(register("visits-value", 'syntax = "proto3"; message Visit { string a = 1; }', schemaType="PROTOBUF"))
    session.run(register("deleted-value", '"string"'))
    session.run("http schemas DELETE /subjects/deleted-value")
    session.run(http("schemas", "PUT", "/config/parcels-value", {"compatibility": "FULL"}))
    session.run(http("schemas", "PUT", "/mode/cities-value", {"mode": "READONLY"}))
    session.run("as admin topic create parcels")
    session.run("""with_schemas record write parcels --value-schema '{"id": 1, "city": "Köln"}'""")
    config = {"schema.registry.url": f"http://{session.run("address 'schemas http'").strip()}"}
    config |= {"basic.auth.credentials.source": "USER_INFO", "basic.auth.user.info": "admin:admin-secret"}
    exporter = {"name": "spare", "subjects": ["visits-*"], "contextType": "CUSTOM", "context": "copy", "config": config}
    session.run(http("schemas", "POST", "/exporters", exporter))
    session.wait("http schemas GET /subjects/:.copy:visits-value/versions", "1")
    session.run("http schemas PUT /exporters/spare/pause")
    yield
    for version in ("parcels-value/versions/1", "parcels-value/versions/2", "cities-value/versions/1"):
        session.read(f"http schemas GET /subjects/{version}", "schema")
    session.read("http schemas GET /subjects/:.copy:visits-value/versions/1", "Visit")
    session.read("http schemas GET '/subjects/deleted-value/versions/1?deleted=true'", "string")
    session.read("http schemas GET /config/parcels-value", "FULL")
    session.read("http schemas GET /mode/cities-value", "READONLY")
    session.read("http schemas GET /exporters/spare", "spare", "name subjects contextType context")
    session.read("http schemas GET /exporters/spare/status", "PAUSED", "state offset")
    session.read("with_schemas record read parcels --from beginning --format json", "Köln", RECORD)
    fields.append({"name": "grams", "type": "int", "default": 0})
    session.change(register("parcels-value", {"type": "record", "name": "Parcel", "fields": fields}))
    session.read("http schemas GET /subjects/parcels-value/versions", "3")


@product("DEK Registry", "0.2.0")
def dek_registry(session: Session) -> Iterator[None]:
    keks = "/dek-registry/v1/keks"
    session.run(http("schemas", "POST", keks, {"name": "main", "kmsType": "aws-kms", "kmsKeyId": "id"}))
    session.run(http("schemas", "POST", f"{keks}/main/deks", {"subject": "a", "encryptedKeyMaterial": "b25l"}))
    yield
    session.read(f"http schemas GET {keks}/main", "aws-kms")
    session.read(f"http schemas GET {keks}/main/deks/a", "b25l")
    session.change(http("schemas", "POST", f"{keks}/main/deks", {"subject": "b", "encryptedKeyMaterial": "dHdv"}))
    session.read(f"http schemas GET {keks}/main/deks", '"b"')


@product("Kafka Connect")
def connect(session: Session) -> Iterator[None]:
    session.run("as admin topic create lines")
    source = STRINGS | {"connector.class": "FileStreamSource", "file": "lines.txt", "topic": "lines"}
    sink = STRINGS | {"connector.class": "FileStreamSink", "file": "copied.txt", "topics": "lines"}
    session.wait(http("connect", "PUT", "/connectors/reader/config", source))
    session.run(http("connect", "PUT", "/connectors/writer/config", sink))
    session.run(http("connect", "PUT", "/connectors/paused/config", sink | {"file": "paused.txt"}))
    session.run("http connect PUT /connectors/paused/pause")
    session.wait("http connect GET /connectors/reader/offsets", '"position":8')
    session.wait("http connect GET /connectors/writer/offsets", '"kafka_offset":2')
    yield
    for name in ("reader", "writer"):
        session.read(f"http connect GET /connectors/{name}/config", "FileStream")
    session.read("http connect GET /connectors/reader/offsets", "position")
    session.read("http connect GET /connectors/paused/status", "PAUSED", "connector state")
    session.change("echo three >> lines.txt")
    session.read("cat -n copied.txt", "three")


@product("CDC")
def cdc(session: Session) -> Iterator[None]:
    psql = f"psql -X {DATABASE}/postgres -c"
    session.run(f"{psql} \"CREATE TABLE pets (id int PRIMARY KEY, name text); INSERT INTO pets VALUES (1, 'Rex')\"")
    config = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "database.hostname": session.variables["HOST"],
        "database.port": session.variables["DATABASE_PORT"],
        "database.user": "postgres",
        "database.password": "unused",
        "database.dbname": "postgres",
        "topic.prefix": "zoo",
    }
    session.run(http("connect", "PUT", "/connectors/zoo/config", config))
    session.wait("records zoo.public.pets", "Rex")
    session.run(f"{psql} \"INSERT INTO pets VALUES (2, 'Tom'), (3, 'Kit'); DELETE FROM pets WHERE id = 2\"")
    session.wait("records zoo.public.pets | wc -l", "5")
    session.wait("http connect GET /connectors/zoo/offsets", "DELETE")
    stop_connector(session, "zoo")
    session.wait("""sql 'CREATE MATERIALIZED VIEW pets AS SELECT id, name FROM "zoo.public.pets"'""")
    session.wait("records pets", "Kit")
    yield
    session.read("http connect GET /connectors/zoo/config", "zoo", "connector.class topic.prefix database.dbname")
    session.read("http connect GET /connectors/zoo/offsets", "lsn")
    session.read("records zoo.public.pets", "Kit", "offset key")
    session.read("sql 'SELECT * FROM pets'", "Kit")
    session.change("rewrite zoo.public.pets Rex Max")
    session.read("sql 'SELECT * FROM pets'", "Max")


@product("Database copies", "0.2.0")
def copies(session: Session) -> Iterator[None]:
    psql = f"psql -X {DATABASE}/shop -c"
    session.run(f"psql -X {DATABASE}/postgres -c 'CREATE DATABASE shop' -c 'CREATE DATABASE reports'")
    session.run(f"{psql} 'CREATE TABLE sales (id int PRIMARY KEY, city text, total numeric(9, 2))'")
    session.run(f"{psql} \"INSERT INTO sales VALUES (1, 'Köln', 10.5), (2, 'Porto', 20)\"")
    session.run(f"copy create shop {DATABASE}/shop {DATABASE}/reports")
    towns = 'SELECT city, count(*) AS n FROM "shop.public.sales" GROUP BY city'
    session.wait(f"sql 'CREATE MATERIALIZED VIEW towns AS {towns}'")
    session.run(f"{psql} \"UPDATE sales SET city = 'Graz' WHERE id = 2\"")
    session.wait(f"psql -X {DATABASE}/reports -c 'TABLE sales'", "Graz")
    session.wait("sql 'SELECT * FROM towns'", "Graz")
    session.wait("http connect GET /connectors/shop.sink/offsets", "kafka_offset")
    for name in ("shop.source", "shop.sink"):
        stop_connector(session, name)
    yield
    session.read("copy list --format json", '"lag":0', "name rule* tables state topic lag position rows_read")
    session.read("http connect GET /connectors/shop.source/offsets", "lsn")
    session.read("records shop.public.sales", "Graz", "offset key")
    session.read("sql 'SELECT * FROM towns'", "Graz")


@product("Inferred columns of a copy's table", "0.2.0")
def inferred_columns(session: Session) -> Iterator[None]:
    yield
    session.read("""sql 'SELECT id, city, total::text FROM "shop.public.sales"'""", "Graz")


@product("Standard SQL")
def standard_sql(session: Session) -> Iterator[None]:
    totals = "SELECT c.name, count(*) AS n, sum(o.cents)::int AS cents, max(o.cents) AS most"
    for statement in (
        "CREATE TABLE customers (id int PRIMARY KEY, name text)",
        "CREATE TABLE orders (id int PRIMARY KEY, customer int, cents int)",
        "CREATE VIEW large AS SELECT * FROM orders WHERE cents >= 100",
        f"CREATE MATERIALIZED VIEW revenue AS {totals} FROM large o JOIN customers c ON o.customer = c.id GROUP BY 1",
        "INSERT INTO customers VALUES (1, 'ann'), (2, 'bob')",
        "INSERT INTO orders VALUES (1, 1, 120), (2, 1, 30), (3, 1, 500), (4, 2, 700)",
    ):
        session.run(f'sql "{statement}"')
    session.wait("records revenue", "700")
    yield
    session.read("sql 'SELECT * FROM large'", "700")
    session.read("sql 'SELECT * FROM revenue'", "620")
    # The view needs its stored rows to retract the maximum.
    session.change("sql 'DELETE FROM orders WHERE id = 3'; sql 'INSERT INTO orders VALUES (5, 2, 100)'")
    session.read("sql 'SELECT * FROM revenue'", "800")


@product("Watermarks, indexes and sinks of views", "0.2.0")
def views(session: Session) -> Iterator[None]:
    window = "FROM TUMBLE(taps, at, interval '1 minute') GROUP BY window_start, page EMIT ON WINDOW CLOSE"
    for statement in (
        "CREATE TABLE taps (page text, at timestamptz, WATERMARK FOR at AS at - interval '5 seconds')",
        f"CREATE MATERIALIZED VIEW minutes AS SELECT window_start, page, count(*) AS n {window}",
        "CREATE INDEX by_page ON minutes (page)",
        "INSERT INTO taps VALUES ('home', '2020-03-01 12:00:10'), ('cart', '2020-03-01 12:01:20')",
        f"CREATE SINK report FROM minutes WITH (url = '{DATABASE}/postgres')",
    ):
        session.run(f'sql "{statement}"')
    session.wait(f"psql -X {DATABASE}/postgres -c 'TABLE minutes'", "home")
    session.wait("http connect GET /connectors/REPORT/offsets", "kafka_offset")
    stop_connector(session, "REPORT")
    yield
    session.read("sql 'SELECT page, n FROM minutes'", "home")
    session.read("http connect GET /connectors/REPORT/config", "minutes", "connector.class topics")
    session.change("""sql "INSERT INTO taps VALUES ('cart', '2020-03-01 12:01:30'), ('home', '2020-03-01 12:03')\"""")
    session.read("""sql "SELECT page, n FROM minutes WHERE page = 'cart'\"""", "cart")


@product("ksqlDB queries")
def ksqldb(session: Session) -> Iterator[None]:
    insert = "INSERT INTO clicks (page, ms) VALUES"
    for statement in (
        "CREATE STREAM clicks (page STRING, ms INT) WITH (KAFKA_TOPIC='clicks', PARTITIONS=1, VALUE_FORMAT='JSON');",
        "CREATE STREAM slow AS SELECT * FROM clicks WHERE ms > 10;",
        "CREATE TABLE hits AS SELECT page, COUNT(*) AS n, SUM(ms) AS ms FROM clicks GROUP BY page;",
        f"{insert} ('home', 5); {insert} ('home', 20); {insert} ('cart', 40);",
    ):
        session.run(f'ksql "{statement}"')
    session.wait("records HITS", "40")
    session.wait("records SLOW", "40")
    yield
    session.read("ksql 'SELECT * FROM hits;'", "25")
    session.read("records SLOW", "40", RECORD)
    session.change(f"ksql \"{insert} ('home', 100);\"")
    session.read("ksql 'SELECT * FROM hits;'", "125")
    session.read("records SLOW", "100", NEW_RECORD)


@product("Queues")
def queues(session: Session) -> Iterator[None]:
    session.run("as admin queue create jobs --max-attempts 3 --order key --retention 36500d")
    session.run("as admin config set topic dlq.jobs retention.ms=-1")
    session.run("as admin record write jobs done; take jobs jobs")
    session.run("as admin record write jobs broken; take jobs jobs --reject")
    session.wait("records dlq.jobs", "broken")
    session.run("as admin record write jobs waiting")
    session.run("as admin queue create later --delay 36500d; as admin record write later someday")
    yield
    session.read("as admin queue show jobs --format json", '"depth":1', "name depth delayed dead_letters settings*")
    session.read("as admin queue show later --format json", '"delayed":1', "name depth delayed")
    session.change("take jobs jobs", "waiting")
    session.change("as admin queue redrive jobs --execute")
    session.change("take jobs jobs", "broken")


@product("Push subscriptions")
def push_subscriptions(session: Session) -> Iterator[None]:
    session.run("as admin config set broker all push.allowed.urls=http://hooks.test/")
    session.wait("as admin queue create hooks --push http://hooks.test/push --payload raw --authorization-file token")
    session.run("as admin record write hooks delivered")
    session.wait("cat received.txt", "delivered")
    session.wait("as admin queue show hooks --format json", '"depth":0')
    session.run("as admin queue push pause hooks")
    session.wait("as admin queue show hooks", "paused")
    session.run("as admin record write hooks waiting")
    yield
    session.read("as admin queue show hooks --format json", '"depth":1', "name depth push url")
    session.change("as admin queue push resume hooks")
    session.read("grep /push received.txt | sort -u", "waiting")


@product("AMQP")
def amqp(session: Session) -> Iterator[None]:
    with amqp_channel(session) as channel:
        channel.exchange_declare("shipping", "topic", durable=True)
        channel.queue_declare("labels", durable=True, arguments={"x-max-length": 100})
        channel.queue_bind("labels", "shipping", "eu.#")
        properties = pika.BasicProperties(content_type="text/plain", headers={"weight": 3}, delivery_mode=2)
        channel.basic_publish("shipping", "eu.de", b"acknowledged", properties)
        method, _, _ = next(channel.consume("labels"))
        channel.basic_ack(method.delivery_tag)
        channel.cancel()
        channel.basic_publish("shipping", "eu.pt", b"waiting", properties)
    policy = {"pattern": "^labels$", "definition": {"delivery-limit": 7}, "apply-to": "queues"}
    session.run(http("amqp", "PUT", "/api/policies/%2F/limit", policy))
    yield
    session.read("http amqp GET /api/queues/%2F/labels", '"messages":1', "name durable arguments* messages")
    session.read("http amqp GET /api/policies", "limit")
    session.read("http amqp GET /api/exchanges/%2F/shipping/bindings/source", "eu.#")
    get = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    keep = "payload routing_key exchange properties content_type headers*"
    session.change(http("amqp", "POST", "/api/queues/%2F/labels/get", get), "waiting", keep)
    message = {"routing_key": "eu.at", "payload": "new", "payload_encoding": "string", "properties": {}}
    session.change(http("amqp", "POST", "/api/exchanges/%2F/shipping/publish", message), "true")
    session.read("http amqp GET /api/queues/%2F/labels", '"messages":1', "messages")


@product("AMQP delays, and exchanges that a topic feeds")
def amqp_routes(session: Session) -> Iterator[None]:
    session.run("as admin topic create routes")
    with amqp_channel(session) as channel:
        channel.exchange_declare("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
        channel.exchange_declare("fed", "fanout", durable=True, arguments={"x-from-topic": "routes"})
        for queue, exchange in (("reminders", "later"), ("pickups", "fed")):
            channel.queue_declare(queue, durable=True)
            channel.queue_bind(queue, exchange)
        channel.basic_publish("later", "", b"tomorrow", pika.BasicProperties(headers={"x-delay": 86_400_000}))
    # The exchange begins at the topic's end, a moment later.
    session.wait("as admin record write routes before; sleep 2; records amqp.pickups", "before")
    yield
    session.read("records amqp.reminders | grep -ow tomorrow | sort -u", "tomorrow")
    session.change("as admin record write routes after")
    session.read("records amqp.pickups | grep -ow -e before -e after | sort -u", "after")


@product("Iceberg tables")
def iceberg_tables(session: Session) -> Iterator[None]:
    settings = "--set iceberg.enable=true --set iceberg.commit.interval.ms=1000 --set iceberg.value.format=json"
    session.run(f"as admin topic create events {settings}")
    session.run("""as admin record write events '{"page": "/", "ms": 12}' '{"page": "/cart", "ms": 40}'""")
    session.run(f"as admin topic create stock {COMPACT} {settings} --set iceberg.key.format=string")
    session.run("""as admin record write stock --key-until = 'fig={"left": 1}' 'tea={"left": 2}'""")
    for table in ("events", "stock"):
        session.wait(f"table_rows {table}", "2")
    yield
    for table in ("events", "stock"):
        keep = "metadata table-uuid schemas* partition-specs*"
        session.read(f"http iceberg GET /v1/namespaces/kafka/tables/{table}", "schemas", keep)
        session.read(f"table_rows {table}", "2")
    session.change("""as admin record write events '{"page": "/pay", "ms": 7}'""")
    session.read("table_rows events", "3")
    # The writer must find the row of a key in the old files, or it would add another.
    rows = """'fig={"left": 0}' 'nut={"left": 5}' 'oat={"left": 6}'"""
    session.change(f"as admin record write stock --key-until = {rows}")
    session.read("table_rows stock", "4")


@product("Mirror links", is_in_backups=False)
def mirror_links(session: Session) -> Iterator[None]:
    session.run("at_source topic create mirrored; at_source record write mirrored east west")
    session.run("as admin mirror create dr --from $(address PLAINTEXT source) --topics mirrored --schemas false")
    session.wait("records mirrored", "west")
    # The source gets another port at each start.
    session.run("as admin mirror pause dr")
    yield
    session.read("records mirrored", "west", RECORD)
    session.read("as admin mirror list --format json", "dr", "name phase source_cluster_id options* topics")
    session.change("at_source record write mirrored north")
    session.change("as admin mirror update dr --from $(address PLAINTEXT source); as admin mirror resume dr")
    session.read("records mirrored", "north", RECORD)


@product("Tenants")
def tenants(session: Session) -> Iterator[None]:
    session.run("as admin tenant create acme --partitions 50 --save acme.properties")
    session.wait("as acme topic create plain")
    session.run("as acme record write plain own")
    session.wait(f"LOGIN=$(login acme) {register('plain-value', '"long"')}")
    stream = "CREATE STREAM words (word STRING) WITH (KAFKA_TOPIC='plain', VALUE_FORMAT='KAFKA');"
    session.wait(f'LOGIN=$(login acme) ksql "{stream}"')
    yield
    session.read("as admin tenant list --format json", "acme", "tenant state settings")
    session.read("records plain acme", "own", RECORD)
    session.read("LOGIN=$(login acme) http schemas GET /subjects/plain-value/versions/1", "long")
    session.change("as acme record write plain more")
    session.read("LOGIN=$(login acme) ksql 'SELECT * FROM words;'", "more")


@product("Alerts")
def alerts(session: Session) -> Iterator[None]:
    receiver = {"channel": "webhook", "url": "http://hooks.test/alerts"}
    settings = {"lag_seconds": 120, "except_groups": ["batch-*"], "disk_percent": 0, "receivers": [receiver]}
    session.run(http("console", "PUT", "/api/alerts", settings))
    session.run(http("console", "PUT", "/api/assistants", {"may_change": True}))
    yield
    session.read("http console GET /api/alerts", "batch-", "settings*")
    session.change(http("console", "POST", "/api/alerts/test", {"id": 1, "channel": "webhook"}))
    session.read("grep -o '^[^ ]*/alerts' received.txt | sort -u", "alerts")


@product("Trash", "0.2.0", is_in_backups=False)
def trash(session: Session) -> Iterator[None]:
    session.run("as admin topic create deleted; as admin record write deleted gone")
    session.run("as admin topic create trimmed; as admin record write trimmed cut")
    session.run("tool console-consumer --topic deleted --group mourners --from-beginning --max-messages 1")
    session.run("as admin topic delete deleted; as admin topic trim trimmed --offset end --execute")
    yield
    session.read("as admin trash list --format json", "deleted", "name topic id")
    session.change("as admin trash restore deleted")
    session.read("records deleted", "gone", RECORD)
    session.read("offsets mourners", "deleted 0 1")
    session.change("restore_records trimmed")
    session.read("records trimmed", "cut", RECORD)


@product("Change history", "0.2.0", is_in_backups=False)
def change_history(session: Session) -> Iterator[None]:
    session.run("as admin topic create tuned --set segment.ms=1000000; as admin config set topic tuned segment.ms=5000")
    yield
    history = "as admin history tuned --format json"
    session.read(history, "5000", "id user time_ms changes*")
    session.change(f"as admin undo {json.loads(session.run(history))[0]['id']} --execute")
    session.read("tool configs --describe --topic tuned | grep -o '^ *segment.ms=[0-9]*'", "1000000")


@product("Renamed and repartitioned topics", "0.3.0")
def changed_topics(session: Session) -> Iterator[None]:
    session.run("as admin topic create misspelt; as admin record write misspelt kept")
    session.run("as admin topic rename misspelt renamed --execute")
    session.run("as admin topic create accounts; as admin record write accounts --key-until = a=1 b=2 c=3 d=4")
    session.run("as admin topic repartition accounts --partitions 2 --partitioner murmur2 --execute")
    yield
    session.read("records renamed", "kept", RECORD)
    session.read("records accounts", '"4"', RECORD)
    session.change("as admin record write accounts 5 --key a")
    session.read("records accounts", '"5"', f"partition {NEW_RECORD}")


@product("Cluster settings", "0.3.0")
def cluster_settings(session: Session) -> Iterator[None]:
    session.run("as admin config set cluster console.cluster.name=archive")
    yield
    session.read("as admin config show cluster | grep -o 'console.cluster.name *archive'", "archive")
