"""Programs that a suite needs besides the binary under test. Cargo builds each, unless a variable names a build."""

import os
import subprocess
from pathlib import Path

from harness.nodes import ROOT


def built(variable: str, path: str, *options: str) -> Path:
    """Returns the path in the variable, or else `path` below the target directory after `cargo build OPTIONS`."""
    if variable in os.environ:
        return (ROOT / os.environ[variable]).resolve()
    subprocess.run(["cargo", "build", "--quiet", *options], cwd=ROOT, check=True)
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / path


def test_command(variable: str, package: str, test: str) -> list[str]:
    """Returns the command of an integration test's binary. Its arguments can be appended."""
    if variable in os.environ:
        return [str(ROOT / os.environ[variable])]
    return ["cargo", "test", "--quiet", "--package", package, "--test", test, "--"]
