"""Backups, restores and failovers through the console, with logins and an authorizer."""

import os
import subprocess
import time
from contextlib import ExitStack
from http.client import IncompleteRead
from pathlib import Path

import pytest
from secured import PASSWORD, Site

from harness import browser, nodes
from harness.eventually import eventually
from harness.waiting import until

LOGINS = {side: {"user": "root", "password": PASSWORD} for side in ["old_source", "this_cluster"]}
PATHS = [f"storage/{name}" for name in ["backup", "restore", "verify", "rebuild"]] + [
    f"mirrors/dr/{name}" for name in ["pause", "resume", "promote", "failover", "reverse"]
]


def backups(directory: Path) -> dict[str, object]:
    return {"backup.url": (directory / "backups").as_uri(), "backup.passphrase": "correct horse battery staple"}


def test_restores_and_browsing_across_their_gap(stack: ExitStack, directory: Path) -> None:
    # A continuous schedule would add a backup of its own between the manual ones.
    old = Site(stack, directory / "old", backups(directory) | {"backup.continuous.interval.ms": 0})
    old.add_user("ann")
    old.fill("orders", range(300))
    old.run("storage/backup", {})
    between = time.time_ns() // 1_000_000
    old.run("storage/backup", {"full": True})
    old.fill("orders", range(300, 600))
    created = old.run("storage/backup", {})["message"]
    assert until("the schedule's report", lambda: old.call("storage")["backups"])["newest"][0]["id"] in created
    conflict = old.call("storage/restore/plan", {"topic": "orders"})
    assert conflict["blocked"] and old.send("storage/restore", {"topic": "orders"} | conflict["pinned"])[0] == 409
    old.run("storage/restore", {"topic": "orders", "new_name": "earlier", "at_ms": between})
    assert old.values("earlier") == list(range(300))
    old.node.stop()

    new = Site(stack, directory / "new", backups(directory))
    pinned = new.call("storage/restore/plan", {})["pinned"]
    assert "orders" not in new.tool("kafka-topics", "--list")
    new.fill("notes", range(1))
    with new.open("topics/notes/records?from=live") as live:
        # With a topic, the new cluster has backups in that location too.
        new.run("storage/restore", pinned)
        # The backup's root replaces this cluster's, whose responses must not end as if they were complete.
        with pytest.raises(IncompleteRead):
            live.read()
    assert new.send("overview", user="ann")[0] == 200
    assert int(new.tool("kafka-get-offsets", "--topic", "orders").split(":")[2]) > 100_000_000
    assert new.values("orders", "limit=50") == list(range(599, 549, -1))
    assert new.values("orders") == list(range(600))
    new.fill("orders", range(600, 610))
    assert new.values("orders", "limit=50") == list(range(609, 559, -1))
    assert new.values("orders", "limit=1000") == list(range(609, -1, -1))
    assert new.values("orders", "from=offset&at=595&limit=10") == list(range(595, 605))
    assert new.values("orders", "search=123") == [123]


