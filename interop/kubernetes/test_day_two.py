"""Changes to a running cluster, each under a producer that must see no error and lose nothing."""

import socket
import ssl

import workload
from confluent_kafka import Consumer, TopicPartition
from kube_api import Informer, Object
from namespace import CLUSTER, Bed, Namespace, kafka, pool
from workload import client, expect_highly_available, incarnations, tls_client, under_load, wait_for_nodes, wait_in_sync

from harness import offsets
from harness.waiting import expect, until


def committed(space: Namespace, offset: int | None = None) -> int:
    consumer = Consumer(client(space, group_id="billing"))
    if offset is not None:
        consumer.commit(offsets=[TopicPartition(workload.TOPIC, 0, offset)], asynchronous=False)
    (found,) = offsets.committed(consumer, [TopicPartition(workload.TOPIC, 0)], 60)
    consumer.close()
    return int(found.offset)


def test_growth(bed: Bed) -> None:
    """One node becomes three, the first can then be lost, and three become one again."""
    with bed.namespace("growth") as space:
        space.start_cluster(1)
        (first,) = space.nodes()
        with under_load(client(space)):
            committed(space, 1)
            space.kubectl("scale", "kafkanodepool/nodes", "--replicas=3")
            wait_for_nodes(space, 3)
            expect_highly_available(space)
            space.ask_node("kill", space.nodes()[first])
            expect(committed(space) == 1, "the group's offset is lost")
            wait_in_sync(space, 3)
            space.kubectl("annotate", "kafka", CLUSTER, "ottla.io/reduce-replicas-to=1")
            space.kubectl("scale", "kafkanodepool/nodes", "--replicas=1")
            wait_for_nodes(space, 1)
            expect(len(workload.voters(space)) == 1 and committed(space) == 1, "the single node is not complete")


def test_upgrade(bed: Bed) -> None:
    """A new image and a static setting each roll one node at a time. A dynamic setting restarts nothing."""
    with bed.namespace("upgrade") as space:
        space.start_cluster(3)
        fewest = [3]

        def count_ready(_pod: Object, _is_deleted: bool) -> None:
            if pods.synced.is_set():
                fewest[0] = min(fewest[0], sum(map(workload.is_ready, pods.all())))

        pods = Informer(bed.api, space.path("pods") + f"?labelSelector=strimzi.io/name={CLUSTER}-kafka", count_ready)
        pods.start()
        with under_load(tls_client(space)):
            space.install({"image": {"tag": f"{bed.tag}-next"}})
            wait_for_nodes(space, 3, "-next")
            before = incarnations(space)
            space.apply(kafka(config={"message.max.bytes": 2_000_000}))
            space.wait("kafkas", CLUSTER)
            expect(workload.topic_setting(space, "max.message.bytes") == "2000000", "the setting is not in effect")
            expect(incarnations(space) == before, "a dynamic setting restarted nodes")
            space.apply(kafka(config={"auto.create.topics.enable": False}))
            space.wait("kafkas", CLUSTER)
            expect(not before.items() & incarnations(space).items(), "a static setting did not restart every node")
            expect(workload.topic_setting(space, "max.message.bytes") != "2000000", "a removed setting is in effect")
        pods.is_stopped = True
        expect(fewest[0] == 2, f"at one time {fewest[0]} nodes were ready")
        workload.expect_quiet(space)


def served_certificates(space: Namespace) -> set[bytes]:
    """Returns each node's certificate, or none unless the current `ca.crt` verifies them all."""
    context = ssl.create_default_context(cadata=space.secret(f"{CLUSTER}-cluster-ca-cert")["ca.crt"].decode())
    found = set()
    for name in space.nodes():
        host = f"{name}.{CLUSTER}-kafka-brokers.{space.name}.svc"
        try:
            with context.wrap_socket(socket.create_connection((host, 9093), 5), server_hostname=host) as connection:
                found.add(connection.getpeercert(binary_form=True) or b"")
        except OSError:
            return set()
    return found


