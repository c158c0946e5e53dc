"""Fixtures of the Iceberg suites. A test that needs a JVM has `spark` or `foreign` in its name."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from harness.plugin import kept_after_failure
from harness.servers import Minio, started
from harness.waiting import succeed
from judges import Endpoint, Spark
from jvm import ReferenceCatalog, SparkSession
from lake import Lake, s3_environment

REQUIREMENTS = {"minio": ["micromamba"], "spark": ["java", "mvn"], "foreign": ["java", "mvn"]}


def pytest_itemcollected(item: pytest.Item) -> None:
    for fixture in REQUIREMENTS.keys() & getattr(item, "fixturenames", ()):
        item.add_marker(pytest.mark.requires(*REQUIREMENTS[fixture]))


@pytest.fixture(scope="session", autouse=True)
def without_cloud_credentials() -> Iterator[None]:
    """Keeps nodes and readers from finding this host's keys, or Amazon's endpoints."""
    with pytest.MonkeyPatch.context() as patch:
        for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_", "PYICEBERG_"))]:
            patch.delenv(name)
        for name, value in s3_environment(Endpoint("").s3_url).items():
            patch.setenv(name, value)
        yield


@pytest.fixture
def minio(directory: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> Minio:
    """MinIO with the bucket `lake`. Nodes that start afterwards get its address and keys."""
    server = started(stack, Minio(directory / "minio"))
    succeed(lambda: server.request("PUT", "lake"))
    monkeypatch.setenv("AWS_ENDPOINT_URL", server.url)
    return server


@pytest.fixture
def foreign(directory: Path, stack: ExitStack, minio: Minio) -> ReferenceCatalog:
    """Iceberg's reference REST catalog, with its tables in MinIO."""
    return started(stack, ReferenceCatalog(directory / "catalog", minio))


@pytest.fixture
def lake(directory: Path, stack: ExitStack) -> Lake:
    """A node with the default settings."""
    return Lake(stack, directory)


@pytest.fixture(scope="session")
def spark(request: pytest.FixtureRequest) -> Iterator[Callable[[Endpoint], Spark]]:
    """Makes Spark a judge of a catalog. All tests share one JVM."""
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        session = started(stack, SparkSession(directory / "spark"))
        yield lambda endpoint: Spark(endpoint, session)
