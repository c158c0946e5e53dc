"""Nodes on loopback, alone or as a cluster, and the `ottla` command."""

import contextlib
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Generic, Self, TypeVar

from harness.nodes import NO_HTTP, Node, Ottla
from harness.servers import output
from harness.waiting import TIMEOUT_SECONDS, Failure, expect

N = TypeVar("N", bound=Node)
T = TypeVar("T")
Settings = dict[str, object]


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


def retry(what: str, holds: Callable[[], T | None], seconds: float = TIMEOUT_SECONDS) -> T:
    """Like `until`, for a condition whose commands may fail or time out meanwhile. Benchmarks time its polls."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if value := holds():
                return value
            last = repr(value)
        except (Failure, subprocess.TimeoutExpired) as error:
            last = str(error)
        expect(time.monotonic() < deadline, f"not within {seconds} s: {what} ({last})")
        time.sleep(0.1)


def start(stack: contextlib.ExitStack, node: N, kill: bool = True) -> N:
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


class LocalCluster(Generic[N]):
    """Brokers that are also the voters of a static quorum, with IDs from 1. They run inside a `with` block.

    A node has no HTTP listener unless its settings name one. Replication factors are left to the settings.
    """

    def __init__(
        self, kind: Callable[[Path, Settings], N], directory: Path, size: int, settings: Mapping[str, object]
    ) -> None:
        self.nodes = [kind(directory / f"node{number}", dict(settings)) for number in range(1, size + 1)]
        voters = ",".join(f"{number}@127.0.0.1:{node.controller_port}" for number, node in enumerate(self.nodes, 1))
        for number, node in enumerate(self.nodes, 1):
            node.id = number
            node.settings = {**NO_HTTP, **node.settings, "node.id": number, "controller.quorum.voters": voters}
        self.directory, self.stack = directory, contextlib.ExitStack()

    def add_broker(self, kind: Callable[[Path, Settings], N], settings: Mapping[str, object]) -> N:
        """Adds a node that is no controller, with the next ID and otherwise the first node's settings."""
        number = len(self.nodes) + 1
        own = {**self.nodes[0].settings, "node.id": number, "process.roles": "broker", **settings}
        self.nodes.append(kind(self.directory / f"node{number}", own))
        self.nodes[-1].id = number
        return self.nodes[-1]

    def __enter__(self) -> Self:
        self.stack.enter_context(running(*self.nodes))
        return self

    def __exit__(self, *exception: object) -> None:
        self.stack.close()

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.nodes)

    def ottla(self, *words: object, stdin: str = "") -> str:
        return ottla(*words, "--server", self.bootstrap, stdin=stdin)
