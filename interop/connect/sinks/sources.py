"""Sources against real systems: what they bring is compared with what MongoDB's own connector brings, and with the rows."""

import json
import random
import subprocess
import time

import look

from harness import databases, servers

JDBC = "io.confluent.connect.jdbc.JdbcSourceConnector"
MONGO = "com.mongodb.kafka.connect.MongoSourceConnector"
REDIS = "com.github.jcustenborder.kafka.connect.redis.RedisSinkConnector"
TEXT = "org.apache.kafka.connect.storage.StringConverter"
TEXTS = {"key.converter": TEXT, "value.converter": TEXT}
FORMATTERS = "com.mongodb.kafka.connect.source.json.formatter"


class ReplicaSet(databases.Mongo):
    """Only a replica set tells its changes."""

    def command(self):
        return [*super().command(), "--replSet", "rs"]

    def start(self):
        super().start()
        admin = look.mongo(self, "admin")
        if not admin.command("hello").get("setName"):
            member = {"_id": 0, "host": f"127.0.0.1:{self.port}"}
            admin.command("replSetInitiate", {"_id": "rs", "members": [member]})
        while not admin.command("hello")["isWritablePrimary"]:
            time.sleep(0.1)
        return self


class Redis(databases.Redis):
    def ask(self, *words):
        command = [self.programs() / "redis-cli", "-p", str(self.port), "-n", "1", *words]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()


def read(broker, topic):
    """Keys and values of a topic; none while there is no topic."""
    command = ["kcat", "-C", "-b", broker.bootstrap, "-t", topic, "-o", "beginning", "-e", "-q", "-f", "%k\x01%s\x02"]
    output = subprocess.run(command, capture_output=True, text=True).stdout
    return [tuple(one.split("\x01")) for one in output.split("\x02") if one]


def parsed(records):
    """Texts as JSON, whose fields keep their order; either connector escapes other characters."""
    return [[text and json.loads(text, object_pairs_hook=list) for text in record] for record in records]


def changes(run, expect):
    """The same changes by both connectors, in every form of JSON."""
    import bson
    import datetime
    server = run.start(ReplicaSet)
    orders = look.mongo(server, "shop")["orders"]
    values = [1, 2**40, 1.5, 1e21, 1e-7, -0.0, True, None, "ä\"\n\u2028", bson.ObjectId("5f0000000000000000000001"), bson.Decimal128("1.50"),
              datetime.datetime(2020, 1, 2, 3, 4, 5, 120_000), b"\x00\xff", bson.Timestamp(5, 6), [1, {"a": []}], {}]
    orders.insert_many([{"_id": n, "v": value} for n, value in enumerate(values)])
    common = {"connector.class": MONGO, "connection.uri": f"mongodb://127.0.0.1:{server.port}", "database": "shop",
              "startup.mode": "copy_existing", **TEXTS}
    forms = {"whole": {}, "extended": {"output.json.formatter": f"{FORMATTERS}.ExtendedJson"},
             "simple": {"output.json.formatter": f"{FORMATTERS}.SimplifiedJson", "publish.full.document.only": "true",
                        "publish.full.document.only.tombstone.on.delete": "true"}}
    pairs = [("ottla", "ours"), ("apache", "theirs")]
    workers = [run.worker(kind, name, {f"{name}-{form}": {**common, **more, "topic.prefix": f"{name}-{form}"} for form, more in forms.items()})
               for kind, name in pairs]
    topics = [f"{name}-{form}.shop.orders" for _, name in pairs for form in forms]
    for one in workers:
        one.wait(lambda: all(len(read(run.broker, topic)) >= len(values) for topic in topics))
    orders.insert_one({"_id": "new", "a": {"b": 1}})
    orders.update_one({"_id": "new"}, {"$set": {"a.b": 2}, "$unset": {"v": 1}})
    # The connectors look up the document of an update when they read the event, so it must not change before that.
    for one in workers:
        one.wait(lambda: all(len(read(run.broker, topic)) >= len(values) + 2 for topic in topics))
    orders.replace_one({"_id": "new"}, {"c": 3})
    orders.delete_one({"_id": "new"})
    for one in workers:
        one.wait(lambda: all(len(read(run.broker, topic)) >= len(values) + 4 for topic in topics))
        one.stop()
    return sum(expect(f"MongoDB's changes, {form}", parsed(read(run.broker, f"ours-{form}.shop.orders")),
                      parsed(read(run.broker, f"theirs-{form}.shop.orders")))
               for form in forms)


def rows(run, expect, count):
    """Rows are written while worker and databases are killed; each has to arrive, and by Redis the last of each key."""
    postgres, mariadb, redis = run.start(servers.Postgres), run.start(databases.MariaDb), run.start(Redis)
    look.mariadb(mariadb).cursor().execute("CREATE DATABASE shop")
    systems = {"postgres": (postgres, lambda: look.postgres(postgres), f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres?user=postgres"),
               "mariadb": (mariadb, lambda: look.mariadb(mariadb, "shop"), f"jdbc:mariadb://127.0.0.1:{mariadb.port}/shop?user=root")}
    for _, connect, _ in systems.values():
        connect().cursor().execute("CREATE TABLE orders (id int PRIMARY KEY, changed timestamp(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6))"
                                   if connect is systems["mariadb"][1] else
                                   "CREATE TABLE orders (id int PRIMARY KEY, changed timestamp NOT NULL DEFAULT clock_timestamp())")
    modes = {"incrementing": {"incrementing.column.name": "id"}, "timestamp": {"timestamp.column.name": "changed"},
             "timestamp+incrementing": {"timestamp.column.name": "changed", "incrementing.column.name": "id"}}
    connectors = {f"{name}-{mode}": {"connector.class": JDBC, "connection.url": url, "mode": mode, "poll.interval.ms": 100, **more,
                                     "topic.prefix": f"{name}-{mode.replace('+', '-')}-", "value.converter": "org.apache.kafka.connect.json.JsonConverter",
                                     "value.converter.schemas.enable": "false", "transforms": "key,id",
                                     "transforms.key.type": "org.apache.kafka.connect.transforms.ValueToKey", "transforms.key.fields": "id",
                                     "transforms.id.type": "org.apache.kafka.connect.transforms.ExtractField$Key", "transforms.id.field": "id",
                                     "key.converter": TEXT}
                  for name, (_, _, url) in systems.items() for mode, more in modes.items()}
    connectors["redis"] = {"connector.class": REDIS, "topics": "postgres-incrementing-orders", "redis.hosts": f"127.0.0.1:{redis.port}", **TEXTS}
    one = run.worker("ottla", "rows", connectors)
    chance = random.Random(1)
    for turn in range(4):
        for _, connect, _ in systems.values():
            with connect().cursor() as cursor:
                for id in range(turn * count, (turn + 1) * count):
                    cursor.execute(f"INSERT INTO orders (id) VALUES ({id})")
        time.sleep(chance.random())
        victim = [one, postgres, one, mariadb][turn]
        victim.kill()
        victim.start()
    failed, wanted = 0, {str(id) for id in range(4 * count)}
    for name in connectors.keys() - {"redis"}:
        topic = name.replace("+", "-") + "-orders"
        one.wait(lambda: {key for key, _ in read(run.broker, topic)} >= wanted)
        failed += expect(f"rows of {name} after kills", {key for key, _ in read(run.broker, topic)}, wanted)
    one.wait(lambda: int(redis.ask("dbsize") or 0) > len(wanted))
    return failed + expect("Redis", redis.ask("get", "7")[:7], '{"id":7')
