"""A connection test shows the first rows as the connector would write them, and leaves nothing behind."""

from contextlib import ExitStack
from pathlib import Path

import pymongo
import pytest

from harness.databases import REQUIREMENTS, Mongo, start_source
from harness.servers import started
from harness.waiting import until
from harness.worker import Settings, Worker, start_broker

ROWS = ("CREATE TABLE a_empty (id int PRIMARY KEY); CREATE TABLE orders (id int PRIMARY KEY, item varchar(20));"
        "INSERT INTO orders VALUES (1, 'tea'), (2, 'milk'), (3, 'salt'), (4, NULL)")
ITEMS = ["tea", "milk", "salt"]
KINDS = [pytest.param(kind, marks=pytest.mark.requires(*REQUIREMENTS[kind]))
         for kind in ("postgres", "mariadb", "mysql")]


class ReplicaSet(Mongo):
    def command(self) -> list[object]:
        return [*super().command(), "--replSet", "rs"]


@pytest.fixture
def worker(directory: Path, stack: ExitStack) -> Worker:
    return started(stack, Worker(directory / "worker", start_broker(stack, directory).bootstrap))


def assert_samples(worker: Worker, config: Settings) -> None:
    report = worker.request("PUT", f"/connector-plugins/{config['connector.class']}/config/test", config)
    values = [sample["value"] for sample in report["samples"]]
    assert report["passed"] and len(values) == 3, report
    assert all(item in value for item, value in zip(ITEMS, values, strict=True)), report


@pytest.mark.parametrize("kind", KINDS)
def test_tables(worker: Worker, directory: Path, stack: ExitStack, kind: str) -> None:
    database = start_source(stack, directory, kind)
    database.query(ROWS)
    login = "postgres?user=postgres" if kind == "postgres" else "shop?user=cdc&password=cdc"
    url = f"jdbc:{kind.replace('postgres', 'postgresql')}://{database.address}:{database.port}/{login}"
    jdbc = {"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "connection.url": url,
            "topic.prefix": "rows-"}
    assert_samples(worker, database.connector("samples", worker.bootstrap))
    assert_samples(worker, {**jdbc, "mode": "bulk"})
    assert_samples(worker, {**jdbc, "mode": "incrementing", "incrementing.column.name": "id"})
    if kind == "postgres":
        left = database.query("SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication")
        assert left == ""


@pytest.mark.requires(*REQUIREMENTS["mongodb"])
def test_documents(worker: Worker, directory: Path, stack: ExitStack) -> None:
    server = started(stack, ReplicaSet(directory / "mongodb"))
    host = f"{server.address}:{server.port}"
    client = stack.enter_context(pymongo.MongoClient(host, directConnection=True))
    client.admin.command("replSetInitiate", {"_id": "rs", "members": [{"_id": 0, "host": host}]})
    until("MongoDB has a primary", lambda: client.admin.command("hello")["isWritablePrimary"])
    client.shop.orders.insert_many([{"_id": number, "item": item} for number, item in enumerate([*ITEMS, None])])
    config = {"connector.class": "com.mongodb.kafka.connect.MongoSourceConnector", "database": "shop",
              "connection.uri": f"mongodb://{host}"}
    assert_samples(worker, config)
    assert_samples(worker, {**config, "startup.mode": "copy_existing", "publish.full.document.only": "true"})
