"""The Redis sink, with a replica, Sentinel and Redis Cluster."""

import pytest
from store_harness import STORE_PASSWORD, Harness, Sinks

from harness import databases, nodes
from harness.eventually import eventually
from harness.servers import output

pytestmark = pytest.mark.requires("micromamba", "openssl")

CLASS = "com.github.jcustenborder.kafka.connect.redis.RedisSinkConnector"
#: The user of the sink, who may not do more than it needs.
USER = "user writer on >secret ~* +set +del +mget +multi +exec +select +role +ping +asking +cluster|slots +readonly"


class Redis(databases.Redis):
    """Accepts only TLS with a client certificate."""

    def __init__(self, harness: Harness, *lines: str, is_sentinel: bool = False) -> None:
        port = nodes.free_port()
        super().__init__(harness.directory / f"redis-{port}")
        self.port = port
        self.endpoint, self.is_sentinel = f"127.0.0.1:{port}", is_sentinel
        pem, authority = harness.authority.sign(f"redis-{port}"), harness.authority.certificate
        self.tls = ["--tls", "--cacert", authority, "--cert", pem, "--key", pem]
        usual = ["port 0", f"tls-port {port}", "bind 127.0.0.1", f"tls-cert-file {pem}", f"tls-key-file {pem}",
                 f"tls-ca-cert-file {authority}", "tls-replication yes"]
        if not is_sentinel:
            usual += ['save ""', "repl-diskless-sync-delay 0", USER]
        (self.directory / "redis.conf").write_text("\n".join([*usual, *lines, ""]))

    def command(self) -> list[object]:
        return [self.programs() / "redis-server", "redis.conf", *(["--sentinel"] if self.is_sentinel else [])]

    def ask(self, *words: object, database: int = 0) -> str:
        return output(self.programs() / "redis-cli", *self.tls, "-p", self.port, "-n", database, *words).strip()

    def values(self, database: int) -> dict[str, str]:
        keys = self.ask("KEYS", "key-*", database=database).split()
        command = (self.programs() / "redis-cli", *self.tls, "-p", self.port, "-n", database)
        found = output(*command, stdin="".join(f"GET {key}\n" for key in keys)).splitlines()
        return dict(zip(keys, found, strict=False))


def config(harness: Harness, *hosts: Redis) -> dict[str, object]:
    return {"connector.class": CLASS, "topics": "prices", "redis.hosts": ",".join(host.endpoint for host in hosts),
            "redis.username": "writer", "redis.password": "secret", "redis.ssl.enabled": "true",
            "redis.ssl.truststore.path": harness.authority.certificate, "redis.operation.timeout.ms": 2000,
            "redis.ssl.keystore.path": harness.keystore("client"), "redis.ssl.keystore.password": STORE_PASSWORD}


class Prices:
    """Produces rounds of records, and knows what Redis must hold afterwards."""

    def __init__(self, worker: Sinks) -> None:
        self.worker, self.rounds = worker, 0
        self.expected: dict[str, str] = {}

    def produce(self) -> None:
        self.rounds += 1
        keys = [f"key-{self.rounds}-{number}" for number in range(100)]
        records = [(key, value) for key in keys for value in ("old", None, key.upper())]
        self.worker.produce("prices", records + [(key, None) for key in keys[::10]])
        self.expected.update({key: key.upper() for key in keys if key not in keys[::10]})


def replicated(harness: Harness) -> tuple[Redis, Redis]:
    master = harness.start(Redis(harness))
    replica = harness.start(Redis(harness, f"replicaof 127.0.0.1 {master.port}"))
    eventually("the replica is connected", lambda: "master_link_status:up" in replica.ask("INFO"), True)
    return master, replica


def test_replica_and_failover(harness: Harness) -> None:
    (master, replica), prices = replicated(harness), Prices(harness.worker())
    settings = config(harness, replica, master)
    harness.expect_test(prices.worker, settings, True, "database 1 is accessible")
    harness.expect_test(prices.worker, {**settings, "redis.password": "wrong"}, False, "Check the user name")
    prices.produce()
    prices.worker.sink("sink", settings)
    eventually("the master is found behind its replica", lambda: replica.values(1), prices.expected)
    replica.ask("REPLICAOF", "NO", "ONE")
    prices.produce()
    eventually("the old master has records that the new one lacks", lambda: master.values(1), prices.expected)
    master.ask("REPLICAOF", "127.0.0.1", replica.port)
    eventually("they are repeated without a new record", lambda: replica.values(1), prices.expected)
    prices.produce()
    eventually("the sink follows the failover", lambda: replica.values(1), prices.expected)
    replica.ask("ACL", "SETUSER", "writer", "-del")
    prices.produce()
    prices.worker.expect_failure("sink", "NOPERM")


def test_sentinel(harness: Harness) -> None:
    (master, replica), prices = replicated(harness), Prices(harness.worker())
    lines = (f"sentinel monitor shop 127.0.0.1 {master.port} 1", "sentinel down-after-milliseconds shop 1000",
             "requirepass watch")
    watcher = harness.start(Redis(harness, *lines, is_sentinel=True))
    watcher.tls += ["--no-auth-warning", "-a", "watch"]
    settings = {**config(harness, watcher), "redis.client.mode": "Sentinel", "redis.sentinel.master": "shop",
                "redis.sentinel.password": "watch"}
    harness.expect_test(prices.worker, {**settings, "redis.sentinel.master": "x"}, False, "no master named x")
    prices.produce()
    prices.worker.sink("sink", settings)
    eventually("the master is found", lambda: replica.values(1), prices.expected)
    eventually("the sentinel knows the replica",
               lambda: "ok" in watcher.ask("SENTINEL", "REPLICAS", "shop").split(), True)
    master.kill()
    prices.produce()
    eventually("the sink follows the failover", lambda: replica.values(1), prices.expected)


def test_cluster(harness: Harness) -> None:
    lines = ("cluster-enabled yes", "tls-cluster yes", "cluster-node-timeout 1000")
    members = [harness.start(Redis(harness, *lines, f"cluster-port {nodes.free_port()}")) for _ in range(4)]
    *masters, spare = members
    masters[0].ask("--cluster", "create", *(master.endpoint for master in masters), "--cluster-yes")
    ids = [master.ask("CLUSTER", "MYID") for master in masters]
    spare.ask("--cluster", "add-node", spare.endpoint, masters[0].endpoint, "--cluster-slave",
              "--cluster-master-id", ids[0])
    eventually("the cluster is up", lambda: all("state:ok" in it.ask("CLUSTER", "INFO") for it in members), True)
    prices = Prices(harness.worker())

    def values() -> dict[str, str]:
        return {key: value for master in masters for key, value in master.values(0).items()}

    settings = {**config(harness, masters[0]), "redis.client.mode": "Cluster"}
    harness.expect_test(prices.worker, config(harness, masters[0]), False, "redis.client.mode=Cluster")
    harness.expect_test(prices.worker, {**settings, "redis.password": "wrong"}, False, "Check the user name")
    prices.produce()
    prices.worker.sink("sink", settings)
    eventually("each master has its keys", values, prices.expected)
    masters[0].ask("--cluster", "reshard", masters[0].endpoint, "--cluster-from", ids[1], "--cluster-to", ids[2],
                   "--cluster-slots", 300, "--cluster-yes")
    prices.produce()
    eventually("keys follow their slots", values, prices.expected)
    eventually("the replica is in sync", lambda: spare.ask("DBSIZE") == masters[0].ask("DBSIZE"), True)
    masters[0].kill()
    masters[0] = spare
    prices.produce()
    eventually("the sink survives the death of its only configured node", values, prices.expected)
