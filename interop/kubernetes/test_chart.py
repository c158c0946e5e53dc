"""The chart: a first install with its logins, upgrades, uninstalling, its values and its RBAC."""

import base64
import json
import subprocess

import workload
import yaml
from applications import expect_write, write
from confluent_kafka import Consumer, TopicPartition
from kube_api import Api, ApiError, Object
from namespace import CHART, CLUSTER, PLAIN, TLS, Bed, Namespace, delete_crds, resource
from workload import client, expect_highly_available, incarnations, under_load, wait_for_nodes

from harness.servers import output
from harness.waiting import expect, succeed, until


def test_install(bed: Bed) -> None:
    bed.require_exclusive()
    delete_crds()
    cluster = {"plan": "standard", "listeners": [PLAIN, TLS], "services": {"schemaRegistry": True}}
    with bed.namespace("install", {"cluster": cluster, "watchAnyNamespace": True}) as space:
        space.wait("kafkas", CLUSTER)
        space.apply(resource("KafkaTopic", "kept", {}))
        space.wait("kafkatopics", "kept")
        # kube-proxy routes a Service to a pod some time after the pod has become ready.
        registry = f"{CLUSTER}-schema-registry.{space.name}.svc:8081/subjects"
        succeed(lambda: output("curl", "--fail", "--silent", "--show-error", "--max-time", 30, registry), 60)
        with under_load(client(space)):
            # Without the value, the cluster keeps its listeners, so the clients go on without a login.
            space.install({"cluster": {"plan": "ha", "listeners": []}})
            wait_for_nodes(space, 3)
            expect_highly_available(space)
            before = incarnations(space)
            space.check_operator()
            output("helm", "uninstall", "ottla", "-n", space.name)
            until("the operator is gone", lambda: not space.operator_pods())
            topic = space.get("kafkatopics", "kept")
            expect(topic and not topic["metadata"].get("finalizers"), f"after uninstalling, the topic is {topic}")
            space.is_installed = False
            space.forget_requests()
            space.install({"cluster": cluster | {"plan": "ha"}})
            workload.expect_quiet(space)
            space.wait("kafkas", CLUSTER)
            expect(incarnations(space) == before, "uninstalling and installing restarted nodes")
        # As `kubectl replace` with Strimzi's file would leave it.
        crd = "crd/kafkatopics.kafka.strimzi.io"
        space.kubectl("annotate", crd, "helm.sh/resource-policy-", "meta.helm.sh/release-name-")
        refusal = helm_error("upgrade", "ottla", CHART, "-n", space.name, "--reuse-values")
        expect("would delete it" in refusal, f"an upgrade over a replaced CRD said: {refusal}")
        space.kubectl("annotate", crd, "helm.sh/resource-policy=keep")
        space.install({})
        expect(space.get("kafkatopics", "kept"), "an upgrade deleted a CRD")


def test_a_new_cluster_has_logins(bed: Bed) -> None:
    with bed.namespace("logins", {"cluster": {"plan": "standard"}}) as space:
        user = f"{CLUSTER}-admin"
        space.wait("kafkausers", user)
        secret = space.secret(user)
        login = client(space, security_protocol="SASL_PLAINTEXT", sasl_mechanism="SCRAM-SHA-512", sasl_username=user,
                       sasl_password=secret["password"].decode())
        expect_write(login, "orders", "ok")
        expect(write(login | {"sasl.password": "wrong"}, "orders") == "_AUTHENTICATION", "a wrong password works")
        expect(write(client(space), "orders") != "ok", "a client without a login can write")
        expect_lag_after_a_login(space, login)
        space.install({})
        kafka = space.wait("kafkas", CLUSTER)["spec"]["kafka"]
        expect(kafka["authorization"]["superUsers"] == [user], f"after an upgrade, the spec is {kafka}")
        expect(all("authentication" in it for it in kafka["listeners"]), f"a listener is open: {kafka}")
        expect(space.secret(user) == secret, "an upgrade changed the password")


def expect_lag_after_a_login(space: Namespace, admin: Object) -> None:
    """Scrapes a node as the chart's PodMonitor says. The test bed has no Prometheus Operator."""
    rendered = render({"cluster": {"plan": "standard"}, "monitoring": {"podMonitors": True}}, space.name)
    (monitor,) = (it["spec"] for it in rendered if it["kind"] == "PodMonitor" and "basicAuth" in json.dumps(it))
    names = monitor["podMetricsEndpoints"][0]["basicAuth"]
    objects = {(it["kind"], it["metadata"]["name"]): it for it in rendered}
    user = base64.b64decode(objects["Secret", names["username"]["name"]]["data"][names["username"]["key"]]).decode()
    space.apply(objects["KafkaUser", user])
    space.wait("kafkausers", user)
    password = space.secret(names["password"]["name"])[names["password"]["key"]].decode()
    (pod,) = space.all("pods", ",".join(map("=".join, monitor["selector"]["matchLabels"].items())))
    consumer = Consumer(admin | {"group.id": "billing"})
    succeed(lambda: consumer.commit(offsets=[TopicPartition("orders", 0, 0)], asynchronous=False))
    consumer.close()

    def has_lag(*options: str) -> bool:
        page = output("curl", "--fail", "--silent", *options, f"{pod['status']['podIP']}:9404/metrics")
        return any(it.startswith("kafka_consumergroup_lag{") and "billing" in it for it in page.splitlines())

    succeed(lambda: expect(has_lag("--user", f"{user}:{password}"), "the PodMonitor gets no consumer lag"), 60)
    expect(not has_lag(), "a scrape without a login has the name of a group")
    denial = write(admin | {"sasl.username": user, "sasl.password": password}, "orders")
    expect(denial == "TOPIC_AUTHORIZATION_FAILED", f"writing as {user} gives {denial}")