def test_permissions_and_audit_log(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node", backups(directory) | {"audit.log.topic": "audit"})
    site.ottla("tenant", "create", "acme", "--save", directory / "acme.properties")
    for user in ["ann", "acme/admin"]:
        site.add_user(user)
    site.fill("orders", range(3))
    site.run("storage/backup", {})
    for user in ["ann", "acme/admin"]:
        assert {site.send(path + end, {}, user)[0] for path in PATHS for end in ["", "/plan"]} == {403}
        assert site.call("operations", user=user) == {"may_start": False, "operations": []}
    for body in [{}, {"backup": "x", "url": directory.as_uri()}, {"backup": "x", "new_name": "y"}]:
        assert site.send("storage/restore", body)[0] == 400

    site.allow("ann", "Alter", "--cluster", "--operation", "DescribeConfigs")
    until("the passphrase is withheld", lambda: "cluster action" in site.send("storage/backup", {}, "ann")[1])
    site.allow("ann", "Describe", "--topic", "*", "--operation", "DescribeConfigs")
    until("ann can plan", lambda: site.send("storage/restore/plan", {}, "ann")[0] == 200)
    assert "3 users" in site.call("storage/restore/plan", {})["steps"][-1]
    assert "users" not in site.call("storage/restore/plan", {}, "ann")["steps"][-1]
    site.run("storage/restore", {"topic": "orders", "new_name": "copy"}, "ann", "failed")
    assert "copy" not in site.tool("kafka-topics", "--list")
    site.tool("kafka-acls", "--add", "--deny-principal", "User:ann", "--topic", "orders")
    site.allow("ann", "ClusterAction", "--cluster")
    until("a partial backup is rejected", lambda: "may not describe" in site.send("storage/backup", {}, "ann")[1])

    def audited() -> set[tuple[object, ...]]:
        return {(it["principal"], it.get("path"), it.get("status")) for it in site.values("audit")}

    expected = {("User:root", "/api/storage/backup", 200), ("User:ann", "/api/mirrors/dr/failover", 403)}
    eventually("what the audit log lacks", lambda: expected - audited(), set())


def test_partial_promotion_and_a_reversal_with_records_to_save(stack: ExitStack, directory: Path) -> None:
    a, b = Site(stack, directory / "a"), Site(stack, directory / "b")
    b.mirror(a, "clicks", "orders")
    assert b.send("storage/backup", {})[0] == 409
    assert b.send("mirrors/other/pause", {})[0] == 404
    assert b.send("mirrors/dr/failover", {"topic": ["clicks"]})[0] == 400
    assert b.send("mirrors/dr/pause", {"topics": ["clicks"]})[0] == 400
    assert "This loses 0 records" in str(b.call("mirrors/dr/failover/plan", {})["warnings"])
    assert "--no-fence" in b.call("mirrors/dr/promote/plan", {})["blocked"]
    assert b.send("mirrors/dr/failover", {})[0] == 409
    assert b.link()["phase"] == "mirroring"
    b.call("mirrors/dr/promote", {"topics": ["cl.*"], "fence": True})
    eventually("the promoted topics", lambda: [it["is_promoted"] for it in b.link()["topics"]], [True, False])
    until("the promotion ends", lambda: not b.link()["is_switching_part"])
    b.call("mirrors/dr/failover", {"fence": False})
    eventually("the phase", lambda: b.call("mirrors")["links"][0]["phase"], "failed_over")
    wrong = LOGINS | {"this_cluster": {"user": "root", "password": "wrong"}}
    assert "cannot connect" in b.call("mirrors/dr/reverse/plan", wrong)["blocked"]
    assert b.send("mirrors/dr/reverse/plan", LOGINS | {"to": a.logins})[0] == 400
    assert not b.call("mirrors/dr/reverse/plan", LOGINS)["blocked"]
    a.fill("orders", range(5, 7))
    assert b.send("mirrors/dr/reverse", LOGINS)[0] == 409
    assert b.call("mirrors/dr/reverse/plan", LOGINS)["command"] == "ottla mirror reverse dr"
    assert a.values("orders") == list(range(7))


def test_tiered_storage_is_verified(stack: ExitStack, directory: Path) -> None:
    store = directory / "tier"
    site = Site(stack, directory / "node", {
        "remote.log.storage.url": store.as_uri(), "remote.log.manager.task.interval.ms": 200,
        "remote.log.metadata.topic.num.partitions": 1,
    })
    site.send("topics", {"name": "years", "settings": {"remote.storage.enable": "true", "local.retention.ms": "1"}})
    site.fill("years", range(1))
    until("the upload", lambda: any(topic["remote_bytes"] for topic in site.call("storage")["topics"]))
    assert site.run("storage/verify", {"read_data": True})["message"] == "Checked 1 segment in 1 partition."
    assert site.call("storage/rebuild/plan", {})["blocked"]
    assert site.send("storage/verify", {"topics": ["yeras"]})[0] == 404
    next(store.rglob("*.log")).unlink()
    assert "years-0" in site.run("storage/verify", {"topics": ["years"]}, state="failed")["warnings"][0]
    assert "rebuilt 0 ranges" in site.run("storage/rebuild", {}, state="failed")["message"]


def browse(site: Site, name: str, directory: Path) -> None:
    shots = nodes.fresh(nodes.CACHE / "console" / "shots" / name)
    shots.mkdir(parents=True)
    programs = browser.copy_with_packages(Path(__file__).parent, directory / "programs")
    command = ["node", programs / f"{name}.mjs", site.url, shots, "root", PASSWORD]
    subprocess.run(command, env=os.environ | {"CHROMIUM": browser.chromium()}, check=True)


@pytest.mark.requires("node", "npm", "Chromium")
def test_search_of_the_audit_log(stack: ExitStack, directory: Path) -> None:
    site = Site(stack, directory / "node", {"audit.log.topic": "audit"})
    site.add_user("etl")
    site.ottla("role", "grant", "Operator", "--to", "Group:on-call")
    until("the event", lambda: "on-call" in site.send("topics/audit/records")[1])
    browse(site, "audit", directory)


@pytest.mark.requires("node", "npm", "Chromium")
def test_in_the_browser(stack: ExitStack, directory: Path) -> None:
    a, b = Site(stack, directory / "a"), Site(stack, directory / "b", backups(directory))
    b.mirror(a, "orders")
    b.fill("notes", range(3))
    browse(b, "operations", directory)
    assert b.values("old-notes") == [0, 1, 2]
    b.fill("orders", range(5, 8))
    eventually("the old source follows", lambda: a.values("orders"), list(range(8)))
