"""Starts AMQP 0-9-1 servers on loopback, Ottla or RabbitMQ, as one node or as a cluster."""

import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping

from harness import nodes

RABBITMQ = "4.2.5"
CLIENTS = nodes.HERE / "amqp_clients"
FOLDER = nodes.CACHE / "amqp"
SERVICES = ("metrics", "schema.registry", "rest.proxy", "console", "connect", "ksql")
#: Only a failure takes this long, so it can be generous for a loaded host.
TIMEOUT_SECONDS = 180
#: Erlang's schedulers otherwise spin while they wait for work.
NO_SPINNING = "+sbwt none +sbwtdcpu none +sbwtdio none"
SMALL_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m"]


def until(what: str, holds: Callable[[], object], seconds: float = TIMEOUT_SECONDS) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.1)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def installed(name: str, install: Callable[[pathlib.Path], object]) -> pathlib.Path:
    """Returns the cache's directory of this name, which `install` fills once."""
    folder = nodes.CACHE / name
    if not (folder / ".complete").exists():
        print(f"installing {name} ...", file=sys.stderr)
        install(nodes.fresh(folder))
        (folder / ".complete").touch()
    return folder


def classpath(group: str, artifact: str, version: str) -> str:
    def install(folder: pathlib.Path) -> None:
        client = [f"-Dclient.group={group}", f"-Dclient.artifact={artifact}", f"-Dclient.version={version}"]
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={folder}"]
        subprocess.run(["mvn", "-q", "-B", "-f", str(CLIENTS / "pom.xml"), *client, *goal], check=True)

    return f"{installed(f'{artifact}-{version}', install)}/*"


def rabbitmq_home() -> pathlib.Path:
    def install(folder: pathlib.Path) -> None:
        package = f"rabbitmq-server={RABBITMQ}"
        subprocess.run(["micromamba", "create", "-y", "-q", "-p", folder, "-c", "conda-forge", package], check=True)

    return installed(f"rabbitmq-server-{RABBITMQ}", install)


class Server:
    """A node with an AMQP listener."""

    name: str
    folder: pathlib.Path
    amqp_port: int

    @property
    def url(self) -> str:
        return f"amqp://guest:guest@127.0.0.1:{self.amqp_port}"

    @property
    def pid(self) -> int:
        raise NotImplementedError

    def cpu_seconds(self) -> float:
        return nodes.cpu_seconds_of(self.pid)

    def memory_mib(self) -> float:
        """Resident memory without mapped files, which the kernel can drop like the rest of the page cache."""
        status = dict(line.split(":") for line in pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines())
        return sum(int(status[field].split()[0]) for field in ("RssAnon", "RssShmem")) / 1024


class Ottla(nodes.Ottla, Server):
    def __init__(self, folder: pathlib.Path, settings: Mapping[str, object]) -> None:
        self.amqp_port = nodes.free_port()
        # A space turns a listener off; an empty value would leave the default.
        listeners = {f"{service}.listeners": " " for service in SERVICES}
        listeners["amqp.listeners"] = f"amqp://127.0.0.1:{self.amqp_port}"
        single = {f"share.coordinator.state.topic.{name}": 1 for name in ("replication.factor", "min.isr")}
        super().__init__(nodes.fresh(folder), {**listeners, **single, **settings})

    @property
    def pid(self) -> int:
        return int(self.process.pid)

    def wait_for_amqp(self) -> None:
        self.wait_ready(TIMEOUT_SECONDS)
        until(f"{self.name} listens for AMQP, see {self.log}", lambda: is_listening(self.amqp_port))


@contextlib.contextmanager
def ottla(count: int = 1, settings: Mapping[str, object] | None = None) -> Iterator[list[Ottla]]:
    cluster = [Ottla(FOLDER / "run" / f"ottla-{number}", settings or {}) for number in range(1, count + 1)]
    voters = ",".join(f"{number}@127.0.0.1:{node.controller_port}" for number, node in enumerate(cluster, 1))
    for number, node in enumerate(cluster, 1):
        node.settings |= {"node.id": number, "controller.quorum.voters": voters}
        if count > 1:
            node.settings |= {"auto.replication.factor.enable": "true", "min.insync.replicas": 2}
    with running(*cluster):
        yield cluster


