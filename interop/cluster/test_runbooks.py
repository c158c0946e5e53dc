"""Puts three nodes through an operator's bad days, and checks that nothing acknowledged is lost.

Where a runbook has commands, they are taken from docs/guide/runbooks.md. Each scenario runs once for each way to
form a cluster.
"""

import json
import re
import subprocess
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from harness.formation import FILE, Formation, HostCluster, setting, start
from harness.hosts import READY, Host
from harness.nodes import ROOT
from harness.waiting import expect, until

PAGE = ROOT / "docs" / "guide" / "runbooks.md"
VOTERS, JOIN, SECURE = Formation.VOTERS, Formation.JOIN, Formation.SECURE
SCHEMA_SECONDS = 10
TOPICS = "ottla kafka-topics --bootstrap-server localhost:9092"
OFFLINE = f"{TOPICS} --describe --unavailable-partitions"

Scenario = Callable[[HostCluster], None]
SCENARIOS: dict[str, tuple[Scenario, Formation]] = {}


def scenario(*formations: Formation) -> Callable[[Scenario], Scenario]:
    """Registers a scenario for some formations, or for all. It has to leave a whole cluster behind."""

    def register(function: Scenario) -> Scenario:
        for formation in formations or Formation:
            SCENARIOS[f"{function.__name__}-{formation.value}"] = (function, formation)
        return function

    return register


def blocks(section: str) -> list[str]:
    _, found, rest = PAGE.read_text().partition(f"## {section}\n")
    expect(found, f"{PAGE.name} has no section {section!r}")
    return re.findall(r"```console\n(.*?)```", rest.split("\n## ")[0], re.DOTALL)


def follow(cluster: HostCluster, block: str) -> None:
    """Runs a block on the hosts that its first line names, with the changes that the page's text asks for."""
    place, *lines = block.splitlines()
    hosts = [host for host in cluster.hosts if host.name in place]
    expect(hosts, f"a block does not say where it runs: {place}")
    for line in lines:
        for host in hosts:
            if joined := re.fullmatch(r"ottla start --join (\w+):9092 --insecure", line):
                cluster.prepare_join(host, next(member for member in cluster.hosts if member.name == joined[1]))
                start(host)
            elif line.startswith("ottla start"):
                host.start(line)
                host.wait_ready()
            elif line.startswith("ottla recover-quorum"):
                host.shell(f"{line} {FILE}" if cluster.formation is VOTERS else line)
            else:
                host.shell(line)


def registry(cluster: HostCluster, host: Host, path: str, body: object = None) -> str:
    line = f"curl -sS --fail-with-body -m {SCHEMA_SECONDS} http://localhost:8081{path}"
    if cluster.formation is SECURE:
        login = setting(cluster.root / "admin.properties", "sasl.jaas.config")
        line += " -u " + ":".join(re.findall(r'"(.*?)"', login))
    if body:
        line += f" -H 'Content-Type: application/json' -d '{json.dumps(body)}'"
    return host.shell(line)


@scenario()
def setup(cluster: HostCluster) -> None:
    """Each node's registry takes a schema, and all of them serve it."""
    for host in cluster.hosts:
        schema = json.dumps({"type": "record", "name": host.name, "fields": []})
        answer = registry(cluster, host, f"/subjects/{host.name}/versions", {"schema": schema})
        for reader in cluster.hosts:
            found = registry(cluster, reader, f"/schemas/ids/{json.loads(answer)['id']}")
            expect(host.name in found, f"{reader.name} has another schema than {host.name} registered: {found}")


@scenario()
def one_without_disk(cluster: HostCluster) -> None:
    """A node starts empty beside a quorum, takes part in writes, and then gets its disk back."""
    host = cluster.hosts[1]
    host.kill()
    disk = cluster.remove_disk(host)
    start(host)
    new_id = cluster.node_id(host)
    cluster.write()
    cluster.return_disk(host, disk)
    start(host)
    if cluster.formation is not VOTERS:
        expect(new_id != cluster.node_id(host), "the empty node has taken the old id")
        cluster.ottla(f"cluster drain {new_id} --execute")


@scenario(VOTERS)
def disk_returns_out_of_date(cluster: HostCluster) -> None:
    """Node 2 has voted from an empty directory. Its real one comes back beside node 3, which has missed that time."""
    complete, unmounted, lagging = cluster.hosts
    unmounted.kill()
    disk = cluster.remove_disk(unmounted)
    start(unmounted)
    cluster.wait_until_whole()
    cluster.wait_until_restart_is_safe(lagging)
    lagging.stop()
    cluster.write()
    cluster.cut_power()
    cluster.return_disk(unmounted, disk)
    unmounted.start()
    lagging.start()
    cluster.watch(unmounted, lagging)
    start(complete)


