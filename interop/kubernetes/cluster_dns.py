"""The cluster's DNS: A records for Services and for the endpoints of headless Services. Nothing is forwarded."""

import socket
import struct
from collections.abc import Callable

from kube_api import GATEWAY, Informer, spawn

NAME_ERROR = 3


def resolve(name: str, services: Informer, slices: Informer) -> list[str]:
    labels = name.split(".")
    if labels[-3:] != ["svc", "cluster", "local"] or len(labels) not in (5, 6):
        return []
    *host, service_name, namespace = labels[:-3]
    service = services.items.get((namespace, service_name))
    if not service:
        return []
    if not host and service["spec"].get("clusterIP", "None") != "None":
        return [service["spec"]["clusterIP"]]
    return [
        address
        for item in slices.all()
        if item["metadata"]["namespace"] == namespace
        and item["metadata"].get("labels", {}).get("kubernetes.io/service-name") == service_name
        for endpoint in item.get("endpoints") or []
        if endpoint["conditions"].get("ready") and host in ([], [endpoint.get("hostname")])
        for address in endpoint["addresses"]
    ]


def answer(query: bytes, lookup: Callable[[str], list[str]]) -> bytes:
    at, labels = 12, []
    while query[at]:
        labels.append(query[at + 1 : at + 1 + query[at]].decode().lower())
        at += 1 + query[at]
    addresses = lookup(".".join(labels))
    records = addresses if query[at + 1 : at + 3] == b"\0\1" else []
    header = query[:2] + struct.pack(">5H", 0x8580 | (0 if addresses else NAME_ERROR), 1, len(records), 0, 0)
    record = struct.pack(">3HIH", 0xC00C, 1, 1, 5, 4)
    return header + query[12 : at + 5] + b"".join(record + socket.inet_aton(address) for address in records)


def start(lookup: Callable[[str], list[str]]) -> None:
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((GATEWAY, 53))

    def serve() -> None:
        while True:
            query, client = server.recvfrom(2048)
            try:
                server.sendto(answer(query, lookup), client)
            except (IndexError, UnicodeError, OSError) as error:
                print(f"DNS query from {client}: {error!r}", flush=True)

    spawn(serve)
