"""Facts that generated sequences cannot reach: sizes beyond every internal window, and rules that need time."""

import time
from collections.abc import Iterator, Sequence
from typing import Any

from amqp_servers import Server
from amqp_wire import Refused, Wire
from pika import spec

from harness.waiting import until

#: More than a share group's locks, its window, and a purge by acknowledgement.
MANY = 25_000
QUORUM = {"x-queue-type": "quorum"}
QUIET_SECONDS = 1.5


def declare(wire: Wire, queue: str, arguments: dict[str, Any] | None = None) -> str:
    return str(wire.ask(1, spec.Queue.Declare(0, queue, durable=True, arguments=arguments)).queue)


def into(queue: str) -> dict[str, Any]:
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def await_depth(wire: Wire, queue: str, count: int) -> None:
    passive = spec.Queue.Declare(0, queue, passive=True)
    until(f"{queue} has {count} messages", lambda: wire.ask(1, passive).message_count == count, 180)


def fill(wire: Wire, queue: str, count: int, **properties: Any) -> None:
    for number in range(count):
        wire.publish(1, "", queue, b"%d" % number, **properties)


def get(wire: Wire, queue: str, no_ack: bool = True) -> Any:
    return wire.call(1, spec.Basic.Get(0, queue, no_ack))


def bodies(wire: Wire, count: int) -> list[bytes]:
    found: list[bytes] = []
    while len(found) < count and (event := wire.next()):
        found.append(event.body)
    return found


def unacknowledged(wire: Wire, other: Wire, _: Server) -> object:
    fill(wire, declare(wire, "held", into(declare(wire, "rejected"))), MANY)
    other.ask(1, spec.Basic.Consume(0, "held"))
    count = len(bodies(other, MANY))
    other.send(1, spec.Basic.Nack(0, True, False))
    await_depth(wire, "rejected", count)
    return count


def purge_spares_a_held_message(wire: Wire, other: Wire, _: Server) -> object:
    fill(wire, declare(wire, "purged"), MANY)
    await_depth(wire, "purged", MANY)
    get(other, "purged", False)
    count = wire.ask(1, spec.Queue.Purge(0, "purged")).message_count
    other.ask(1, spec.Channel.Close(200, "", 0, 0))
    return count, get(wire, "purged").body


def expiry_and_priorities_in_a_backlog(wire: Wire, other: Wire, server: Server) -> object:
    declare(wire, "backlog", {"x-max-priority": 255})
    fill(wire, declare(wire, "expiring", {"x-message-ttl": 100, **into("backlog")}), MANY)
    for priority in (1, 5, 100, 3, 101, 9):
        wire.publish(1, "", "expiring", b"p%d" % priority, priority=priority)
    await_depth(wire, "backlog", MANY + 6)
    first = [get(other, "backlog").body for _ in range(6)]
    server.set_policy("short", {"pattern": "^backlog$", "definition": {"max-length": 3}})
    await_depth(wire, "backlog", 3)
    return first


def a_policy_ttl_spares_waiting_messages(wire: Wire, _: Wire, server: Server) -> object:
    declare(wire, "aging")
    for count, ttl in enumerate((1_000, 900_000)):
        wire.publish(1, "", "aging", b"before %d" % ttl)
        wire.ask(1, spec.Queue.Declare(0, "aging", passive=True))
        server.set_policy("ttl", {"pattern": "^aging$", "definition": {"message-ttl": ttl}, "priority": count})
    wire.publish(1, "", "aging", b"last")
    time.sleep(QUIET_SECONDS)
    return [get(wire, "aging").body for _ in range(3)]


def a_retry_keeps_its_headers(wire: Wire, other: Wire, _: Server) -> object:
    declare(wire, "wait1", {"x-message-ttl": 10, **into(declare(wire, "work"))})
    declare(wire, "wait2", {"x-message-ttl": 10, **into("wait1")})
    other.ask(1, spec.Basic.Consume(0, "work", no_ack=True))
    headers = None
    for count in range(3):
        wire.publish(1, "", "wait2", b"retry", headers=headers)
        if not (event := other.next()):
            return count
        headers = event.properties.headers
    return "all"


