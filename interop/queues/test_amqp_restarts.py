"""One workload through a rolling restart of three RabbitMQ nodes, and of three Ottla nodes.

While a node restarts, a consumer on the second node holds messages, a consumer on the third takes all others, and a
publisher there waits for confirms. Each node restarts once, so each queue loses its leader at least once.
"""

import collections
import contextlib
import dataclasses
import itertools
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import amqp_servers
from amqp_faults import declare, delivery, depth, settled
from amqp_servers import Ottla, RabbitMq, Server
from amqp_wire import Event, Refused, Wire
from pika import spec

from harness.local_cluster import ottla, retry
from harness.waiting import TIMEOUT_SECONDS, Failure, until


#: Nobody consumes `backlog` until all nodes have restarted.
QUEUES = ("work", "backlog")
HELD = 5
UNCONFIRMED_MAX = 20
PAUSE_SECONDS = 0.05
#: Longer than a record lock of 30 s, so that one that is not renewed shows.
HOLD_SECONDS = 35
QUIET_SECONDS = 3


@dataclasses.dataclass
class Outcome:
    lost: int
    refused: int
    #: By the kind of message, the sequences of `redelivered` flags with which one arrived.
    flags: dict[str, set[tuple[bool, ...]]]


EXPECTED = Outcome(
    lost=0,
    refused=0,
    flags={
        "held": {(False,)},
        "flowing": {(False,)},
        "waiting": {(False,)},
        # Their consumer was connected to the node that stopped.
        "orphaned": {(False, True)},
    },
)


class History:
    """What happened to each message. A body is a kind and a number."""

    def __init__(self) -> None:
        self.serial = itertools.count()
        self.confirmed: set[bytes] = set()
        self.refused: set[bytes] = set()
        self.acknowledged: set[bytes] = set()
        self.flags: dict[bytes, list[bool]] = collections.defaultdict(list)

    def note(self, event: Event) -> Event:
        assert isinstance(event.method, spec.Basic.Deliver), event
        self.flags[event.body].append(bool(event.method.redelivered))
        return event

    def acknowledge(self, wire: Wire, event: Event) -> None:
        wire.send(1, spec.Basic.Ack(event.method.delivery_tag))
        self.acknowledged.add(event.body)

    def consume(self, wire: Wire, quiet_seconds: float) -> None:
        while event := wire.next(quiet_seconds):
            self.acknowledge(wire, self.note(event))

    def finish(self, wire: Wire, kinds: tuple[bytes, ...]) -> None:
        """Consumes the remaining messages of these kinds. Those that do not come count as lost."""

        def is_done() -> bool:
            self.consume(wire, QUIET_SECONDS)
            return not any(body.startswith(kinds) for body in self.confirmed - self.acknowledged)

        with contextlib.suppress(Failure):
            until("every confirmed message arrives", is_done)

    def outcome(self) -> Outcome:
        counts = collections.Counter((body.split()[0].decode(), tuple(flags)) for body, flags in self.flags.items())
        print(f"{len(self.confirmed)} confirmed; by kind and flags: {dict(counts)}", flush=True)
        by_kind = {kind: {flags for of, flags in counts if of == kind} for kind in EXPECTED.flags}
        return Outcome(len(self.confirmed - self.acknowledged), len(self.refused), by_kind)


class Publisher:
    def __init__(self, wire: Wire, history: History) -> None:
        self.wire, self.history = wire, history
        self.bodies: list[bytes] = []
        self.unconfirmed: set[int] = set()
        wire.ask(1, spec.Confirm.Select())

    def publish(self, queue: str, kind: str, count: int) -> None:
        for _ in range(count):
            self.bodies.append(f"{kind} {next(self.history.serial)}".encode())
            self.unconfirmed.add(len(self.bodies))
            self.wire.publish(1, "", queue, self.bodies[-1], delivery_mode=2)

    def read_confirms(self, seconds: float) -> None:
        while self.unconfirmed and (event := self.wire.next(seconds)):
            assert isinstance(event.method, spec.Basic.Ack | spec.Basic.Nack), event
            tags = settled(event.method, self.unconfirmed)
            self.unconfirmed -= tags
            result = self.history.confirmed if isinstance(event.method, spec.Basic.Ack) else self.history.refused
            result.update(self.bodies[tag - 1] for tag in tags)

    def flush(self) -> None:
        self.read_confirms(TIMEOUT_SECONDS)
        assert not self.unconfirmed, "a publish was neither confirmed nor refused"


