"""The scenarios; see test_delivery.py."""

import json
import random
import time

import look
import queues
import records
import secure
import web
from sink_run import send

from harness import databases, servers
from harness.waiting import Failure

ROWS = 300
# How many records an object has while things crash.
SLICE = 300
JDBC = "io.debezium.connector.jdbc.JdbcSinkConnector"
MONGO = "com.mongodb.kafka.connect.MongoSinkConnector"
IDS = "com.mongodb.kafka.connect.sink.processor.id.strategy"
S3 = "io.confluent.connect.s3.S3SinkConnector"
CLICKHOUSE = "com.clickhouse.kafka.connect.ClickHouseSinkConnector"


def timed(one, done, seconds=180):
    """Waits until `done()` is true, and returns the seconds it took."""
    begun = time.monotonic()
    one.wait(done, seconds)
    return time.monotonic() - begun


def compared(what, ours, theirs):
    """Prints the first differences. Returns how many there are."""
    differences = [(key, ours.get(key), theirs.get(key)) for key in sorted({*ours, *theirs}) if ours.get(key) != theirs.get(key)]
    for key, our, their in differences:
        print(f"{what}: {key} differs")
        for mine, other in zip([*(our or [])], [*(their or [])]):
            if mine != other:
                pairs = zip(mine, other) if isinstance(mine, (list, tuple)) else [(mine, other)]
                for a, b in [pair for pair in pairs if pair[0] != pair[1]][:5]:
                    print(f"    ours   {a}\n    theirs {b}")
    print(f"{what}: {len({*ours, *theirs}) - len(differences)} of {len({*ours, *theirs})} the same")
    return len(differences)


def compare(run):
    postgres, mongo = run.start(servers.Postgres), run.start(databases.Mongo)
    for database in ["ours", "theirs"]:
        look.postgres(postgres).execute(f"CREATE DATABASE {database}")
    send(run.broker.bootstrap, "flat", records.flat(ROWS))
    send(run.broker.bootstrap, "shop.public.orders", records.changes(ROWS))

    def connectors(database):
        jdbc = {"connector.class": JDBC, "connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/{database}",
                "connection.username": "postgres", "connection.password": "x", "insert.mode": "upsert",
                "primary.key.mode": "record_key", "schema.evolution": "basic"}
        documents = {"connector.class": MONGO, "connection.uri": f"mongodb://127.0.0.1:{mongo.port}", "database": database}
        handler = "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.postgres.PostgresHandler"
        return {
            f"{database}-flat": {**jdbc, "topics": "flat"},
            f"{database}-orders": {**jdbc, "topics": "shop.public.orders", "delete.enabled": "true"},
            f"{database}-documents": {**documents, "topics": "flat", "document.id.strategy": f"{IDS}.FullKeyStrategy"},
            f"{database}-changes": {**documents, "topics": "shop.public.orders", "change.data.capture.handler": handler},
        }
    left = len(records.orders_left(ROWS))
    for kind, database in [("ottla", "ours"), ("apache", "theirs")]:
        connection, found = look.postgres(postgres, database), look.mongo(mongo, database)
        one = run.worker(kind, database, connectors(database))
        seconds = timed(one, lambda: look.count(connection, "flat") == ROWS
                            and look.count(connection, "shop_public_orders") == left
                            and found["flat"].count_documents({}) == ROWS
                            and found["shop.public.orders"].count_documents({}) == left)
        print(f"compare: {one.kind} is done after {seconds:.1f} s")
        one.stop()
    ours, theirs = (look.tables(look.postgres(postgres, database)) for database in ["ours", "theirs"])
    failed = compared("tables", ours, theirs)
    ours, theirs = (look.documents(look.mongo(mongo, database)) for database in ["ours", "theirs"])
    return failed + compared("documents", ours, theirs)


def expect(what, found, wanted):
    print(f"{what}: {'ok' if found == wanted else f'{found}, not {wanted}'}")
    return found != wanted


