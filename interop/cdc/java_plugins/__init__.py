"""Installs the Java worker and its plugins for the nodes of a test, and finds their JVMs."""

import contextlib
import shutil
import zipfile
from pathlib import Path

import pytest

from harness import jars
from harness.nodes import ROOT
from harness.servers import output

SERVICES = "META-INF/services/org.apache.kafka.connect"
MONGO_SINK = "com.mongodb.kafka.connect.MongoSinkConnector"
JSON = {f"{side}.converter": "org.apache.kafka.connect.json.JsonConverter" for side in ("key", "value")}


def worker_jars() -> Path:
    """Those of the image's Java variant."""
    return jars.of_project("java-worker", (ROOT / "deploy/container/java.xml").read_text())


def real_plugins() -> dict[str, Path]:
    return {
        "debezium": jars.debezium("postgres"),
        "mongo": jars.plugin("org.mongodb.kafka:mongo-kafka-connect:2.0.1"),
        "iceberg": jars.plugin("org.apache.iceberg:iceberg-kafka-connect-transforms:1.10.1"),
    }


def iceberg_sink() -> Path:
    """Apache Iceberg's sink connector, with what it needs for a warehouse in a directory."""
    iceberg = [f"org.apache.iceberg:iceberg-{it}:1.10.1" for it in ("kafka-connect", "parquet", "orc")]
    hadoop = [f"org.apache.hadoop:hadoop-client-{it}:3.5.0" for it in ("api", "runtime")]
    return jars.of_project("iceberg-sink", jars.project_of(*iceberg, *hadoop))


def install(directory: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Installs the worker and the plugins of this directory. Returns the nodes' settings."""
    plugins, classes, options = directory / "plugins", directory / "classes", directory / "java.options"
    plugins.mkdir()
    (directory / "libs").symlink_to(worker_jars())
    monkeypatch.setenv("KAFKA_HOME", str(directory))
    sources = Path(__file__).parent.glob("*.java")
    output("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", f"{worker_jars()}/*", "-d", classes, *sources)
    with zipfile.ZipFile(plugins / "example.jar", "w") as jar:
        for file in classes.rglob("*.class"):
            jar.write(file, file.relative_to(classes))
        jar.writestr(f"{SERVICES}.source.SourceConnector", "example.Numbers")
        jar.writestr(f"{SERVICES}.transforms.Transformation", "example.Exclaim")
    options.write_text("-Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC")
    java = {
        "options": f"@{options}", "plugin.discovery": "service_load", "scheduled.rebalance.max.delay.ms": "0",
        "offset.flush.interval.ms": "2000", "offset.storage.partitions": "1", "status.storage.partitions": "1",
        # On a loaded host, the first login of a JVM takes longer than the default.
        "socket.connection.setup.timeout.ms": "60000", "socket.connection.setup.timeout.max.ms": "60000",
    }
    return {"connect.plugin.path": str(plugins)} | {f"connect.java.{name}": value for name, value in java.items()}


def add_converter(directory: Path, name: str) -> None:
    """Adds a plugin with the class in `converter`, moved to the package of this full name."""
    classes, source = directory / "converter", directory / "AvroConverter.java"
    code = (Path(__file__).parent / "converter" / source.name).read_text()
    source.write_text(code.replace("io.confluent.connect.avro", name.rpartition(".")[0]))
    output("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", f"{worker_jars()}/*", "-d", classes, source)
    with zipfile.ZipFile(directory / "plugins/converter.jar", "w") as jar:
        for file in classes.rglob("*.class"):
            jar.write(file, file.relative_to(classes))
        jar.writestr(f"{SERVICES}.storage.Converter", name)


def add_real_plugins(directory: Path) -> None:
    for name, source in real_plugins().items():
        shutil.copytree(source, directory / "plugins" / name)
    # Without a manifest, each JVM would have to scan all jars.
    with zipfile.ZipFile(directory / "plugins/mongo/manifest.jar", "w") as jar:
        jar.writestr(f"{SERVICES}.sink.SinkConnector", MONGO_SINK)


def processes() -> dict[int, tuple[str, int]]:
    """The name and the parent of each process that has not ended."""
    found = {}
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                name, _, rest = (entry / "stat").read_text().partition("(")[2].rpartition(")")
                state, parent = rest.split()[:2]
                if state != "Z":
                    found[int(entry.name)] = name, int(parent)
    return found


def jvms(node: int) -> list[int]:
    """A node's JVMs are children of its watchdogs."""
    running = processes()
    watchdogs = {pid for pid, (_, parent) in running.items() if parent == node}
    return [pid for pid, (name, parent) in running.items() if name == "java" and parent in watchdogs]
