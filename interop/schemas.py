"""Installs what the suites with schemas need that do not run under pytest."""

import shutil
import subprocess
import sys

from harness.nodes import CACHE, HERE

FOLDER = CACHE / "schemas"


def prepared(name, wanted, prepare):
    """A folder with what a program needs, made anew when that changes."""
    folder = FOLDER / name
    stamp = folder / ".prepared"
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        prepare(folder)
        stamp.write_text(wanted)
    return folder


def python(bootstrap, registry):
    requirements = HERE / "python" / "schemas.txt"

    def prepare(folder):
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin" / "pip", "install", "-q", "-r", requirements], check=True)
    folder = prepared("python", requirements.read_text(), prepare)
    return [folder / "bin" / "python"]
