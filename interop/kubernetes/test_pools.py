"""Changes of node pools and their storage, and the HTTP services that brokers host."""

import functools
import json
import urllib.request

import workload
from applications import certificate_secret, self_signed
from kube_api import Object
from namespace import CLUSTER, Bed, Namespace, kafka, pool
from workload import client, incarnations, tls_client, under_load, wait_for_nodes, wait_in_sync

from harness.waiting import expect, until


def with_storage(item: Object, storage: Object) -> Object:
    item["spec"]["storage"] = storage
    return item


def test_roles(bed: Bed) -> None:
    """Three combined nodes hand their votes to a pool of controllers, take them back, and that pool is deleted."""
    with bed.namespace("roles") as space:
        space.start_cluster(3)
        with under_load(client(space)):
            space.apply(pool("controllers", 3, "controller"), pool("nodes", 3, "broker"))
            wait_for_nodes(space, 6)
            expect(workload.voters(space) == [3, 4, 5], f"the voters are {workload.voters(space)}")
            space.apply(pool("nodes", 3))
            space.kubectl("delete", "kafkanodepool", "controllers")
            wait_for_nodes(space, 3)
            expect(workload.voters(space) == [0, 1, 2], f"the voters are {workload.voters(space)}")
            wait_in_sync(space, 3)


def test_move(bed: Bed) -> None:
    """The only node gives way to one of another pool and StorageClass, which cannot expand its volume."""
    storage = {"type": "persistent-claim", "size": "1Gi", "class": "fixed-size", "deleteClaim": True}
    with bed.namespace("move") as space:
        space.start_cluster(1)
        with under_load(client(space)):
            space.apply(with_storage(pool("fixed", 1), storage | {"class": "misspelt"}))
            space.wait("kafkas", CLUSTER, "NotReady", "misspelt")
            space.apply(with_storage(pool("fixed", 1), storage))
            space.kubectl("delete", "kafkanodepool", "nodes")
            until("only the new node is left", lambda: list(space.nodes()) == [f"{CLUSTER}-fixed-1"])
            space.wait("kafkas", CLUSTER)
            admin = ["ottla", "cluster", "--config", "/mnt/shared/config/admin.properties"]
            brokers = space.kubectl("exec", f"{CLUSTER}-fixed-1", "--", *admin)
            expect("fixed-1" in brokers and "nodes-0" not in brokers, f"the brokers are:\n{brokers}")
            before = incarnations(space)
            space.patch("kafkanodepools", "fixed", {"spec": {"storage": {"size": "2Gi"}}})
            space.wait("kafkas", CLUSTER, "Warning", "VolumeNotUpdated")
            space.patch("kafkanodepools", "fixed", {"spec": {"resources": {"limits": {"memory": "plenty"}}}})
            space.wait("kafkas", CLUSTER, "NotReady", "InvalidResource")
            expect(incarnations(space) == before, "an invalid template restarted the node")
        space.kubectl("delete", "kafka", CLUSTER)

        def claims() -> list[str]:
            return [it["metadata"]["name"] for it in space.all("persistentvolumeclaims")]

        until("only the claim with deleteClaim is gone", lambda: claims() == [f"data-{CLUSTER}-nodes-0"])


def test_ephemeral(bed: Bed) -> None:
    """A rolling restart that adds a JBOD volume empties every node in turn, and loses nothing."""
    volumes = [{"id": number, "type": "ephemeral"} for number in range(2)]
    with bed.namespace("ephemeral") as space:
        space.apply(with_storage(pool("nodes", 3), {"type": "jbod", "volumes": volumes[:1]}), kafka())
        first = space.wait("kafkas", CLUSTER)["status"]["clusterId"]
        before = incarnations(space)
        with under_load(client(space)):
            space.apply(with_storage(pool("nodes", 3), {"type": "jbod", "volumes": volumes}))
            until("all nodes are restarted", lambda: not before.items() & incarnations(space).items(), 180)
            wait_for_nodes(space, 3)
            wait_in_sync(space, 3)
        space.kubectl("delete", "pods", "--selector", f"strimzi.io/name={CLUSTER}-kafka", "--wait=false")

        def is_new() -> bool:
            return bool(space.get("kafkas", CLUSTER)["status"].get("clusterId", first) != first)

        until("a new cluster forms", is_new, 240)
        wait_for_nodes(space, 3)


def test_issuer(bed: Bed) -> None:
    """The cluster CA is a Secret as cert-manager writes it, and gets another key under the same name."""
    with bed.namespace("issuer") as space:
        cluster = kafka()
        cluster["spec"]["clusterCa"] = {"generateCertificateAuthority": False}
        space.apply(pool("nodes", 3), cluster)
        before = None
        for topic in ("first", "second"):
            certificate, key = self_signed()
            files = {"tls.crt": certificate, "tls.key": key, "ca.crt": certificate}
            space.apply(certificate_secret(f"{CLUSTER}-cluster-ca", files))

            def is_published(certificate: bytes = certificate) -> bool:
                return space.secret(f"{CLUSTER}-cluster-operator-certs").get("ca.crt") == certificate

            until("the nodes trust only this CA", is_published, 180)
            space.wait("kafkas", CLUSTER)
            with under_load(tls_client(space), topic):
                before = before or incarnations(space)
        expect(incarnations(space) == before, "a new CA restarted nodes")


def http(url: str, body: Object | None = None) -> str:
    data = json.dumps(body).encode() if body else None
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=20) as response:
            return str(response.read().decode())
    except OSError:
        return ""


def pod_url(space: Namespace, pod: str, port: int) -> str:
    return f"http://{pod}.{CLUSTER}-kafka-brokers.{space.name}.svc:{port}"


def test_services(bed: Bed) -> None:
    """The HTTP services are off until the Kafka asks for them, and then work through any broker."""
    with bed.namespace("services") as space:
        space.start_cluster(3)
        ports = {"console": 8080, "schema-registry": 8081, "rest-proxy": 8082, "sql": 8088}
        for port in (*ports.values(), 8083):
            expect(not http(pod_url(space, min(space.nodes()), port)), f"port {port} is open")
        cluster = kafka()
        cluster["spec"]["ottla"] = {"console": {}, "schemaRegistry": {}, "restProxy": {}, "sql": {}}
        space.apply(cluster)
        space.wait("kafkas", CLUSTER, seconds=180)
        for number, pod in enumerate(space.nodes()):
            subject = pod_url(space, pod, 8081) + f"/subjects/s{number}/versions"
            until(f"{pod} registers a schema", functools.partial(http, subject, {"schema": '"string"'}), 30)
            statement = f"CREATE STREAM s{number} (a INT) WITH (kafka_topic='s{number}', partitions=1, format='json');"
            expect("SUCCESS" in http(pod_url(space, pod, 8088) + "/ksql", {"ksql": statement}), f"{pod} runs no SQL")
        answers = {"console": ("/", "<html"), "schema-registry": ("/subjects", "s2"), "rest-proxy": ("/topics", "s2")}
        for name, (path, text) in (answers | {"sql": ("/info", "RUNNING")}).items():
            expect(text in http(f"http://{CLUSTER}-{name}.{space.name}.svc:{ports[name]}{path}"), f"{name} is silent")
