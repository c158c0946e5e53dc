"""Hosts `kafka1`, `kafka2`, ... in namespaces, for tests that follow the guide's commands.

Each host has its own network, host name, hosts file, fstab and home directory. The home directory also stands in for
/etc/ottla and /var/lib/ottla. Call `create_network` only in a process that was started through `isolated`.
"""

import base64
import contextlib
import ctypes
import enum
import http.client
import io
import json
import os
import re
import signal
import socket
import struct
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

from harness.nodes import Node
from harness.waiting import TIMEOUT_SECONDS, expect, until

PATIENCE_SECONDS = 90
READY = "Kafka Server started"
#: The address at which hosts reach the servers of a test.
RUNNER = "10.9.0.254"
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


def isolated(command: list[str]) -> list[str]:
    """Wraps a command in private namespaces, so that its hosts and processes end with it."""
    as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    return ["unshare", *as_root, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", *command]


def run(line: str) -> None:
    subprocess.run(line.split(), check=True)


def create_network(root: Path, binary: Path) -> None:
    """Creates the switch that connects the hosts, and puts the binary on their path as `ottla`."""
    (root / "bin").mkdir()
    (root / "bin" / "ottla").symlink_to(binary)
    os.environ["PATH"] = f"{root / 'bin'}:{os.environ['PATH']}"
    run("mount -t tmpfs none /run")
    run("ip link add switch type bridge")
    run("ip link set switch up")
    run("ip link set lo up")
    run(f"ip address add {RUNNER}/24 dev switch")


class Host(Node):
    """A node on a host of its own, which has no default route."""

    def __init__(self, root: Path, number: int, port: int = KAFKA_PORT) -> None:
        self.number, self.name, self.address = number, f"kafka{number}", f"10.9.0.{number}"
        self.home = root / self.name
        super().__init__(self.home)
        self.port, self.log = port, self.home / "log"
        self.usual_command = ""
        self.log_start = 0
        for directory in ("etc/ottla", "var/lib"):
            (self.home / directory).mkdir(parents=True)
        self.log.touch()
        (self.home / "etc/fstab").touch()
        self.set_names({f"kafka{n}": f"10.9.0.{n}" for n in range(1, 5)})
        run(f"ip netns add {self.name}")
        run(f"ip link add to{number} type veth peer name eth0 netns {self.name}")
        run(f"ip link set to{number} master switch up")
        run(f"ip -n {self.name} address add {self.address}/24 dev eth0")
        for device in ("eth0", "lo"):
            run(f"ip -n {self.name} link set {device} up")

    @property
    def bootstrap(self) -> str:
        return f"{self.name}:{self.port}"

    def set_names(self, addresses: dict[str, str]) -> None:
        lines = [f"{address} {name}\n" for name, address in {"localhost": "127.0.0.1", **addresses}.items()]
        (self.home / "etc/hosts").write_text("".join(lines))

    def localize(self, text: str) -> str:
        """Replaces the absolute paths of the guide with those of this host."""
        return re.sub(r"(?<!\w)/(etc|var/lib)/ottla", rf"{self.home}/\1/ottla", text)

    def command(self, script: str) -> list[str]:
        setup = f"hostname {self.name}; export HOME={self.home}; unset XDG_DATA_HOME; cd\n"
        setup += "mount --bind etc/hosts /etc/hosts; [ ! -s etc/fstab ] || mount --bind etc/fstab /etc/fstab\n"
        shell = ["bash", "-euo", "pipefail", "-c", setup + self.localize(script)]
        return ["ip", "netns", "exec", self.name, "unshare", "--uts", "--mount", *shell]

    def attempt(self, script: str, seconds: int = PATIENCE_SECONDS) -> subprocess.CompletedProcess[str]:
        """Runs a script that may fail. Its exit code is 124 if it takes too long."""
        line = ["timeout", str(seconds), *self.command(script)]
        done = subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        with (self.home / "history").open("a") as history:
            history.write(f"{time.strftime('%X')} $ {script}\n{done.stdout}{done.stderr}[exit {done.returncode}]\n")
        return done

    def shell(self, script: str) -> str:
        done = self.attempt(script, TIMEOUT_SECONDS)
        expect(done.returncode == 0, f"on {self.name}, exit {done.returncode}: {script}\n{done.stdout}{done.stderr}")
        return done.stdout

    def start(self, line: str = "") -> Self:
        """Starts the node in the background, with its usual command unless another is given."""
        expect(not self.is_running(), f"{self.name} already runs a node")
        line = line or self.usual_command
        with self.log.open("a") as log:
            print(f"$ {line}", file=log, flush=True)
            self.log_start = self.log.stat().st_size
            command = self.command(f"exec {line}")
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        return self

    def output(self) -> str:
        """Returns what the node has printed since its last start."""
        return self.log.read_bytes()[self.log_start :].decode(errors="replace")

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def wait_for_output(self, pattern: str, seconds: float = TIMEOUT_SECONDS) -> None:
        def has_printed() -> bool:
            running = self.is_running()
            found = re.search(pattern, self.output())
            expect(found or running, f"{self.name} has exited: {self.output()[-600:]}")
            return bool(found)

        until(f"{self.name} prints {pattern!r}", has_printed, seconds)

    def wait_ready(self, seconds: float = TIMEOUT_SECONDS) -> Self:
        self.wait_for_output(READY, seconds)
        return self

    def wait_for_refusal(self, pattern: str) -> None:
        """Waits until the node exits with an error that matches."""
        until(f"{self.name} exits", lambda: not self.is_running())
        expect(self.process and self.process.returncode, f"{self.name} has exited with 0")
        expect(re.search(pattern, self.output()), f"{self.name} does not say {pattern!r}: {self.output()[-600:]}")

    def stop(self, kill: bool = False) -> None:
        if self.process:
            self.process.send_signal(signal.SIGKILL if kill else signal.SIGTERM)
            until(f"{self.name} stops", lambda: not self.is_running())

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    @contextlib.contextmanager
    def local(self) -> Iterator[None]:
        """Sockets that this thread opens meanwhile are on this host, where services listen on loopback."""
        with open("/proc/thread-self/ns/net", "rb") as own, open(f"/run/netns/{self.name}", "rb") as other:
            join_network(other)
            try:
                yield
            finally:
                join_network(own)

    def http(
        self, port: int, method: str, path: str, body: object = None, media_type: str = JSON, login: str = ""
    ) -> Any:
        """Calls a service from this host, and returns its JSON response. An error status is a failure.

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
        with socket.create_connection((self.address, KAFKA_PORT), HTTP_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            with connection.makefile("rb") as response:
                return read_leaders(response)

    @contextlib.contextmanager
    def silenced(self, fault: Fault) -> Iterator[None]:
        process = self.process
        assert process
        if fault is Fault.SIGSTOP:
            process.send_signal(signal.SIGSTOP)
        else:
            # The link stays up, so neither side gets an error.
            run(f"ip link set to{self.number} nomaster")
        try:
            yield
        finally:
            if fault is Fault.SIGSTOP:
                process.send_signal(signal.SIGCONT)
            else:
                run(f"ip link set to{self.number} master switch")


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
