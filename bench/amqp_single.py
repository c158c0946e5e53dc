"""What single AMQP operations cost on one node, beside RabbitMQ's classic queues, which are its default.

Each operation waits for the one before, so nothing is batched. Messages are persistent and confirmed, and each
delivery is compared with what was published.
"""

import contextlib
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from amqp_client import Client, message
from amqp_load import Figures, started
from amqp_servers import Ottla, RabbitMq, Server

MESSAGE_BYTES, PREFETCH, FAN_OUT = 300, 100, 100
#: Until the work that follows a case is done, such as the cleanup after a deleted queue.
SETTLE_SECONDS = {"messages": 1, "queues": 7}
CLASSIC = b"classic"
Operation = Callable[[int], None]


def body(number: int) -> bytes:
    return b"%d " % number + os.urandom(MESSAGE_BYTES // 2).hex().encode()


def expect(received: bytes, sent: bytes) -> None:
    if received != sent:
        raise RuntimeError(f"sent {sent[:20]!r}, but received {received[:20]!r}")


def one_at_a_time(publisher: Client, consumer: Client) -> Operation:
    publisher.declare(b"single", CLASSIC)
    consumer.consume(b"single", PREFETCH)

    def operation(number: int) -> None:
        publisher.socket.sendall(message(b"single", sent := body(number)))
        expect(consumer.take(), sent)
        publisher.confirmed()

    return operation


def rpc(caller: Client, worker: Client) -> Operation:
    worker.declare(b"requests", CLASSIC)
    worker.consume(b"requests", PREFETCH)
    caller.declare(b"replies", CLASSIC, exclusive=True)
    caller.consume(b"replies", PREFETCH)

    def operation(number: int) -> None:
        caller.socket.sendall(message(b"requests", sent := body(number)))
        worker.socket.sendall(message(b"replies", worker.take()))
        expect(caller.take(), sent)

    return operation


def fan_out(publisher: Client, consumer: Client) -> Operation:
    for queue in (b"copy-%d" % index for index in range(FAN_OUT)):
        consumer.declare(queue, CLASSIC)
        consumer.bind(queue, b"amq.fanout")
        consumer.consume(queue, PREFETCH)

    def operation(number: int) -> None:
        publisher.socket.sendall(message(b"", sent := body(number), b"amq.fanout"))
        for _ in range(FAN_OUT):
            expect(consumer.take(), sent)
        publisher.confirmed()

    return operation


def declare(client: Client, _: Client) -> Operation:
    def operation(number: int) -> None:
        client.declare(b"declared-%d" % number, CLASSIC)
        client.bind(b"declared-%d" % number, b"amq.direct")

    return operation


def declare_and_delete(client: Client, _: Client) -> Operation:
    def operation(number: int) -> None:
        client.declare(b"deleted-%d" % number, CLASSIC)
        client.delete(b"deleted-%d" % number)

    return operation


def auto_delete(publisher: Client, consumer: Client) -> Operation:
    def operation(number: int) -> None:
        consumer.declare(queue := b"brief-%d" % number, CLASSIC, auto_delete=True)
        consumer.consume(queue, PREFETCH)
        publisher.socket.sendall(message(queue, sent := body(number)))
        expect(consumer.take(), sent)
        publisher.confirmed()
        consumer.cancel(queue)

    return operation


@dataclass(frozen=True)
class Case:
    prepare: Callable[[Client, Client], Operation]
    count: int
    kind: str
    #: What one operation counts as.
    units: int = 1


CASES = {
    "one message at a time": Case(one_at_a_time, 10_000, "messages"),
    "RPC call": Case(rpc, 10_000, "messages"),
    "fan-out to 100, each delivery": Case(fan_out, 500, "messages", FAN_OUT),
    "declare and bind a queue": Case(declare, 1000, "queues"),
    "declare and delete a queue": Case(declare_and_delete, 1000, "queues"),
    "auto-delete queue with one message": Case(auto_delete, 500, "queues"),
}


@contextlib.contextmanager
def clients(server: Server) -> Iterator[tuple[Client, Client]]:
    with contextlib.closing(Client(server.amqp_port)) as first, contextlib.closing(Client(server.amqp_port)) as second:
        yield first, second


def cpu_us(server: Server, case: Case, count: int) -> float:
    """The CPU time of one operation, without what the idle server uses in the same time."""
    with clients(server) as (first, second):
        operation, warm_up = case.prepare(first, second), count // 10
        for number in range(warm_up):
            operation(number)
        time.sleep(SETTLE_SECONDS[case.kind])
        idle_from = server.cpu_seconds()
        time.sleep(1)
        before = server.cpu_seconds()
        for number in range(warm_up, warm_up + count):
            operation(number)
        time.sleep(SETTLE_SECONDS[case.kind])
        used = server.cpu_seconds() - before - (before - idle_from) * SETTLE_SECONDS[case.kind]
    return used * 1e6 / (count * case.units)


def column(name: str, quick: bool) -> Figures:
    with started(name, 1) as (server,):
        return {f"{row}, µs": cpu_us(server, case, case.count // (5 if quick else 1)) for row, case in CASES.items()}


def declaration_growth(count: int) -> Figures:
    """The cost of a declaration among the first and the last tenth of `count` queues."""
    tenth, costs = count // 10, []
    with started(Ottla.name, 1) as (server,), clients(server) as (first, second):
        operation = declare(first, second)
        for start in range(0, count, tenth):
            before = server.cpu_seconds()
            for number in range(start, start + tenth):
                operation(number)
            costs.append((server.cpu_seconds() - before) * 1e6 / tenth)
    return {"declare and bind, first tenth of many queues, µs": costs[0], "the same, last tenth, µs": costs[-1]}


def compare(quick: bool) -> dict[str, Figures]:
    return {name: column(name, quick) for name in (Ottla.name, RabbitMq.name)}


def measure(quick: bool) -> dict[str, Figures]:
    columns = compare(quick)
    columns[Ottla.name] |= declaration_growth(2000 if quick else 10_000)
    return columns
