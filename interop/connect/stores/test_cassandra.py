"""The Cassandra sink, against a cluster of two nodes."""

import datetime
import decimal
import uuid
from typing import Any

import cassandra.auth
import cassandra.cluster
import cassandra.util
import pytest
from store_harness import STORE_PASSWORD, Harness, Sinks

from harness.databases import Cassandra
from harness.eventually import eventually
from harness.waiting import until
from harness.worker import JSON

CLASS = "com.datastax.oss.kafka.sink.CassandraSinkConnector"
CODE = "00112233-4455-6677-8899-aabbccddeeff"


def logical(kind: str, name: str) -> dict[str, object]:
    return {"type": kind, "name": f"io.debezium.{name}"}


def struct(**fields: dict[str, object]) -> dict[str, object]:
    return {"type": "struct", "fields": [{"field": name, **schema} for name, schema in fields.items()]}


INT: dict[str, object] = {"type": "int32"}
BYTES: dict[str, object] = {"type": "bytes"}
TEXT: dict[str, object] = {"type": "string"}
#: By column: its type, the schema and the value in the record, and what the driver reads back.
TYPES: dict[str, tuple[str, dict[str, object], object, object]] = {
    "whole": ("varint", {"type": "int64"}, -129, -129),
    "made": ("timestamp", logical("int64", "time.MicroTimestamp"), 1_577_934_245_678_901,
             datetime.datetime(2020, 1, 2, 3, 4, 5, 678_000)),
    "zoned": ("timestamp", logical("string", "time.ZonedTimestamp"), "2020-01-02T03:04:05+01:00",
              datetime.datetime(2020, 1, 2, 2, 4, 5)),
    "day": ("date", logical("int32", "time.Date"), 18_263, cassandra.util.Date("2020-01-02")),
    "hour": ("time", logical("int64", "time.MicroTime"), 3_600_000_001, cassandra.util.Time("01:00:00.000001")),
    "span": ("duration", logical("string", "time.Interval"), "P1Y2M3DT0H0M1S", cassandra.util.Duration(14, 3, 10**9)),
    "price": ("decimal", {**logical("struct", "data.VariableScaleDecimal"), **struct(scale=INT, value=BYTES)},
              {"scale": 2, "value": "BOI="}, decimal.Decimal("12.50")),
    "code": ("uuid", logical("string", "data.Uuid"), CODE, uuid.UUID(CODE)),
    "embedding": ("vector<float, 2>", {"type": "array", "items": {"type": "float"}}, [0.5, 1], [0.5, 1]),
    "tags": ("set<text>", {"type": "array", "items": TEXT}, ["b", "a"], {"a", "b"}),
    "sizes": ("map<text, int>", {"type": "map", "keys": TEXT, "values": INT}, {"s": 1}, {"s": 1}),
    "pair": ("tuple<int, int>", {"type": "array", "items": INT}, [1, 2], (1, 2)),
    "place": ("frozen<address>", struct(zip=INT, city=TEXT), {"zip": 50_667, "city": "Köln"}, ("Köln", 50_667)),
}


class Node(Cassandra):
    """Nodes share their ports and have their own loopback address. TLS is optional, with a name in the certificate."""

    def __init__(self, harness: Harness, host: str, first: Node | None) -> None:
        super().__init__(harness.directory / f"cassandra-{host}", host)
        self.keystore = harness.keystore(f"cassandra-{host}-node", "localhost")
        if first:
            self.port, self.peers_port = first.port, first.peers_port

    def settings(self) -> dict[str, object]:
        encryption = {"enabled": True, "optional": True, "keystore": str(self.keystore),
                      "keystore_password": STORE_PASSWORD, "store_type": "PKCS12"}
        return {**super().settings(), "client_encryption_options": encryption,
                "auth_read_consistency_level": "LOCAL_ONE",
                # A busy host must not make the server drop writes.
                "commitlog_sync": "periodic", "commitlog_sync_period": "10s", "write_request_timeout": "20s"}

    def command(self) -> list[object]:
        java, *rest = super().command()
        return [java, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dcassandra.ring_delay_ms=3000",
                "-Dcassandra.auth_bcrypt_gensalt_log2_rounds=4",
                *(word for word in rest if "ring_delay" not in str(word))]

    def is_ready(self) -> bool:
        return b"Starting listening for CQL clients" in self.log.read_bytes()


def connect(node: Node, user: str) -> Any:
    login = cassandra.auth.PlainTextAuthProvider(user, user)

    def log_in() -> Any:
        return cassandra.cluster.Cluster([node.address], port=node.port, auth_provider=login).connect()

    # The first user is created a moment after the port is open.
    session = until(f"{user} logs in", log_in, 120, tolerate=(cassandra.cluster.NoHostAvailable,), pause=0.5)
    session.default_timeout = 60
    return session


def table(topic: str, name: str, **settings: str) -> dict[str, str]:
    return {"topics": topic, **{f"topic.{topic}.shop.{name}.{part}": value for part, value in settings.items()}}


