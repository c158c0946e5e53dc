"""Installs the Testcontainers modules from their registries, before the tests lose the network."""

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from harness import install, jars

MODULES = Path(__file__).parent / "modules"
JAVA = "org.testcontainers:testcontainers-kafka:2.0.5"
GO = "github.com/testcontainers/testcontainers-go/modules/kafka@v0.40.0"
NODE = "@testcontainers/kafka@12.2.0 testcontainers@12.2.4"
RUST = "testcontainers-modules@0.16.0"


def built(source: str, script: str) -> Path:
    """Returns a cached directory in which a shell script has run beside a copy of a file of `modules/`."""

    def build(directory: Path) -> None:
        directory.mkdir()
        shutil.copy(MODULES / source, directory)
        subprocess.run(["sh", "-ec", script], cwd=directory, check=True, stdout=subprocess.DEVNULL)

    digest = hashlib.sha256((MODULES / source).read_bytes() + script.encode()).hexdigest()[:8]
    return install.installed(f"testcontainers-{source}-{digest}", build)


def java() -> list[str | Path]:
    libraries = jars.of_project("testcontainers", jars.project_of(JAVA, "org.slf4j:slf4j-simple:1.7.36"))
    classes = built("Start.java", f"javac -cp '{libraries}/*' Start.java")
    return ["java", "-Duser.home=.", "-cp", f"{libraries}/*:{classes}", "Start"]


def go() -> list[str | Path]:
    return [built("start.go", f"go mod init start; go get {GO}; go build -mod=mod -gcflags='all=-N -l'") / "start"]


def node() -> list[str | Path]:
    directory = built("start.cjs", f"npm install --silent --no-audit --ignore-scripts --prefix . {NODE}")
    return ["node", directory / "start.cjs"]


def rust() -> list[str | Path]:
    home = os.environ.get("CARGO_HOME", Path.home() / ".cargo")
    source = f"'{home}'/registry/src/*/{RUST.replace('@', '-')}/src/kafka/apache.rs"
    script = f'cargo info -q {RUST}; set -- {source}; cp "$1" .; rustc --edition 2024 -A warnings describe.rs'
    return [built("describe.rs", script) / "describe"]


NEEDS: dict[Callable[[], object], tuple[str, ...]] = {
    java: ("java", "javac", "mvn"), node: ("node", "npm"), rust: ("cargo", "rustc"), go: ("go",),
}

if __name__ == "__main__":
    # The image has the licenses of all crates.
    subprocess.run(["cargo", "fetch", "--quiet", "--target", "host-tuple"], check=True)
    wants_modules = "test_modules" in sys.argv[1] or sys.argv[1].rstrip("/") == "container"
    for program, needs in NEEDS.items():
        if wants_modules and all(map(shutil.which, needs)):
            program()
