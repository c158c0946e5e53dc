"""Runs the programs of docs/guide/clients.md as they stand there, against a node of the binary that OTTLA names.

Each has to print `hello`, which it wrote and read back. Clients come from Maven Central, PyPI, npm and the Go module proxy.
"""

import subprocess
import sys

from harness import nodes, scenarios
from harness.nodes import CACHE

FOLDER = CACHE / "guide"


def java(source):
    (FOLDER / "Hello.java").write_text(source)
    return ["java", "-Dlog4j2.level=OFF", "-cp", f"{nodes.apache_libs()}/*", FOLDER / "Hello.java"]


def python(source):
    (FOLDER / "hello.py").write_text(source)
    return [sys.executable, FOLDER / "hello.py"]


def javascript(source):
    (FOLDER / "hello.mjs").write_text(source)
    return scenarios.with_kafkajs(FOLDER / "hello.mjs")


def go(source):
    folder = FOLDER / "go"
    folder.mkdir(exist_ok=True)
    (folder / "hello.go").write_text(source)
    if not (folder / "go.mod").exists():
        subprocess.run(["go", "mod", "init", "hello"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
        subprocess.run(["go", "get", "github.com/twmb/franz-go/pkg/kgo"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
    subprocess.run(["go", "build", "-o", "hello", "."], cwd=folder, check=True)
    return [folder / "hello"]


LANGUAGES = {"java": java, "python": python, "javascript": javascript, "go": go}
