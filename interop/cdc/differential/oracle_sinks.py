"""Oracle 2: after source connector, topic and sink connector, the target equals the source table.

Each table has its own sink connector, so that one failure hides nothing. The target has the table's final columns;
in a case with DDL, the sink therefore starts at the final phase, which rewrites every row. Tables without a primary
key are not copied.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition

from capture import NUMBERS, Batch
from case import Case, Finding, brief, task_failure
from kafka_side import holds_in_time
from source_servers import SourceTable
from targets import Row, Target

from harness.worker import RequestFailed

#: A sink that commits nothing for this long has stalled.
STALL_SECONDS = 60


@dataclass
class Copy:
    case: int
    table: SourceTable
    name: str
    topic: str = ""
    start: int = 0
    end: int = 0
    failure: str = ""


def payload(message: Any) -> dict[str, Any]:
    return json.loads(message.value())["payload"] if message.value() else {}


def plan(batch: Batch) -> Iterator[Copy]:
    for index, (case, namespace) in enumerate(zip(batch.cases, batch.namespaces, strict=True)):
        topics = batch.topics_of(namespace)
        owners = {payload(messages[0])["source"]["table"]: topic for topic, messages in topics.items() if messages}
        for table in batch.source.tables(namespace):
            copy = Copy(index, table, f"copy{next(NUMBERS)}", owners.get(table.name, ""))
            messages = topics.get(copy.topic, [])
            copy.end = len(messages)
            if any(step.is_ddl for step in case.steps):
                is_final = ((payload(message).get("after") or {}).get("rev") == 1 for message in messages)
                copy.start = next((offset for offset, final in enumerate(is_final) if final), copy.end)
            if table.primary_key:
                yield copy


class SinkRun:
    def __init__(self, batch: Batch, oracle: str, target: Target) -> None:
        self.batch, self.oracle, self.target = batch, oracle, target
        self.worker, self.admin = batch.worker, batch.broker.admin

    def start(self, copy: Copy) -> None:
        config = self.target.create(self.batch.source, copy.table, copy.name)
        if copy.start == copy.end:
            return
        group = ConsumerGroupTopicPartitions(f"connect-{copy.name}", [TopicPartition(copy.topic, 0, copy.start)])
        for altered in self.admin.alter_consumer_group_offsets([group]).values():
            altered.result()
        config = {name: value.replace("@TOPIC@", copy.topic) for name, value in config.items()}
        try:
            self.worker.create(copy.name, config | {"topics": copy.topic})
        except RequestFailed as error:
            copy.failure = str(error)

    def is_finished(self, copy: Copy) -> bool:
        if copy.failure or copy.start == copy.end:
            return True
        group = ConsumerGroupTopicPartitions(f"connect-{copy.name}", [TopicPartition(copy.topic, 0)])
        (committed,) = self.admin.list_consumer_group_offsets([group]).values()
        if committed.result().topic_partitions[0].offset >= copy.end:
            return True
        # The target is always available, so a task that retries is as wrong as one that fails.
        copy.failure = " ".join(part["trace"] for part in self.worker.status(copy.name) if part.get("trace"))
        return bool(copy.failure)

    def findings(self) -> Iterator[tuple[int, Finding]]:
        """Yields each finding with the index of its case."""
        copies = list(plan(self.batch))
        for copy in copies:
            self.start(copy)
        patience = STALL_SECONDS
        for copy in copies:
            if not holds_in_time(lambda it=copy: self.is_finished(it), patience):  # type: ignore[misc]
                # The others have had the same time.
                copy.failure, patience = "no progress", 1
            self.worker.delete(copy.name)
            case = self.batch.cases[copy.case]
            found = self.target.rows(self.batch.source, copy.table, copy.name)
            findings = [task_failure(self.oracle, copy.failure)] if copy.failure else self.compare(case, copy, found)
            yield from ((copy.case, finding) for finding in findings)

    def compare(self, case: Case, copy: Copy, found: list[Row]) -> Iterator[Finding]:
        source, table = self.batch.source, copy.table
        expected, found = (sorted(rows, key=lambda row: int(row["id"]))
                           for rows in (source.rows(table, source.path(table)), found))
        ids = [[int(row["id"]) for row in rows] for rows in (found, expected)]
        if ids[0] != ids[1]:
            yield Finding(self.oracle, "rows", f"{table.name}: got IDs {ids[0]}, source {ids[1]}")
            return
        for right, got in zip(expected, found, strict=True):
            if int(right["rev"]) != int(got.get("rev") or 0):
                yield Finding(self.oracle, "stale row", f"{table.name}: row {right['id']} lacks its last update")
                continue
            for column, type_name in table.columns.items():
                if read := self.target.reader(type_name):
                    values = [row.get(column) for row in (got, right)]
                    try:
                        is_equal = len({None if value is None else read(value) for value in values}) == 1
                    except (ArithmeticError, TypeError, ValueError):
                        is_equal = False
                    if not is_equal:
                        detail = f"{column}: got {brief(repr(values[0]))}, source {brief(repr(values[1]))}"
                        yield Finding(self.oracle, f"value of {case.type_of(column)}", detail, column)
