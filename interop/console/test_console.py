"""The console in Chromium and through MCP: built into Ottla, and as `ottla console` in front of Apache Kafka.

Screenshots are written below target/interop/console. CONSOLE_TASKS is a regular expression that selects among
the tasks and screens in `tasks/`.
"""

import http.server
import itertools
import os
import re
import shlex
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import console_chat
import pytest

import console
from harness import browser, nodes
from harness.eventually import eventually
from harness.local_cluster import ottla, start
from harness.plugin import kept_after_failure
from harness.servers import output

HERE = Path(__file__).parent
SELECTED = os.environ.get("CONSOLE_TASKS", "")
APACHE = pytest.param("apache", marks=pytest.mark.requires("Apache Kafka"))
on_both = pytest.mark.parametrize("shop", ["ottla", APACHE], indirect=True)
on_ottla = pytest.mark.parametrize("shop", ["ottla"], indirect=True)
in_browser = pytest.mark.requires("node", "npm", "Chromium")


@dataclass
class Shop:
    """A broker with topics, groups and traffic, and its console."""

    kind: str
    node: nodes.Node
    url: str
    #: The address of Ottla's listener with SCRAM.
    logins: str
    #: The console's settings for the scripted model.
    model: dict[str, str]


@dataclass
class Visit:
    """The outcome of the tasks in the browser."""

    exit_code: int
    output: str


def new_url() -> str:
    return f"http://127.0.0.1:{nodes.free_port()}"


def stop_later(stack: ExitStack, process: subprocess.Popen) -> None:
    stack.callback(process.wait, 30)
    stack.callback(process.terminate)


def start_standalone(stack: ExitStack, bootstrap: str, unreachable: str, *options: object) -> str:
    """Starts `ottla console` without Schema Registry and Connect, and returns its URL."""
    url = new_url()
    services = ["--listeners", url, "--schema-registry", unreachable, "--connect", unreachable]
    command = [nodes.Ottla.binary(), "console", "--bootstrap-server", bootstrap, *services, *options]
    stop_later(stack, subprocess.Popen(command, stdout=subprocess.DEVNULL))
    console.wait_for(url)
    return url


def start_ottla(stack: ExitStack, directory: Path) -> Shop:
    url, model = new_url(), console_chat.start_model()
    node = nodes.Ottla(directory / "node", {
        **{f"{service}.listeners": "http://127.0.0.1:0" for service in nodes.SERVICES}, **model,
        "console.listeners": url, "console.cluster.name": "staging", "connect.listeners": new_url(),
        "connect.services": "shop",
        "connect.services.shop.url": f"postgres://app:hunter2@127.0.0.1:{nodes.free_port()}/shop",
        "share.coordinator.state.topic.num.partitions": 1, "share.coordinator.state.topic.replication.factor": 1,
        "share.coordinator.state.topic.min.isr": 1,
        "remote.log.storage.url": (directory / "tier").as_uri(), "remote.log.manager.task.interval.ms": 500,
        "remote.log.metadata.topic.num.partitions": 1, "backup.url": (directory / "backups").as_uri(),
        "backup.passphrase": "a-long-passphrase", "authentication.method": "NONE",
    })
    logins = console.with_logins(node)
    start(stack, node, kill=False)
    console.wait_for(url)
    console.fill(node, url, has_schemas=True)
    console.fill_queues(node, url)
    return Shop("ottla", node, url, logins, model)


def start_apache(stack: ExitStack, directory: Path, unreachable: str) -> Shop:
    node = start(stack, nodes.Apache(directory / "node"))
    url = start_standalone(stack, node.bootstrap, unreachable)
    console.fill(node, url, has_schemas=False)
    return Shop("apache", node, url, "", {})


@pytest.fixture(scope="module")
def unreachable() -> Iterator[str]:
    """The URL of a port that refuses connections."""
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture(scope="module")
def shop(request: pytest.FixtureRequest, unreachable: str) -> Iterator[Shop]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        is_ottla = request.param == "ottla"
        started = start_ottla(stack, directory) if is_ottla else start_apache(stack, directory, unreachable)
        for client in console.traffic(started.node):
            stop_later(stack, client)
        yield started