def test_an_upgrade_that_cannot_see_the_cluster_keeps_its_listeners(bed: Bed) -> None:
    """As Argo CD does it: `helm template`, here without the chart's CRDs, and then an apply."""

    def synchronize(**cluster: object) -> None:
        rendered = render({"crds": {"install": False}, "cluster": {"plan": "standard", **cluster}}, space.name)
        space.apply(*(it for it in rendered if it["kind"].startswith("Kafka")))

    with bed.namespace("template") as space:
        synchronize(listeners=[PLAIN, TLS])
        space.wait("kafkas", CLUSTER)
        before = incarnations(space)
        with under_load(client(space)):
            synchronize()
            space.wait("kafkas", CLUSTER, "NotReady", "set the value cluster.listeners")
            synchronize(listeners=[PLAIN, TLS])
            space.wait("kafkas", CLUSTER)
        expect(incarnations(space) == before, "the node was restarted")


def helm_error(*words: object) -> str:
    done = subprocess.run(["helm", *map(str, words)], capture_output=True, text=True, check=False)
    return done.stderr if done.returncode else ""


def render(values: Object, namespace: str = "123") -> list[Object]:
    text = output("helm", "template", "ottla", CHART, "-n", namespace, "--values", "-", stdin=json.dumps(values))
    return [item for item in yaml.load_all(text, yaml.CSafeLoader) if item]


def test_values(bed: Bed) -> None:
    """The schema rejects mistakes, and text in values arrives unchanged."""
    output("helm", "lint", "--strict", CHART)
    for wrong in (
        "cluster.plan=huge",
        "watchNamespace=a",
        "cluster.storage.size=10",
        "image.tag=a b",
        "cluster.name=A",
    ):
        expect("schema" in helm_error("template", CHART, "--set", wrong), f"{wrong} was accepted")
    mutual_tls = {"plan": "standard", "listeners": [TLS | {"authentication": {"type": "tls"}}]}
    options = ["--set", "monitoring.podMonitors=true", "--set-json", f"cluster={json.dumps(mutual_tls)}"]
    expect("no consumer lag" in helm_error("template", CHART, *options), "PodMonitors that cannot log in were accepted")
    text = 'a": {{ fail "x" }}\n---\nkind: Injected\n# $(HOME) é'
    plain = {"cluster": {"plan": "ha"}, "monitoring": {"podMonitors": True, "rules": True}}
    rendered = render({
        "cluster": {"plan": "ha", "config": {"x": text, "bytes": 107374182400}, "storage": {"class": text}},
        "operator": {"podAnnotations": {"x": text}, "nodeSelector": {"x": text}, "priorityClassName": text},
        "monitoring": {"podMonitors": True, "rules": True, "labels": {"x": text}},
    })
    expect([it["kind"] for it in rendered] == [it["kind"] for it in render(plain)], "a value changed the objects")
    expect(json.dumps(rendered).count(json.dumps(text)) == 11, "a value did not arrive unchanged")
    by_kind = {it["kind"]: it for it in rendered}
    expect(repr(by_kind["Kafka"]["spec"]["kafka"]["config"]["bytes"]) == "107374182400", "a number was changed")
    expect(by_kind["Kafka"]["spec"]["kafka"]["config"]["balancer.enable"] is True, "the ha plan does not balance")
    for cluster in ({"plan": "standard"}, {"plan": "ha", "config": {"balancer.enable": False}}):
        expect('"balancer.enable": true' not in json.dumps(render({"cluster": cluster})), f"{cluster} balances")
    (operator,) = by_kind["Deployment"]["spec"]["template"]["spec"]["containers"]
    expect(operator["readinessProbe"]["timeoutSeconds"] > 1, "a busy operator would not be ready")
    expect(by_kind["Deployment"]["metadata"]["namespace"] == "123", "the namespace is not a string")


def test_permissions(bed: Bed) -> None:
    """Outside the namespaces that it watches, the operator may only get Nodes."""
    with bed.namespace("rbac") as space:
        for namespace, verb, group, target, is_allowed in (
            (space.name, "get", "", "secrets", True),
            ("", "get", "", "nodes", True),
            ("default", "get", "", "secrets", False),
            ("default", "list", "kafka.strimzi.io", "kafkas", False),
            ("", "patch", "", "nodes", False),
            (space.name, "delete", "kafka.strimzi.io", "kafkas", False),
            (space.name, "create", "rbac.authorization.k8s.io", "rolebindings", False),
            ("", "patch", "apiextensions.k8s.io", "customresourcedefinitions", False),
        ):
            attributes = {"namespace": namespace, "verb": verb, "group": group, "resource": target}
            review = {"spec": {"user": space.account, "resourceAttributes": attributes}}
            answer = bed.api.call("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", review)
            expect(answer["status"]["allowed"] == is_allowed, f"{attributes}: {answer['status']}")
        space.install({"watchNamespaces": ["default"]})
        with bed.namespace("unwatched", operator=False) as other:
            other.apply(resource("KafkaTopic", "foreign", {}))
            operator = Api(bed.state)
            operator.authorization["Impersonate-User"] = space.account

            def is_refused() -> bool:
                try:
                    operator.patch(other.path("kafkatopics", "foreign"), {"spec": {"partitions": 2}})
                except ApiError as error:
                    return "does not watch this namespace" in str(error)
                return False

            until("the policy confines the ClusterRole for finalizers", is_refused, 20)
