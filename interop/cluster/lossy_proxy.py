"""A proxy in front of a broker. It loses a response by closing the connection in its place."""

import contextlib
import socket
import struct
import threading
from collections.abc import Callable, Iterator

from harness.hosts import RUNNER

#: The API key and client ID of each request in flight, by its correlation ID.
Requests = dict[int, tuple[int, str]]


def frames(link: socket.socket) -> Iterator[bytes]:
    """Yields whole frames with their length prefix."""
    with link.makefile("rb") as stream:
        while len(prefix := stream.read(4)) == 4:
            size = int.from_bytes(prefix)
            if len(body := stream.read(size)) == size:
                yield prefix + body


class LossyProxy:
    """`loses` decides by the API key and the client ID, once the broker has responded."""

    def __init__(self, stack: contextlib.ExitStack, broker: tuple[str, int], loses: Callable[[int, str], bool]) -> None:
        self.broker, self.loses = broker, loses
        self.listener = stack.enter_context(socket.create_server((RUNNER, 0)))
        stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.address = f"{RUNNER}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        requests: Requests = {}
        with contextlib.suppress(OSError), client, socket.create_connection(self.broker) as broker:
            for link in (client, broker):
                link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.respond, args=(broker, client, requests), daemon=True).start()
            try:
                for frame in frames(client):
                    api, _, correlation_id, length = struct.unpack_from(">hhih", frame, 4)
                    requests[correlation_id] = (api, frame[14 : 14 + length].decode())
                    broker.sendall(frame)
            finally:
                broker.shutdown(socket.SHUT_RDWR)

    def respond(self, broker: socket.socket, client: socket.socket, requests: Requests) -> None:
        with contextlib.suppress(OSError):
            for frame in frames(broker):
                if self.loses(*requests.pop(int.from_bytes(frame[4:8]))):
                    break
                client.sendall(frame)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
