"""One round trip through each real server that CI has, on loopback.

round_trip.py [postgres|mariadb|s3|secure-cluster ...]

postgres, mariadb  the CDC source reads a snapshot and later changes; the JDBC sink writes them to a second database
s3                 the S3 sink writes records to MinIO, which checks the signature of each request
secure-cluster     three nodes with `--secure` replicate records and return them, also after the leader is killed

The variable OTTLA names the binary. After a failure, the servers' logs are printed and their directory is kept.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parent / name) for name in ("sinks", "cdc")]
import databases  # noqa: E402
import servers  # noqa: E402

from harness import nodes  # noqa: E402
import secure_cluster  # noqa: E402

#: Only a failure takes this long, so it can be generous for a loaded CI host.
TIMEOUT_SECONDS = 180
MINIO = "minio-server=2025.01.20.14.49.07"
SERVICES = ("metrics", "schema.registry", "rest.proxy", "console", "connect", "ksql")
#: A space, because nodes.py leaves out the line of an empty value, and the default port would apply.
NO_HTTP = {f"{name}.listeners": " " for name in SERVICES}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class CommandFailed(Exception):
    pass


def run(*words: object, stdin: str = "") -> str:
    command = [str(word) for word in words]
    done = subprocess.run(command, input=stdin, capture_output=True, encoding="utf-8", timeout=TIMEOUT_SECONDS)
    if done.returncode != 0:
        raise CommandFailed(f"{' '.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def ottla(*words: object, stdin: str = "") -> str:
    return run(nodes.Ottla.binary(), *words, stdin=stdin)


def expect(what: str, read: Callable[[], object], expected: object) -> None:
    """Polls until `read` returns the expected value. Errors count as "not yet", such as a missing table."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            found = read()
        except (CommandFailed, OSError) as error:
            found = error
        if found == expected:
            print(f"  {what}", flush=True)
            return
        if time.monotonic() > deadline:
            raise AssertionError(f"{what}: expected {expected!r}, found {found!r}")
        time.sleep(0.2)


class ConnectNode:
    """A node with its built-in Kafka Connect worker."""

    def __init__(
        self, directory: pathlib.Path, stack: contextlib.ExitStack, settings: dict[str, str] | None = None
    ) -> None:
        self.url = f"http://127.0.0.1:{nodes.free_port()}"
        node = nodes.Ottla(directory / "node", {**NO_HTTP, "connect.listeners": self.url, **(settings or {})})
        stack.callback(node.stop, kill=True)
        self.bootstrap = node.start().wait_ready(TIMEOUT_SECONDS).bootstrap
        expect("Kafka Connect is ready", lambda: self.request("GET", "/connectors"), [])

    def request(self, method: str, path: str, body: object = None) -> object:
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(self.url + path, data, {"Content-Type": "application/json"}, method=method)
        try:
            with HTTP.open(request, timeout=TIMEOUT_SECONDS) as response:
                return json.load(response)
        except urllib.request.HTTPError as error:
            raise CommandFailed(f"{method} {path}: {error.code} {error.read().decode()}") from error

    def create(self, name: str, config: dict[str, str]) -> None:
        self.request("PUT", f"/connectors/{name}/config", config)


def replicate_table(
    node: ConnectNode, sql: Callable[[str, str], str], source: dict[str, str], topic: str, sink: dict[str, str]
) -> None:
    """Copies the table `orders` from the database `shop` to `replica`. `sql` takes a database and a statement."""

    def copied() -> list[str]:
        return sql("replica", "SELECT id, city, total FROM orders ORDER BY id").splitlines()

    sql("shop", "CREATE TABLE orders (id int PRIMARY KEY, city varchar(40), total numeric(9,2))")
    sql("shop", "INSERT INTO orders VALUES (1, 'Köln', 10.50), (2, 'Kraków', 20)")
    # If the topic exists, the sink does not have to wait for a metadata refresh.
    ottla("kafka-topics", "--bootstrap-server", node.bootstrap, "--create", "--topic", topic)
    node.create("source", source)
    node.create("sink", {
        "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "topics": topic,
        "collection.name.format": "orders", "insert.mode": "upsert", "primary.key.mode": "record_key",
        "delete.enabled": "true", "schema.evolution": "basic", **sink,
    })
    expect("the snapshot is copied", copied, ["1\tKöln\t10.50", "2\tKraków\t20.00"])
    sql("shop", "INSERT INTO orders VALUES (3, '東京', -0.01)")
    sql("shop", "UPDATE orders SET total = 12 WHERE id = 1")
    sql("shop", "DELETE FROM orders WHERE id = 2")
    expect("an insert, an update and a delete are copied", copied, ["1\tKöln\t12.00", "3\t東京\t-0.01"])


