"""A TCP proxy in front of a receiver, which records what each host sends to it."""

import collections
import contextlib
import socket
import threading
import urllib.parse

from harness.hosts import RUNNER
from harness.load import Arrivals
from shop.site import VALUE, Site


class Relay:
    def __init__(self, site: Site, port: int) -> None:
        self.target = (RUNNER, port)
        self.listener = site.stack.enter_context(socket.create_server((RUNNER, 0)))
        site.stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.address = f"{RUNNER}:{self.listener.getsockname()[1]}"
        #: The client's address and bytes, for each connection.
        self.streams: list[tuple[str, list[bytes]]] = []
        threading.Thread(target=self.accept, daemon=True).start()

    @classmethod
    def to_endpoint(cls, site: Site, arrivals: Arrivals) -> Relay:
        """Also starts the HTTP receiver."""
        url = site.stack.enter_context(arrivals.endpoint(VALUE.findall))
        return cls(site, urllib.parse.urlsplit(url).port or 0)

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, (address, _) = self.listener.accept()
                threading.Thread(target=self.serve, args=(client, address), daemon=True).start()

    def serve(self, client: socket.socket, address: str) -> None:
        chunks: list[bytes] = []
        self.streams.append((address, chunks))
        with contextlib.suppress(OSError), client, socket.create_connection(self.target) as server:
            responses = threading.Thread(target=forward, args=(server, client, []), daemon=True)
            responses.start()
            forward(client, server, chunks)
            responses.join()

    def take(self) -> dict[str, set[str]]:
        """Returns the values that each address has sent since the last call."""
        sent: dict[str, set[str]] = collections.defaultdict(set)
        for address, chunks in list(self.streams):
            count = len(chunks)
            sent[address].update(VALUE.findall(b"".join(chunks[:count]).decode("latin-1")))
            del chunks[:count]
        return sent


def forward(source: socket.socket, target: socket.socket, chunks: list[bytes]) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while chunk := source.recv(1 << 16):
            chunks.append(chunk)
            target.sendall(chunk)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)
