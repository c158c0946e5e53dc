"""The MongoDB connectors under restarts, broken connections, a failover and server errors; and their authentication."""

import json
import time
import urllib.error
import urllib.request
from typing import Any

import pymongo
import secure
import servers
import worker
from mongo_servers import DEBEZIUM, SINK, SINK_CLASSES, SOURCE, STRINGS, Proxy, ReplicaSet, read

Settings = dict[str, Any]

INSERT = {"writemodel.strategy": f"{SINK_CLASSES}.writemodel.strategy.InsertOneDefaultStrategy"}


def both_sources(name: str, uri: str, snapshot: bool) -> dict[str, Settings]:
    """Both sources of the collection shop.NAME. Their topics are m.shop.NAME and d.NAME.shop.NAME."""
    return {
        f"m-{name}": {
            "connector.class": SOURCE,
            "connection.uri": uri,
            "database": "shop",
            "collection": name,
            "topic.prefix": "m",
            "startup.mode": "copy_existing" if snapshot else "latest",
            **STRINGS,
        },
        f"d-{name}": {
            "connector.class": DEBEZIUM,
            "mongodb.connection.string": uri,
            "topic.prefix": f"d.{name}",
            "capture.scope": "collection",
            "capture.target": f"shop.{name}",
            "snapshot.mode": "initial" if snapshot else "no_data",
            "tombstones.on.delete": "false",
            "key.converter.schemas.enable": "false",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
        },
    }


def sink(topic: str, uri: str, **more: Any) -> Settings:
    return {
        "connector.class": SINK,
        "connection.uri": uri,
        "database": "out",
        "topics": topic,
        **STRINGS,
        **INSERT,
        "errors.tolerance": "all",
        "errors.deadletterqueue.topic.name": f"dead-{topic}",
        "errors.deadletterqueue.topic.replication.factor": 1,
        **more,
    }


def create(one: Any, name: str, settings: Settings) -> str:
    """Returns the worker's objection, if it has one."""
    body = json.dumps({key: str(value) for key, value in settings.items()}).encode()
    request = urllib.request.Request(
        f"http://127.0.0.1:{one.port}/connectors/{name}/config",
        body,
        {"Content-Type": "application/json"},
        method="PUT",
    )
    try:
        urllib.request.urlopen(request, timeout=30).close()
    except urllib.error.HTTPError as error:
        return str(json.load(error)["message"])
    return ""


def failure(one: Any) -> str:
    """Waits for a task to fail, and returns why."""
    try:
        one.until(lambda: False, 60)
    except RuntimeError as error:
        return str(error)
    return ""


def has_offsets(one: Any) -> bool:
    try:
        names = [name for name in one.connectors if name[:2] in ("m-", "d-")]
        return all(one.ask(f"/connectors/{name}/offsets")["offsets"] for name in names)
    except OSError:
        return False


def arrived(scenario: Any, run: Any, one: Any, name: str, wanted: list[int]) -> int:
    """Waits for the last of the IDs, and compares them all."""

    def identifiers(topic: str) -> list[int]:
        keys = [json.loads(record.key or "") for record in read(run, topic)]
        return [int(key.get("id", key.get("_id"))) for key in keys if not isinstance(key.get("_id"), dict)]

    failed = 0
    for topic in [f"m.shop.{name}", f"d.{name}.shop.{name}"]:
        one.until(lambda topic=topic: wanted[-1] in identifiers(topic))
        failed += scenario.expect(f"changes in {topic}", identifiers(topic), wanted)
    return failed


