"""Measures the time to Ready, the idle operator and 5,000 topics, and prints them beside the goals."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

import workload
from namespace import CLUSTER, Bed, Namespace, condition, expect, kafka, pool, resource, until
from kube_api import Informer, Object

TOPICS = 5000
IDLE_SECONDS = 60


def resident_mib(space: Namespace) -> float:
    return int(space.ask_node("memory", space.operator_pods()[0])) / 1024


def speed(bed: Bed) -> None:
    seconds = []
    for attempt in range(3):
        with bed.namespace("speed") as space:
            started = time.monotonic()
            space.apply(pool("nodes", 3), kafka())
            space.kubectl("wait", f"kafka/{CLUSTER}", "--for=condition=Ready", "--timeout=120s")
            seconds.append(time.monotonic() - started)
            if attempt == 2:
                print(f"  apply to Ready, three nodes: {', '.join(f'{it:.1f}' for it in seconds)} s", flush=True)
                idle = measure_idle(space)
                topics = measure_topics(space)
    print(
        f"  Ready in {statistics.median(seconds):.1f} s (goal 15), idle at {idle:.1f} MiB (goal 30), "
        f"topics in {topics:.0f} s (goal 60)"
    )


def measure_idle(space: Namespace) -> float:
    workload.expect_quiet(space)
    before = len(space.requests())
    time.sleep(IDLE_SECONDS)
    requests = [it for it in space.requests()[before:] if it["verb"] != "watch"]
    others = [it["requestURI"] for it in requests if it.get("objectRef", {}).get("resource") != "leases"]
    resident = resident_mib(space)
    print(f"  idle for {IDLE_SECONDS} s: {resident:.1f} MiB, {len(requests) - len(others)} requests for the Lease")
    expect(not others, f"the idle operator made requests: {others}")
    return resident


def measure_topics(space: Namespace) -> float:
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
    until(f"{TOPICS} topics are Ready", lambda: len(ready) == TOPICS, 300)
    seconds = time.monotonic() - started
    watch.is_stopped = True
    print(f"  {TOPICS} topics: created in {created:.0f} s, Ready after {seconds:.0f} s, {resident_mib(space):.0f} MiB")
    expect(sum(name.startswith("topic-") for name, _ in workload.replicas(space)) == TOPICS, "topics are missing")
    return seconds


SCENARIOS = {"speed": speed}
