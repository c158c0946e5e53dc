"""Runs bench.py, with the same arguments, in a virtual environment that has the clients of `requirements.txt`."""

import os
import sys
from pathlib import Path

BENCH = Path(__file__).resolve().parent
sys.path.insert(0, str(BENCH.parent / "interop"))

from harness import install  # noqa: E402
from harness.run import requirements  # noqa: E402

if __name__ == "__main__":
    python = install.python(*requirements(BENCH))
    os.execv(python, [str(python), str(BENCH / "bench.py"), *sys.argv[1:]])
