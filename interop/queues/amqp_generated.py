"""Generated sequences of AMQP operations, valid and invalid, recorded on RabbitMQ and replayed on Ottla.

After each operation, both servers must have sent the same replies, error codes, confirms, returns and deliveries, and
report the same depth and consumer count for each queue. The texts of errors are not compared.

AMQP leaves open which of a queue's consumers gets a message, and how the deliveries of a channel's consumers
interleave. So a queue and a channel have at most one consumer. A sequence ends early where RabbitMQ's own replay
differs from its recording.
"""

import collections
import copy
import dataclasses
import datetime
import decimal
import itertools
import random
import re
import time
import zlib
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from amqp_servers import Server
from amqp_wire import CLOSES, Event, Wire, content_frames, method_frame
from pika import spec

STEPS = 80
#: A slot is a channel of one of two connections. The first channel of each is in confirm mode.
SLOTS = [(0, 1), (0, 2), (1, 1), (1, 2)]
OBSERVER = 9
KEYS = ["a", "b", "a.b", "a.b.c", "a.", ""]
PATTERNS = [*KEYS, "#", "*", "a.*", "a.#", "#.c", "*.b.#", "a*"]
#: How long a replay waits for what the recording has, and how long a recording waits for more.
REPLAY_SECONDS, QUIET_SECONDS = 15, 0.005

Slot = tuple[int, int]
#: By stream, what arrived. Order counts only within a stream.
Observation = dict[str, list[str]]


@dataclasses.dataclass
class Operation:
    slot: Slot
    method: Any
    properties: dict[str, Any] = dataclasses.field(default_factory=dict)
    body: bytes = b""

    def __str__(self) -> str:
        content = f" {self.properties} {self.body[:12]!r}" if isinstance(self.method, spec.Basic.Publish) else ""
        return f"{label(self.slot)} {described(self.method)}{content}"


Trace = list[tuple[Operation, Observation]]


def label(slot: Slot) -> str:
    return f"{'AB'[slot[0]]}{slot[1]}"


def described(method: Any, without: Iterable[str] = ()) -> str:
    fields = (f"{name}={value!r}" for name, value in vars(method).items() if value and name not in without)
    return f"{method.NAME}({', '.join(field for field in fields if field[0] != '_')})"


def canonical(value: Any) -> Any:
    """Tables are unordered, and the only times in headers are those of `x-death`."""
    if isinstance(value, dict):
        return {name: canonical(item) for name, item in sorted(value.items())}
    if isinstance(value, list):
        return [canonical(item) for item in value]
    if isinstance(value, datetime.datetime):
        return "now" if abs(value.replace(tzinfo=datetime.UTC).timestamp() - time.time()) < 3600 else str(value)
    return value


def shown(event: Event) -> str:
    # A single publish is outstanding, so `multiple` means nothing; from a server, neither does `requeue`.
    text = described(event.method, ("reply_text", "multiple", "nowait", "requeue"))
    if event.properties is None:
        return text
    properties = canonical({name: value for name, value in vars(event.properties).items() if value not in (None, {})})
    return f"{text} {properties} {event.body[:12]!r} crc {zlib.crc32(event.body):x}"


class Names:
    def __init__(self, seed: int) -> None:
        self.queues = [f"s{seed}.q", f"s{seed}_q", f"s{seed}:Größe"]
        #: Their messages expire at once, and nobody reads them.
        self.expiring = [f"s{seed}.ttl"]
        self.all_queues = [*self.queues, *self.expiring]
        self.exchanges = [f"s{seed}.x", f"s{seed}.y", f"s{seed}.q"]