def quorum_priorities(wire: Wire, other: Wire, _: Server) -> object:
    declare(wire, "urgent", QUORUM)
    for priority in (1, 4, 5, 9):
        wire.publish(1, "", "urgent", b"%d" % priority, priority=priority)
    await_depth(wire, "urgent", 4)
    return [get(other, "urgent").body for _ in range(4)]


def a_higher_priority_becomes_active(wire: Wire, other: Wire, _: Server) -> object:
    fill(wire, declare(wire, "single", {**QUORUM, "x-single-active-consumer": True}), 1)
    wire.ask(1, spec.Basic.Consume(0, "single"))
    bodies(wire, 1)
    other.ask(1, spec.Basic.Consume(0, "single", arguments={"x-priority": 5}))
    early = [other.next(QUIET_SECONDS)]
    fill(other, "single", 1)
    early += [other.next(QUIET_SECONDS), wire.next(0)]
    wire.send(1, spec.Basic.Ack(1))
    return [bool(event) for event in early], bodies(other, 1)


def a_full_channel_stops_all_consumers(wire: Wire, other: Wire, _: Server) -> object:
    fill(other, declare(other, "acked"), 1)
    fill(other, declare(other, "unacked"), 1)
    wire.ask(1, spec.Basic.Qos(0, 1, True))
    wire.ask(1, spec.Basic.Consume(0, "acked"))
    bodies(wire, 1)
    wire.ask(1, spec.Basic.Consume(0, "unacked", no_ack=True))
    early = wire.next(QUIET_SECONDS)
    wire.send(1, spec.Basic.Ack(1))
    return bool(early) or bodies(wire, 1)


def line_breaks_in_names(wire: Wire, _: Wire, __: Server) -> object:
    wire.ask(1, spec.Exchange.Declare(0, "li\nne", "fanout"))
    name = declare(wire, "li\r\nne")
    wire.ask(1, spec.Queue.Bind(0, "line\n", "\rline"))
    wire.publish(1, "line", "", b"found")
    return repr(name), get(wire, "line").body


def a_delivery_limit_on_a_classic_queue(wire: Wire, _: Wire, __: Server) -> object:
    return declare(wire, "classic", {"x-delivery-limit": 3})


CASES = [
    unacknowledged,
    purge_spares_a_held_message,
    expiry_and_priorities_in_a_backlog,
    a_policy_ttl_spares_waiting_messages,
    a_retry_keeps_its_headers,
    quorum_priorities,
    a_higher_priority_becomes_active,
    a_full_channel_stops_all_consumers,
    line_breaks_in_names,
    a_delivery_limit_on_a_classic_queue,
]


def facts(cluster: Sequence[Server]) -> Iterator[str]:
    for case in CASES:
        with Wire(cluster[0].amqp_port).open(1) as wire, Wire(cluster[-1].amqp_port).open(1) as other:
            try:
                yield f"{case.__name__}: {case(wire, other, cluster[0])}"
            except Refused as error:
                yield f"{case.__name__}: {error.code}"
            except OSError as error:
                assert cluster[0].name != "RabbitMQ", error
                yield f"{case.__name__}: {error}"


def delays(cluster: Sequence[Server]) -> None:
    with Wire(cluster[0].amqp_port).open(1) as wire, Wire(cluster[-1].amqp_port).open(1) as other:
        wire.ask(1, spec.Exchange.Declare(0, "later", "x-delayed-message", arguments={"x-delayed-type": "fanout"}))
        wire.ask(1, spec.Queue.Bind(0, declare(wire, "reminders"), "later"))
        for delay in (3_600_000, 2_000):
            for number in range(MANY):
                wire.publish(1, "later", "", b"%d %d" % (delay, number), headers={"x-delay": delay})
        wire.publish(1, "", "reminders", b"now")
        other.ask(1, spec.Basic.Consume(0, "reminders", no_ack=True))
        assert not {b"now", *(b"2000 %d" % number for number in range(MANY))} ^ set(bodies(other, MANY + 1))
        assert not other.next(QUIET_SECONDS)
