"""A synchronous AMQP 0-9-1 client that sends what it is told to, valid or not. The codec is pika's."""

import contextlib
import dataclasses
import socket
import struct
import time
from typing import Any

from pika import frame, spec

from harness.waiting import TIMEOUT_SECONDS

HEADER = b"AMQP\x00\x00\x09\x01"
METHOD, CONTENT_HEADER, BODY, HEARTBEAT = 1, 2, 3, 8
FRAME_MAX = 131_072
CAPABILITIES = {"consumer_cancel_notify": True, "authentication_failure_close": True, "basic.nack": True}
#: What a server sends without being asked.
ASYNCHRONOUS = (spec.Basic.Deliver, spec.Basic.Return, spec.Basic.Ack, spec.Basic.Nack, spec.Basic.Cancel)
CLOSES = (spec.Channel.Close, spec.Connection.Close)


class Refused(Exception):
    """The server closed the channel or the connection."""

    def __init__(self, close: Any) -> None:
        super().__init__(f"{close.NAME} {close.reply_code} {close.reply_text}")
        self.code: int = close.reply_code


@dataclasses.dataclass
class Event:
    """A method from the server, with its content."""

    channel: int
    method: Any
    properties: Any = None
    body: bytes = b""


def raw_frame(kind: int, channel: int, payload: bytes) -> bytes:
    return struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce"


def method_frame(channel: int, method: Any) -> bytes:
    return bytes(frame.Method(channel, method).marshal())


def content_frames(channel: int, body: bytes, **properties: Any) -> bytes:
    header = frame.Header(channel, len(body), spec.BasicProperties(**properties)).marshal()
    size = FRAME_MAX - 8
    return b"".join([header, *(raw_frame(BODY, channel, body[at : at + size]) for at in range(0, len(body), size))])


class Wire:
    """One connection. The end of the socket is a `ConnectionError`."""

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.buffer = bytearray()
        #: Messages whose content has not arrived completely, with the size of their body.
        self.partial: dict[int, tuple[Event, int]] = {}
        #: What arrived while `call` waited for a reply.
        self.pending: list[Event] = []

    def __enter__(self) -> Wire:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()

    def open(self, *channels: int, heartbeat: int = 0) -> Wire:
        self.write(HEADER)
        self.reply(0)
        self.ask(0, spec.Connection.StartOk({"capabilities": CAPABILITIES}, "PLAIN", "\0guest\0guest"))
        self.send(0, spec.Connection.TuneOk(2047, FRAME_MAX, heartbeat))
        self.ask(0, spec.Connection.Open("/"))
        for channel in channels:
            self.ask(channel, spec.Channel.Open())
        return self

    def write(self, data: bytes) -> None:
        self.socket.settimeout(TIMEOUT_SECONDS)
        self.socket.sendall(data)

    def send(self, channel: int, method: Any) -> None:
        self.write(method_frame(channel, method))

    def publish(self, channel: int, exchange: str, key: str, body: bytes, **properties: Any) -> None:
        method = spec.Basic.Publish(0, exchange, key)
        self.write(method_frame(channel, method) + content_frames(channel, body, **properties))

    def call(self, channel: int, method: Any) -> Event:
        """Returns the reply, or the method that closes the channel or the connection."""
        self.send(channel, method)
        return self.reply(channel)

    def ask(self, channel: int, method: Any) -> Any:
        """Returns the reply, which must not be an error."""
        reply = self.call(channel, method).method
        if isinstance(reply, CLOSES):
            raise Refused(reply)
        return reply

    def reply(self, channel: int) -> Event:
        while event := self.receive(TIMEOUT_SECONDS):
            if event.channel in (0, channel) and not isinstance(event.method, ASYNCHRONOUS):
                return event
            self.pending.append(event)
        raise TimeoutError(f"no reply on channel {channel}")

    def next(self, seconds: float = TIMEOUT_SECONDS) -> Event | None:
        return self.pending.pop(0) if self.pending else self.receive(seconds)

    def receive(self, seconds: float) -> Event | None:
        deadline = time.monotonic() + seconds
        while found := self.read_frame(deadline):
            if event := self.assemble(*found):
                if isinstance(event.method, CLOSES):
                    answer = spec.Channel.CloseOk() if event.channel else spec.Connection.CloseOk()
                    with contextlib.suppress(ConnectionError):
                        self.send(event.channel, answer)
                return event
        return None

    def read_frame(self, deadline: float) -> tuple[int, int, bytes] | None:
        while len(self.buffer) < (end := 8 + int.from_bytes(self.buffer[3:7], "big")):
            self.socket.settimeout(max(deadline - time.monotonic(), 0))
            try:
                piece = self.socket.recv(1 << 18)
            except (TimeoutError, BlockingIOError):
                return None
            if not piece:
                raise ConnectionResetError("the server closed the socket")
            self.buffer += piece
        kind, channel = struct.unpack_from(">BH", self.buffer)
        assert self.buffer[end - 1] == 0xCE and end <= FRAME_MAX, f"a malformed frame: {self.buffer[:40]!r}"
        payload = bytes(self.buffer[7 : end - 1])
        del self.buffer[:end]
        return kind, channel, payload

    def assemble(self, kind: int, channel: int, payload: bytes) -> Event | None:
        if kind == HEARTBEAT:
            return None
        if kind == METHOD:
            assert channel not in self.partial, "a method interrupts a message's content"
            index = int.from_bytes(payload[:4], "big")
            event = Event(channel, spec.methods[index]().decode(payload, 4))
            if not spec.has_content(index):
                return event
            self.partial[channel] = event, 0
            return None
        event, size = self.partial.pop(channel)
        if kind == CONTENT_HEADER:
            event.properties, size = spec.BasicProperties().decode(payload[12:]), int.from_bytes(payload[4:12], "big")
        else:
            event.body += payload
        if len(event.body) < size:
            self.partial[channel] = event, size
            return None
        return event