def types(worker: Sinks, session: Any, store: dict[str, object]) -> None:
    session.execute("CREATE TYPE shop.address (city text, zip int)")
    columns = ", ".join(f"{name} {kind}" for name, (kind, *_) in TYPES.items())
    session.execute(f"CREATE TABLE shop.forms (id text PRIMARY KEY, made_by timeuuid, {columns})")
    schema = struct(**{name: schema for name, (_, schema, _, _) in TYPES.items()})
    worker.produce("forms", [("a", {"schema": schema, "payload": {name: it[2] for name, it in TYPES.items()}})])
    mapping = ", ".join(["id=key", "made_by=now()", *(f"{name}=value.{name}" for name in TYPES)])
    worker.sink("forms", {**store, "value.converter": JSON, "compression": "LZ4",
                          **table("forms", "forms", mapping=mapping, ttl="3600")})
    worker.expect_committed("forms", 1)
    row = session.execute("SELECT * FROM shop.forms").one()
    wrong = {name: getattr(row, name) for name, (*_, expected) in TYPES.items() if getattr(row, name) != expected}
    assert not wrong and row.made_by.version == 1, wrong
    assert 0 < session.execute("SELECT TTL(whole) FROM shop.forms").one()[0] <= 3600


def errors(harness: Harness, worker: Sinks, session: Any, store: dict[str, object]) -> None:
    session.execute("CREATE TABLE shop.doomed (id text PRIMARY KEY, turn int)")
    doomed = {**store, "errors.tolerance": "all", **table("doomed", "doomed", mapping="id=key, turn=value")}
    secure = {**doomed, "ssl.provider": "JDK", "ssl.truststore.path": harness.authority.certificate}
    harness.expect_test(worker, {**secure, "contactPoints": "localhost"}, True, "the user has write permission")
    harness.expect_test(worker, secure, False, "TLS handshake")
    harness.expect_test(worker, {**doomed, "auth.password": "wrong"}, False, "Check auth.username")
    harness.expect_test(worker, {**doomed, "loadBalancing.localDc": "moon"}, False, "no data center moon")
    misnamed = {**doomed, **table("doomed", "doomed", mapping="id=key, x=value")}
    harness.expect_test(worker, misnamed, False, "no column x")
    worker.produce("doomed", [("", "1"), ("k" * 70_000, "1"), ("b", "seven"), *(("a", str(n)) for n in range(300))])
    worker.sink("syntax", {**doomed, **table("doomed", "doomed", query="INSRT")})
    worker.expect_failure("syntax", "INSRT")
    worker.sink("unmapped", {**doomed, **table("doomed", "doomed", query="DELETE FROM shop.doomed WHERE id = :x")})
    worker.expect_failure("unmapped", "variable x")
    query = "INSERT INTO shop.doomed (id, turn) VALUES (:id, :turn)"
    worker.sink("doomed", {**doomed, **table("doomed", "doomed", query=query)})
    worker.expect_committed("doomed", 303)
    eventually("bad records are skipped", lambda: list(session.execute("SELECT id, turn FROM shop.doomed")),
               [("a", 299)])
    session.execute("DROP TABLE shop.doomed")
    worker.produce("doomed", [("c", "1")])
    worker.expect_failure("doomed", "doomed")


def numbers(session: Any) -> object:
    try:
        return dict(list(session.execute("SELECT id, turn FROM shop.numbers")))
    except cassandra.ReadTimeout as error:
        # The coordinator does not know yet that the other node is dead.
        return error


@pytest.mark.timeout(1800)
@pytest.mark.requires("Apache Kafka", "micromamba", "openssl")
def test_types_errors_and_failover(harness: Harness) -> None:
    first = harness.start(Node(harness, "127.0.0.1", None))
    session = connect(first, "cassandra")
    replication = "WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 2}"
    # The second node gets the first user when it joins.
    session.execute(f"ALTER KEYSPACE system_auth {replication}")
    session.cluster.shutdown()
    second = harness.start(Node(harness, "127.0.0.2", first))
    session = connect(first, "cassandra")
    for statement in (f"CREATE KEYSPACE shop {replication}",
                      "CREATE TABLE shop.numbers (id text PRIMARY KEY, turn int)",
                      "CREATE ROLE writer WITH LOGIN = true AND PASSWORD = 'writer'",
                      "GRANT ALL ON KEYSPACE shop TO writer"):
        session.execute(statement)
    worker = harness.worker()
    store = {"connector.class": CLASS, "contactPoints": first.address, "port": first.port,
             "loadBalancing.localDc": "datacenter1", "auth.username": "writer", "auth.password": "writer"}
    types(worker, session, store)
    errors(harness, worker, session, store)
    assert not any("SimpleStrategy" in log.read_text() for log in harness.directory.glob("worker-*/node/server.log"))
    # From here on, writes are routed by token.
    session.execute("ALTER KEYSPACE shop WITH replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': 2}")
    session.cluster.shutdown()

    session, expected = connect(second, "writer"), {}
    worker.sink("numbers", {**store, **table("numbers", "numbers", mapping="id=key, turn=value")})
    for turn, what in enumerate(["the last value of each key wins", "the sink survives its only contact point"]):
        if turn:
            first.kill()
        keys = [f"{turn}-{number}" for number in range(200)]
        records = [(key, value) for key in keys for value in ("9", None, str(turn))]
        worker.produce("numbers", records + [(key, None) for key in keys[::10]])
        expected.update({key: turn for key in keys if key not in keys[::10]})
        worker.expect_committed("numbers", 620 * (turn + 1))
        eventually(what, lambda: numbers(session), expected)
    session.cluster.shutdown()
