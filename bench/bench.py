"""Ottla and Apache Kafka side by side in one run, with the same clients and settings.

Prints one table, or writes docs/benchmarks.md with --page. bench/README.md has the method.
"""

import argparse
import pathlib
import signal
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / name) for name in ("bench", "interop", "interop/queues", "interop/storage")]

import amqp_load  # noqa: E402
import amqp_queues  # noqa: E402
import amqp_single  # noqa: E402
import budget  # noqa: E402
import changes  # noqa: E402
import command_line  # noqa: E402
import compaction  # noqa: E402
import connectors  # noqa: E402
import direct_io  # noqa: E402
import disk  # noqa: E402
import durable  # noqa: E402
import gaps  # noqa: E402
import groups  # noqa: E402
import http_load  # noqa: E402
import continuous_backup  # noqa: E402
import many  # noqa: E402
import mirroring  # noqa: E402
from harness import nodes  # noqa: E402
import old_data  # noqa: E402
import page.parts  # noqa: E402
import page.run  # noqa: E402
import production  # noqa: E402
import real_clients  # noqa: E402
import real_configuration  # noqa: E402
import results  # noqa: E402
import security  # noqa: E402
import size  # noqa: E402
import sql_server  # noqa: E402
import startup  # noqa: E402
import sustained  # noqa: E402
import tails  # noqa: E402
import three_nodes  # noqa: E402
import tiering  # noqa: E402
import transaction_load  # noqa: E402
import workloads  # noqa: E402
from harness.nodes import CACHE  # noqa: E402

from confluent_kafka.admin import AdminClient, NewTopic  # noqa: E402

#: Further names that --page accepts: of its parts, and of tables that are only printed.
PART_ALIASES = {"records": "startup", "gaps": "failover"}
PRINTED_TABLES = ("partitions", "direct", "cluster", "size", "many", "groups", "tools", "tails", "budget")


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
    figures = startup.measure([node_class], options.quick)[node_class.name]
    if node_class is nodes.Ottla and options.partitions:
        figures |= many_partitions(node_class, options.partitions)
    return figures


