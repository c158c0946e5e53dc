"""The MongoDB connectors under restarts, broken connections, a failover and server errors; and their authentication."""

import json
import signal
from pathlib import Path
from typing import Any

import pymongo
import pytest
import secure
from mongo_servers import DEBEZIUM, SINK, SINK_CLASSES, SOURCE, STRINGS, Proxy, ReplicaSet, read
from sink_run import Run, send

from harness import databases, install, servers
from harness.waiting import until
from harness.worker import Worker, strings

pytestmark = pytest.mark.requires("micromamba", "kcat")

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


@pytest.fixture
def replica_set(run: Run) -> ReplicaSet:
    return ReplicaSet(run, 3)


def create(one: Worker, name: str, settings: Settings) -> str:
    """Returns the worker's objection, if it has one."""
    status, body = one.ask("PUT", f"/connectors/{name}/config", strings(settings))
    return "" if status in (200, 201) else str(body["message"])


def failure(one: Worker) -> str:
    """Waits for a task to fail, and returns why."""
    return until("a task fails", lambda: "".join(map(one.failure, one.request("GET", "/connectors"))))


def has_offsets(one: Worker) -> bool:
    responses = [one.ask("GET", f"/connectors/{name}/offsets") for name in one.connectors if name[:2] in ("m-", "d-")]
    return all(status == 200 and body["offsets"] for status, body in responses)


def arrived(run: Run, one: Worker, name: str, wanted: list[int]) -> None:
    """Waits for the last of the IDs, and compares them all."""

    def identifiers(topic: str) -> list[int]:
        keys = [json.loads(record.key or "") for record in read(run, topic)]
        return [int(key.get("id", key.get("_id"))) for key in keys if not isinstance(key.get("_id"), dict)]

    for topic in [f"m.shop.{name}", f"d.{name}.shop.{name}"]:
        one.wait(lambda topic=topic: wanted[-1] in identifiers(topic))
        assert identifiers(topic) == wanted, f"changes in {topic}"


def test_positions(run: Run, replica_set: ReplicaSet) -> None:
    """A position is kept before the first change and after a copy."""
    shop, uri, proxy = replica_set.client.shop, f"mongodb://{replica_set.hosts[0]}", Proxy(replica_set.members[0].port)
    shop.copied.insert_many([{"_id": 1}, {"_id": 2}])
    connectors = (
        both_sources("copied", uri, True) | both_sources("quiet", uri, False) | both_sources("empty", uri, True)
    )
    one = run.worker(
        "ottla",
        "positions",
        connectors | both_sources("cut", f"mongodb://127.0.0.1:{proxy.port}/?directConnection=true", False),
    )
    one.wait(lambda: has_offsets(one))
    arrived(run, one, "copied", [1, 2])
    proxy.cut()
    shop.cut.insert_many([{"_id": number} for number in range(10)])
    proxy.is_cut = False
    shop.cut.insert_one({"_id": 10})
    arrived(run, one, "cut", list(range(11)))
    one.stop()
    shop.copied.delete_one({"_id": 2})
    for name in ["copied", "quiet", "empty"]:
        shop[name].insert_one({"_id": 3})
    shop.empty.delete_one({"_id": 3})
    shop.empty.insert_one({"_id": 4})
    one.start()
    arrived(run, one, "copied", [1, 2, 2, 3])
    arrived(run, one, "empty", [3, 3, 4])
    shop.quiet.drop()
    shop.quiet.insert_one({"_id": 4})
    arrived(run, one, "quiet", [3, 4])
    one.stop()


