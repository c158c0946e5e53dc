"""Cassandra: records become rows, in the order of their topic, while the server and the worker are killed."""

import json
import random
import time

import sources

from harness import databases

CLASS = "com.datastax.oss.kafka.sink.CassandraSinkConnector"
USER = "cassandra"
TYPES = {"whole": ("bigint", -5, -5), "small": ("int", 7, 7), "share": ("double", 0.25, 0.25), "price": ("decimal", "12.50", "12.50"),
         "made": ("timestamp", "2020-01-02T03:04:05Z", "2020-01-02 03:04:05"), "day": ("date", "2020-01-02", "2020-01-02"),
         "is_new": ("boolean", True, "True"), "place": ("inet", "127.0.0.1", "127.0.0.1"), "tags": ("set<text>", ["b", "a"], "SortedSet(['a', 'b'])"),
         "sizes": ("map<text, int>", {"s": 1}, "{'s': 1}"),
         "code": ("uuid", "00112233-4455-6677-8899-aabbccddeeff", "00112233-4455-6677-8899-aabbccddeeff")}


def session(server):
    import cassandra.auth
    import cassandra.cluster
    login = cassandra.auth.PlainTextAuthProvider(USER, USER)
    deadline = time.monotonic() + 60
    while True:
        try:
            return cassandra.cluster.Cluster(["127.0.0.1"], port=server.port, auth_provider=login).connect()
        except cassandra.cluster.NoHostAvailable:
            # The first user is made a moment after the port is open.
            if time.monotonic() > deadline:
                raise
            time.sleep(0.5)


def settings(server):
    json_converter = "org.apache.kafka.connect.json.JsonConverter"
    return {"connector.class": CLASS, "contactPoints": "127.0.0.1", "port": server.port, "loadBalancing.localDc": "datacenter1",
            "auth.username": USER, "auth.password": USER, "key.converter": sources.TEXT, "value.converter": json_converter,
            "value.converter.schemas.enable": "false"}


def run(scenario, run, count):
    server = run.start(databases.Cassandra)
    look = session(server)
    look.execute("CREATE KEYSPACE shop WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}")
    look.execute('CREATE TABLE shop."Numbers" (id text PRIMARY KEY, turn int)')
    look.execute("CREATE TABLE shop.forms (id text PRIMARY KEY, " + ", ".join(f"{name} {kind}" for name, (kind, _, _) in TYPES.items()) + ")")
    mapping = ", ".join(["id=key", *(f"{name}=value.{name}" for name in TYPES)])
    one = run.worker("ottla", "worker", {
        "numbers": {**settings(server), "topics": "numbers", "topic.numbers.shop.Numbers.mapping": "id=key, turn=value.turn"},
        "forms": {**settings(server), "topics": "forms", "topic.forms.shop.forms.mapping": mapping}},
        {"consumer.session.timeout.ms": 2000, "consumer.heartbeat.interval.ms": 300})
    scenario.send(run.broker.bootstrap, "forms", [("a", json.dumps({name: value for name, (_, value, _) in TYPES.items()}))])
    found = lambda: {row.id: row.turn for row in look.execute('SELECT id, turn FROM shop."Numbers"', timeout=60)}
    chance, wanted, began = random.Random(1), {}, time.monotonic()
    for turn in range(6):
        # Keys come again in the same millisecond, and every tenth is deleted at the end.
        keys = [f"{turn}-{n}" for n in range(count)]
        pairs = [(key, json.dumps({"turn": value})) for key in keys for value in (1, 2, turn)]
        scenario.send(run.broker.bootstrap, "numbers", pairs + [(key, None) for key in keys[::10]])
        wanted.update({key: turn for n, key in enumerate(keys) if n % 10})
        time.sleep(chance.random() * 2)
        victim = one if turn % 3 == 2 else server
        if victim is server:
            look.cluster.shutdown()
        victim.kill()
        victim.start()
        if victim is server:
            look = session(server)
    print(f"6 kills in {time.monotonic() - began:.0f} s, {len(wanted)} rows", flush=True)
    one.wait(lambda: found() == wanted, 120)
    failed = scenario.expect("Cassandra after kills", found() == wanted, True)
    row = look.execute("SELECT * FROM shop.forms").one()
    texts = {name: str(getattr(row, name)) for name in TYPES}
    look.cluster.shutdown()
    return failed + scenario.expect("types of Cassandra", texts, {name: str(text) for name, (_, _, text) in TYPES.items()})
