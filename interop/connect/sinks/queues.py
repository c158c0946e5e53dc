"""RabbitMQ: records go into an exchange, and from a queue back into a topic, while the server and the worker are killed."""

import json
import random
import ssl
import time

import sources

from harness import servers

SINK = "io.confluent.connect.rabbitmq.sink.RabbitMQSinkConnector"
SOURCE = "io.confluent.connect.rabbitmq.RabbitMQSourceConnector"
BYTES = "org.apache.kafka.connect.converters.ByteArrayConverter"


def open_channel(server, authority=None):
    import pika
    login = pika.PlainCredentials(server.USER, server.PASSWORD)
    tls = authority and pika.SSLOptions(ssl.create_default_context(cafile=str(authority.certificate)), "127.0.0.1")
    place = pika.ConnectionParameters("127.0.0.1", server.port, credentials=login, ssl_options=tls)
    return pika.BlockingConnection(place).channel()


def login(server):
    return {"rabbitmq.host": "127.0.0.1", "rabbitmq.port": server.port, "rabbitmq.username": server.USER,
            "rabbitmq.password": server.PASSWORD, "key.converter": sources.TEXT, "value.converter": BYTES}


def declare(server, kinds):
    """A durable queue of each kind, bound to the exchange `shop` under its own name."""
    channel = open_channel(server)
    channel.exchange_declare("shop", "direct", durable=True)
    for kind in kinds:
        channel.queue_declare(kind, durable=True, arguments={"x-queue-type": kind})
        channel.queue_bind(kind, "shop", kind)
    channel.connection.close()


def run(scenario, run, count):
    server = run.start(servers.RabbitMq)
    kinds = ["classic", "quorum"]
    declare(server, kinds)
    # RabbitMQ itself loses a quorum queue that was made seconds before kill -9.
    server.stop()
    server.start()
    connectors = {}
    for kind in kinds:
        connectors[f"to-{kind}"] = {"connector.class": SINK, "topics": "orders", "rabbitmq.exchange": "shop", "rabbitmq.routing.key": kind,
                                    "rabbitmq.delivery.mode": "PERSISTENT", "rabbitmq.forward.kafka.key": "true", **login(server)}
        connectors[f"from-{kind}"] = {"connector.class": SOURCE, "rabbitmq.queue": kind, "rabbitmq.prefetch.count": 200, "kafka.topic": f"from-{kind}", **login(server)}
    one = run.worker("ottla", "worker", connectors,
                     # The source asks for commits by itself; otherwise 200 messages a minute would come.
                     {"offset.flush.interval.ms": 60_000, "consumer.session.timeout.ms": 2000, "consumer.heartbeat.interval.ms": 300})
    chance, sent, began = random.Random(1), 0, time.monotonic()
    for turn in range(8):
        scenario.send(run.broker.bootstrap, "orders", [(f"key-{n}", json.dumps({"id": n})) for n in range(sent, sent + count)])
        sent += count
        one.wait(lambda: len(sources.read(run.broker, "from-classic")) > sent - count)
        time.sleep(chance.random() / 5)
        victim = server if turn < 6 else one
        victim.kill()
        victim.start()
        if turn == 5:
            for kind in kinds:
                one.wait(lambda: len({key for key, _ in sources.read(run.broker, f"from-{kind}")}) >= sent)
                found = sources.read(run.broker, f"from-{kind}")
                print(f"{kind} queue, killed 6 times: {len(found) - len(set(found))} messages came twice", flush=True)
    print(f"8 kills in {time.monotonic() - began:.0f} s, {sent} records", flush=True)
    failed = 0
    wanted = {f"orders-0-{n}": json.dumps({"id": n}) for n in range(sent)}
    for kind in kinds:
        one.wait(lambda: len({key for key, _ in sources.read(run.broker, f"from-{kind}")}) >= sent)
        found = sources.read(run.broker, f"from-{kind}")
        print(f"{kind} queue: {len(found) - len(set(found))} messages came twice")
        failed += scenario.expect(f"messages of a {kind} queue after kills", dict(found), wanted)
    return failed
