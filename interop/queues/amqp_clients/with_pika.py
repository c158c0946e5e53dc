"""pika with a publisher on one URL and a consumer on another. Prints `name: value` lines.

with_pika.py PUBLISHER_URL CONSUMER_URL [CASE ...]
"""

import contextlib
import re
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial
from typing import Any

import pika
from pika.exceptions import AMQPError, ChannelClosedByBroker, ConnectionClosedByBroker

TIMEOUT_SECONDS = 60
QUORUM = {"x-queue-type": "quorum"}
REPLY_TO = "amq.rabbitmq.reply-to"


def connect(number: int) -> Any:
    return pika.BlockingConnection(pika.URLParameters(f"{sys.argv[number]}/%2F?stack_timeout=120&socket_timeout=120"))


def refusal(action: Callable[[], object], with_text: bool = False) -> str:
    try:
        action()
    except (ChannelClosedByBroker, ConnectionClosedByBroker) as closed:
        return f"{type(closed).__name__} {closed.reply_code} {closed.reply_text if with_text else ''}".strip()
    return "accepted"


def dead_letters_to(queue: str) -> dict[str, object]:
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def deaths(properties: Any) -> list[Any]:
    return [sorted((k, str(v)) for k, v in death.items() if k != "time") for death in properties.headers["x-death"]]


class Case:
    """Two connections, and names that no other case uses."""

    def __init__(self, name: str) -> None:
        self.name, self.publisher, self.consumer = name, connect(1), connect(2)
        self.out, self.input = self.publisher.channel(), self.consumer.channel()
        self.out.confirm_delivery()

    def fact(self, name: str, value: object) -> None:
        print(f"{self.name}, {name}: {value}", flush=True)

    def queue(self, name: str = "q", arguments: dict[str, Any] | None = None, **flags: bool) -> str:
        self.out.queue_declare(f"{self.name}.{name}", arguments=arguments, **{"durable": True, **flags})
        return f"{self.name}.{name}"

    def send(self, queue: str, *bodies: object, **properties: Any) -> None:
        for body in bodies:
            self.out.basic_publish("", queue, str(body), pika.BasicProperties(**properties))

    def wait(self, holds: Callable[[], object], seconds: float = TIMEOUT_SECONDS) -> bool:
        deadline = time.monotonic() + seconds
        while not holds():
            if time.monotonic() > deadline:
                return False
            # pika raises here again what closed a channel earlier.
            with contextlib.suppress(ChannelClosedByBroker):
                self.publisher.process_data_events(0)
                self.consumer.process_data_events(0.05)
        return True

    def subscribe(self, queue: str, channel: Any = None, **options: Any) -> list[Any]:
        """Returns a list that grows by method, properties and body of each delivery."""
        got: list[Any] = []
        (channel or self.input).basic_consume(queue, lambda _, *delivery: got.append(delivery), **options)
        return got

    def bodies(self, got: list[Any], count: int) -> list[str]:
        """Waits for so many deliveries, and a moment for one too many."""
        self.wait(lambda: len(got) >= count)
        self.wait(lambda: len(got) > count, 0.3)
        return [body.decode() + "*" * method.redelivered for method, _, body in got]

    def get(self, queue: str) -> Any:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not (got := self.input.basic_get(queue))[0] and time.monotonic() < deadline:
            self.wait(lambda: False, 0.05)
        return got

    def state(self, queue: str) -> tuple[int, int] | None:
        try:
            with self.publisher.channel() as channel:
                found = channel.queue_declare(queue, passive=True).method
        except ChannelClosedByBroker as closed:
            return None if closed.reply_code == 404 else (closed.reply_code, 0)
        return found.message_count, found.consumer_count

    def reaches(self, queue: str, state: tuple[int, int] | None) -> object:
        self.wait(lambda: self.state(queue) == state)
        return self.state(queue)


def handshake(case: Case) -> None:
    connection = case.publisher._impl
    for capability, value in sorted(connection.server_capabilities.items()):
        case.fact(capability, value)
    case.fact("tuning", (connection.params.channel_max, connection.params.frame_max, connection.params.heartbeat))
    for name in ("amq.direct", "amq.fanout", "amq.topic", "amq.headers", "amq.match"):
        case.fact(name, refusal(partial(case.publisher.channel().exchange_declare, name, passive=True)))


