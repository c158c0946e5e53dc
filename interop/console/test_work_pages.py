"""The pages of risks, jobs and transactions, the heartbeat and the bundle's button, in Chromium.

Screenshots are written below target/interop/console.
"""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import Consumer, Producer
from problem_stage import Outside
from secured import PASSWORD, Site

from harness import browser, nodes
from harness.eventually import eventually
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = pytest.mark.requires("node", "npm", "Chromium")

SETTINGS = {f"share.coordinator.state.topic.{it}": 1 for it in ("num.partitions", "replication.factor", "min.isr")}
SETTINGS |= {f"transaction.state.log.{it}": 1 for it in ("num.partitions", "replication.factor", "min.isr")}


def test_pages(stack: ExitStack, directory: Path) -> None:
    outside = stack.enter_context(Outside("127.0.0.1"))
    stack.callback(outside.shutdown)
    backups = {"backup.url": f"file://{directory}/backups", "backup.without.secrets": "true"}
    site = Site(stack, directory / "node", SETTINGS | backups)
    closed = f"http://127.0.0.1:{nodes.free_port()}/orders"
    site.ottla("config", "set", "broker", "all", f"push.allowed.urls={closed}")
    site.ottla("queue", "create", "hooks", "--push", closed)
    site.ottla("record", "write", "hooks", "shipped")
    site.ottla("topic", "create", "orders", "--partitions", 1)
    kafka = {"bootstrap.servers": site.node.bootstrap}
    producer = Producer(kafka | {"transactional.id": "payments-1", "transaction.timeout.ms": 900_000})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce("orders", b"open")
    assert producer.flush(TIMEOUT_SECONDS) == 0
    site.ottla("record", "write", "orders", "behind")
    site.put("alerts", {"receivers": [{"channel": "webhook", "url": closed}]})
    assert site.send("alerts/test", {"id": 1, "channel": "webhook"})[0] == 502
    eventually("the risks", lambda: [it["type"] for it in site.call("overview")["risks"]], ["NoReceiver"], 60)

    shots = nodes.fresh(nodes.CACHE / "console" / "shots" / "work")
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", programs / "work.mjs", site.url, shots, PASSWORD, f"http://{outside.address}/alerts/beat"]
    subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)

    consumer = Consumer(kafka | {"group.id": "billing", "auto.offset.reset": "earliest"})
    stack.callback(consumer.close)
    consumer.subscribe(["orders"])
    assert until("the abort lets the next record pass", lambda: consumer.poll(0.2)).value() == b"behind"
