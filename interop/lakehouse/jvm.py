"""Spark, Nessie, and Iceberg's reference REST catalog."""

import itertools
import os
import socket
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pyarrow
import pyarrow.parquet

from harness import jars
from harness.nodes import free_port
from harness.servers import Minio, Server
from harness.waiting import TIMEOUT_SECONDS, expect

ICEBERG = "1.12.0"
REGION = "us-east-1"
SOURCES = Path(__file__).resolve().parent / "java"
HADOOP = [f"org.apache.hadoop:hadoop-client-{name}:3.5.0" for name in ("api", "runtime")]
JAVA = ["java", "-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.timezone=UTC", "-Dfile.encoding=UTF-8"]
S3_FILE_IO = "org.apache.iceberg.aws.s3.S3FileIO"


def iceberg(*names: str) -> list[str]:
    return [f"org.apache.iceberg:iceberg-{name}:{ICEBERG}" for name in names]


def s3_properties(url: str) -> dict[str, str]:
    """Returns the properties with which Iceberg's libraries use an S3 server."""
    return {"s3.endpoint": url, "s3.path-style-access": "true", "s3.region": REGION, "client.region": REGION,
            "s3.access-key-id": Minio.KEY, "s3.secret-access-key": Minio.SECRET}


class JavaServer(Server):
    def options(self) -> dict[str, Any]:
        return {"env": {**os.environ, "AWS_EC2_METADATA_DISABLED": "true", "SPARK_LOCAL_IP": self.address}}


class SparkSession(JavaServer):
    """One local Spark, for any number of catalogs."""

    numbers = itertools.count()

    @staticmethod
    def classpath() -> str:
        # Iceberg has no runtime for a later Spark. This one's own Hadoop fails on Java 25.
        artifacts = ["org.apache.spark:spark-sql_2.13:4.1.4", *HADOOP, *iceberg("spark-runtime-4.1_2.13", "aws-bundle")]
        return f"{jars.of_project('spark', jars.project_of(*artifacts))}/*"

    def command(self) -> list[object]:
        packages = ("java.lang", "java.lang.invoke", "java.net", "java.nio", "java.util", "sun.nio.ch",
                    "sun.util.calendar")
        opens = [f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in packages]
        return [*JAVA, *opens, f"-Djava.io.tmpdir={self.directory}", "-cp", self.classpath(),
                SOURCES / "SparkServer.java", self.port]

    def add_catalog(self, properties: Mapping[str, str]) -> str:
        """Returns the name of a new REST catalog."""
        name = f"lake{next(self.numbers)}"
        self.request(f"spark.sql.catalog.{name}", "org.apache.iceberg.spark.SparkCatalog")
        for key, value in {"type": "rest", "cache-enabled": "false", **properties}.items():
            self.request(f"spark.sql.catalog.{name}.{key}", value)
        return name

    def sql(self, statement: str) -> Any:
        result = self.directory / f"result{next(self.numbers)}"
        self.request(str(result), statement)
        return pyarrow.parquet.read_table(result) if result.exists() else pyarrow.table({})

    def request(self, target: str, text: str) -> None:
        with socket.create_connection((self.address, self.port), 3 * TIMEOUT_SECONDS) as connection:
            connection.sendall(f"{target}\n{text}".encode())
            connection.shutdown(socket.SHUT_WR)
            with connection.makefile(encoding="utf-8") as stream:
                response = stream.read()
        expect(response == "ok", f"Spark: {text}: {response[:2000]}")


class ReferenceCatalog(JavaServer):
    """Keeps its tables in MinIO's bucket `lake`, or else in its directory. They survive a restart."""

    def __init__(self, directory: Path, minio: Minio | None = None) -> None:
        super().__init__(directory)
        self.minio, self.url = minio, f"http://{self.address}:{self.port}"
        self.warehouse = "s3://lake/foreign" if minio else f"file://{directory}/warehouse"

    @staticmethod
    def classpath() -> str:
        artifacts = [*iceberg("core", "aws", "aws-bundle"), *HADOOP, "org.xerial:sqlite-jdbc:3.55.0.0",
                     "org.eclipse.jetty.ee10:jetty-ee10-servlet:12.0.25"]
        servlet = jars.single(f"{iceberg('core')[0]}:jar:tests")
        return f"{jars.of_project('iceberg-catalog', jars.project_of(*artifacts))}/*:{servlet}/*"

    def command(self) -> list[object]:
        properties = {"uri": f"jdbc:sqlite:{self.directory}/catalog.db", "clients": "1", "jdbc.schema-version": "V1",
                      "warehouse": self.warehouse}
        if self.minio:
            properties |= {"io-impl": S3_FILE_IO, **s3_properties(self.minio.url)}
        return [*JAVA, "-cp", self.classpath(), SOURCES / "ReferenceCatalog.java", self.port,
                *itertools.chain(*properties.items())]


class Nessie(ReferenceCatalog):
    """Keeps its catalog in memory, and the files in MinIO."""

    def __init__(self, directory: Path, minio: Minio) -> None:
        super().__init__(directory, minio)
        self.url += "/iceberg"
        self.s3_url = minio.url

    def command(self) -> list[object]:
        s3 = {"endpoint": self.s3_url, "path-style-access": "true", "region": REGION,
              "request-signing-enabled": "false", "access-key": "urn:nessie-secret:quarkus:minio"}
        properties = {
            "quarkus.http.host": self.address, "quarkus.http.port": self.port, "quarkus.otel.sdk.disabled": "true",
            "quarkus.management.host": self.address, "quarkus.management.port": free_port(),
            "nessie.catalog.default-warehouse": "lake", "nessie.catalog.warehouses.lake.location": self.warehouse,
            "minio.name": Minio.KEY, "minio.secret": Minio.SECRET,
            **{f"nessie.catalog.service.s3.default-options.{name}": value for name, value in s3.items()},
        }
        jar = next(jars.single("org.projectnessie.nessie:nessie-quarkus:0.99.0:jar:runner").glob("*.jar"))
        return [*JAVA, *(f"-D{name}={value}" for name, value in properties.items()), "-jar", jar]
