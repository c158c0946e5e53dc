"""Stands in for three nodes and what a cloud adds to them: kubelets, networking, volumes and load balancers."""

import shutil
import subprocess
import threading
from pathlib import Path

import cluster_dns
import ingress
import kubelet_server
import network_policy
from control_plane import NODES, STATE
from kube_api import Api, Informer, Object, core_path
from pod_worker import PodWorker
from volumes import Sources

PROVISIONER = "testbed.example/directory"
ZONE = "topology.kubernetes.io/zone"


def register(api: Api) -> None:
    capacity = {"cpu": "64", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "110"}
    for name, address in NODES.items():
        labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ZONE: name.replace("node", "zone")}
        status = {
            "capacity": capacity,
            "allocatable": capacity,
            "conditions": [{"type": "Ready", "status": "True"}],
            "addresses": [{"type": "InternalIP", "address": address}, {"type": "Hostname", "address": name}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": kubelet_server.PORT}},
        }
        if api.call("POST", "/api/v1/nodes", {"metadata": {"name": name, "labels": labels}, "status": status}):
            api.patch(f"/api/v1/nodes/{name}", {"spec": {"taints": None}})
    for name, is_default in (("standard", True), ("fixed-size", False)):
        annotations = {"storageclass.kubernetes.io/is-default-class": str(is_default).lower()}
        api.call(
            "POST",
            "/apis/storage.k8s.io/v1/storageclasses",
            {
                "metadata": {"name": name, "annotations": annotations},
                "provisioner": PROVISIONER,
                "volumeBindingMode": "WaitForFirstConsumer",
                "allowVolumeExpansion": is_default,
            },
        )


class Cloud:
    """Provisions, expands and deletes volumes, which are tied to a node, and gives load balancers addresses."""

    def __init__(self, api: Api) -> None:
        self.api = api

    def claim_changed(self, claim: Object, is_deleted: bool) -> None:
        metadata, spec = claim["metadata"], claim["spec"]
        annotations, size = metadata.get("annotations", {}), spec["resources"]["requests"]
        node = annotations.get("volume.kubernetes.io/selected-node")
        if is_deleted or not node or annotations.get("volume.kubernetes.io/storage-provisioner") != PROVISIONER:
            return
        name = f"pvc-{metadata['uid']}"
        if not spec.get("volumeName"):
            (STATE / "volumes" / name).mkdir(mode=0o755, exist_ok=True)
            on_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
            self.api.call(
                "POST",
                "/api/v1/persistentvolumes",
                {
                    "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER}},
                    "spec": {
                        "capacity": size,
                        "accessModes": spec["accessModes"],
                        "storageClassName": spec["storageClassName"],
                        "persistentVolumeReclaimPolicy": "Delete",
                        "local": {"path": str(STATE / "volumes" / name)},
                        "nodeAffinity": {"required": {"nodeSelectorTerms": [on_node]}},
                        "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
                    },
                },
            )
        elif claim["status"].get("phase") == "Bound" and claim["status"].get("capacity") != size:
            self.api.patch(f"/api/v1/persistentvolumes/{name}", {"spec": {"capacity": size}})
            self.api.patch(core_path("persistentvolumeclaims", claim) + "/status", {"status": {"capacity": size}})

    def volume_changed(self, volume: Object, is_deleted: bool) -> None:
        name = volume["metadata"]["name"]
        is_released = volume["status"].get("phase") == "Released"
        if is_deleted:
            shutil.rmtree(STATE / "volumes" / name, ignore_errors=True)
        elif is_released and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            self.api.call("DELETE", f"/api/v1/persistentvolumes/{name}")

    def service_changed(self, service: Object, is_deleted: bool) -> None:
        if not is_deleted and service["spec"]["type"] == "LoadBalancer" and not service["status"]["loadBalancer"]:
            balancer = [{"ip": service["spec"]["clusterIP"].replace("10.96.", "10.245.", 1)}]
            self.api.patch(
                core_path("services", service) + "/status", {"status": {"loadBalancer": {"ingress": balancer}}}
            )


class Kubelet:
    """Gives each pod that is bound to a node a worker."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self.workers: dict[str, PodWorker] = {}
        self.sources = Sources(api, self.source_changed)
        self.policies = network_policy.Enforcer(
            api, lambda: [(it.pod, it.sandbox.address) for it in list(self.workers.values())]
        )

    def source_changed(self, source: Object, _is_deleted: bool) -> None:
        for worker in list(self.workers.values()):
            if worker.pod["metadata"]["namespace"] == source["metadata"]["namespace"]:
                worker.source_changed()

    def pod_changed(self, pod: Object, is_deleted: bool) -> None:
        uid = pod["metadata"]["uid"]
        if uid in self.workers:
            (self.workers.pop(uid) if is_deleted else self.workers[uid]).update(pod, is_deleted)
        elif not is_deleted and pod["spec"].get("nodeName") in NODES:
            self.workers[uid] = PodWorker(self.api, self.sources, pod)
        self.policies.changed(pod, is_deleted)

    def find(self, namespace: str, name: str) -> PodWorker | None:
        return next((worker for worker in list(self.workers.values()) if worker.key == (namespace, name)), None)


def remove_leftovers() -> None:
    """Removes the sandboxes of an earlier run, whose containers ended with it. It is a reboot of all nodes."""
    for line in reversed(Path("/proc/self/mounts").read_text().splitlines()):
        if line.split()[1].startswith(f"{STATE}/pods/"):
            subprocess.run(["umount", "--lazy", line.split()[1]], check=False)
    subprocess.run(["ip", "-all", "netns", "delete"], check=False)


def main() -> None:
    api = Api(STATE)
    remove_leftovers()
    register(api)
    cloud, kubelet = Cloud(api), Kubelet(api)
    Informer(api, "/api/v1/persistentvolumeclaims", cloud.claim_changed).start()
    Informer(api, "/api/v1/persistentvolumes", cloud.volume_changed).start()
    services = Informer(api, "/api/v1/services", cloud.service_changed).start()
    slices = Informer(api, "/apis/discovery.k8s.io/v1/endpointslices").start()
    routes = ingress.Controller(api, services)
    cluster_dns.start(
        lambda name: [ingress.ADDRESS] if routes.backend(name) else cluster_dns.resolve(name, services, slices)
    )
    kubelet_server.start(kubelet.find)
    Informer(api, "/api/v1/pods", kubelet.pod_changed).start()
    threading.Event().wait()


if __name__ == "__main__":
    main()
