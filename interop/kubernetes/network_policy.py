"""Enforces the ingress rules of NetworkPolicies between pods. As usual, traffic from the node itself is exempt."""

import subprocess
import threading
from collections.abc import Callable

from kube_api import Api, Informer, Object, spawn

#: Running pods with their addresses.
Pods = list[tuple[Object, str]]


def matches(selector: Object, item: Object) -> bool:
    labels = item.get("metadata", {}).get("labels", {})

    def holds(term: Object) -> bool:
        is_member = labels.get(term["key"]) in term["values"] if term.get("values") else term["key"] in labels
        return is_member == (term["operator"] in ("In", "Exists"))

    has_labels = selector.get("matchLabels", {}).items() <= labels.items()
    return has_labels and all(map(holds, selector.get("matchExpressions", [])))


class Enforcer:
    def __init__(self, api: Api, pods: Callable[[], Pods]) -> None:
        self.pods, self.dirty = pods, threading.Event()
        self.namespaces = Informer(api, "/api/v1/namespaces", self.changed).start()
        self.policies = Informer(api, "/apis/networking.k8s.io/v1/networkpolicies", self.changed).start()
        spawn(self.run)

    def changed(self, _item: Object, _is_deleted: bool) -> None:
        self.dirty.set()

    def sources(self, peer: Object, namespace: str, pods: Pods) -> list[str]:
        if "ipBlock" in peer:
            return [peer["ipBlock"]["cidr"]]

        def is_in_scope(name: str) -> bool:
            if "namespaceSelector" not in peer:
                return name == namespace
            return matches(peer["namespaceSelector"], self.namespaces.items.get(("", name), {}))

        selected = [(pod, address) for pod, address in pods if matches(peer.get("podSelector", {}), pod)]
        return [address for pod, address in selected if is_in_scope(pod["metadata"]["namespace"])]

    def rules(self, pods: Pods) -> list[str]:
        accepted, isolated = [], set()
        for policy in self.policies.all():
            namespace, spec = policy["metadata"]["namespace"], policy["spec"]
            for pod, address in pods if "Ingress" in spec["policyTypes"] else []:
                if pod["metadata"]["namespace"] != namespace or not matches(spec["podSelector"], pod):
                    continue
                isolated.add(address)
                declared = [port for container in pod["spec"]["containers"] for port in container.get("ports", [])]
                named = {port.get("name"): port["containerPort"] for port in declared}
                for rule in spec.get("ingress", []):
                    ports = [named.get(it["port"], it["port"]) for it in rule.get("ports", [])] or ["1-65535"]
                    peers = rule.get("from") or [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
                    accepted += [
                        f"ip saddr {source} ip daddr {address} tcp dport {port} accept"
                        for peer in peers
                        for source in self.sources(peer, namespace, pods)
                        for port in ports
                        if str(port)[0].isdigit()
                    ]
        return ["ct state established,related accept", *accepted, *(f"ip daddr {it} drop" for it in sorted(isolated))]

    def run(self) -> None:
        applied = None
        while self.dirty.wait():
            self.dirty.clear()
            if (rules := self.rules(self.pods())) != applied:
                chain = "\n".join(["type filter hook forward priority 0;", *rules])
                script = f"table ip pods\ndelete table ip pods\ntable ip pods {{\nchain rules {{\n{chain}\n}}\n}}\n"
                subprocess.run(["nft", "-f", "-"], input=script, text=True, check=False)
                applied = rules
