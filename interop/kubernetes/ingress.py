"""An ingress controller that passes TLS through by its server name, for Ingresses that ask ingress-nginx to."""

import contextlib
import socket
import ssl

from control_plane import NODES
from kube_api import Api, Informer, Object, spawn

ADDRESS = NODES["node-0"]
INGRESSES = "/apis/networking.k8s.io/v1"


def server_name(hello: bytes) -> str | None:
    names: list[str | None] = [None]
    context, incoming = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.MemoryBIO()
    context.sni_callback = lambda _socket, name, _context: names.append(name)
    incoming.write(hello)
    with contextlib.suppress(ssl.SSLError):
        context.wrap_bio(incoming, ssl.MemoryBIO(), server_side=True).do_handshake()
    return names[-1]


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


class Controller:
    def __init__(self, api: Api, services: Informer) -> None:
        self.api, self.services = api, services
        self.ingresses = Informer(api, f"{INGRESSES}/ingresses", self.changed).start()
        spawn(self.accept, socket.create_server((ADDRESS, 443)))

    def changed(self, ingress: Object, is_deleted: bool) -> None:
        if not is_deleted and not ingress["status"]["loadBalancer"]:
            metadata, status = ingress["metadata"], {"loadBalancer": {"ingress": [{"ip": ADDRESS}]}}
            path = f"{INGRESSES}/namespaces/{metadata['namespace']}/ingresses/{metadata['name']}/status"
            self.api.patch(path, {"status": status})

    def backend(self, host: str | None) -> tuple[str, int] | None:
        for ingress in self.ingresses.all():
            if ingress["metadata"].get("annotations", {}).get("nginx.ingress.kubernetes.io/ssl-passthrough") != "true":
                continue
            for rule in ingress["spec"].get("rules", []):
                target = rule["http"]["paths"][0]["backend"]["service"]
                service = self.services.items.get((ingress["metadata"]["namespace"], target["name"]))
                if service and rule.get("host") == host:
                    named = {port.get("name"): port["port"] for port in service["spec"]["ports"]}
                    return service["spec"]["clusterIP"], target["port"].get("number") or named[target["port"]["name"]]
        return None

    def accept(self, server: socket.socket) -> None:
        while True:
            spawn(self.serve, server.accept()[0])

    def serve(self, client: socket.socket) -> None:
        with client, contextlib.suppress(OSError):
            header = client.recv(5, socket.MSG_WAITALL)
            hello = header + client.recv(int.from_bytes(header[3:]), socket.MSG_WAITALL)
            if backend := self.backend(server_name(hello)):
                with socket.create_connection(backend) as upstream:
                    upstream.sendall(hello)
                    spawn(copy, upstream, client)
                    copy(client, upstream)
