"""A node with default settings is killed under load. Each source, and a query, has every record once."""

import re
import threading
from collections import Counter
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from workers import kcat

from harness.databases import start_source
from harness.nodes import free_port
from harness.waiting import until
from harness.worker import ConnectApi, start_broker

KILLS = 3
STEP = 20
SPOOL = "com.github.jcustenborder.kafka.connect.spooldir.SpoolDirCsvSourceConnector"
TOPICS = ("file", "spool", "jdbc-items", "pg.public.items", "maria.shop.items", "COPIED")


class Inputs:
    """Writes the same items to a file, a spool directory, PostgreSQL and MariaDB."""

    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.directory, self.count = directory, 0
        self.postgres = start_source(stack, directory, "postgres")
        self.mariadb = start_source(stack, directory, "mariadb")
        for database in (self.postgres, self.mariadb):
            database.query("CREATE TABLE items (id INT PRIMARY KEY, name VARCHAR(20))")
        for name in ("in", "done", "bad"):
            (directory / name).mkdir()
        self.is_over = threading.Event()
        self.write()

    def write(self) -> None:
        numbers = range(self.count, self.count + STEP)
        lines = "".join(f"item-{number}\n" for number in numbers)
        with (self.directory / "lines").open("a") as file:
            file.write(lines)
        (self.directory / "next").write_text("name\n" + lines)
        (self.directory / "next").rename(self.directory / "in" / f"{self.count:08}.csv")
        rows = ",".join(f"({number}, 'item-{number}')" for number in numbers)
        for database in (self.postgres, self.mariadb):
            database.query(f"INSERT INTO items VALUES {rows}")
        self.count += STEP

    def run(self) -> None:
        while not self.is_over.wait(0.05):
            self.write()

    def connectors(self, bootstrap: str) -> dict[str, dict[str, str]]:
        directory, postgres = self.directory, self.postgres
        return {
            "file": {"connector.class": "FileStreamSource", "file": str(directory / "lines"), "topic": "file",
                     "value.converter": "StringConverter"},
            "spool": {"connector.class": SPOOL, "topic": "spool", "input.path": str(directory / "in"),
                      "finished.path": str(directory / "done"), "error.path": str(directory / "bad"),
                      "input.file.pattern": r".*\.csv", "csv.first.row.as.header": "true"},
            "jdbc": {"connector.class": "JdbcSourceConnector", "connection.user": "postgres",
                     "connection.url": f"jdbc:postgresql://{postgres.address}:{postgres.port}/postgres",
                     "table.whitelist": "items", "mode": "incrementing", "incrementing.column.name": "id",
                     "topic.prefix": "jdbc-"},
            "pg": postgres.connector("pg", bootstrap),
            "maria": self.mariadb.connector("maria", bootstrap),
        }


def items(bootstrap: str, topic: str, *options: str) -> Counter[int]:
    return Counter(int(number) for number in re.findall(r"item-(\d+)", kcat(bootstrap, topic, *options)))


def has_item(bootstrap: str, topic: str, number: int) -> bool:
    # Under load, kcat may never see the end of the topic.
    return number in items(bootstrap, topic, "-c", str(number + 2 * STEP))


def run(directory: Path, stack: ExitStack) -> None:
    inputs = Inputs(directory, stack)
    connect, sql = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    node = start_broker(stack, directory, {"connect.listeners": connect, "ksql.listeners": sql})
    api = ConnectApi(connect, node.bootstrap)

    def wait_for(number: int, topics: tuple[str, ...] = TOPICS) -> None:
        for topic in topics:
            until(f"{topic} has item {number}, see {node.log}", partial(has_item, node.bootstrap, topic, number), 180)

    until("Kafka Connect is ready", api.is_ready)
    for name, config in inputs.connectors(node.bootstrap).items():
        api.create(name, config)
    # An interrupted snapshot writes rows again, so the kills come after it.
    wait_for(STEP - 1, TOPICS[:-1])
    statements = (
        "CREATE STREAM lines (line STRING) WITH (KAFKA_TOPIC='file', VALUE_FORMAT='KAFKA');"
        "CREATE STREAM copied AS SELECT * FROM lines;"
    )
    request = {"ksql": statements, "streamsProperties": {"auto.offset.reset": "earliest"}}
    ConnectApi(sql, node.bootstrap).request("POST", "/ksql", request)
    load = threading.Thread(target=inputs.run)
    load.start()
    try:
        for _ in range(KILLS):
            wait_for(inputs.count + STEP)
            node.stop(kill=True)
            node.start().wait_ready()
    finally:
        inputs.is_over.set()
        load.join()
    wait_for(inputs.count - 1)
    found = {topic: items(node.bootstrap, topic) for topic in TOPICS}
    counts = {topic: (found[topic].total(), len(found[topic])) for topic in TOPICS}
    assert counts == dict.fromkeys(TOPICS, (inputs.count, inputs.count)), counts
