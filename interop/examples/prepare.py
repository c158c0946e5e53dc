"""Downloads and builds what the examples need before the tests lose the network."""

import hashlib
import subprocess
import sys
import tomllib
from pathlib import Path

from harness import builds, install
from harness.nodes import ROOT
from harness.run import requirements

PROJECTS = sorted(path for path in (ROOT / "examples").iterdir() if path.is_dir())


def wheels() -> Path:
    """Returns a directory with all that the examples' `pip install` commands would download."""
    wrapper = tomllib.loads((ROOT / "packages/python/pyproject.toml").read_text())
    packages = sorted(set(wrapper["build-system"]["requires"]).union(*map(requirements, PROJECTS)))
    digest = hashlib.sha256(" ".join([sys.version, *packages]).encode()).hexdigest()[:8]
    command = [sys.executable, "-m", "pip", "wheel", "--quiet", *packages, "--wheel-dir"]
    return install.installed(f"wheels-{digest}", lambda it: subprocess.run([*command, str(it)], check=True))


if __name__ == "__main__":
    wheels()
    builds.streams_examples()