def test_large_event(run: Run, replica_set: ReplicaSet) -> None:
    """An event above 16 MiB arrives in fragments."""
    collection = replica_set.client.shop.create_collection("large", changeStreamPreAndPostImages={"enabled": True})
    collection.insert_one({"_id": 1, "text": "x" * (9 << 20)})
    settings = both_sources("large", f"mongodb://{replica_set.hosts[0]}", False)["d-large"]
    one = run.worker(
        "ottla",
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
    one.wait(lambda: has_offsets(one))
    collection.update_one({"_id": 1}, {"$set": {"n": 1}})
    one.wait(lambda: read(run, "d.large.shop.large"))
    event = json.loads(read(run, "d.large.shop.large")[0].value or "")["payload"]
    one.stop()
    assert (event["before"], event["after"]) == ('{"_id": 1}', '{"_id": 1,"n": 1}'), "a split event"


def test_history_lost(run: Run, replica_set: ReplicaSet) -> None:
    """A failpoint stands in for an oplog that has rolled over."""
    client = replica_set.client
    client.shop.lapsed.insert_one({"_id": 1})
    connectors = both_sources("lapsed", f"mongodb://{replica_set.hosts[0]}", True)
    connectors["d-lapsed"] |= {
        "snapshot.mode": "when_needed",
        "mongodb.connection.string": f"mongodb://{replica_set.hosts[0]}/?appName=d",
    }
    connectors["m-lapsed"] |= {"poll.await.time.ms": 200, "errors.tolerance": "all"}
    one = run.worker("ottla", "lapsed", connectors)
    arrived(run, one, "lapsed", [1])

    def lose(application: str) -> None:
        client.admin.command(
            "configureFailPoint",
            "failCommand",
            mode={"times": 1},
            data={"failCommands": ["getMore"], "errorCode": 286, "appName": application},
        )

    lose("d")
    one.wait(lambda: len(read(run, "d.lapsed.shop.lapsed")) == 2)
    lose("ottla")
    assert "Changes since the last offset are lost" in failure(one), "lost history fails the task"
    one.stop()


def test_blame(run: Run, replica_set: ReplicaSet) -> None:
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
    send(run.broker.bootstrap, "mixed", [("k", value) for value in values])
    one = run.worker("ottla", "blame", {"mixed": sink("mixed", uri), "lost": sink("lost", uri)})
    one.wait(lambda: client.out.mixed.count_documents({}) == 2 and len(read(run, "dead-mixed")) >= 4)
    assert [record.value for record in read(run, "dead-mixed")] == values[1:5], "dead letters"
    client.admin.command(
        "configureFailPoint",
        "failCommand",
        mode={"times": 2},
        data={"failCommands": ["insert"], "writeConcernError": {"code": 91, "errmsg": "shutting down"}},
    )
    for batch in [range(8), range(8, 9)]:
        send(run.broker.bootstrap, "lost", [("k", json.dumps({"n": number})) for number in batch])
        one.wait(lambda last=batch[-1]: client.out.lost.find_one({"n": last}))
    assert (client.out.lost.count_documents({}), read(run, "dead-lost")) == (9, []), "documents after repeated writes"
    send(run.broker.bootstrap, "concern", [("k", "{}")] * 8)
    create(one, "concern", sink("concern", f"{uri}/?w=7"))
    assert ("MongoDB error 100" in failure(one), read(run, "dead-concern")) == (True, []), (
        "an unsatisfiable write concern"
    )
    one.stop()


class Mongo6(databases.Mongo):
    """The last version that can run without a journal."""

    @staticmethod
    def programs() -> Path:
        return install.conda("mongodb=6.0.12") / "bin"


class WithoutJournal(Mongo6):
    def command(self) -> list[object]:
        return [*super().command(), "--nojournal"]


def test_standalone_without_journal(run: Run) -> None:
    """It rejects `j: true` as the in-memory engine does."""
    uri = f"mongodb://127.0.0.1:{run.start(WithoutJournal).port}"
    client: pymongo.MongoClient[Any] = pymongo.MongoClient(uri)
    with pytest.raises(pymongo.errors.OperationFailure, match="'j' option"):
        client.out.command("insert", "probe", documents=[{}], writeConcern={"j": True})
    send(run.broker.bootstrap, "volatile", [("0", '{"n": 0}'), ("0", '{"n": 1}')])
    one = run.worker("ottla", "volatile", {"sink": sink("volatile", uri, **{"max.batch.size": 1})})
    one.wait(lambda: [it["n"] for it in client.out.volatile.find()] == [0, 1])


@pytest.mark.parametrize("version", [databases.Mongo, Mongo6])
def test_standalone_crash(run: Run, version: type[databases.Mongo]) -> None:
    """The server is killed as soon as a write is visible, which can be before it is in the journal."""
    server = run.start(version)
    uri = f"mongodb://127.0.0.1:{server.port}"
    client: pymongo.MongoClient[Any] = pymongo.MongoClient(uri)
    send(run.broker.bootstrap, "crash", [("0", '{"_id": 0}')])
    provided = {"document.id.strategy": f"{SINK_CLASSES}.processor.id.strategy.ProvidedInValueStrategy",
                "writemodel.strategy": f"{SINK_CLASSES}.writemodel.strategy.ReplaceOneDefaultStrategy"}
    one = run.worker("ottla", "crash", {"sink": sink("crash", uri, **provided)})
    for number in range(1, 5):
        one.wait(lambda number=number: client.out.crash.count_documents({}) == number)
        client.admin.command("setParameter", journalCommitInterval=500)
        send(run.broker.bootstrap, "crash", [("0", json.dumps({"_id": number}))])
        until("the write", lambda number=number: client.out.crash.find_one({"_id": number}), 60, pause=0.01)
        server.kill()
        server.start()
    one.wait(lambda: client.out.crash.count_documents({}) == 5)


def test_failover(run: Run, replica_set: ReplicaSet) -> None:
    """The only host in the connection string is the primary, which is killed."""
    client, uri = replica_set.client, f"mongodb://{replica_set.hosts[0]}"
    one = run.worker(
        "ottla",
        "failover",
        both_sources("moved", uri, False) | {"sink": sink("m.shop.moved", uri, collection="moved")},
    )
    one.wait(lambda: has_offsets(one))
    for number in range(100):
        client.shop.moved.insert_one({"_id": number})
        if number == 50:
            one.wait(lambda: client.out.moved.find_one())
            replica_set.members[0].kill()
    arrived(run, one, "moved", list(range(100)))
    one.wait(lambda: client.out.moved.find_one({"documentKey._id": 99}))
    assert (client.out.moved.count_documents({}), read(run, "dead-m.shop.moved")) == (100, []), (
        "documents after a failover"
    )
    one.stop()


class Authenticating(secure.Mongo):
    def command(self) -> list[Any]:
        # The test's client and server certificates have the same issuer and organization.
        return [*super().command(), "--auth", "--setParameter", "enforceUserClusterSeparation=false"]


@pytest.mark.requires("openssl")
def test_authentication(run: Run) -> None:
    authority = secure.Authority(run.folder / "authority")
    server, certificate = run.start(Authenticating, authority), authority.sign("client")
    client: Any = pymongo.MongoClient("127.0.0.1", server.port, tls=True, tlsCAFile=str(authority.certificate))
    # SASLprep removes the soft hyphen and turns the Roman numeral into two letters.
    client.admin.command("createUser", "root", pwd="aIX", roles=["root"])
    client = pymongo.MongoClient(
        "127.0.0.1", server.port, tls=True, tlsCAFile=str(authority.certificate), username="root", password="aIX"
    )
    subject = (
        servers.output("openssl", "x509", "-in", certificate, "-noout", "-subject", "-nameopt", "RFC2253")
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
    send(run.broker.bootstrap, "secure", [("k", "{}")])
    one = run.worker(
        "ottla", "authentication", {name: sink("secure", uri, collection=name) for name, uri in uris.items()}
    )
    one.wait(lambda: all(client.out[name].find_one() for name in uris))
    objections = {
        "authentication failed": f"mongodb://root:wrong@{host}/?{tls}",
        "not authorized to insert": f"mongodb://reader:secret@{host}/?{tls}",
        "certificate": f"mongodb://root:aIX@{host}/?tls=true",
    }
    for wanted, uri in objections.items():
        message = create(one, "invalid", sink("secure", uri))
        assert wanted in message, message
    one.stop()
    server.stop()


class Misnamed(secure.Mongo):
    def command(self) -> list[Any]:
        return [*super().command(), "--replSet", "misnamed"]


@pytest.mark.requires("openssl")
def test_unreachable_name(run: Run) -> None:
    """The member calls itself by a name that its certificate lacks, so only the seed's address works."""
    authority = secure.Authority(run.folder / "authority")
    server = run.start(Misnamed, authority)
    uri = f"mongodb://127.0.0.1:{server.port}/?tls=true&tlsCAFile={authority.certificate}"
    client: Any = pymongo.MongoClient(uri, directConnection=True)
    client.admin.command(
        "replSetInitiate", {"_id": "misnamed", "members": [{"_id": 0, "host": f"localhost:{server.port}"}]}
    )
    until("the member is the primary", lambda: client.admin.command("hello")["isWritablePrimary"])
    client.shop.misnamed.insert_one({"_id": 1})
    one = run.worker("ottla", "misnamed-worker", both_sources("misnamed", uri, True))
    arrived(run, one, "misnamed", [1])
    one.stop()
    server.kill()


class Process(servers.Server):
    #: A member of a sharded cluster takes long to shut down.
    stop_signal = signal.SIGKILL

    def __init__(self, folder: Any, program: str, *options: str) -> None:
        super().__init__(folder)
        self.words = [
            databases.Mongo.programs() / program,
            "--port",
            self.port,
            "--bind_ip",
            "127.0.0.1",
            "--nounixsocket",
            *options,
        ]

    def command(self) -> list[Any]:
        return self.words


def test_sharded(run: Run) -> None:
    """Through mongos: two shards, one of which is also the config server."""

    def start(name: str, program: str, *options: str) -> str:
        return f"127.0.0.1:{servers.started(run.stack, Process(run.folder / name, program, *options)).port}"

    shards = {}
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
        "ottla",
        "sharded",
        both_sources("sharded", uri, True) | {"sink": sink("m.shop.sharded", uri, collection="sharded")},
    )
    one.wait(lambda: has_offsets(one))
    for number in range(1, 20):
        client.shop.sharded.insert_one({"_id": number})
    arrived(run, one, "sharded", list(range(20)))
    one.wait(lambda: client.out.sharded.count_documents({}) == 20)
