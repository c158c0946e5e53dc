"""What scenarios are written with: a namespace with an operator of its own, installed by the chart.

Scenarios run inside the test bed's network, so clients resolve `NAME.NAMESPACE.svc`, and pods reach a server that
listens on `kube_api.GATEWAY`.
"""

import base64
import contextlib
import itertools
import json
import os
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from kube_api import Api, ApiError, Object

from harness.nodes import ROOT
from harness.servers import output
from harness.waiting import Failure, expect, until

CHART = ROOT / "deploy/helm/ottla"
STRIMZI = "kafka.strimzi.io/v1"
CLUSTER = "my-cluster"
PLAIN = {"name": "plain", "port": 9092, "type": "internal", "tls": False}
TLS = {"name": "tls", "port": 9093, "type": "internal", "tls": True}
PLATFORM = ("kafkamirrorlinks", "kafkaqueues", "kafkatenants")
FINALIZED = ("kafkatopics", "kafkausers", "kafkaconnectors", "kafkabindings", "kafkarebalances", "kafkas", *PLATFORM)
CLUSTER_WIDE = {
    "rbac.authorization": ("clusterroles", "clusterrolebindings"),
    "admissionregistration": ("validatingadmissionpolicies", "validatingadmissionpolicybindings"),
}


def delete_crds() -> None:
    output("kubectl", "delete", "crd", "--all", "--timeout=120s")


def condition(item: Object, kind: str) -> Object:
    """Returns a condition, or an empty one unless the status is about the current generation."""
    status = item.get("status", {})
    if status.get("observedGeneration") != item.get("metadata", {}).get("generation"):
        return {}
    return next((found for found in status.get("conditions", []) if found["type"] == kind), {})


def resource(kind: str, name: str, spec: Object, cluster: str | None = CLUSTER, api: str = STRIMZI) -> Object:
    labels = {"strimzi.io/cluster": cluster} if cluster else {}
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name, "labels": labels}, "spec": spec}


def pool(name: str, replicas: int, roles: str = "controller broker", cluster: str = CLUSTER) -> Object:
    storage = {"type": "persistent-claim", "size": "1Gi"}
    return resource("KafkaNodePool", name, {"replicas": replicas, "roles": roles.split(), "storage": storage}, cluster)


def kafka(name: str = CLUSTER, **fields: object) -> Object:
    """A Kafka with a plain and a TLS listener. `fields` go into `spec.kafka`."""
    entity_operator: Object = {"topicOperator": {}, "userOperator": {}}
    spec = {"kafka": {"listeners": [PLAIN, TLS], **fields}, "entityOperator": entity_operator}
    return resource("Kafka", name, spec, None)


@dataclass
class Bed:
    state: Path
    api: Api
    #: The tag of both images. The broker's image also has the tag `TAG-next`, for upgrades.
    tag: str
    #: Whether others use this cluster too.
    is_shared: bool
    keeps_failed: bool

    def require_exclusive(self) -> None:
        if self.is_shared:
            pytest.skip("it affects the whole cluster, so it does not run with --bed")

    @contextlib.contextmanager
    def namespace(self, purpose: str, values: Object | None = None, operator: bool = True) -> Iterator[Namespace]:
        """A namespace under the restricted Pod Security Standard. Its operator must not panic or be denied anything."""
        space = Namespace(self, f"{purpose}-{secrets.token_hex(2)}")
        labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
        self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": space.name, "labels": labels}})
        is_kept = False
        try:
            if operator:
                space.install(values or {})
            yield space
            if operator:
                space.check_operator()
        except Exception:
            space.describe()
            is_kept = self.keeps_failed
            raise
        finally:
            if not is_kept:
                space.remove()


