"""What tenants cost: CPU per request and record, memory when idle, and latency beside a flood.

tenant_costs.py [--without BINARY]

--without BINARY  also compares a user without a tenant with a build from before tenants

One node with an authorizer, 1,000 idle tenants, and super users who send raw produce requests with records of 100
bytes. Each ratio of broker CPU is the median of alternating rounds.
"""

import argparse
import contextlib
import os
import pathlib
import socket
import statistics
import struct
import sys
import threading
import time
from collections.abc import Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "interop"))

from harness import nodes
import results
from harness.local_cluster import ottla, running
from harness.nodes import CACHE, Ottla
from harness.tenant_proxy import AUTHORIZER, PLAIN, log_in
from requests_by_hand import checksum, read_answers

ROUNDS = 25
FLOOD_RATE = 5_000_000


def produce_request(records: int) -> bytes:
    """Produce, version 7, with a batch of records of 100 bytes for the topic `t`."""
    def record(delta: int) -> bytes:
        offset = bytes([delta << 1]) if delta < 64 else bytes([delta << 1 & 0x7F | 0x80, delta >> 6])
        body = b"\0\0" + offset + b"\x01\xc8\x01" + b"x" * 100 + b"\0"
        return bytes([len(body) << 1 & 0x7F | 0x80, len(body) >> 6]) + body

    rest = struct.pack(">hiqqqhii", 0, records - 1, 0, 0, -1, -1, -1, records) + b"".join(map(record, range(records)))
    batch = struct.pack(">qiibI", 0, len(rest) + 9, -1, 2, checksum(rest)) + rest
    body = struct.pack(">hhihhhiih", 0, 7, 1, -1, -1, -1, 30_000, 1, 1) + b"t"
    body += struct.pack(">iii", 1, 0, len(batch)) + batch
    return struct.pack(">i", len(body)) + body


@contextlib.contextmanager
def start(name: str) -> Iterator[Ottla]:
    """A node whose listener at `login.port` lets `bob` and two tenants log in."""
    node, port = Ottla(nodes.fresh(CACHE / "bench" / f"tenants-{name}")), nodes.free_port()
    node.settings = {
        **AUTHORIZER, "super.users": "User:ANONYMOUS;User:bob", "sasl.enabled.mechanisms": "PLAIN", "login.port": port,
        "listeners": f"PLAINTEXT://127.0.0.1:{node.port},CONTROLLER://127.0.0.1:{node.controller_port},LOGIN://127.0.0.1:{port}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
        "listener.name.login.plain.sasl.jaas.config": f'{PLAIN} user_bob=pw "user_a/admin"=pw "user_b/admin"=pw;',
    }
    with running(node):
        ottla("topic", "create", "t", "--partitions", 1, "--server", node.bootstrap)
        yield node
    nodes.fresh(node.folder)


def connect(node: Ottla, user: str) -> socket.socket:
    link = socket.create_connection(("127.0.0.1", node.settings["login.port"]))
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    log_in(link, user)
    return link


def cpu_ratios(senders: dict[str, tuple[Ottla, str]], records: int) -> dict[str, float]:
    """The broker's CPU for each sender divided by that for the first, as medians of alternating rounds."""
    request, links = produce_request(records), {name: connect(*sender) for name, sender in senders.items()}
    seconds: dict[str, list[float]] = {name: [] for name in senders}
    for _ in range(ROUNDS):
        for name, (node, _) in senders.items():
            before = node.cpu_seconds()
            for _ in range(200 if records == 1 else 40):
                links[name].sendall(request * 5)
                read_answers(links[name], "t", 5)
            seconds[name].append(node.cpu_seconds() - before)
    first, *others = seconds
    return {
        name: statistics.median(it / base for it, base in zip(seconds[name], seconds[first], strict=True))
        for name in others
    }


def p99_ms(link: socket.socket) -> float:
    request, times = produce_request(1), []
    for _ in range(3_000):
        time.sleep(0.001)
        began = time.perf_counter()
        link.sendall(request)
        read_answers(link, "t", 1)
        times.append(time.perf_counter() - began)
    return statistics.quantiles(times, n=100)[-1] * 1e3


def flood(node: Ottla, done: threading.Event) -> None:
    link, request = connect(node, "b/admin"), produce_request(150)
    while not done.is_set():
        link.sendall(request)
        read_answers(link, "t", 1)


def idle_mib(node: Ottla) -> float:
    """The memory of 1,000 more tenants with a limit each. One request creates 100."""
    before = node.resident_mib()
    for start_at in range(0, 1_000, 100):
        values = "state=active", "super.users=User:admin", "max.partitions=100"
        numbers = range(start_at, start_at + 100)
        added = ",".join(f"tenant.idle-{number}.{value}" for number in numbers for value in values)
        ottla("kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--broker-defaults",
              "--add-config", added)
    time.sleep(2)
    return node.resident_mib() - before


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--without", metavar="BINARY")
    arguments.add_argument("--write", action="store_true", help=argparse.SUPPRESS)
    options = arguments.parse_args()
    if options.write:
        print(results.ONLY_PRINTED, file=sys.stderr)
    without, rows = options.without, {}
    with start("with") as node, contextlib.ExitStack() as stack:
        for tenant, limits in (("a", []), ("b", ["--produce-rate", str(FLOOD_RATE)])):
            ottla("tenant", "create", tenant, *limits, "--server", node.bootstrap)
            ottla("topic", "create", f"{tenant}.t", "--partitions", 1, "--server", node.bootstrap)
        rows["memory of 1,000 idle tenants, MiB"] = idle_mib(node)
        senders = {"no tenant": (node, "bob"), "a tenant": (node, "a/admin")}
        if without:
            os.environ["OTTLA"] = without
            senders["the build without tenants"] = (stack.enter_context(start("without")), "bob")
        for records in (1, 150):
            for name, ratio in cpu_ratios(senders, records).items():
                rows[f"CPU at {records} per request: {name} ÷ no tenant"] = ratio
        link, done = connect(node, "a/admin"), threading.Event()
        alone, flooding = p99_ms(link), threading.Thread(target=flood, args=(node, done))
        flooding.start()
        time.sleep(12)  # Until the burst that a quota allows is over.
        beside = p99_ms(link)
        done.set()
        flooding.join()
    rows["produce p99 of a tenant alone, ms"] = alone
    rows[f"the same while another floods up to its quota of {FLOOD_RATE // 10**6} MB/s, ms"] = beside
    print(results.as_text({Ottla.name: rows}))


if __name__ == "__main__":
    main()
