"""Three workers with exactly-once sources and TLS write every row once, while the tasks' workers are killed."""

import contextlib
import json
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import secure
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from harness.nodes import free_port
from harness.servers import started
from harness.waiting import expect, succeed, until
from harness.worker import Worker, start_broker

KILLS_PER_CONNECTOR, PARTITIONS, INSERT_INTERVAL_SECONDS = 3, 3, 0.02


def topic(connector):
    return f"{connector}.public.numbers"


def connectors(database, authority):
    def cdc(name):
        return {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": name,
                "database.hostname": "127.0.0.1", "database.port": database.port, "database.user": "postgres",
                "database.dbname": "postgres", "slot.name": name, "publication.name": name,
                "database.sslmode": "verify-full", "database.sslrootcert": authority.certificate}

    tls = f"sslmode=verify-full&sslrootcert={authority.certificate}"
    return {
        "cdc": cdc("cdc"),
        # This task nearly always has an open transaction when it is killed.
        "interval": {**cdc("interval"), "transaction.boundary": "interval", "transaction.boundary.interval.ms": 2000},
        "jdbc": {"connector.class": "io.confluent.connect.jdbc.JdbcSourceConnector", "topic.prefix": "jdbc.public.",
                 "connection.url": f"jdbc:postgresql://127.0.0.1:{database.port}/postgres?user=postgres&{tls}",
                 "mode": "incrementing", "incrementing.column.name": "n", "poll.interval.ms": 50},
    }


def start_group(stack, directory, authority):
    """Returns the workers and librdkafka's settings. The broker's only listener for clients requires mTLS."""

    def stores(name):
        return {"ssl.keystore.type": "PEM", "ssl.keystore.location": authority.sign(name),
                "ssl.truststore.type": "PEM", "ssl.truststore.location": authority.certificate}

    controller = f"127.0.0.1:{free_port()}"
    broker = start_broker(stack, directory, {
        "listeners": f"SSL://127.0.0.1:{{port}},CONTROLLER://{controller}", "inter.broker.listener.name": "SSL",
        "controller.quorum.voters": f"1@{controller}", "ssl.client.auth": "required", **stores("broker"),
        "listener.security.protocol.map": "SSL:SSL,CONTROLLER:SSL",
    })
    tls = {"security.protocol": "SSL", **stores("worker")}
    settings = {prefix + name: tls[name] for prefix in ("", "producer.", "consumer.", "admin.") for name in tls}
    settings |= {"exactly.once.source.support": "enabled", "value.converter.schemas.enable": "false"}
    workers = [started(stack, Worker(directory / f"worker{n}", broker.bootstrap, settings, group="once"))
               for n in range(3)]
    own = authority.sign("reader")
    return workers, {"bootstrap.servers": broker.bootstrap, "security.protocol": "SSL", "ssl.key.location": own,
                     "ssl.certificate.location": own, "ssl.ca.location": authority.certificate}


class Reader:
    def __init__(self, stack, client, name, isolation):
        consumer = Consumer({**client, "group.id": "unused", "enable.auto.commit": False, "isolation.level": isolation})
        self.consumer, self.partitions = stack.enter_context(contextlib.closing(consumer)), {}
        consumer.assign([TopicPartition(topic(name), n, OFFSET_BEGINNING) for n in range(PARTITIONS)])

    def numbers(self):
        for record in self.consumer.consume(100_000, 0.05):
            assert not record.error(), record.error()
            value = json.loads(record.value())
            self.partitions.setdefault(record.partition(), []).append(value.get("after", value)["n"])
        return Counter(number for numbers in self.partitions.values() for number in numbers)


def insert(connection):
    """Returns the highest number."""
    return max(connection.execute("INSERT INTO numbers SELECT FROM generate_series(1, 5) RETURNING n"))[0]


@contextlib.contextmanager
def load(connection):
    is_over = threading.Event()

    def run():
        while not is_over.wait(INSERT_INTERVAL_SECONDS):
            insert(connection)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(run)
        try:
            yield
        finally:
            is_over.set()
        writer.result()


def owner(workers, name):
    """Waits until one of these workers runs the connector's task."""

    def find():
        urls = [f"http://{task['worker_id']}" for task in workers[0].status(name)[1:] if task["state"] == "RUNNING"]
        expect(found := [it for it in workers if it.url in urls], f"{name} does not run: {workers[0].status(name)}")
        return found[0]

    return succeed(find)


@pytest.mark.requires("PostgreSQL", "openssl")
def test_three_workers_with_tls_under_kills(stack, directory):
    authority = secure.Authority(directory / "certificates")
    database = started(stack, secure.Postgres(directory / "postgres", authority))
    # All inserts share this connection, so numbers are committed in order, as the JDBC source needs.
    connection = stack.enter_context(secure.Look(authority).postgres(database))
    connection.execute("CREATE TABLE numbers (n serial PRIMARY KEY)")
    workers, client = start_group(stack, directory, authority)
    admin, readers = AdminClient(client), {}
    for name, config in connectors(database, authority).items():
        admin.create_topics([NewTopic(topic(name), PARTITIONS)])[topic(name)].result()
        succeed(lambda name=name, config=config: workers[0].create(name, config))
        readers[name] = Reader(stack, client, name, "read_committed")
    uncommitted = Reader(stack, client, "interval", "read_uncommitted")

    def catch_up(worker):
        last = insert(connection)
        worker.wait(lambda: all(reader.numbers().keys() >= {*range(1, last + 1)} for reader in readers.values()))
        return last

    # A snapshot that resumes may repeat rows, so the kills begin after it.
    catch_up(workers[0])
    with load(connection):
        for name in [*readers] * KILLS_PER_CONNECTOR:
            # The first commit may be that of a task which moves to the restarted worker.
            for _ in range(2):
                catch_up(workers[0])
            until("a transaction is open", lambda: uncommitted.numbers().keys() - readers["interval"].numbers().keys())
            victim = owner(workers, name)
            victim.kill()
            catch_up(owner([worker for worker in workers if worker is not victim], name))
            victim.start()
    expected = Counter(range(1, catch_up(workers[0]) + 1))

    for name, reader in readers.items():
        assert not reader.numbers() - expected, f"{name} has repeated rows"
        assert all(numbers == sorted(numbers) for numbers in reader.partitions.values()), f"{name} has reordered rows"
    aborted = until("a kill has left an aborted transaction", lambda: uncommitted.numbers() - expected)
    print(f"{len(expected)} rows, each once from each connector; {aborted.total()} aborted records")
