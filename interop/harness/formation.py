"""A cluster of three nodes, formed as the guide says, that remembers what it has acknowledged."""

import enum
import itertools
import json
import re
import shutil
import subprocess
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from harness.hosts import Host, run
from harness.local_cluster import Cluster
from harness.waiting import expect, until

TOPIC = "payments"
PARTITIONS = 3
RETENTION = "retention.ms=987654321"
FILE = "/etc/ottla/server.properties"
# Nothing signals that a node will go on waiting, so it is watched for this long: more than the delay of a first start.
WATCH_SECONDS = 8


class Formation(enum.Enum):
    """How the cluster was formed."""

    VOTERS = "voters"
    JOIN = "join"
    SECURE = "secure"


class HostCluster(Cluster[Host]):
    """Hosts 1 to 3, and a spare one. Clients run on a further host, so they use the announced addresses.

    In `settings`, `{host}` stands for the host name. A test that silences hosts needs `with_outages`.
    """

    def __init__(
        self,
        root: Path,
        formation: Formation,
        settings: Mapping[str, str] | None = None,
        *,
        with_outages: bool = False,
        kind: type[Host] = Host,
    ) -> None:
        self.root, self.formation, self.with_outages = root, formation, with_outages
        self.settings = dict(settings or {})
        #: The binary of the nodes that start from now on.
        self.program = "ottla"
        self.port = 9093 if formation is Formation.SECURE else 9092
        self.all_hosts = [kind(root, number, self.port) for number in (1, 2, 3, 4, 9)]
        *self.hosts, self.spare, self.client = self.all_hosts
        super().__init__(root, self.hosts)
        self.id = ""
        self.records: set[str] = set()
        self.topics: set[str] = set()
        self.serial = itertools.count()
        self.programs: list[subprocess.Popen[str]] = []
        if with_outages:
            self.pin_neighbours()

    def pin_neighbours(self) -> None:
        """A failed ARP request would tell the others that a host is gone. Behind a router, nothing does."""
        for host in self.all_hosts:
            link = json.loads(subprocess.check_output(["ip", "-n", host.name, "-json", "link", "show", "eth0"]))[0]
            for other in self.all_hosts:
                if other is not host:
                    run(f"ip -n {other.name} neigh replace {host.address} lladdr {link['address']} dev eth0")

    def directory(self, host: Host) -> Path:
        return host.home / ("var/lib/ottla" if self.formation is Formation.VOTERS else ".local/share/ottla")

    def node_id(self, host: Host) -> int:
        return int(setting(self.directory(host) / "meta.properties", "node.id"))

    def start_command(self, host: Host, arguments: str) -> str:
        overrides = (f"--override {name}={value.format(host=host.name)}" for name, value in self.settings.items())
        return " ".join([self.program, "start", arguments, *overrides])

    def configure(self, host: Host, node_id: int) -> None:
        """Writes the four-line file."""
        voters = ",".join(f"{voter.number}@{voter.name}:9093" for voter in self.hosts)
        text = f"node.id={node_id}\nlisteners=PLAINTEXT://:9092\nlog.dirs=/var/lib/ottla\n"
        Path(host.localize(FILE)).write_text(host.localize(f"{text}controller.quorum.voters={voters}\n"))
        host.usual_command = self.start_command(host, FILE)

    def prepare_join(self, host: Host, member: Host) -> None:
        """Makes joining `member` the usual command of `host`."""
        if self.formation is Formation.SECURE:
            file = self.directory(member) / "node.properties"
            until(f"{file.name} names {member.name}", lambda: setting(file, "bootstrap.servers"))
            shutil.copy(file, host.home)
            host.usual_command = self.start_command(host, "--join node.properties")
        else:
            host.usual_command = self.start_command(host, f"--join {member.name}:9092 --insecure")

    def form(self, *, with_names: bool = True) -> None:
        """Starts the nodes for the first time. Without names, their hosts files know only localhost."""
        first, *others = self.hosts
        if not with_names:
            for host in self.hosts:
                host.set_names({})
        if self.formation is Formation.VOTERS:
            for host in self.hosts:
                self.configure(host, host.number)
            start(*self.hosts)
        else:
            secure = self.formation is Formation.SECURE
            flags = "--secure" if secure else "--listen 0.0.0.0:9092 --insecure"
            first.usual_command = self.start_command(first, flags)
            start(first)
            for host in others:
                self.prepare_join(host, first)
                if not with_names:
                    host.usual_command = host.usual_command.replace(first.name, first.address)
                start(host)
        credentials = self.directory(first) / "client.properties"
        (self.root / "admin.properties").write_text(credentials.read_text() if credentials.exists() else "")
        self.id = setting(self.directory(first) / "meta.properties", "cluster.id")
        self.wait_for_voters()
        self.ottla(f"topic create {TOPIC} --partitions {PARTITIONS} --set {RETENTION}")
        self.write()

    def options(self, via: Host | None = None) -> str:
        """Returns the options for a client of `via`, or of any node that runs."""
        if self.with_outages and not via:
            # A node that runs may be silent, and the spare host may run another cluster.
            return f"--server {self.bootstrap} --config {self.root}/admin.properties"
        running = [host for host in (*self.hosts, self.spare) if host.is_running()]
        expect(via or running, "no node runs")
        return f"--server {(via or running[-1]).name}:{self.port} --config {self.root}/admin.properties"

    def ottla(self, arguments: str, via: Host | None = None) -> str:
        return self.client.shell(f"ottla {arguments} {self.options(via)}")

    def rows(self, arguments: str) -> list[dict[str, Any]]:
        """Returns the rows of a table, or none if the cluster does not answer."""
        done = self.client.attempt(f"ottla {arguments} --format json {self.options()}", 15)
        return list(json.loads(done.stdout)) if done.returncode == 0 else []

    def offer(self, via: Host | None = None, seconds: int = 5) -> bool:
        """Tries to write to each partition. What is acknowledged has to be there in the end."""
        for partition in range(PARTITIONS):
            batch = next(self.serial)
            values = [f"record-{batch}-{number}." for number in range(10)]
            line = f"ottla record write {TOPIC} --partition {partition} {' '.join(values)} {self.options(via)}"
            if self.client.attempt(line, seconds).returncode:
                return False
            self.records.update(values)
        return True

    def watch(self, *hosts: Host) -> None:
        """Offers records for a while to nodes that may have no right to take them."""
        deadline = time.monotonic() + WATCH_SECONDS
        while time.monotonic() < deadline:
            for host in hosts:
                self.offer(host, 2)
            time.sleep(0.3)

    def write(self) -> None:
        """Adds records and metadata."""
        until("records are acknowledged", lambda: self.offer(seconds=20))

        def create_topic() -> bool:
            name = f"marker-{next(self.serial)}"
            line = f"ottla topic create {name} --partitions 1 --replicas 2 {self.options()}"
            created = self.client.attempt(line, 20).returncode == 0
            if created:
                self.topics.add(name)
            return created

        until("a topic is created", create_topic)

    def wait_for_voters(self) -> None:
        def are_three() -> bool:
            rows = self.rows("cluster")
            return len(rows) == 3 and all(row["state"] == "up" and row["quorum"] in ("leader", "voter") for row in rows)

        until("the cluster has three nodes, which are up and vote", are_three)

    def wait_until_whole(self) -> None:
        def is_in_sync() -> bool:
            rows = self.rows(f"topic show {TOPIC}")
            return len(rows) == PARTITIONS and all(len(str(row["in_sync"]).split(",")) == 3 for row in rows)

        self.wait_for_voters()
        until("each partition has three replicas in sync", is_in_sync)

    def wait_until_restart_is_safe(self, host: Host) -> None:
        line = f"ottla cluster restart-safe {self.node_id(host)} {self.options()}"
        until(f"{host.name} can be stopped", lambda: self.client.attempt(line, 15).returncode == 0)

    def verify(self) -> None:
        """Checks that the cluster is whole, takes writes, and has all that it acknowledged on every node."""
        self.wait_until_whole()
        self.write()
        running = [host for host in (*self.hosts, self.spare) if host.is_running()]
        expect(len(running) == 3, f"{len(running)} nodes run")
        lines = self.ottla(f"record read {TOPIC} --format json").splitlines()
        lost = self.records - {json.loads(line)["value"] for line in lines}
        expect(not lost, f"{len(lost)} of {len(self.records)} acknowledged records are lost")
        for host in running:
            expect(self.id in self.ottla("cluster", host), f"{host.name} is in another cluster")
            missing = self.topics - set(self.ottla("topic", host).split())
            expect(not missing, f"{host.name} lacks the topics {sorted(missing)}")
            self.wait_for_records_on_disk(host)
        expect(RETENTION.split("=")[1] in self.ottla(f"config show topic {TOPIC}"), "the topic has lost its setting")

    def wait_for_records_on_disk(self, host: Host) -> None:
        def has_all() -> bool:
            segments = b"".join(path.read_bytes() for path in self.directory(host).glob(f"{TOPIC}-?/*.log"))
            return all(value.encode() in segments for value in self.records)

        until(f"the disk of {host.name} has every acknowledged record", has_all, 20)

    def remove_disk(self, host: Host) -> Path:
        """Moves the data directory aside, and returns where it is."""
        return self.directory(host).rename(host.home / f"disk-{next(self.serial)}")

    def return_disk(self, host: Host, disk: Path) -> None:
        """Stops the node and puts `disk` in the place of whatever the node has made meanwhile."""
        host.stop()
        if self.directory(host).exists():
            self.remove_disk(host)
        disk.rename(self.directory(host))

    def copy_disk(self, host: Host, target: Path) -> Path:
        target.parent.mkdir(parents=True, exist_ok=True)
        host.shell(f"cp -a {self.directory(host).relative_to(host.home)} {target}")
        return target

    def cut_power(self) -> None:
        """Kills all nodes. The file that a node keeps while it runs vouches for the page cache, so it goes too."""
        for host in self.hosts:
            host.kill()
        for host in self.hosts:
            (self.directory(host) / ".ottla_running").unlink(missing_ok=True)

    def spawn(self, name: str, line: str, host: Host | None = None) -> subprocess.Popen[str]:
        """Starts a program that runs until the cluster is closed, by default on the client's host."""
        host = host or self.client
        with (host.home / f"{name}.log").open("a") as log:
            command = host.command(f"exec {line}")
            program = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        self.programs.append(program)
        return program

    def close(self) -> None:
        for program in self.programs:
            program.kill()
            program.wait()
        for host in self.all_hosts:
            host.kill()
            remove(host)
        super().close()


def remove(host: Host) -> None:
    """Frees the name and address of a host for the next test."""
    run(f"ip link delete to{host.number}")
    run(f"ip netns delete {host.name}")


def setting(file: Path, key: str) -> str:
    return str(re.findall(rf"^{re.escape(key)}=(.*)$", file.read_text(), re.MULTILINE)[-1])


def start(*hosts: Host) -> None:
    """Starts nodes together, with their usual commands."""
    for host in hosts:
        host.start()
    for host in hosts:
        host.wait_ready()
