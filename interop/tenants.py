"""Foreign clients work unchanged inside a tenant, while another tenant uses the same names.

tenants.py [NAME ...]

The scenarios of run.py know no login. Each tenant therefore has a listener behind a proxy, which
logs in as the tenant's administrator and then copies bytes. A scenario runs in both tenants of one
node at once. Both must print Apache Kafka's recorded results, apart from what is closed to tenants,
and no response may contain the name of either tenant.

NAME is a scenario of run.py, or one of:
commands  `ottla tenant` and Kafka's tools, on a broker whose controller is another process
apache    a broker of Apache Kafka is kept out of a cluster with tenants
"""

import contextlib
import difflib
import json
import pathlib
import re
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from harness import nodes
import run
from harness.nodes import CACHE, Apache, Node, Ottla

TENANTS = ("acme-corp", "globex")
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}
#: It reads the files of the node's telemetry receiver, which is the operator's.
LEFT_OUT = ("telemetry",)

#: The facts that are not compared, because they are about what COMPAT.md lists for the user of a tenant.
OF_OPERATORS = {
    # The steps `configs` and `cluster` end at their first request that only the operator may send.
    "java": (
        "create unknown replica|elect |reassign to|cancel nothing|(config )?(BROKER|CLIENT_METRICS)|"
        "config TOPIC: retention.ms=|"
        "config resources|configs: FAILED|produce internal|cluster:|quorum|log dirs|producers:|"
        "offset (earliest|latest|max|time|local|tiered):|delete records|update feature|unregister absent"
    ),
    "transactions": (
        "aborted by admin|after abort by admin|raw .*empty id|raw commit no group|raw describe v0|"
        "raw brokers |raw marker |"
        "raw bump (add by broker|commit v5|commit repeated|abort of commit repeated|add old epoch)"
    ),
    "streams": "raw no group|raw describe unknown",
    # The last step reads `__consumer_offsets`.
    "consumer_group_requests": r"no group|blank group|describe empty id|listed \[(consumer)?\]:|record of ",
}
#: These exit with an error because of that.
CUT_SHORT = ("java", "consumer_group_requests")


def compared(name: str, lines: list[str]) -> list[str]:
    skipped = OF_OPERATORS.get(name)
    return [line for line in lines if ": " in line and not (skipped and re.match(skipped, line))]


def log_in(link: socket.socket, user: str) -> None:
    """Authenticates with SASL/PLAIN; every password is `pw`."""
    token = f"\0{user}\0pw".encode()
    handshake = struct.pack(">hhihh", 17, 1, 0, -1, 5) + b"PLAIN"
    for request in (handshake, struct.pack(">hhihi", 36, 0, 0, -1, len(token)) + token):
        link.sendall(struct.pack(">i", len(request)) + request)
        response = link.recv(int.from_bytes(link.recv(4, socket.MSG_WAITALL)), socket.MSG_WAITALL)
        if response[4:6] != bytes(2):
            raise ConnectionError(f"{user} cannot log in: {response!r}")


class Proxy:
    """Serves one tenant without a login, and notes the names of tenants in what the broker sends."""

    def __init__(self, tenant: str) -> None:
        self.tenant, self.port, self.broker_port = tenant, nodes.free_port(), nodes.free_port()
        self.leaks: set[bytes] = set()
        self.bytes = 0
        self.server = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.server.accept()
                broker = socket.create_connection(("127.0.0.1", self.broker_port))
                log_in(broker, f"{self.tenant}/admin")
                for source, target in ((client, broker), (broker, client)):
                    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=(source, target, source is broker), daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket, is_response: bool) -> None:
        tail = b""
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if is_response:
                    seen, self.bytes = tail + data, self.bytes + len(data)
                    found = (seen.find(tenant.encode()) for tenant in TENANTS)
                    self.leaks.update(seen[at:at + 60] for at in found if at >= 0)
                    tail = seen[-16:]
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


def ottla(*words: object) -> str:
    """What a command prints, after `failed: ` if it fails."""
    done = subprocess.run([Ottla.binary(), *map(str, words)], capture_output=True, text=True, timeout=120, check=False)
    return ((done.stdout or done.stderr) if done.returncode == 0 else f"failed: {done.stderr}{done.stdout}").strip()


@contextlib.contextmanager
def running(*started: Node) -> Iterator[None]:
    try:
        for node in started:
            node.start()
        for node in started:
            node.wait_ready(240)
        yield
    finally:
        for node in reversed(started):
            node.stop()


