"""Workers of Kafka Connect, Apache Kafka's with the vendors' connectors and Ottla's, on the same files."""

import json
import pathlib
import subprocess
import time
import urllib.error
import urllib.request

from servers import FOLDER, HERE, nodes, quiet

MONGO = "org.mongodb.kafka:mongo-kafka-connect:2.0.1"


def plugins():
    """The vendors' connectors, fetched once by Maven coordinates."""
    folder = FOLDER / "plugins"
    if not (folder / ".complete").exists():
        quiet(["mvn", "-q", "-B", "-f", HERE / "plugins.xml", "dependency:copy-dependencies", "-DincludeScope=runtime",
               f"-DoutputDirectory={folder / 'jdbc'}"])
        group, artifact, version = MONGO.split(":")
        pom = FOLDER / "mongo.xml"
        pom.write_text('<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion><groupId>i</groupId>'
                       "<artifactId>mongo</artifactId><version>1</version><dependencies><dependency>"
                       f"<groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>{version}</version>"
                       "</dependency></dependencies></project>")
        quiet(["mvn", "-q", "-B", "-f", pom, "dependency:copy-dependencies", "-DincludeScope=runtime",
               f"-DoutputDirectory={folder / 'mongo'}"])
        for jar in [*folder.glob("mongo/connect-api-*"), *folder.glob("mongo/kafka-clients-*")]:
            jar.unlink()
        (folder / ".complete").touch()
    return folder


def libs():
    """Apache Kafka's worker, in the folder that connect.py uses too."""
    folder = nodes.CACHE / f"connect-{nodes.KAFKA_CONNECTORS}"
    if not (folder / ".complete").exists():
        quiet(["mvn", "-q", "-B", "-f", nodes.HERE / "connect" / "pom.xml", "dependency:copy-dependencies",
               f"-Dkafka.version={nodes.KAFKA_CONNECTORS}", f"-DoutputDirectory={folder}"])
        (folder / ".complete").touch()
    return folder


class Worker:
    """A standalone worker. `connectors` maps names to settings."""

    def __init__(self, folder, bootstrap, connectors, settings=None):
        self.folder, self.port = pathlib.Path(folder), nodes.free_port()
        self.connectors, self.process = connectors, None
        self.folder.mkdir(parents=True, exist_ok=True)
        converter = "org.apache.kafka.connect.json.JsonConverter"
        self.write("worker", {
            "bootstrap.servers": bootstrap, "key.converter": converter, "value.converter": converter,
            "offset.storage.file.filename": self.folder / "offsets", "offset.flush.interval.ms": 1000,
            "consumer.auto.offset.reset": "earliest", "listeners": f"http://127.0.0.1:{self.port}", **self.more(), **(settings or {})})
        for name, settings in connectors.items():
            self.write(name, {"name": name, **settings})

    def more(self):
        return {}

    def write(self, name, settings):
        lines = (f"{key}={str(value)}\n" for key, value in settings.items())
        (self.folder / f"{name}.properties").write_text("".join(lines))

    def files(self):
        return [self.folder / f"{name}.properties" for name in ["worker", *self.connectors]]

    def start(self):
        log = (self.folder / "log").open("ab")
        command = [str(part) for part in self.command()]
        self.process = subprocess.Popen(command, stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        return self

    def kill(self):
        self.process.kill()
        self.process.wait()

    def stop(self):
        self.process.terminate()
        self.process.wait(60)

    def ask(self, path):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}{path}", timeout=10) as answer:
            return json.load(answer)

    def check(self):
        """Ends the run if a connector has failed: nothing would come any more."""
        if self.process.poll() is not None:
            raise RuntimeError(f"{self.name} ended, see {self.folder}/log")
        try:
            states = self.ask("/connectors?expand=status")
        except (OSError, urllib.error.URLError):
            return
        for name, state in states.items():
            for task in state["status"]["tasks"]:
                if task["state"] == "FAILED":
                    raise RuntimeError(f"{self.name}: {name} failed: {task.get('trace', '')[:1500]}")

    def until(self, done, seconds=180):
        """Waits until `done()` is true, and returns the seconds it took."""
        begun = time.monotonic()
        while not done():
            self.check()
            if time.monotonic() > begun + seconds:
                raise TimeoutError(f"{self.name} is not done after {seconds} s, see {self.folder}/log")
            time.sleep(0.2)
        return time.monotonic() - begun

    def cpu_seconds(self):
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return sum(int(field) for field in fields[11:13]) / 100


class Apache(Worker):
    name = "Apache Kafka's worker"

    def more(self):
        return {"plugin.path": plugins(), "plugin.discovery": "only_scan"}

    def command(self):
        return ["java", "-Xmx700m", f"-Dlog4j2.configurationFile={nodes.HERE / 'apache' / 'log4j2.properties'}", "-cp",
                f"{libs()}/*", "org.apache.kafka.connect.cli.ConnectStandalone", *self.files()]


class Ottla(Worker):
    name = "Ottla's worker"

    def command(self):
        return [nodes.Ottla.binary(), "connect-standalone", *self.files()]
