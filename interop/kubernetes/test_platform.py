"""KafkaQueue, KafkaTenant and KafkaMirrorLink, from the examples of their guide."""

import base64
import contextlib
import json
import os
import re
import tempfile
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import yaml
from applications import OTTLA, SECURE, client_of, expect_write, read, secret, user, warnings, write
from confluent_kafka.admin import AdminClient
from kube_api import GATEWAY, Object, spawn
from namespace import CLUSTER, Bed, Namespace, delete_crds, kafka, pool, resource

from harness.nodes import ROOT
from harness.servers import output
from harness.waiting import expect, until

QUEUES, TENANTS, LINKS = "kafkaqueues", "kafkatenants", "kafkamirrorlinks"
STANDBY = "standby"
DELETE = {"spec": {"deletionPolicy": "Delete"}}


def example(name: str) -> Object:
    blocks = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/guide/kubernetes/platform.md").read_text(), re.DOTALL)
    found: Object = next(it for it in map(yaml.safe_load, blocks) if it["metadata"]["name"] == name)
    return found


class Cluster:
    """A secure cluster, as its super user sees it."""

    def __init__(self, space: Namespace, binary: Path, name: str = CLUSTER, admin: str = "admin") -> None:
        self.space, self.binary = space, binary
        fields = SECURE | {"authorization": {"type": "simple", "superUsers": [admin]}}
        space.apply(pool(f"{name}-nodes", 1, cluster=name), kafka(name, **fields))
        space.apply(resource("KafkaUser", admin, user("scram-sha-512"), name))
        space.wait("kafkas", name)
        space.wait("kafkausers", admin)
        self.client = client_of(space, admin, name)
        expect_write(self.client, f"scratch-{name}", "ok")

    def login(self, name: str, password: str) -> Object:
        return self.client | {"sasl.username": name, "sasl.password": password}

    def topics(self) -> dict[str, int]:
        topics = AdminClient(self.client).list_topics(timeout=60).topics
        return {name: len(it.partitions) for name, it in topics.items()}

    def ottla(self, *words: str) -> str:
        login = f'username="{self.client["sasl.username"]}" password="{self.client["sasl.password"]}"'
        properties = {key: self.client[key] for key in ("bootstrap.servers", "security.protocol", "sasl.mechanism")}
        properties["sasl.jaas.config"] = f"org.apache.kafka.common.security.scram.ScramLoginModule required {login};"
        properties["ssl.truststore.certificates"] = self.client["ssl.ca.pem"].replace("\n", "\\n")
        with tempfile.NamedTemporaryFile("w") as file:
            print(*(f"{key}={value}" for key, value in properties.items()), sep="\n", file=file, flush=True)
            return output(self.binary, *words, "--config", file.name, "--server", self.client["bootstrap.servers"])

    def settings(self, queue: str) -> Object:
        found: Object = json.loads(self.ottla("queue", "show", queue, "--format", "json"))["settings"]
        return found

    def change(self, plural: str, name: str, spec: Object, kind: str = "Ready", text: str = "") -> Object:
        self.space.patch(plural, name, {"spec": spec})
        return self.space.wait(plural, name, kind, text)

    def destroy(self, plural: str, name: str) -> None:
        self.space.patch(plural, name, DELETE)
        until("it has its finalizer", lambda: self.space.get(plural, name)["metadata"].get("finalizers"))
        self.space.kubectl("delete", plural, name, "--timeout=100s")


