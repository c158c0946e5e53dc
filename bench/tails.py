"""What the slowest records wait for: one record at a time, while `perf sched` watches who runs on which core."""

import collections
import os
import pathlib
import re
import subprocess
import tempfile

import host
from harness import nodes
from harness.nodes import CACHE
from paced import Paced, at, create
from runs import use_memory

# Waits below this are no part of a tail.
LONG_MS = 0.3
# The threads that serve clients.
SERVING = "data-"
# What stands for the names of the broker's other threads.
BACKGROUND = "background"
# Who may hold a core, by the beginnings of the names of threads.
HOLDERS = {"another serving thread": (SERVING,), "the broker's background work": (BACKGROUND,),
           "the system's threads": ("kworker", "ksoftirqd", "jbd2", "kdamond", "rcu", "migration", "<idle>"), "clients and perf": ("",)}
# Time, core, thread, process, ms since it slept, ms it waited for a core, ms it ran, and why it stopped.
LINE = re.compile(r"\s*([\d.]+)\s+\[(\d+)\]\s+(.+?)\[(?:\d+/)?(\d+)\]\s+([\d.]+)\s+([\d.]+)\s+([\d.]+)\s*(\S*)")


def stretches(recording, broker):
    """Each time that a thread ran: its core, its name, begin and end in ms, how long it had waited for the core, and its state then."""
    command = ["perf", "sched", "timehist", "--state", "-i", str(recording)]
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    for line in text.splitlines():
        if found := LINE.match(line):
            end, core, name, process, _, waited, ran, state = found.groups()
            if process == str(broker) and not name.startswith(SERVING):
                name = BACKGROUND
            yield int(core), name.strip(), float(end) * 1e3 - float(ran), float(end) * 1e3, float(waited), state


def causes(recording, broker):
    """For the threads that serve: the longest time one ran, how often one slept for the disk, and who held the core for how many long waits."""
    ran, by_core = list(stretches(recording, broker)), collections.defaultdict(list)
    for stretch in ran:
        by_core[stretch[0]].append(stretch)
    longest, disk, holders = 0.0, 0, collections.Counter()
    for core, name, begin, end, waited, state in ran:
        if not name.startswith(SERVING):
            continue
        longest, disk = max(longest, end - begin), disk + (state == "D")
        if waited >= LONG_MS:
            shares = collections.Counter()
            for _, other, start, stop, _, _ in by_core[core]:
                if other != name and start < begin and stop > begin - waited:
                    shares[other] += min(stop, begin) - max(start, begin - waited)
            holder = shares.most_common(1)[0][0] if shares else "<idle>"
            holders[next(kind for kind, names in HOLDERS.items() if holder.startswith(names))] += 1
    return longest, disk, holders


def write(node, seconds):
    """Another producer, of 20 MB a second: segments are closed and pages written back meanwhile."""
    words = ["--topic", "beside", "--num-records", str(20_000 * seconds), "--record-size", "1000", "--throughput", "20000",
             "--producer-props", f"bootstrap.servers={node.bootstrap}"]
    subprocess.run([nodes.Ottla.binary(), "kafka-producer-perf-test", *words], stdout=subprocess.DEVNULL, check=True)


def measure(quick):
    """Figures for a node that does nothing else, and for one that also takes batches. Waits are those of LONG_MS and more."""
    node = nodes.Ottla(nodes.fresh(CACHE / "bench" / "tails"), {"log.segment.bytes": 64 << 20}).start().wait_ready()
    seconds, columns = (4 if quick else 15), {}
    create(node, "beside")
    try:
        for case, busy in [("with batches", True), ("alone", False)]:
            create(node, f"tails-{busy}")
            client = Paced(node, f"tails-{busy}", 1000)
            use_memory(1)
            os.sync()
            client.run(2)
            with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
                recording = pathlib.Path(folder) / "sched"
                watch = subprocess.Popen(["perf", "sched", "record", "-a", "-o", recording, "sleep", str(seconds + 1)],
                                         stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                stolen = host.stolen_seconds()
                acknowledged, _ = client.run(seconds, (lambda: write(node, seconds - 1)) if busy else None)
                stolen = (host.stolen_seconds() - stolen) * 1e3
                watch.wait()
                longest, disk, holders = causes(recording, node.process.pid)
            client.close()
            columns[case] = {"acknowledged p50, ms": at(acknowledged, 0.5), "acknowledged p99, ms": at(acknowledged, 0.99),
                             "acknowledged p99.9, ms": at(acknowledged, 0.999), "longest run of a serving thread, ms": longest,
                             "times it slept for the disk": disk, **{f"times it waited for {kind}": holders[kind] for kind in HOLDERS},
                             "time that the host took the cores away, ms": stolen}
    finally:
        node.stop()
        nodes.fresh(node.folder)
    return columns
