"""Orders: from PostgreSQL through CDC with Avro, to a join, a window and a second database."""

import functools
import io
import json
import time
from typing import Any

import fastavro

from harness.hosts import RUNNER
from harness.waiting import expect, succeed, until
from shop.product import Product
from shop.relay import Relay
from shop.site import CONNECT, PARTITIONS, REGISTRY, SQL, VALUE, Site

ORDERS, CUSTOMERS = "shop.public.orders", "shop.public.customers"
NAMES = {f"c{number}": f"Customer {number} from Köln" for number in range(7)}


def avro(site: Site) -> dict[str, str]:
    return {
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": f"http://localhost:{REGISTRY}",
        "value.converter.basic.auth.credentials.source": "USER_INFO",
        "value.converter.basic.auth.user.info": str(site.logins["shop"]),
    }


def customer_of(order: str) -> str:
    return f"c{int(order.removeprefix('value_')) % len(NAMES)}"


class Cdc(Product):
    name = "CDC with Avro"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        #: The event time of the latest order, in ms. Orders are placed in order.
        self.clock = int(time.time() * 1000) - 48 * 3_600_000
        self.sql = functools.partial(site.postgres.sql, "postgres")
        self.sql("CREATE TABLE customers (id text PRIMARY KEY, name text)")
        self.sql("CREATE TABLE orders (id text PRIMARY KEY, customer text, placed bigint)")
        self.sql("INSERT INTO customers VALUES " + ", ".join(f"('{key}', '{name}')" for key, name in NAMES.items()))
        self.feed()
        for topic in (ORDERS, CUSTOMERS):
            site.create_topic(topic)
        config = avro(site) | {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": RUNNER,
            "database.port": str(site.postgres.port),
            "database.dbname": "postgres",
            "database.user": "postgres",
            "database.password": "unused",
            "topic.prefix": "shop",
            "transforms": "row,key",
            "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
            "transforms.key.type": "org.apache.kafka.connect.transforms.ExtractField$Key",
            "transforms.key.field": "id",
        }
        succeed(lambda: site.http(CONNECT, "PUT", "/connectors/cdc/config", config))
        succeed(self.check)

    def feed(self, count: int = 2 * PARTITIONS, ms_apart: int = 100) -> None:
        with self.site.ledger.writing("orders", count) as orders:
            rows = [f"('{it}', '{customer_of(it)}', {self.clock + n * ms_apart})" for n, it in enumerate(orders)]
            self.clock += count * ms_apart
            self.sql(f"INSERT INTO orders VALUES {', '.join(rows)}")

    def configure(self, settings: dict[str, str]) -> None:
        config = self.site.http(CONNECT, "GET", "/connectors/cdc/config") | settings
        self.site.http(CONNECT, "PUT", "/connectors/cdc/config", config)

    def advance_slot(self) -> None:
        """Places orders, and waits for the worker's next commit of offsets, after which the slot has passed them."""
        before = self.sql("SELECT pg_current_wal_lsn()").strip()
        self.feed()
        passed = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '{before}'"
        until("the slot has advanced", lambda: self.sql(passed).strip(), 180)

    def expect_failure(self, cause: str) -> None:
        (task,) = self.site.http(CONNECT, "GET", "/connectors/cdc/status")["tasks"]
        expect(task["state"] == "FAILED" and cause in task["trace"], f"the task is {task}")

    def rows(self, topic: str) -> list[Any]:
        @functools.cache
        def schema(header: bytes) -> Any:
            found = self.site.http(REGISTRY, "GET", f"/schemas/ids/{int.from_bytes(header[1:])}")
            return fastavro.parse_schema(json.loads(found["schema"]))

        values = [value for _, value in self.site.kafka().read(topic)]
        return [fastavro.schemaless_reader(io.BytesIO(value[5:]), schema(value[:5]), None) for value in values]

    def check(self) -> None:
        expect({row["id"]: row["name"] for row in self.rows(CUSTOMERS)} == NAMES, "the customers differ")
        rows = self.rows(ORDERS)
        self.site.ledger.check("orders", [row["id"] for row in rows])
        expect(all(row["customer"] == customer_of(row["id"]) for row in rows), "an order has another customer")


