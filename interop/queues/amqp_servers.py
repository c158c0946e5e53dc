"""Starts AMQP 0-9-1 servers on loopback, Ottla or RabbitMQ, as one node or as a cluster."""

import base64
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import urllib.request
from collections.abc import Iterator, Mapping

from harness import install, local_cluster, nodes
from harness.local_cluster import LocalCluster
from harness.waiting import TIMEOUT_SECONDS, until

RABBITMQ = "4.2.5"
CLIENTS = pathlib.Path(__file__).resolve().parent / "amqp_clients"
#: Erlang's schedulers otherwise spin while they wait for work.
NO_SPINNING = "+sbwt none +sbwtdcpu none +sbwtdio none"
SMALL_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m"]


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def classpath(group: str, artifact: str, version: str) -> str:
    def fetch(folder: pathlib.Path) -> None:
        client = [f"-Dclient.group={group}", f"-Dclient.artifact={artifact}", f"-Dclient.version={version}"]
        goal = ["dependency:copy-dependencies", f"-DoutputDirectory={folder}"]
        nodes.maven("-f", str(CLIENTS / "pom.xml"), *client, *goal)

    return f"{install.installed(f'{artifact}-{version}', fetch)}/*"


def rabbitmq_home() -> pathlib.Path:
    return install.conda(f"rabbitmq-server={RABBITMQ}")


class Server:
    """A node with an AMQP listener."""

    name: str
    folder: pathlib.Path
    amqp_port: int
    management_port: int

    @property
    def url(self) -> str:
        return f"amqp://guest:guest@127.0.0.1:{self.amqp_port}"

    @property
    def pid(self) -> int:
        raise NotImplementedError

    def set_policy(self, name: str, policy: Mapping[str, object] | None) -> None:
        """Deletes the policy with `None`."""
        request = urllib.request.Request(
            f"http://127.0.0.1:{self.management_port}/api/policies/%2F/{name}",
            json.dumps(policy).encode() if policy else None,
            {"Authorization": f"Basic {base64.b64encode(b'guest:guest').decode()}", "Content-Type": "application/json"},
            method="PUT" if policy else "DELETE",
        )
        nodes.HTTP.open(request, timeout=TIMEOUT_SECONDS).close()

    def cpu_seconds(self) -> float:
        return nodes.cpu_seconds_of(self.pid)

    def memory_mib(self) -> float:
        """Resident memory without mapped files, which the kernel can drop like the rest of the page cache."""
        status = dict(line.split(":") for line in pathlib.Path(f"/proc/{self.pid}/status").read_text().splitlines())
        return sum(int(status[field].split()[0]) for field in ("RssAnon", "RssShmem")) / 1024


#: Replaces the settings of a single node, in a cluster of three.
REPLICATED = {
    "offsets.topic.replication.factor": 3,
    "transaction.state.log.replication.factor": 3,
    "transaction.state.log.min.isr": 2,
    "share.coordinator.state.topic.replication.factor": 3,
    "share.coordinator.state.topic.min.isr": 2,
    "min.insync.replicas": 2,
}


class Ottla(nodes.Ottla, Server):
    def __init__(self, folder: pathlib.Path, settings: Mapping[str, object]) -> None:
        self.amqp_port, self.management_port = nodes.free_port(), nodes.free_port()
        listeners = {**nodes.NO_HTTP, "amqp.listeners": f"amqp://127.0.0.1:{self.amqp_port}"}
        listeners["amqp.management.listeners"] = f"http://127.0.0.1:{self.management_port}"
        single = {f"share.coordinator.state.topic.{name}": 1 for name in ("replication.factor", "min.isr")}
        super().__init__(folder, {**listeners, **single, **settings})

    @property
    def pid(self) -> int:
        return int(self.process.pid)

    def is_listening(self) -> bool:
        return is_listening(self.amqp_port)


@contextlib.contextmanager
def ottla(
    directory: pathlib.Path, count: int = 1, settings: Mapping[str, object] | None = None
) -> Iterator[list[Ottla]]:
    cluster = LocalCluster(Ottla, directory, count, {**(settings or {}), **(REPLICATED if count > 1 else {})})
    with running(*cluster.nodes):
        yield cluster.nodes


@contextlib.contextmanager
def running(*cluster: Ottla) -> Iterator[None]:
    """Also waits for the AMQP listeners, and checks at the end that no node has failed."""
    with local_cluster.running(*cluster):
        for node in cluster:
            until(f"{node.name} listens for AMQP, see {node.log}", node.is_listening)
        yield
        for node in cluster:
            assert node.process.poll() is None, f"the node ended, see {node.log}"
            assert "panicked" not in node.log.read_text(errors="replace"), f"the node panicked, see {node.log}"


class RabbitMq(Server):
    name = "RabbitMQ"

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.amqp_port = folder, nodes.free_port()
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
        self.environment = {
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
        self.launch()

    def launch(self) -> None:
        """Starts the process, also again after `shut_down`."""
        with (self.folder / "server.log").open("ab") as log:
            self.process = subprocess.Popen(
                [rabbitmq_home() / "lib" / "rabbitmq" / "sbin" / "rabbitmq-server"],
                env={**os.environ, **{name: str(value) for name, value in self.environment.items()}},
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def is_ready(self) -> bool:
        assert self.process.poll() is None, f"RabbitMQ ended, see {self.folder / 'server.log'}"
        return is_listening(self.amqp_port)

    def shut_down(self) -> None:
        """The script passes SIGTERM on to Erlang, and waits for it."""
        self.process.terminate()
        self.process.wait(TIMEOUT_SECONDS)

    def stop(self) -> None:
        """Erlang is a child of the script that was started."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()


@contextlib.contextmanager
def rabbitmq(
    directory: pathlib.Path,
    count: int = 1,
    settings: Mapping[str, object] | None = None,
    plugins: str = "",
    erlang_flags: str = f"+S 1 {NO_SPINNING}",
) -> Iterator[list[RabbitMq]]:
    cluster = [RabbitMq(directory / f"rabbitmq-{number}") for number in range(1, count + 1)]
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


@contextlib.contextmanager
def rabbitmq_with_management(directory: pathlib.Path) -> Iterator[list[RabbitMq]]:
    port = nodes.free_port()
    settings = {"management.tcp.ip": "127.0.0.1", "management.tcp.port": port}
    with rabbitmq(directory, settings=settings, plugins="rabbitmq_management") as cluster:
        cluster[0].management_port = port
        until("the management API listens", lambda: is_listening(port))
        yield cluster
