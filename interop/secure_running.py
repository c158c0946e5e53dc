#!/usr/bin/env python3
"""Runs the runbook "Secure a running cluster" on three hosts under a producer, and checks that no record is lost.

Usage: cargo xtask interop --secure-running

The commands come from the page. Each host has its own network namespace, host name and directory, which stands in for
/etc/ottla and /var/lib/ottla. Only `scp` and `systemctl` are replaced.
"""

import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PAGE = Path(__file__).resolve().parent.parent / "docs" / "guide" / "runbooks.md"
SECTION = "## Secure a running cluster"
ISOLATED = "OTTLA_ISOLATED"
TOPIC = "shop.orders"
RESTART = "systemctl restart ottla\n"


def isolate() -> None:
    """Runs this script again in private namespaces, so that its hosts and processes end with it."""
    if not os.environ.get(ISOLATED):
        as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
        flags = [*as_root, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvpe("unshare", ["unshare", *flags, sys.executable, *sys.argv], {**os.environ, ISOLATED: "1"})


def run(line: str) -> None:
    subprocess.run(line.split(), check=True)


def until(what: str, holds: Callable[[], object], seconds: int = 120) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.1)


class Host:
    """A host `kafkaN` that runs one node."""

    def __init__(self, root: Path, number: int) -> None:
        self.number, self.name, self.namespace = number, f"kafka{number}", f"sec{number}"
        self.root, self.home = root, root / self.name
        self.node: subprocess.Popen[bytes] | None = None
        for directory in ("etc/ottla", "var/lib/ottla"):
            (self.home / directory).mkdir(parents=True)
        run(f"ip netns add {self.namespace}")
        run(f"ip link add to{number} type veth peer name eth0 netns {self.namespace}")
        run(f"ip link set to{number} master bridge up")
        run(f"ip -n {self.namespace} address add 10.9.0.{number}/24 dev eth0")
        for device in ("eth0", "lo"):
            run(f"ip -n {self.namespace} link set {device} up")

    def localize(self, text: str) -> str:
        """Replaces the absolute paths of the page with those of this host."""
        text = re.sub(r"scp (.*) \$host:/etc/ottla/", rf"cp \1 {self.root}/$host/etc/ottla/", text)
        return re.sub(r"(?<!\w)/(etc|var/lib)/ottla", rf"{self.home}/\1/ottla", text)

    def command(self, script: str) -> list[str]:
        setup = f"hostname {self.name}; export HOME={self.home}; cd\n"
        shell = ["bash", "-euo", "pipefail", "-c", setup + self.localize(script)]
        return ["ip", "netns", "exec", self.namespace, "unshare", "--uts", *shell]

    def shell(self, script: str) -> str:
        done = subprocess.run(self.command(script), capture_output=True, text=True, timeout=120, check=False)
        if done.returncode:
            raise RuntimeError(f"on {self.name}:\n{script}\n{done.stdout}{done.stderr}")
        return done.stdout

    def start(self, arguments: str = "/etc/ottla/server.properties") -> None:
        with (self.home / "stdout").open("w") as out, (self.home / "log").open("a") as log:
            self.node = subprocess.Popen(self.command(f"exec ottla start {arguments}"), stdout=out, stderr=log)

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            if self.node is None or self.node.poll() is not None:
                raise RuntimeError(f"{self.name} has exited; see {self.home / 'log'}")
            return "Kafka Server started" in (self.home / "stdout").read_text()

        until(f"{self.name} is ready", is_ready)

    def stop(self) -> None:
        if self.node:
            self.node.terminate()
            self.node.wait(60)

    def restart(self) -> None:
        self.stop()
        self.start()
        self.wait_until_ready()


