"""Ottla's AMQP server under killed nodes, consumers that never acknowledge or read, poison messages and cycles."""

import collections
import contextlib
import itertools
import pathlib
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import amqp_servers
from amqp_servers import Ottla, Server
from amqp_wire import CLOSES, Event, Refused, Wire
from pika import spec

from harness.waiting import Failure, until

DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
#: Every message of the crash scenario goes to all of these queues.
QUEUES: dict[str, dict[str, Any]] = {
    "accepted": {"x-queue-type": "quorum", "x-delivery-limit": -1},
    "prioritized": {"x-max-priority": 2},
    "rejected": DEAD,
    "expired": {"x-message-ttl": 500, **DEAD},
}
PUBLISH_PAUSE_SECONDS = 0.03
#: An idle node uses far less than this share of a core.
IDLE_CPU_MAX = 0.1


def declare(wire: Wire, queue: str, arguments: dict[str, Any] | None = None) -> None:
    wire.ask(1, spec.Queue.Declare(0, queue, durable=True, arguments=arguments))


def depth(wire: Wire, queue: str) -> int:
    return int(wire.ask(1, spec.Queue.Declare(0, queue, passive=True)).message_count)


def delivery(wire: Wire) -> Event:
    event = wire.next()
    assert event and isinstance(event.method, spec.Basic.Deliver), f"expected a delivery, got {event}"
    return event


def fill(port: int, queue: str, count: int, size: int = 0) -> None:
    """Publishes numbered messages, and waits for their confirms."""
    with Wire(port).open(1) as wire:
        wire.ask(1, spec.Confirm.Select())
        for first in range(0, count, 500):
            unconfirmed = set(range(first + 1, min(first + 500, count) + 1))
            for number in sorted(unconfirmed):
                wire.publish(1, "", queue, str(number).encode().ljust(size))
            while unconfirmed:
                assert (event := wire.next()) and isinstance(event.method, spec.Basic.Ack), event
                unconfirmed -= settled(event.method, unconfirmed)


def settled(confirm: Any, unconfirmed: set[int]) -> set[int]:
    assert confirm.delivery_tag in unconfirmed, f"{confirm} is for no unconfirmed message"
    return {tag for tag in unconfirmed if tag <= confirm.delivery_tag} if confirm.multiple else {confirm.delivery_tag}


class Traffic:
    """A publisher and a consumer on each node. Each connects again to its own node after a failure."""

    def __init__(self) -> None:
        self.publishing, self.consuming = True, True
        self.lock, self.serial = threading.Lock(), itertools.count()
        self.confirmed: set[bytes] = set()
        #: By the queue that a message was first in, how often it has reached its end.
        self.arrived = {queue: collections.Counter[bytes]() for queue in QUEUES}
        #: By role and port, how many messages went through.
        self.progress = collections.Counter[tuple[str, int]]()

    def repeat(self, work: Callable[[Wire, int], None], port: int, goes_on: Callable[[], bool]) -> None:
        while goes_on():
            with contextlib.suppress(ConnectionError, Refused), Wire(port) as wire:
                work(wire.open(1), port)
            time.sleep(0.2)

    def publish(self, wire: Wire, port: int) -> None:
        wire.ask(1, spec.Confirm.Select())
        bodies: list[bytes] = []
        unconfirmed: set[int] = set()
        while self.consuming and (self.publishing or unconfirmed):
            if self.publishing and len(unconfirmed) < 20:
                bodies.append(str(next(self.serial)).encode())
                unconfirmed.add(len(bodies))
                wire.publish(1, "amq.fanout", "", bodies[-1], delivery_mode=2, priority=len(bodies) % 3)
            deadline = time.monotonic() + PUBLISH_PAUSE_SECONDS
            while event := wire.next(deadline - time.monotonic()):
                if isinstance(event.method, CLOSES):
                    raise Refused(event.method)
                unconfirmed -= (tags := settled(event.method, unconfirmed))
                if isinstance(event.method, spec.Basic.Ack):
                    with self.lock:
                        self.confirmed.update(bodies[tag - 1] for tag in tags)
                        self.progress["publisher", port] += len(tags)

    def consume(self, wire: Wire, port: int) -> None:
        wire.ask(1, spec.Basic.Qos(0, 10))
        for queue in ("accepted", "prioritized", "rejected", "dead"):
            wire.ask(1, spec.Basic.Consume(0, queue, queue))
        while self.consuming:
            if not (event := wire.next(0.5)):
                continue
            if isinstance(event.method, CLOSES):
                raise Refused(event.method)
            assert isinstance(event.method, spec.Basic.Deliver), event
            queue, tag = event.method.consumer_tag, event.method.delivery_tag
            if queue == "rejected":
                wire.send(1, spec.Basic.Reject(tag, False))
                continue
            if queue == "dead":
                (death,) = event.properties.headers["x-death"]
                assert (queue := death["queue"]) == death["reason"], death
            with self.lock:
                self.arrived[queue][event.body] += 1
                self.progress["consumer", port] += 1
            wire.send(1, spec.Basic.Ack(tag))

    def missing(self) -> dict[str, int]:
        with self.lock:
            return {queue: len(lost) for queue, got in self.arrived.items() if (lost := self.confirmed - set(got))}

    def wait_for_progress(self, alive: list[Ottla]) -> None:
        for key in itertools.product(("publisher", "consumer"), [node.amqp_port for node in alive]):
            goal = self.progress[key] + 20
            until(f"the {key[0]} on port {key[1]} goes on", lambda: self.progress[key] >= goal)  # noqa: B023


