"""Ottla with a rules file, beside Apache Kafka with the JMX exporter and the same file.

JMX_DASHBOARDS names a directory with one subdirectory for each set of dashboards. That has the exporter's `rules.yml`,
Grafana's `*.json`, and a file `version` with `0` if the set is for version 0 of the exporter.
The sets for Kafka Connect and Debezium are one level deeper, in `connect`.
"""

import os
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import prometheus
import pytest
from confluent_kafka import Producer
from jmx_connect import Pipeline
from jmx_exporter import RELEASES, ExportedApache, ExportedOttla, Series, has_data, load, page, queries, samples

from harness.local_cluster import start
from harness.nodes import free_port
from harness.waiting import until

KINDS = (ExportedApache, ExportedOttla)
DIRECTORY = os.environ.get("JMX_DASHBOARDS")
SETS = sorted(rules.parent for rules in Path(DIRECTORY).glob("*/rules.yml")) if DIRECTORY else []
CONNECT_SETS = sorted(rules.parent for rules in Path(DIRECTORY).glob("connect/*/rules.yml")) if DIRECTORY else []
SHARE_MIN = 0.95
#: The names that jmx_rules.yml gives.
EXPORTED = ("x_", "kafka_cluster_Partition_")

pytestmark = pytest.mark.requires("java", "mvn")


def exported(node: ExportedApache | ExportedOttla, major: int) -> tuple[dict[Series, float], set[str]]:
    """The samples and types that the rules give after 30 records."""
    with ExitStack() as stack:
        start(stack, node)
        producer = Producer({"bootstrap.servers": node.bootstrap, "enable.idempotence": True})
        for number in range(30):
            producer.produce("orders", b"order", partition=number % 3)
        assert producer.flush(60) == 0
        text = page(node.metrics)
    (node.folder / "metrics.txt").write_text(text)
    found = {series: value for series, value in samples(text).items() if series[0].startswith(EXPORTED)}
    assert ("x_start" if major else "x_start_total") in {name for name, _ in found}
    return found, {line for line in re.findall(r"# TYPE (.*)", text) if line.startswith(EXPORTED)}


@pytest.mark.parametrize("major", RELEASES)
def test_rules_give_the_same_series(tmp_path: Path, major: int) -> None:
    rules = Path(__file__).with_name("jmx_rules.yml")
    apache, ottla = (exported(kind(tmp_path / kind.__name__, rules, major), major) for kind in KINDS)
    assert ottla == apache


@contextmanager
def scraped(node: ExportedApache | ExportedOttla) -> Iterator[int]:
    """Runs a node under load, and gives the port of a Prometheus that has scraped it three times."""
    with ExitStack() as stack:
        start(stack, node)
        stopped, port = threading.Event(), free_port()
        loading = threading.Thread(target=load, args=(node, stopped), daemon=True)
        loading.start()
        stack.callback(loading.join)
        stack.callback(stopped.set)
        until("the group commits", lambda: re.search(r"requests\w*\{.*OffsetCommit", page(node.metrics)))
        # The JMX exporter takes 8 s or more for rules without `cache`.
        interval = "20s" if isinstance(node, ExportedApache) else "5s"
        process = prometheus.prometheus(node.folder, [node.metrics], port, interval)
        stack.callback(process.wait, 30)
        stack.callback(process.terminate)
        until("three scrapes", lambda: has_data(port, "sum_over_time(up[1m]) >= 3"), tolerate=(OSError,))
        yield port


@pytest.mark.requires("prometheus")
@pytest.mark.parametrize("directory", SETS, ids=[it.name for it in SETS])
def test_dashboards_have_data(tmp_path: Path, directory: Path, reports: list[Callable[[], str]]) -> None:
    rules, version = directory / "rules.yml", directory / "version"
    major = int(version.read_text()) if version.exists() else 1
    with scraped(ExportedApache(tmp_path / "apache", rules, major)) as port:
        expected = [query for query in queries(directory) if has_data(port, query)]
    assert expected
    with scraped(ExportedOttla(tmp_path / "ottla", rules, major)) as port:
        missing = [query for query in expected if not has_data(port, query)]
    check_share(directory.name, expected, missing, reports)


def answered_by_worker(folder: Path, kind: str, directory: Path, asked: list[str]) -> list[str]:
    version = directory / "version"
    major = int(version.read_text()) if version.exists() else 1
    with ExitStack() as stack:
        pipeline, port = Pipeline(stack, folder, kind, (directory / "rules.yml").read_text(), major), free_port()
        process = prometheus.prometheus(folder / kind, [pipeline.metrics], port, interval="5s")
        stack.callback(process.wait, 30)
        stack.callback(process.terminate)

        def is_scraped() -> bool:
            pipeline.insert()
            return has_data(port, "sum_over_time(up[1m]) >= 3")

        until("three scrapes", is_scraped, tolerate=(OSError,))
        return [query for query in asked if has_data(port, query)]


@pytest.mark.requires("prometheus", "PostgreSQL")
@pytest.mark.parametrize("dashboards", CONNECT_SETS, ids=[it.name for it in CONNECT_SETS])
def test_connect_dashboards_have_data(directory: Path, dashboards: Path, reports: list[Callable[[], str]]) -> None:
    expected = answered_by_worker(directory, "apache", dashboards, queries(dashboards))
    assert expected
    found = answered_by_worker(directory, "ottla", dashboards, expected)
    check_share(f"connect/{dashboards.name}", expected, [it for it in expected if it not in found], reports)


@pytest.mark.requires("PostgreSQL")
def test_a_worker_applies_rules_to_the_counts_of_a_capture(directory: Path) -> None:
    rules = r"rules: [{pattern: 'debezium.postgres<.*context=(\w+), server=shop.*><>(\w+)', name: $1_$2}]"
    with ExitStack() as stack:
        found = samples(page(Pipeline(stack, directory, "ottla", rules, 1).metrics))
    expected = {"snapshot_RowsScanned": 3, "snapshot_SnapshotCompleted": 1, "snapshot_RemainingTableCount": 0,
                "streaming_Connected": 1, "streaming_TotalNumberOfEventsSeen": 1}
    assert {name: found[name, frozenset()] for name in expected} == expected


def check_share(title: str, expected: list[str], missing: list[str], reports: list[Callable[[], str]]) -> None:
    share = 1 - len(missing) / len(expected)
    series = sorted({name for query in missing for name in re.findall(r"\b(?:kafka|debezium)_\w+_\w+", query)})
    summary = f"{title}: {len(expected) - len(missing)} of {len(expected)} ({share:.0%}); missing: {series}"
    print(summary, *missing, sep="\n", flush=True)
    reports.append(lambda: summary)
    assert share >= SHARE_MIN, missing