def errors(case: Case) -> None:
    queue, mine = case.queue(), case.queue("mine", exclusive=True)
    actions: dict[str, Callable[[Any], object]] = {
        "missing queue": lambda channel: channel.queue_declare("missing", passive=True),
        "missing exchange": lambda channel: channel.queue_bind(queue, "missing"),
        "other durability": lambda channel: channel.queue_declare(queue),
    }
    for name, action in actions.items():
        case.fact(name, refusal(partial(action, case.consumer.channel()), with_text=True))
    actions = {
        "exclusive queue": lambda channel: channel.basic_get(mine),
        "prefetch size": lambda channel: channel.basic_qos(prefetch_size=1),
        "flow off": lambda channel: channel.flow(False),
        "recover without requeue": lambda channel: channel.basic_recover(False),
        "commit without select": lambda channel: channel.tx_commit(),
        "confirms in a transaction": lambda channel: (channel.tx_select(), channel.confirm_delivery()),
        "unknown queue type": lambda channel: channel.queue_declare("t", arguments={"x-queue-type": "other"}),
        "transient quorum queue": lambda channel: channel.queue_declare("t", arguments=QUORUM),
        "reply-to with acknowledgements": lambda channel: case.subscribe(REPLY_TO, channel),
        "empty name without a declaration": lambda channel: channel.queue_purge(""),
    }
    for name, action in actions.items():
        with contextlib.suppress(AMQPError), connect(2) as connection:
            case.fact(name, refusal(partial(action, connection.channel())))


def prefetch(case: Case) -> None:
    queue = case.queue()
    case.send(queue, *range(6))
    case.input.basic_qos(prefetch_count=2)
    got = case.subscribe(queue)
    case.fact("first", case.bodies(got, 2))
    case.fact("state", case.reaches(queue, (4, 1)))
    other = case.publisher.channel()
    case.fact("another connection gets", other.basic_get(queue, auto_ack=True)[2])
    case.input.basic_ack(2)
    case.fact("after an ack", case.bodies(got, 3))
    case.input.basic_nack(1)
    case.fact("after a requeue", case.bodies(got, 4))
    case.input.close()
    case.fact("after a close", case.bodies(case.subscribe(queue, other), 4))


def global_prefetch(case: Case) -> None:
    queues = [case.queue(name) for name in "ab"]
    case.input.basic_qos(prefetch_count=3, global_qos=True)
    got = [case.subscribe(queue) for queue in queues]
    for queue in queues:
        case.send(queue, *range(4))
    for expected in (3, 6):
        case.wait(lambda: sum(map(len, got)) >= expected)  # noqa: B023
        case.wait(lambda: False, 0.3)
        case.fact(f"{expected} are due", sum(map(len, got)))
        case.input.basic_ack(expected, multiple=True)


def competing_consumers(case: Case) -> None:
    queue = case.queue()
    got = [case.subscribe(queue, case.consumer.channel()) for _ in range(2)]
    case.send(queue, *range(10))
    case.fact("round robin", [len(case.bodies(each, 5)) for each in got])
    queue, channels = case.queue("fair"), [case.publisher.channel(), case.consumer.channel()]
    for channel in channels:
        channel.basic_qos(prefetch_count=1)
    got = [case.subscribe(queue, channel) for channel in channels]
    case.send(queue, *range(3))
    case.fact("one each", sorted(body for each in got for body in case.bodies(each, 1)))
    case.fact("state", case.reaches(queue, (1, 2)))


def consumer_priorities(case: Case) -> None:
    queue = case.queue()
    case.input.basic_qos(prefetch_count=2)
    low, high = (case.subscribe(queue, arguments={"x-priority": priority}) for priority in (0, 5))
    case.send(queue, *"abc")
    case.fact("high, low", (case.bodies(high, 2), case.bodies(low, 1)))


def single_active_consumer(case: Case) -> None:
    queue = case.queue(arguments={"x-single-active-consumer": True})
    first, second = case.subscribe(queue), case.subscribe(queue, case.publisher.channel())
    case.send(queue, *"abc")
    case.fact("active, waiting", (case.bodies(first, 3), case.bodies(second, 0)))
    case.input.close()
    case.fact("after the active one left", case.bodies(second, 3))


def exclusive_consumer(case: Case) -> None:
    queue = case.queue()
    case.subscribe(queue, exclusive=True)
    case.fact("a second one", refusal(lambda: case.subscribe(queue, case.publisher.channel())))
    case.input.close()
    case.fact("after it left", refusal(lambda: case.subscribe(queue, case.publisher.channel())))


def lifetimes(case: Case) -> None:
    owner = connect(2)
    channel = owner.channel()
    name = channel.queue_declare("", exclusive=True).method.queue
    case.fact("generated name", re.sub(r"[\w-]{22}$", "ID", name))
    channel.queue_bind("", "amq.fanout")
    case.out.basic_publish("amq.fanout", "", "to the last declared queue", mandatory=True)
    case.fact("exclusive queue", next(channel.consume(name, inactivity_timeout=TIMEOUT_SECONDS))[2])
    owner.close()
    case.fact("after its connection", case.reaches(name, None))
    queue = case.queue(auto_delete=True, durable=False)
    case.subscribe(queue)
    case.input.close()
    case.fact("auto-delete", case.reaches(queue, None))
    queue, used = (case.queue(name, {"x-expires": 3000}) for name in ("unused", "used"))
    case.subscribe(used, case.consumer.channel())
    # Asking for the queue would count as using it.
    case.fact("x-expires", any(case.wait(lambda: False, 6) or not case.state(queue) for _ in range(10)))
    case.fact("x-expires with a consumer", case.state(used))