def positions(scenario: Any, run: Any, replica_set: ReplicaSet) -> int:
    """A position is kept before the first change and after a copy."""
    shop, uri, proxy = replica_set.client.shop, f"mongodb://{replica_set.hosts[0]}", Proxy(replica_set.members[0].port)
    shop.copied.insert_many([{"_id": 1}, {"_id": 2}])
    connectors = (
        both_sources("copied", uri, True) | both_sources("quiet", uri, False) | both_sources("empty", uri, True)
    )
    one = run.worker(
        worker.Ottla,
        "positions",
        connectors | both_sources("cut", f"mongodb://127.0.0.1:{proxy.port}/?directConnection=true", False),
    )
    one.until(lambda: has_offsets(one))
    failed = arrived(scenario, run, one, "copied", [1, 2])
    proxy.cut()
    shop.cut.insert_many([{"_id": number} for number in range(10)])
    proxy.is_cut = False
    shop.cut.insert_one({"_id": 10})
    failed += arrived(scenario, run, one, "cut", list(range(11)))
    one.stop()
    shop.copied.delete_one({"_id": 2})
    for name in ["copied", "quiet", "empty"]:
        shop[name].insert_one({"_id": 3})
    shop.empty.delete_one({"_id": 3})
    shop.empty.insert_one({"_id": 4})
    one.start()
    failed += arrived(scenario, run, one, "copied", [1, 2, 2, 3]) + arrived(scenario, run, one, "empty", [3, 3, 4])
    shop.quiet.drop()
    shop.quiet.insert_one({"_id": 4})
    failed += arrived(scenario, run, one, "quiet", [3, 4])
    one.stop()
    return failed


def large_event(scenario: Any, run: Any, replica_set: ReplicaSet) -> int:
    """An event above 16 MiB arrives in fragments."""
    collection = replica_set.client.shop.create_collection("large", changeStreamPreAndPostImages={"enabled": True})
    collection.insert_one({"_id": 1, "text": "x" * (9 << 20)})
    settings = both_sources("large", f"mongodb://{replica_set.hosts[0]}", False)["d-large"]
    one = run.worker(
        worker.Ottla,
        "large",
        {
            "d-large": {
                **settings,
                "capture.mode": "change_streams_update_full_with_pre_image",
                "cursor.oversize.handling.mode": "split",
                "field.exclude.list": "shop.large.text",
            }
        },
    )
    one.until(lambda: has_offsets(one))
    collection.update_one({"_id": 1}, {"$set": {"n": 1}})
    one.until(lambda: read(run, "d.large.shop.large"))
    event = json.loads(read(run, "d.large.shop.large")[0].value or "")["payload"]
    one.stop()
    return int(scenario.expect("a split event", (event["before"], event["after"]), ('{"_id": 1}', '{"_id": 1,"n": 1}')))


def history_lost(scenario: Any, run: Any, replica_set: ReplicaSet) -> int:
    """A failpoint stands in for an oplog that has rolled over."""
    client = replica_set.client
    client.shop.lapsed.insert_one({"_id": 1})
    connectors = both_sources("lapsed", f"mongodb://{replica_set.hosts[0]}", True)
    connectors["d-lapsed"] |= {
        "snapshot.mode": "when_needed",
        "mongodb.connection.string": f"mongodb://{replica_set.hosts[0]}/?appName=d",
    }
    connectors["m-lapsed"] |= {"poll.await.time.ms": 200, "errors.tolerance": "all"}
    one = run.worker(worker.Ottla, "lapsed", connectors)
    failed = arrived(scenario, run, one, "lapsed", [1])

    def lose(application: str) -> None:
        client.admin.command(
            "configureFailPoint",
            "failCommand",
            mode={"times": 1},
            data={"failCommands": ["getMore"], "errorCode": 286, "appName": application},
        )

    lose("d")
    one.until(lambda: len(read(run, "d.lapsed.shop.lapsed")) == 2)
    lose("ottla")
    failed += scenario.expect(
        "lost history fails the task", "Changes since the last offset are lost" in failure(one), True
    )
    one.stop()
    return int(failed)


