"""A proxy that logs in as a tenant's administrator and then copies bytes, for clients that do not authenticate."""

import contextlib
import socket
import struct
import threading

from harness import nodes

TENANTS = ("acme-corp", "globex")
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
AUTHORIZER = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
}


def log_in(link: socket.socket, user: str) -> None:
    """Authenticates with SASL/PLAIN; every password is `pw`."""
    token = f"\0{user}\0pw".encode()
    handshake = struct.pack(">hhihh", 17, 1, 0, -1, 5) + b"PLAIN"
    for request in (handshake, struct.pack(">hhihi", 36, 0, 0, -1, len(token)) + token):
        link.sendall(struct.pack(">i", len(request)) + request)
        response = link.recv(int.from_bytes(link.recv(4, socket.MSG_WAITALL)), socket.MSG_WAITALL)
        if response[4:6] != bytes(2):
            raise ConnectionError(f"{user} cannot log in: {response!r}")


class Proxy:
    """Serves one tenant without a login, and notes the names of tenants in what the broker sends."""

    def __init__(self, tenant: str) -> None:
        self.tenant, self.port, self.broker_port = tenant, nodes.free_port(), nodes.free_port()
        self.leaks: set[bytes] = set()
        self.bytes = 0
        self.server = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.server.shutdown(socket.SHUT_RDWR)
        self.server.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.server.accept()
                broker = socket.create_connection(("127.0.0.1", self.broker_port))
                log_in(broker, f"{self.tenant}/admin")
                # A thread closes its source when the peer does, so the options have to be set first.
                for link in (client, broker):
                    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                for source, target in ((client, broker), (broker, client)):
                    threading.Thread(target=self.copy, args=(source, target, source is broker), daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket, is_response: bool) -> None:
        tail = b""
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if is_response:
                    seen, self.bytes = tail + data, self.bytes + len(data)
                    found = (seen.find(tenant.encode()) for tenant in TENANTS)
                    self.leaks.update(seen[at:at + 60] for at in found if at >= 0)
                    tail = seen[-16:]
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
