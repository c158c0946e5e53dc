"""The CDC source reads a snapshot and later changes, and the JDBC sink writes them to a second database."""

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.databases import REQUIREMENTS, start_binlog_source
from harness.eventually import eventually
from harness.nodes import Ottla
from harness.servers import Postgres, output, started
from harness.worker import ConnectApi, Settings, start_built_in


def replicate_table(
    connect: ConnectApi, sql: Callable[[str, str], str], source: Settings, topic: str, sink: Settings
) -> None:
    """Copies the table `orders` from the database `shop` to `replica`. `sql` takes a database and a statement."""

    def copied() -> list[str]:
        return sql("replica", "SELECT id, city, total FROM orders ORDER BY id").splitlines()

    sql("shop", "CREATE TABLE orders (id int PRIMARY KEY, city varchar(40), total numeric(9,2))")
    sql("shop", "INSERT INTO orders VALUES (1, 'Köln', 10.50), (2, 'Kraków', 20)")
    # If the topic exists, the sink does not have to wait for a metadata refresh.
    output(Ottla.binary(), "kafka-topics", "--bootstrap-server", connect.bootstrap, "--create", "--topic", topic)
    connect.create("source", source)
    connect.create("sink", {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": topic,
        "collection.name.format": "orders", "insert.mode": "upsert", "primary.key.mode": "record_key",
        "delete.enabled": "true", "schema.evolution": "basic", **sink,
    })
    eventually("the snapshot is copied", copied, ["1\tKöln\t10.50", "2\tKraków\t20.00"])
    sql("shop", "INSERT INTO orders VALUES (3, '東京', -0.01)")
    sql("shop", "UPDATE orders SET total = 12 WHERE id = 1")
    sql("shop", "DELETE FROM orders WHERE id = 2")
    eventually("an insert, an update and a delete are copied", copied, ["1\tKöln\t12.00", "3\t東京\t-0.01"])


@pytest.mark.requires("PostgreSQL")
def test_postgres(directory: Path, stack: ExitStack) -> None:
    server = started(stack, Postgres(directory / "postgres"))
    for name in ("shop", "replica"):
        server.sql("postgres", f"CREATE DATABASE {name}")
    source = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "cdc",
        "database.hostname": server.address, "database.port": server.port, "database.dbname": "shop",
        "database.user": "postgres", "database.password": "unused",
    }
    sink = {"connection.url": f"jdbc:postgresql://{server.address}:{server.port}/replica",
            "connection.username": "postgres", "connection.password": "unused"}
    replicate_table(start_built_in(stack, directory), server.sql, source, "cdc.public.orders", sink)


@pytest.mark.requires(*REQUIREMENTS["mariadb"])
def test_mariadb(directory: Path, stack: ExitStack) -> None:
    server = start_binlog_source(stack, directory, "mariadb")
    server.query("ALTER DATABASE shop CHARACTER SET utf8mb4; CREATE DATABASE replica CHARACTER SET utf8mb4")
    connect = start_built_in(stack, directory)
    sink = {"connection.url": f"jdbc:mariadb://{server.address}:{server.port}/replica",
            "connection.username": "cdc", "connection.password": "cdc"}
    replicate_table(connect, server.sql, server.connector("cdc", connect.bootstrap), "cdc.shop.orders", sink)
