"""The cluster that copies: one node on loopback, or three secure hosts."""

import abc
import json
import random
import re
import shlex
import shutil
import urllib.error
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import psycopg

from harness import formation, nodes
from harness.hosts import HTTP_SECONDS, JSON, RUNNER
from harness.servers import LOOPBACK, output
from harness.waiting import Failure, succeed

SQL_PORT = 5432
PORTS = {"schema.registry": 8081, "connect": 8083, "ksql": 8088, "iceberg": 8181}


class Cluster(abc.ABC):
    #: Where the nodes reach the test's servers.
    outside: str
    ports: dict[str, int]
    #: `USER:PASSWORD`, if the services ask for it.
    login = ""

    @abc.abstractmethod
    def __init__(self, stack: ExitStack, directory: Path, settings: dict[str, str]) -> None: ...

    @abc.abstractmethod
    def ottla(self, arguments: str) -> str: ...

    @abc.abstractmethod
    def copy(self, arguments: str) -> str:
        """Runs `ottla copy`."""

    @abc.abstractmethod
    def http(self, service: str, method: str, path: str, body: object = None) -> Any: ...

    @abc.abstractmethod
    def sql(self) -> Any:
        """Opens a connection for standard SQL."""

    @abc.abstractmethod
    def kill_node(self, dice: random.Random) -> None: ...

    @abc.abstractmethod
    def start(self) -> None:
        """Starts the nodes that do not run."""

    @abc.abstractmethod
    def destroy(self) -> None:
        """Kills all nodes, and deletes their data."""

    @abc.abstractmethod
    def recover(self, backup: str) -> None:
        """Forms a new cluster with the same settings, and recovers into it without activation."""

    @abc.abstractmethod
    def logs(self) -> list[Path]: ...

    def rows(self, arguments: str) -> Any:
        return json.loads(self.ottla(f"{arguments} --format json"))

    def connectors(self, method: str, path: str, body: object = None) -> Any:
        """Repeats the request during a rebalance."""
        return succeed(lambda: self.http("connect", method, f"/connectors/{path}", body), 60)


class OneNode(Cluster):
    outside = LOOPBACK

    def __init__(self, stack: ExitStack, directory: Path, settings: dict[str, str]) -> None:
        self.stack, self.directory, self.settings = stack, directory, settings
        self.ports, self.sql_port = {name: nodes.free_port() for name in PORTS}, nodes.free_port()
        self.listeners = {f"{name}.listeners": f"http://{LOOPBACK}:{port}" for name, port in self.ports.items()}
        self.listeners["sql.postgres.listener"] = f"{LOOPBACK}:{self.sql_port}"
        self.node = self.new_node("node", self.listeners)
        self.start()

    def new_node(self, name: str, listeners: dict[str, str]) -> nodes.Ottla:
        node = nodes.Ottla(self.directory / name, nodes.NO_HTTP | self.settings | listeners)
        node.cluster_id = cluster_id(name)
        self.stack.callback(node.stop, kill=True)
        return node

    def ottla(self, arguments: str, node: nodes.Ottla | None = None) -> str:
        return output(self.node.binary(), *shlex.split(arguments), "--server", (node or self.node).bootstrap)

    def copy(self, arguments: str) -> str:
        url = self.listeners["connect.listeners"]
        return output(self.node.binary(), "copy", *shlex.split(arguments), "--connect", url)

    def http(self, service: str, method: str, path: str, body: object = None) -> Any:
        url, data = self.listeners[f"{service}.listeners"] + path, None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(url, data, {"Content-Type": JSON}, method=method)
        try:
            with nodes.HTTP.open(request, timeout=HTTP_SECONDS) as response:
                return json.loads(response.read() or "null")
        except urllib.error.HTTPError as error:
            raise Failure(f"{method} {path}: {error.code} {error.read().decode()}") from error

    def sql(self) -> Any:
        return psycopg.connect(host=LOOPBACK, port=self.sql_port, user="postgres", autocommit=True)

    def kill_node(self, dice: random.Random) -> None:
        self.node.stop(kill=True)

    def start(self) -> None:
        self.node.start().wait_ready()

    def destroy(self) -> None:
        self.node.stop(kill=True)
        shutil.rmtree(self.node.folder / "data")

    def recover(self, backup: str) -> None:
        self.node.cluster_id = cluster_id("restored")
        self.start()
        self.ottla(f"recover {backup} --execute")

    def switch_to(self, standby: nodes.Ottla) -> None:
        """The standby gets the services' ports, which it would have had on a host of its own."""
        standby.stop()
        standby.settings |= self.listeners
        self.node = standby
        self.start()

    def logs(self) -> list[Path]:
        return [self.node.log]


def cluster_id(name: str) -> str:
    return name.ljust(22, "A")


class SecureHosts(Cluster):
    outside, ports = RUNNER, PORTS

    def __init__(self, stack: ExitStack, directory: Path, settings: dict[str, str]) -> None:
        settings = settings | {"sql.postgres.listener": f"{LOOPBACK}:{SQL_PORT}"}
        self.formed = formation.HostCluster(directory, formation.Formation.SECURE, settings)
        stack.callback(self.formed.close)
        self.hosts, self.properties = self.formed.hosts, directory / "admin.properties"
        self.form()

    def form(self) -> None:
        self.formed.form()
        # The first node has created the services' topics alone.
        succeed(lambda: self.ottla("cluster grow --all --execute"))
        self.login = ":".join(re.findall(r'username="(.*?)" password="(.*?)"', self.properties.read_text())[0])

    def ottla(self, arguments: str) -> str:
        return self.formed.ottla(arguments)

    def copy(self, arguments: str) -> str:
        options = f"--connect http://localhost:{PORTS['connect']} --config {self.properties}"
        return self.hosts[-1].shell(f"ottla copy {arguments} {options}")

    def http(self, service: str, method: str, path: str, body: object = None) -> Any:
        return self.hosts[-1].http(PORTS[service], method, path, body, login=self.login)

    def sql(self) -> Any:
        user, _, password = self.login.partition(":")
        with self.hosts[-1].local():
            return psycopg.connect(host=LOOPBACK, port=SQL_PORT, user=user, password=password, autocommit=True)

    def kill_node(self, dice: random.Random) -> None:
        dice.choice(self.hosts).kill()

    def start(self) -> None:
        formation.start(*(host for host in self.hosts if not host.is_running()))
        self.formed.wait_until_whole()

    def destroy(self) -> None:
        for host in self.hosts:
            host.kill()
        for host in self.hosts:
            shutil.rmtree(self.formed.directory(host))

    def recover(self, backup: str) -> None:
        self.form()
        self.ottla(f"recover {backup} --exclude {formation.TOPIC} --execute")

    def logs(self) -> list[Path]:
        return [host.log for host in self.hosts]
