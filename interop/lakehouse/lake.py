"""A node with its Iceberg catalog and Schema Registry, and what tests do with it."""

import io
import json
import os
import struct
import urllib.request
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import fastavro
from confluent_kafka import Producer

from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.servers import LOOPBACK, Minio
from harness.waiting import TIMEOUT_SECONDS, expect, succeed
from judges import DuckDb, Endpoint, Judge, PyIceberg
from jvm import REGION, ReferenceCatalog

Settings = Mapping[str, object]
#: The topic settings of a table that commits as often as it may.
TABLE = {"iceberg.enable": "true", "iceberg.commit.interval.ms": 1000}


def s3_environment(url: str) -> dict[str, str]:
    """Returns the variables that lead to an S3 server, and past this host's AWS profile."""
    return {"AWS_ENDPOINT_URL": url, "AWS_ACCESS_KEY_ID": Minio.KEY, "AWS_SECRET_ACCESS_KEY": Minio.SECRET,
            "AWS_REGION": REGION, "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "AWS_CONFIG_FILE": os.devnull,
            "AWS_EC2_METADATA_DISABLED": "true"}


class Lake:
    """Starts a node, which the stack kills. By default it has the built-in catalog, and the files in its directory."""

    def __init__(
        self,
        stack: ExitStack,
        directory: Path,
        settings: Settings | None = None,
        *,
        minio: Minio | None = None,
        foreign: ReferenceCatalog | None = None,
    ) -> None:
        self.url, self.registry, self.metrics = (f"http://{LOOPBACK}:{nodes.free_port()}" for _ in range(3))
        own = {"iceberg.listeners": self.url, "schema.registry.listeners": self.registry,
               "metrics.listeners": self.metrics, "transaction.state.log.num.partitions": 2,
               "offsets.topic.num.partitions": 2}
        if foreign:
            own |= {"iceberg.catalog.uri": foreign.url, "iceberg.warehouse.url": foreign.warehouse}
        elif minio:
            own["iceberg.warehouse.url"] = "s3://lake/warehouse"
        self.node = start(stack, nodes.Ottla(directory / "node", {**nodes.NO_HTTP, **own, **(settings or {})}))
        self.bootstrap = self.node.bootstrap
        self.endpoint = Endpoint(foreign.url, foreign.minio) if foreign else Endpoint(self.url, minio)
        self.pyiceberg, self.duckdb = PyIceberg(self.endpoint), DuckDb(self.endpoint)
        self.judges: list[Judge] = [self.pyiceberg, self.duckdb]

    def restart(self, kill: bool = True) -> None:
        self.node.stop(kill=kill)
        self.node.start().wait_ready()

    def ottla(self, *words: object, stdin: str = "") -> str:
        return ottla(*words, "--server", self.bootstrap, stdin=stdin)

    def create(self, topic: str, settings: Settings | None = None, partitions: int = 3) -> None:
        """Creates a topic with `TABLE` and further settings."""
        configs = [word for name, it in {**TABLE, **(settings or {})}.items() for word in ("--config", f"{name}={it}")]
        ottla("kafka-topics", "--bootstrap-server", self.bootstrap, "--create", "--topic", topic,
              "--partitions", partitions, *configs)

    def alter(self, topic: str, settings: Settings) -> None:
        configs = ",".join(f"{name}=[{value}]" for name, value in settings.items())
        ottla("kafka-configs", "--bootstrap-server", self.bootstrap, "--alter", "--topic", topic,
              "--add-config", configs)

    def register(self, subject: str, schema: object, kind: str = "AVRO", **more: object) -> bytes:
        """Registers a schema, whether it is compatible or not. Returns the five bytes that its records start with."""
        text = schema if isinstance(schema, str) else json.dumps(schema)
        succeed(lambda: self.call_registry("PUT", f"/config/{subject}", {"compatibility": "NONE"}))
        body = {"schema": text, "schemaType": kind, **more}
        return struct.pack(">bi", 0, self.call_registry("POST", f"/subjects/{subject}/versions", body)["id"])

    def call_registry(self, method: str, path: str, body: object) -> Any:
        headers = {"Content-Type": "application/json"}
        request = urllib.request.Request(self.registry + path, json.dumps(body).encode(), headers, method=method)
        with nodes.HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
            return json.load(response)

    def avro(self, subject: str, schema: Any) -> Callable[[object], bytes]:
        """Registers an Avro schema, and returns its serializer."""
        prefix, parsed = self.register(subject, json.dumps(schema)), fastavro.parse_schema(schema)

        def serialize(value: object) -> bytes:
            body = io.BytesIO()
            fastavro.schemaless_writer(body, parsed, value)
            return prefix + body.getvalue()

        return serialize

    def produce(self, topic: str, records: Iterable[Mapping[str, Any]]) -> None:
        """Each record has arguments of `Producer.produce`: key, value, partition, timestamp or headers."""
        errors = []
        producer = Producer({"bootstrap.servers": self.bootstrap, "enable.idempotence": True,
                             "sticky.partitioning.linger.ms": 0, "delivery.report.only.error": True,
                             "on_delivery": lambda error, _: errors.append(error)})
        for number, record in enumerate(records, 1):
            producer.produce(topic, **record)
            if number % 50_000 == 0:
                producer.flush(TIMEOUT_SECONDS)
        expect(producer.flush(TIMEOUT_SECONDS) == 0 and not errors, f"records were not delivered: {errors[:3]}")

    def wait_rows(self, table: str, count: int, seconds: float = TIMEOUT_SECONDS) -> None:
        """Waits until the snapshot summary of `NAMESPACE.TABLE` has this many rows that are not deleted."""

        def live_rows() -> int | None:
            snapshot = self.pyiceberg.table(table).current_snapshot()
            if not snapshot:
                return None
            return int(snapshot.summary["total-records"]) - int(snapshot.summary["total-position-deletes"] or 0)

        eventually(f"the rows of {table}, see {self.node.log}", live_rows, count, seconds)
