"""`ottla cluster rotate`, and the files that the nodes keep up to date."""

import json
import shutil
import socket
import ssl
import struct
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from confluent_kafka import KafkaError, Producer
from generated_cluster import Node, form, https, librdkafka, login, trusted

from harness.formation import setting
from harness.local_cluster import ottla, retry
from harness.nodes import HTTP, free_port
from harness.servers import started
from harness.waiting import TIMEOUT_SECONDS, until

PARTITIONS = 3


def write(producer: Producer, topic: str, value: bytes) -> None:
    """Writes to each partition, and so to each broker."""
    results: list[KafkaError | None] = []
    for partition in range(PARTITIONS):
        producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: results.append(error))
    producer.flush(TIMEOUT_SECONDS)
    assert results == [None] * PARTITIONS


@contextmanager
def under_load(nodes: list[Node], registry: str, file: Path) -> Iterator[None]:
    """Nothing may fail, not even a connection that a client would retry. Only one client keeps its connections."""
    failures: list[object] = []
    settings = librdkafka(nodes, file) | {"error_cb": failures.append, "retries": 0}
    kept, has_ended = Producer(settings), threading.Event()

    def repeat(request: Callable[[], object]) -> None:
        while not has_ended.wait(0.2):
            try:
                request()
            except Exception as error:  # noqa: BLE001
                failures.append(error)

    requests: list[Callable[[], object]] = [
        lambda: write(kept, "orders", b"kept"),
        lambda: write(Producer(settings), "orders", b"new"),
        lambda: https(f"{registry}/subjects", file),
    ]
    threads = [threading.Thread(target=repeat, args=(request,)) for request in requests]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        has_ended.set()
        for thread in threads:
            thread.join()
    assert not failures


def with_ca(file: Path, ca: Path, copy: Path) -> Path:
    line = "ssl.truststore.certificates=" + ca.read_text().replace("\n", "\\n")
    copy.write_text(f"{file.read_text().split('ssl.truststore.certificates=')[0]}{line}\n")
    return copy


def test_a_rotation_under_load_fails_no_request(stack: ExitStack, directory: Path) -> None:
    registry = f"https://127.0.0.1:{free_port()}"
    first, second, third = nodes = form(stack, directory, 3, {"schema.registry.listeners": registry})
    first.run(f"topic create orders --partitions {PARTITIONS}")
    old = Path(shutil.copy(first.client, directory / "old"))
    of_node = Path(shutil.copy(second.client, directory / "of-node"))
    retry("the registry serves", lambda: https(f"{registry}/subjects", old) == [])
    before = (third.directory / "node.properties").read_text()
    assert "Dry run" in first.run("cluster rotate")
    assert (third.directory / "node.properties").read_text() == before
    assert "there is no new CA" in first.error("cluster rotate --drop-old-ca --execute")
    first.run(f"user create ann --prefix team. --save {directory / 'ann'}")
    assert "super user" in first.error("cluster rotate --execute", directory / "ann")

    # The command itself logs in with the password that it replaces.
    with under_load(nodes, registry, old):
        second.run("cluster rotate --execute")
    for node in nodes:
        assert "Invalid username or password" in node.error("whoami", of_node)
    assert "do not trust the new CA" in first.error("cluster rotate --drop-old-ca --execute", old)
    both = with_ca(old, third.ca, directory / "both")
    with under_load(nodes, registry, both):
        third.run("cluster rotate --drop-old-ca --execute")
    new = with_ca(old, third.ca, directory / "new")
    assert trusted(new).count("BEGIN") == 1
    for node in nodes:
        assert "not signed by a CA in the truststore" in node.error("whoami", old)
        assert "User:admin" in node.run("whoami", new)
        node.run("whoami")

    # The broker asks its registry with the nodes' login, which it has had since before the rotation.
    schema = https(f"{registry}/subjects/typed-value/versions", new, {"schema": json.dumps("string")})["id"]
    first.run("topic create typed --partitions 1 --set confluent.value.schema.validation=true")
    move = directory / "move.json"
    move.write_text(json.dumps({"version": 1, "partitions": [{"topic": "typed", "partition": 0, "replicas": [1]}]}))
    tool = ["kafka-reassign-partitions", "--bootstrap-server", first.bootstrap, "--command-config", new]
    ottla(*tool, "--reassignment-json-file", move, "--execute")
    producer, results = Producer(librdkafka(nodes, new)), []
    until("node 1 leads", lambda: producer.list_topics("typed", 10).topics["typed"].partitions[0].leader == 1)
    producer.produce("typed", b"\0" + schema.to_bytes(4) + b"\0", on_delivery=lambda error, _: results.append(error))
    producer.flush(TIMEOUT_SECONDS)
    assert results == [None]

    # The others reconnect to a node that restarts with the first file on its command line.
    third.stop()
    retry("a rotation needs node 3", lambda: "node 3 is down" in first.error("cluster rotate --execute"))
    third.start()
    retry("all replicas are in sync", lambda: all(
        len(it.isrs) == len(nodes) for it in producer.list_topics("orders", 10).topics["orders"].partitions.values()
    ))
    started(stack, Node(directory / "4", "--join", second.directory / "node.properties")).run("topic")
    key = setting(first.directory / "node.properties", "authority.key").split("\\n")[1].encode()
    for file in first.directory.rglob("*"):
        assert file.name == "node.properties" or file.is_dir() or key not in file.read_bytes(), file