@pytest.fixture(scope="module")
def visit(shop: Shop) -> Visit:
    """Runs the tasks once, since other tests need the user whom they create."""
    shots = nodes.fresh(nodes.CACHE / "console" / ("selected-shots" if SELECTED else "shots") / shop.kind)
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(HERE, shop.node.folder / "programs")
    lines = shop.node.folder / "lines.txt"
    lines.write_text("the first line\nthe second line\n")
    console.Receiver.taken.clear()
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), console.Receiver) as receiver:
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        variables = {
            "CHROMIUM": browser.chromium(), "HAS_CONNECT": "yes" if shop.kind == "ottla" else "no",
            "YESTERDAY": console.YESTERDAY.date().isoformat(), "LINES": str(lines),
            "RECEIVER": f"http://127.0.0.1:{receiver.server_port}/services/x",
        }
        command = ["node", programs / "tasks.mjs", shop.url, shop.kind, shots, SELECTED]
        done = subprocess.run(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True, check=False)
        receiver.shutdown()
    return Visit(done.returncode, done.stdout)


@on_both
@in_browser
@pytest.mark.timeout(1800)
def test_tasks_and_screens(shop: Shop, visit: Visit) -> None:
    print(visit.output)
    assert visit.exit_code == 0
    if not SELECTED:
        assert any("This is a test" in alert.get("text", "") for alert in console.Receiver.taken)


@on_both
def test_mcp_client(shop: Shop, unreachable: str) -> None:
    arguments = [nodes.Ottla.binary(), shop.node.bootstrap, shop.url, unreachable]
    subprocess.run([sys.executable, HERE / "assistant.py", *arguments], check=True)


@on_ottla
def test_chat(shop: Shop) -> None:
    console_chat.check(shop.url)


@on_ottla
@in_browser
@pytest.mark.timeout(1800)
@pytest.mark.skipif(bool(SELECTED), reason="CONSOLE_TASKS may leave out the task that creates the user")
def test_created_user_has_only_her_permissions(shop: Shop, visit: Visit, stack: ExitStack, unreachable: str) -> None:
    """The tasks allow ann to read `orders`. The chat of a console that logs in as her can do no more."""
    jaas = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="read it, Ann";'
    login = shop.node.folder / "ann.properties"
    settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-512", "sasl.jaas.config": jaas}
    login.write_text("".join(f"{name}={value}\n" for name, value in (settings | shop.model).items()))
    listed = ottla("kafka-topics", "--bootstrap-server", shop.logins, "--command-config", login, "--list")
    assert listed.split() == ["orders"]
    console_chat.check_permissions(start_standalone(stack, shop.logins, unreachable, "--command-config", login))


@pytest.mark.requires("psql")
def test_demo(directory: Path, binary: Path) -> None:
    """`ottla demo` shows its traffic, its printed commands work, and it leaves no files behind."""
    command, environment = [binary, "demo", "--random-ports"], os.environ | {"TMPDIR": str(directory)}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as demo:
        try:
            url = next(line.split()[-1] for line in demo.stdout if line.startswith("The demo is running"))
            tour = "".join(itertools.takewhile(lambda line: not line.startswith("Ctrl+C"), demo.stdout))
            eventually("what the demo lacks", lambda: console.demo_problems(url), [], 90)
            psql = shlex.split(re.findall("psql .*", tour)[0])
            assert "travel-mug" in output(*psql)
            table, queue, undo = (it.split() for it in re.findall("ottla ([^`\\n]*)", tour))
            assert "kafka.orders" in ottla(*table)
            assert "case-review" in ottla(*queue)
            eventually("failed views", lambda: ["returns" in it for it in console.failed_views(url)], [True])
            assert "restore topic returns" in ottla(*undo, "--execute")
            eventually("failed views", lambda: console.failed_views(url), [], 90)
            assert output(*psql[:-1], "SELECT sum(returns) FROM return_reasons", "-At") == "120\n"
        finally:
            demo.terminate()
    assert demo.returncode == 0
    assert not list(directory.iterdir())
