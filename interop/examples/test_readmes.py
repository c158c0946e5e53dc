"""The commands in the README of each project in `examples/` work in a copy, and print the results that it shows.

They run in a private network, so they keep their ports. `cargo build` is replaced by the workspace's build of the same
source, unless EXAMPLES_BUILD is set. OTTLA_EXAMPLES may name the directory with that build.
"""

import os
import shlex
import shutil
import sys
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
from prepare import PROJECTS, wheels
from terminal import Terminal

from harness import builds, install
from harness.nodes import ROOT
from harness.servers import Minio, Postgres, started

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "curl"), pytest.mark.usefixtures("network")]


def follow(name: str, directory: Path, **variables: str) -> None:
    source = ROOT / "examples" / name
    ignored = shutil.ignore_patterns(*(source / ".gitignore").read_text().replace("/", "").split())
    project = shutil.copytree(source, directory / name, ignore=ignored)
    environment = {"PATH": os.environ["PATH"], "HOME": str(directory), "CHECKOUT": str(ROOT)}
    environment |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(wheels()), "PIP_COMPILE": "0"}
    environment |= variables
    # The wheels are for this interpreter, and `python3` may be another one outside the repository.
    python = install.script(directory / "interpreter" / "python3", f'exec {shlex.quote(sys.executable)} "$@"')
    environment["PATH"] = f"{python.parent}:{environment['PATH']}"
    with closing(Terminal(project, environment)) as terminal:
        terminal.follow(project / "README.md")


def test_every_project_is_tested_and_listed() -> None:
    for project in PROJECTS:
        assert f"test_{project.name.replace('-', '_')}" in globals()
        assert f"({project.name}/README.md)" in (project.parent / "README.md").read_text()


def test_tested_application(directory: Path) -> None:
    follow("tested-application", directory)


def test_queue_worker(directory: Path) -> None:
    follow("queue-worker", directory)


@pytest.mark.requires("PostgreSQL", "root")
def test_cdc_to_iceberg(directory: Path, stack: ExitStack) -> None:
    postgres = Postgres(directory / "postgres")
    postgres.port = 5432
    started(stack, postgres)
    # The catalog supplies the real keys. These only keep the S3 library from looking for others.
    aws = {"AWS_ACCESS_KEY_ID": Minio.KEY, "AWS_SECRET_ACCESS_KEY": Minio.SECRET,
           "AWS_ENDPOINT_URL": "http://localhost:8181", "AWS_EC2_METADATA_DISABLED": "true"}
    follow("cdc-to-iceberg", directory, PATH=f"{os.environ['PATH']}:{postgres.programs}", **aws)
    assert not postgres.sql("postgres", "SELECT slot_name FROM pg_replication_slots").strip()


@pytest.mark.requires("cargo")
def test_streams_application(directory: Path) -> None:
    tools = directory / "tools"
    if "EXAMPLES_BUILD" not in os.environ:
        cargo = shlex.quote(str(shutil.which("cargo")))
        program = shlex.quote(str(builds.streams_examples() / "customer-totals"))
        build = f"mkdir -p target/debug && ln -s {program} target/debug"
        install.script(tools / "cargo", f'[ "$*" = build ] || exec {cargo} "$@"\n{build}')
    rust = {"CARGO_HOME": str(Path.home() / ".cargo"), "RUSTUP_HOME": str(Path.home() / ".rustup")}
    rust |= {name: os.environ[name] for name in (*rust, "RUSTUP_TOOLCHAIN") if name in os.environ}
    follow("streams-application", directory, PATH=f"{tools}:{os.environ['PATH']}", CARGO_NET_OFFLINE="true", **rust)


@pytest.mark.requires("prometheus", "jq")
def test_secure_cluster(directory: Path) -> None:
    follow("secure-cluster", directory)