def subscribe(wire: Wire, queue: str) -> None:
    wire.ask(1, spec.Basic.Qos(0, HELD))
    wire.ask(1, spec.Basic.Consume(0, queue, queue))


def hold(wire: Wire, publisher: Publisher, kind: str) -> list[Event]:
    """Fills a new consumer's prefetch. All earlier consumers are full."""
    subscribe(wire, "work")
    publisher.publish("work", kind, HELD)
    publisher.flush()
    return [publisher.history.note(delivery(wire)) for _ in range(HELD)]


def restart_under_load(ports: Sequence[int], restart: Callable[[], None], history: History) -> None:
    """The first port is that of the node that restarts."""
    with contextlib.ExitStack() as stack:
        doomed, holder, worker, publishing = (stack.enter_context(Wire(port)).open(1) for port in (*ports, ports[2]))
        publisher = Publisher(publishing, history)
        publisher.publish("backlog", "waiting", HELD)
        held = hold(holder, publisher, "held")
        hold(doomed, publisher, "orphaned")
        subscribe(worker, "work")
        restarting = stack.enter_context(ThreadPoolExecutor(1)).submit(restart)
        deadline = time.monotonic() + HOLD_SECONDS
        while not restarting.done() or time.monotonic() < deadline:
            if len(publisher.unconfirmed) < UNCONFIRMED_MAX:
                publisher.publish("work", "flowing", 1)
            publisher.read_confirms(0)
            history.consume(worker, PAUSE_SECONDS)
            # Reading answers the server's connection.close, for which it may wait.
            with contextlib.suppress(ConnectionError):
                doomed.next(0)
        restarting.result()
        publisher.flush()
        history.finish(worker, (b"flowing", b"orphaned"))
        for event in held:
            history.acknowledge(holder, event)
        # An acknowledgement that did not count shows when its channel closes.
        for wire in (holder, worker):
            history.consume(wire, QUIET_SECONDS)
            wire.ask(1, spec.Channel.Close(200, "", 0, 0))


def serves_queues(node: Server) -> bool:
    with Wire(node.amqp_port) as wire:
        wire.open(1)
        return all(depth(wire, queue) >= 0 for queue in QUEUES)


def roll[S: Server](cluster: Sequence[S], restart: Callable[[S], None]) -> Outcome:
    history, ports = History(), [node.amqp_port for node in cluster]
    with Wire(ports[0]).open(1) as wire:
        for queue in QUEUES:
            declare(wire, queue, {"x-queue-type": "quorum"})
    for at, node in enumerate(cluster):
        for each in cluster:
            until("the node serves the queues", partial(serves_queues, each), tolerate=(ConnectionError, Refused))
        restart_under_load(ports[at:] + ports[:at], partial(restart, node), history)
    with Wire(ports[0]).open(1) as wire:
        for queue in QUEUES:
            subscribe(wire, queue)
        history.finish(wire, (b"waiting",))
    return history.outcome()


def restart_rabbitmq(node: RabbitMq) -> None:
    node.shut_down()
    node.launch()
    until("RabbitMQ listens", node.is_ready)


def restart_ottla(node: Ottla) -> None:
    node.stop()
    node.start().wait_ready(TIMEOUT_SECONDS)
    options = ["--bootstrap-server", node.bootstrap, "--describe", "--under-replicated-partitions"]
    retry("all replicas are in sync", lambda: not ottla("kafka-topics", *options).strip())


def test_a_rolling_restart_loses_and_repeats_no_more_than_rabbitmq(directory: Path) -> None:
    with amqp_servers.rabbitmq(directory, 3) as rabbits:
        of_rabbitmq = roll(rabbits, restart_rabbitmq)
    with amqp_servers.ottla(directory, 3) as nodes:
        of_ottla = roll(nodes, restart_ottla)
    assert of_ottla == EXPECTED, f"RabbitMQ: {of_rabbitmq}"
    # RabbitMQ may repeat more by chance, but must show each of Ottla's results.
    assert of_rabbitmq.lost == 0
    assert all(flags <= of_rabbitmq.flags[kind] for kind, flags in of_ottla.flags.items()), of_rabbitmq
