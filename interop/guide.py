"""Runs the programs of docs/guide/clients.md as they stand there, against a node of the binary that OTTLA names.

Each has to print `hello`, which it wrote and read back. Clients come from Maven Central, PyPI, npm and the Go module proxy.
"""

import re
import shutil
import subprocess
import sys

from harness import nodes
from harness.nodes import CACHE

FOLDER = CACHE / "guide"


def java(source):
    (FOLDER / "Hello.java").write_text(source)
    return ["java", "-Dlog4j2.level=OFF", "-cp", f"{nodes.apache_libs()}/*", FOLDER / "Hello.java"]


def python(source):
    (FOLDER / "hello.py").write_text(source)
    interpreter = CACHE / "venv" / "bin" / "python"
    return [interpreter if interpreter.exists() else sys.executable, FOLDER / "hello.py"]


def javascript(source):
    (FOLDER / "hello.mjs").write_text(source)
    if not (FOLDER / "node_modules" / "kafkajs").exists():
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", FOLDER, "kafkajs"], check=True)
    return ["node", FOLDER / "hello.mjs"]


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


def main():
    FOLDER.mkdir(parents=True, exist_ok=True)
    page = (nodes.ROOT / "docs" / "guide" / "clients.md").read_text()
    programs = re.findall(r"^```(java|python|javascript|go)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    lacking = [tool for tool in ("java", "mvn", "node", "npm", "go") if not shutil.which(tool)]
    if lacking or {language for language, _ in programs} != set(LANGUAGES):
        sys.exit(f"guide: this machine lacks {', '.join(lacking)}" if lacking else "guide: a language has no program")
    node = nodes.Ottla(nodes.fresh(FOLDER / "node")).start().wait_ready()
    failed = 0
    try:
        for language, source in programs:
            command = [str(word) for word in LANGUAGES[language](source.replace("localhost:9092", node.bootstrap))]
            try:
                result = subprocess.run(command, cwd=FOLDER, capture_output=True, text=True, timeout=120)
                works, seen = "hello" in result.stdout.splitlines() and result.returncode == 0, result.stderr
            except subprocess.TimeoutExpired:
                works, seen = False, "it did not end in 120 s"
            print(f"guide: {language} {'works' if works else 'fails'}", flush=True)
            if not works:
                failed += 1
                print(seen[-2000:], file=sys.stderr)
    finally:
        node.stop()
    sys.exit(1 if failed else 0)


main()
