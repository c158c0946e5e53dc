"""Clusters, nodes on loopback, and the `ottla` command."""

import contextlib
import socket
import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Self

from harness.nodes import NO_HTTP, Node, Ottla, free_port
from harness.servers import output
from harness.waiting import TIMEOUT_SECONDS, Failure, until

Settings = dict[str, object]


def free_port_pair() -> int:
    """A free port whose successor is free too: `--listen` puts the controller there."""
    while True:
        port = free_port()
        with socket.socket() as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port + 1))
            return port


class OttlaBuild(Ottla):
    #: The binary, if it is not the one under test.
    program: str | Path | None = None

    def command(self) -> list[str]:
        return [str(self.program or self.binary()), "start", *self.arguments()]

    def arguments(self) -> list[str]:
        return [str(self.file)]


class WithFlags(OttlaBuild):
    """A node as the guide starts it: with flags and no properties file, in a home directory of its own."""

    def __init__(self, folder: Path, *flags: object) -> None:
        super().__init__(folder)
        self.port, self.flags = free_port_pair(), flags
        #: The data directory, unless a flag sets `log.dirs`.
        self.data = folder / "home/.local/share/ottla"

    def command(self) -> list[str]:
        return ["env", "-u", "XDG_DATA_HOME", f"HOME={self.folder / 'home'}", *super().command()]

    def arguments(self) -> list[str]:
        return ["--listen", self.bootstrap, *map(str, self.flags)]


def ottla(*words: object, stdin: str = "") -> str:
    """Runs the binary under test, and returns what it prints. An exit code other than 0 is a `Failure`."""
    return output(Ottla.binary(), *words, stdin=stdin)


def error_of(command: Callable[[], object]) -> str:
    """Returns what a command prints that has to fail, without its arguments."""
    try:
        printed = command()
    except Failure as failure:
        return str(failure).split(": ", 1)[1]
    raise AssertionError(f"the command succeeded: {printed}")


def retry[T](what: str, holds: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
    """Like `until`, for a condition whose commands may fail or time out meanwhile. Benchmarks time its polls."""
    return until(what, holds, seconds, tolerate=(Failure, subprocess.TimeoutExpired), pause=0.1)


def start[N: Node](stack: contextlib.ExitStack, node: N, kill: bool = True) -> N:
    """Starts a node and waits until it is ready. The stack kills it, or else expects a clean shutdown."""
    stack.callback(node.stop, kill=kill)
    node.start().wait_ready(TIMEOUT_SECONDS)
    return node


@contextlib.contextmanager
def running(*nodes: Node) -> Iterator[None]:
    """Starts all nodes before it waits for any, as a quorum needs, and kills them afterwards."""
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.callback(node.stop, kill=True)
            node.start()
        for node in nodes:
            node.wait_ready(TIMEOUT_SECONDS)
        yield


class Cluster[N: Node]:
    """Nodes that are configured as one cluster. They run inside a `with` block."""

    def __init__(self, folder: Path, nodes: Iterable[N]) -> None:
        self.folder, self.nodes = folder, list(nodes)
        #: Ends with the cluster.
        self.stack = contextlib.ExitStack()

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.nodes)

    def __enter__(self) -> Self:
        self.stack.enter_context(running(*self.nodes))
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        self.stack.close()


class LocalCluster[N: Node](Cluster[N]):
    """Brokers that are also the voters of a static quorum, with IDs from 1.

    A node has no HTTP listener unless its settings name one. Replication factors are left to the settings.
    """

    def __init__(
        self, kind: Callable[[Path, Settings], N], directory: Path, size: int, settings: Mapping[str, object]
    ) -> None:
        super().__init__(directory, (kind(directory / f"node{n}", dict(settings)) for n in range(1, size + 1)))
        voters = ",".join(f"{number}@127.0.0.1:{node.controller_port}" for number, node in enumerate(self.nodes, 1))
        for number, node in enumerate(self.nodes, 1):
            node.id = number
            node.settings = {**NO_HTTP, **node.settings, "node.id": number, "controller.quorum.voters": voters}

    def add_broker(self, kind: Callable[[Path, Settings], N], settings: Mapping[str, object]) -> N:
        """Adds a node that is no controller, with the next ID and otherwise the first node's settings."""
        number = len(self.nodes) + 1
        own = {**self.nodes[0].settings, "node.id": number, "process.roles": "broker", **settings}
        self.nodes.append(kind(self.folder / f"node{number}", own))
        self.nodes[-1].id = number
        return self.nodes[-1]

    def ottla(self, *words: object, stdin: str = "") -> str:
        return ottla(*words, "--server", self.bootstrap, stdin=stdin)
