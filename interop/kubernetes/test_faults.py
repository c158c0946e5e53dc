"""The operator, the API server, pods, volumes and namespaces fail or are deleted."""

import contextlib
import random
import time

import testbed
import workload
from kube_api import ApiError
from namespace import CLUSTER, Bed, Namespace, condition, kafka, pool, resource
from workload import client, expect_highly_available, incarnations, under_load, wait_for_nodes, wait_in_sync

from harness.waiting import Failure, expect, until


def lease_path(space: Namespace) -> str:
    return f"/apis/coordination.k8s.io/v1/namespaces/{space.name}/leases/ottla-operator"


def kill_until_ready(space: Namespace, nodes: int, image: str, chance: random.Random) -> int:
    """Kills the operator after a few requests, again and again, until the change is complete. Returns how often."""

    def writes() -> int:
        events = [it for it in space.requests() if it["verb"] in ("create", "patch", "delete")]
        return sum(it["objectRef"]["resource"] != "leases" for it in events)

    for kills in range(1, 60):
        until("an operator leads", lambda: space.api.get(lease_path(space)).get("spec", {}).get("holderIdentity"))
        enough, deadline = writes() + chance.randint(1, 4), time.monotonic() + chance.uniform(0.2, 3)
        while writes() < enough and time.monotonic() < deadline:
            time.sleep(0.03)
        for pod in space.operator_pods():
            with contextlib.suppress(ApiError):
                space.ask_node("kill", pod)
            # Without these, each round would wait for the kubelet's back-off and the Lease's expiry.
            space.api.call("DELETE", space.path("pods", pod["metadata"]["name"]), {"gracePeriodSeconds": 0})
        space.api.call("DELETE", lease_path(space))
        images = [pod["spec"]["containers"][0]["image"].endswith(image) for pod in space.nodes().values()]
        if images == [True] * nodes and condition(space.get("kafkas", CLUSTER), "Ready").get("status") == "True":
            wait_for_nodes(space, nodes, image)
            return kills
    raise Failure(f"no progress towards {nodes} nodes {image} over 60 restarts of the operator")


def test_operator_killed(bed: Bed) -> None:
    seed = random.randrange(10_000)
    chance = random.Random(seed)
    with bed.namespace(f"killed-{seed}") as space:
        space.apply(pool("nodes", 1), kafka())
        kills = kill_until_ready(space, 1, "", chance)
        with under_load(client(space)):
            space.kubectl("scale", "kafkanodepool/nodes", "--replicas=3")
            kills += kill_until_ready(space, 3, "", chance)
            expect_highly_available(space)
            space.apply(kafka(image=f"ottla:{bed.tag}-next"))
            kills += kill_until_ready(space, 3, "-next", chance)
            space.kubectl("annotate", "kafka", CLUSTER, "ottla.io/reduce-replicas-to=1")
            space.kubectl("scale", "kafkanodepool/nodes", "--replicas=1")
            kills += kill_until_ready(space, 1, "-next", chance)
            wait_in_sync(space, 1)
        print(f"  the operator was killed {kills} times")


def test_standby(bed: Bed) -> None:
    """Of two operators only the leader writes, and the other takes over when it is killed."""
    with bed.namespace("standby", {"operator": {"replicas": 2}}) as space:
        space.start_cluster(1)
        writes = [it for it in space.requests() if it["verb"] == "patch"]
        writers = {it["user"]["extra"]["authentication.kubernetes.io/pod-name"][0] for it in writes}
        expect(len(writers) == 1, f"both operators wrote: {writers}")
        leader = space.get("pods", writers.pop())
        space.ask_node("kill", leader)
        space.api.call("DELETE", space.path("pods", leader["metadata"]["name"]), {"gracePeriodSeconds": 0})
        space.apply(resource("KafkaTopic", "after", {}))
        space.wait("kafkatopics", "after", seconds=60)