class Session:
    """The connections to one server, and what they hold."""

    def __init__(self, cluster: Sequence[Server], seed: int) -> None:
        self.ports, self.names = [cluster[0].amqp_port, cluster[-1].amqp_port], Names(seed)
        self.retries_dead_letters = cluster[0].name != "RabbitMQ"
        self.wires: dict[int, Wire] = {}
        self.seen: Observation = {}
        self.unacked: dict[Slot, list[int]] = collections.defaultdict(list)
        #: The tag and the queue of a slot's consumer, and whether it acknowledges.
        self.consumers: dict[Slot, tuple[str, str, bool]] = {}
        for connection in (0, 1):
            self.connect(connection)

    def connect(self, connection: int) -> None:
        if connection in self.wires:
            self.wires[connection].socket.close()
        self.wires[connection] = Wire(self.ports[connection]).open(OBSERVER)
        for channel in (1, 2):
            self.open((connection, channel))

    def open(self, slot: Slot) -> None:
        self.unacked.pop(slot, None)
        self.consumers.pop(slot, None)
        self.wires[slot[0]].ask(slot[1], spec.Channel.Open())
        if slot[1] == 1:
            self.wires[slot[0]].ask(slot[1], spec.Confirm.Select())

    def note(self, connection: int, event: Event) -> None:
        slot, method, basic = (connection, event.channel), event.method, spec.Basic
        is_delivery = isinstance(method, (basic.Deliver, basic.ConsumeOk, basic.Cancel, basic.CancelOk))
        is_confirm = isinstance(method, (basic.Return, basic.Ack, basic.Nack))
        stream = "deliveries" if is_delivery else "confirms" if is_confirm else "replies"
        self.seen.setdefault(f"{label(slot)} {stream}", []).append(shown(event))
        if isinstance(method, basic.Deliver) and slot in self.consumers and self.consumers[slot][2]:
            self.unacked[slot].append(method.delivery_tag)
        elif isinstance(method, (basic.Cancel, basic.CancelOk)):
            if slot in self.consumers and self.consumers[slot][0] == method.consumer_tag:
                del self.consumers[slot]
        elif isinstance(method, (spec.Channel.Close, spec.Channel.CloseOk)):
            self.open(slot)
        elif isinstance(method, (spec.Connection.Close, spec.Connection.CloseOk)):
            self.connect(connection)

    def perform(self, operation: Operation) -> None:
        (connection, channel), method = operation.slot, operation.method
        wire, self.seen = self.wires[connection], {}
        channel = 0 if isinstance(method, spec.Connection.Close) else channel
        if self.retries_dead_letters and isinstance(method, spec.Queue.Declare):
            # A dead letter that RabbitMQ drops must be parked, and not arrive in a later step.
            method = copy.copy(method)
            method.arguments = (method.arguments or {}) | {"x-dead-letter-strategy": "at-most-once"}
        is_publish = isinstance(method, spec.Basic.Publish)
        content = content_frames(channel, operation.body, **operation.properties) if is_publish else b""
        wire.write(method_frame(channel, method) + content)
        if is_publish and channel == 1:
            while (event := wire.next()) and not isinstance(event.method, (spec.Basic.Ack, spec.Basic.Nack, *CLOSES)):
                self.note(connection, event)
            assert event, f"no confirm for {operation}"
            reply = event
        elif method.synchronous and not getattr(method, "nowait", False):
            reply = wire.reply(channel)
        elif not isinstance((reply := self.barrier(operation.slot)).method, CLOSES):
            return
        earlier, wire.pending = wire.pending, []
        for event in (*earlier, reply):
            self.note(connection, event)
        if isinstance(reply.method, spec.Basic.ConsumeOk):
            self.consumers[operation.slot] = method.consumer_tag, method.queue, not method.no_ack
        elif isinstance(reply.method, spec.Basic.GetOk) and not method.no_ack:
            self.unacked[operation.slot].append(reply.method.delivery_tag)

    def barrier(self, slot: Slot) -> Event:
        return self.wires[slot[0]].call(slot[1], spec.Exchange.Declare(0, "amq.direct", passive=True))

    def state(self, queue: str) -> str:
        for connection, wire in self.wires.items():
            reply = wire.call(OBSERVER, spec.Queue.Declare(0, queue, passive=True)).method
            if not isinstance(reply, CLOSES):
                return f"{reply.message_count} ready, {reply.consumer_count} consumers" + " (B)" * connection
            wire.ask(OBSERVER, spec.Channel.Open())
            if reply.reply_code != 405:
                break
        return str(reply.reply_code)

    def observe(self) -> Observation:
        states = {f"queue {queue}": [self.state(queue)] for queue in self.names.all_queues}
        for slot in list(self.consumers):
            if isinstance((reply := self.barrier(slot)).method, CLOSES):
                self.note(slot[0], reply)
        for connection in (0, 1):
            while event := self.wires[connection].next(0):
                self.note(connection, event)
        return {**{stream: list(events) for stream, events in self.seen.items()}, **states}

    def settle(self) -> Observation:
        """Returns what is there once nothing changes any more."""
        before = None
        while (now := self.observe()) != before or any(
            re.match(r"[1-9]\d* ready", now[f"queue {name}"][0]) for name in self.names.expiring
        ):
            before = now
            time.sleep(QUIET_SECONDS)
        return now

    def wait_for(self, expected: Observation) -> Observation:
        deadline, pause = time.monotonic() + REPLAY_SECONDS, QUIET_SECONDS
        while (now := self.observe()) != expected and time.monotonic() < deadline:
            if any(events != expected.get(stream, [])[: len(events)] for stream, events in self.seen.items()):
                break
            time.sleep(pause)
            pause = min(pause * 1.5, 0.5)
        return now

    def close(self) -> None:
        for wire in self.wires.values():
            with wire:
                wire.call(0, spec.Connection.Close(200, "", 0, 0))
        with Wire(self.ports[0]).open(1) as wire:
            methods = [spec.Exchange.Delete(0, name) for name in self.names.exchanges]
            for method in (*methods, *(spec.Queue.Delete(0, name) for name in self.names.all_queues)):
                while isinstance(wire.call(1, method).method, CLOSES):
                    # The owner of an exclusive queue has only just gone.
                    wire.ask(1, spec.Channel.Open())
                    time.sleep(QUIET_SECONDS)


