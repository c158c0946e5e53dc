"""Ottla and Apache Kafka side by side in one run, with the same clients and settings.

bench.py [--quick] [--only ottla|apache] [--page [TABLE ...]] [--amqp] [--queues] [--budget] [--many] [--compaction] [--cluster] [--gaps] [--groups [PART]] [--http [PART]] [--changes] [--connectors [PART]] [--disk [PIECE]] [--security [PART]] [--size] [--tails] [--tiered] [--tools] [--transactions N] [--workloads [PART]] [--second BINARY] [--direct]

Prints one table, or writes the page of figures with --page. The other switches measure something else each: three
nodes, compaction, groups, HTTP, changes of databases, connectors for files and programs, what the disk does, what
security costs, what the slowest records wait for, and the command line tools. Figures of broker CPU are user and system
time of the broker's process; ratios matter, not the figures, which depend on the machine.
"""

import argparse
import pathlib
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / name) for name in ("bench", "interop", "interop/queues", "interop/storage")]

import amqp_load  # noqa: E402
import amqp_queues  # noqa: E402
import budget  # noqa: E402
import changes  # noqa: E402
import command_line  # noqa: E402
import compaction  # noqa: E402
import connectors  # noqa: E402
import direct_io  # noqa: E402
import disk  # noqa: E402
import gaps  # noqa: E402
import groups  # noqa: E402
import http_load  # noqa: E402
import many  # noqa: E402
import mirroring  # noqa: E402
from harness import nodes  # noqa: E402
import page  # noqa: E402
import security  # noqa: E402
import size  # noqa: E402
import sql_server  # noqa: E402
import tails  # noqa: E402
import three_nodes  # noqa: E402
import tiering  # noqa: E402
import workloads  # noqa: E402
from harness.nodes import CACHE  # noqa: E402
from paced import create  # noqa: E402

from confluent_kafka import Producer  # noqa: E402
from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402