def change_authority(space: Namespace, secret: str, annotation: str) -> None:
    before = served_certificates(space)
    expect(len(before) == 3, "the nodes do not serve certificates of the cluster CA")
    space.kubectl("annotate", "secret", secret, f"strimzi.io/{annotation}=true")
    until("every node serves a new certificate", lambda: len(served_certificates(space) - before) == 3, 240)
    space.wait("kafkas", CLUSTER, seconds=240)


def test_ca_renewal(bed: Bed) -> None:
    """The CA is renewed, then gets a new key, under TLS clients that keep the old certificate. No node restarts."""
    with bed.namespace("renewal") as space:
        space.start_cluster(3)
        before, key = incarnations(space), space.secret(f"{CLUSTER}-cluster-ca")["ca.key"]
        with under_load(tls_client(space)):
            change_authority(space, f"{CLUSTER}-cluster-ca-cert", "force-renew")
        old = tls_client(space)
        with under_load(old, "second"):
            change_authority(space, f"{CLUSTER}-cluster-ca", "force-replace")
            expect(space.secret(f"{CLUSTER}-cluster-ca")["ca.key"] != key, "the key is the old one")
            expect(incarnations(space) == before, "nodes were restarted")
            # A restart makes new connections between nodes, which have to trust each other.
            space.kubectl("delete", "pod", min(before))
            wait_for_nodes(space, 3)
            wait_in_sync(space, 3)
        expect(all(workload.read_all(tls_client(space)).values()), "a client with the new CA reads nothing")
        expect(all(workload.read_all(old).values()), "a client with the old CA reads nothing")


def test_scaling(bed: Bed) -> None:
    """With separate controllers: an added broker gets replicas, a removed one is drained, and its claim stays."""
    with bed.namespace("scaling") as space:
        space.apply(pool("controllers", 1, "controller"), pool("brokers", 3, "broker"), kafka())
        space.wait("kafkas", CLUSTER)

        def in_use() -> set[int]:
            return {node for assigned, _ in workload.replicas(space).values() for node in assigned}

        with under_load(client(space)):
            before = in_use()
            space.kubectl("scale", "kafkanodepool/brokers", "--replicas=4")
            wait_for_nodes(space, 5)
            until("the new broker has replicas", lambda: len(in_use()) == 4)
            space.kubectl("scale", "kafkanodepool/controllers", "--replicas=3")
            wait_for_nodes(space, 7)
            expect(len(workload.voters(space)) == 3, "the new controllers are not voters")
            space.kubectl("scale", "kafkanodepool/brokers", "--replicas=3")
            wait_for_nodes(space, 6)
            expect(in_use() == before, f"replicas are on {in_use()}, not on {before}")
            wait_in_sync(space, 3)
        expect(len(space.all("persistentvolumeclaims")) == 7, "a claim was deleted")


def test_volumes(bed: Bed) -> None:
    """Claims grow, do not shrink, and outlive their Kafka, which finds its records when it is created again."""
    with bed.namespace("volumes") as space:
        space.start_cluster(1)
        with under_load(client(space)) as load:
            space.patch("kafkanodepools", "nodes", {"spec": {"storage": {"size": "2Gi"}}})
            name = f"data-{CLUSTER}-nodes-0"
            until(
                "the claim grows",
                lambda: space.get("persistentvolumeclaims", name)["status"]["capacity"]["storage"] == "2Gi",
            )
            space.patch("kafkanodepools", "nodes", {"spec": {"storage": {"size": "1Gi"}}})

            def conditions() -> str:
                return str([it["status"].get("conditions") for it in space.all("kafkas") + space.all("kafkanodepools")])

            until("a condition says that claims cannot shrink", lambda: "shrink" in conditions())
            space.patch("kafkanodepools", "nodes", {"spec": {"storage": {"size": "2Gi"}}})
        space.kubectl("delete", "kafka,kafkanodepool", "--all")
        until("the pods are gone", lambda: not space.nodes())
        space.start_cluster(1)
        expect(sum(map(len, workload.read_all(client(space)).values())) == load.sent, "records are missing")
