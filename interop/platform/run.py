"""Runs the platform tests. Arguments go to pytest; without `--examples DIR`, the Streams example is built first."""

import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from harness.run import pytest
from harness.nodes import ROOT


def main() -> None:
    arguments = sys.argv[1:]
    if not any(argument.startswith("--examples") for argument in arguments):
        build = ["cargo", "build", "--quiet", "--package", "ottla-streams", "--example", "word_count"]
        subprocess.run(build, cwd=ROOT, check=True)
        target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
        arguments.append(f"--examples={target / 'debug' / 'examples'}")
    sys.exit(pytest(["platform", *arguments]))


if __name__ == "__main__":
    main()
