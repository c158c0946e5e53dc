"""Cluster settings: nodes that join and restart without flags, on MinIO.

They inherit the settings, also after an upgrade from 0.2.0. A node without credentials or a key gets no replicas or
jobs that need them.
"""

import base64
import contextlib
import json
import os
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from harness import builds, nodes
from harness.eventually import eventually
from harness.local_cluster import free_port_pair
from harness.servers import Minio, started
from harness.waiting import TIMEOUT_SECONDS, expect, succeed, until

pytestmark = pytest.mark.requires("micromamba")

PASSPHRASE = "correct horse battery"
AUDIT = "--override audit.log.topic=audit"
TIERED = "--set remote.storage.enable=true --set segment.bytes=1048576"
FLAGS = (
    "--tiered-storage s3://lake/tier --override backup.url=s3://lake/backups --override backup.interval.ms=2000 "
    "--override iceberg.warehouse.url=s3://lake/tables"
)


class Node:
    def __init__(self, site: Site, name: str) -> None:
        self.site, self.data, self.log = site, site.directory / name, site.directory / f"{name}.log"
        self.address = f"127.0.0.1:{free_port_pair()}"
        self.process: subprocess.Popen[bytes] | None = None
        site.stack.callback(self.stop, kill=True)

    def start(self, flags: str = "", *words: str, secret: str = Minio.SECRET, binary: Path | None = None) -> Node:
        """Starts the node, and waits until it is ready. An empty `secret` leaves out the credentials."""
        # The default ports of the services belong to the host.
        own = f"--data-dir {self.data} --listen {self.address} --override services.enabled= "
        own += "--override offsets.topic.num.partitions=1 "
        own += "--override rlmm.config.remote.log.metadata.topic.num.partitions=1"
        command = [str(binary or nodes.Ottla.binary()), "start", *own.split(), *flags.split(), *words]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self.site.environment(secret))
        process = self.process

        def is_ready() -> bool:
            expect(process.poll() is None, self.log.read_text())
            return "Successfully started Ottla" in self.log.read_text()

        until(f"{self.address} is ready", is_ready)
        return self

    def stop(self, kill: bool = False) -> None:
        if self.process:
            self.process.kill() if kill else self.process.terminate()
            self.process.wait(TIMEOUT_SECONDS)
            self.process = None

    def restart(self, flags: str = "", **options: Any) -> None:
        self.stop()
        self.start(flags, **options)

    def run(self, line: str, stdin: str = "", config: Path | None = None) -> subprocess.CompletedProcess[str]:
        login = config or self.data / "client.properties"
        words = [nodes.Ottla.binary(), *line.split(), "--server", self.address]
        words += ["--config", str(login)] if login.exists() else []
        return subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS,
                              env=self.site.environment(Minio.SECRET), check=False)

    def __call__(self, line: str, stdin: str = "") -> str:
        """Returns both outputs of a command that has to succeed."""
        done = self.run(line, stdin)
        expect(done.returncode == 0, f"{line}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def rejects(self, line: str, config: Path | None = None) -> str:
        done = self.run(line, config=config)
        expect(done.returncode == 1, f"{line}: {done.stdout}{done.stderr}")
        return done.stderr

    def drain_until(self, broker: int, text: str) -> None:
        """Runs a drain until it has printed a text. It would wait for its node to stop."""
        words = [nodes.Ottla.binary(), "cluster", "drain", str(broker), "--execute", "--server", self.address]
        printed = self.site.directory / "drain.log"
        with printed.open("w") as log, subprocess.Popen(words, stdout=log, stderr=log) as drain:
            try:
                succeed(lambda: expect(text in printed.read_text(), printed.read_text()))
            finally:
                drain.kill()

    def json(self, line: str) -> Any:
        done = self.run(f"{line} --format json")
        expect(done.stdout, f"{line}: {done.stderr}")
        return json.loads(done.stdout)

    def status(self) -> str:
        return self.run("status").stdout

    def stored(self) -> dict[str, str]:
        return {row["setting"]: row["value"] for row in self.json("config show cluster") if row["from"] == "cluster"}

    def job(self, kind: str) -> list[Any]:
        return [job for job in self.json("job list") if job["kind"] == kind]


class Site:
    def __init__(self, stack: contextlib.ExitStack, directory: Path) -> None:
        self.stack, self.directory = stack, directory
        self.minio = started(stack, Minio(directory / "minio"))
        self.minio.sink("lake")

    def environment(self, secret: str) -> dict[str, str]:
        variables = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "AWS_ENDPOINT_URL": self.minio.url}
        return variables | ({"AWS_ACCESS_KEY_ID": Minio.KEY, "AWS_SECRET_ACCESS_KEY": secret} if secret else {})

    def backups(self, prefix: str = "backups") -> set[str]:
        return {key for key in self.minio.objects("lake") if key.startswith(f"{prefix}/backups/")}

    def await_backup(self, prefix: str = "backups") -> None:
        before = self.backups(prefix)
        until(f"a new backup in {prefix}", lambda: self.backups(prefix) - before)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        yield Site(stack, tmp_path)


