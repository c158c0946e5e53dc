"""A proxy for PostgreSQL that drops startup parameters without an error, as those of Neon and Supabase do."""

import contextlib
import socket
import struct
import threading
from collections.abc import Collection

from harness.servers import LOOPBACK

SSL_REQUEST = struct.pack(">i", 80877103)
#: What `set_startup_params` of Neon's proxy forwards.
NEON = (b"user", b"database", b"options", b"application_name", b"replication")
SUPAVISOR = (b"user", b"database")


class StartupProxy:
    def __init__(self, server_port: int, forwarded: Collection[bytes]) -> None:
        self.server_port, self.forwarded = server_port, forwarded
        #: Everything that clients have sent after their startup message.
        self.requests = bytearray()
        self.listener = socket.create_server((LOOPBACK, 0))
        threading.Thread(target=self.accept, daemon=True).start()

    def url(self, database: str) -> str:
        return f"postgres://postgres@{LOOPBACK}:{self.listener.getsockname()[1]}/{database}"

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        with contextlib.suppress(OSError), client:
            while (startup := read_startup(client)) == SSL_REQUEST:
                client.sendall(b"N")
            if not startup:
                return
            words = startup[4:].split(b"\0")
            pairs = zip(words[::2], words[1::2], strict=False)
            kept = b"".join(b"%b\0%b\0" % (name, value) for name, value in pairs if name in self.forwarded)
            with socket.create_connection((LOOPBACK, self.server_port)) as server:
                server.sendall(struct.pack(">i", len(kept) + 9) + startup[:4] + kept + b"\0")
                threading.Thread(target=relay, args=(server, client, bytearray()), daemon=True).start()
                relay(client, server, self.requests)


def read_startup(client: socket.socket) -> bytes:
    length = int.from_bytes(client.recv(4, socket.MSG_WAITALL))
    return client.recv(length - 4, socket.MSG_WAITALL) if length > 4 else b""


def relay(source: socket.socket, target: socket.socket, seen: bytearray) -> None:
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            seen += data
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
