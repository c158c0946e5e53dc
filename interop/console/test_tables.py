"""A stopped Iceberg table is a problem on the overview, and its page resumes it."""

import os
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from secured import PASSWORD, Site

from harness import browser, nodes
from harness.eventually import eventually

CREATE = "topic create orders --set iceberg.enable=true --set iceberg.commit.interval.ms=1000".split()


@pytest.mark.requires("node", "npm", "Chromium")
def test_resume_after_the_topic_was_recreated(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node")
    site.ottla(*CREATE)
    site.fill("orders", range(9))
    eventually("the rows", lambda: [it["rows"] for it in site.call("tables")["tables"]], [9])
    site.ottla("topic", "delete", "orders")
    site.ottla(*CREATE)
    site.fill("orders", range(9, 12))
    eventually("a problem", lambda: "Iceberg table of topic orders" in site.send("overview")[1], True)
    site.add_user("ann")
    assert site.call("tables", user="ann")["tables"] == []
    site.allow("ann", "Describe", "--topic", "orders")
    eventually("ann's view", lambda: [it["reason"] for it in site.call("tables", user="ann")["tables"]], [None])
    assert site.send("tables/orders/resume", {"skip": True}, "ann")[0] == 403
    shots = nodes.fresh(nodes.CACHE / "console" / "shots" / "tables")
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", programs / "tables.mjs", site.url, shots, PASSWORD]
    subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)


def test_lag_before_a_commit_is_no_problem(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory)
    site.ottla(*"topic create orders --set iceberg.enable=true --set iceberg.commit.interval.ms=3600000".split())
    site.fill("orders", range(1))

    def lags() -> list[int]:
        return [it["lag"] for it in site.call("groups")["groups"]]

    eventually("the first commit", lags, [0])
    site.fill("orders", range(2000))
    eventually("the lag", lags, [2000])
    assert "no active members" not in site.send("overview")[1]