def systems(run):
    mariadb, minio = run.start(databases.MariaDb), run.start(servers.Minio)
    clickhouse = run.start(databases.Chdb, run.start(databases.ZooKeeper))
    look.mariadb(mariadb).cursor().execute("CREATE DATABASE shop CHARACTER SET utf8mb4")
    look.s3(minio).create_bucket(Bucket="lake")
    look.clickhouse(clickhouse, "CREATE TABLE flat (id Int64, name Nullable(String), price Nullable(Decimal(12, 2)), "
                                "day Nullable(Date32), made Nullable(DateTime64(3, 'UTC')), yes Nullable(Bool)) "
                                "ENGINE = MergeTree ORDER BY id SETTINGS non_replicated_deduplication_window = 1000")
    send(run.broker.bootstrap, "flat", records.flat(ROWS))
    send(run.broker.bootstrap, "shop.public.orders", records.changes(ROWS))
    confluent = {"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "insert.mode": "upsert", "pk.mode": "record_key",
                 "auto.create": "true", "auto.evolve": "true", "delete.enabled": "true"}
    store = {"connector.class": S3, "topics": "flat", "s3.bucket.name": "lake", "store.url": f"http://127.0.0.1:{minio.port}",
             "aws.access.key.id": minio.KEY, "aws.secret.access.key": minio.SECRET, "flush.size": ROWS // 3}
    formats = {"json": {"s3.compression.type": "gzip"}, "zstd": {"s3.compression.type": "zstd"},
               "avro": {"format.class": "io.confluent.connect.s3.format.avro.AvroFormat", "avro.codec": "snappy"},
               "parquet": {"format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat"}}
    file = run.folder / "shop.db"
    connectors = {
        "mariadb": {**confluent, "topics": "shop.public.orders", "table.name.format": "orders", "connection.user": "root",
                    "connection.url": f"jdbc:mariadb://127.0.0.1:{mariadb.port}/shop"},
        "sqlite": {**confluent, "topics": "flat", "connection.url": f"jdbc:sqlite:{file}"},
        "clickhouse": {"connector.class": CLICKHOUSE, "topics": "flat", "hostname": "127.0.0.1", "port": clickhouse.port,
                       "ssl": "false", "exactlyOnce": "true"},
        **{f"s3-{name}": {**store, **more, "topics.dir": name} for name, more in formats.items()},
    }
    one = run.worker("ottla", "worker", connectors)
    left, client = records.orders_left(ROWS), look.s3(minio)
    one.wait(lambda: look.count(look.mariadb(mariadb, "shop"), "orders") == len(left))
    one.wait(lambda: file.exists() and look.sqlite(file, "SELECT count(*) FROM sqlite_master")[0][0] > 0
              and look.sqlite(file, "SELECT count(*) FROM flat")[0][0] == ROWS)
    one.wait(lambda: len(look.clickhouse(clickhouse, "SELECT id FROM flat")) >= ROWS)
    one.wait(lambda: len(list(look.objects(client, "lake"))) >= 3 * len(formats))
    failed = 0
    with look.mariadb(mariadb, "shop").cursor() as cursor:
        cursor.execute("SELECT id, city, total FROM orders ORDER BY id")
        found = [(id, city, str(total)) for id, city, total in cursor.fetchall()]
    wanted = [(n, row["city"], f"{n}.{1 if n % 2 == 0 else 0:03}") for n, row in left.items()]
    failed += expect("MariaDB", found, wanted)
    payloads = [json.loads(value)["payload"] for _, value in records.flat(ROWS)]
    names = [(row["id"], row["name"]) for row in payloads]
    failed += expect("SQLite", look.sqlite(file, "SELECT id, name FROM flat ORDER BY id"), names)
    found = look.clickhouse(clickhouse, "SELECT id, name, toString(made) AS made FROM flat ORDER BY id")
    failed += expect("ClickHouse", [(int(row["id"]), row["name"]) for row in found], names)
    for name in formats:
        found = [row for key, content in look.objects(client, "lake", f"{name}/") for row in look.rows(key, content)]
        failed += expect(f"S3, {name}", sorted((row["id"], row["name"]) for row in found), names)
    return failed


def tls(run):
    """Every system wants TLS, with certificates of an authority that only the settings name."""
    authority = secure.Authority(run.folder / "certificates")
    systems = {kind.__name__: run.start(kind, authority) for kind in [secure.Postgres, secure.MariaDb, secure.Minio, secure.Mongo]}
    postgres, mariadb, minio, mongo = systems.values()
    clickhouse = run.start(secure.ClickHouse, run.start(databases.ZooKeeper), authority)
    rabbitmq = run.start(secure.RabbitMq, authority)
    channel = queues.open_channel(rabbitmq, authority)
    channel.queue_declare("flat", durable=True)
    site = web.Web(authority.sign("web"))
    found = secure.Look(authority)
    found.s3(minio).create_bucket(Bucket="lake")
    found.mariadb(mariadb).cursor().execute("CREATE DATABASE shop CHARACTER SET utf8mb4")
    found.clickhouse(clickhouse, "CREATE TABLE flat (id Int64) ENGINE = MergeTree ORDER BY id")
    send(run.broker.bootstrap, "flat", records.flat(ROWS))
    trusted, address = authority.certificate, "127.0.0.1"
    jdbc = {"connector.class": JDBC, "topics": "flat", "insert.mode": "upsert", "primary.key.mode": "record_key", "schema.evolution": "basic"}
    one = run.worker("ottla", "worker", {
        "postgres": {**jdbc, "connection.username": "postgres",
                     "connection.url": f"jdbc:postgresql://{address}:{postgres.port}/postgres?sslmode=verify-full&sslrootcert={trusted}"},
        "mariadb": {**jdbc, "connection.username": "root",
                    "connection.url": f"jdbc:mariadb://{address}:{mariadb.port}/shop?sslMode=verify-full&serverSslCert={trusted}"},
        "s3": {"connector.class": S3, "topics": "flat", "s3.bucket.name": "lake", "store.url": f"https://{address}:{minio.port}",
               "ssl.truststore.location": trusted, "aws.access.key.id": minio.KEY, "aws.secret.access.key": minio.SECRET, "flush.size": ROWS},
        "clickhouse": {"connector.class": CLICKHOUSE, "topics": "flat", "hostname": address, "port": clickhouse.port,
                       "ssl.truststore.location": trusted},
        "mongo": {"connector.class": MONGO, "topics": "flat", "database": "shop",
                  "connection.uri": f"mongodb://{address}:{mongo.port}/?tls=true&tlsCAFile={trusted}"},
        "rabbitmq": {"connector.class": queues.SINK, "topics": "flat", "rabbitmq.routing.key": "flat", "rabbitmq.security.protocol": "SSL",
                     "rabbitmq.https.ssl.truststore.location": trusted, **queues.login(rabbitmq)},
        "http": {"connector.class": web.HTTP, "topics": "flat", "http.api.url": f"https://{address}:{site.port}/${{topic}}",
                 "request.method": "PUT", "request.body.format": "json", "https.ssl.truststore.location": trusted, "retry.backoff.ms": 10}})
    counts = {
        "PostgreSQL": lambda: look.count(found.postgres(postgres), "flat"), "MariaDB": lambda: look.count(found.mariadb(mariadb, "shop"), "flat"),
        "S3": lambda: sum(len(look.rows(*entry)) for entry in look.objects(found.s3(minio), "lake")),
        "ClickHouse": lambda: int(found.clickhouse(clickhouse, "SELECT count() AS n FROM flat")[0]["n"]),
        "MongoDB": lambda: found.mongo(mongo)["shop"]["flat"].count_documents({}),
        "RabbitMQ": lambda: channel.queue_declare("flat", passive=True).method.message_count,
        "a web server": lambda: len(site.taken)}
    failed = 0
    for name, count in counts.items():
        one.wait(lambda: count() >= ROWS)
        failed += expect(f"{name} with TLS", count(), ROWS)
    return failed


def crash(run, times):
    """Worker and systems are killed in turn while records come; every kill is somewhere within a second of work."""
    postgres, minio, mongo = run.start(servers.Postgres), run.start(servers.Minio), run.start(databases.Mongo)
    clickhouse = run.start(databases.Chdb, run.start(databases.ZooKeeper))
    look.s3(minio).create_bucket(Bucket="lake")
    look.clickhouse(clickhouse, "CREATE TABLE numbers (id Int64) ENGINE = MergeTree ORDER BY id "
                                "SETTINGS non_replicated_deduplication_window = 10000")
    connectors = {
        "postgres": {"connector.class": JDBC, "topics": "numbers", "insert.mode": "upsert", "primary.key.mode": "record_key",
                     "connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres", "connection.username": "postgres",
                     "schema.evolution": "basic"},
        "s3": {"connector.class": S3, "topics": "numbers", "s3.bucket.name": "lake", "flush.size": SLICE,
               "store.url": f"http://127.0.0.1:{minio.port}", "aws.access.key.id": minio.KEY, "aws.secret.access.key": minio.SECRET},
        "clickhouse": {"connector.class": CLICKHOUSE, "topics": "numbers", "hostname": "127.0.0.1", "port": clickhouse.port,
                       "ssl": "false", "exactlyOnce": "true"},
        "mongo": {"connector.class": MONGO, "topics": "numbers", "connection.uri": f"mongodb://127.0.0.1:{mongo.port}",
                  "database": "crash", "document.id.strategy": f"{IDS}.FullKeyStrategy"},
    }
    found = {
        "PostgreSQL": lambda: look.ids(postgres, "numbers"),
        "S3": lambda: [row["id"] for key, content in look.objects(look.s3(minio), "lake") for row in look.rows(key, content)],
        "MongoDB": lambda: [document["id"] for document in look.mongo(mongo, "crash")["numbers"].find()],
        "ClickHouse": lambda: [int(row["id"]) for row in look.clickhouse(clickhouse, "SELECT id FROM numbers")]}
    schema, sent = records.struct(records.KEY, "number"), 0
    # The broker lets go of a worker that was killed after this time, 45 s by default.
    one = run.worker("ottla", "worker", connectors, {"consumer.session.timeout.ms": 2000, "consumer.heartbeat.interval.ms": 300})
    chance, systems, began = random.Random(1), dict(zip(found, [postgres, minio, mongo, clickhouse])), time.monotonic()
    for turn in range(times):
        name = [*found][turn // 2 % len(found)]
        before = len(found[name]())
        numbers = range(sent, sent + 2 * SLICE + turn)
        send(run.broker.bootstrap, "numbers", [(records.data(schema, {"id": n}),) * 2 for n in numbers])
        sent = numbers.stop
        # Something is under way when one of both sides goes.
        one.wait(lambda: len(found[name]()) > before, 60)
        time.sleep(chance.random() / 5)
        victim = systems[name] if turn % 2 else one
        victim.kill()
        time.sleep(chance.random() / 2)
        victim.start()
    print(f"{times} kills in {time.monotonic() - began:.0f} s, {sent} records", flush=True)
    failed = expect("topic", sorted(look.topic(run.broker.bootstrap, "numbers")), list(range(sent)))
    for name, ids in found.items():
        wanted = sent // SLICE * SLICE if name == "S3" else sent
        try:
            seconds = timed(one, lambda: len(set(ids())) >= wanted, 300)
        except Failure as error:
            print(f"{name}: {error}")
            seconds = 300
        there = ids()
        missing = sorted({*range(wanted)} - {*there})
        print(f"{name}: complete after {seconds:.0f} s; {len(missing)} missing {missing[:5]}, {len(look.doubled(there))} doubled "
              f"{[*look.doubled(there).items()][:5]}", flush=True)
        failed += bool(missing or look.doubled(there) or len(there) != wanted)
    return failed


def speed(run, count):
    postgres, mongo = run.start(servers.Postgres), run.start(databases.Mongo)
    for database in ["ours", "theirs"]:
        look.postgres(postgres).execute(f"CREATE DATABASE {database}")
    send(run.broker.bootstrap, "flat", records.flat(count))
    for kind, database in [("ottla", "ours"), ("apache", "theirs")]:
        settings = {
            "postgres": {"connector.class": JDBC, "topics": "flat", "insert.mode": "upsert", "primary.key.mode": "record_key",
                         "connection.url": f"jdbc:postgresql://127.0.0.1:{postgres.port}/{database}", "connection.username": "postgres",
                         "connection.password": "x", "schema.evolution": "basic"},
            "mongo": {"connector.class": MONGO, "topics": "flat", "connection.uri": f"mongodb://127.0.0.1:{mongo.port}",
                      "database": database, "document.id.strategy": f"{IDS}.FullKeyStrategy"}}
        connection, documents = look.postgres(postgres, database), look.mongo(mongo, database)
        for name, done in [("postgres", lambda: look.count(connection, "flat") >= count),
                           ("mongo", lambda: documents["flat"].estimated_document_count() >= count)]:
            launched = time.monotonic()
            one = run.worker(kind, f"{database}-{name}", {f"{database}-{name}": settings[name]})
            one.wait(lambda: look.count(connection, "flat") > 0 if name == "postgres"
                     else documents["flat"].estimated_document_count() > 0)
            first = time.monotonic() - launched
            begun = one.cpu_seconds()
            seconds = timed(one, done)
            cpu = one.cpu_seconds() - begun
            print(f"speed: {name}, {one.kind}: {count / max(seconds, 0.01):,.0f} records/s after the first, which came after "
                  f"{first:.1f} s; {cpu:.1f} CPU seconds")
            one.stop()
    return 0