def crash(directory: pathlib.Path, rounds: int) -> None:
    """Kills each node in turn, and then all. Every confirmed message must be delivered or dead-lettered."""
    traffic = Traffic()
    with amqp_servers.ottla(directory, 3) as cluster, ThreadPoolExecutor(6) as threads:
        with Wire(cluster[0].amqp_port).open(1) as wire:
            declare(wire, "dead")
            for queue, arguments in QUEUES.items():
                declare(wire, queue, arguments)
                wire.ask(1, spec.Queue.Bind(0, queue, "amq.fanout"))
        roles = ((traffic.publish, lambda: traffic.publishing), (traffic.consume, lambda: traffic.consuming))
        clients = [threads.submit(traffic.repeat, work, node.amqp_port, on) for node in cluster for work, on in roles]
        try:
            traffic.wait_for_progress(cluster)
            for victims in [*([cluster[number % 3]] for number in range(rounds)), cluster]:
                killed = time.monotonic()
                for node in victims:
                    node.stop(kill=True)
                traffic.wait_for_progress([node for node in cluster if node not in victims])
                pause = time.monotonic() - killed
                for node in victims:
                    node.start()
                traffic.wait_for_progress(cluster)
                names = ", ".join(node.folder.name for node in victims)
                print(f"killed {names}; clients of other nodes went on within {pause:.1f} s", flush=True)
            traffic.publishing = False
            with contextlib.suppress(Failure):
                until("the publishers end", lambda: all(client.done() for client in clients[::2]))
                until("every message arrives", lambda: not traffic.missing())
            assert all(client.done() for client in clients[::2]), "a publish was neither confirmed nor refused"
            assert not traffic.missing(), f"of {len(traffic.confirmed)} confirmed, lost: {traffic.missing()}"
            with Wire(cluster[0].amqp_port).open(1) as wire:
                until("the queues are empty", lambda: not any(depth(wire, queue) for queue in (*QUEUES, "dead")))
        finally:
            traffic.publishing = traffic.consuming = False
            for client in clients:
                client.result()
    repeats = {queue: got.total() - len(got) for queue, got in traffic.arrived.items()}
    print(f"{len(traffic.confirmed)} confirmed messages arrived from each queue; duplicates: {repeats}")


def expect_idle(server: Server, what: str) -> None:
    def is_idle() -> bool:
        before = server.cpu_seconds()
        time.sleep(2)
        return server.cpu_seconds() - before < 2 * IDLE_CPU_MAX

    until(f"the node is idle with {what}", is_idle, 30)


def held_messages(server: Server) -> None:
    """A consumer that holds messages stalls nobody, and they come again when it leaves."""
    count = 25_000
    with Wire(server.amqp_port).open(1) as holder, Wire(server.amqp_port).open(1) as worker:
        declare(holder, "held")
        fill(server.amqp_port, "held", count)
        holder.ask(1, spec.Basic.Qos(0, 5))
        holder.ask(1, spec.Basic.Consume(0, "held"))
        held = [delivery(holder).body for _ in range(5)]
        worker.ask(1, spec.Basic.Consume(0, "held", no_ack=True))
        assert [int(delivery(worker).body) for _ in range(count - 5)] == list(range(6, count + 1))
        # Longer than a share group's record lock, 30 s.
        assert (event := worker.next(40)) is None, f"a held message was delivered again: {event}"
        holder.socket.close()
        again = [delivery(worker) for _ in held]
        assert [(event.body, event.method.redelivered) for event in again] == [(body, True) for body in held]