def test_a_secure_node_joins_and_restarts_without_flags(site: Site) -> None:
    first = Node(site, "first").start(f"--secure {FLAGS} {AUDIT}", "--override", f"backup.passphrase={PASSPHRASE}")
    first(f"topic create orders --partitions 2 {TIERED} --set iceberg.enable=true")
    first("record write orders", '{"n": 1}\n')
    second = Node(site, "second").start(f"--join {first.data / 'node.properties'}")
    assert "cluster settings" not in second.log.read_text()
    first(f"topic create copies --replication-factor 2 {TIERED}")

    # A power loss.
    first.stop(kill=True)
    second.stop(kill=True)
    with ThreadPoolExecutor() as pool:
        list(pool.map(Node.start, (first, second), (AUDIT, "")))
    site.await_backup()
    eventually("the table", lambda: [job["state"] for job in first.job("table")], ["running"])
    for node in (first, second):
        assert "lacks" not in node.log.read_text()
    assert first("config get broker 2 remote.log.storage.url").strip() == "s3://lake/tier"

    shown = [first(line) for line in ("config show cluster", "config list", "config show broker 2 --all", "history")]
    assert first("config get cluster backup.passphrase").strip() == "(secret)"
    assert not [text for text in shown if PASSPHRASE in text]
    for node in (first, second):
        files = [path for path in node.data.rglob("*") if path.is_file() and "ballast" not in path.name]
        assert not [path for path in files if PASSPHRASE.encode() in path.read_bytes()]
        assert (node.data / "settings.key").stat().st_mode & 0o077 == 0

    eve = site.directory / "eve.properties"
    first(f"user create eve --save {eve}")
    first("role grant ClusterAdmin --to User:eve")
    succeed(lambda: expect("s3://lake/tier" in first.run("config show cluster", config=eve).stdout, "eve sees nothing"))
    assert "super user" in first.rejects("config set cluster backup.url=s3://lake/eve", eve)
    assert "reserved" in first.rejects("config set broker all cluster.setting.backup.url=s3://lake/eve")
    until("the audit log has the attempt", lambda: [
        line for line in first("record read audit --from beginning --until end").splitlines()
        if "AlterClusterSettings" in line and "User:eve" in line and "CLUSTER_AUTHORIZATION_FAILED" in line
    ])


def test_a_command_changes_the_settings_and_can_be_undone(site: Site) -> None:
    node = Node(site, "node").start()
    node("topic create orders")
    assert node.stored() == {} and not (node.data / "settings.key").exists()
    secret = "--from-file backup.passphrase=/dev/stdin"
    node(f"config set cluster backup.url=s3://lake/backups backup.interval.ms=2s {secret}", f"{PASSPHRASE}\n")
    site.await_backup()
    node("config set cluster backup.url=s3://lake/other")
    site.await_backup("other")
    history = node("history")
    assert "backup.url of the cluster" in history and "s3://lake/other" in history and PASSPHRASE not in history
    node("undo --execute")
    assert node("config get cluster backup.url").strip() == "s3://lake/backups"
    node("config set cluster backup.url=")
    assert node.job("backup") == []

    assert "cannot use this backup.url" in node.rejects("config set cluster backup.url=s3://no-such-bucket")
    assert "not a cluster setting" in node.rejects("config set cluster num.partitions=3")
    assert "config set cluster" in node.rejects("config set broker all backup.url=s3://lake/x")

    port = nodes.free_port()
    told = node(f"config set cluster remote.log.storage.url=s3://lake/tier amqp.listeners=amqp://127.0.0.1:{port}")
    assert "broker 1: it needs a restart to apply amqp.listeners, remote.log.storage.url" in told
    until("the restart is a problem", lambda: "needs a restart" in node.status())
    assert "cannot use the cluster's tiered storage" in node.rejects(f"topic create old {TIERED}")
    node("config set cluster services.expose=true")
    node.restart()
    socket.create_connection(("127.0.0.1", port)).close()
    assert "only a secure node inherits services.expose" in node.log.read_text()
    node("config unset cluster services.expose")
    node(f"topic create old {TIERED}")
    assert "holds the tiered topic old" in node.rejects("config set cluster remote.log.storage.url=s3://lake/new")

    node.restart("--override backup.url=s3://lake/own")
    site.await_backup("own")
    until("the difference is a problem", lambda: "backup.url=s3://lake/own (command line)" in node.status())


def test_an_inherited_metrics_port_is_opened(site: Site) -> None:
    node, port = Node(site, "node").start(), nodes.free_port()
    node(f"config set cluster metrics.listeners=http://127.0.0.1:{port}")
    node.restart()
    socket.create_connection(("127.0.0.1", port)).close()


