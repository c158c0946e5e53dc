"""Light load through every service of three nodes, with a ledger of what was acknowledged.

An *operation* is repeated on each node, or on the client's host, and involves every broker. A *pipeline* delivers the
values of an operation somewhere else.
"""

import contextlib
import dataclasses
import functools
import itertools
import json
import re
import threading
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import pika

from harness.formation import HostCluster
from harness.hosts import Host
from harness.load import Arrivals, Loop
from harness.waiting import expect, succeed, until

ORDERS, HOOKS = "orders", "hooks"
PARTITIONS = 6
QUEUES = [f"work-{number}" for number in range(6)]
CONSOLE, REGISTRY, REST, CONNECT, SQL, AMQP = 8080, 8081, 8082, 8083, 8088, 5672
#: Beyond the defaults: AMQP and push are off without these, and Connect and SQL cannot reach other nodes.
SETTINGS = {
    "amqp.listeners": f"amqp://127.0.0.1:{AMQP}",
    "connect.listeners": f"http://0.0.0.0:{CONNECT}",
    "connect.rest.advertised.host.name": "{host}",
    "ksql.listeners": f"http://0.0.0.0:{SQL}",
    "ksql.advertised.listener": f"http://{{host}}:{SQL}",
}
PAUSE_SECONDS = 0.3
VALUE = re.compile(r"value_\d+")


@dataclasses.dataclass(frozen=True)
class Pipeline:
    #: The name of the operation whose values it delivers.
    source: str
    arrivals: Arrivals