class JdbcSink(Product):
    name = "JDBC sink"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        site.postgres.sql("postgres", "CREATE DATABASE reports")
        self.relay = Relay(site, site.postgres.port)
        config = avro(site) | {
            "connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector",
            "topics": ORDERS,
            "tasks.max": str(PARTITIONS),
            "connection.url": f"jdbc:postgresql://{self.relay.address}/reports",
            "connection.user": "postgres",
            "connection.password": "unused",
            "table.name.format": "orders",
            "insert.mode": "upsert",
            "pk.mode": "record_value",
            "pk.fields": "id",
            "auto.create": "true",
            "auto.evolve": "true",
        }
        succeed(lambda: site.http(CONNECT, "PUT", "/connectors/reports/config", config))

    def check(self) -> None:
        lines = self.site.postgres.sql("reports", "SELECT id, customer FROM orders").splitlines()
        rows = [line.split("\t") for line in lines]
        self.site.ledger.check("orders", [order for order, _ in rows], once=True)
        expect(all(customer == customer_of(order) for order, customer in rows), "an order has another customer")


class SqlJoin(Product):
    name = "SQL join"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        formats = "KEY_FORMAT='KAFKA', VALUE_FORMAT='AVRO'"
        succeed(lambda: site.sql("SHOW STREAMS;"))
        site.sql(f"CREATE STREAM orders WITH (KAFKA_TOPIC='{ORDERS}', {formats});")
        site.sql(f"CREATE TABLE customers (k STRING PRIMARY KEY) WITH (KAFKA_TOPIC='{CUSTOMERS}', {formats});")
        site.sql(
            "CREATE STREAM invoices WITH (KAFKA_TOPIC='invoices', VALUE_FORMAT='JSON') AS "
            "SELECT o.customer, o.id AS id, c.name FROM orders o LEFT JOIN customers c ON o.customer = c.k;"
        )

    def check(self) -> None:
        rows = [json.loads(value) for value in self.site.kafka().values("invoices")]
        self.site.ledger.check("orders", [row["ID"] for row in rows])
        wrong = [row for row in rows if row["NAME"] != NAMES[customer_of(row["ID"])]]
        expect(not wrong, f"{len(wrong)} of {len(rows)} orders lack their customer's name, such as {wrong[:2]}")


class SqlWindow(Product):
    """Collects the orders of each customer and minute. A set gives the same result if an order is repeated."""

    name = "SQL window"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        site.sql(f"CREATE STREAM placed WITH (KAFKA_TOPIC='{ORDERS}', VALUE_FORMAT='AVRO', TIMESTAMP='placed');")
        site.sql(
            "CREATE TABLE baskets WITH (KAFKA_TOPIC='baskets', VALUE_FORMAT='JSON') AS "
            "SELECT customer, COLLECT_SET(id) AS ids FROM placed "
            "WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 7 DAYS, GRACE PERIOD 10 MINUTES) GROUP BY customer;"
        )

    def check(self) -> None:
        latest = dict(self.site.kafka().read("baskets"))
        orders = [order for basket in latest.values() for order in VALUE.findall(basket.decode())]
        self.site.ledger.check("orders", orders, once=True)


class SqlView(Product):
    """A materialized view in standard SQL over the two topics, which are not declared for it."""

    name = "Materialized view"
    is_in_previous_release = False

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        site.sql(
            "CREATE MATERIALIZED VIEW buyers WITH (topic = 'buyers', format = 'json') AS "
            f"SELECT o.id, max(c.name) AS name FROM `{ORDERS}` o JOIN `{CUSTOMERS}` c ON o.customer = c.id "
            "GROUP BY o.id;"
        )

    def check(self) -> None:
        header, *rest = self.site.http(SQL, "POST", "/query", {"ksql": "SELECT id, name FROM buyers;"})
        expect("warnings" not in header["header"] and "finalMessage" in rest[-1], f"{header} {rest[-1]}")
        rows = [element["row"]["columns"] for element in rest[:-1]]
        self.site.ledger.check("orders", [order for order, _ in rows], once=True)
        expect(all(name == NAMES[customer_of(order)] for order, name in rows), "an order has another customer")
        self.site.ledger.check("orders", VALUE.findall(" ".join(self.site.kafka().values("buyers"))))
