"""Apache Iceberg's sink connector on Apache Kafka's Connect worker, with its tables in a directory."""

import hashlib
import json
from pathlib import Path

from harness import install, jars
from harness.servers import output
from harness.worker import STRING, Worker, apache_worker_libraries
from jvm import HADOOP, iceberg

CONVERTER = Path(__file__).with_name("FixedAvroConverter.java")
CONNECTOR = "org.apache.iceberg.connect.IcebergSinkConnector"
AVRO_DATA = "io.apicurio:apicurio-registry-utils-converter:2.6.13.Final"


def plugin() -> Path:
    """Returns a directory with the connector and the converter. Maven Central has neither as a ready plugin."""
    project = jars.project_of(*iceberg("kafka-connect", "core", "parquet", "orc"), *HADOOP, AVRO_DATA)
    libraries = jars.of_project("iceberg-sink", project, "-DexcludeGroupIds=org.apache.kafka")

    def build(directory: Path) -> None:
        services = directory / "classes" / "META-INF" / "services"
        services.mkdir(parents=True)
        (services / "org.apache.kafka.connect.storage.Converter").write_text(CONVERTER.stem)
        (services / "org.apache.kafka.connect.sink.SinkConnector").write_text(CONNECTOR)
        (directory / "sink").mkdir()
        classpath = f"{libraries}/*:{apache_worker_libraries()}/*"
        output("javac", "-proc:none", "-cp", classpath, "-d", directory / "classes", CONVERTER)
        output("jar", "cf", directory / "sink" / "converter.jar", "-C", directory / "classes", ".")
        for jar in libraries.glob("*.jar"):
            (directory / "sink" / jar.name).hardlink_to(jar)

    digest = hashlib.sha256(CONVERTER.read_bytes()).hexdigest()[:8]
    return install.installed(f"{libraries.name}-{digest}", build) / "sink"


class Sink(Worker):
    def __init__(self, directory: Path, bootstrap: str) -> None:
        super().__init__(directory, bootstrap, kind="apache", plugins=[plugin()], jvm="-Xmx2g")

    def copy(self, topic: str, schema: object, table: str, count: int, commit_ms: int) -> Path:
        """Copies a topic to a new table. Returns the first metadata file that has `count` rows or more."""
        self.create(table, {
            "connector.class": CONNECTOR, "topics": topic, "tasks.max": 1, "key.converter": STRING,
            "value.converter": CONVERTER.stem, "value.converter.schema": json.dumps(schema),
            "iceberg.tables": f"kafka.{table}", "iceberg.tables.auto-create-enabled": "true",
            "iceberg.tables.write-props.write.parquet.compression-level": 1,
            "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": f"file://{self.directory}",
            "iceberg.hadoop.fs.file.impl": "org.apache.hadoop.fs.RawLocalFileSystem",
            "iceberg.kafka.bootstrap.servers": self.bootstrap,
            "iceberg.control.commit.interval-ms": commit_ms, "iceberg.control.commit.timeout-ms": commit_ms,
        })

        def complete() -> list[Path]:
            files = (self.directory / "kafka" / table / "metadata").glob("v*.metadata.json")
            return [file for file in files for snapshot in json.loads(file.read_text())["snapshots"][-1:]
                    if int(snapshot["summary"]["total-records"]) >= count]

        self.wait(complete)
        self.request("DELETE", f"/connectors/{table}")
        return complete()[0]