class Workload:
    """Runs until `stack` is closed."""

    def __init__(self, cluster: HostCluster, word_count: Path, stack: contextlib.ExitStack) -> None:
        self.cluster, self.stack = cluster, stack
        self.stop = threading.Event()
        self.serial = itertools.count()
        #: By name, and by the node that serves them; `None` for the client's host.
        self.operations: dict[str, dict[Host | None, Loop]] = {}
        self.pipelines: dict[str, Pipeline] = {}
        self.schemas: dict[int, str] = {}
        stack.callback(self.stop.set)
        cluster.ottla(f"topic create {ORDERS} --partitions {PARTITIONS} --replicas 3")
        self.start_push()
        self.start_connect()
        self.start_sql()
        self.start_amqp()
        self.start_mirror()
        self.start_streams(word_count)
        self.follow("command line: consumer", ORDERS)
        self.on_each_node("REST Proxy", self.produce)
        self.on_each_node("Schema Registry", self.register)
        self.on_each_node("console", self.browse)
        self.on_client("command line: admin", f"ottla topic show {ORDERS} --server {cluster.bootstrap}", 0.5)
        backup = "ottla backup create file://$HOME/backups --without-secrets"
        self.on_client("backup", f"{backup} --server {cluster.bootstrap}", 2)

    def on_each_node(self, name: str, operation: Callable[[Host], Iterable[str] | None]) -> None:
        self.operations[name] = {
            node: Loop(functools.partial(operation, node), PAUSE_SECONDS, self.stop) for node in self.cluster.hosts
        }

    def on_client(self, name: str, line: str, pause: float) -> None:
        def operation() -> None:
            self.cluster.client.shell(line)

        self.operations[name] = {None: Loop(operation, pause, self.stop)}

    def pipeline(self, name: str, source: str = "REST Proxy") -> Arrivals:
        self.pipelines[name] = Pipeline(source, Arrivals())
        return self.pipelines[name].arrivals

    def follow(self, name: str, topic: str, host: Host | None = None) -> None:
        """Adds a pipeline that ends in a topic: of the cluster, or of the node on `host`."""
        server = "localhost:9092" if host else self.cluster.bootstrap
        reader = self.cluster.spawn(topic, f"ottla record read {topic} --follow --format json --server {server}", host)
        assert reader.stdout
        self.pipeline(name).follow(reader.stdout, VALUE.findall)

    def values(self, count: int) -> list[str]:
        return [f"value_{next(self.serial)}" for _ in range(count)]

    def produce(self, node: Host) -> list[str]:
        values = self.values(PARTITIONS)
        records = [{"partition": index, "value": {"id": value}} for index, value in enumerate(values)]
        for topic in (ORDERS, HOOKS):
            body = {"records": records}
            response = node.http(REST, "POST", f"/topics/{topic}", body, "application/vnd.kafka.json.v2+json")
            expect(not any(offset["error"] for offset in response["offsets"]), str(response))
        return values

    def register(self, node: Host) -> None:
        (name,) = self.values(1)
        schema = json.dumps({"type": "record", "name": name, "fields": []})
        schema_id = node.http(REGISTRY, "POST", f"/subjects/{name}/versions", {"schema": schema})["id"]
        self.schemas[schema_id] = name if schema_id not in self.schemas else f"{self.schemas[schema_id]} and {name}"

    def browse(self, node: Host) -> None:
        *_, last = node.http(CONSOLE, "GET", f"/api/topics/{ORDERS}/records?from=latest&limit={PARTITIONS}")
        expect(last["end"]["reason"] in ("limit", "end"), str(last))

    def start_push(self) -> None:
        url = self.stack.enter_context(self.pipeline("push subscription").endpoint(VALUE.findall))
        self.cluster.ottla(f"config set broker all push.allowed.urls={url}")
        self.cluster.ottla(f"queue create {HOOKS} --partitions {PARTITIONS} --replicas 3 --push {url} --payload raw")

    def start_connect(self) -> None:
        """A sink with a task on each node. Resuming it changes nothing, but only the leader may do it."""
        config = {
            "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
            "http.url": self.stack.enter_context(self.pipeline("Connect: sink").endpoint(VALUE.findall)),
            "http.authorization.type": "none",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
            "topics": ORDERS,
            "tasks.max": "3",
        }
        for node in self.cluster.hosts:
            succeed(functools.partial(node.http, CONNECT, "PUT", "/connectors/sink/config", config))

        def resume(node: Host) -> None:
            node.http(CONNECT, "PUT", "/connectors/sink/resume")

        self.on_each_node("Connect: REST API", resume)

    def start_sql(self) -> None:
        for statement in (
            f"CREATE STREAM orders (id STRING) WITH (KAFKA_TOPIC='{ORDERS}', VALUE_FORMAT='JSON');",
            "CREATE STREAM copies WITH (KAFKA_TOPIC='copies') AS SELECT * FROM orders;",
            "CREATE TABLE totals AS SELECT ROWPARTITION AS p, COUNT(*) AS n FROM orders GROUP BY ROWPARTITION;",
        ):
            self.cluster.hosts[0].http(SQL, "POST", "/ksql", {"ksql": statement})

        def pull(node: Host) -> None:
            rows = node.http(SQL, "POST", "/query", {"ksql": "SELECT * FROM totals;"})
            expect(sum("row" in row for row in rows) == PARTITIONS, str(rows))

        self.follow("SQL: persistent query", "copies")
        self.on_each_node("SQL: pull query", pull)

    def start_amqp(self) -> None:
        publishers: dict[Host, Any] = {}
        arrivals = self.pipeline("AMQP: consumer", "AMQP: publisher")

        def open_channel(node: Host) -> Any:
            with node.local():
                channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", AMQP, heartbeat=0)).channel()
            for queue in QUEUES:
                channel.queue_declare(queue, durable=True)
            return channel

        def publish(node: Host) -> list[str]:
            if node not in publishers or publishers[node].is_closed:
                publishers[node] = open_channel(node)
                publishers[node].confirm_delivery()
            values = self.values(len(QUEUES))
            for queue, value in zip(QUEUES, values, strict=True):
                publishers[node].queue_declare(queue, passive=True)
                publishers[node].basic_publish("", queue, value.encode())
            return values

        def deliver(channel: Any, method: Any, _properties: object, body: bytes) -> None:
            arrivals.add([body.decode()])
            channel.basic_ack(method.delivery_tag)

        def consume(node: Host) -> None:
            channel = open_channel(node)
            for queue in QUEUES:
                channel.basic_consume(queue, deliver)
            channel.start_consuming()

        for node in self.cluster.hosts:
            Loop(functools.partial(consume, node), PAUSE_SECONDS, self.stop)
        self.on_each_node("AMQP: publisher", publish)

    def start_mirror(self) -> None:
        target = self.cluster.spare
        target.start("ottla start")
        target.wait_ready()
        target.shell(f"ottla mirror create copy --from {self.cluster.bootstrap} --topics {ORDERS}")
        until("the mirror has its topic", lambda: ORDERS in target.shell("ottla topic"))
        self.follow("mirror link", ORDERS, target)

    def start_streams(self, word_count: Path) -> None:
        """Counts words exactly once, so each value becomes a key of the output."""
        self.cluster.ottla(f"topic create words --partitions {PARTITIONS} --replicas 3")
        self.cluster.spawn("streams", f"{word_count} {self.cluster.bootstrap} {ORDERS} words $HOME/state")
        self.follow("ottla-streams", "words")

    def acknowledged(self, operation: str) -> list[str]:
        loops = self.operations[operation].values()
        return [value for loop in loops for attempt in loop.successes() for value in attempt.values]

    def check_ledger(self) -> None:
        """Checks that everything acknowledged so far comes out of each pipeline, and that each node has each schema."""
        for name, pipeline in self.pipelines.items():
            values = self.acknowledged(pipeline.source)
            succeed(functools.partial(expect_arrival, name, pipeline.arrivals, values))
        for node, (schema_id, name) in itertools.product(self.cluster.hosts, list(self.schemas.items())):
            schema = node.http(REGISTRY, "GET", f"/schemas/ids/{schema_id}")["schema"]
            expect(json.loads(schema)["name"] == name, f"{node.name} has {schema} for id {schema_id} of {name}")


def expect_arrival(name: str, arrivals: Arrivals, values: list[str]) -> None:
    missing = arrivals.missing(values)
    expect(not missing, f"{name} lacks {len(missing)} of {len(values)} acknowledged values, such as {missing[:3]}")
