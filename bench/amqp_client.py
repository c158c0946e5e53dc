"""An AMQP 0-9-1 client of raw frames, which leaves the cores to the server. It has one channel, with confirms."""

import socket
import struct

DELIVER, ACK = (60, 60), (60, 80)


def frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method(class_id: int, method_id: int, arguments: bytes, channel: int = 1) -> bytes:
    return frame(1, channel, struct.pack(">HH", class_id, method_id) + arguments)


def short(text: bytes) -> bytes:
    return bytes([len(text)]) + text


def long(data: bytes) -> bytes:
    return struct.pack(">I", len(data)) + data


def message(key: bytes, body: bytes, exchange: bytes = b"") -> bytes:
    """Publishes a persistent message. For the default exchange, the key is the name of a queue."""
    header = struct.pack(">HHQHB", 60, 0, len(body), 0x1000, 2)
    return method(60, 40, b"\0\0" + short(exchange) + short(key) + b"\0") + frame(2, 1, header) + frame(3, 1, body)


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=300)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")
        self.call(b"AMQP\0\0\x09\x01", (10, 10))
        self.call(method(10, 11, b"\0\0\0\0\x05PLAIN\0\0\0\x0c\0guest\0guest\x05en_US", 0), (10, 30))
        self.socket.sendall(method(10, 31, struct.pack(">HIH", 1, 131_072, 0), 0))
        self.call(method(10, 40, b"\x01/\0\0", 0), (10, 41))
        self.call(method(20, 10, b"\0"), (20, 11))
        self.call(method(85, 10, b"\0"), (85, 11))

    def close(self) -> None:
        self.replies.close()
        self.socket.close()

    def receive(self) -> bytes:
        length = struct.unpack(">BHI", self.replies.read(7))[2]
        return self.replies.read(length + 1)

    def expect(self, expected: tuple[int, int]) -> bytes:
        """Returns the arguments of the next method."""
        reply = self.receive()
        # A client that also consumes does not wait for its confirms.
        while expected != ACK and struct.unpack_from(">HH", reply) == ACK:
            reply = self.receive()
        if struct.unpack_from(">HH", reply) != expected:
            raise RuntimeError(f"expected the method {expected}, not {reply!r}")
        return reply[4:]

    def call(self, request: bytes, expected: tuple[int, int]) -> None:
        self.socket.sendall(request)
        self.expect(expected)

    def declare(self, queue: bytes, queue_type: bytes, *, exclusive: bool = False, auto_delete: bool = False) -> None:
        """The queue is durable unless it is exclusive."""
        flags = bytes([(0x04 if exclusive else 0x02) | (0x08 if auto_delete else 0)])
        arguments = long(short(b"x-queue-type") + b"S" + long(queue_type))
        self.call(method(50, 10, b"\0\0" + short(queue) + flags + arguments), (50, 11))

    def bind(self, queue: bytes, exchange: bytes) -> None:
        self.call(method(50, 20, b"\0\0" + short(queue) + short(exchange) + short(queue) + b"\0" + long(b"")), (50, 21))

    def delete(self, queue: bytes) -> None:
        self.call(method(50, 40, b"\0\0" + short(queue) + b"\0"), (50, 41))

    def cancel(self, queue: bytes) -> None:
        self.call(method(60, 30, short(queue) + b"\0"), (60, 31))

    def consume(self, queue: bytes, prefetch: int) -> None:
        self.call(method(60, 10, struct.pack(">IHB", 0, prefetch, 0)), (60, 11))
        self.call(method(60, 20, b"\0\0" + short(queue) + short(queue) + b"\0" + long(b"")), (60, 21))

    def confirmed(self) -> int:
        """Returns the tag of the next confirm."""
        return int.from_bytes(self.expect(ACK)[:8])

    def take(self) -> bytes:
        """Acknowledges the next delivery, and returns the first frame of its body."""
        deliver, _, body = self.expect(DELIVER), self.receive(), self.receive()
        self.socket.sendall(method(*ACK, deliver[1 + deliver[0] :][:8] + b"\0"))
        return body[:-1]
