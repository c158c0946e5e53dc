"""Three nodes on hosts of their own, which a test reaches from outside and from inside, and which can go silent."""

import base64
import contextlib
import ctypes
import enum
import http.client
import io
import json
import signal
import socket
import struct
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from harness import formation
from harness.formation import Formation
from harness.hosts import Host, run
from harness.waiting import expect

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
KAFKA_PORT = 9092
JSON = "application/json"
#: Longer than the timeouts of the product, so that a test sees those.
HTTP_SECONDS = 120


class Fault(enum.Enum):
    """A way in which a host goes silent, with its connections open."""

    SIGSTOP = "SIGSTOP"
    PACKET_LOSS = "packet loss"


def join_network(namespace: io.BufferedReader) -> None:
    expect(LIBC.setns(namespace.fileno(), CLONE_NEWNET) == 0, f"setns fails with errno {ctypes.get_errno()}")


class Node:
    """A broker with its built-in services."""

    def __init__(self, host: Host) -> None:
        self.host, self.id, self.name = host, host.number, host.name

    @contextlib.contextmanager
    def local(self) -> Iterator[None]:
        """Sockets that this thread opens meanwhile are on the node's host, where services listen on loopback."""
        with open("/proc/thread-self/ns/net", "rb") as own, open(f"/run/netns/{self.name}", "rb") as other:
            join_network(other)
            try:
                yield
            finally:
                join_network(own)

    def http(
        self, port: int, method: str, path: str, body: object = None, media_type: str = JSON, login: str = ""
    ) -> Any:
        """Calls a service from the node's host, and returns its JSON response. An error status is a failure.

        `login` is `USER:PASSWORD`.
        """
        headers = {"Content-Type": media_type}
        if login:
            headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=HTTP_SECONDS)) as connection:
            with self.local():
                connection.connect()
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read().decode()
        expect(response.status < 300, f"{method} {self.name}:{port}{path}: {response.status} {text[:300]}")
        if response.getheader("Content-Type") == "application/x-ndjson":
            return [json.loads(line) for line in text.splitlines()]
        return json.loads(text) if text else None

    def leaders(self, topic: str) -> list[int]:
        """Returns the leader of each partition by this broker's Metadata response, without a client library."""
        request = struct.pack(">hhihih", 3, 4, 0, -1, 1, len(topic)) + topic.encode() + b"\0"
        with socket.create_connection((self.host.address, KAFKA_PORT), HTTP_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            with connection.makefile("rb") as response:
                return read_leaders(response)

    @contextlib.contextmanager
    def silenced(self, fault: Fault) -> Iterator[None]:
        process = self.host.node
        assert process
        if fault is Fault.SIGSTOP:
            process.send_signal(signal.SIGSTOP)
        else:
            # The link stays up, so neither side gets an error.
            run(f"ip link set to{self.id} nomaster")
        try:
            yield
        finally:
            if fault is Fault.SIGSTOP:
                process.send_signal(signal.SIGCONT)
            else:
                run(f"ip link set to{self.id} master switch")


def read_leaders(response: io.BufferedIOBase) -> list[int]:
    """Parses version 4 of a Metadata response with one topic."""

    def read(layout: str) -> tuple[int, ...]:
        return struct.unpack(f">{layout}", response.read(struct.calcsize(f">{layout}")))

    def skip_string() -> None:
        response.read(max(read("h")[0], 0))

    *_, broker_count = read("iiii")
    for _ in range(broker_count):
        read("i")
        skip_string()
        read("i")
        skip_string()
    skip_string()
    read("iih")
    skip_string()
    leaders = {}
    for _ in range(read("bi")[1]):
        _error, index, leader = read("hii")
        leaders[index] = leader
        for _replicas_then_isr in range(2):
            read("i" * read("i")[0])
    return [leaders[index] for index in sorted(leaders)]


class Cluster(formation.Cluster):
    """Nodes with further settings, in which `{host}` stands for the host name."""

    def __init__(self, root: Path, settings: Mapping[str, str], kind: Formation = Formation.VOTERS) -> None:
        super().__init__(root, kind)
        self.settings = dict(settings)
        #: The binary of the nodes that start from now on.
        self.program = "ottla"
        self.nodes = [Node(host) for host in self.hosts]
        self.bootstrap = ",".join(f"{node.name}:{self.port}" for node in self.nodes)
        self.all_hosts = [*self.hosts, self.spare, self.client]
        self.programs: list[subprocess.Popen[str]] = []
        self.pin_neighbours()

    def pin_neighbours(self) -> None:
        """A failed ARP request would tell the others that a host is gone. Behind a router, nothing does."""
        for host in self.all_hosts:
            link = json.loads(subprocess.check_output(["ip", "-n", host.name, "-json", "link", "show", "eth0"]))[0]
            for other in self.all_hosts:
                if other is not host:
                    run(f"ip -n {other.name} neigh replace {host.address} lladdr {link['address']} dev eth0")

    def start_command(self, host: Host, arguments: str) -> str:
        overrides = (f"--override {name}={value.format(host=host.name)}" for name, value in self.settings.items())
        return f"{self.program} start {arguments} {' '.join(overrides)}"

    def options(self, via: Host | None = None) -> str:
        """The spare host may run another cluster."""
        return super().options(via) if via else f"--server {self.bootstrap} --config {self.root}/admin.properties"

    def spawn(self, name: str, line: str, host: Host | None = None) -> subprocess.Popen[str]:
        """Starts a program that runs until the cluster is closed, by default on the client's host."""
        host = host or self.client
        with (host.home / f"{name}.log").open("a") as log:
            command = host.command(f"exec {line}")
            program = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        self.programs.append(program)
        return program

    def close(self) -> None:
        for program in self.programs:
            program.kill()
            program.wait()
        for host in self.all_hosts:
            host.kill()
            run(f"ip link delete to{host.number}")
            run(f"ip netns delete {host.name}")
