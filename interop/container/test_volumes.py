"""Compose projects with volumes keep their records through `down` and `up`, and with three brokers through a lost one.

The files in `with_volumes` have combinations of settings and mount points that are common in public projects. None
says how many replicas a topic gets.
"""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from compose import Project
from harness.waiting import expect, succeed
from runtime import Container, Json

pytestmark = pytest.mark.namespaces
FILES = sorted(Path(__file__).with_name("with_volumes").glob("*.yaml"))
BEFORE, AFTER = range(30), range(30, 60)


def shell(project: Project, script: str) -> str:
    """Runs a script in the last service, whose address is `$server`."""
    name, container = list(project.containers.items())[-1]
    done = container.execute("timeout", "60", "sh", "-ec", f"server={name}:9092; {script}")
    expect(done.returncode == 0, f"{script}: {done.stdout}")
    return done.stdout


def write(project: Project, numbers: range) -> None:
    """The keys spread the records over the partitions."""
    keyed = "--reader-property parse.key=true --reader-property key.separator=:"
    shell(project, f"seq {numbers[0]} {numbers[-1]} | sed 's/.*/&:record-&/' | "
          f"kafka-console-producer --bootstrap-server $server --topic orders {keyed}")


def expect_records(project: Project, *ranges: range) -> None:
    def check() -> None:
        printed = shell(project, "ottla record read orders --server $server")
        found = sorted(map(int, re.findall(r"record-(\d+)", printed)))
        expect(found == [number for numbers in ranges for number in numbers], f"the topic has {found}")

    succeed(check, 60)


@pytest.mark.parametrize("file", FILES, ids=lambda it: it.stem)
def test_records_outlast_the_containers(file: Path, create: Callable[[Json], Container]) -> None:
    project = Project(file, create)
    project.up()
    shell(project, "kafka-topics --bootstrap-server $server --create --topic orders --partitions 6")
    write(project, BEFORE)
    project.down()
    project = Project(file, create)
    project.up()
    expect_records(project, BEFORE)
    first, *others = project.containers.values()
    # The doctor finds the container's configuration, and with it the data.
    assert "is in use by process" in first.execute("ottla", "doctor").stdout
    if others:
        first.kill()
        expect_records(project, BEFORE)
    write(project, AFTER)
    expect_records(project, BEFORE, AFTER)
