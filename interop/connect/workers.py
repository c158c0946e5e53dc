"""Workers of Kafka Connect that share a group, Apache Kafka's and Ottla's, on the same settings."""

import json
import os
import pathlib
import subprocess
import sys
import time
import urllib.error
import urllib.request

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness.nodes import CACHE, HERE, KAFKA_CONNECTORS, free_port  # noqa: E402

FOLDER = CACHE / "connect-run"
INTERNAL = ["configs", "offsets", "status"]


def worker_libs():
    """The folder with the jars of Apache Kafka's worker, fetched once by Maven coordinates."""
    libs, pom = CACHE / f"connect-{KAFKA_CONNECTORS}", HERE / "connect" / "pom.xml"
    if not (libs / ".complete").exists():
        print("fetching Apache Kafka's worker of Kafka Connect ...", file=sys.stderr)
        subprocess.run(["mvn", "-q", "-B", "-f", str(pom), f"-Dkafka.version={KAFKA_CONNECTORS}",
                        "dependency:copy-dependencies", f"-DoutputDirectory={libs}"], check=True, stdout=sys.stderr)
        (libs / ".complete").touch()
    return libs


class Worker:
    """A worker of a group. Workers with the same group share what is stored."""

    def __init__(self, kind, bootstrap, group, folder, more=()):
        self.kind, self.port, self.group = kind, free_port(), group
        self.folder = pathlib.Path(folder)
        self.folder.mkdir(parents=True, exist_ok=True)
        self.file = self.folder / f"{kind}.properties"
        lines = {
            "bootstrap.servers": bootstrap, "group.id": group, "listeners": f"http://127.0.0.1:{self.port}",
            "key.converter": "org.apache.kafka.connect.json.JsonConverter",
            "value.converter": "org.apache.kafka.connect.json.JsonConverter",
            "config.storage.topic": f"{group}-configs", "offset.storage.topic": f"{group}-offsets",
            "status.storage.topic": f"{group}-status", "offset.storage.partitions": 2, "status.storage.partitions": 2,
            "config.storage.replication.factor": 1, "offset.storage.replication.factor": 1,
            "status.storage.replication.factor": 1, "offset.flush.interval.ms": 500,
            "scheduled.rebalance.max.delay.ms": 0, "session.timeout.ms": 6000,
            "heartbeat.interval.ms": 1000, "consumer.session.timeout.ms": 6000, "plugin.discovery": "only_scan" if kind == "apache" else "",
            **dict(more),
        }
        self.file.write_text("".join(f"{name}={value}\n" for name, value in lines.items() if value != ""))
        self.process = None

    def command(self):
        if self.kind == "ottla":
            return [os.environ["OTTLA"], "connect-distributed", str(self.file)]
        return ["java", "-Xmx384m", f"-Dlog4j2.configurationFile={HERE / 'apache' / 'log4j2.properties'}",
                "-cp", f"{worker_libs()}/*", "org.apache.kafka.connect.cli.ConnectDistributed", str(self.file)]

    def start(self):
        self.log = self.folder / f"{self.kind}.log"
        self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=self.log.open("ab"), stderr=subprocess.STDOUT)
        wait(lambda: self.ask("GET", "/connectors")[0] == 200 or None, 180, f"{self.kind} does not answer, see {self.log}")
        return self

    def stop(self, kill=False):
        if self.process and self.process.poll() is None:
            self.process.kill() if kill else self.process.terminate()
            self.process.wait(60)

    def ask(self, method, path, body=None):
        data = body if isinstance(body, (bytes, type(None))) else json.dumps(body).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", data, {"Content-Type": "application/json"}, method=method)
        try:
            with urllib.request.urlopen(request, timeout=90) as answer:
                status, text = answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            status, text = error.code, error.read().decode()
        except OSError:
            return 0, None
        try:
            return status, json.loads(text) if text else None
        except ValueError:
            return status, text


def wait(done, seconds, what):
    until = time.time() + seconds
    while time.time() < until:
        found = done()
        if found is not None:
            return found
        time.sleep(0.1)
    raise TimeoutError(what)


def settled(worker, name, state, tasks):
    """Waits until a connector and all its tasks have a state."""
    def look():
        status, found = worker.ask("GET", f"/connectors/{name}/status")
        if status != 200 or found["connector"]["state"] != state or len(found["tasks"]) != tasks:
            return None
        return True if all(task["state"] == state for task in found["tasks"]) else None
    return wait(look, 60, f"{worker.kind}: {name} is not {state} with {tasks} tasks: {worker.ask('GET', f'/connectors/{name}/status')}")


def create(worker, name, settings):
    """Creates a connector; while the group rebalances, nobody can."""
    wait(lambda: worker.ask("PUT", f"/connectors/{name}/config", settings)[0] in (200, 201) or None, 60, f"{name} is not created")


def kcat(bootstrap, topic, *more):
    """What kcat reads of a topic up to its end, nothing while there is none; of transactions only what is committed."""
    command = ["kcat", "-b", bootstrap, "-C", "-t", topic, "-e", "-q", "-X", "isolation.level=read_committed", *more]
    return subprocess.run(command, capture_output=True, timeout=300).stdout.decode()
