"""Where the time of a record goes: processor time of the broker by step, as `perf` sees it, beside the least the machine asks for.

A step's time has all that the system does for its call: also the sender's part of TCP, which loopback does at once.
"""

import collections
import contextlib
import pathlib
import re
import signal
import socket
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator

import nodes
import three_nodes
from batched import consume, produce
from nodes import CACHE, ROOT, Node
from paced import Paced, create
from runs import use_memory

# The system calls of each step.
CALLS = {
    "from the socket into memory": "recvfrom",
    "from memory into the file's pages": "pwrite",
    "from the file's pages to the socket": "sendfile",
    "from memory to the socket": "sendmsg|sendto",
    "waiting for sockets": "epoll",
    "waking other threads": "futex|write",
    "flushing": "fdatasync|fsync|fadvise",
    "reading indexes and small batches": "pread",
}
# The program's own functions, by their names.
OWN = {"checksum": "checksum|crc", "checking records": "RecordCheck|ProducedBatch|varint", "allocating memory": "^_?mi_"}
SYSTEM, BROKER = "the system besides", "the broker's code besides"
PROBE = "ottla_budget:allocation"
EVENTS = {"system calls": "raw_syscalls:sys_enter", "times a thread left its core": "context-switches",
          "waits for locks and threads": "syscalls:sys_enter_futex", "page faults": "page-faults", "allocations": PROBE}


@contextlib.contextmanager
def perf(watched: list[Node], *words: str | pathlib.Path) -> Iterator[None]:
    """Has perf watch the nodes meanwhile."""
    process = subprocess.Popen(["perf", *words, "-p", ",".join(str(node.process.pid) for node in watched)])
    time.sleep(1)
    try:
        yield
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


def step_of(stack: str) -> str:
    """The step of one sample, whose lines are address and function, the innermost first."""
    address, function = stack.splitlines()[0].split(maxsplit=1)
    if int(address, 16) >> 63:
        return next((step for step, calls in CALLS.items() if re.search(f"sys_({calls})", stack)), SYSTEM)
    return next((step for step, pattern in OWN.items() if re.search(pattern, function)), BROKER)


def steps(watched: list[Node], count: int, work: Callable[[], object]) -> dict[str, float]:
    """µs per record of each step of some work on so many records."""
    profile = watched[0].folder / "perf.data"
    with perf(watched, "record", "-q", "-N", "-F", "1999", "-e", "cpu-clock", "-g", "-o", profile):
        ran = sum(node.running_ms() for node in watched)
        work()
        cost = (sum(node.running_ms() for node in watched) - ran) * 1e3 / count
    text = subprocess.run(["perf", "script", "--no-inline", "-F", "ip,sym", "-i", profile], check=True, capture_output=True, text=True).stdout
    samples = collections.Counter(step_of(stack.strip()) for stack in text.split("\n\n") if stack.strip())
    costs = {step: samples[step] * cost / samples.total() for step in [*CALLS, SYSTEM, *OWN, BROKER]}
    return {"all": cost, "of it in the system": sum(costs[step] for step in [*CALLS, SYSTEM])} | costs


def requests(watched: list[Node]) -> float:
    """The Produce and Fetch requests that the nodes have answered."""
    answered = 0.0
    for node in watched:
        with urllib.request.urlopen(f"{node.settings['metrics.listeners']}/metrics") as page:
            found = re.findall(r'requestmetrics_requests_total\{.*request="(?:Produce|Fetch)".* (\S+)', page.read().decode())
        answered += sum(map(float, found))
    return answered


def counts(watched: list[Node], count: int, work: Callable[[], object]) -> dict[str, float]:
    """Events per request. To count them takes time, so this is a pass of its own."""
    table, before = watched[0].folder / "perf.csv", requests(watched)
    with perf(watched, "stat", "-x,", "-e", ",".join(EVENTS.values()), "-o", table):
        work()
    answered = requests(watched) - before
    found = {event: float(number) for number, event in re.findall(r"^(\d+),,([^,]+)", table.read_text(), re.MULTILINE)}
    per_request = {f"per request: {name}": found[event] / answered for name, event in EVENTS.items()}
    return {"requests per 1,000 records": answered * 1000 / count} | per_request


