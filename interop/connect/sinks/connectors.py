"""Creates connectors on a running worker, and waits for what they do."""

import json
import subprocess
from collections.abc import Callable, Iterable
from typing import Any

from sink_run import Run

from harness.eventually import eventually
from harness.waiting import Failure
from harness.worker import strings

Config = dict[str, Any]
#: A rejected record goes to the topic `CONNECTOR.dead`.
TOLERANT = {"errors.tolerance": "all", "errors.deadletterqueue.topic.replication.factor": 1}


class Connectors:
    """The connectors of one worker."""

    def __init__(self, run: Run, kind: str, name: str = "worker") -> None:
        self.bootstrap: str = run.broker.bootstrap
        self.worker = run.worker(kind, name, {})

    def create(self, name: str, config: Config) -> str:
        """Returns why the worker rejects the connector, or nothing."""
        if "errors.tolerance" in config:
            config = config | {"errors.deadletterqueue.topic.name": f"{name}.dead"}
        status, body = self.worker.ask("POST", "/connectors", {"name": name, "config": strings(config)})
        return "" if status == 201 else str(body)

    def start(self, name: str, config: Config) -> None:
        if reason := self.create(name, config):
            raise RuntimeError(f"{name}: {reason}")

    def status(self, name: str) -> str:
        """The state of a connector's task, and its last error."""
        tasks = self.worker.status(name)[1:]
        return " ".join(f"{task['state']} {task.get('trace', '')}".strip() for task in tasks)

    def send(self, topic: str, values: Iterable[Any], key: Callable[[Any], Any] = lambda _: None) -> None:
        lines = "".join(f"{json.dumps(key(value)) if key(value) else ''}\x01{json.dumps(value)}\n" for value in values)
        command = ["kcat", "-P", "-b", self.bootstrap, "-t", topic, "-K", "\x01", "-Z", "-X", "linger.ms=50"]
        subprocess.run(command, input=lines, text=True, check=True)

    def read(self, topic: str) -> list[Any]:
        """The values of a topic; none while it does not exist."""
        command = ["kcat", "-C", "-b", self.bootstrap, "-t", topic, "-e", "-q"]
        output = subprocess.run(command, capture_output=True, text=True, check=False).stdout
        return [json.loads(line) for line in output.splitlines() if line]

    def expect(self, name: str, what: str, found: Callable[[], Any], wanted: Any) -> None:
        """Waits until `found()` has the wanted value, while connector `name` runs."""
        try:
            eventually(f"{name}: {what}", found, wanted)
        except Failure as failure:
            raise Failure(f"{failure}; {self.status(name)[:1500]}") from None

    def expect_status(self, name: str, state: str, text: str) -> None:
        def has_it() -> bool:
            status = self.status(name)
            return status.startswith(state) and text in status
        self.expect(name, f"{state} with {text!r}", has_it, True)


def typed(fields: dict[str, str], payload: dict[str, Any]) -> dict[str, Any]:
    """A value with its schema. A field's type is `int32`, or `int32 Date` with one of Debezium's temporal types."""
    def field(name: str, kind: str, logical: str = "") -> dict[str, Any]:
        named = {"name": f"io.debezium.time.{logical}"} if logical else {}
        return {"field": name, "type": kind, "optional": True, **named}
    schema = {"type": "struct", "fields": [field(name, *kind.split()) for name, kind in fields.items()]}
    return {"schema": schema, "payload": payload}
