"""The console's actions and its read-only mode, in Chromium behind a reverse proxy that removes a path."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from secured import PASSWORD, Site

from harness import browser, nodes
from harness.eventually import eventually
from harness.local_cluster import ottla

pytestmark = pytest.mark.requires("node", "npm", "Chromium")

SHARE_STATE: dict[str, object] = {
    f"share.coordinator.state.topic.{name}": 1 for name in ("num.partitions", "replication.factor", "min.isr")
}


def browse(site: Site, directory: Path, scenario: str) -> str:
    shots = nodes.fresh(nodes.CACHE / "console" / "shots" / scenario)
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", programs / "actions.mjs", site.url, shots, PASSWORD, scenario]
    return subprocess.check_output(command, env=os.environ | {"CHROMIUM": browser.chromium()}, text=True)


def test_actions(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node", SHARE_STATE)

    def jobs() -> list[list[str]]:
        """The values in the queue, and those of its dead letters."""
        found = [site.call(f"queues/jobs/records?dead_letters={flag}")["records"] for flag in ("false", "true")]
        return [sorted(it["value"]["text"] for it in records) for records in found]

    site.ottla("topic", "create", "orders", "--partitions", "3")
    site.ottla("topic", "create", "events")
    site.call("topics/events/records", {"value": {"text": '{"id": 1}'}})
    site.call("topics/orders/records", {"partition": 2, "key": {"text": "k"}, "value": {"base64": "CJYB"}})
    site.ottla("queue", "create", "jobs", "--partitions", "1", "--ttl", "1ms")
    site.ottla("record", "write", "jobs", "a", "b", "c")
    eventually("the dead letters", jobs, [[], ["a", "b", "c"]])
    site.ottla("queue", "update", "jobs", "--ttl", "off")
    for name in ("mistake", "replaced"):
        site.ottla("topic", "create", name)
        site.ottla("topic", "delete", name)
    site.ottla("topic", "create", "replaced")

    properties = directory / "ann.properties"
    properties.write_text(browse(site, directory, "actions"))
    for name in ("mistake", "replaced", "earlier"):
        site.ottla("topic", "describe", name)
    ottla("topic", "create", "team.orders", "--config", properties)
    eventually("the console's redrive", jobs, [["b"], ["a", "c"]])
    site.ottla("queue", "redrive", "jobs", "--only", "0:3", "--execute")
    eventually("the command's redrive", jobs, [["a", "b"], ["c"]])


def test_read_only(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node", {"console.read.only": "true"})
    site.ottla("topic", "create", "orders")
    browse(site, directory, "read-only")
    assert site.send("topics", {"name": "more"})[0] == 403
