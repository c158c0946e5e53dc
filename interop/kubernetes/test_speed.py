"""Measures the time to Ready, the idle operator and 5,000 topics, and reports them beside the goals.

A missed goal fails no test. For figures to publish, OTTLA and OTTLA_OPERATOR must name release builds.
"""

import statistics
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import workload
from kube_api import Informer, Object
from namespace import CLUSTER, Bed, Namespace, condition, kafka, pool, resource

from harness.waiting import expect, until

TOPICS = 5000
IDLE_SECONDS = 60


def resident_mib(space: Namespace) -> float:
    return int(space.ask_node("memory", space.operator_pods()[0])) / 1024


def test_speed(bed: Bed, reports: list[Callable[[], str]]) -> None:
    lines: list[str] = []
    reports.append(lambda: "\n".join(lines))
    seconds = []
    for attempt in range(3):
        with bed.namespace("speed") as space:
            started = time.monotonic()
            space.apply(pool("nodes", 3), kafka())
            space.kubectl("wait", f"kafka/{CLUSTER}", "--for=condition=Ready", "--timeout=170s")
            seconds.append(time.monotonic() - started)
            if attempt == 2:
                each = ", ".join(f"{it:.1f}" for it in seconds)
                lines.append(f"Three nodes are Ready after {statistics.median(seconds):.1f} s (goal 15): {each}")
                lines.append(measure_idle(space))
                lines.append(measure_topics(space))


def measure_idle(space: Namespace) -> str:
    workload.expect_quiet(space)
    before = len(space.requests())
    time.sleep(IDLE_SECONDS)
    requests = [it for it in space.requests()[before:] if it["verb"] != "watch"]
    others = [it["requestURI"] for it in requests if it.get("objectRef", {}).get("resource") != "leases"]
    expect(not others, f"the idle operator made requests: {others}")
    return f"Idle for {IDLE_SECONDS} s: {resident_mib(space):.1f} MiB (goal 30), {len(requests)} requests for the Lease"


def measure_topics(space: Namespace) -> str:
    ready: set[str] = set()

    def changed(topic: Object, _is_deleted: bool) -> None:
        if condition(topic, "Ready").get("status") == "True":
            ready.add(topic["metadata"]["name"])

    def create(number: int) -> None:
        spec = {"partitions": 1, "replicas": 3, "config": {"retention.ms": 7_200_000}}
        space.api.raw("POST", space.path("kafkatopics"), resource("KafkaTopic", f"topic-{number}", spec))

    watch = Informer(space.api, space.path("kafkatopics"), changed).start()
    started = time.monotonic()
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(create, range(TOPICS)))
    created = time.monotonic() - started
    until(f"{TOPICS} topics are Ready", lambda: len(ready) == TOPICS, 1500)
    seconds = time.monotonic() - started
    watch.is_stopped = True
    resident = resident_mib(space)
    expect(sum(name.startswith("topic-") for name, _ in workload.replicas(space)) == TOPICS, "topics are missing")
    return f"{TOPICS} topics: created in {created:.0f} s, Ready after {seconds:.0f} s (goal 60), {resident:.0f} MiB"