def test_an_inherited_port_that_is_taken_does_not_stop_the_node(site: Site) -> None:
    node = Node(site, "node").start()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        node(f"config set cluster metrics.listeners=http://{address} amqp.listeners=amqp://{address}")
        node.restart()
    assert "failed to start" in node.log.read_text() and "cannot serve metrics" in node.log.read_text()


def test_a_node_without_credentials_gets_no_replicas_or_jobs_that_need_them(site: Site) -> None:
    first = Node(site, "first").start(FLAGS)
    first(f"topic create orders {TIERED}")
    second = Node(site, "second").start(f"--join {first.address}", secret="")
    for effect in ("cannot take backups", "gets no replicas of tiered topics", "writes no Iceberg tables"):
        assert f"it {effect}: " in second.log.read_text()
    until("it is a problem", lambda: "Broker 2 cannot use something" in first.status())

    for number in range(6):
        first(f"topic create t{number} --replication-factor 1 {TIERED} --set iceberg.enable=true")
    assert not list(second.data.glob("t?-0"))
    eventually("the tables", lambda: [(it["broker"], it["state"]) for it in first.job("table")], [(1, "running")] * 6)
    assert "Broker 2 cannot use" in first.rejects(f"topic create wide --replication-factor 2 {TIERED}")
    first("topic create plain --replication-factor 2")

    second.restart(secret="a wrong secret key")
    assert "gets no replicas of tiered topics" in second.log.read_text()
    second.restart()
    first(f"topic create wide --replication-factor 2 {TIERED}")
    until("the problem ends", lambda: "Broker 2 cannot use something" not in first.status())


def test_a_drain_waits_for_a_node_that_has_the_key(site: Site) -> None:
    keys = site.directory / "keys"
    keys.write_text(f"pii:1={base64.b64encode(os.urandom(32)).decode()}\n")
    with_key = f"--override encryption.key.file={keys}"
    first = Node(site, "first").start(with_key)
    Node(site, "second").start(f"--join {first.address} {with_key}")
    first("topic create people --replication-factor 2 --set encryption.key=pii")
    third = Node(site, "third").start(f"--join {first.address}")
    assert "no replicas of topics with the encryption key pii" in third.log.read_text()
    assert "Repair and restart broker 3" in first.rejects("cluster drain 2 --execute")
    third.restart(with_key)
    first.drain_until(2, "node 2 is drained")
    assert (third.data / "people-0").exists()


def test_an_earlier_release_upgrades_with_its_flags_and_rolls_back(site: Site) -> None:
    old = builds.release_0_2()
    flags = f"{FLAGS} --override backup.passphrase=sesame"

    def upgrade(node: Node, flags: str = "") -> None:
        node.stop()
        # The earlier release leaves the lock of a running prune, which takes five minutes to expire.
        for key in site.minio.objects("lake"):
            if key.startswith("backups/locks/prune-"):
                site.minio.request("DELETE", f"lake/{key}")
        node.start(flags)

    first = Node(site, "first").start(flags, binary=old)
    second = Node(site, "second").start(f"--join {first.address} {flags}", binary=old)
    succeed(lambda: first(f"topic create orders --replication-factor 2 {TIERED}"))
    first("record write orders apples")
    upgrade(second, flags)
    assert succeed(second.stored) == {}
    upgrade(first, flags)
    eventually("the stored tier", lambda: first.stored().get("remote.log.storage.url"), "s3://lake/tier")
    for node in (second, first):
        node.restart()
    site.await_backup()
    for node in (second, first):
        node.restart(flags, binary=old)
    site.await_backup()
    assert "apples" in succeed(lambda: first("record read orders --from beginning --until end"))
    first("config set broker all log.retention.ms=86400000")
    for node in (second, first):
        upgrade(node)
    site.await_backup()


def test_a_reassignment_that_copies_nothing_says_why(site: Site) -> None:
    timers = ("remote.log.manager.task.interval.ms", "log.retention.check.interval.ms", "log.initial.task.delay.ms")
    quick = " ".join(f"--override {name}=500" for name in timers)
    first = Node(site, "first").start(f"--tiered-storage s3://lake/tier {quick}")
    second = Node(site, "second").start(f"--join {first.address} {quick}")
    first(f"topic create orders --replication-factor 2 {TIERED} --set local.retention.ms=1000")
    first("record write orders", "".join(f"{os.urandom(500).hex()}\n" for _ in range(3000)))
    oldest = f"orders-0/{0:020}.log"
    until("a segment is only in the store", lambda: not any((it.data / oldest).exists() for it in (first, second)))
    # An earlier release inherits nothing, and does not say so.
    Node(site, "third").start(f"--join {first.address}", binary=builds.release_0_2())
    first.drain_until(2, "nothing is being copied; broker 3: it has no tiered storage, which topic orders needs")
