"""What the page measures, most important first."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace

import amqp_load
import amqp_single
import changes
import durable
import gaps
import mirroring
import old_data
import production
import programs
import real_clients
import real_configuration
import request_costs
import schema_costs
import sql_server
import startup
import streams
import sustained
import tiering
import transaction_load
import workloads
from harness import nodes
from load import Server
from results import Columns
from workloads import LARGE, SINGLE, SMALL, Workload

BROKERS: list[type[nodes.Node]] = [nodes.Ottla, nodes.Apache]
SAMPLES = 3
EVENTS = 500_000


@dataclass(frozen=True)
class Part:
    #: Takes the shared servers, and whether the run is quick.
    measure: Callable[[list[Server], bool], Columns]
    #: About how long it takes on two idle cores.
    seconds: int
    #: The nodes per broker in the servers that it shares with adjacent parts; 0 if it starts its own.
    node_count: int = 0
    #: A program besides `ottla` whose build its figures depend on.
    program: Callable[[], str] | None = None


def generated(seconds: int, *chosen: Workload) -> Part:
    return Part(lambda servers, quick: workloads.compare(servers, [*chosen], quick, SAMPLES),
                seconds, chosen[0].replicas, programs.generator)


def librdkafka(seconds: int, name: str) -> Part:
    return Part(lambda servers, quick: real_clients.measure(servers, name, quick, SAMPLES), seconds, 1)


def failover(_: list[Server], quick: bool) -> Columns:
    # Apache Kafka's pause is mostly its session timeout, and a round takes over half a minute.
    rounds = {nodes.Ottla: 1 if quick else SAMPLES, nodes.Apache: 1}
    return {kind.name: gaps.measure(kind, rounds[kind], ["Java", "librdkafka"], only_kill=True) for kind in BROKERS}


def many_keys(_: list[Server], quick: bool) -> Columns:
    with streams.started(EVENTS // 10 if quick else EVENTS) as bench:
        return bench.many_keys()


def nexmark(_: list[Server], quick: bool) -> Columns:
    with streams.started(EVENTS // 10 if quick else EVENTS) as bench:
        return bench.compare([*streams.ENGINES], ["q4"])


def iceberg(_: list[Server], quick: bool) -> Columns:
    """The script has its own virtual environment."""
    columns: Columns = {}
    # A short backlog would end before latency is measured beside it.
    for parts, scale in (("appends apache", 0.1 if quick else 1), ("latency", 0.5 if quick else 1)):
        with tempfile.NamedTemporaryFile() as file:
            subprocess.run([sys.executable, str(nodes.ROOT / "bench" / "lakehouse.py"), "--parts", *parts.split(),
                            "--scale", str(scale), "--json", file.name], check=True, stdout=subprocess.DEVNULL)
            for name, figures in json.load(file).items():
                columns.setdefault(name, {}).update(figures)
    return columns


def script(name: str, *arguments: str) -> Columns:
    """Runs a benchmark that has its own virtual environment."""
    with tempfile.NamedTemporaryFile() as file:
        subprocess.run([sys.executable, str(nodes.ROOT / "bench" / name), *arguments, "--json", file.name],
                       check=True, stdout=subprocess.DEVNULL)
        columns: Columns = json.load(file)
    return columns


def loaders(_: list[Server], quick: bool) -> Columns:
    return script("connector_costs.py", "loaders", "--rows", "100000" if quick else "1000000")


def copies(_: list[Server], quick: bool) -> Columns:
    sizes = ("--rows", "100000", "--seconds", "3") if quick else ()
    return script("copy_speed.py", "first", "changes", "analytics", "jdbc", *sizes)


def statements(_: list[Server], quick: bool) -> Columns:
    sizes = ("--rows", "100000", "--table-rows", "100000", "--repeats", "200") if quick else ()
    return script("sql_speed.py", *sizes)


PARTS = {
    "startup": Part(lambda _, quick: startup.measure(BROKERS, quick), 80),
    "real": Part(lambda _, quick: real_configuration.measure("all", quick), 360),
    "production": Part(lambda _, quick: production.measure([], quick), 350),
    "durable": Part(lambda _, quick: durable.measure("all", quick), 360, program=programs.generator),
    "old_data": Part(lambda _, quick: old_data.measure([], quick), 360, program=programs.generator),
    "sustained": Part(sustained.measure, 135, 1, programs.generator),
    "batches": generated(75, replace(LARGE, backlogs=("consume",)), SMALL, workloads.PACED),
    "clients": librdkafka(80, "plain"),
    "fresh": librdkafka(60, "fresh"),
    "consumers": generated(125, SINGLE, *workloads.PARTS["consumers"]),
    # These two come last: they make the JVM recompile code that the others use.
    "tls": librdkafka(105, "tls"),
    "transactions": Part(lambda servers, quick: transaction_load.measure(servers, 100 if quick else 1000), 55, 1),
    "tiered": Part(lambda _, quick: {kind.name: tiering.costs(kind, quick) for kind in BROKERS}, 70),
    "sql": Part(lambda _, quick: {nodes.Ottla.name: sql_server.measure(quick, "pull")}, 15),
    "statements": Part(statements, 300),
    "keys": Part(many_keys, 15, program=programs.nexmark),
    "replicas": generated(45, workloads.REPLICATED),
    "failover": Part(failover, 115),
    "iceberg": Part(iceberg, 120, program=programs.generator),
    "loaders": Part(loaders, 90),
    "copies": Part(copies, 240),
    "rest": Part(lambda _, quick: request_costs.measure("rest", 50_000 if quick else None), 30),
    "schemas": Part(lambda _, quick: schema_costs.measure(50_000 if quick else 500_000), 60),
    "changes": Part(lambda _, quick: changes.measure(quick), 80),
    "amqp": Part(lambda _, quick: amqp_load.compare(1, quick), 60),
    "amqp_single": Part(lambda _, quick: amqp_single.compare(quick), 180),
    "mirror": Part(lambda _, quick: mirroring.compare(quick), 50),
    "nexmark": Part(nexmark, 100, program=programs.nexmark),
}
