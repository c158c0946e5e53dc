"""What the SQL server costs inside a node: pull queries, idle queries, and the broker's latency beside a busy query."""

import json
import re
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Callable
from typing import Any

from harness import nodes
from harness.nodes import CACHE
from paced import Paced, at, create

from confluent_kafka import Producer

FOLDER = CACHE / "bench" / "sql"
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
VISITS = """CREATE STREAM visits (page STRING KEY, seconds INT, agent STRING)
  WITH (KAFKA_TOPIC='visits', PARTITIONS={}, VALUE_FORMAT='JSON');"""
TOTALS = "CREATE TABLE {} AS SELECT page, COUNT(*) AS visits, SUM(seconds) AS total FROM visits GROUP BY page;"
KEYS = 100_000
LOOK_UPS = """
wrk.method = "POST"
request = function()
  local page = "page-" .. math.random(0, %d)
  return wrk.format(nil, nil, nil, '{"sql":"SELECT * FROM totals WHERE page = \\'' .. page .. '\\';"}')
end
done = function(summary, latency) print("p99 " .. latency:percentile(99)) end
"""
Figures = dict[str, float]


def post(node: nodes.Ottla, path: str, body: dict[str, object]) -> Any:
    request = urllib.request.Request(
        node.settings["ksql.listeners"] + path, json.dumps(body).encode(), {"accept": "application/json"}
    )
    with HTTP.open(request, timeout=120) as response:
        return json.load(response)


def execute(node: nodes.Ottla, sql: str) -> Any:
    return post(node, "/ksql", {"ksql": sql, "streamsProperties": {"auto.offset.reset": "earliest"}})


def produce(node: nodes.Ottla, count: int) -> None:
    producer = Producer(
        {"bootstrap.servers": node.bootstrap, "linger.ms": 20, "queue.buffering.max.messages": count + 1}
    )
    value = json.dumps({"seconds": 7, "agent": "Mozilla/5.0 (X11; Linux x86_64)"})
    for n in range(count):
        producer.produce("visits", value, f"page-{n % KEYS}")
    if producer.flush(300):
        raise RuntimeError("not all records were written")


def processed(node: nodes.Ottla) -> int:
    return sum(query["recordsProcessed"] for query in execute(node, "SHOW QUERIES EXTENDED;")[0]["queryDescriptions"])


def pull(node: nodes.Ottla, quick: bool) -> Figures:
    """Random keys of a table of 100,000 rows, over HTTP/1.1. wrk shares the cores, so the node's CPU time counts."""
    if not shutil.which("wrk"):
        raise RuntimeError("wrk is missing, which Debian has as a package")
    execute(node, VISITS.format(4) + TOTALS.format("totals"))
    produce(node, KEYS)
    while len(post(node, "/query-stream", {"sql": "SELECT page FROM totals;"})) <= KEYS:
        time.sleep(1)
    (FOLDER / "look_ups.lua").write_text(LOOK_UPS % (KEYS - 1))
    cpu, seconds = node.cpu_seconds(), 2 if quick else 10
    command = [
        "wrk",
        "-t1",
        "-c8",
        f"-d{seconds}s",
        "-s",
        str(FOLDER / "look_ups.lua"),
        node.settings["ksql.listeners"] + "/query-stream",
    ]
    told = subprocess.run(command, check=True, capture_output=True, text=True).stdout
    found = re.search(r"(\d+) requests in.*p99 (\d+)", told, re.DOTALL)
    if not found or "Non-2xx" in told:
        raise RuntimeError(told)
    return {
        "pull queries by key, 8 connections: per s": int(found[1]) / seconds,
        "pull queries by key, per CPU second: per s": int(found[1]) / (node.cpu_seconds() - cpu),
        "pull queries by key: p99, ms": int(found[2]) / 1e3,
    }


def idle(node: nodes.Ottla, quick: bool) -> Figures:
    """Half are filters, half aggregations; each has processed a few records."""
    count, before = 10 if quick else 100, node.resident_mib()
    execute(node, VISITS.format(1))
    for n in range(count // 2):
        execute(
            node, f"CREATE STREAM long_{n} AS SELECT * FROM visits WHERE seconds > {n};" + TOTALS.format(f"totals_{n}")
        )
    produce(node, 100)
    while processed(node) < 100 * count:
        time.sleep(0.5)
    time.sleep(10)
    cpu = node.cpu_seconds()
    time.sleep(20)
    return {
        f"{count} idle queries: added memory, MiB": node.resident_mib() - before,
        f"{count} idle queries: CPU, ms per s": (node.cpu_seconds() - cpu) * 1e3 / 20,
    }


def beside(node: nodes.Ottla, quick: bool) -> Figures:
    """1,000 single records a second, alone and while an aggregation works through a backlog."""
    count, seconds = (2_000_000, 2) if quick else (8_000_000, 5)
    execute(node, VISITS.format(4))
    produce(node, count)
    create(node, "paced")
    paced = Paced(node, "paced", 1000)
    alone, _ = paced.run(seconds)
    execute(node, TOTALS.format("totals"))
    first, began = processed(node), time.perf_counter()
    busy, _ = paced.run(seconds)
    done, took = processed(node), time.perf_counter() - began
    paced.close()
    if done >= count:
        raise RuntimeError("the query finished its backlog before the measurement did")
    return {
        "produce latency alone: p99, ms": at(alone, 0.99),
        "produce latency beside a busy query: p99, ms": at(busy, 0.99),
        "that query: records/s": (done - first) / took,
    }


PARTS: dict[str, Callable[[nodes.Ottla, bool], Figures]] = {"pull": pull, "idle": idle, "beside": beside}


def measure(quick: bool, wanted: str) -> Figures:
    figures: Figures = {}
    for name, part in PARTS.items():
        if wanted in ("all", name):
            listeners = {
                f"{service}.listeners": f"http://127.0.0.1:{nodes.free_port()}"
                for service in ("metrics", "schema.registry", "rest.proxy", "console", "connect", "ksql")
            }
            node = nodes.Ottla(nodes.fresh(FOLDER), listeners).start().wait_ready()
            try:
                figures |= part(node, quick)
            finally:
                node.stop()
                nodes.fresh(FOLDER)
    return figures
