"""Each program of docs/guide/clients.md prints `hello`, which it has written and read back."""

import re
from contextlib import ExitStack
from pathlib import Path

import guide
import pytest

from harness.local_cluster import start
from harness.nodes import NO_HTTP, ROOT, Ottla
from harness.servers import output

NEEDS = {"java": ["Apache Kafka"], "python": [], "javascript": ["node", "npm"], "go": ["go"]}


@pytest.mark.parametrize(
    "language", [pytest.param(name, marks=pytest.mark.requires(*NEEDS[name])) for name in guide.LANGUAGES]
)
def test_program(language: str, directory: Path, stack: ExitStack) -> None:
    page = (ROOT / "docs" / "guide" / "clients.md").read_text()
    programs = re.findall(rf"^```{language}\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    assert programs
    guide.FOLDER.mkdir(parents=True, exist_ok=True)
    node = start(stack, Ottla(directory / "node", NO_HTTP), kill=False)
    for source in programs:
        command = guide.LANGUAGES[language](source.replace("localhost:9092", node.bootstrap))
        assert "hello" in output(*command, cwd=directory).splitlines()
