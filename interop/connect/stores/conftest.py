import os
from contextlib import ExitStack
from pathlib import Path

import pytest
from store_harness import Harness


@pytest.fixture
def harness(directory: Path, stack: ExitStack, monkeypatch: pytest.MonkeyPatch) -> Harness:
    # Nothing may find this host's cloud credentials, or ask a real metadata service.
    for name in [name for name in os.environ if name.startswith(("AWS_", "AZURE_", "GOOGLE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", os.devnull)
    monkeypatch.setenv("AWS_CONFIG_FILE", os.devnull)
    return Harness(directory, stack)
