"""Runs the native load generator (bench/generator) against a server, and measures the server's CPU time."""

import contextlib
import dataclasses
import functools
import os
import pathlib
import subprocess
import time
from collections.abc import Callable, Iterator

from harness import nodes
from harness.nodes import CACHE, ROOT, Node

Figures = dict[str, float]
#: Wraps the measured part of a run, for example in a profiler.
Watch = Callable[[], contextlib.AbstractContextManager[object]]

#: The files of deleted topics go at once, so that no run pays for the writeback of an earlier one.
SETTINGS = {"log.segment.delete.delay.ms": 0, "log.initial.task.delay.ms": 0}


@functools.cache
def program() -> str:
    """The load generator: `OTTLA_LOAD`, or else a release build."""
    if given := os.environ.get("OTTLA_LOAD"):
        return given
    subprocess.run(["cargo", "build", "--release", "--quiet", "-p", "ottla-load"], cwd=ROOT, check=True)
    return str(ROOT / "target" / "release" / "load")


class Apache(nodes.Apache):
    """With the fixed 1 GiB heap of kafka-server-start.sh."""

    def command(self) -> list[str]:
        return ["-Xms1g" if word.startswith("-Xms") else word for word in super().command()]


def ottla(column: str, path: str) -> type[Node]:
    """Another build of Ottla."""
    return type(column, (nodes.Ottla,), {"name": column, "binary": staticmethod(lambda: path)})


@dataclasses.dataclass
class Server:
    """One column of a table: a broker, a cluster or the bare program."""

    name: str
    address: str
    pids: list[int]
    folder: pathlib.Path
    is_broker: bool = True

    def cpu_seconds(self) -> float:
        return sum(nodes.cpu_seconds_of(pid) for pid in self.pids)

    def compiler_seconds(self) -> float:
        """The CPU time of a JVM's JIT compiler threads so far."""
        total = 0
        for thread in (thread for pid in self.pids for thread in pathlib.Path(f"/proc/{pid}/task").iterdir()):
            with contextlib.suppress(OSError):
                if "CompilerThre" in (thread / "comm").read_text():
                    total += int((thread / "schedstat").read_text().split()[0])
        return total / 1e9

    def settle(self) -> None:
        """Waits, for at most two seconds, until the work that an earlier step caused is done."""
        for _ in range(50):
            before = self.cpu_seconds()
            time.sleep(0.04)
            if self.cpu_seconds() - before < 0.006 * len(self.pids):
                return

    def command(self, verb: str, options: dict[str, object]) -> list[str]:
        return [program(), verb, f"server={self.address}", *(f"{name}={value}" for name, value in options.items())]

    @contextlib.contextmanager
    def topic(self, partitions: int, replicas: int = 1) -> Iterator[str]:
        name = f"load-{time.monotonic_ns()}"
        create = self.command("create", {"topic": name, "partitions": partitions, "replicas": replicas})
        subprocess.run(create, check=True)
        yield name
        subprocess.run(self.command("delete", {"topic": name}), check=True)

    def run(self, verb: str, options: dict[str, object], watch: Watch = contextlib.nullcontext) -> Figures:
        """The load generator's figures, `cpu` in µs per record, `rate` in records/s, and the JIT's CPU share."""
        command = self.command(verb, options)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as load:
            assert load.stdin and load.stdout
            if not load.stdout.readline():
                raise RuntimeError(f"{verb} did not start on {self.name}")
            self.settle()
            with watch():
                compiler, cpu = self.compiler_seconds(), self.cpu_seconds()
                print(file=load.stdin, flush=True)
                words = load.stdout.readline().split()
                cpu, compiler = self.cpu_seconds() - cpu, self.compiler_seconds() - compiler
        if load.returncode:
            raise RuntimeError(f"{verb} failed on {self.name}")
        figures = {name: float(value) for name, value in (word.split("=") for word in words[1:])}
        records = figures["records"]
        return figures | {"cpu": cpu * 1e6 / records, "rate": records / figures["seconds"], "compiler": compiler / cpu}

    def evict(self, topic: str) -> None:
        """Writes a topic's segments to disk, and drops them from the page cache."""
        for path in self.folder.rglob("*.log"):
            if topic in str(path):
                with path.open("rb") as segment:
                    os.fsync(segment.fileno())
                    os.posix_fadvise(segment.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def broker(kind: type[Node], count: int = 1) -> Iterator[Server]:
    """One node, or a cluster of three."""
    folder = nodes.fresh(CACHE / "bench" / f"{kind.__name__}-load")
    members = [kind(folder / str(number)) for number in range(1, count + 1)]
    voters = ",".join(f"{number}@127.0.0.1:{node.controller_port}" for number, node in enumerate(members, 1))
    shared = {**SETTINGS, "controller.quorum.voters": voters, "min.insync.replicas": min(count, 2)}
    try:
        for number, node in enumerate(members, 1):
            node.settings = {**shared, "node.id": number}
            node.start()
        for node in members:
            node.wait_ready(120)
        yield Server(kind.name, members[0].bootstrap, [node.process.pid for node in members], folder)
    finally:
        for node in members:
            node.stop(kill=True)
        nodes.fresh(folder)


@contextlib.contextmanager
def bare(name: str = "bare program", storage: str = "page-cache") -> Iterator[Server]:
    folder = nodes.fresh(CACHE / "bench" / f"bare-{storage}")
    folder.mkdir(parents=True)
    command = [program(), "bare", f"directory={folder}", f"storage={storage}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout
            yield Server(name, f"127.0.0.1:{int(process.stdout.readline())}", [process.pid], folder, is_broker=False)
        finally:
            process.kill()
            nodes.fresh(folder)
