"""Nodes with all services, little memory and few file descriptors, beside steady traffic."""

import contextlib
import functools
import hashlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg
import steady
from confluent_kafka import Producer

from harness import cgroups, nodes
from harness.local_cluster import LocalCluster, OttlaBuild, Settings, retry
from harness.waiting import TIMEOUT_SECONDS, expect, until

SCALE = float(os.environ.get("BUDGET_SCALE", "0.1"))
DESCRIPTORS = 1024
#: The topic that the services read. Its records have 1 kB.
EVENTS = "events"
#: The prefix of the topics that the nodes back up.
BACKED_UP = "saved"


def size(full: int, least: int) -> int:
    """`least` is still more than a node of 512 MiB could hold."""
    return max(least, int(full * SCALE))


def event(number: int) -> dict[str, Any]:
    """The first thousand share one value of `hot`."""
    body = hashlib.shake_128(str(number).encode()).hexdigest(490)
    return {"id": number, "hot": number if number >= 1000 else 0, "body": body}


class LimitedNode(OttlaBuild):
    group: Path

    def __init__(self, folder: Path, settings: Settings) -> None:
        self.ports = {name: nodes.free_port() for name in (*nodes.SERVICES, "amqp", "postgres")}
        listeners = {f"{name}.listeners": self.url(name) for name in nodes.SERVICES}
        listeners["amqp.listeners"] = f"amqp://127.0.0.1:{self.ports['amqp']}"
        listeners["sql.postgres.listener"] = f"127.0.0.1:{self.ports['postgres']}"
        super().__init__(folder, {**settings, **listeners})

    def url(self, service: str) -> str:
        return f"http://127.0.0.1:{self.ports[service]}"

    def command(self) -> list[str]:
        # The node reads its limits when it starts.
        script = f'echo $$ > "$0/cgroup.procs" && ulimit -n {DESCRIPTORS} && exec "$@"'
        return ["sh", "-c", script, str(self.group), *super().command()]

    def anonymous_mib(self) -> float:
        """0 if the process has ended."""
        with contextlib.suppress(OSError):
            for line in Path(f"/proc/{self.process.pid}/status").read_text().splitlines():
                if line.startswith("RssAnon:"):
                    return int(line.split()[1]) / 1024
        return 0


class Rig:
    def __init__(self, stack: contextlib.ExitStack, folder: Path, count: int, memory_mib: int) -> None:
        self.folder = folder
        self.backups = f"file://{folder}/backups"
        settings: Settings = {
            "iceberg.warehouse.url": f"file://{folder}/warehouse",
            "backup.url": self.backups, "backup.topics": f"{BACKED_UP}*", "backup.without.secrets": "true",
            # Left to their defaults, which follow the number of brokers.
            "offsets.topic.replication.factor": "", "transaction.state.log.replication.factor": "",
            "transaction.state.log.min.isr": "",
        }
        self.cluster = LocalCluster(LimitedNode, folder, count, settings)
        for node in self.cluster.nodes:
            node.group = stack.enter_context(cgroups.memory_limited(memory_mib << 20))
        stack.enter_context(self.cluster)
        #: The node that gets all requests.
        self.node = self.cluster.nodes[0]
        self.numbers = itertools.count()
        self.event_count = size(100_000, 30_000)
        self.create_topic(EVENTS, 6)
        self.write_events(EVENTS)
        self.peak_mib = 0.0
        self.watch_memory(stack)
        # Segments roll all the time, which opens files.
        self.create_topic("steady", steady.PARTITIONS, "segment.ms=1000")
        command = [sys.executable, steady.__file__, self.cluster.bootstrap, "steady"]
        self.traffic = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self.traffic.wait)
        stack.callback(self.traffic.kill)
        retry("the SQL server is ready", self.is_sql_ready)
        self.check()
        time.sleep(3)
        self.usual_p99_ms = self.check()

    def name(self, prefix: str) -> str:
        """A name that no earlier case has used."""
        return f"{prefix}_{next(self.numbers)}"

    def create_topic(self, topic: str, partitions: int, *settings: str) -> None:
        options = [word for setting in settings for word in ("--set", setting)]
        self.cluster.ottla("topic", "create", topic, "--partitions", partitions, *options)

    @functools.cached_property
    def events(self) -> list[dict[str, Any]]:
        return [event(number) for number in range(self.event_count)]

    def write_events(self, topic: str) -> None:
        producer = Producer({"bootstrap.servers": self.cluster.bootstrap, "enable.idempotence": True,
                             "queue.buffering.max.messages": 0})
        for record in self.events:
            producer.produce(topic, json.dumps(record).encode(), str(record["id"]).encode())
        expect(producer.flush(TIMEOUT_SECONDS) == 0, "the events were not written")

    def sql(self) -> psycopg.Connection[tuple[Any, ...]]:
        return psycopg.connect(host="127.0.0.1", port=self.node.ports["postgres"], user="ottla", dbname="ottla",
                               autocommit=True, connect_timeout=TIMEOUT_SECONDS)

    def is_sql_ready(self) -> bool:
        with contextlib.suppress(psycopg.Error), self.sql() as sql:
            return sql.execute(f"SELECT count(*) FROM {EVENTS}").fetchone() == (self.event_count,)
        return False

    def watch_memory(self, stack: contextlib.ExitStack) -> None:
        stopped = threading.Event()

        def watch() -> None:
            while not stopped.wait(0.1):
                self.peak_mib = max(self.peak_mib, *(node.anonymous_mib() for node in self.cluster.nodes))

        watcher = threading.Thread(target=watch)
        watcher.start()
        stack.callback(watcher.join)
        stack.callback(stopped.set)

    def check_nodes(self) -> None:
        for node in self.cluster.nodes:
            code = node.process.poll()
            expect(code is None, f"node {node.id} has ended with {code}:\n{node.log.read_text()[-1500:]}")

    def wait[T](self, what: str, holds: Callable[[], T | None], seconds: float) -> T:
        """Like `until`, but fails as soon as a node has died."""

        def checked() -> T | None:
            self.check_nodes()
            return holds()

        return until(what, checked, seconds, pause=1)

    def check(self) -> float:
        """Checks the nodes and the traffic since the last call, and returns the producer's p99 in ms."""
        self.check_nodes()
        assert self.traffic.stdin and self.traffic.stdout
        print(file=self.traffic.stdin, flush=True)
        report = json.loads(self.traffic.stdout.readline())
        expect(not report["errors"], f"the steady traffic: {report['errors']}")
        self.check_nodes()
        return float(report["p99_ms"])