def scenario(name: str) -> list[str]:
    """Runs a scenario in both tenants, and returns what is wrong."""
    run.SCENARIOS[name][1]()
    folder = nodes.fresh(CACHE / "run" / f"tenants-{name}")
    node, proxies = Ottla(folder), {f"T{number}": Proxy(tenant) for number, tenant in enumerate(TENANTS)}
    own = [f"PLAINTEXT://127.0.0.1:{node.port}", f"CONTROLLER://127.0.0.1:{node.controller_port}"]
    users = "".join(f' "user_{tenant}/admin"=pw' for tenant in TENANTS)
    node.settings = {
        **run.settings(name, Ottla, folder), **AUTHORIZER, "sasl.enabled.mechanisms": "PLAIN",
        "listeners": ",".join([*own, *(f"{key}://127.0.0.1:{it.broker_port}" for key, it in proxies.items())]),
        "advertised.listeners": ",".join([*own, *(f"{key}://127.0.0.1:{it.port}" for key, it in proxies.items())]),
        "listener.security.protocol.map": (
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,T0:SASL_PLAINTEXT,T1:SASL_PLAINTEXT"
        ),
        **{f"listener.name.{key.lower()}.plain.sasl.jaas.config": f"{PLAIN}{users};" for key in proxies},
    }
    expected = compared(name, (run.EXPECTED / f"{name}.txt").read_text().splitlines())

    def play(proxy: Proxy, command: Sequence[object]) -> list[str]:
        place = folder / str(proxy.port)
        place.mkdir()
        with (place / "scenario.err").open("wb") as errors:
            done = subprocess.run(
                list(map(str, command)), stdout=subprocess.PIPE, stderr=errors, timeout=400, cwd=place, check=False
            )
        found = compared(name, done.stdout.decode().splitlines())
        wrong = list(difflib.unified_diff(expected, found, "Apache Kafka", proxy.tenant, lineterm="", n=0))
        wrong += [f"exit: {done.returncode}"] if done.returncode and name not in CUT_SHORT else []
        return wrong + [f"a response contains {leak!r}" for leak in sorted(proxy.leaks)]

    with running(node), ThreadPoolExecutor() as pool:
        for tenant in TENANTS:
            ottla("tenant", "create", tenant, "--server", node.bootstrap)
        commands = [run.SCENARIOS[name][2](f"127.0.0.1:{proxy.port}") for proxy in proxies.values()]
        wrong = [line for lines in pool.map(play, proxies.values(), commands) for line in lines]
    total = sum(it.bytes for it in proxies.values())
    print(f"{name}: {len(expected)} facts in each tenant, {total} bytes of responses")
    return wrong


def cluster(folder: pathlib.Path, *kinds: type[Node]) -> list[Node]:
    """A controller of Ottla and brokers of these kinds, each with a SCRAM listener at its `controller_port`."""
    controller = Ottla(folder / "0")
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "keys").write_text(f"key-1:1={'A' * 43}=\n")
    voters = {"controller.quorum.voters": f"9@127.0.0.1:{controller.controller_port}", **AUTHORIZER}
    voters["encryption.key.file"] = str(folder / "keys")
    controller.settings = {
        **voters, "node.id": 9, "process.roles": "controller", "listeners": f"CONTROLLER://127.0.0.1:{controller.controller_port}",
    }
    brokers = [kind(folder / str(number)) for number, kind in enumerate(kinds, 1)]
    for number, broker in enumerate(brokers, 1):
        broker.settings = {
            **voters, "node.id": number, "process.roles": "broker", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
            "listeners": f"PLAINTEXT://127.0.0.1:{broker.port},LOGIN://127.0.0.1:{broker.controller_port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
            "listener.name.login.scram-sha-512.sasl.jaas.config": SCRAM,
        }
    return [controller, *brokers]


