"""Orders: from PostgreSQL through CDC with Avro, to a join, a window and a second database.

Orders are inserted, updated and deleted. Each version has a value of the ledger as its `stamp`. Streams are compared
with the versions in the topic, and tables with the database.
"""

import functools
import io
import json
import time
from collections import Counter
from collections.abc import Iterable
from typing import Any

import fastavro

from harness.hosts import RUNNER
from harness.waiting import expect, succeed, until
from shop.ledger import WrongOutput, expect_rows, number_of
from shop.product import Product, Switch
from shop.relay import Relay
from shop.site import PARTITIONS, REGISTRY, VALUE, Site

ORDERS, CUSTOMERS = "shop.public.orders", "shop.public.customers"
NAMES = {f"c{number}": f"Customer {number} from Köln" for number in range(7)}
SNAPSHOT_ADVICE = "set snapshot.mode to when_needed"
COLUMNS = ("id", "stamp", "customer", "cents", "placed")
#: With this, a new snapshot also deletes the rows that are gone. `builds.PREVIOUS` does not have it.
CONVERGENCE = {"converge.enabled": "true"}


def avro(site: Site) -> dict[str, str]:
    return {
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": f"http://localhost:{REGISTRY}",
        "value.converter.basic.auth.credentials.source": "USER_INFO",
        "value.converter.basic.auth.user.info": str(site.logins["shop"]),
    }


def customer_of(stamp: str) -> str:
    return f"c{number_of(stamp) % len(NAMES)}"


def select(site: Site, query: str, database: str = "postgres") -> list[list[str]]:
    return [line.split("\t") for line in site.postgres.sql(database, query).splitlines()]


def expect_result(site: Site, query: str, rows: Iterable[Iterable[object]]) -> None:
    """Compares rows with PostgreSQL's result. The first column is the key."""
    found: dict[str, list[str]] = {}
    for key, *rest in (map(str, row) for row in rows):
        if key in found:
            raise WrongOutput(f"{key} has two rows: {found[key]} and {rest}")
        found[key] = rest
    expect_rows("compared with the database", found, {key: rest for key, *rest in select(site, query)})


def expect_orders(site: Site, rows: Iterable[Any]) -> None:
    expect_result(site, f"SELECT {', '.join(COLUMNS)} FROM orders", ([row[it] for it in COLUMNS] for row in rows))


class Cdc(Product):
    name = "CDC with Avro"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        #: The event time of the latest order, in ms. Orders are placed in order.
        self.clock = int(time.time() * 1000) - 48 * 3_600_000
        self.sql = functools.partial(site.postgres.sql, "postgres")
        self.sql(
            "CREATE TABLE customers (id text PRIMARY KEY, name text, region int);"
            "CREATE TABLE orders (id text PRIMARY KEY, stamp text, customer text, cents int, placed bigint);"
            "INSERT INTO customers VALUES " + ", ".join(f"('{key}', '{name}', 0)" for key, name in NAMES.items())
        )
        with site.ledger.writing("orders", 2 * PARTITIONS) as stamps:
            self.sql(self.insertion(stamps, 100))
        site.ledger.readers["orders"] = self.stamps
        for topic in (ORDERS, CUSTOMERS):
            site.create_topic(topic, "cleanup.policy=compact", "min.compaction.lag.ms=604800000")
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
        config |= {} if site.is_previous else CONVERGENCE
        succeed(lambda: site.connect("PUT", "cdc/config", config))
        succeed(self.check)

    def version(self, stamp: str, ms_later: int) -> str:
        self.clock += ms_later
        return f"'{stamp}', '{customer_of(stamp)}', {number_of(stamp) * 7919 % 10_000 + 1}, {self.clock}"

    def insertion(self, stamps: list[str], ms_apart: int) -> str:
        rows = (f"('order_{number_of(it)}', {self.version(it, ms_apart)})" for it in stamps)
        return f"INSERT INTO orders VALUES {', '.join(rows)};"

    def feed(self, count: int = 2 * PARTITIONS, ms_apart: int = 100) -> None:
        """Deletes an order, updates another, moves a customer and inserts orders, in one transaction."""
        with self.site.ledger.writing("orders", count) as (stamp, *stamps):
            any_order = f"id = (SELECT id FROM orders ORDER BY md5(id || '{stamp}') LIMIT 1)"
            self.sql(
                f"BEGIN; DELETE FROM orders WHERE {any_order};"
                f"UPDATE orders SET ({', '.join(COLUMNS[1:])}) = ({self.version(stamp, ms_apart)}) WHERE {any_order};"
                f"UPDATE customers SET region = (region + 1) % 3 WHERE id = '{customer_of(stamp)}';"
                f"{self.insertion(stamps, ms_apart)} COMMIT;"
            )

    def configure(self, settings: dict[str, str]) -> None:
        config = self.site.connect("GET", "cdc/config") | settings
        self.site.connect("PUT", "cdc/config", config)

    def advance_slot(self) -> None:
        """Places orders, and waits for the worker's next commit of offsets, after which the slot has passed them."""
        before = self.sql("SELECT pg_current_wal_lsn()").strip()
        self.feed()
        passed = f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn > '{before}'"
        until("the slot has advanced", lambda: self.sql(passed).strip(), 180)

    def expect_failure(self, cause: str) -> None:
        (task,) = self.site.connect("GET", "cdc/status")["tasks"]
        expect(task["state"] == "FAILED" and cause in task["trace"], f"the task is {task}")

    def repair(self, switch: Switch) -> None:
        if switch is Switch.WITH_LOSS and SNAPSHOT_ADVICE in str(self.site.connect("GET", "cdc/status")):
            self.configure({"snapshot.mode": "when_needed"})

    def changes(self, topic: str) -> list[tuple[bytes, Any]]:
        """Returns each key with its row, or with `None` for a delete."""

        @functools.cache
        def schema(header: bytes) -> Any:
            found = self.site.http(REGISTRY, "GET", f"/schemas/ids/{int.from_bytes(header[1:])}")
            return fastavro.parse_schema(json.loads(found["schema"]))

        return [
            (key, fastavro.schemaless_reader(io.BytesIO(value[5:]), schema(value[:5]), None) if value else None)
            for key, value in self.site.kafka().read(topic)
        ]

    def stamps(self) -> list[str]:
        return VALUE.findall(str(self.site.kafka().read(ORDERS)))

    def surviving(self) -> dict[str, list[str]]:
        """A new snapshot brings back only the latest version of each order."""
        return {"orders": self.stamps()}

    def check(self) -> None:
        changes = self.changes(ORDERS)
        self.site.ledger.check("orders", [row["stamp"] for _, row in changes if row])
        expect_orders(self.site, filter(None, dict(changes).values()))
        customers = filter(None, dict(self.changes(CUSTOMERS)).values())
        expect_result(self.site, "SELECT * FROM customers", (row.values() for row in customers))


