"""A session on each port, which is open and in use when its user loses access."""

import contextlib
import http.client
import json
import re
import threading
from collections.abc import Iterator
from typing import Any

import pika
import psycopg
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, ShareConsumer, TopicPartition
from directory_site import Client, Login, Site, deliver
from row import Row, record
from ways import SHARED

from harness.waiting import Failure

#: What a client raises when it is rejected or disconnected.
REJECTIONS = (Failure, OSError, http.client.HTTPException, KafkaException, pika.exceptions.AMQPError, psycopg.Error)
RETRY_SECONDS = 3


class Reader(Row):
    """Reads in a thread. Like an application, it connects again whenever its session ends."""

    text = ""

    def prepare(self) -> None:
        self.site.create_topic(self.name)

    def read(self) -> Iterator[object]:
        """Opens one session, and yields what it receives. While idle, it may yield an empty text."""
        raise NotImplementedError

    def create(self) -> None:
        self.prepare()
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        while not self.site.is_closing.is_set():
            try:
                for received in self.read():
                    self.text += str(received)
                    if self.site.is_closing.is_set():
                        return
            except REJECTIONS as error:
                self.last_error = repr(error)
            self.site.is_closing.wait(RETRY_SECONDS)

    def moved(self) -> str:
        return self.text


class KafkaConsumer(Reader):
    kind = "kafka-consumer"

    def read(self) -> Iterator[object]:
        with contextlib.closing(Consumer(self.site.kafka(self.way.login) | {"group.id": self.name})) as consumer:
            consumer.assign([TopicPartition(self.name, 0, OFFSET_BEGINNING)])
            while not ((received := consumer.poll(1)) and received.error()):
                yield received.value() if received else ""


class KafkaShareConsumer(Reader):
    kind = "share-consumer"

    def prepare(self) -> None:
        super().prepare()
        self.site.ottla(f"config set group {self.name} share.auto.offset.reset=earliest")

    def read(self) -> Iterator[object]:
        with ShareConsumer(self.site.kafka(self.way.login) | {"group.id": self.name}) as consumer:
            consumer.subscribe([self.name])
            while True:
                yield "".join(str(it.value()) for it in consumer.poll(1))


class DelegationToken(Reader):
    """librdkafka cannot log in with a delegation token, so this reads with the command line."""

    kind = "delegation-token"

    def prepare(self) -> None:
        super().prepare()
        self.adopt()

    def adopt(self) -> None:
        options = f"--bootstrap-server {self.site.cluster.bootstrap} --create --max-life-time-period -1"
        file = self.site.properties(self.way.login)
        printed = self.site.cluster.client.shell(f"ottla kafka-delegation-tokens {options} --command-config {file}")
        token, hmac = re.findall(r"^(\S+) +(\S+) +User:", printed, re.MULTILINE)[0]
        self.file = self.site.properties(Login(token, hmac), 'tokenauth="true"')

    def read(self) -> Iterator[object]:
        options = f"--server {self.site.cluster.bootstrap} --config {self.file}"
        program = self.site.cluster.spawn(self.name, f"ottla record read {self.name} -o beginning -f {options}")
        assert program.stdout
        with program.stdout:
            yield from program.stdout


class AmqpConsumer(Reader):
    kind = "amqp-consumer"

    def prepare(self) -> None:
        with self.user.channel() as channel:
            channel.queue_declare(self.name, durable=True)

    def declare(self, channel: Any) -> None:
        pass

    def read(self) -> Iterator[object]:
        with self.user.channel() as channel:
            self.declare(channel)
            for method, _, body in channel.consume(self.name):
                yield body
                channel.basic_ack(method.delivery_tag)

    def offer(self, phase: str) -> bool:
        return self.publish("", self.name, phase)


class AmqpExclusiveConsumer(AmqpConsumer):
    kind = "amqp-exclusive-queue"
    # The queue ends with its connection.
    keeps_records = False

    def prepare(self) -> None:
        pass

    def declare(self, channel: Any) -> None:
        channel.queue_declare(self.name, exclusive=True)


class SqlSubscription(Reader):
    kind = "postgres-subscription"

    def prepare(self) -> None:
        self.user.sql(f"CREATE TABLE {self.name} (note text PRIMARY KEY)")

    def read(self) -> Iterator[object]:
        with self.user.postgres() as connection:
            yield from connection.cursor().stream(f"SUBSCRIBE {self.name}")

    def offer(self, phase: str) -> bool:
        self.admin.sql(f"INSERT INTO {self.name} VALUES ('{phase}')")
        return True


class PushQuery(Reader):
    kind = "ksql-push-query"

    def prepare(self) -> None:
        super().prepare()
        self.user.ksql(f"CREATE STREAM {self.name} (note STRING) WITH (KAFKA_TOPIC='{self.name}', FORMAT='JSON');")

    def read(self) -> Iterator[object]:
        body = {"sql": f"SELECT * FROM {self.name} EMIT CHANGES;", "properties": {"auto.offset.reset": "earliest"}}
        with self.user.response("ksql", "POST /query-stream", body) as response:
            yield from iter(response.read1, b"")


