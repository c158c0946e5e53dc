"""Listeners of every type, racks, certificates of the user's own, and resources that are invalid."""

import json
import socket
import ssl

import workload
from applications import certificate_secret, self_signed
from kube_api import Object
from namespace import CLUSTER, PLAIN, TLS, Bed, Namespace, condition, kafka, pool, resource
from workload import client, tls_client, under_load

from harness.waiting import expect, until


def addresses(space: Namespace) -> dict[str, str]:
    return {it["name"]: it["bootstrapServers"] for it in space.get("kafkas", CLUSTER)["status"]["listeners"]}


def test_listeners(bed: Bed) -> None:
    """A client with only the address in the status and the CA reaches all three brokers, which are in three racks."""
    hosts = {"bootstrap": {"host": "kafka.example"}, "hostTemplate": "broker-{nodeId}.example"}
    outer = [
        {"name": "ports", "port": 9094, "type": "nodeport", "tls": True},
        {"name": "balanced", "port": 9095, "type": "loadbalancer", "tls": True},
        {"name": "services", "port": 9096, "type": "cluster-ip", "tls": True},
        {"name": "web", "port": 9097, "type": "ingress", "tls": True, "configuration": hosts},
    ]
    with bed.namespace("listeners") as space:
        space.start_cluster(3, listeners=[PLAIN, TLS, *outer], rack={"topologyKey": "topology.kubernetes.io/zone"})
        for name in ("tls", "ports", "balanced", "services", "web"):
            with under_load(tls_client(space, bootstrap_servers=addresses(space)[name]), name):
                pass
        admin = workload.AdminClient(client(space))
        racks = {node.rack for node in admin.describe_cluster(request_timeout=30).result().nodes}
        expect(racks == {"zone-0", "zone-1", "zone-2"}, f"the racks are {racks}")
        reach = f"for p in 9092 9091; do /bin/nc -zw2 {CLUSTER}-kafka-bootstrap $p 2>/dev/null && echo $p; done; true"
        expect(space.run_pod("stranger", "sh", "-c", reach).split() == ["9092"], "the NetworkPolicy is wrong")
        space.apply(kafka(rack={"topologyKey": "topology.kubernetes.io/zone"}))
        space.wait("kafkas", CLUSTER, seconds=180)
        names = {it["metadata"]["name"] for it in space.all("services")}
        expect(names == {f"{CLUSTER}-kafka-bootstrap", f"{CLUSTER}-kafka-brokers"}, f"Services are left: {names}")


def test_own_certificates(bed: Bed) -> None:
    """The user's CA signs the nodes' certificates, and a listener follows a Secret such as cert-manager renews."""
    with bed.namespace("certificates") as space:
        authority, authority_key = self_signed()
        domain = f"{space.name}.svc"
        names = f"subjectAltName=DNS:{CLUSTER}-kafka-bootstrap.{domain},DNS:*.{CLUSTER}-kafka-brokers.{domain}"
        configuration = {"brokerCertChainAndKey": {"secretName": "issued", "certificate": "tls.crt", "key": "tls.key"}}
        cluster = kafka(listeners=[TLS, TLS | {"name": "issued", "port": 9094, "configuration": configuration}])
        cluster["spec"]["clusterCa"] = {"generateCertificateAuthority": False}
        space.apply(pool("nodes", 1), cluster)
        space.wait("kafkas", CLUSTER, "NotReady", f"{CLUSTER}-cluster-ca")
        space.apply(certificate_secret(f"{CLUSTER}-cluster-ca-cert", {"ca.crt": authority}))
        space.apply(certificate_secret(f"{CLUSTER}-cluster-ca", {"ca.key": authority_key}))
        before = None
        for topic in ("first", "renewed"):
            certificate, key = self_signed(names, "basicConstraints=CA:FALSE")
            space.apply(certificate_secret("issued", {"tls.crt": certificate, "tls.key": key}))
            space.wait("kafkas", CLUSTER)
            with under_load(tls_client(space, 9094, ssl_ca_pem=certificate.decode()), topic):
                before = before or workload.incarnations(space)
        expect(workload.incarnations(space) == before, "a new certificate restarted the node")
        expect(all(workload.read_all(tls_client(space, ssl_ca_pem=authority.decode()), "first").values()), "no records")


def test_cipher_suites(bed: Bed) -> None:
    """A running cluster is restricted to a suite that needs RSA keys."""
    config = {"ssl.enabled.protocols": "TLSv1.2", "ssl.cipher.suites": "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"}
    with bed.namespace("suites") as space:
        space.start_cluster(3)
        with under_load(tls_client(space)):
            space.apply(kafka(config=config))
            workload.wait_for_nodes(space, 3)
        context = ssl.create_default_context(cadata=tls_client(space)["ssl.ca.pem"])
        host = space.bootstrap().split(":")[0]
        with context.wrap_socket(socket.create_connection((host, 9093)), server_hostname=host) as connection:
            expect(connection.cipher() == ("ECDHE-RSA-AES256-GCM-SHA384", "TLSv1.2", 256), str(connection.cipher()))


#: Fields of `spec.kafka`, and what the Kafka's conditions have to name.
INVALID: list[tuple[Object, str]] = [
    ({"listeners": [PLAIN, PLAIN | {"name": "twice"}]}, "port"),
    ({"listeners": [PLAIN | {"port": "x"}]}, "port"),
    ({"listeners": [PLAIN | {"name": "a,B://:1"}]}, "name"),
    ({"listeners": [PLAIN | {"type": "pigeon"}]}, "pigeon"),
    ({"listeners": [PLAIN | {"authentication": {"type": "tls"}}]}, "authentication"),
    ({"listeners": [TLS | {"type": "route"}]}, "OpenShift"),
    ({"authorization": {"type": "opa"}}, "authorization"),
    ({"config": {"num.partitions": "many"}}, "num.partitions"),
    ({"config": {"log.dirs": "/tmp"}}, "log.dirs"),
    ({"config": {"num.partitions": "1\nlog.dirs=/tmp"}}, "num.partitions"),
    ({"config": {"no.such.setting": 1}}, "no.such.setting"),
    ({"jvmOptions": {"-Xmx": "1g"}}, "jvmOptions"),
    ({"confg": {}}, "confg"),
]


def test_invalid(bed: Bed) -> None:
    """Each mistake in a running cluster's resources is named in a condition, and does no harm."""
    with bed.namespace("invalid") as space:
        space.apply(kafka())
        space.wait("kafkas", CLUSTER, "NotReady", "KafkaNodePool")
        space.start_cluster(1)
        before = workload.incarnations(space)
        with under_load(client(space)):
            for fields, name in INVALID:
                space.apply(kafka(**fields))

                def is_named(name: str = name) -> bool:
                    item = space.get("kafkas", CLUSTER)
                    return bool(condition(item, "Ready")) and name in json.dumps(item["status"]["conditions"])

                until(f"a condition names {name} for {fields}", is_named, 30)
                expect(workload.incarnations(space) == before, f"{fields} restarted the node")
            space.apply(kafka(), pool("nodes", 0))
            space.wait("kafkas", CLUSTER, "NotReady")
            space.apply(pool("nodes", 1), resource("KafkaTopic", "stray", {}, "no-such-cluster"))
            space.wait("kafkatopics", "stray", "NotReady", "no-such-cluster")
            space.wait("kafkas", CLUSTER)
        expect(workload.incarnations(space) == before, "the node was restarted")
