"""The runbook "Secure a running cluster" loses no record, on three hosts under a producer.

The commands come from the page. Only `scp` and `systemctl` are replaced.
"""

import itertools
import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness import formation
from harness.hosts import Host
from harness.nodes import ROOT
from harness.waiting import until

PAGE = ROOT / "docs" / "guide" / "runbooks.md"
SECTION = "## Secure a running cluster"
TOPIC = "shop.orders"
RESTART = "systemctl restart ottla\n"


class Producer:
    """Writes numbered records with acks=all until it is stopped."""

    def __init__(self, host: Host, prefix: int, servers: str, properties: str = "") -> None:
        self.output = host.home / f"producer-{prefix}"
        # This tool does not retry by default. After a restart, a broker recognizes only the last batch as a duplicate.
        config = self.output.with_suffix(".properties")
        retries = "retries=2147483647\nenable.idempotence=true\nmax.in.flight.requests.per.connection=1\n"
        config.write_text(properties + retries)
        line = f"exec ottla kafka-verifiable-producer --topic {TOPIC} --throughput 100 --value-prefix {prefix}"
        with self.output.open("w") as out:
            self.process = subprocess.Popen(host.command(f"{line} {servers} --command-config {config}"), stdout=out)
        self.wait_for_progress()

    def events(self, name: str) -> list[dict[str, str]]:
        complete = self.output.read_text().split("\n")[:-1]
        return [event for event in map(json.loads, complete) if event["name"] == name]

    def wait_for_progress(self) -> None:
        before = len(self.events("producer_send_success"))
        until("records are acknowledged", lambda: len(self.events("producer_send_success")) > before + 20)

    def stop(self) -> set[str]:
        """Returns the acknowledged values. No send may have failed."""
        self.wait_for_progress()
        self.process.terminate()
        self.process.wait(60)
        assert not self.events("producer_send_error")
        acknowledged = self.events("producer_send_success")
        times = [int(event["timestamp"]) for event in acknowledged]
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"{len(acknowledged)} records acknowledged, longest pause {pause} ms", flush=True)
        return {event["value"] for event in acknowledged}


def blocks(page: Path) -> list[str]:
    _, found, rest = page.read_text().partition(SECTION)
    assert found, f"{page} has no section {SECTION!r}"
    return re.findall(r"```console\n(.*?)```", rest.split("\n## ")[0], re.DOTALL)


def run_block(hosts: list[Host], block: str) -> None:
    """Runs a block where its first line says. A restart has to be its last command."""
    groups = {
        "# On kafka1": [hosts[:1]],
        "# On each node in turn": [[host] for host in hosts],
        "# On all nodes at the same time": [hosts],
    }
    script = re.sub(r"scp (.*) \$host:/etc/ottla/", rf"cp \1 {hosts[0].home.parent}/$host/etc/ottla/", block)
    for group in groups[block.splitlines()[0]]:
        for host in group:
            host.shell(script.removesuffix(RESTART))
        if block.endswith(RESTART):
            restart(group)


def restart(hosts: list[Host]) -> None:
    def stop_and_start(host: Host) -> None:
        host.stop()
        formation.start(host)

    with ThreadPoolExecutor() as pool:
        list(pool.map(stop_and_start, hosts))


@pytest.mark.namespaces
@pytest.mark.requires("ip", "ss", "openssl")
@pytest.mark.usefixtures("network")
def test_no_record_is_lost(directory: Path, stack: ExitStack) -> None:
    cluster = formation.HostCluster(directory, formation.Formation.VOTERS, with_outages=True)
    stack.callback(cluster.close)
    hosts, first = cluster.hosts, cluster.hosts[0]
    for host in hosts:
        cluster.configure(host, host.number)
    formation.start(*hosts)
    plain = "--bootstrap-server kafka1:9092,kafka2:9092"
    tls = "--bootstrap-server kafka1:9094,kafka2:9094"
    first.shell(f"ottla kafka-topics {plain} --create --topic {TOPIC} --partitions 6 --replication-factor 3")
    producer = Producer(first, 1, plain)
    acknowledged: set[str] = set()
    for block in blocks(PAGE):
        run_block(hosts, block)
        if "ottla user create" in block:
            moved = Producer(first, 2, tls, (first.home / "shop.properties").read_text())
            acknowledged |= producer.stop()
            producer = moved
    acknowledged |= producer.stop()
    consume = f"ottla kafka-console-consumer {tls} --command-config shop.properties --topic {TOPIC}"
    stored = first.shell(f"{consume} --group shop.check --from-beginning --timeout-ms 10000").split()
    assert not acknowledged - set(stored), "acknowledged records are lost"
    for host in hosts:
        assert ":9092 " not in host.shell("ss -Hltn"), f"{host.name} still has its PLAINTEXT listener"
    first.shell("if ottla topic create payroll --config shop.properties; then exit 1; fi")
    print(f"all {len(acknowledged)} acknowledged records were read; the topic has {len(stored)}")