def blame(scenario: Any, run: Any, replica_set: ReplicaSet) -> int:
    """Only a record's own errors make it a dead letter, and a lost reply doubles nothing."""
    client, uri = replica_set.client, f"mongodb://{replica_set.hosts[0]}"
    client.out.create_collection("mixed", validator={"n": {"$gte": 0}})
    values = [
        '{"_id": 1, "n": 1}',
        '{"_id": 1, "n": 2}',
        '{"_id": 2, "n": -1}',
        "not JSON",
        '{"_id": [1], "n": 1}',
        '{"_id": 3, "n": 3}',
    ]
    scenario.send(run.broker.bootstrap, "mixed", [("k", value) for value in values])
    one = run.worker(worker.Ottla, "blame", {"mixed": sink("mixed", uri), "lost": sink("lost", uri)})
    one.until(lambda: client.out.mixed.count_documents({}) == 2 and len(read(run, "dead-mixed")) >= 4)
    failed = scenario.expect("dead letters", [record.value for record in read(run, "dead-mixed")], values[1:5])
    client.admin.command(
        "configureFailPoint",
        "failCommand",
        mode={"times": 2},
        data={"failCommands": ["insert"], "writeConcernError": {"code": 91, "errmsg": "shutting down"}},
    )
    for batch in [range(8), range(8, 9)]:
        scenario.send(run.broker.bootstrap, "lost", [("k", json.dumps({"n": number})) for number in batch])
        one.until(lambda last=batch[-1]: client.out.lost.find_one({"n": last}))
    failed += scenario.expect(
        "documents after repeated writes", (client.out.lost.count_documents({}), read(run, "dead-lost")), (9, [])
    )
    scenario.send(run.broker.bootstrap, "concern", [("k", "{}")] * 8)
    create(one, "concern", sink("concern", f"{uri}/?w=7"))
    failed += scenario.expect(
        "an unsatisfiable write concern", ("MongoDB error 100" in failure(one), read(run, "dead-concern")), (True, [])
    )
    one.stop()
    return int(failed)


def failover(scenario: Any, run: Any, replica_set: ReplicaSet) -> int:
    """The only host in the connection string is the primary, which is killed."""
    client, uri = replica_set.client, f"mongodb://{replica_set.hosts[0]}"
    one = run.worker(
        worker.Ottla,
        "failover",
        both_sources("moved", uri, False) | {"sink": sink("m.shop.moved", uri, collection="moved")},
    )
    one.until(lambda: has_offsets(one))
    for number in range(100):
        client.shop.moved.insert_one({"_id": number})
        if number == 50:
            one.until(lambda: client.out.moved.find_one())
            replica_set.members[0].kill()
    failed = arrived(scenario, run, one, "moved", list(range(100)))
    one.until(lambda: client.out.moved.find_one({"documentKey._id": 99}))
    failed += scenario.expect(
        "documents after a failover", (client.out.moved.count_documents({}), read(run, "dead-m.shop.moved")), (100, [])
    )
    one.stop()
    return int(failed)


class Authenticating(secure.Mongo):
    def command(self) -> list[Any]:
        # The test's client and server certificates have the same issuer and organization.
        return [*super().command(), "--auth", "--setParameter", "enforceUserClusterSeparation=false"]


def authentication(scenario: Any, run: Any) -> int:
    authority = secure.Authority(run.folder / "authority")
    server, certificate = run.start(Authenticating, authority), authority.sign("client")
    client: Any = pymongo.MongoClient("127.0.0.1", server.port, tls=True, tlsCAFile=str(authority.certificate))
    # SASLprep removes the soft hyphen and turns the Roman numeral into two letters.
    client.admin.command("createUser", "root", pwd="aIX", roles=["root"])
    client = pymongo.MongoClient(
        "127.0.0.1", server.port, tls=True, tlsCAFile=str(authority.certificate), username="root", password="aIX"
    )
    subject = (
        servers.quiet(["openssl", "x509", "-in", certificate, "-noout", "-subject", "-nameopt", "RFC2253"])
        .strip()
        .removeprefix("subject=")
    )
    client["$external"].command("createUser", subject, roles=[{"role": "readWrite", "db": "out"}])
    client.admin.command("createUser", "reader", pwd="secret", roles=[{"role": "read", "db": "out"}])
    host, tls = f"127.0.0.1:{server.port}", f"tls=true&tlsCAFile={authority.certificate}"
    uris = {
        "saslprep": f"mongodb://root:a%C2%AD%E2%85%A8@{host}/?{tls}",
        "x509": f"mongodb://{host}/?{tls}&authMechanism=MONGODB-X509&tlsCertificateKeyFile={certificate}",
    }
    scenario.send(run.broker.bootstrap, "secure", [("k", "{}")])
    one = run.worker(
        worker.Ottla, "authentication", {name: sink("secure", uri, collection=name) for name, uri in uris.items()}
    )
    one.until(lambda: all(client.out[name].find_one() for name in uris))
    objections = {
        "authentication failed": f"mongodb://root:wrong@{host}/?{tls}",
        "not authorized to insert": f"mongodb://reader:secret@{host}/?{tls}",
        "certificate": f"mongodb://root:aIX@{host}/?tls=true",
    }
    failed = 0
    for wanted, uri in objections.items():
        message = create(one, "invalid", sink("secure", uri))
        failed += scenario.expect(f"validation says {wanted!r}", wanted if wanted in message else message, wanted)
    one.stop()
    server.stop()
    return failed


