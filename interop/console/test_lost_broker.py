"""With 5,000 topics, a lost broker is sent within 30 seconds, although it was the sender."""

import contextlib
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka.admin import NewTopic
from problem_stage import CONSOLE, SECONDS, Stage

from harness.waiting import until

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip")]
TOPICS, BATCH = 5_000, 250


def test_lost_broker_among_5000_topics(
    network: None, directory: Path, stack: contextlib.ExitStack, reports: list[Callable[[], str]]
) -> None:
    stage = Stage(directory, stack)
    stage.add_receivers()
    for first in range(0, TOPICS, BATCH):
        topics = [NewTopic(f"topic-{it}", 1, 3) for it in range(first, first + BATCH)]
        for future in stage.admin.create_topics(topics, operation_timeout=SECONDS).values():
            future.result()
        stage.write(f"topic-{first + BATCH - 1}")

    def is_healthy() -> bool:
        overview = stage.call(CONSOLE, "GET", "/api/overview")
        return not overview["problems"] and not overview["pending"]

    until("the cluster is healthy", is_healthy, pause=5)
    host = stage.sender()
    problem, lost = f"broker/{stage.cluster.node_id(host)}", time.monotonic()
    host.kill()
    seconds = until("the alert arrives", lambda: stage.outside.received(problem))[0].time - lost
    reports.append(lambda: f"With {TOPICS} topics, a lost broker was sent after {seconds:.0f} s")
    assert 0 < seconds < 30
    assert {it.alert["fingerprint"] for it in stage.outside.notifications} == {problem}
