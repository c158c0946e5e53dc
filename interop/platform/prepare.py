"""Installs and builds what the platform tests need, before they lose the network."""

import os
import re
import sys
from pathlib import Path

from harness import builds
from harness.nodes import ROOT
from harness.servers import Minio


def word_count() -> Path:
    """The Streams application: the variable OTTLA_WORD_COUNT, or the development build of that example."""
    return Path(os.environ.get("OTTLA_WORD_COUNT", builds.TARGET / "debug" / "examples" / "word_count"))


if __name__ == "__main__":
    Minio.program()
    if "OTTLA_WORD_COUNT" not in os.environ:
        builds.cargo(ROOT, builds.TARGET, "build", "--package", "ottla-streams", "--example", "word_count")
    if any(re.search(r"test_upgrade|test_sequence|^platform/?$", argument) for argument in sys.argv[1:]):
        builds.previous_release()
    if any(re.search(r"test_latest_release|^platform/?$", argument) for argument in sys.argv[1:]):
        builds.latest_release()