def queues(space: Namespace, cluster: Cluster) -> None:
    space.apply(example("jobs"))
    space.wait(QUEUES, "jobs")
    expect_write(cluster.client, "jobs", "ok")
    expect(cluster.settings("jobs")["queue.order"] == "key", "the queue lacks its config")
    cluster.change(QUEUES, "jobs", {"partitions": 3, "config": {"queue.order": None, "queue.delay.ms": 5}})
    settings = cluster.settings("jobs")
    expect("queue.order" not in settings and settings["queue.trim.enable"] == "true", str(settings))
    expect(settings["queue.delay.ms"] == "5" and cluster.topics()["jobs"] == 3, "the change did not arrive")
    cluster.change(QUEUES, "jobs", {"partitions": 1}, "NotReady", "cannot decrease")
    cluster.change(QUEUES, "jobs", {"partitions": None, "topic": "other"}, "NotReady", "cannot change")
    space.apply(resource("KafkaTopic", "jobs", {}))
    space.wait("kafkatopics", "jobs", "NotReady", "managed by KafkaQueue jobs")
    space.kubectl("delete", "kafkatopic/jobs", "kafkaqueue/jobs")
    expect(read(cluster.client, "jobs", 1) == ["x"], "the records did not outlive the resources")
    space.apply(resource("KafkaQueue", "jobs", {}, api=OTTLA), resource("KafkaTopic", "orders", {}))
    trims = {"topic": "orders", "config": {"queue.trim.enable": True}}
    space.apply(resource("KafkaQueue", "audit", trims, api=OTTLA))
    for name in ("jobs", "audit"):
        space.wait(QUEUES, name)
        cluster.destroy(QUEUES, name)
    until("the queues' topics go", lambda: not {"jobs", "dlq.jobs", "dlq.audit"} & set(cluster.topics()))
    expect("orders" in cluster.topics(), "a queue has deleted the topic of a KafkaTopic")


@contextlib.contextmanager
def receiver() -> Iterator[tuple[str, list[str]]]:
    """Yields a URL, and the `Authorization` headers of the signed requests to it."""
    seen: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["Content-Length"]))
            seen.append(self.headers["Authorization"] if "webhook-signature" in self.headers else "unsigned")
            self.send_response(204)
            self.end_headers()

    with ThreadingHTTPServer((GATEWAY, 0), Handler) as server:
        spawn(server.serve_forever)
        try:
            yield f"http://{GATEWAY}:{server.server_port}/events", seen
        finally:
            server.shutdown()


def push(space: Namespace, cluster: Cluster, url: str, seen: list[str]) -> None:
    hooks, key = example("hooks"), base64.b64encode(os.urandom(32)).decode()
    hooks["spec"]["config"]["push.url"] = url
    hooks["spec"]["configFrom"]["push.authorization"] = {"name": "token", "key": "it"}
    space.apply(hooks, secret("token", {"it": "Bearer one"}))
    space.wait(QUEUES, "hooks", "NotReady", "Secret hooks does not exist")
    space.apply(secret("hooks", {"signing-secret": "hunter2"}))
    space.wait(QUEUES, "hooks", "NotReady", "push.secret is invalid")
    space.apply(secret("hooks", {"signing-secret": f"whsec_{key}\n"}))
    space.wait(QUEUES, "hooks", "NotReady", "not an allowed push target")
    expect("hooks" in cluster.topics(), "a rejected target has deleted the queue's topic")
    expect_write(cluster.client, "hooks", "ok")
    cluster.change("kafkas", CLUSTER, {"kafka": {"config": {"push.allowed.urls": url}}})
    until("the record is pushed", lambda: "Bearer one" in seen, 90)
    space.apply(secret("token", {"it": "Bearer two"}))
    until("the new token is sent", lambda: write(cluster.client, "hooks") == "ok" and "Bearer two" in seen)
    cluster.change("kafkas", CLUSTER, {"kafka": {"config": {"push.allowed.urls": f"{url}/other"}}})
    until("the status says why nothing is pushed", lambda: "blocked" in warnings(space.get(QUEUES, "hooks")), 90)
    told = space.kubectl("get", "kafkaqueues,events", "-o", "json") + space.operator_log()
    expect(key not in told and "hunter2" not in told, "a secret was disclosed")
    cluster.change(QUEUES, "hooks", {"config": None, "configFrom": None})
    expect(not [it for it in cluster.settings("hooks") if it.startswith("push.")], "the subscription is left")