class Namespace:
    def __init__(self, bed: Bed, name: str) -> None:
        self.bed, self.name, self.api = bed, name, bed.api
        self.account = f"system:serviceaccount:{name}:ottla-operator"
        self.is_installed = False
        self.forget_requests()

    def forget_requests(self) -> None:
        self.audit_start = (self.bed.state / "logs/audit.jsonl").stat().st_size

    def kubectl(self, *words: object, stdin: str = "") -> str:
        return output("kubectl", "--namespace", self.name, *words, stdin=stdin)

    def install(self, values: Object) -> None:
        """Installs or upgrades the release `ottla`, and waits for its operator. Earlier values stay."""
        images = {"image": {"tag": self.bed.tag}, "operator": {"image": {"tag": self.bed.tag}}}
        defaults = self.bed.state / f"values-{self.bed.tag}.json"
        defaults.write_text(json.dumps(images))
        options = ["--reuse-values"] if self.is_installed else ["--install", "--values", str(defaults)]
        # As in the guide: a new CRD has to be served before its first resource is created.
        options += ["--wait"] if "cluster" in values and not self.is_installed else []
        output("helm", "upgrade", "ottla", CHART, "-n", self.name, *options, "--values", "-", stdin=json.dumps(values))
        self.is_installed = True
        self.kubectl("rollout", "status", "deployment/ottla-operator", "--timeout=60s")

    def apply(self, *items: Object) -> None:
        self.kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

    def path(self, plural: str, name: str = "") -> str:
        if plural in ("kafkabackups", "kafkabindingpolicies", "kafkabindings", "kafkarestores", *PLATFORM):
            group = "apis/ottla.io/v1"
        elif plural.startswith("kafka"):
            group = f"apis/{STRIMZI}"
        else:
            group = "api/v1"
        return f"/{group}/namespaces/{self.name}/{plural}/{name}".rstrip("/")

    def get(self, plural: str, name: str) -> Object:
        """Returns a custom or core resource, or an empty object. For other groups use `kubectl`."""
        return self.api.get(self.path(plural, name))

    def all(self, plural: str, selector: str = "") -> list[Object]:
        items: list[Object] = self.api.get(f"{self.path(plural)}?labelSelector={selector}").get("items", [])
        return items

    def patch(self, plural: str, name: str, patch: Object) -> None:
        expect(self.api.patch(self.path(plural, name), patch), f"{plural}/{name} does not exist")

    def secret(self, name: str) -> dict[str, bytes]:
        return {key: base64.b64decode(value) for key, value in self.get("secrets", name).get("data", {}).items()}

    def wait(self, plural: str, name: str, kind: str = "Ready", text: str = "", seconds: float = 120) -> Object:
        """Waits until a condition is true and has `text` in its reason or message, and returns the resource."""

        def probe() -> Object | None:
            found = condition(item := self.get(plural, name), kind)
            has_text = text in f"{found.get('reason')} {found.get('message')}"
            return item if found.get("status") == "True" and has_text else None

        return until(f"{plural}/{name} is {kind} {text}", probe, seconds)

    def start_cluster(self, replicas: int = 1, **fields: object) -> None:
        self.apply(pool("nodes", replicas), kafka(CLUSTER, **fields))
        self.wait("kafkas", CLUSTER)

    def bootstrap(self, port: int = 9092, cluster: str = CLUSTER) -> str:
        return f"{cluster}-kafka-bootstrap.{self.name}.svc:{port}"

    def nodes(self, cluster: str = CLUSTER) -> dict[str, Object]:
        return {pod["metadata"]["name"]: pod for pod in self.all("pods", f"strimzi.io/name={cluster}-kafka")}

    def operator_pods(self) -> list[Object]:
        return self.all("pods", "app.kubernetes.io/name=ottla-operator")

    def ask_node(self, action: str, pod: Object) -> bytes:
        """Asks the stand-in kubelet to `kill` a pod's container, or for its `memory`."""
        container = f"{self.name}/{pod['metadata']['name']}/{pod['spec']['containers'][0]['name']}"
        return self.api.raw("GET", f"/api/v1/nodes/{pod['spec']['nodeName']}/proxy/{action}/{container}")

    def evict(self, name: str, is_dry_run: bool = False) -> bool:
        """Returns whether the disruption budget has allowed it."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        try:
            self.api.raw("POST", f"{self.path('pods', name)}/eviction{'?dryRun=All' * is_dry_run}", eviction)
        except ApiError as error:
            expect(error.status == 429, str(error))
            return False
        return True

    def ottla(self, pod: str, *words: object) -> str:
        """Runs a command of `ottla` in a node's pod, as a super user."""
        return self.kubectl("exec", pod, "--", "ottla", *words, "--config=/mnt/shared/config/admin.properties")

    def run_pod(self, name: str, *words: str, **labels: str) -> str:
        """Runs a command in a pod of the broker's image, and returns its output."""
        security = {
            "runAsNonRoot": True,
            "allowPrivilegeEscalation": False,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        }
        container = {"name": name, "image": f"ottla:{self.bed.tag}", "command": words, "securityContext": security}
        spec = {"restartPolicy": "Never", "containers": [container]}
        self.api.raw("POST", self.path("pods"), {"metadata": {"name": name, "labels": labels}, "spec": spec})
        until(f"the pod {name} ends", lambda: self.get("pods", name)["status"]["phase"] in ("Succeeded", "Failed"))
        return self.kubectl("logs", name)

    def requests(self) -> list[Object]:
        """Returns the API server's audit events about this namespace's operator."""
        with (self.bed.state / "logs/audit.jsonl").open("rb") as log:
            log.seek(self.audit_start)
            marker = f'"username":"{self.account}"'.encode()
            return [json.loads(line) for line in log if marker in line and line.endswith(b"\n")]

    def operator_log(self) -> str:
        files = sorted((self.bed.state / "logs/pods").glob(f"{self.name}_ottla-operator-*"), key=os.path.getmtime)
        return "".join(file.read_text(errors="replace") for file in files)

    def check_operator(self) -> None:
        denied = {it["responseStatus"].get("message") for it in self.requests() if it["responseStatus"]["code"] == 403}
        # Admission plugins answer with the same status as RBAC.
        denied = {it for it in denied if "is being terminated" not in it and "must support resize" not in it}
        expect(not denied, f"requests of the operator were denied: {denied}")
        expect("panicked" not in self.operator_log(), "the operator panicked")

    def describe(self) -> None:
        print(f"--- namespace {self.name}; logs are in {self.bed.state}/logs/pods")
        with contextlib.suppress(Failure):
            print(self.kubectl("get", "ottla,pods", "-o", "wide")[:6000])
        print("\n".join(line[:400] for line in self.operator_log().splitlines()[-15:]), flush=True)

    def remove(self) -> None:
        """Deletes the namespace. Its operator stops with it, so finalizers are removed here."""
        self.api.call("DELETE", f"/api/v1/namespaces/{self.name}")
        for group, kinds in CLUSTER_WIDE.items():
            for kind, suffix in itertools.product(kinds, ("", ".nodes", ".finalizers")):
                self.api.call("DELETE", f"/apis/{group}.k8s.io/v1/{kind}/ottla-operator.{self.name}{suffix}")
        self.api.call("DELETE", f"/apis/apps/v1/namespaces/{self.name}/deployments")
        self.api.call("DELETE", self.path("pods"), {"gracePeriodSeconds": 0})
        for plural in FINALIZED:
            for item in self.all(plural):
                if item["metadata"].get("finalizers"):
                    self.api.patch(self.path(plural, item["metadata"]["name"]), {"metadata": {"finalizers": None}})