def commands() -> list[str]:
    folder, wrong = nodes.fresh(CACHE / "run" / "tenants-commands"), []
    controller, broker = cluster(folder, Ottla)
    operator, login = ["--server", broker.bootstrap], f"127.0.0.1:{broker.controller_port}"
    admin, ann = (["--server", login, "--config", str(folder / name)] for name in ("admin", "ann"))
    tools = ["--bootstrap-server", login, "--command-config", str(folder / "admin")]
    (folder / "passphrase").write_text("a passphrase of the backup")
    backup = [(folder / "backup").as_uri(), "--passphrase-file", str(folder / "passphrase"), *operator]
    steps: list[tuple[list[object], str]] = [
        (["topic", "create", "acme.old", *operator], "acme.old"),
        (["tenant", "create", "acme", *operator], "failed: ottla: cannot create tenant acme: the topic acme.old"),
        (["tenant", "create", "a.b", *operator], "not a valid tenant name"),
        (["tenant", "create", "acme", "--adopt", "--topics", 2, "--retention", "1d",
          "--save", folder / "admin", *operator], "user acme/admin"),
        (["tenant", "create", "delta", "--save", folder / "admin", *operator], "admin already exists"),
        (["tenant", "create", "acme", *operator], "already exists"),
        (["user", "create", "ann", "--prefix", "team.", "--produce-rate", "1MB", "--save", folder / "ann", *admin],
         "created user ann"),
        (["user", "create", "_service", "--prefix", "z", *admin], "is reserved"),
        (["topic", "create", "other", *ann], "failed: "),
        (["topic", "create", "team.t", *ann], "team.t"),
        (["topic", "create", "third", *admin], "max.topics=2"),
        (["why-denied", "ann", "read", "old", *admin], "User:ann"),
        (["why-denied", "acme/ann", "read", "acme.old", *operator], "belongs to tenant acme"),
        (["who-can", "read", "acme.old", *operator], "User:acme/admin"),
        (["kafka-acls", "--list", *tools], "name=team., patternType=PREFIXED"),
        (["kafka-topics", "--describe", *tools], "Topic: old"),
        (["kafka-configs", "--describe", "--entity-type", "users", *tools],
         "user-principal 'ann' are producer_byte_rate"),
        (["user", "list", *operator], "acme/ann"),
        (["tenant", "list", *admin], "not available to the users of tenant acme"),
        (["mirror", "list", *admin], "not available to the users of tenant acme"),
        (["backup", "create", folder / "no", *admin], "not available to the users of tenant acme"),
        (["tenant", "set", "acme", "--topics", "unlimited", "--storage", "1GB", *operator], "changed"),
        (["tenant", *operator], "max.retention.ms=86400000 max.storage.bytes=1000000000 super.users=User:admin"),
        (["role", "grant", "SystemAdmin", "--to", "Role:ops", *admin], ""),
        (["role", "add-member", "ops", "User:ann", *admin], ""),
        (["why-denied", "ann", "read", "old", *admin], "allowed: role SystemAdmin of Role:ops"),
        (["topic", *ann], "\nold"),
        (["role", "remove-member", "ops", "User:ann", *admin], ""),
        (["queue", "create", "jobs", "--ttl", "1ms", *admin], ""),
        (["record", "write", "jobs", "late", *admin], ""),
        (["queue", "show", "jobs", *admin], "dlq.jobs"),
        (["config", "show", "topic", "dlq.jobs", *admin], "86400000"),
        (["queue", "create", "longer", "--retention", "2d", *admin], "max.retention.ms=86400000"),
        (["tenant", "set", "acme", "--encryption-key", "key-1", *operator], "is not encrypted with it"),
        (["tenant", "create", "vault", "--encryption-key", "key-1", *operator], ""),
        (["topic", "create", "vault.t", *operator], ""),
        (["config", "get", "topic", "vault.t", "encryption.key", *operator], "key-1"),
        (["tenant", "delete", "vault", "--with-topics", *operator], "deleted tenant vault"),
        (["tenant", "suspend", "acme", *operator], "suspended"),
        (["topic", *admin], "tenant acme is not active"),
        (["tenant", "resume", "acme", *operator], "resumed"),
        (["backup", "create", *backup], ""),
        (["tenant", "delete", "acme", *operator], "add --with-topics"),
        (["tenant", "delete", "acme", "--with-topics", *operator], "deleted tenant acme"),
        (["tenant", "create", "acme", *operator], "was deleted"),
    ]

    def take(steps: list[tuple[list[object], str]]) -> None:
        for words, text in steps:
            if text not in (printed := ottla(*words)) or (not text and printed.startswith("failed")):
                wrong.append(f"{' '.join(map(str, words))}: expected {text!r} in {printed!r}")

    with running(controller, broker):
        take(steps)
        left = [ottla(command, "--format", "json", *operator) for command in ("tenant", "user", "topic")]
        wrong += [f"left after the deletion: {text}" for text in left if "acme" in json.dumps(json.loads(text))]
    for node in (controller, broker):
        nodes.fresh(node.folder)
    with running(controller, broker):
        take([
            (["backup", "restore", "--execute", *backup], ""),
            (["topic", *ann], "\nteam.t"),
            (["tenant", *operator], "max.retention.ms=86400000"),
        ])
    print(f"commands: {len(steps) + 3} steps")
    return wrong


def apache() -> list[str]:
    controller, broker, kafka = cluster(nodes.fresh(CACHE / "run" / "tenants-apache"), Ottla, Apache)
    operator, wrong = ["--server", broker.bootstrap], []
    with running(controller, broker):
        with running(kafka):
            if "Broker 2 does not support tenants" not in (printed := ottla("tenant", "create", "acme", *operator)):
                wrong.append(f"beside Apache Kafka: {printed}")
        ottla("kafka-cluster", "unregister", "--id", 2, "--bootstrap-server", broker.bootstrap)
        if (printed := ottla("tenant", "create", "acme", *operator)).startswith("failed"):
            wrong.append(f"without Apache Kafka: {printed}")
        kafka.settings["initial.broker.registration.timeout.ms"] = 10_000
        with contextlib.suppress(RuntimeError), running(kafka):
            wrong.append("Apache Kafka has joined a cluster with a tenant")
    return wrong


def main() -> None:
    others: dict[str, Callable[[], list[str]]] = {"commands": commands, "apache": apache}
    failed = 0
    for name in sys.argv[1:] or [*(name for name in run.SCENARIOS if name not in LEFT_OUT), *others]:
        began = time.time()
        wrong = others[name]() if name in others else scenario(name)
        verdict = f"{name}: {'FAILED' if wrong else 'passed'} in {time.time() - began:.0f} s"
        print("\n".join([*wrong, verdict]), flush=True)
        failed += bool(wrong)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
