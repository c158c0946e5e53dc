"""Malformed and misplaced frames: which error they get, and that the server outlives them."""

import contextlib
import random
import socket
import struct
from collections.abc import Iterator

from amqp_servers import Server
from amqp_wire import BODY, CLOSES, CONTENT_HEADER, HEADER, HEARTBEAT, METHOD, Wire
from amqp_wire import content_frames as content
from amqp_wire import method_frame as method
from amqp_wire import raw_frame as raw
from pika import spec

#: RabbitMQ closes some sockets only after three seconds.
ANSWER_SECONDS = 15
PUBLISH = method(1, spec.Basic.Publish(0, "", "malformed"))
QOS = method(1, spec.Basic.Qos())
MUTATIONS = 2000


def header(size: int, properties: bytes = b"\0\0", class_id: int = 60) -> bytes:
    return raw(CONTENT_HEADER, 1, struct.pack(">HHQ", class_id, 0, size) + properties)


def table(fields: bytes) -> bytes:
    return struct.pack(">I", len(fields)) + fields


def nested(depth: int) -> bytes:
    fields = b""
    for _ in range(depth):
        fields = b"\1kF" + table(fields)
    return table(fields)


def declare(name: bytes, arguments: bytes) -> bytes:
    return raw(METHOD, 1, struct.pack(">HHHB", 50, 10, 0, len(name)) + name + b"\x02" + arguments)


#: Each is sent on a connection whose channel 1 is open.
CASES = {
    "wrong frame end": QOS[:-1] + b"\0",
    "unknown frame type": raw(5, 1, b""),
    "frame above the maximum": PUBLISH + header(140_000) + raw(BODY, 1, bytes(140_000)),
    "frame of 4 GiB": struct.pack(">BHI", METHOD, 1, 2**32 - 1) + bytes(200_000),
    "unknown class": raw(METHOD, 1, struct.pack(">HH", 77, 10)),
    "unknown method": raw(METHOD, 1, struct.pack(">HH", 60, 99)),
    "truncated method": raw(METHOD, 1, QOS[7:-3]),
    "a server's method": method(1, spec.Basic.QosOk()),
    "unopened channel": method(5, spec.Basic.Qos()),
    "channel opened twice": method(1, spec.Channel.Open()),
    "channel above the maximum": method(3000, spec.Channel.Open()),
    "channel method on channel 0": method(0, spec.Basic.Qos()),
    "connection method on a channel": method(1, spec.Connection.Open("/")),
    "heartbeat on a channel": raw(HEARTBEAT, 1, b""),
    "header without publish": header(1),
    "body without header": PUBLISH + raw(BODY, 1, b"x"),
    "method instead of body": PUBLISH + header(1) + QOS,
    "body longer than announced": PUBLISH + header(1) + raw(BODY, 1, b"xy"),
    "body of 2^63 bytes": PUBLISH + header(2**63) + raw(BODY, 1, bytes(100)),
    "header of another class": PUBLISH + header(0, class_id=50),
    "truncated properties": PUBLISH + header(0, b"\x80\0\x09x"),
    "unknown field type": declare(b"malformed", table(b"\1k?")),
    "table longer than its frame": declare(b"malformed", b"\xff\xff\xff\xff"),
    "tables nested 10,000 deep": declare(b"malformed", nested(10_000)),
    "name that is not UTF-8": declare(b"\xff\xfe", table(b"")),
    "immediate": method(1, spec.Basic.Publish(0, "", "malformed", False, True)) + content(1, b"x"),
    "consumer tag used twice": method(1, spec.Basic.Consume(0, "malformed", "tag", nowait=True)) * 2 + QOS,
}


def answer(wire: Wire, seconds: float = ANSWER_SECONDS) -> str:
    try:
        event = wire.next(seconds)
    except ConnectionError:
        return "socket closed"
    if event is None:
        return "no answer"
    return f"{event.method.NAME} {event.method.reply_code}" if isinstance(event.method, CLOSES) else "accepted"


def facts(cluster: list[Server]) -> Iterator[str]:
    port = cluster[0].amqp_port
    with Wire(port).open(1) as wire:
        wire.ask(1, spec.Queue.Declare(0, "malformed", durable=True))
    for name, frames in CASES.items():
        with Wire(port).open(1) as wire:
            with contextlib.suppress(ConnectionError):
                wire.write(frames)
            yield f"{name}: {answer(wire)}"
    for name, greeting in {"HTTP": b"GET / HTTP/1.1\r\n\r\n", "AMQP 0-10": b"AMQP\1\1\0\x0a"}.items():
        with Wire(port) as wire:
            wire.write(greeting)
            yield f"greeting of {name}: {wire.socket.recv(8)[:4]!r}"
    with Wire(port) as wire:
        wire.write(HEADER)
        wire.reply(0)
        wire.write(method(1, spec.Channel.Open()))
        yield f"channel before login is refused: {answer(wire) not in ('accepted', 'no answer')}"
    with Wire(port) as wire:
        yield f"silence before the greeting: {answer(wire, 90)}"
    with Wire(port).open(heartbeat=1) as wire:
        yield f"missed heartbeats end the connection: {answer(wire, 60) != 'no answer'}"


def mutations(server: Server, seed: int) -> None:
    """Sends a valid conversation with a few changed bytes, many times. Each connection must come to an end."""
    arguments = {"x-max-length": 5, "x-message-ttl": 1000, "x-dead-letter-exchange": "mutated"}
    valid = b"".join(
        [
            method(1, spec.Exchange.Declare(0, "mutated", "topic")),
            method(1, spec.Queue.Declare(0, "mutated", exclusive=True, arguments=arguments)),
            method(1, spec.Queue.Bind(0, "mutated", "mutated", "#.a.*")),
            method(1, spec.Confirm.Select()),
            method(1, spec.Basic.Consume(0, "mutated", "tag")),
            method(1, spec.Basic.Publish(0, "mutated", "a.b", True)),
            content(1, b"body", expiration="100", priority=3, headers={"CC": ["a.c"], "x-death": [{"count": 1}]}),
            method(1, spec.Basic.Nack(0, True, False)),
            method(0, spec.Connection.Close(200, "", 0, 0)),
        ]
    )
    generator, before = random.Random(seed), server.memory_mib()
    for _ in range(MUTATIONS):
        mutated = bytearray(valid)
        for _ in range(generator.randint(1, 3)):
            mutated[generator.randrange(len(valid))] = generator.choice([0, 1, 0x7F, 0xFF, generator.randrange(256)])
        with Wire(server.amqp_port).open(1) as wire, contextlib.suppress(ConnectionError):
            wire.write(bytes(mutated))
            wire.socket.shutdown(socket.SHUT_WR)
            while wire.socket.recv(1 << 16):
                pass
    growth = server.memory_mib() - before
    assert growth < 100, f"memory grew by {growth:.0f} MiB"
    with Wire(server.amqp_port).open(1) as wire:
        wire.ask(1, spec.Queue.Declare(0, "after-mutations", durable=True))
        wire.publish(1, "", "after-mutations", b"alive")
        wire.ask(1, spec.Basic.Consume(0, "after-mutations"))
        assert (event := wire.next()) and event.body == b"alive", event
    print(f"  {MUTATIONS} mutated conversations; memory grew by {growth:.0f} MiB")
