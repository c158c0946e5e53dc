"""A consumer of the REST Proxy gets committed records, and a misspelt setting is rejected."""

import json
import urllib.error
import urllib.request
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from harness.nodes import free_port
from harness.waiting import succeed
from harness.worker import start_broker

JSON = "application/vnd.kafka.json.v2+json"


def http(url: str, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": JSON, "Accept": JSON})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.loads(response.read() or b"null")


def test_aborted_records_come_only_on_request(directory: Path, stack: ExitStack) -> None:
    proxy = f"http://127.0.0.1:{free_port()}"
    broker = start_broker(stack, directory, {"rest.proxy.listeners": proxy, "auto.create.topics.enable": "true"})
    producer = Producer({"bootstrap.servers": broker.bootstrap, "transactional.id": "shop"})
    producer.init_transactions()
    for value, end in (("1", producer.abort_transaction), ("2", producer.commit_transaction)):
        producer.begin_transaction()
        producer.produce("t", value, partition=0)
        producer.flush()
        end()
    succeed(lambda: http(f"{proxy}/topics"))
    for settings, first in (({"max.poll.records": 5}, 2), ({"isolation.level": "read_uncommitted"}, 1)):
        created = http(f"{proxy}/consumers/g{first}", {"format": "json", "auto.offset.reset": "earliest"} | settings)
        http(f"{created['base_uri']}/assignments", {"partitions": [{"topic": "t", "partition": 0}]})
        assert http(f"{created['base_uri']}/records?timeout=20000")[0]["value"] == first
    with pytest.raises(urllib.error.HTTPError, match="422"):
        http(f"{proxy}/consumers/g", {"auto.ofset.reset": "earliest"})