class JdbcSink(Product):
    name = "JDBC sink"
    #: How many deleted orders the target has kept, because the recovered cluster never had them.
    orphans = 0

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
            "pk.mode": "record_key",
            "delete.enabled": "true",
            "pk.fields": "id",
            "auto.create": "true",
            "auto.evolve": "true",
        }
        succeed(lambda: site.connect("PUT", "reports/config", config))

    def check(self) -> None:
        query = f"SELECT {', '.join(COLUMNS)} FROM orders"
        rows = select(self.site, query, "reports")
        # If a recovery has lost both the insert and the delete of an order, no snapshot knows its key.
        if orphans := {row[0] for row in rows} - {row[0] for row in select(self.site, query)}:
            orphans -= {key.decode() for key, _ in self.site.kafka().read(ORDERS)}
        expect_result(self.site, query, (row for row in rows if row[0] not in orphans))
        self.orphans = len(orphans)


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
            "SELECT o.customer, o.stamp, c.name FROM orders o LEFT JOIN customers c ON o.customer = c.k;"
        )

    def check(self) -> None:
        rows = [json.loads(value) for value in self.site.kafka().values("invoices") if value]
        self.site.ledger.check("orders", [row["STAMP"] for row in rows])
        wrong = [row for row in rows if row["NAME"] != NAMES[customer_of(row["STAMP"])]]
        expect(not wrong, f"{len(wrong)} of {len(rows)} orders lack their customer's name, such as {wrong[:2]}")


class SqlWindow(Product):
    """Collects the orders of each customer and minute. At least once into a set, and exactly once into a list."""

    name = "SQL window"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        site.sql(f"CREATE STREAM placed WITH (KAFKA_TOPIC='{ORDERS}', VALUE_FORMAT='AVRO', TIMESTAMP='placed');")
        self.create("baskets", "COLLECT_SET", exactly_once=False)
        self.has_list = not site.is_previous
        if self.has_list:
            self.create("basket_lists", "COLLECT_LIST", exactly_once=True)

    def create(self, table: str, function: str, *, exactly_once: bool) -> None:
        self.site.sql(
            f"CREATE TABLE {table} WITH (KAFKA_TOPIC='{table}', VALUE_FORMAT='JSON') AS "
            f"SELECT customer, {function}(stamp) AS stamps FROM placed "
            "WINDOW TUMBLING (SIZE 1 MINUTE, RETENTION 7 DAYS, GRACE PERIOD 10 MINUTES) GROUP BY customer;",
            exactly_once=exactly_once,
        )

    def collected(self, table: str) -> list[str]:
        latest = dict(self.site.kafka().read(table))
        return [order for basket in latest.values() for order in VALUE.findall(basket.decode())]

    def check(self) -> None:
        ledger = self.site.ledger
        ledger.check("orders", self.collected("baskets"), once=True)
        if self.has_list:
            orders = self.collected("basket_lists")
            ledger.check("orders", orders)
            # The connector may repeat an order in the input.
            surplus = Counter(orders) - Counter(ledger.readers["orders"]())
            repeated = sorted(surplus.keys() - ledger.deleted["orders"])
            expect(not repeated, f"{len(repeated)} orders are collected more often than written: {repeated[:3]}")


class SqlView(Product):
    """A materialized view in standard SQL over the two topics, which are not declared for it."""

    name = "Materialized view"
    is_in_previous_release = False

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.amount = "o.cents"
        self.create()

    def query(self, orders: str, customers: str) -> str:
        return (
            f"SELECT c.region, max(c.name) AS name, count(*) AS n, sum({self.amount}) AS total "
            f"FROM {orders} o JOIN {customers} c ON o.customer = c.id GROUP BY c.region;"
        )

    def create(self) -> None:
        query = self.query(f'"{ORDERS}"', f'"{CUSTOMERS}"')
        self.site.standard_sql(f"CREATE MATERIALIZED VIEW buyers WITH (topic = 'buyers', format = 'json') AS {query}")

    def redefine(self) -> None:
        self.site.standard_sql("DROP MATERIALIZED VIEW buyers;")
        self.amount += " + 1"
        succeed(self.create)

    def check(self) -> None:
        header, *rest = self.site.standard_sql("SELECT * FROM buyers;", "/query")
        query = self.query("orders", "customers")
        expect("warnings" not in header["header"] and "finalMessage" in rest[-1], f"{header} {rest[-1]}")
        expect_result(self.site, query, (element["row"]["columns"] for element in rest[:-1]))
        published = filter(None, dict(self.site.kafka().read("buyers")).values())
        expect_result(self.site, query, (json.loads(row).values() for row in published))