def column(watched: list[Node], count: int, work: Callable[[], object]) -> dict[str, float]:
    use_memory(1 + len(watched))
    return steps(watched, count, work) | counts(watched, count, work)


def example(name: str) -> pathlib.Path:
    subprocess.run(["cargo", "build", "--release", "--quiet", "-p", "ottla-records", "--example", name], cwd=ROOT, check=True)
    return ROOT / "target" / "release" / "examples" / name


def floor(folder: pathlib.Path) -> dict[str, float]:
    """µs for each KB of what no broker can leave out."""
    program = example("floor")
    use_memory(2)
    told = subprocess.run([program, folder], check=True, capture_output=True, text=True).stdout
    cost = {name: float(value) for name, value in (line.split(": ") for line in told.splitlines())}
    return {"from the socket into memory": cost["socket to memory"], "from memory into the file's pages": cost["memory to a new file"],
            "from the file's pages to the socket": cost["file to socket"], "flushing": cost["flush"], "checksum": cost["checksum"]}


def floor_of_one(folder: pathlib.Path, count: int = 10_000) -> dict[str, float]:
    """The same for a single record, about 2,000 times a second."""
    file = folder / "floor.tmp"
    with subprocess.Popen([example("floor_of_one"), file], stdout=subprocess.PIPE, text=True) as server:
        address = ("127.0.0.1", int(next(iter(server.stdout or []))))
        file.unlink()
        with socket.create_connection(address) as producer, socket.create_connection(address) as reader:
            before = nodes.cpu_seconds_of(server.pid)
            for _ in range(count):
                time.sleep(0.0003)
                producer.sendall(bytes(213))
                producer.recv(53, socket.MSG_WAITALL)
                reader.recv(247, socket.MSG_WAITALL)
                reader.sendall(bytes(98))
            return {"all": (nodes.cpu_seconds_of(server.pid) - before) * 1e6 / count}


def with_metrics() -> dict[str, str]:
    return {"metrics.listeners": f"http://127.0.0.1:{nodes.free_port()}"}


def lone(count: int) -> dict[str, dict[str, float]]:
    node = nodes.Ottla(nodes.fresh(CACHE / "bench" / "budget"), with_metrics()).start().wait_ready()
    topics = (f"records-{number}" for number in range(4))
    try:
        produce(node, "warm", count, 1000)
        columns = {"1 KB produced": column([node], count, lambda: produce(node, next(topics), count, 1000)),
                   "100 B produced": column([node], 3 * count, lambda: produce(node, next(topics), 3 * count, 100)),
                   "1 KB consumed": column([node], count, lambda: consume(node, "warm", count))}
        create(node, "paced")
        client = Paced(node, "paced", 2000)
        client.run(1)
        columns["one by one"] = column([node], 2000 * 5, lambda: client.run(5))
        client.close()
        return columns
    finally:
        node.stop()
        nodes.fresh(node.folder)


def replicated(count: int) -> dict[str, float]:
    cluster = three_nodes.Cluster(nodes.Ottla)
    for node in cluster.nodes:
        node.settings |= with_metrics()
    try:
        create(cluster.start(), "records", 3, replicas=3)
        return column(cluster.nodes, count, lambda: three_nodes.write(cluster, "records", count))
    finally:
        cluster.stop()


def add_probe(program: str) -> None:
    """Makes calls of the allocator an event. By name, perf finds the function only with debug information."""
    code = subprocess.run(["objdump", "-F", "--disassemble=mi_malloc_aligned", program], check=True, capture_output=True, text=True).stdout
    offset = re.findall(r"<mi_malloc_aligned> \(File Offset: (\w+)\):", code)[0]
    subprocess.run(["perf", "probe", "-q", "-x", program, "--add", f"{PROBE}={offset}"], check=True)


def measure(quick: bool) -> dict[str, dict[str, float]]:
    """One column for each kind of work."""
    count = 60_000 if quick else 600_000
    add_probe(nodes.Ottla.binary())
    try:
        columns = lone(count) | {"1 KB, three replicas": replicated(count)}
    finally:
        subprocess.run(["perf", "probe", "-q", "--del", f"{PROBE}*"], check=True)
    return columns | {"least for 1 KB": floor(CACHE / "bench"), "least for one by one": floor_of_one(CACHE / "bench")}
