"""A Kafka Connect worker with a rules file, a PostgreSQL source and a file sink, for test_jmx_exporter.py."""

import re
from contextlib import ExitStack
from pathlib import Path

from jmx_exporter import RELEASES

from harness import jars
from harness.databases import PostgresSource
from harness.nodes import free_port
from harness.servers import started
from harness.worker import Worker, start_broker


class Pipeline:
    """Has copied a snapshot of three rows, and then one insert. `metrics` is the address to scrape."""

    def __init__(self, stack: ExitStack, folder: Path, kind: str, rules: str, major: int) -> None:
        file, copy = folder / f"{kind}.yml", folder / f"{kind}.txt"
        file.write_text(re.sub(r"(?m)^startDelaySeconds:.*", "", rules))
        self.database = started(stack, PostgresSource(folder / f"{kind}-postgres"))
        self.database.query("CREATE TABLE orders (id serial PRIMARY KEY)")
        for _ in range(3):
            self.insert()
        (folder / kind).mkdir()
        worker = Worker(folder / kind / "worker", start_broker(stack, folder / kind).bootstrap, kind=kind, group="g")
        if kind == "apache":
            self.metrics = f"127.0.0.1:{free_port()}"
            agent = next(jars.single(f"io.prometheus.jmx:jmx_prometheus_javaagent:{RELEASES[major]}").glob("*.jar"))
            worker.jvm += f" -javaagent:{agent}={self.metrics}:{file}"
            worker.plugins = [jars.debezium("postgres")]
        else:
            self.metrics = f"{worker.address}:{worker.port}"
            worker.settings = {"metrics.jmx.exporter.config": file, "metrics.jmx.exporter.version": major}
        started(stack, worker)
        # Apache Kafka's worker may take a minute to shut down.
        stack.callback(worker.kill)
        worker.create("shop", self.database.connector("shop", worker.bootstrap))
        worker.wait_running("shop")
        worker.create("copy", {"connector.class": "FileStreamSink", "topics": "shop.public.orders", "file": copy})
        worker.wait(lambda: copy.exists() and copy.read_text().count("\n") >= 3)
        self.insert()
        worker.wait(lambda: copy.read_text().count("\n") >= 4)

    def insert(self) -> None:
        self.database.query("INSERT INTO orders DEFAULT VALUES")
