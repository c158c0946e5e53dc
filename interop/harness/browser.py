"""Chromium, and the Node.js programs that drive it."""

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

from harness.install import installed


def chromium() -> str:
    """Returns the variable CHROMIUM, or the browser on the path."""
    on_path = map(shutil.which, ("chromium-headless-shell", "chromium", "google-chrome"))
    browser = os.environ.get("CHROMIUM") or next(filter(None, on_path), None)
    assert browser, "Chromium is missing: install the package chromium-headless-shell"
    return browser


def copy_with_packages(source: Path, target: Path) -> Path:
    """Copies a directory of Node.js programs, links the dependencies of its `package.json`, and returns the copy."""
    manifest = (source / "package.json").read_text()

    def install(directory: Path) -> None:
        directory.mkdir()
        (directory / "package.json").write_text(manifest)
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=directory, check=True)

    packages = installed(f"npm-{hashlib.sha256(manifest.encode()).hexdigest()[:8]}", install)
    shutil.copytree(source, target)
    (target / "node_modules").symlink_to(packages / "node_modules")
    return target