class Generator:
    """Chooses operations, mostly ones that are valid in the state of a session."""

    def __init__(self, seed: int, session: Session) -> None:
        self.random, self.session, self.names = random.Random(seed), session, session.names
        #: The usual declaration of each name. Others mostly conflict with it.
        self.queues = {name: self.new_queue(name) for name in self.names.all_queues}
        self.exchanges = {name: self.new_exchange(name) for name in self.names.exchanges}
        self.bindings: list[Any] = []
        self.count = 0

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def pick(self, usual: list[Any], *rare: Any) -> Any:
        return self.random.choice(rare if rare and self.chance(0.05) else usual)

    def some(self, probability: float, choices: dict[str, list[Any]]) -> dict[str, Any]:
        return {name: self.pick(values) for name, values in choices.items() if self.chance(probability)}

    def queue(self) -> str:
        return str(self.pick(self.names.queues, "missing"))

    def exchange(self) -> str:
        return str(self.pick(self.names.exchanges, "missing", ""))

    def new_queue(self, name: str) -> Any:
        arguments = self.some(0.25, {"x-max-length": [1, 2], "x-max-priority": [1, 4, 9], "x-message-ttl": [900_000]})
        arguments |= self.some(0.07, {"x-max-length-bytes": [10, 30], "x-own": ["kept"], "x-expires": [900_000]})
        if any(name.startswith("x-max-length") for name in arguments):
            arguments |= self.some(0.6, {"x-overflow": ["drop-head", "reject-publish", "reject-publish-dlx"]})
        if self.chance(0.6):
            arguments["x-dead-letter-exchange"] = exchange = self.pick([*self.names.exchanges, "", ""], "missing")
            keys = KEYS if exchange else self.names.all_queues
            arguments |= self.some(0.5 if exchange else 0.9, {"x-dead-letter-routing-key": keys})
        if name in self.names.expiring:
            arguments = {key: value for key, value in arguments.items() if "dead" in key} | {"x-message-ttl": 1}
        durable, exclusive, auto_delete = self.chance(0.7), self.chance(0.15), self.chance(0.15)
        return spec.Queue.Declare(0, name, False, durable, exclusive, auto_delete, False, arguments)

    def new_exchange(self, name: str) -> Any:
        kind = self.pick(["direct", "fanout", "fanout", "topic", "topic", "headers"])
        flags = self.chance(0.7), self.chance(0.15), self.chance(0.07)
        arguments = self.some(0.2, {"alternate-exchange": self.names.exchanges})
        return spec.Exchange.Declare(0, name, kind, False, *flags, False, arguments)

    def declare_queue(self, _: Slot) -> Any:
        name = self.pick(self.names.queues)
        wrong = [{"x-message-ttl": -1}, {"x-expires": 0}, {"x-max-length": "3"}, {"x-dead-letter-routing-key": "a"}]
        invalid = [spec.Queue.Declare(0, name, arguments=self.pick(wrong)), spec.Queue.Declare(0, "amq.mine")]
        others = [self.new_queue(name), spec.Queue.Declare(0, self.queue(), passive=True), self.pick(invalid)]
        return self.pick(others) if self.chance(0.4) else self.queues[name]

    def declare_exchange(self, _: Slot) -> Any:
        name, declare = self.pick(self.names.exchanges), spec.Exchange.Declare
        invalid = [declare(0, "amq.mine", "direct"), declare(0, name, "unknown"), declare(0, "", "direct")]
        others = [self.new_exchange(name), declare(0, self.exchange(), passive=True), self.pick(invalid)]
        return self.pick(others) if self.chance(0.4) else self.exchanges[name]

    def bind(self, _: Slot) -> Any:
        source, arguments = self.exchange(), {}
        kind = self.exchanges[source].type if source in self.exchanges else "direct"
        if kind == "headers":
            arguments = self.some(0.6, {"h": [1, "1", None], "g": ["v", True], "x-h": [1]})
            arguments |= self.some(0.8, {"x-match": ["all", "any", "all", "any", "all-with-x", "any-with-x", "none"]})
        key = self.pick(PATTERNS if kind == "topic" else KEYS[:3])
        if self.chance(0.2):
            self.bindings.append(spec.Exchange.Bind(0, self.exchange(), source, key, False, arguments))
        else:
            expiring = self.names.expiring
            queue = expiring[self.count % len(expiring)] if self.chance(0.15) else self.queue()
            self.bindings.append(spec.Queue.Bind(0, queue, source, key, self.chance(0.1), arguments))
        return self.bindings[-1]

    def unbind(self, _: Slot) -> Any:
        bind = self.pick(self.bindings)
        key = self.pick([bind.routing_key], "unbound")
        if isinstance(bind, spec.Queue.Bind):
            return spec.Queue.Unbind(0, bind.queue, bind.exchange, key, bind.arguments)
        return spec.Exchange.Unbind(0, bind.destination, bind.source, key, False, bind.arguments)

    def publish(self, _: Slot) -> Any:
        if self.chance(0.4):
            return spec.Basic.Publish(0, "", self.pick(self.names.all_queues, "missing"), self.chance(0.4))
        return spec.Basic.Publish(0, self.exchange(), self.pick(KEYS[:3] + KEYS), self.chance(0.4))

    def content(self) -> tuple[dict[str, Any], bytes]:
        self.count += 1
        texts = ("content_type", "content_encoding", "correlation_id", "reply_to", "message_id", "type", "app_id")
        properties = self.some(0.05, {name: ["text", "ü", ""] for name in texts} | {"timestamp": [1_700_000_000]})
        properties |= self.some(0.5, {"delivery_mode": [1, 2], "priority": [0, 1, 3, 9, 200]})
        properties |= self.some(0.1, {"expiration": ["900000"] * 5 + ["soon", "-1"], "user_id": ["guest"] * 3 + ["x"]})
        nested = [[1, "two", [None]], {"in": {"deep": 2**40}}, decimal.Decimal("1.25"), b"\xff\x00"]
        headers = self.some(0.4, {"h": [1, 2, "1"], "g": ["v", True]}) | self.some(0.1, {"x-h": [1], "n": nested})
        headers |= self.some(0.06, {name: [[key] for key in (*KEYS[:3], *self.names.queues)] for name in ("CC", "BCC")})
        body = f"m{self.count}".encode() + bytes(self.pick([0, 0, 8], 200_000))
        return properties | ({"headers": headers} if headers else {}), self.pick([body], b"")

    def get(self, _: Slot) -> Any:
        return spec.Basic.Get(0, self.queue(), self.chance(0.25))

    def consume(self, slot: Slot) -> Any:
        if slot in self.session.consumers:
            return spec.Basic.Cancel(self.pick([self.session.consumers[slot][0]], "unknown"))
        queue = self.queue()
        # A second consumer asks to be exclusive, and so is refused.
        exclusive = any(name == queue for _, name, _ in self.session.consumers.values()) or self.chance(0.1)
        return spec.Basic.Consume(0, queue, f"c{self.count}", False, self.chance(0.2), exclusive)

    def prefetch(self, slot: Slot) -> Any:
        # Unlike in RabbitMQ, a limit would reach a running consumer.
        if slot in self.session.consumers:
            return self.get(slot)
        return spec.Basic.Qos(0, self.pick([1, 1, 2, 3, 0]))

    def acknowledge(self, slot: Slot) -> Any:
        unacked = self.session.unacked[slot]
        tag, multiple, requeue = self.pick(unacked or [99], 99), self.chance(0.25), self.chance(0.4)
        basic = spec.Basic
        method = self.pick([basic.Ack(tag, multiple), basic.Nack(tag, multiple, requeue), basic.Reject(tag, requeue)])
        unacked[:] = [it for it in unacked if it > tag or (it < tag and not getattr(method, "multiple", False))]
        return method

    def remove(self, slot: Slot) -> Any:
        queue, unused, empty = self.queue(), self.chance(0.4), self.chance(0.4)
        return self.pick(
            [
                spec.Queue.Purge(0, queue),
                spec.Queue.Purge(0, queue),
                spec.Queue.Delete(0, queue, unused, empty),
                spec.Exchange.Delete(0, self.pick([self.exchange()], "amq.direct"), unused),
                spec.Channel.Close(200, "", 0, 0),
                spec.Channel.Close(200, "", 0, 0),
                spec.Connection.Close(200, "", 0, 0),
                spec.Basic.Recover(True),
            ]
        )

    def operations(self) -> Iterator[Operation]:
        for method in (*self.exchanges.values(), *self.queues.values()):
            yield Operation(self.pick(SLOTS), method)
        for _ in range(6):
            yield Operation(self.pick(SLOTS), self.bind(SLOTS[0]))
        weights = {self.publish: 36, self.get: 12, self.consume: 7, self.prefetch: 4, self.acknowledge: 20}
        weights |= {self.bind: 4, self.unbind: 2, self.declare_queue: 5, self.declare_exchange: 4, self.remove: 5}
        for _ in range(STEPS):
            choose, slot = self.random.choices(list(weights), list(weights.values()))[0], self.pick(SLOTS)
            if choose == self.acknowledge:
                holding = [slot for slot in SLOTS if self.session.unacked[slot]]
                choose, slot = (choose, self.pick(holding, slot)) if holding else (self.get, slot)
            method = choose(slot)
            if isinstance(method, spec.Basic.Recover):
                self.session.unacked[slot].clear()
            yield Operation(slot, method, *(self.content() if isinstance(method, spec.Basic.Publish) else ({}, b"")))
        # What is left shows the dead letters that nobody has read.
        for queue, slot in itertools.product(self.names.queues, SLOTS[::2]):
            for _ in range(20):
                yield Operation(slot, spec.Basic.Get(0, queue, True))
                if "GetOk" not in self.session.seen[f"{label(slot)} replies"][0]:
                    break