class Misnamed(secure.Mongo):
    def command(self) -> list[Any]:
        return [*super().command(), "--replSet", "misnamed"]


def unreachable_name(scenario: Any, run: Any) -> int:
    """The member calls itself by a name that its certificate lacks, so only the seed's address works."""
    authority = secure.Authority(run.folder / "authority")
    server = run.start(Misnamed, authority)
    uri = f"mongodb://127.0.0.1:{server.port}/?tls=true&tlsCAFile={authority.certificate}"
    client: Any = pymongo.MongoClient(uri, directConnection=True)
    client.admin.command(
        "replSetInitiate", {"_id": "misnamed", "members": [{"_id": 0, "host": f"localhost:{server.port}"}]}
    )
    while not client.admin.command("hello")["isWritablePrimary"]:
        time.sleep(0.1)
    client.shop.misnamed.insert_one({"_id": 1})
    one = run.worker(worker.Ottla, "misnamed-worker", both_sources("misnamed", uri, True))
    failed = arrived(scenario, run, one, "misnamed", [1])
    one.stop()
    server.kill()
    return failed


class Process(servers.Server):
    def __init__(self, folder: Any, program: str, *options: str) -> None:
        super().__init__(folder)
        self.words = [
            servers.conda() / program,
            "--port",
            self.port,
            "--bind_ip",
            "127.0.0.1",
            "--nounixsocket",
            *options,
        ]

    def command(self) -> list[Any]:
        return self.words


def sharded(scenario: Any, run: Any) -> int:
    """Through mongos: two shards, one of which is also the config server."""

    def start(name: str, program: str, *options: str) -> str:
        run.started.append(Process(run.folder / name, program, *options))
        return f"127.0.0.1:{run.started[-1].start().port}"

    first, shards = len(run.started), {}
    for name in ["config", "shard"]:
        host = start(
            name,
            "mongod",
            f"--{name}svr",
            "--replSet",
            name,
            "--dbpath",
            ".",
            "--wiredTigerCacheSizeGB",
            "0.25",
            "--setParameter",
            "periodicNoopIntervalSecs=1",
        )
        member: Any = pymongo.MongoClient(host, directConnection=True)
        member.admin.command("replSetInitiate", {"_id": name, "members": [{"_id": 0, "host": host}]})
        shards[name] = f"{name}/{host}"
    uri = f"mongodb://{start('mongos', 'mongos', '--configdb', shards['config'])}"
    client: Any = pymongo.MongoClient(uri, serverSelectionTimeoutMS=90_000)
    client.admin.command("transitionFromDedicatedConfigServer")
    client.admin.command("addShard", shards["shard"])
    client.admin.command("shardCollection", "shop.sharded", key={"_id": "hashed"})
    client.shop.sharded.insert_one({"_id": 0})
    one = run.worker(
        worker.Ottla,
        "sharded",
        both_sources("sharded", uri, True) | {"sink": sink("m.shop.sharded", uri, collection="sharded")},
    )
    one.until(lambda: has_offsets(one))
    for number in range(1, 20):
        client.shop.sharded.insert_one({"_id": number})
    failed = arrived(scenario, run, one, "sharded", list(range(20)))
    one.until(lambda: client.out.sharded.count_documents({}) == 20)
    for process in reversed(run.started[first:]):
        process.kill()
    return failed


def run(scenario: Any, run: Any) -> int:
    failed = authentication(scenario, run) + unreachable_name(scenario, run) + sharded(scenario, run)
    replica_set = ReplicaSet(run, 3)
    return failed + sum(
        check(scenario, run, replica_set) for check in [positions, large_event, history_lost, blame, failover]
    )
