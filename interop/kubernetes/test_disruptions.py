"""Node drains and scale-downs cost neither availability nor replicas."""

from contextlib import ExitStack

import workload
from applications import annotate, warnings, write
from namespace import CLUSTER, Bed, Namespace, resource
from workload import client, is_ready, under_load, wait_for_nodes, wait_in_sync

from harness.waiting import expect, until

BULK = "bulk"
UNSAFE = "ottla.io/allow-unsafe-evictions"


def throttle(space: Namespace, pod: str, rate: int) -> None:
    for side in ("leader", "follower"):
        space.ottla(pod, "config", "set", "broker", "all", f"{side}.replication.throttled.rate={rate}")


def drain(space: Namespace, pod: str, stops_operator: bool) -> None:
    """Drains a pod's host. The pod returns far behind, and no other may be evicted until it has caught up."""
    others = sorted(set(space.nodes()) - {pod})
    host = space.nodes()[pod]["spec"]["nodeName"]
    with ExitStack() as stack:
        stack.callback(space.kubectl, "uncordon", host)
        space.kubectl("drain", host, "--delete-emptydir-data", "--timeout=100s")
        throttle(space, others[0], 1024)
        expect(write(client(space, acks="all"), BULK, *["x" * 100_000] * 80) == "ok", "cannot write during the drain")
        until("the pod is created again", lambda: pod in space.nodes())
        if stops_operator:
            space.kubectl("scale", "deployment/ottla-operator", "--replicas=0")
            until("the operator is gone", lambda: not space.operator_pods())

    def counts_as_healthy() -> bool:
        budgets = f"/apis/policy/v1/namespaces/{space.name}/poddisruptionbudgets"
        status = space.api.get(f"{budgets}/{CLUSTER}-kafka")["status"]
        has_counted = is_ready(space.nodes()[pod]) and status["currentHealthy"] == status["expectedPods"]
        expect(not any(space.evict(it) for it in others), f"a second pod was evicted while {pod} lags")
        return bool(has_counted)

    until(f"the budget has counted {pod}", counts_as_healthy)
    space.kubectl("scale", "deployment/ottla-operator", "--replicas=1")
    until("the Kafka says why", lambda: f"{BULK}-0 would have 1 replica" in warnings(space.get("kafkas", CLUSTER)))
    until("the pod that lags may be evicted", lambda: space.evict(pod, is_dry_run=True))
    until("the budget is current", counts_as_healthy)
    if stops_operator:
        annotate(space, "kafkas", CLUSTER, UNSAFE, "true")
        until("the annotation opens the budget", lambda: space.evict(others[0], is_dry_run=True))
        annotate(space, "kafkas", CLUSTER, UNSAFE, None)
        until("the budget is closed again", lambda: not space.evict(others[0], is_dry_run=True))
    throttle(space, others[0], 10**9)


def test_drain(bed: Bed) -> None:
    """All hosts are drained in turn under acks=all, the operator's too."""
    bed.require_exclusive()
    with bed.namespace("drain") as space:
        space.start_cluster(3)
        throttled = {f"{side}.replication.throttled.replicas": "*" for side in ("leader", "follower")}
        space.apply(resource("KafkaTopic", BULK, {"partitions": 1, "config": throttled}))
        space.wait("kafkatopics", BULK)
        with under_load(client(space)):
            for index, pod in enumerate(sorted(space.nodes())):
                drain(space, pod, stops_operator=index == 0)
            wait_in_sync(space, 3)
        until("the warning is gone", lambda: not warnings(space.get("kafkas", CLUSTER)))


def expect_scalable(space: Namespace) -> None:
    """An autoscaler needs the selector, and requests to compare the usage with."""
    selector = space.api.get(space.path("kafkanodepools", "nodes") + "/scale")["status"]["selector"]
    classes = [pod["status"]["qosClass"] for pod in space.all("pods", selector)]
    expect(classes == ["Burstable"] * 3, f"{selector} selects {classes}")


def test_scale_down(bed: Bed) -> None:
    with bed.namespace("consent") as space:
        space.start_cluster(3)
        before = workload.incarnations(space)
        with under_load(client(space)):
            space.apply(resource("KafkaTopic", "stated", {"replicas": 3}))
            space.wait("kafkatopics", "stated")
            space.kubectl("scale", "kafkanodepool/nodes", "--replicas=1")
            space.wait("kafkas", CLUSTER, "NotReady", "the KafkaTopics of stated", 30)
            space.patch("kafkatopics", "stated", {"spec": {"replicas": None}})
            space.wait("kafkas", CLUSTER, "NotReady", "ottla.io/reduce-replicas-to=1")
            workload.expect_highly_available(space)
            expect(workload.incarnations(space) == before, "a node was restarted")
            expect_scalable(space)
            annotate(space, "kafkas", CLUSTER, "ottla.io/reduce-replicas-to", "1")
            wait_for_nodes(space, 1)


def test_limit_range(bed: Bed) -> None:
    """A default limit below the default request does not keep a pod from being created."""
    with bed.namespace("limits") as space:
        limits = [{"type": "Container", "default": {"memory": "200Mi"}}]
        space.apply(resource("LimitRange", "small", {"limits": limits}, None, "v1"))
        space.start_cluster(1)
