from contextlib import ExitStack
from pathlib import Path

import pytest
from sink_run import Run


@pytest.fixture
def run(directory: Path, stack: ExitStack) -> Run:
    return Run(directory, stack)
