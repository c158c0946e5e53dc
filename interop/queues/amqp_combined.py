"""Adds delays, cycles of TTL queues, wide priorities, retries and changing policies to amqp_generated.py.

RabbitMQ's delayed message plugin is not packaged with it. The plugin routes a message when it is due, with a negated
`x-delay`, so RabbitMQ gets that message through an ordinary exchange, and Ottla through a delayed one.
"""

import dataclasses
import re
import time
from collections.abc import Iterator, Sequence
from typing import Any

import amqp_generated
from amqp_generated import OBSERVER, QUIET_SECONDS, SLOTS, Observation, Operation
from amqp_servers import Server
from amqp_wire import Event
from pika import spec

from harness.waiting import until

#: Longer than the TTL of the expiring queues.
DELAY_MS = 80


@dataclasses.dataclass
class SetPolicy:
    NAME = "SetPolicy"
    name: str
    policy: dict[str, Any] | None


@dataclasses.dataclass
class PublishDelayed:
    NAME = "PublishDelayed"
    key: str


class Session(amqp_generated.Session):
    def __init__(self, cluster: Sequence[Server], seed: int) -> None:
        super().__init__(cluster, seed)
        self.server, self.later, self.policies = cluster[0], f"s{seed}.later", set[str]()
        self.names.expiring.append(f"s{seed}.ttl2")
        self.names.all_queues.append(f"s{seed}.ttl2")
        self.has_delays = self.server.name != "RabbitMQ"
        kind = "x-delayed-message" if self.has_delays else "direct"
        self.ask(spec.Exchange.Declare(0, self.later, kind, arguments={"x-delayed-type": "direct"}))
        self.ask(spec.Queue.Declare(0, self.later, durable=True))

    def ask(self, method: Any) -> Any:
        return self.wires[0].ask(OBSERVER, method)

    def perform(self, operation: Operation) -> None:
        method, self.seen = operation.method, {}
        if isinstance(method, SetPolicy):
            if method.policy or method.name in self.policies:
                self.server.set_policy(method.name, method.policy)
            (self.policies.add if method.policy else self.policies.discard)(method.name)
        elif isinstance(method, PublishDelayed):
            # The copy in this queue shows that the message was routed.
            self.ask(spec.Queue.Bind(0, self.later, self.later, method.key))
            headers = {"x-delay": DELAY_MS if self.has_delays else -DELAY_MS}
            self.wires[0].publish(
                OBSERVER, self.later, method.key, operation.body, headers=headers, **operation.properties
            )
            until("it is due", lambda: isinstance(self.ask(spec.Basic.Get(0, self.later, True)), spec.Basic.GetOk))
        else:
            super().perform(operation)

    def note(self, connection: int, event: Event) -> None:
        """RabbitMQ replaces a publisher's `x-death`, and Ottla continues it."""
        if event.properties and "retry" in (headers := event.properties.headers or {}):
            event.properties.headers = {name: it for name, it in headers.items() if not re.match("x-(first-)?de", name)}
        super().note(connection, event)

    def wait_for(self, expected: Observation) -> Observation:
        """A message between two expiring queues is in neither, so the result has to last."""
        if (found := super().wait_for(expected)) != expected:
            return found
        time.sleep(4 * QUIET_SECONDS)
        return super().wait_for(expected)

    def close(self) -> None:
        for name in self.policies:
            self.server.set_policy(name, None)
        self.names.all_queues.append(self.later)
        self.names.exchanges.append(self.later)
        super().close()


class Generator(amqp_generated.Generator):
    def __init__(self, seed: int, session: amqp_generated.Session) -> None:
        super().__init__(seed, session)
        self.prefix = f"s{seed}"

    def dead_letters(self) -> dict[str, Any]:
        return {"dead-letter-exchange": "", "dead-letter-routing-key": self.pick(self.names.all_queues)}

    def new_queue(self, name: str) -> Any:
        declare = super().new_queue(name)
        if name not in self.names.expiring:
            declare.arguments |= self.some(0.25, {"x-max-priority": [20, 255]})
        if name in self.names.expiring or self.chance(0.5):
            declare.arguments = {key: value for key, value in declare.arguments.items() if "dead" not in key}
        if name in self.names.expiring:
            declare.arguments |= {f"x-{key}": value for key, value in self.dead_letters().items()}
        return declare

    def content(self) -> tuple[dict[str, Any], bytes]:
        properties, body = super().content()
        properties |= self.some(0.3, {"priority": [2, 10, 11, 12, 199]})
        if self.chance(0.2):
            death = {"reason": "expired", "count": 1, "exchange": "", "routing-keys": ["a"]}
            deaths = [{**death, "queue": name} for name in self.names.all_queues]
            properties["headers"] = {"retry": True, "x-death": deaths}
        return properties, body

    def policy(self) -> SetPolicy:
        priority = self.pick([1, 2])
        definition = self.some(0.5, {"max-length": [1, 2, 4], "message-ttl": [900_000]})
        definition |= self.some(0.3, {"overflow": ["drop-head", "reject-publish", "reject-publish-dlx"]})
        if definition.get("overflow", "drop-head") != "drop-head":
            # RabbitMQ would drop the excess before it reads the new overflow behaviour. Ottla keeps it.
            definition.pop("max-length", None)
        definition |= self.dead_letters() if self.chance(0.7) else {}
        # A policy for several queues would leave the order of their dead letters open.
        pattern = f"^{self.prefix}{self.pick(['[.]q', '_q', ':G'])}"
        policy = {"pattern": pattern, "apply-to": "queues", "priority": priority, "definition": definition}
        return SetPolicy(f"{self.prefix}-{priority}", policy if definition and self.chance(0.8) else None)

    def operations(self) -> Iterator[Operation]:
        for operation in super().operations():
            yield operation
            if not isinstance(operation.method, spec.Basic.Publish):
                continue
            if self.chance(0.25):
                yield Operation(SLOTS[0], self.policy())
            if self.chance(0.25):
                queue = self.pick(self.names.all_queues)
                yield Operation(self.pick(SLOTS), spec.Queue.Bind(0, queue, f"{self.prefix}.later", queue))
                properties = self.some(0.5, {"priority": [1, 12], "expiration": ["900000"]})
                yield Operation(SLOTS[0], PublishDelayed(queue), properties, f"d{self.count}".encode())


COMBINED: amqp_generated.Kind = Session, Generator
