"""The broker, and a standalone Kafka Connect worker for each product."""

import contextlib
import pathlib
from collections.abc import Callable
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import jars
from harness.waiting import TIMEOUT_SECONDS, Failure, until
from harness.worker import RequestFailed, Settings, Worker, start_broker


def holds_in_time(is_done: Callable[[], object], seconds: float = TIMEOUT_SECONDS) -> bool:
    """A timeout is a finding about one seed, and must not end the run."""
    try:
        return bool(until("done", is_done, seconds))
    except RequestFailed:
        raise
    except Failure:
        return False


#: Where Debezium goes on, so does the comparison.
ACCEPTED = "unmatched-mask,masked-key,excluded-key,deferrable-key,unlogged-key,unchanged-toast,unlogged-change"


class Broker:
    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.bootstrap = start_broker(stack, directory, {"offsets.topic.num.partitions": 1}).bootstrap
        client = {"bootstrap.servers": self.bootstrap, "log_level": 0}
        self.admin = AdminClient(client)
        self.consumer = Consumer({**client, "group.id": "reader", "enable.auto.commit": False,
                                  "enable.partition.eof": True, "fetch.wait.max.ms": 10})
        stack.callback(self.consumer.close)

    def topics(self, text: str) -> list[str]:
        return sorted(name for name in self.consumer.list_topics(timeout=TIMEOUT_SECONDS).topics if text in name)

    def read(self, topics: list[str]) -> dict[str, list[Any]]:
        """All messages that the topics have now."""
        found: dict[str, list[Any]] = {topic: [] for topic in topics}
        unfinished = set(topics)
        self.consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
        while unfinished:
            message = self.consumer.poll(TIMEOUT_SECONDS)
            if message is None:
                raise TimeoutError(f"cannot read {unfinished}")
            error, topic = message.error(), str(message.topic())
            if error is None:
                found[topic].append(message)
            elif error.code() == KafkaError._PARTITION_EOF:
                unfinished.discard(topic)
        self.consumer.unassign()
        return found

    def delete(self, text: str) -> None:
        if topics := self.topics(text):
            for deleted in self.admin.delete_topics(topics).values():
                deleted.result()


class LazyWorker(Worker):
    """Starts with the first connector, so that a run with cached results needs no JVM."""

    def __init__(self, kind: str, database: str, directory: pathlib.Path, bootstrap: str) -> None:
        settings = {f"{part}.converter.replace.null.with.default": "false" for part in ("key", "value")}
        settings["offset.flush.interval.ms"] = "300"
        if kind == "apache":
            settings["producer.retry.backoff.ms"] = "10"
        super().__init__(directory / kind, bootstrap, settings, kind=kind)
        self.database = database

    def create(self, name: str, config: Settings) -> None:
        if self.kind == "ottla":
            # The masks are for columns that a case may have, also in a key.
            config = {**config, "errors.accepted.distortions": ACCEPTED}
            # Generated rows have values that Debezium changes, and columns that it leaves out.
            config.setdefault("event.converting.failure.handling.mode", "warn")
            if self.database == "postgres":
                config.setdefault("include.unknown.datatypes", "false")
        if not self.process or self.process.poll() is not None:
            self.plugins = [jars.debezium(self.database)] if self.kind == "apache" else []
            self.start()
        super().create(name, config)

    def delete(self, name: str) -> None:
        if self.is_ready() and name in self.request("GET", "/connectors"):
            self.request("DELETE", f"/connectors/{name}")
