"""Installs clients and servers into the cache, once."""

import fcntl
import hashlib
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from harness import nodes


def installed(name: str, install: Callable[[Path], object]) -> Path:
    """Returns the cache's directory of this name, which `install` fills once."""
    directory = nodes.CACHE / name
    if not (directory / ".complete").exists():
        nodes.CACHE.mkdir(parents=True, exist_ok=True)
        with (nodes.CACHE / f".{name}.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (directory / ".complete").exists():
                print(f"installing {name} ...", file=sys.stderr)
                install(nodes.fresh(directory))
                (directory / ".complete").touch()
    return directory


def python(*packages: str) -> Path:
    """Returns the interpreter of a virtual environment with these packages."""

    def install(directory: Path) -> None:
        subprocess.run([sys.executable, "-m", "venv", directory], check=True)
        subprocess.run([directory / "bin" / "python", "-m", "pip", "install", "-q", *packages], check=True)

    digest = hashlib.sha256(" ".join(sorted(packages)).encode()).hexdigest()[:8]
    return installed(f"python-{digest}", install) / "bin" / "python"


def conda(*packages: str) -> Path:
    """Returns a prefix with packages from conda-forge, each given as `NAME=VERSION`."""

    def install(prefix: Path) -> None:
        subprocess.run(["micromamba", "create", "-y", "-q", "-p", prefix, "-c", "conda-forge", *packages], check=True)

    return installed("+".join(packages).replace("=", "-"), install)


def script(path: Path, command: str) -> Path:
    """Writes an executable shell script."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{command}\n")
    path.chmod(0o755)
    return path