def postgres(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    server = servers.Postgres(directory / "postgres")
    stack.callback(server.stop)
    server.start()

    def sql(database: str, statement: str) -> str:
        target = f"host=127.0.0.1 port={server.port} user=postgres dbname={database} client_encoding=UTF8"
        return run(server.bin / "psql", "-XAqt", "-F", "\t", "-v", "ON_ERROR_STOP=1", target, stdin=statement)

    for name in ("shop", "replica"):
        sql("postgres", f"CREATE DATABASE {name} ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0")
    source = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "cdc",
        "database.hostname": "127.0.0.1", "database.port": str(server.port), "database.dbname": "shop",
        "database.user": "postgres", "database.password": "unused",
    }
    sink = {"connection.url": f"jdbc:postgresql://127.0.0.1:{server.port}/replica",
            "connection.username": "postgres", "connection.password": "unused"}
    replicate_table(ConnectNode(directory, stack), sql, source, "cdc.public.orders", sink)


def mariadb(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    server = databases.MariaDb(directory / "mariadb", nodes.free_port())
    stack.callback(server.stop)
    server.start()

    def sql(database: str, statement: str) -> str:
        return run("mariadb", "--no-defaults", "-NB", "-h", "127.0.0.1", "-P", server.port, "-u", "root",
                   "--default-character-set=utf8mb4", database, stdin=statement)

    sql("shop", "ALTER DATABASE shop CHARACTER SET utf8mb4; CREATE DATABASE replica CHARACTER SET utf8mb4")
    node = ConnectNode(directory, stack)
    sink = {"connection.url": f"jdbc:mariadb://127.0.0.1:{server.port}/replica",
            "connection.username": "cdc", "connection.password": "cdc"}
    replicate_table(node, sql, server.connector("cdc", node.bootstrap), "cdc.shop.orders", sink)


class Minio(servers.Minio):
    """MinIO in a pinned version, without the other servers that the sinks suite installs."""

    def prepare(self) -> None:
        prefix = nodes.CACHE / MINIO.replace("=", "-")
        self.binary = prefix / "bin" / "minio"
        if not self.binary.exists():
            install = ("micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", MINIO)
            expect("MinIO is installed", lambda: run(*install) is not None, True)

    def command(self) -> list[object]:
        return [self.binary, "server", self.folder / "data", "--address", f"127.0.0.1:{self.port}",
                "--certs-dir", self.folder / "certs", "--quiet"]

    def options(self) -> dict[str, dict[str, str]]:
        return {"env": {**super().options()["env"], "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}}

    def request(self, method: str, path: str) -> str:
        return run("curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "-X", method,
                   "--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{self.KEY}:{self.SECRET}",
                   "-H", f"x-amz-content-sha256: {hashlib.sha256().hexdigest()}",
                   f"http://127.0.0.1:{self.port}/{path}")


def s3(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    server = Minio(directory / "minio")
    stack.callback(server.stop)
    server.start()
    expect("the bucket is created", lambda: server.request("PUT", "lake"), "")
    node = ConnectNode(directory, stack)
    records = [{"id": number, "city": "Köln"} for number in range(6)]
    topic = ("--bootstrap-server", node.bootstrap, "--topic", "events")
    ottla("kafka-topics", *topic, "--create", "--partitions", 1)
    ottla("kafka-console-producer", *topic, stdin="".join(json.dumps(record) + "\n" for record in records))
    node.create("sink", {
        "connector.class": "io.confluent.connect.s3.S3SinkConnector", "topics": "events", "flush.size": "3",
        "store.url": f"http://127.0.0.1:{server.port}", "s3.bucket.name": "lake", "s3.region": "us-east-1",
        "aws.access.key.id": server.KEY, "aws.secret.access.key": server.SECRET,
        "format.class": "io.confluent.connect.s3.format.json.JsonFormat",
        "value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
    })

    def stored(offset: int) -> list[object]:
        text = server.request("GET", f"lake/topics/events/partition%3D0/events%2B0%2B{offset:010}.json")
        return [json.loads(line) for line in text.splitlines()]

    expect("two objects hold all records", lambda: [stored(0), stored(3)], [records[:3], records[3:]])


def free_port_pair() -> int:
    """A free port whose successor is free too: `--listen` puts the controller there."""
    while True:
        port = nodes.free_port()
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port + 1))
            return port


def three_secure_nodes(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    overrides = [word for name in NO_HTTP for word in ("--override", f"{name}=")]

    def start(number: int, *words: object) -> secure_cluster.Easy:
        node = secure_cluster.Easy(directory / f"node-{number}", *words, *overrides)
        node.port = free_port_pair()
        stack.callback(node.stop, kill=True)
        return node.start().wait_ready(TIMEOUT_SECONDS)

    first = start(1, "--secure")
    join_file, client_file = first.data / "node.properties", first.data / "client.properties"
    # The address is added once the first user exists.
    expect("the first node accepts others", lambda: f"servers={first.bootstrap}" in join_file.read_text(), True)
    cluster = {1: first, 2: start(2, "--join", join_file), 3: start(3, "--join", join_file)}

    def tool(name: str, *words: object, stdin: str = "") -> str:
        bootstrap = ",".join(node.bootstrap for node in cluster.values())
        return ottla(name, "--bootstrap-server", bootstrap, "--command-config", client_file, *words, stdin=stdin)

    def partition() -> tuple[int, set[int]]:
        """The leader and the in-sync replicas."""
        text = tool("kafka-topics", "--describe", "--topic", "orders")
        found = re.search(r"Leader: (\d+).*Isr: ([\d,]+)", text)
        if not found:
            raise CommandFailed(f"the partition has no leader: {text}")
        return int(found[1]), {int(replica) for replica in found[2].split(",")}

    def produce(records: list[str]) -> None:
        tool("kafka-console-producer", "--topic", "orders", "--command-property", "acks=all",
             stdin="".join(f"{record}\n" for record in records))

    def consume(count: int) -> list[str]:
        return tool("kafka-console-consumer", "--topic", "orders", "--partition", 0, "--offset", "earliest",
                    "--max-messages", count, "--timeout-ms", 30_000).splitlines()

    def voters() -> int:
        rows = tool("kafka-metadata-quorum", "describe", "--replication").splitlines()
        return sum(row.split()[-1:] in (["Leader"], ["Follower"]) for row in rows)

    expect("all three nodes are voters", voters, 3)
    create = ("--create", "--if-not-exists", "--topic", "orders", "--partitions", 1, "--replication-factor", 3)
    expect("the topic is created", lambda: tool("kafka-topics", *create) is not None, True)
    expect("all replicas are in sync", lambda: partition()[1], set(cluster))
    records = [f"record {number}" for number in range(200)]
    produce(records[:100])
    expect("the records are returned", lambda: consume(100), records[:100])
    cluster.pop(partition()[0]).stop(kill=True)
    expect("another node leads after kill -9", lambda: partition()[0] in cluster, True)
    produce(records[100:])
    expect("old and new records are returned", lambda: consume(200), records)


SCENARIOS = {"postgres": postgres, "mariadb": mariadb, "s3": s3, "secure-cluster": three_secure_nodes}


def play(name: str) -> None:
    print(f"{name}:", flush=True)
    # Not in the checkout: the user postgres must be able to reach it, and paths of Unix sockets must be short.
    directory = pathlib.Path(tempfile.mkdtemp(prefix="ottla-"))
    try:
        with contextlib.ExitStack() as stack:
            SCENARIOS[name](directory, stack)
    except BaseException:
        for log in [*directory.glob("*.log"), *directory.glob("*/server.log")]:
            print(f"--- {log}\n{log.read_text(errors='replace')[-4000:]}", flush=True)
        raise
    shutil.rmtree(directory, ignore_errors=True)


def main() -> None:
    names = sys.argv[1:] or list(SCENARIOS)
    if unknown := [name for name in names if name not in SCENARIOS]:
        sys.exit(f"unknown scenario {', '.join(unknown)}; choose from {', '.join(SCENARIOS)}")
    # The S3 sink has static keys here, and must not look for others.
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    for name in names:
        play(name)


if __name__ == "__main__":
    main()