@scenario(JOIN, SECURE)
def first_without_disk(cluster: HostCluster) -> None:
    """The first node's command does not found a second cluster, and the others still restart."""
    first, second, _ = cluster.hosts
    first.kill()
    disk = cluster.remove_disk(first)
    first.start()
    cluster.watch(first)
    first.wait_for_refusal("--join")
    expect(READY not in first.output(), "the empty node has served a second cluster")
    second.stop()
    start(second)
    cluster.write()
    cluster.return_disk(first, disk)
    start(first)


def start_without_disks(cluster: HostCluster, empty: list[Host]) -> None:
    cluster.cut_power()
    disks = [cluster.remove_disk(host) for host in empty]
    for host in cluster.hosts:
        host.start()
    cluster.watch(*empty)
    for host in empty:
        expect(READY not in host.output(), f"{host.name} serves without a disk and without a quorum")
    for host, disk in zip(empty, disks, strict=True):
        cluster.return_disk(host, disk)
        start(host)
        cluster.watch(*empty)
    # An empty node with --join may have joined under a new id as soon as the first disk restored the quorum.
    for row in cluster.rows("cluster"):
        if row["broker"] > len(cluster.hosts):
            cluster.ottla(f"cluster drain {row['broker']} --execute")


@scenario()
def first_two_without_disks(cluster: HostCluster) -> None:
    """After a power cut, nodes 1 and 2 start empty. Their disks come back one at a time."""
    start_without_disks(cluster, cluster.hosts[:2])


@scenario(JOIN, SECURE)
def last_two_without_disks(cluster: HostCluster) -> None:
    """The same for the two nodes that joined."""
    start_without_disks(cluster, cluster.hosts[1:])


@scenario()
def not_mounted(cluster: HostCluster) -> None:
    """No node starts below an fstab entry that is not mounted, even if all are empty."""
    cluster.cut_power()
    for host in cluster.hosts:
        disk, mount_point = cluster.remove_disk(host), cluster.directory(host)
        mount_point.mkdir()
        (host.home / "etc/fstab").write_text(f"LABEL=kafka {mount_point} ext4 defaults,nofail 0 2\n")
        host.start()
        host.wait_for_refusal(f"{re.escape(str(mount_point))}.*mounted")
        expect(not any(mount_point.iterdir()), f"{host.name} has written below the mount point")
        subprocess.run(["mount", "--bind", disk, mount_point], check=True)
        cluster.stack.callback(subprocess.run, ["umount", "--lazy", mount_point], check=True)
    start(*cluster.hosts)


@scenario()
def replace_disk(cluster: HostCluster) -> None:
    """The runbook; afterwards the new disk has to stand in for another node."""
    with_voters, with_join = blocks("Replace a disk")
    host, block = (cluster.hosts[1], with_voters) if cluster.formation is VOTERS else (cluster.hosts[0], with_join)
    host.kill()
    cluster.remove_disk(host)
    follow(cluster, block)
    voters = [row["broker"] for row in cluster.rows("cluster") if row["quorum"] != "observer"]
    expect(len(voters) == 3, f"the runbook has ended with the voters {voters}")
    other = cluster.hosts[0 if cluster.formation is VOTERS else 1]
    other.kill()
    cluster.write()
    start(other)


@scenario()
def replace_host(cluster: HostCluster) -> None:
    """A copy of the directory runs at a new address: under the old name with a voter list, otherwise a new one."""
    old, new = cluster.hosts[1], cluster.spare
    old.stop()
    cluster.write()
    cluster.copy_disk(old, cluster.directory(new))
    if cluster.formation is VOTERS:
        cluster.configure(new, old.number)
        new.usual_command = f"bash -c 'hostname {old.name}; exec {new.usual_command}'"
        names = {host.name: host.address for host in (*cluster.hosts, new)} | {old.name: new.address}
        for host in (*cluster.hosts, new, cluster.client):
            host.set_names(names)
    else:
        cluster.prepare_join(new, cluster.hosts[0])
    start(new)
    expect(cluster.node_id(new) == old.number, "the node has not kept its id")
    cluster.wait_until_whole()
    cluster.wait_until_restart_is_safe(cluster.hosts[0])
    cluster.hosts[0].kill()
    cluster.write()
    start(cluster.hosts[0])


