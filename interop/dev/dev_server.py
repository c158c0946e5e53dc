"""An `ottla dev` process, and clients of it."""

import json
import subprocess
import urllib.error
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from harness.nodes import Ottla
from harness.waiting import until

SECONDS = 60


def http(method: str, url: str, body: object = None, **headers: str) -> tuple[int, Any]:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **headers}, method=method)
    try:
        response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=2 * SECONDS)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, json.load(response)


def dotted(settings: dict[str, Any]) -> dict[str, Any]:
    return {name if name.endswith("_cb") else name.replace("_", "."): value for name, value in settings.items()}


class DevServer(ExitStack):
    """Has the topic `t` with two partitions. Client settings are written with underscores."""

    def __init__(self, *arguments: str) -> None:
        super().__init__()
        command = [Ottla.binary(), "dev", "--topic=t:2", *arguments]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdout
        self.line = json.loads(self.process.stdout.readline())
        self.callback(self._stop)

    def _stop(self) -> None:
        rest, _ = self.process.communicate(timeout=SECONDS)
        assert (self.process.returncode, rest) == (0, b"")
        assert not Path(self.line["directory"]).exists()

    def call(self, method: str, path: str, body: object = None, service: str = "control") -> Any:
        status, result = http(method, self.line[f"{service}_url"] + path, body)
        assert status < 300, result
        return result

    def fault(self, **fault: object) -> None:
        self.call("POST", "/faults", fault)

    def fired(self) -> list[int]:
        return [fault["fired"] for fault in self.call("GET", "/faults")]

    def event(self, event: str, **fields: object) -> Any:
        return self.call("POST", "/events", {"event": event, **fields})

    def settings(self, **more: Any) -> dict[str, Any]:
        return dotted({"bootstrap_servers": self.line["bootstrap_servers"], **more})

    def producer(self, **settings: Any) -> Producer:
        return Producer(self.settings(**settings))

    def consumer(self, **settings: Any) -> Consumer:
        defaults = {"group_id": "g", "auto_offset_reset": "earliest", "enable_auto_commit": False}
        consumer = Consumer(self.settings(**(defaults | settings)))
        self.callback(consumer.close)
        return consumer

    def read(self, topic: str = "t") -> list[str]:
        """Returns the committed values of partition 0."""
        consumer = self.consumer(enable_partition_eof=True, fetch_wait_max_ms=10)
        consumer.assign([TopicPartition(topic, 0, -2)])
        values = []
        while not (message := receive(consumer)).error():
            values.append(message.value().decode())
        assert message.error().code() == KafkaError._PARTITION_EOF
        consumer.close()
        return values


def receive(consumer: Consumer) -> Any:
    return until("a record or an error", lambda: consumer.consume(1, 1), SECONDS)[0]


def send(producer: Producer, *values: str, topic: str = "t", partition: int = 0) -> list[str]:
    """Returns the names of the delivery errors."""
    errors = []
    for value in values:
        producer.produce(topic, value, "key", partition, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(SECONDS) == 0
    return [error.name() for error in errors if error]