@contextlib.contextmanager
def running(*cluster: Ottla) -> Iterator[None]:
    """Removes the data afterwards, and keeps the logs."""
    try:
        for node in cluster:
            node.start()
        for node in cluster:
            node.wait_for_amqp()
        yield
        for node in cluster:
            assert node.process.poll() is None, f"the node ended, see {node.log}"
            assert "panicked" not in node.log.read_text(errors="replace"), f"the node panicked, see {node.log}"
    finally:
        for node in cluster:
            node.stop(kill=True)
            nodes.fresh(node.folder / "data")


class RabbitMq(Server):
    name = "RabbitMQ"

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.amqp_port = nodes.fresh(folder), nodes.free_port()
        self.node_name = f"rabbit{self.amqp_port}@localhost"
        self.settings: dict[str, object] = {"listeners.tcp.1": f"127.0.0.1:{self.amqp_port}"}

    @property
    def pid(self) -> int:
        return int((self.folder / "pid").read_text())

    def start(self, mapper_port: int, erlang_flags: str, plugins: str) -> None:
        self.folder.mkdir(parents=True)
        (self.folder / ".erlang.cookie").write_text("interop")
        (self.folder / ".erlang.cookie").chmod(0o400)
        (self.folder / "rabbitmq.conf").write_text("".join(f"{k} = {v}\n" for k, v in self.settings.items()))
        (self.folder / "plugins").write_text(f"[{plugins}].")
        home = rabbitmq_home()
        environment = {
            "HOME": self.folder,
            "PATH": f"{home / 'bin'}:{os.environ['PATH']}",
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": mapper_port,
            # It also applies to the short-lived nodes that RabbitMQ starts.
            "ERL_AFLAGS": f"{erlang_flags} -kernel inet_dist_use_interface {{127,0,0,1}}",
            "RABBITMQ_DIST_PORT": nodes.free_port(),
            "RABBITMQ_NODENAME": self.node_name,
            "RABBITMQ_CONFIG_FILE": self.folder / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.folder / "plugins",
            "RABBITMQ_MNESIA_BASE": self.folder / "data",
            "RABBITMQ_LOG_BASE": self.folder / "logs",
            "RABBITMQ_PID_FILE": self.folder / "pid",
        }
        with (self.folder / "server.log").open("wb") as log:
            self.process = subprocess.Popen(
                [home / "lib" / "rabbitmq" / "sbin" / "rabbitmq-server"],
                env={**os.environ, **{name: str(value) for name, value in environment.items()}},
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def is_ready(self) -> bool:
        assert self.process.poll() is None, f"RabbitMQ ended, see {self.folder / 'server.log'}"
        return is_listening(self.amqp_port)

    def stop(self) -> None:
        """Erlang is a child of the script that was started."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        nodes.fresh(self.folder / "data")


@contextlib.contextmanager
def rabbitmq(
    count: int = 1,
    settings: Mapping[str, object] | None = None,
    plugins: str = "",
    erlang_flags: str = f"+S 1 {NO_SPINNING}",
) -> Iterator[list[RabbitMq]]:
    cluster = [RabbitMq(FOLDER / "run" / f"rabbitmq-{number}") for number in range(1, count + 1)]
    peers = {f"cluster_formation.classic_config.nodes.{at}": node.node_name for at, node in enumerate(cluster, 1)}
    with contextlib.ExitStack() as stack:
        # Erlang would start a port mapper that outlives it.
        port = nodes.free_port()
        command = [str(rabbitmq_home() / "bin" / "epmd"), "-address", "127.0.0.1", "-port", str(port)]
        mapper = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        stack.callback(mapper.wait)
        stack.callback(mapper.kill)
        until("epmd listens", lambda: is_listening(port))
        for node in cluster:
            node.settings |= {**(peers if count > 1 else {}), **(settings or {})}
            node.start(port, erlang_flags, plugins)
            stack.callback(node.stop)
        for node in cluster:
            until("RabbitMQ listens", node.is_ready, 2 * TIMEOUT_SECONDS)
        yield cluster