def transactions(node, count):
    """Transactions of 100 records of 1 KB by one Java producer: broker CPU in µs each, transactions per second,
    median and 99th percentile of the commit in ms."""
    create(node, "transactions")
    command = nodes.java_program("TransactionLoad", node.bootstrap, "transactions", str(count // 2), str(count), "100", "1000")
    load = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    cpu = 0.0
    for line in load.stdout:
        if line.startswith("begin"):
            cpu = node.cpu_seconds()
        elif line.startswith("end"):
            rate, median, late = map(float, line.split()[1:])
            return (node.cpu_seconds() - cpu) * 1e6 / count, rate, median, late
    raise RuntimeError(f"the producer ended with {load.wait()}")


def first_record(node_class, folder):
    """Seconds from the start of the process to the first acknowledged record, on an empty folder.

    The program was started before, so that the disk has no part in it.
    """
    node_class(nodes.fresh(folder)).start().wait_ready().stop()
    node = node_class(nodes.fresh(folder))
    producer = Producer({"bootstrap.servers": node.bootstrap, "reconnect.backoff.ms": 5, "reconnect.backoff.max.ms": 10,
                         "retry.backoff.ms": 5, "log_level": 0, "topic.metadata.refresh.fast.interval.ms": 10,
                         "message.timeout.ms": 60000})
    done = []
    began = time.perf_counter()
    node.start()
    producer.produce("first", b"x", on_delivery=lambda e, m: done.append(e))
    while not done and time.perf_counter() < began + 60:
        producer.poll(0.01)
    took = time.perf_counter() - began
    node.wait_ready()
    return node, took


def idle(node, seconds):
    ran = node.running_ms()
    time.sleep(seconds)
    return (node.running_ms() - ran) / seconds


def measure(node_class, quick):
    figures = {}
    node, figures["start to first acknowledged record, s"] = first_record(node_class, CACHE / "bench" / node_class.__name__)
    try:
        time.sleep(2)
        figures["resident when idle, MiB"] = node.resident_mib()
        figures["CPU when idle, ms per s"] = idle(node, 5 if quick else 20)
    finally:
        node.stop()
        nodes.fresh(node.folder)
    return figures


def only_transactions(node_class, count):
    node = node_class(nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-transactions")).start().wait_ready()
    try:
        names = ["100-record transactions: broker CPU each, µs", "100-record transactions: per s", "commit: p50, ms",
                 "commit: p99, ms"]
        return dict(zip(names, transactions(node, count)))
    finally:
        node.stop()
        nodes.fresh(node.folder)


def many_partitions(node_class, count):
    """Resident memory with many partitions, and the time from kill -9 to serving again."""
    node = node_class(nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-many")).start().wait_ready()
    try:
        admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})
        for first in range(0, count, 500):
            topics = [NewTopic(f"many-{first}", min(500, count - first), 1)]
            [f.result(120) for f in admin.create_topics(topics, operation_timeout=60).values()]
        time.sleep(3)
        resident = node.resident_mib()
        node.stop(kill=True)
        began = time.perf_counter()
        node.log.unlink()
        node.start().wait_ready(300)
        return {f"{count} partitions: resident, MiB": resident,
                f"{count} partitions: restart after kill -9, s": time.perf_counter() - began}
    finally:
        node.stop()
        nodes.fresh(node.folder)


def many_and_all(node_class, options):
    """Everything but the parts that have a switch of their own."""
    figures = measure(node_class, options.quick)
    if node_class is nodes.Ottla and options.partitions:
        figures |= many_partitions(node_class, options.partitions)
    return figures


def measure_part(part, options):
    """The columns of one table: figures by name, for each broker."""
    if part in workloads.PARTS:
        return workloads.measure(part, options.quick, options.only, options.second)
    if part == "direct":
        return direct_io.measure(options.quick)
    if part == "tls":
        return {nodes.Ottla.name: security.tls(nodes.Ottla, options.quick)}
    if part == "tools":
        return command_line.measure(options.quick, options.only)
    if part == "changes":
        return changes.measure(options.quick, options.only)
    if part == "amqp":
        return amqp_load.measure(options.quick)
    if part == "queues":
        return amqp_queues.measure(options.quick, options.second)
    if part == "mirror":
        return mirroring.measure(options.quick)
    if part == "budget":
        return budget.measure(options.quick)
    if part == "size":
        return size.measure(options.quick)
    if part == "tails":
        return tails.measure(options.quick)
    if part == "connectors":
        return connectors.measure(options.quick, options.connectors)
    if part == "sql":
        return {nodes.Ottla.name: sql_server.measure(options.quick, options.sql or "all")}
    if part == "http":
        return {nodes.Ottla.name: http_load.measure(options.quick, options.http)}
    measures = {
        "cluster": lambda node: three_nodes.measure(node, options.quick, options.partitions),
        "compaction": lambda node: compaction.measure(node, options.quick),
        "groups": lambda node: groups.measure(node, options.quick, options.groups or "all"),
        "disk": lambda node: disk.measure(node, options.disk or "all", options.quick, options.gigabytes),
        "tiered": lambda node: tiering.measure(node, options.quick),
        "many": lambda node: many.measure(node, options.quick),
        "security": lambda node: security.measure(node, options.quick, options.security or "all"),
        "transactions": lambda node: only_transactions(node, options.transactions),
        "gaps": lambda node: gaps.measure(node, 1 if options.quick else 5, list(gaps.CLIENTS)),
        "records": lambda node: many_and_all(node, options),
    }
    columns = {}
    for node_class in (nodes.Ottla, nodes.Apache):
        if options.only in (None, node_class.__name__.lower()):
            print(f"measuring {node_class.name} ...", file=sys.stderr)
            columns[node_class.name] = measures[part](node_class)
    return columns


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--quick", action="store_true", help="a tenth of the load")
    arguments.add_argument("--only", choices=["ottla", "apache"])
    arguments.add_argument("--page", nargs="*", metavar="TABLE", help=f"write docs/benchmarks.md, or these of its tables: {', '.join(page.PARTS)}")
    arguments.add_argument("--amqp", action="store_true", help="the AMQP server beside RabbitMQ")
    arguments.add_argument("--queues", action="store_true", help="many consumed AMQP queues beside RabbitMQ")
    arguments.add_argument("--budget", action="store_true", help="where the time of a record goes; needs perf")
    arguments.add_argument("--cluster", action="store_true", help="three idle nodes")
    arguments.add_argument("--compaction", action="store_true", help="compaction only")
    arguments.add_argument("--groups", nargs="?", const="all", choices=["all", *groups.PARTS], help="groups only, or a part of that")
    arguments.add_argument("--http", nargs="?", const="all", choices=["all", *http_load.PARTS], help="schema registry and REST proxy only, or a part of that")
    arguments.add_argument("--changes", action="store_true", help="changes of a database, beside Debezium")
    arguments.add_argument("--connectors", choices=["all", *connectors.PARTS], nargs="?", const="all", help="files and programs, Ottla alone")
    arguments.add_argument("--direct", action="store_true", help="direct I/O beside the page cache, in the bare program")
    arguments.add_argument("--disk", choices=["all", *disk.PIECES], nargs="?", const="all", help="what the disk does to latency")
    arguments.add_argument("--gaps", action="store_true", help="for how long producers and groups wait while one of three nodes goes")
    arguments.add_argument("--gigabytes", type=float, default=20, help="what --disk restart writes")
    arguments.add_argument("--console", action="store_true", help="the console of Ottla in a browser only")
    arguments.add_argument("--many", action="store_true", help="many connections and partitions")
    arguments.add_argument("--mirror", action="store_true", help="a mirror link beside MirrorMaker 2")
    arguments.add_argument("--security", nargs="?", const="all", choices=["all", *security.PARTS], help="TLS, rights, logins and strangers")
    arguments.add_argument("--size", action="store_true", help="100,000 partitions, Ottla alone")
    arguments.add_argument("--sql", nargs="?", const="all", choices=["all", *sql_server.PARTS], help="the SQL server, Ottla alone")
    arguments.add_argument("--tails", action="store_true", help="what the slowest records wait for; needs perf")
    arguments.add_argument("--tiered", action="store_true", help="tiered storage only")
    arguments.add_argument("--tools", action="store_true", help="command line tools only")
    arguments.add_argument("--workloads", nargs="?", const="batches", choices=workloads.PARTS, help="a part of the produce and fetch workloads")
    arguments.add_argument("--second", metavar="BINARY", help="another build of Ottla as a further column of --workloads or --queues")
    arguments.add_argument("--partitions", type=int, default=10_000)
    arguments.add_argument("--transactions", type=int, metavar="N", help="only that many transactions")
    options = arguments.parse_args()
    if options.console:
        # It needs a browser, which nothing else here does.
        import browser
        print(browser.text())
        return
    parts = ("direct", "tools", "amqp", "queues", "mirror", "tiered", "size", "tails", "budget", "many", "cluster", "compaction", "gaps", "groups", "http", "sql", "changes", "connectors", "disk", "security", "transactions")
    if options.page is None:
        part = options.workloads or next((part for part in parts if getattr(options, part)), "records")
        print(page.as_text(measure_part(part, options)))
        return
    if options.only:
        arguments.error("--page compares both brokers, so it does not go with --only")
    if unknown := set(options.page) - set(page.PARTS):
        arguments.error(f"the page has no table {min(unknown)}, but {', '.join(page.PARTS)}")
    for part in options.page or page.PARTS:
        page.write({part: measure_part(part, options)}, options.quick)


main()
