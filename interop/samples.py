"""What the test of a connection shows of real databases: the first rows as the connector would write them, and nothing is left behind.

samples.py [postgres|mariadb|mysql|mongodb ...]"""

import importlib.util
import json
import os
import pathlib
import subprocess
import sys

import cdc
from harness import nodes

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "sinks"))
import look  # noqa: E402
import servers  # noqa: E402
import sources  # noqa: E402

ROWS = "CREATE TABLE {0}a_empty (id int PRIMARY KEY); CREATE TABLE {0}orders (id int PRIMARY KEY, item varchar(20)); " \
       "INSERT INTO {0}orders VALUES (1, 'tea'), (2, 'milk'), (3, 'salt'), (4, NULL)"
ITEMS = ["tea", "milk", "salt"]


def of_tables(name, folder, bootstrap):
    """A database that Debezium's settings and those of JDBC reach."""
    database = cdc.databases.KINDS[name](folder / "database", nodes.free_port())
    database.start()
    database.query(ROWS.format(f"{database.schema}."))
    url = f"postgresql://127.0.0.1:{database.port}/postgres?user=postgres" if name == "postgres" else \
        f"{name}://127.0.0.1:{database.port}/shop?user=cdc&password=cdc"
    rows = {"connector.class": sources.JDBC, "connection.url": f"jdbc:{url}", "topic.prefix": "rows-"}
    modes = {"bulk": {"mode": "bulk"}, "incrementing": {"mode": "incrementing", "incrementing.column.name": "id"}}
    return database, {"changes": database.connector("samples", bootstrap), **{mode: {**rows, **more} for mode, more in modes.items()}}


def of_documents(_, folder, __):
    server = sources.ReplicaSet(folder / "database").start()
    orders = look.mongo(server, "shop")["orders"]
    orders.insert_many([{"_id": n, "item": item} for n, item in enumerate([*ITEMS, None])])
    settings = {"connector.class": sources.MONGO, "connection.uri": f"mongodb://127.0.0.1:{server.port}", "database": "shop"}
    return server, {"changes": settings, "copies": {**settings, "startup.mode": "copy_existing", "publish.full.document.only": "true"}}


def left_behind(name, database):
    """What a connector makes in PostgreSQL when it starts."""
    if name != "postgres":
        return ""
    query = "SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication"
    return subprocess.check_output(["psql", "-h", "127.0.0.1", "-p", str(database.port), "-U", "postgres", "-Atc", query], text=True)


def run(name):
    folder = nodes.fresh(cdc.FOLDER / "run" / f"samples-{name}")
    folder.mkdir(parents=True)
    ottla, worker, database, failed = nodes.Ottla(folder / "broker", {"num.partitions": 1}), None, None, 0
    try:
        ottla.start()
        database, connectors = (of_documents if name == "mongodb" else of_tables)(name, folder, ottla.bootstrap)
        ottla.wait_ready()
        file = {"connector.class": "FileStreamSource", "file": "/dev/null", "topic": "none"}
        worker = cdc.Worker("worker", folder, ottla.bootstrap, [nodes.Ottla.binary(), "connect-standalone"], file).start()
        worker.wait_running()
        for kind, settings in connectors.items():
            report = worker.ask("PUT", f"/connector-plugins/{settings['connector.class']}/config/test", settings)
            values = [sample["value"] for sample in report["samples"]]
            is_right = report["passed"] and len(values) == 3 and all(item in value for item, value in zip(ITEMS, values))
            print(f"{name}, {kind}: {'three records' if is_right else json.dumps(report, indent=1)}")
            failed += not is_right
        left = left_behind(name, database)
        if left:
            print(f"{name}: the tests have left {left}")
        return failed + bool(left)
    finally:
        for part in [worker, database, ottla]:
            if part:
                part.stop()


if __name__ == "__main__":
    if not importlib.util.find_spec("pymongo"):
        python = str(servers.packages())
        os.execv(python, [python, *sys.argv])
    sys.exit(min(sum(run(name) for name in sys.argv[1:] or ["postgres", "mariadb", "mongodb"]), 1))