def cancel_notification(case: Case) -> None:
    queue, cancelled = case.queue(), list[object]()
    case.input.add_on_cancel_callback(cancelled.append)
    case.send(queue, "held")
    case.bodies(case.subscribe(queue), 1)
    case.out.queue_delete(queue)
    case.fact("notified", case.wait(lambda: cancelled))
    case.input.basic_ack(1)
    case.send(case.queue(), "new")
    case.fact("declared again", case.bodies(case.subscribe(queue), 1))


def expiration(case: Case) -> None:
    dead = case.queue("dead")
    queue = case.queue(arguments=dead_letters_to(dead))
    sent = time.monotonic()
    case.send(queue, "short", expiration="1500")
    _, properties, _ = case.get(dead)
    case.fact("not early", time.monotonic() - sent >= 1.49)
    case.fact("dead letter", (properties.expiration, deaths(properties)))
    queue = case.queue("held", {"x-message-ttl": 3000, **dead_letters_to(dead)})
    got = case.subscribe(queue)
    case.send(queue, "held")
    case.bodies(got, 1)
    case.wait(lambda: False, 3.5)
    case.fact("an unacknowledged message stays", case.state(dead))
    case.input.basic_nack(got[0][0].delivery_tag)
    case.fact("and expires when requeued", (case.get(dead)[2], len(got)))
    queue = case.queue("zero", {"x-message-ttl": 0, **dead_letters_to(dead)})
    case.send(queue, "nobody waits")
    case.fact("TTL 0 without a consumer", case.get(dead)[2])
    got = case.subscribe(queue)
    case.send(queue, "somebody waits")
    case.wait(lambda: got or case.state(dead) != (0, 0))
    case.fact("TTL 0 with a consumer", case.bodies(got, 0))


def quorum_queue(case: Case) -> None:
    dead = case.queue("dead")
    queue = case.queue(arguments={**QUORUM, **dead_letters_to(dead)})
    case.send(queue, "poison")
    counts = []

    def requeue(channel: Any, method: Any, properties: Any, _: bytes) -> None:
        counts.append((properties.headers or {}).get("x-delivery-count"))
        channel.basic_reject(method.delivery_tag)

    case.input.basic_consume(queue, requeue)
    case.fact("dead letter", deaths(case.get(dead)[1]))
    case.fact("x-delivery-count", counts)


def request_reply(case: Case) -> None:
    queue = case.queue()
    replies = case.subscribe(REPLY_TO, case.out, auto_ack=True)
    case.send(queue, "ping", reply_to=REPLY_TO, correlation_id="7")
    address = case.get(queue)[1].reply_to
    case.fact("address", address.startswith(f"{REPLY_TO}."))
    case.fact("the caller is there", refusal(lambda: case.consumer.channel().queue_declare(address, passive=True)))
    case.input.basic_publish("", address, "pong", pika.BasicProperties(correlation_id="7"))
    case.fact("reply", (case.bodies(replies, 1), replies[0][1].correlation_id))
    case.out.close()
    case.input.basic_publish("", address, "late")
    case.fact("a late reply is dropped", refusal(case.input.basic_qos))


def transactions(case: Case) -> None:
    queue, channel = case.queue(), case.input
    channel.tx_select()
    channel.basic_publish("", queue, "rolled back")
    channel.tx_rollback()
    channel.basic_publish("", queue, "committed")
    channel.basic_qos()
    case.fact("before the commit", case.state(queue))
    channel.tx_commit()
    method, _, body = channel.basic_get(queue)
    case.fact("after the commit", body)
    channel.basic_ack(method.delivery_tag)
    channel.tx_rollback()
    channel.close()
    case.fact("an ack that was rolled back", case.reaches(queue, (1, 0)))


def sizes(case: Case) -> None:
    queue = case.queue("n" * 249)
    for size in (0, 131_064, 131_065, 16 << 20):
        body = bytes(range(256)) * (size // 256) + bytes(size % 256)
        case.out.basic_publish("", queue, body)
        case.fact(f"{size} bytes", (case.input.basic_get(queue, auto_ack=True)[2] or b"") == body)
    case.fact("one more", refusal(lambda: case.out.basic_publish("", queue, bytes((16 << 20) + 1))))


CASES = [
    *(handshake, errors, prefetch, global_prefetch, competing_consumers, consumer_priorities, single_active_consumer),
    *(exclusive_consumer, lifetimes, cancel_notification, expiration, quorum_queue, request_reply, transactions, sizes),
]


def main() -> None:
    for run in CASES:
        if run.__name__ in sys.argv[3:] or not sys.argv[3:]:
            case = Case(run.__name__)
            try:
                run(case)
            except Exception as error:
                traceback.print_exc()
                case.fact("failure", repr(error))
            for connection in (case.publisher, case.consumer):
                with contextlib.suppress(AMQPError):
                    connection.close()


if __name__ == "__main__":
    main()
