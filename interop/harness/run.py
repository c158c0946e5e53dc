"""Runs pytest in a virtual environment and in private namespaces, so that no host or process outlives it.

Usage: python3 -m harness.run [PYTEST ARGUMENTS], in the directory `interop`.
"""

import hashlib
import os
import subprocess
import sys
from pathlib import Path

import nodes
from amqp_servers import installed
from hosts import isolated

PACKAGES = ("pytest==9.2.0", "pytest-timeout==2.4.0", "pika==1.5.2")
#: Set for the pytest process.
ISOLATED = "OTTLA_INTEROP_ISOLATED"


def pytest(arguments: list[str]) -> int:
    """Returns pytest's exit code."""

    def install(folder: Path) -> None:
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin" / "python", "-m", "pip", "install", "-q", *PACKAGES], check=True)

    digest = hashlib.sha256(" ".join(PACKAGES).encode()).hexdigest()[:8]
    python = installed(f"harness-python-{digest}", install) / "bin" / "python"
    command = isolated([str(python), "-m", "pytest", *arguments])
    return subprocess.run(command, cwd=nodes.HERE, env={**os.environ, ISOLATED: "1"}, check=False).returncode


if __name__ == "__main__":
    sys.exit(pytest(sys.argv[1:]))
