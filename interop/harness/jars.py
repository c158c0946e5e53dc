"""Installs Java libraries and Kafka Connect plugins from Maven Central into the cache, once."""

import hashlib
from pathlib import Path

from harness.install import installed
from harness.nodes import maven

DEBEZIUM = "3.6.1.Final"
#: The worker provides these to its plugins.
PROVIDED = ("connect-api", "kafka-clients")


def of_project(name: str, project: str, *options: str) -> Path:
    """Returns a directory with the runtime dependencies of a Maven project, given as the text of its pom.xml."""

    def install(directory: Path) -> None:
        directory.mkdir()
        (directory / "pom.xml").write_text(project)
        goal = ("dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={directory}")
        maven("-f", directory / "pom.xml", *goal, *options)

    return installed(f"{name}-{hashlib.sha256(repr((project, options)).encode()).hexdigest()[:8]}", install)


def project_of(*artifacts: str) -> str:
    """Returns a pom.xml that depends on artifacts, each given as `GROUP:ARTIFACT:VERSION`."""
    element = "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
    dependencies = "".join(element.format(*artifact.split(":")) for artifact in artifacts)
    return ("<project><modelVersion>4.0.0</modelVersion><groupId>ottla.interop</groupId><artifactId>jars</artifactId>"
            f"<version>1</version><dependencies>{dependencies}</dependencies></project>")


def plugin(artifact: str) -> Path:
    """Returns the directory of a Kafka Connect plugin."""
    return of_project(artifact.split(":")[1], project_of(artifact), f"-DexcludeArtifactIds={','.join(PROVIDED)}")


def debezium(database: str) -> Path:
    return plugin(f"io.debezium:debezium-connector-{database}:{DEBEZIUM}")


def single(artifact: str) -> Path:
    """Returns a directory with one jar, given as `GROUP:ARTIFACT:VERSION:jar:CLASSIFIER`."""

    def install(directory: Path) -> None:
        maven("dependency:copy", f"-Dartifact={artifact}", f"-DoutputDirectory={directory}")

    return installed("-".join(artifact.split(":")[1:]), install)
