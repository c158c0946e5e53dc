"""A worker that loses its group stops its tasks, since another one may run them."""

import json
import signal

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient

from harness.eventually import eventually
from harness.servers import started
from harness.worker import Worker, count_records, start_broker

GROUP = "workers"


def shows(worker, state, reporter, name="first"):
    """Waits until a worker shows this state of the task, as reported by that one."""
    expected = [(state, f"{reporter.address}:{reporter.port}")]
    eventually(name, lambda: [(it["state"], it["worker_id"]) for it in worker.status(name)[1:]], expected)


def resume(worker):
    worker.process.send_signal(signal.SIGCONT)


class Pair:
    """Two workers. `owner` leads, and runs the task of the connector `first`."""

    def __init__(self, stack, directory, rebalance_ms=60_000, session_ms=6000):
        bootstrap = start_broker(stack, directory).bootstrap
        self.stack, self.admin = stack, AdminClient({"bootstrap.servers": bootstrap})
        self.source = {"connector.class": "FileStreamSource", "topic": "lines", "file": directory / "lines.txt"}
        self.source["file"].touch()

        def start(name, settings):
            return started(stack, Worker(directory / name, bootstrap, settings, group=GROUP))

        self.owner = start("owner", {"rebalance.timeout.ms": rebalance_ms, "session.timeout.ms": session_ms})
        self.owner.create("first", self.source)
        self.owner.wait_running("first")
        self.other = start("other", {"session.timeout.ms": 20_000})
        self.wait_for("Stable")
        shows(self.owner, "RUNNING", self.owner)

    def wait_for(self, state):
        def group():
            return [(it.state, len(it.members)) for it in self.admin.list_groups(GROUP, timeout=30)]

        eventually("the group", group, [(state, 2)])

    def pause(self, worker):
        worker.process.send_signal(signal.SIGSTOP)
        self.stack.callback(worker.process.send_signal, signal.SIGCONT)

    def stall_a_rebalance(self):
        """Leaves `owner` in a join that waits for `other`."""
        self.pause(self.other)
        self.owner.create("second", self.source)
        self.wait_for("PreparingRebalance")


def test_tasks_stop_while_a_join_is_overdue(stack, directory):
    pair = Pair(stack, directory, rebalance_ms=1000)
    pair.stall_a_rebalance()
    shows(pair.owner, "UNASSIGNED", pair.owner)
    resume(pair.other)
    pair.owner.wait_running("first")


def test_a_task_that_ran_elsewhere_during_a_join_starts_anew(stack, directory):
    pair = Pair(stack, directory, rebalance_ms=600_000)
    pair.stall_a_rebalance()
    pair.pause(pair.owner)
    resume(pair.other)
    shows(pair.other, "RUNNING", pair.other)
    pair.other.stop()
    resume(pair.owner)
    shows(pair.owner, "RUNNING", pair.owner, "second")
    shows(pair.owner, "RUNNING", pair.owner)


def test_a_replaced_task_leaves_the_status_of_its_successor(stack, directory):
    pair = Pair(stack, directory)
    pair.pause(pair.owner)
    shows(pair.other, "RUNNING", pair.other)
    resume(pair.owner)
    pair.wait_for("Stable")
    shows(pair.owner, "RUNNING", pair.other)


@pytest.mark.parametrize(("own", "late"), [("RUNNING", "FAILED"), ("FAILED", "RUNNING")])
def test_a_task_repeats_its_status_after_a_late_one_of_its_predecessor(stack, directory, own, late):
    worker = started(stack, Worker(directory / "worker", start_broker(stack, directory).bootstrap, group=GROUP))
    file, topic = directory / "lines.txt", f"{GROUP}-status"
    file.write_text("a line has no fields\n" if own == "FAILED" else "")
    worker.create("first", {
        "connector.class": "FileStreamSource", "topic": "lines", "file": file, "transforms": "a",
        "transforms.a.type": "org.apache.kafka.connect.transforms.ExtractField$Value", "transforms.a.field": "a"})
    shows(worker, own, worker)
    before = count_records(worker.bootstrap, topic)
    producer = Producer({"bootstrap.servers": worker.bootstrap, "partitioner": "murmur2"})
    status = {"state": late, "worker_id": "earlier:8083", "generation": 0}
    producer.produce(topic, json.dumps(status), "status-task-first-0")
    assert producer.flush(30) == 0
    eventually("the statuses", lambda: count_records(worker.bootstrap, topic), before + 2)
    shows(worker, own, worker)


@pytest.mark.parametrize("is_joining", [False, True])
def test_a_stopped_worker_hands_over_before_its_session_expires(stack, directory, is_joining):
    pair = Pair(stack, directory, rebalance_ms=600_000, session_ms=600_000)
    if is_joining:
        pair.stall_a_rebalance()
    pair.owner.stop()
    resume(pair.other)
    shows(pair.other, "RUNNING", pair.other)
