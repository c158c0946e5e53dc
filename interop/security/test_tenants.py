"""Third-party clients work unchanged inside a tenant, while another tenant uses the same names.

The client scenarios of `broker/` do not authenticate, so each tenant has a listener behind a proxy that does.
"""

import difflib
import json
import pathlib
import re
import subprocess
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from harness import nodes, scenarios
from harness.local_cluster import running, start
from harness.nodes import Apache, Node, Ottla
from harness.tenant_proxy import AUTHORIZER, PLAIN, TENANTS, Proxy
from harness.waiting import expect

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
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
    "group_versions": "update without group",
    # The last step reads `__consumer_offsets`.
    "consumer_group_requests": r"no group|blank group|describe empty id|listed \[(consumer)?\]:|record of ",
}
#: These exit with an error because of that.
CUT_SHORT = ("java", "consumer_group_requests")
SCENARIOS = [
    pytest.param(name, marks=pytest.mark.requires(*needs))
    for name, (needs, *_) in scenarios.SCENARIOS.items()
    if name not in LEFT_OUT
]


def compared(name: str, lines: list[str]) -> list[str]:
    skipped = OF_OPERATORS.get(name)
    return [line for line in lines if ": " in line and not (skipped and re.match(skipped, line))]


def attempt(*words: object) -> str:
    """What a command prints, after `failed: ` if it fails."""
    done = subprocess.run([Ottla.binary(), *map(str, words)], capture_output=True, text=True, timeout=120, check=False)
    return ((done.stdout or done.stderr) if done.returncode == 0 else f"failed: {done.stderr}{done.stdout}").strip()


@pytest.mark.parametrize("name", SCENARIOS)
def test_client_in_two_tenants(name: str, directory: pathlib.Path, stack: ExitStack) -> None:
    """Both print Apache Kafka's recorded results, and no response contains the name of either tenant."""
    scenarios.SCENARIOS[name][1]()
    node, proxies = Ottla(directory), {f"T{number}": Proxy(tenant) for number, tenant in enumerate(TENANTS)}
    for proxy in proxies.values():
        stack.callback(proxy.close)
    own = [f"PLAINTEXT://127.0.0.1:{node.port}", f"CONTROLLER://127.0.0.1:{node.controller_port}"]
    users = "".join(f' "user_{tenant}/admin"=pw' for tenant in TENANTS)
    node.settings = {
        **nodes.NO_HTTP,
        **scenarios.settings(name, Ottla, directory), **AUTHORIZER, "sasl.enabled.mechanisms": "PLAIN",
        "listeners": ",".join([*own, *(f"{key}://127.0.0.1:{it.broker_port}" for key, it in proxies.items())]),
        "advertised.listeners": ",".join([*own, *(f"{key}://127.0.0.1:{it.port}" for key, it in proxies.items())]),
        "listener.security.protocol.map": (
            "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,T0:SASL_PLAINTEXT,T1:SASL_PLAINTEXT"
        ),
        **{f"listener.name.{key.lower()}.plain.sasl.jaas.config": f"{PLAIN}{users};" for key in proxies},
    }
    expected = compared(name, (scenarios.EXPECTED / f"{name}.txt").read_text().splitlines())

    def play(proxy: Proxy, command: Sequence[object]) -> list[str]:
        place = directory / str(proxy.port)
        place.mkdir()
        with (place / "scenario.err").open("wb") as errors:
            done = subprocess.run(
                list(map(str, command)), stdout=subprocess.PIPE, stderr=errors, timeout=400, cwd=place, check=False
            )
        found = compared(name, done.stdout.decode().splitlines())
        wrong = list(difflib.unified_diff(expected, found, "Apache Kafka", proxy.tenant, lineterm="", n=0))
        wrong += [f"exit: {done.returncode}"] if done.returncode and name not in CUT_SHORT else []
        return wrong + [f"a response contains {leak!r}" for leak in sorted(proxy.leaks)]

    start(stack, node, kill=False)
    for tenant in TENANTS:
        assert not attempt("tenant", "create", tenant, "--server", node.bootstrap).startswith("failed")
    commands = [scenarios.SCENARIOS[name][2](f"127.0.0.1:{proxy.port}") for proxy in proxies.values()]
    with ThreadPoolExecutor() as pool:
        wrong = [line for lines in pool.map(play, proxies.values(), commands) for line in lines]
    expect(not wrong, "\n".join(wrong))
    assert all(proxy.bytes for proxy in proxies.values())


