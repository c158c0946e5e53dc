"""Runs the SQL of a batch of cases while one source connector captures it."""

import itertools
import json
import re
from collections.abc import Callable, Sequence
from typing import Any

from case import Case, Phase
from kafka_side import Broker, LazyWorker, holds_in_time
from source_servers import Source

from harness.worker import RequestFailed

#: Namespaces and connectors have six digits, so that normalization can find them in any text.
NUMBERS = itertools.count(1)
MARKS = itertools.count(1)
#: Debezium ignores `converge.enabled`, and never reads a table again.
SHARED_SETTINGS = {"table.include.list": r"ns\d+\.t.*,control\.marks", "skipped.operations": "none",
                   "poll.interval.ms": "20", "converge.enabled": "false"}
#: Debezium would otherwise retry an error forever, and wait for seconds at each start.
DEBEZIUM_SETTINGS = {"errors.max.retries": "0", "slot.retry.delay.ms": "100", "slot.max.retries": "100",
                     "status.update.interval.ms": "500"}


class ConnectorFailed(Exception):
    pass


class Batch:
    """Cases with the same profile, each in its own namespace."""

    def __init__(self, source: Source, broker: Broker, cases: Sequence[Case], worker: LazyWorker) -> None:
        self.source, self.broker, self.cases, self.worker = source, broker, cases, worker
        self.connector = f"run{next(NUMBERS):06}"
        self.namespaces = [f"ns{next(NUMBERS):06}" for _ in cases]
        #: For each case, the steps that the server rejected.
        self.rejected: list[list[str]] = [[] for _ in cases]
        self.topics: dict[str, list[Any]] = {}
        self.failure = ""

    def run(self) -> None:
        try:
            self.run_phases()
            self.topics = self.broker.read(self.broker.topics(f"{self.connector}.ns"))
        except (ConnectorFailed, RequestFailed) as error:
            self.failure = str(error)

    def run_phases(self) -> None:
        self.execute(Phase.BEFORE_SNAPSHOT)
        self.start()
        for phase in (Phase.STREAMING, Phase.STREAMING_AGAIN):
            if self.execute(phase):
                self.catch_up()
        if any(step.phase == Phase.CONNECTOR_STOPPED for case in self.cases for step in case.steps):
            self.change_state("stop", ["STOPPED"])
            self.execute(Phase.CONNECTOR_STOPPED)
            self.change_state("resume", ["RUNNING", "RUNNING"])
            self.catch_up()
        self.execute(Phase.AFTER_RESTART)
        self.execute(Phase.FINAL)
        self.catch_up()
        # Stopping flushes the producer: a mark says nothing about other topics.
        self.change_state("stop", ["STOPPED"])

    def close(self) -> None:
        self.worker.delete(self.connector)
        self.source.release(self.connector)
        self.broker.delete(self.connector)
        for namespace in self.namespaces:
            self.source.drop(namespace)
        self.source.query("DELETE FROM control.marks")

    def topics_of(self, namespace: str) -> dict[str, list[Any]]:
        # Only Ottla creates the topic of an empty table.
        return {topic: messages for topic, messages in self.topics.items() if messages and f".{namespace}." in topic}

    def execute(self, phase: Phase) -> bool:
        """Returns whether the phase has any steps."""
        steps = [(index, step) for index, case in enumerate(self.cases) for step in case.steps if step.phase == phase]
        for index, step in steps:
            if error := self.source.run(step, self.namespaces[index]):
                self.rejected[index].append(f"{'; '.join(step.sql('ns'))}: {error}")
        return bool(steps)

    def start(self) -> None:
        config = self.source.connector(self.connector, self.broker.bootstrap) | SHARED_SETTINGS
        config |= DEBEZIUM_SETTINGS if self.worker.kind == "apache" else {}
        self.worker.create(self.connector, config | dict(self.cases[0].profile.settings))
        self.wait("the end of the snapshot", self.is_streaming)

    def add_mark(self) -> int:
        number = next(MARKS)
        self.source.query(f"INSERT INTO control.marks VALUES ({number})")
        return number

    def marks(self) -> list[dict[str, Any]]:
        topics = self.broker.read(self.broker.topics(f"{self.connector}.control.marks"))
        values = [message.value() for messages in topics.values() for message in messages]
        return [json.loads(value)["payload"] for value in values if value]

    def is_streaming(self) -> bool:
        """Keeps adding marks, since those from before the connector's start position are never streamed."""
        self.add_mark()
        return any(mark["op"] == "c" for mark in self.marks())

    def catch_up(self) -> None:
        row = {"id": self.add_mark()}
        self.wait("the last change", lambda: any(mark["after"] == row for mark in self.marks()))

    def change_state(self, action: str, states: list[str]) -> None:
        self.worker.request("PUT", f"/connectors/{self.connector}/{action}")
        self.wait(f"the connector to {action}", lambda: self.worker.states(self.connector) == states)

    def wait(self, what: str, is_done: Callable[[], bool]) -> None:
        def is_over() -> bool:
            if failure := self.worker.failure(self.connector):
                raise ConnectorFailed(failure)
            return is_done()

        if not holds_in_time(is_over):
            raise ConnectorFailed(f"timed out waiting for {what}: {self.worker.status(self.connector)}")

    def is_transient(self) -> bool:
        """Whether the failure may be the host's, and so must not be cached."""
        return self.failure.startswith(("timed out", "the worker does not respond", "400", "500"))

    def split(self) -> tuple[int | None, list[list[int]]]:
        """After a failure: the case to blame, if the error names it or it is alone, and the batches to run next."""
        indexes = list(range(len(self.cases)))
        named = [self.namespaces.index(it) for it in re.findall(r"ns\d{6}", self.failure) if it in self.namespaces]
        if named or len(indexes) == 1:
            culprit = indexes.pop(named[0] if named else 0)
            return culprit, [indexes] if indexes else []
        return None, [indexes[: len(indexes) // 2], indexes[len(indexes) // 2:]]