def create_hosts(root: Path, binary: Path) -> list[Host]:
    (root / "bin").mkdir()
    (root / "bin" / "ottla").symlink_to(binary)
    os.environ["PATH"] = f"{root / 'bin'}:{os.environ['PATH']}"
    (root / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"10.9.0.{n} kafka{n}\n" for n in (1, 2, 3)))
    run(f"mount --bind {root / 'hosts'} /etc/hosts")
    run("mount -t tmpfs none /run")
    run("ip link add bridge type bridge")
    run("ip link set bridge up")
    return [Host(root, number) for number in (1, 2, 3)]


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
        if failed := self.events("producer_send_error"):
            raise RuntimeError(f"{len(failed)} sends failed, the first: {failed[0]}")
        acknowledged = self.events("producer_send_success")
        times = [int(event["timestamp"]) for event in acknowledged]
        pause = max(later - earlier for earlier, later in itertools.pairwise(times))
        print(f"{len(acknowledged)} records acknowledged, longest pause {pause} ms", flush=True)
        return {event["value"] for event in acknowledged}


def blocks(page: Path) -> list[str]:
    _, found, rest = page.read_text().partition(SECTION)
    if not found:
        sys.exit(f"{page} has no section {SECTION!r}")
    return re.findall(r"```console\n(.*?)```", rest.split("\n## ")[0], re.DOTALL)


def run_block(hosts: list[Host], block: str) -> None:
    """Runs a block where its first line says. A restart has to be its last command."""
    groups = {
        "# On kafka1": [hosts[:1]],
        "# On each node in turn": [[host] for host in hosts],
        "# On all nodes at the same time": [hosts],
    }
    for group in groups[block.splitlines()[0]]:
        for host in group:
            host.shell(block.removesuffix(RESTART))
        if block.endswith(RESTART):
            with ThreadPoolExecutor() as pool:
                list(pool.map(Host.restart, group))
            print("restarted", *(host.name for host in group), flush=True)


def start_plain_cluster(hosts: list[Host]) -> None:
    voters = ",".join(f"{host.number}@{host.name}:9093" for host in hosts)
    for host in hosts:
        text = f"node.id={host.number}\nlisteners=PLAINTEXT://:9092\nlog.dirs=/var/lib/ottla\n"
        text += f"controller.quorum.voters={voters}\n"
        (host.home / "etc/ottla/server.properties").write_text(host.localize(text))
        host.start()
    for host in hosts:
        host.wait_until_ready()


def secure(hosts: list[Host], steps: list[str]) -> None:
    first = hosts[0]
    plain = "--bootstrap-server kafka1:9092,kafka2:9092"
    tls = "--bootstrap-server kafka1:9094,kafka2:9094"
    first.shell(f"ottla kafka-topics {plain} --create --topic {TOPIC} --partitions 6 --replication-factor 3")
    producer = Producer(first, 1, plain)
    acknowledged: set[str] = set()
    for block in steps:
        run_block(hosts, block)
        if "ottla user create" in block:
            moved = Producer(first, 2, tls, (first.home / "shop.properties").read_text())
            acknowledged |= producer.stop()
            producer = moved
    acknowledged |= producer.stop()
    consume = f"ottla kafka-console-consumer {tls} --command-config shop.properties --topic {TOPIC}"
    stored = first.shell(f"{consume} --group shop.check --from-beginning --timeout-ms 10000").split()
    if lost := acknowledged - set(stored):
        raise RuntimeError(f"{len(lost)} acknowledged records are lost")
    for host in hosts:
        if ":9092 " in host.shell("ss -Hltn"):
            raise RuntimeError(f"{host.name} still has its PLAINTEXT listener")
    first.shell("if ottla topic create payroll --config shop.properties; then exit 1; fi")
    print(f"all {len(acknowledged)} acknowledged records were read; the topic has {len(stored)}")


def main() -> None:
    if len(sys.argv) > 1 or "OTTLA" not in os.environ:
        sys.exit(__doc__)
    steps = blocks(PAGE)
    isolate()
    root = Path(tempfile.mkdtemp(prefix="secure-running-"))
    print(f"logs are in {root} until the run succeeds", flush=True)
    hosts = create_hosts(root, Path(os.environ["OTTLA"]).resolve())
    start_plain_cluster(hosts)
    secure(hosts, steps)
    for host in hosts:
        host.stop()
    shutil.rmtree(root)


if __name__ == "__main__":
    main()