@scenario()
def lost_majority(cluster: HostCluster) -> None:
    """The runbook, after the disks of nodes 1 and 2 are lost."""
    mark, join, drain, elect = blocks("Recover from a lost majority")
    *lost, survivor = cluster.hosts
    if cluster.formation is VOTERS:
        survivor.shell(f"{TOPICS} --create --topic on-lost-disks --replica-assignment 1:2")
        cluster.write()
    for host in lost:
        host.kill()
    for host in lost:
        cluster.remove_disk(host)
    survivor.stop()
    follow(cluster, mark)
    if cluster.formation is VOTERS:
        start(survivor, *lost)
        expect("on-lost-disks" in survivor.shell(OFFLINE), "a partition is served without its records")
        for host in lost:
            survivor.shell(re.findall(r"ottla config set broker .*", host.output())[0])
        until("the empty partition has a leader", lambda: "on-lost-disks" not in survivor.shell(OFFLINE))
        follow(cluster, elect)
        until("no partition is offline", lambda: not survivor.shell(OFFLINE))
    else:
        start(survivor)
        follow(cluster, join)
        follow(cluster, drain)


@scenario()
def survivor_with_most_metadata(cluster: HostCluster) -> None:
    """The offsets by which the runbook chooses a survivor put a node that stopped early behind those that crashed."""
    lagging, *complete = cluster.hosts
    cluster.wait_until_restart_is_safe(lagging)
    lagging.stop()
    cluster.write()
    cluster.cut_power()
    line = f"ottla recover-quorum {FILE if cluster.formation is VOTERS else ''}"
    offsets = {host.name: int(re.findall(r"offset (\d+)", host.shell(line))[0]) for host in cluster.hosts}
    is_behind = all(offsets[lagging.name] < offsets[host.name] for host in complete)
    expect(is_behind, f"{lagging.name} has missed a topic, but the offsets are {offsets}")
    start(*cluster.hosts)


@scenario()
def power_loss(cluster: HostCluster) -> None:
    """All nodes die at once, and start in the opposite order."""
    cluster.cut_power()
    start(*reversed(cluster.hosts))


@scenario()
def power_loss_and_old_copy(cluster: HostCluster) -> None:
    """Node 1 comes back from an old copy, first only beside node 2, which has missed the last writes as well."""
    restored, lagging, complete = cluster.hosts
    restored.stop()
    backup = cluster.copy_disk(restored, restored.home / "backup")
    start(restored)
    cluster.wait_until_whole()
    cluster.wait_until_restart_is_safe(lagging)
    lagging.stop()
    cluster.write()
    cluster.cut_power()
    cluster.return_disk(restored, backup)
    restored.start()
    lagging.start()
    cluster.watch(restored, lagging)
    start(complete)


@scenario()
def two_killed(cluster: HostCluster) -> None:
    """Two nodes come back with their commands while the third, which has no quorum, keeps running."""
    for host in cluster.hosts[1:]:
        host.kill()
    cluster.watch(cluster.hosts[0])
    start(*cluster.hosts[1:])


@scenario(JOIN, SECURE)
def without_flags(cluster: HostCluster) -> None:
    """Members keep their addresses."""
    before = [row["address"] for row in cluster.rows("cluster")]
    for host in cluster.hosts:
        host.stop()
        host.usual_command = "ottla start"
        start(host)
        cluster.wait_until_whole()
    after = [row["address"] for row in cluster.rows("cluster")]
    expect(after == before, f"the addresses were {before} and are {after}")


@scenario()
def twin(cluster: HostCluster) -> None:
    """A copy of a running node's directory starts on another host, and does not displace the original."""
    original, copy = cluster.hosts[1], cluster.spare
    cluster.copy_disk(original, cluster.directory(copy))
    if cluster.formation is VOTERS:
        cluster.configure(copy, original.number)
    else:
        cluster.prepare_join(copy, cluster.hosts[0])
    copy.start()
    cluster.watch(original, copy)
    expect(original.is_running(), f"the original has exited: {original.output()[-600:]}")
    expect(READY not in copy.output(), "the copy serves beside the original")
    copy.stop()


@scenario(JOIN)
def unknown_names(cluster: HostCluster) -> None:
    """No host has a default route, or its name in a hosts file: the nodes announce their IP addresses."""
    for row in cluster.rows("cluster"):
        expect(row["address"].startswith("10."), f"node {row['broker']} announces {row['address']}")
    cluster.cut_power()
    start(*cluster.hosts)


@pytest.mark.namespaces
@pytest.mark.requires("ip", "curl")
@pytest.mark.usefixtures("network")
@pytest.mark.parametrize("name", SCENARIOS)
def test_nothing_is_lost(name: str, directory: Path) -> None:
    function, formation = SCENARIOS[name]
    with closing(HostCluster(directory, formation)) as cluster:
        cluster.form(with_names=function is not unknown_names)
        function(cluster)
        cluster.verify()