def responds(connection: ssl.SSLSocket, api_key: int, version: int, body: bytes) -> bool:
    """Sends a request as it is, since a client library would connect again."""
    request = struct.pack(">hhih", api_key, version, 1, 0) + body
    with suppress(OSError), connection.makefile("rb") as reader:
        connection.sendall(struct.pack(">i", len(request)) + request)
        return bool(reader.read(int.from_bytes(reader.read(4))))
    return False


def test_a_rotation_closes_the_old_passwords_connections_and_is_audited(stack: ExitStack, directory: Path) -> None:
    [node] = form(stack, directory, 1)
    password = setting(node.directory / "node.properties", "node.password")
    context = ssl.create_default_context(cafile=node.ca)
    plain = socket.create_connection(("127.0.0.1", node.port), TIMEOUT_SECONDS)
    connection = stack.enter_context(context.wrap_socket(plain, server_hostname="localhost"))
    handshake, authenticate, list_groups = 17, 36, 16
    message = f"\0node\0{password}".encode()
    assert responds(connection, handshake, 1, struct.pack(">h", 5) + b"PLAIN")
    assert responds(connection, authenticate, 1, struct.pack(">i", len(message)) + message)
    assert responds(connection, list_groups, 0, b"")
    node.run("cluster rotate --execute")
    assert not responds(connection, list_groups, 0, b"")
    retry("the audit log has it", lambda: "RotateKeys" in node.run("record read _ottla_audit"))


def test_metrics_and_the_console_show_the_settings_and_a_rotation(stack: ExitStack, directory: Path) -> None:
    console = f"https://127.0.0.1:{free_port()}"
    own = {"console.listeners": console, "backup.interval.ms": "7200000"}
    [node] = form(stack, directory, 1, own)
    (directory / "passphrase").write_text("a passphrase for this test")
    node.run(f"config set cluster backup.interval.ms=1h --from-file backup.passphrase={directory / 'passphrase'}")

    def metrics() -> str:
        with HTTP.open(f"{node.monitoring}/metrics") as page:
            return str(page.read().decode())

    def read() -> Any:
        return https(f"{console}/api/cluster-settings", node.client)

    def check(step: str) -> None:
        until(f"the metric is {step}", lambda: f'ottla_key_rotation_step{{step="{step}"}} 1' in metrics(), 30)
        retry(f"the console has {step}", lambda: read()["keys"]["step"] == step)

    check("none")
    shown = read()
    assert {"name": "backup.passphrase", "value": None} in shown["settings"]
    assert any("it has backup.interval.ms=7200000" in note for note in shown["notes"]), shown
    node.run("cluster rotate --execute")
    check("new_ca")
    node.run("cluster rotate --drop-old-ca --execute")
    check("none")


def test_commands_work_after_admin_got_a_password_on_another_host(stack: ExitStack, directory: Path) -> None:
    first, second = form(stack, directory, 2)
    saved = directory / "admin"
    second.run(f"user password admin --save {saved}")
    until("the first host has another login", lambda: login(first.client)[0] == "node")
    first.run("topic")
    assert "User:admin" in first.run("whoami", saved)


def test_an_interrupted_rotation_leaves_a_working_cluster(stack: ExitStack, directory: Path) -> None:
    first, _, third = nodes = form(stack, directory, 3)
    first.run(f"topic create orders --partitions {PARTITIONS}")
    first.run("cluster rotate --execute")
    certificate = (third.directory / "node.pem").read_text()
    with ThreadPoolExecutor() as pool:
        dropping = pool.submit(first.error, "cluster rotate --drop-old-ca --execute")
        until("node 3 has a new certificate", lambda: (third.directory / "node.pem").read_text() != certificate)
        assert third.process
        third.process.kill()
        assert "run the command again" in dropping.result()
    third.stop()
    third.start()
    write(Producer(librdkafka(nodes, first.client)), "orders", b"between")
    assert "was interrupted" in retry("all nodes are back", lambda: first.run("cluster rotate"))
    assert "was interrupted" not in first.run("cluster rotate --drop-old-ca --execute")
    assert len({node.ca.read_text() for node in nodes}) == 1
    assert trusted(first.client).count("BEGIN") == 1
    write(Producer(librdkafka(nodes, first.client)), "orders", b"after")


def test_a_node_is_told_that_its_file_to_join_is_outdated(stack: ExitStack, directory: Path) -> None:
    [first] = form(stack, directory, 1)
    invitation = directory / "join.properties"
    for number, step in enumerate(("", "--drop-old-ca"), 2):
        first.run(f"cluster rotate {step} --execute")
        late = Node(directory / str(number), "--join", invitation)
        stack.callback(late.stop)
        late.launch()
        until("the log has the advice", lambda log=late.log: "Copy node.properties from a running" in log.read_text())
        late.stop()
    shutil.copy(first.directory / "node.properties", invitation)
    late.start()
    late.run("topic")