def stuck_consumers(server: Server) -> None:
    """Without a prefetch limit, one consumer never acknowledges and one never reads its socket."""
    count, size = 3000, 100_000
    with contextlib.ExitStack() as stack:
        wires = [stack.enter_context(Wire(server.amqp_port).open(1)) for _ in range(3)]
        declare(wires[0], "stuck")
        fill(server.amqp_port, "stuck", count, size)
        before = server.memory_mib()
        for wire, no_ack in zip(wires, (False, True), strict=False):
            wire.ask(1, spec.Basic.Consume(0, "stuck", no_ack=no_ack))
        expect_idle(server, "consumers that do not read")
        growth = server.memory_mib() - before
        assert growth < 150, f"memory grew by {growth:.0f} MiB for a backlog of {count * size >> 20} MiB"
        wires[2].ask(1, spec.Basic.Consume(0, "stuck"))
        received = 1
        delivery(wires[2])
        while wires[2].next(5):
            received += 1
        expect_idle(server, "a consumer that does not acknowledge")
        growth = server.memory_mib() - before
        assert growth < 200, f"memory grew by {growth:.0f} MiB for {received} unacknowledged messages"
        print(f"{received} unacknowledged messages of 100 KB; memory grew by {growth:.0f} MiB")


def poison(server: Server) -> None:
    """A classic queue redelivers without a limit, and the other messages pass."""
    with Wire(server.amqp_port).open(1) as wire:
        declare(wire, "poison")
        fill(server.amqp_port, "poison", 200)
        wire.ask(1, spec.Basic.Qos(0, 2))
        wire.ask(1, spec.Basic.Consume(0, "poison"))
        seen = collections.Counter[bytes]()
        while len(seen) < 200 or seen[b"1"] < 500:
            seen[(event := delivery(wire)).body] += 1
            tag = event.method.delivery_tag
            wire.send(1, spec.Basic.Reject(tag, True) if event.body == b"1" else spec.Basic.Ack(tag))
        assert seen.total() - seen[b"1"] == 199, "an acknowledged message came again"


def cycles(server: Server) -> None:
    """Messages that go round without a consumer's rejection are parked, also if they multiply on the way."""
    with Wire(server.amqp_port).open(1) as wire:
        wire.ask(1, spec.Exchange.Declare(0, "cycle", "fanout"))
        limits = [{"x-message-ttl": 1}, {"x-message-ttl": 0}, {"x-max-length": 0}]
        queues = [f"cycle-{number}" for number in range(len(limits))]
        for queue, limit in zip(queues, limits, strict=True):
            declare(wire, queue, {"x-dead-letter-exchange": "cycle", **limit})
            wire.ask(1, spec.Queue.Bind(0, queue, "cycle"))
        declare(wire, "cycle-witness")
        wire.ask(1, spec.Queue.Bind(0, "cycle-witness", "cycle"))
        fill(server.amqp_port, queues[0], 20)
        # A message dies once at the end of each path that visits no queue twice: 0, 01, 02, 012 and 021.
        until("every path is taken", lambda: depth(wire, "cycle-witness") >= 100)
        expect_idle(server, "dead-letter cycles")
        found = [depth(wire, queue) for queue in (*queues, "cycle-witness")]
        assert found == [0, 0, 0, 100], found


def consumer_timeout(directory: pathlib.Path) -> None:
    settings = {"amqp.consumer.timeout.ms": 2000}
    with amqp_servers.ottla(directory, 1, settings) as (node,), Wire(node.amqp_port).open(1, 2) as wire:
        declare(wire, "late")
        fill(node.amqp_port, "late", 1)
        began = time.monotonic()
        wire.ask(1, spec.Basic.Consume(0, "late"))
        delivery(wire)
        assert (event := wire.next()) and (event.method.NAME, event.method.reply_code) == ("Channel.Close", 406), event
        assert time.monotonic() - began >= 2, "the channel was closed early"
        wire.ask(2, spec.Basic.Consume(0, "late"))
        assert delivery(wire).method.redelivered


#: These hold for RabbitMQ too.
ON_ONE_NODE = (held_messages, stuck_consumers, poison, cycles)
