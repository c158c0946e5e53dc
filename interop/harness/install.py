"""Installs clients and servers into the cache, once."""

import hashlib
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from harness import nodes

UV = "0.14.1"


def installed(name: str, install: Callable[[Path], object]) -> Path:
    """Returns the cache's directory of this name, which `install` fills once."""
    directory = nodes.CACHE / name
    if not (directory / ".complete").exists():
        with nodes.locked(name):
            if not (directory / ".complete").exists():
                print(f"installing {name} ...", file=sys.stderr)
                install(nodes.fresh(directory))
                (directory / ".complete").touch()
    return directory


def uv() -> Path:
    """uv links packages from its cache, where pip would take up to two minutes for each environment."""

    def install(directory: Path) -> None:
        subprocess.run([sys.executable, "-m", "venv", directory], check=True)
        subprocess.run([directory / "bin" / "python", "-m", "pip", "install", "-q", f"uv=={UV}"], check=True)

    return installed(f"uv-{UV}", install) / "bin" / "uv"


def python(*packages: str) -> Path:
    """Returns the interpreter of a virtual environment with pip and these packages."""

    def install(directory: Path) -> None:
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", directory], check=True)
        options = ["-q", f"--cache-dir={nodes.CACHE / 'uv-cache'}", f"--python={directory}"]
        # A mirror may send nothing until it has the whole file.
        env = {"UV_HTTP_TIMEOUT": "180", **os.environ}
        subprocess.run([uv(), "pip", "install", *options, "pip", *packages], env=env, check=True)

    digest = hashlib.sha256(" ".join([sys.version, *sorted(packages)]).encode()).hexdigest()[:8]
    return installed(f"python-{digest}", install) / "bin" / "python"


def conda(*packages: str) -> Path:
    """Returns a prefix with packages from conda-forge, each given as `NAME=VERSION`."""

    def install(prefix: Path) -> None:
        command = ["micromamba", "create", "-y", "-q", "-p", str(prefix), "-c", "conda-forge", *packages]
        # All prefixes share one package cache.
        with nodes.locked("micromamba"):
            subprocess.run(command, check=True)

    return installed("+".join(packages).replace("=", "-"), install)


def script(path: Path, command: str) -> Path:
    """Writes an executable shell script."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{command}\n")
    path.chmod(0o755)
    return path
