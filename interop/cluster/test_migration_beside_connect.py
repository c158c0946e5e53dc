"""A rolling migration and its rollback change only the brokers of a real Kafka Connect cluster."""

from contextlib import ExitStack
from pathlib import Path

import migration
import pytest
from confluent_kafka.admin import AdminClient, NewTopic
from quorum import Cluster

from harness.crash import QUIET
from harness.nodes import Apache
from harness.servers import output, started
from harness.worker import STRING, Worker

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.requires("Apache Kafka", "ip", "kcat"),
    pytest.mark.timeout(1800),
    pytest.mark.usefixtures("network"),
]

#: A node that joined the group would get one of the two pipelines, or a part of each.
PIPELINES = ("orders", "payments")
#: The worker alone neither repeats a record nor leaves its groups when a broker restarts.
STEADY = {"producer.enable.idempotence": "true", "session.timeout.ms": 60_000, "consumer.session.timeout.ms": 60_000}


def start_worker(stack, directory, bootstrap, group, topic_prefix):
    settings = {**STEADY, "key.converter": STRING, "value.converter": STRING}
    for store, suffix in {"config": "configs", "offset": "offsets", "status": "status"}.items():
        settings[f"{store}.storage.topic"] = f"{topic_prefix}-{suffix}"
        settings[f"{store}.storage.replication.factor"] = 3
    worker = started(stack, Worker(directory / "worker", bootstrap, settings, kind="apache", group=group))
    for name in PIPELINES:
        source, sink = directory / f"{name}.in", directory / f"{name}.out"
        source.touch()
        sink.touch()
        worker.create(f"{name}-source", {"connector.class": "FileStreamSource", "file": source, "topic": name})
        worker.create(f"{name}-sink", {"connector.class": "FileStreamSink", "file": sink, "topics": name})
    return worker


def check_pipelines(worker, directory, step):
    """New lines pass through both pipelines unchanged and once, and only the worker has tasks."""
    for name in PIPELINES:
        source, sink = directory / f"{name}.in", directory / f"{name}.out"
        with source.open("a") as file:
            file.writelines(f"{step} {number}\n" for number in range(100))
        worker.wait(lambda sink=sink: f"{step} 99" in sink.read_text())
        assert sink.read_text() == source.read_text(), step
        assert output("kcat", "-b", worker.bootstrap, "-C", "-t", name, "-e", "-q") == source.read_text(), step
        for connector in (f"{name}-source", f"{name}-sink"):
            worker.wait_running(connector)
            assert {part["worker_id"] for part in worker.status(connector)} == {f"{worker.address}:{worker.port}"}, step


@pytest.mark.parametrize(("group", "topic_prefix"), [("connect-cluster", "connect"), ("shop-connect", "shop-connect")])
def test_no_connector_moves_doubles_or_changes(group, topic_prefix, directory: Path, stack: ExitStack):
    cluster = Cluster(directory, [Apache] * 3, migration.SETTINGS)
    for node in cluster.nodes:
        migration.lay_out(node)
    stack.enter_context(cluster)
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "logger": QUIET})
    for created in admin.create_topics([NewTopic(name, 1, 3) for name in PIPELINES]).values():
        created.result(timeout=60)
    worker = start_worker(stack, directory, cluster.bootstrap, group, topic_prefix)
    check_pipelines(worker, directory, "before")

    there_stop, there_start, back_stop, back_start = migration.blocks()
    for direction, stop, start in (("to Ottla", there_stop, there_start), ("back", back_stop, back_start)):
        for node in cluster.nodes:
            migration.replace(node, stop, start)
            check_pipelines(worker, directory, f"node {node.id} {direction}")
            # Its successor rejects a group of Connect workers.
            members = admin.list_groups(group, timeout=60)[0].members
            assert len(members) == 1, [member.client_id for member in members]
