"""OpenShift's API groups are imitated by CRDs, and its router by Ingresses. OpenShift itself does not run."""

import json
from contextlib import ExitStack

from applications import OTTLA
from kube_api import Object
from namespace import CLUSTER, TLS, Bed, Namespace, kafka, pool, resource
from workload import tls_client, under_load

from harness.servers import output
from harness.waiting import expect


def define(stack: ExitStack, group: str, kind: str, plural: str) -> None:
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    spec = {"group": group, "names": {"kind": kind, "plural": plural}, "scope": "Namespaced", "versions": versions}
    definition = resource("CustomResourceDefinition", f"{plural}.{group}", spec, None, "apiextensions.k8s.io/v1")
    output("kubectl", "create", "-f", "-", stdin=json.dumps(definition))
    stack.callback(output, "kubectl", "delete", "crd", f"{plural}.{group}")


def admit(space: Namespace, route: Object) -> None:
    name, spec = route["metadata"]["name"], route["spec"]
    expect(spec["tls"] == {"termination": "passthrough"}, f"the Route is {spec}")
    host = f"{name}.example"
    rule = f"--rule={host}/*={spec['to']['name']}:{spec['port']['targetPort']}"
    space.kubectl("create", "ingress", name, rule, "--annotation=nginx.ingress.kubernetes.io/ssl-passthrough=true")
    status = {"ingress": [{"host": host, "conditions": [{"type": "Admitted", "status": "True"}]}]}
    space.kubectl("patch", "route", name, "--type=merge", "-p", json.dumps({"status": status}))


def test_openshift(bed: Bed, stack: ExitStack) -> None:
    bed.require_exclusive()
    define(stack, "security.openshift.io", "SecurityContextConstraints", "securitycontextconstraints")
    define(stack, "route.openshift.io", "Route", "routes")
    with bed.namespace("openshift") as space:
        nodes = pool("nodes", 1)
        # Nothing here assigns the fsGroup that a claim needs.
        nodes["spec"]["storage"] = {"type": "ephemeral"}
        space.apply(nodes, kafka(listeners=[TLS | {"type": "route"}]))
        space.wait("kafkas", CLUSTER, "NotReady", "WaitingForAddress Route", 30)
        for route in json.loads(space.kubectl("get", "routes", "-o", "json"))["items"]:
            admit(space, route)
        (listener,) = space.wait("kafkas", CLUSTER)["status"]["listeners"]
        with under_load(tls_client(space, bootstrap_servers=listener["bootstrapServers"])):
            backup = {"url": "file:///backups", "volumeClaim": "none", "schedule": "0 0 * * *", "suspend": True}
            space.apply(resource("KafkaBackup", "never", backup, api=OTTLA))
            space.wait("kafkabackups", "never")
        text = space.kubectl("get", "pods,cronjobs", "-o", "json")
        expect(not any(f'"{it}"' in text for it in ("runAsUser", "runAsGroup", "fsGroup")), "a pod has fixed IDs")