def cluster(directory: pathlib.Path, *kinds: type[Node]) -> list[Node]:
    """A controller of Ottla and brokers of these kinds, each with a SCRAM listener at its `controller_port`."""
    controller = Ottla(directory / "0")
    (directory / "keys").write_text(f"key-1:1={'A' * 43}=\n")
    voters = {"controller.quorum.voters": f"9@127.0.0.1:{controller.controller_port}", **AUTHORIZER}
    voters["encryption.key.file"] = str(directory / "keys")
    controller.settings = {
        **voters, "node.id": 9, "process.roles": "controller", "listeners": f"CONTROLLER://127.0.0.1:{controller.controller_port}",
    }
    brokers = [kind(directory / str(number)) for number, kind in enumerate(kinds, 1)]
    for number, broker in enumerate(brokers, 1):
        broker.settings = {
            **voters, "node.id": number, "process.roles": "broker", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
            "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
            "listeners": f"PLAINTEXT://127.0.0.1:{broker.port},LOGIN://127.0.0.1:{broker.controller_port}",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
            "listener.name.login.scram-sha-512.sasl.jaas.config": SCRAM,
        }
    return [controller, *brokers]


def test_commands(directory: pathlib.Path) -> None:
    """`ottla tenant` and Kafka's tools, on a broker whose controller is another process, and after a restore."""
    wrong: list[str] = []
    controller, broker = cluster(directory, Ottla)
    operator, login = ["--server", broker.bootstrap], f"127.0.0.1:{broker.controller_port}"
    admin, ann = (["--server", login, "--config", str(directory / name)] for name in ("admin", "ann"))
    tools = ["--bootstrap-server", login, "--command-config", str(directory / "admin")]
    (directory / "passphrase").write_text("a passphrase of the backup")
    backup = [(directory / "backup").as_uri(), "--passphrase-file", str(directory / "passphrase"), *operator]
    steps: list[tuple[list[object], str]] = [
        (["topic", "create", "acme.old", *operator], "acme.old"),
        (["tenant", "create", "acme", *operator], "failed: ottla: cannot create tenant acme: the topic acme.old"),
        (["tenant", "create", "a.b", *operator], "not a valid tenant name"),
        (["tenant", "create", "acme", "--adopt", "--topics", 2, "--retention", "1d",
          "--save", directory / "admin", *operator], "user acme/admin"),
        (["tenant", "create", "delta", "--save", directory / "admin", *operator], "admin already exists"),
        (["tenant", "create", "acme", *operator], "already exists"),
        (["user", "create", "ann", "--prefix", "team.", "--produce-rate", "1MB", "--save", directory / "ann", *admin],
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
        (["backup", "create", directory / "no", *admin], "not available to the users of tenant acme"),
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
            if text not in (printed := attempt(*words)) or (not text and printed.startswith("failed")):
                wrong.append(f"{' '.join(map(str, words))}: expected {text!r} in {printed!r}")

    with running(controller, broker):
        take(steps)
        left = [attempt(command, "--format", "json", *operator) for command in ("tenant", "user", "topic")]
        wrong += [f"left after the deletion: {text}" for text in left if "acme" in json.dumps(json.loads(text))]
    for node in (controller, broker):
        nodes.fresh(node.folder)
    with running(controller, broker):
        take([
            (["backup", "restore", "--execute", *backup], ""),
            (["topic", *ann], "\nteam.t"),
            (["tenant", *operator], "max.retention.ms=86400000"),
        ])
    expect(not wrong, "\n".join(wrong))


@pytest.mark.requires("Apache Kafka")
def test_apache_kafka_is_kept_out(directory: pathlib.Path, stack: ExitStack) -> None:
    controller, broker, kafka = cluster(directory, Ottla, Apache)
    create = ["tenant", "create", "acme", "--server", broker.bootstrap]
    stack.enter_context(running(controller, broker))
    start(stack, kafka)
    assert "Broker 2 does not support tenants" in attempt(*create)
    kafka.stop()
    attempt("kafka-cluster", "unregister", "--id", 2, "--bootstrap-server", broker.bootstrap)
    assert not attempt(*create).startswith("failed")
    kafka.settings["initial.broker.registration.timeout.ms"] = 10_000
    with pytest.raises(RuntimeError, match="ended"):
        start(stack, kafka)
