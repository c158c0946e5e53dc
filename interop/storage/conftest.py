"""The object store of the storage suites."""

import contextlib
import os
from pathlib import Path

import pytest
import tiered

from harness.servers import Minio


@pytest.fixture(autouse=True)
def without_cloud_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keeps nodes and commands from finding this host's keys."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


@pytest.fixture
def minio(directory: Path, stack: contextlib.ExitStack, monkeypatch: pytest.MonkeyPatch) -> Minio:
    """MinIO with the bucket `lake`. Processes that the test starts get its address and keys."""
    server = tiered.start_minio(directory / "minio", stack)
    for name, value in tiered.s3_environment(server.url).items():
        monkeypatch.setenv(name, value)
    return server
