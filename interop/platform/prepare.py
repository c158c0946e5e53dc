"""Installs and builds what the platform tests need, before they lose the network."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from harness import install
from harness.nodes import ROOT
from harness.servers import Minio

#: The release that the rolling upgrade starts from.
PREVIOUS = "4bb95915"
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")


def word_count() -> Path:
    """The Streams application: the variable OTTLA_WORD_COUNT, or the development build of that example."""
    return Path(os.environ.get("OTTLA_WORD_COUNT", TARGET / "debug" / "examples" / "word_count"))


def previous_release() -> Path:
    """The binary of `PREVIOUS`: the variable OTTLA_PREVIOUS, or a development build from the repository's history."""

    def build(directory: Path) -> None:
        source = directory / "source"
        source.mkdir(parents=True)
        archive = subprocess.run(["git", "archive", PREVIOUS], cwd=ROOT, capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x"], cwd=source, input=archive, check=True)
        command = ["cargo", "build", "--quiet", "--package", "ottla", "--target-dir", "target"]
        subprocess.run(command, cwd=source, check=True)
        (source / "target" / "debug" / "ottla").rename(directory / "ottla")
        shutil.rmtree(source)

    given = os.environ.get("OTTLA_PREVIOUS")
    return Path(given) if given else install.installed(f"ottla-{PREVIOUS}", build) / "ottla"


if __name__ == "__main__":
    Minio.program()
    if "OTTLA_WORD_COUNT" not in os.environ:
        # With the second package, the example has the features of `cargo test --workspace`, which has built it.
        packages = ["--package", "ottla-streams", "--package", "ottla-workspace-features"]
        subprocess.run(["cargo", "build", "--quiet", *packages, "--example", "word_count"], cwd=ROOT, check=True)
    if any("test_upgrade" in argument or argument.rstrip("/") == "platform" for argument in sys.argv[1:]):
        previous_release()