def tenants(space: Namespace, cluster: Cluster) -> None:
    cluster.ottla("topic", "create", "acme.old")
    space.apply(example("acme"), secret("acme-admin", {"password": "first"}))
    space.apply(resource("KafkaQueue", "tasks", {"tenant": "acme"}, api=OTTLA))
    space.wait(TENANTS, "acme", "NotReady", "set spec.adopt")
    cluster.change(TENANTS, "acme", {"adopt": True, "config": {"max.partitions": None, "max.topics": 9}})
    listed = cluster.ottla("tenant")
    expect("max.topics=9" in listed and "max.partitions" not in listed, listed)
    space.wait(QUEUES, "tasks")
    expect({"acme.tasks", "acme.dlq.tasks"} <= set(cluster.topics()), "the queue is not inside the tenant")
    cluster.change(QUEUES, "tasks", {"config": {"queue.delay.ms": 5}})
    expect_write(cluster.login("acme/admin", "first"), "old", "ok")
    space.apply(secret("acme-admin", {"password": "second"}))
    admin = cluster.login("acme/admin", "second")
    expect_write(admin, "old", "ok")
    for is_suspended, outcome in ((True, "_AUTHENTICATION"), (False, "ok")):
        cluster.change(TENANTS, "acme", {"suspended": is_suspended})
        expect_write(admin, "old", outcome)
    space.kubectl("delete", "kafkatenant/acme")
    expect_write(admin, "old", "ok")
    space.apply(example("acme"))
    cluster.change(TENANTS, "acme", DELETE["spec"])
    space.kubectl("delete", "kafkatenant/acme", "--wait=false")
    space.wait(TENANTS, "acme", "NotReady", "KafkaQueue tasks belongs to the tenant")
    cluster.destroy(QUEUES, "tasks")
    until("the tenant is deleted", lambda: not space.get(TENANTS, "acme") and "acme.old" not in cluster.topics())
    expect_write(admin, "old", "_AUTHENTICATION")


def test_queues_and_tenants(bed: Bed, binary: Path) -> None:
    with bed.namespace("platform") as space:
        cluster = Cluster(space, binary)
        queues(space, cluster)
        tenants(space, cluster)
        with receiver() as (url, seen):
            push(space, cluster, url, seen)


def start_standby(space: Namespace, source: Cluster, standby: Cluster) -> None:
    space.apply(example("jobs"), example("acme"), secret("acme-admin", {"password": "first"}))
    space.wait(QUEUES, "jobs")
    space.wait(TENANTS, "acme")
    expect_write(source.client, "jobs", "ok")
    space.apply(
        example("dr"),
        resource("KafkaQueue", "jobs-dr", {"name": "jobs", "config": {"queue.delivery.limit": 3}}, STANDBY, OTTLA),
        resource("KafkaTenant", "acme-dr", example("acme")["spec"] | {"name": "acme"}, STANDBY, OTTLA),
        resource("KafkaQueue", "own", {"local": True}, STANDBY, OTTLA),
    )
    space.wait(LINKS, "dr")
    space.wait(QUEUES, "own")
    for plural, name in ((QUEUES, "jobs-dr"), (TENANTS, "acme-dr")):
        space.wait(plural, name, "Standby", "mirror link dr manages it")
    expect(read(standby.client, "jobs", 1) == ["x"], "the record was not mirrored")
    expect(standby.settings("jobs")["queue.delivery.limit"] == "10", "the operator has changed the link's queue")
    expect_write(standby.client, "jobs", "POLICY_VIOLATION")