Kind = tuple[type[Session], type[Generator]]
PLAIN: Kind = Session, Generator


def record(kind: Kind, cluster: Sequence[Server], seed: int) -> Trace:
    session = kind[0](cluster, seed)
    trace = []
    for operation in kind[1](seed, session).operations():
        session.perform(operation)
        trace.append((operation, session.settle()))
    session.close()
    difference = replay(kind, cluster, seed, trace)
    return trace[: difference[0]] if difference else trace


def replay(kind: Kind, cluster: Sequence[Server], seed: int, trace: Trace) -> tuple[int, Observation] | None:
    """Returns the first step with another result, and that result."""
    session = kind[0](cluster, seed)
    try:
        for step, (operation, expected) in enumerate(trace):
            session.perform(operation)
            if (found := session.wait_for(expected)) != expected:
                return step, found
        return None
    finally:
        session.close()


def report(trace: Trace, step: int, found: Observation) -> str:
    """The operations up to the step, each with the events on RabbitMQ, and then the difference."""
    lines = []
    for number, (operation, observation) in enumerate(trace[: step + 1]):
        lines.append(f"{number:3} {operation}")
        streams = (item for item in observation.items() if not item[0].startswith("queue"))
        lines += [f"      {stream[:2]} < {it}" for stream, events in streams for it in events if "Ok()" not in it]
    expected = trace[step][1]
    for stream in sorted({*expected, *found}):
        if expected.get(stream) != found.get(stream):
            lines += [f"{stream}:", f"  RabbitMQ: {expected.get(stream)}", f"  Ottla:    {found.get(stream)}"]
    return "\n".join(lines)
