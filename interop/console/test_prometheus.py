"""Prometheus scrapes a node under load: every expression of a dashboard has data, and no alert of `deploy/` fires.

DASHBOARDS names other dashboards than Ottla's, separated by colons. Those made for Strimzi find the labels that
Kubernetes would add. SECONDS_OF_LOAD is the time before the first query.
"""

import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import prometheus
import pytest

from harness.local_cluster import start
from harness.nodes import ROOT, Ottla, free_port
from harness.plugin import kept_after_failure
from harness.waiting import succeed

DASHBOARDS = os.environ.get("DASHBOARDS", str(ROOT / "deploy" / "grafana" / "ottla.json")).split(":")

pytestmark = pytest.mark.requires("prometheus")


@pytest.fixture(scope="module")
def port(request: pytest.FixtureRequest) -> Iterator[int]:
    """The port of a Prometheus that has scraped the node for a while."""
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        metrics, port = f"127.0.0.1:{free_port()}", free_port()
        node = start(stack, Ottla(directory / "node", {"metrics.listeners": f"http://{metrics}"}), kill=False)
        stopped = threading.Event()
        load = threading.Thread(target=prometheus.load, args=(node, stopped), daemon=True)
        load.start()
        stack.callback(load.join)
        stack.callback(stopped.set)
        process = prometheus.prometheus(directory, [metrics], port)
        stack.callback(process.wait, 30)
        stack.callback(process.terminate)
        succeed(lambda: prometheus.ask(port, "rules"))
        time.sleep(float(os.environ.get("SECONDS_OF_LOAD", 30)))
        yield port


def test_every_panel_has_data(port: int, reports: list[Callable[[], str]]) -> None:
    assert prometheus.look(port, DASHBOARDS) == []

    def value(query: str) -> float:
        return float(prometheus.ask(port, "query", query=query)["result"][0]["value"][1])

    samples = value('scrape_samples_scraped{job="ottla"}')
    slowest = value('max_over_time(scrape_duration_seconds{job="ottla"}[1m])')
    reports.append(lambda: f"{samples:.0f} samples; the slowest scrape took {slowest * 1000:.0f} ms")


def test_alerts_are_evaluated_and_silent(port: int) -> None:
    rules = [rule for group in prometheus.ask(port, "rules")["groups"] for rule in group["rules"]]
    assert rules
    states = {rule["name"]: (rule["health"], rule["state"]) for rule in rules}
    assert [rule["name"] for rule in rules if rule["health"] != "ok" or rule["state"] == "firing"] == [], states