def test_api_server_away(bed: Bed) -> None:
    """The API server is down for longer than the Lease lasts, in the middle of an upgrade."""
    bed.require_exclusive()
    with bed.namespace("away") as space:
        space.start_cluster(3)
        before = incarnations(space)
        with under_load(client(space)) as load:
            space.apply(kafka(image=f"ottla:{bed.tag}-next"))
            until("the upgrade begins", lambda: incarnations(space) != before)
            hold = bed.state / "hold/kube-apiserver"
            hold.touch()
            try:
                testbed.kill(bed.state, "kube-apiserver")
                acknowledged = load.acknowledged
                time.sleep(40)
                expect(load.acknowledged > acknowledged + 1000, "the producer stood still without the API server")
            finally:
                hold.unlink()
            until("the API server is back", lambda: is_api_ready(bed))
            # An API server denies requests until it has loaded its roles.
            space.forget_requests()
            # These would take minutes to resume their watches, and leave Services with old addresses meanwhile.
            for name in ("kube-controller-manager", "kube-scheduler", "kube-proxy"):
                testbed.kill(bed.state, name)
            wait_for_nodes(space, 3, "-next")
            wait_in_sync(space, 3)


def is_api_ready(bed: Bed) -> bool:
    with contextlib.suppress(ApiError):
        return bed.api.raw("GET", "/readyz") == b"ok"
    return False


def test_pods_deleted(bed: Bed) -> None:
    """The budget allows one eviction at a time. All pods, and the Services and Secrets, come back when deleted."""
    with bed.namespace("deleted") as space:
        space.start_cluster(3)
        first, second, _ = sorted(space.nodes())
        with under_load(client(space)):
            until("an eviction is allowed", lambda: space.evict(first), 30)
            expect(not space.evict(second), "two nodes could be evicted at once")
            wait_for_nodes(space, 3)
            for pod in space.nodes().values():
                space.ask_node("kill", pod)
            space.kubectl("delete", "pods", "--selector", f"strimzi.io/name={CLUSTER}-kafka")
            wait_for_nodes(space, 3)
            owned = [f"service/{CLUSTER}-kafka-brokers", f"secret/{first}", f"configmap/{second}"]
            space.kubectl("delete", *owned)
            until(
                "they are created again",
                lambda: len(space.kubectl("get", *owned, "--ignore-not-found", "-oname").split()) == 3,
            )
            wait_for_nodes(space, 3)
            wait_in_sync(space, 3)


def test_volume_lost(bed: Bed) -> None:
    """Each node in turn loses its volume, so that in the end every record is a copy."""
    with bed.namespace("lost") as space:
        space.start_cluster(3)
        with under_load(client(space)):
            for index, name in enumerate(sorted(space.nodes())):
                claim = f"data-{name}"
                before = space.get("persistentvolumeclaims", claim)["metadata"]["uid"]
                if index == 0:
                    space.kubectl("annotate", "pod", name, "strimzi.io/delete-pod-and-pvc=true")
                else:
                    space.kubectl("delete", f"pvc/{claim}", f"pod/{name}", "--wait=false")

                def is_replaced(claim: str = claim, before: str = before) -> bool:
                    return bool(
                        space.get("persistentvolumeclaims", claim).get("metadata", {}).get("uid", before) != before
                    )

                until(f"{claim} is replaced", is_replaced)
                wait_for_nodes(space, 3)
                wait_in_sync(space, 3)
                expect(len(workload.voters(space)) == 3, f"after {name} the voters are {workload.voters(space)}")


def test_namespace_deleted(bed: Bed) -> None:
    """No finalizer holds up a namespace, whether the operator runs in another one or goes with it."""
    with bed.namespace("watched", operator=False) as watched:
        with bed.namespace("own", {"watchNamespaces": [watched.name]}) as own:
            for space in (watched, own):
                space.start_cluster(1)
                space.apply(
                    resource("KafkaTopic", "orders", {}),
                    resource("KafkaUser", "app", {"authentication": {"type": "tls"}}),
                )
                space.wait("kafkatopics", "orders")
                space.wait("kafkausers", "app")
            own.kubectl("delete", "namespace", watched.name, "--timeout=120s")
            # A new operator has to serve the namespaces that are left.
            own.kubectl("delete", "pods", "--selector=app.kubernetes.io/name=ottla-operator")
            own.apply(resource("KafkaTopic", "later", {}))
            own.wait("kafkatopics", "later", seconds=60)
            own.kubectl("delete", "namespace", own.name, "--timeout=120s")
            # Its roles were deleted under it.
            own.forget_requests()