class RestConsumer(Reader):
    kind = "rest-consumer"

    def read(self) -> Iterator[object]:
        body = {"format": "json", "auto.offset.reset": "earliest", "auto.commit.enable": "false"}
        created = json.loads(self.user.http("rest", f"POST /consumers/{self.name}", body))
        path = f"/consumers/{self.name}/instances/{created['instance_id']}"
        self.user.http("rest", f"POST {path}/assignments", {"partitions": [{"topic": self.name, "partition": 0}]})
        while True:
            yield self.user.http("rest", f"GET {path}/records?timeout=2000")


class ConsoleTail(Reader):
    kind = "console-tail"

    def read(self) -> Iterator[object]:
        request = f"GET /api/topics/{self.name}/records"
        with self.user.response("console", f"{request}?from=live") as response:
            yield response.readline()
            yield self.user.http("console", f"{request}?from=earliest")
            yield from response


class Requests(Reader):
    """Repeats a request for something that is shared, which keeps the service's login of the user in use."""

    keeps_records = False
    port = request = phase = ""

    def prepare(self) -> None:
        pass

    def read(self) -> Iterator[object]:
        while not self.site.is_closing.wait(RETRY_SECONDS):
            phase = self.phase
            self.user.http(self.port, self.request)
            yield phase

    def offer(self, phase: str) -> bool:
        self.phase = phase
        return True

    def resume(self) -> None:
        self.phase = ""


def create_shared(site: Site) -> None:
    """Creates what the subclasses of `Requests` ask for."""
    admin = Client(site, site.cluster.hosts[0], site.admin)
    site.create_topic(SHARED)
    site.produce(SHARED, record(SHARED))
    site.ottla(f"config set topic {SHARED} iceberg.enable=true iceberg.value.format=bytes")
    admin.call("registry", f"POST /subjects/{SHARED}-value/versions", {"schema": '"string"'})
    config = {"connector.class": "FileStreamSink", "topics": SHARED, "file": str(site.cluster.root / SHARED)}
    admin.call("connect", "POST /connectors", {"name": SHARED, "config": config, "initial_state": "STOPPED"})
    with admin.channel() as channel:
        channel.queue_declare(SHARED, durable=True)


class RegistryRequests(Requests):
    kind, port, request = "schema-registry", "registry", f"GET /subjects/{SHARED}-value/versions/1"


class ConnectRequests(Requests):
    kind, port, request = "connect-api", "connect", f"GET /connectors/{SHARED}/config"


class CatalogRequests(Requests):
    kind, port, request = "iceberg-catalog", "iceberg", f"GET /v1/namespaces/kafka/tables/{SHARED}"


class ManagementRequests(Requests):
    kind, port, request = "amqp-management", "management", f"GET /api/queues/%2F/{SHARED}"


class Writer(Row):
    """Writes with the connection that it had before it lost access."""

    def connect(self) -> None:
        pass

    def write(self, phase: str) -> None:
        raise NotImplementedError

    def create(self) -> None:
        self.site.create_topic(self.name)
        self.site.watch(self.name)
        self.connect()

    def offer(self, phase: str) -> bool:
        try:
            self.write(phase)
        except REJECTIONS as error:
            self.last_error = repr(error)
            return False
        return True

    def moved(self) -> str:
        return self.site.received[self.name]

    def resume(self) -> None:
        self.connect()


class KafkaProducer(Writer):
    kind = "kafka-producer"

    def connect(self) -> None:
        self.producer = Producer(self.site.kafka(self.way.login) | {"message.timeout.ms": 10_000})

    def write(self, phase: str) -> None:
        if not deliver(self.producer, self.name, record(phase), 15):
            raise Failure("the record is not acknowledged")


class RestProducer(Writer):
    kind = "rest-producer"

    def write(self, phase: str) -> None:
        response = self.user.http("rest", f"POST /topics/{self.name}", {"records": [{"value": {"note": phase}}]})
        if json.loads(response)["offsets"][0]["error"]:
            raise Failure(response)


class AmqpPublisher(Writer):
    kind = "amqp-publisher"

    def create(self) -> None:
        self.connect()
        self.channel.queue_declare(self.name, durable=True)
        self.site.watch(f"amqp.{self.name}")

    def connect(self) -> None:
        self.channel = self.user.amqp()

    def write(self, phase: str) -> None:
        self.channel.basic_publish("", self.name, record(phase))

    def moved(self) -> str:
        return self.site.received[f"amqp.{self.name}"]


class SqlInserts(Writer):
    kind = "postgres-insert"

    def create(self) -> None:
        self.connect()
        self.connection.execute(f"CREATE TABLE {self.name} (id text PRIMARY KEY, note text)")
        self.site.watch(self.name)

    def connect(self) -> None:
        self.connection = self.user.postgres()

    def write(self, phase: str) -> None:
        self.connection.execute(f"INSERT INTO {self.name} VALUES ('{phase}', '{phase}')")


SESSIONS: list[type[Row]] = [
    *(KafkaConsumer, KafkaShareConsumer, KafkaProducer, DelegationToken),
    *(AmqpConsumer, AmqpExclusiveConsumer, AmqpPublisher, ManagementRequests),
    *(SqlSubscription, SqlInserts, PushQuery),
    *(RestConsumer, RestProducer, ConsoleTail, RegistryRequests, ConnectRequests, CatalogRequests),
]