def test_mirror_link(bed: Bed, binary: Path) -> None:
    with bed.namespace("link") as space:
        source, standby = Cluster(space, binary), Cluster(space, binary, STANDBY, "root")
        # A label on the Secret itself would not outlast a new password.
        shared = {"secret": {"metadata": {"labels": {"ottla.io/shared": "true"}}}}
        source.change("kafkausers", "admin", {"template": shared})
        start_standby(space, source, standby)
        keys = {"secretName": f"{CLUSTER}-cluster-operator-certs", "password": "tls.key"}
        standby.change(LINKS, "dr", {"source": {"authentication": {"passwordSecret": keys}}}, "NotReady", "not allowed")
        paused = example("dr")["spec"] | {"state": "paused", "throttleBytesPerSecond": 1234567}
        expect(standby.change(LINKS, "dr", paused)["status"]["phase"] == "Paused", "the link is not paused")
        expect("1234567" in standby.ottla("mirror", "status", "dr", "--format", "json"), "it has no throttle")
        before = space.get(LINKS, "dr")["status"]["sourceHash"]
        space.kubectl("delete", "secret/admin")
        until("the link has the new password", lambda: space.get(LINKS, "dr")["status"]["sourceHash"] != before, 90)
        source.client = client_of(space, "admin")
        standby.change(LINKS, "dr", {"state": "mirroring"})
        standby.change(LINKS, "dr", {"state": "promoted", "fence": True})
        expect_write(source.client, "jobs", "POLICY_VIOLATION")
        space.wait(QUEUES, "jobs-dr")
        space.wait(TENANTS, "acme-dr")
        expect(standby.settings("jobs")["queue.delivery.limit"] == "3", "the resource has not taken over")
        expect_write(standby.login("acme/admin", "first"), "new", "ok")
        standby.change(LINKS, "dr", {"state": "mirroring"}, "NotReady", "StateDiffers")
        standby.ottla("mirror", "delete", "dr")
        standby.change(LINKS, "dr", {"fence": None}, "NotReady", "LinkNotFound")
        expect_write(standby.client, "jobs", "ok")
        fail_over(space, source, standby)


def fail_over(space: Namespace, source: Cluster, standby: Cluster) -> None:
    expect_write(source.client, "late", "ok")
    spec = example("dr")["spec"] | {"topics": {"include": ["late"]}, "schemas": False}
    link = resource("KafkaMirrorLink", "late", spec, STANDBY, OTTLA)
    space.apply(link)
    expect(read(standby.client, "late", 1) == ["x"], "the record was not mirrored")
    standby.destroy(LINKS, "late")
    expect("late" not in standby.ottla("mirror", "list") and "late" in standby.topics(), "the wrong thing was deleted")
    space.apply(link)
    space.wait(LINKS, "late")
    space.kubectl("delete", "kafkauser/admin", f"kafka/{CLUSTER}")
    until("the source is gone", lambda: not space.nodes())
    standby.change(LINKS, "late", {"state": "failedOver"})
    expect_write(standby.client, "late", "ok")


def restart_operator(space: Namespace, logged: str) -> None:
    """Checks that the new operator misses a kind, and reconciles another."""
    space.kubectl("delete", "pod", "--selector", "app.kubernetes.io/name=ottla-operator")
    until("the operator misses the kind", lambda: logged in space.operator_log())
    space.apply(resource("KafkaTopic", "old", {}))
    space.wait("kafkatopics", "old", "NotReady", "ClusterNotFound")


def test_without_the_new_permissions(bed: Bed) -> None:
    with bed.namespace("old-rbac") as space:
        path = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{space.name}/roles/ottla-operator.{space.name}"
        rules = bed.api.get(path)["rules"]
        old = [it | {"resources": sorted(set(it["resources"]) - {QUEUES, TENANTS, LINKS})} for it in rules]
        bed.api.patch(path, {"rules": old})
        restart_operator(space, "ignoring the kind KafkaQueue")
        bed.api.patch(path, {"rules": rules})
        space.apply(example("jobs"))
        space.wait(QUEUES, "jobs", "NotReady", "ClusterNotFound")
        space.forget_requests()


def test_without_the_new_crds(bed: Bed) -> None:
    bed.require_exclusive()
    delete_crds()
    with bed.namespace("old-crds") as space:
        space.kubectl("delete", "crd", *(f"{plural}.ottla.io" for plural in (QUEUES, TENANTS, LINKS)))
        restart_operator(space, "the CRD of KafkaQueue is not installed")
        space.install({})
        space.apply(example("jobs"))
        space.wait(QUEUES, "jobs", "NotReady", "ClusterNotFound")