def measure_part(part, options):
    """The columns of one table: figures by name, for each broker."""
    if part in workloads.PARTS:
        return workloads.measure(part, options.quick, options.only, options.second)
    if part in ("sustained", "clients", "transactions"):
        with workloads.started(options.quick, options.only, options.second) as servers:
            if part == "clients":
                return real_clients.measure(servers, options.clients, options.quick)
            if part == "transactions":
                return transaction_load.measure(servers, options.transactions)
            return sustained.measure(servers, options.quick)
    if part == "production":
        return production.measure(options.production, options.quick, options.only, options.second)
    if part == "durable":
        return durable.measure(options.durable, options.quick)
    if part == "real":
        return real_configuration.measure(options.real, options.quick, options.only, options.second)
    if part == "old_data":
        return old_data.measure(options.old_data, options.quick, options.only, options.second)
    if part == "direct":
        return direct_io.measure(options.quick)
    if part == "tools":
        return command_line.measure(options.quick, options.only)
    if part == "changes":
        return changes.measure(options.quick, options.only)
    if part == "amqp":
        return amqp_load.measure(options.quick)
    if part == "amqp_single":
        return amqp_single.measure(options.quick)
    if part == "queues":
        return amqp_queues.measure(options.quick, options.second)
    if part == "backup":
        return continuous_backup.measure(options.quick)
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
        "tiered": lambda node: (tiering.costs if options.tiered == "produce" else tiering.measure)(node, options.quick),
        "many": lambda node: many.measure(node, options.quick),
        "security": lambda node: security.measure(node, options.quick, options.security or "all"),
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
    arguments.add_argument("--quick", action="store_true", help="a short run, without a warm-up")
    arguments.add_argument("--only", choices=["ottla", "apache"])
    arguments.add_argument("--page", nargs="*", metavar="PART", help=f"measure what docs/benchmarks.md lacks for this build, or these parts again, and write it: {', '.join(page.parts.PARTS)}")
    arguments.add_argument("--render", action="store_true", help="write docs/benchmarks.md from this build's saved figures")
    arguments.add_argument("--amqp", action="store_true", help="the AMQP server beside RabbitMQ")
    arguments.add_argument("--amqp-single", action="store_true", help="single AMQP operations beside RabbitMQ's classic queues")
    arguments.add_argument("--queues", action="store_true", help="many consumed AMQP queues beside RabbitMQ")
    arguments.add_argument("--budget", action="store_true", help="where the time of a record goes; needs perf")
    arguments.add_argument("--clients", nargs="?", const="all", choices=["all", *real_clients.PARTS], help="librdkafka, with and without TLS")
    arguments.add_argument("--production", nargs="*", choices=[*production.PARTS, *production.CLIENTS], help="keyed and compressed records from real clients, or only these workloads and clients")
    arguments.add_argument("--real", nargs="?", const="all", choices=["all", *real_configuration.PARTS], help="three nodes with TLS, ACLs, a continuous backup and the console")
    arguments.add_argument("--old-data", nargs="*", choices=[*old_data.PARTS, *old_data.TRANSPORTS], help="live traffic while old data is read from a slow disk, or only these parts and transports; needs root")
    arguments.add_argument("--sustained", action="store_true", help="the latency of single records beside 40 MB/s")
    arguments.add_argument("--cluster", action="store_true", help="three idle nodes")
    arguments.add_argument("--compaction", action="store_true", help="compaction only")
    arguments.add_argument("--groups", nargs="?", const="all", choices=["all", *groups.PARTS], help="groups only, or a part of that")
    arguments.add_argument("--http", nargs="?", const="all", choices=["all", *http_load.PARTS], help="schema registry and REST proxy only, or a part of that")
    arguments.add_argument("--changes", action="store_true", help="changes of a database, beside Debezium")
    arguments.add_argument("--connectors", choices=["all", *connectors.PARTS], nargs="?", const="all", help="files and programs, Ottla alone")
    arguments.add_argument("--direct", action="store_true", help="direct I/O beside the page cache, in the bare program")
    arguments.add_argument("--disk", choices=["all", *disk.PIECES], nargs="?", const="all", help="what the disk does to latency")
    arguments.add_argument("--durable", nargs="?", const="all", choices=["all", *durable.PARTS], help="keyed traffic with and without a flush before each commit")
    arguments.add_argument("--gaps", action="store_true", help="for how long producers and groups wait while one of three nodes goes")
    arguments.add_argument("--gigabytes", type=float, default=20, help="what --disk restart writes")
    arguments.add_argument("--console", action="store_true", help="the console of Ottla in a browser only")
    arguments.add_argument("--many", action="store_true", help="many connections and partitions")
    arguments.add_argument("--backup", action="store_true", help="a continuous backup at 20 MB/s")
    arguments.add_argument("--mirror", action="store_true", help="a mirror link beside MirrorMaker 2")
    arguments.add_argument("--security", nargs="?", const="all", choices=["all", *security.PARTS], help="TLS, rights, logins and strangers")
    arguments.add_argument("--size", action="store_true", help="100,000 partitions, Ottla alone")
    arguments.add_argument("--sql", nargs="?", const="all", choices=["all", *sql_server.PARTS], help="the SQL server, Ottla alone")
    arguments.add_argument("--tails", action="store_true", help="what the slowest records wait for; needs perf")
    arguments.add_argument("--tiered", nargs="?", const="all", choices=["all", "produce"], help="tiered storage, or only what producing and reading cost")
    arguments.add_argument("--tools", action="store_true", help="command line tools only")
    arguments.add_argument("--workloads", nargs="?", const="batches", choices=workloads.PARTS, help="a part of the produce and fetch workloads")
    arguments.add_argument("--second", metavar="BINARY", help="another build of Ottla as a further column of --workloads, --clients, --production, --real, --old-data, --sustained or --queues")
    arguments.add_argument("--partitions", type=int, default=10_000)
    arguments.add_argument("--transactions", type=int, metavar="N", help="only that many transactions")
    options = arguments.parse_args()
    if options.console:
        # It needs a browser, which nothing else here does.
        import browser
        print(browser.text())
        return
    parts = ("real", "durable", "sustained", "clients", "direct", "tools", "amqp", "amqp_single", "queues", "backup", "mirror", "tiered", "size", "tails", "budget", "many", "cluster", "compaction", "gaps", "groups", "http", "sql", "changes", "connectors", "disk", "security", "transactions")
    if options.page is None and not options.render:
        part = options.workloads or next((part for part in parts if getattr(options, part)), "records")
        part = part if options.old_data is None else "old_data"
        print(results.as_text(measure_part(part if options.production is None else "production", options)))
        return
    if options.only or options.second:
        arguments.error("the page compares one build with its peers, so it does not go with --only or --second")
    names = [PART_ALIASES.get(name, name) for name in options.page or []]
    if unknown := set(names) - {*page.parts.PARTS, *PRINTED_TABLES}:
        arguments.error(f"the page has no part {min(unknown)}, but {', '.join(page.parts.PARTS)}")
    for name in names:
        if name in PRINTED_TABLES:
            print(f"{results.as_text(measure_part(name, options))}\n{results.ONLY_PRINTED}")
    if (again := [name for name in names if name in page.parts.PARTS]) or not names:
        page.run.main(again, options.quick, options.render)


# Servers are stopped on the way out.
signal.signal(signal.SIGTERM, signal.default_int_handler)
main()
