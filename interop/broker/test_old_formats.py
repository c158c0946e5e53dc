"""Both brokers serve and compact messages of magic 0 and 1 alike."""

import shutil
from pathlib import Path

import old_formats
import pytest
from differences import assert_same

from harness import nodes


@pytest.mark.requires("Apache Kafka")
@pytest.mark.parametrize("is_torn", [False, True], ids=["stopped", "crashed"])
def test_brokers_show_the_same(is_torn: bool, directory: Path) -> None:
    original = directory / "original"
    old_formats.prepare(original)
    if is_torn:
        old_formats.tear(original)
    shown = []
    for broker in (nodes.Apache, nodes.Ottla):
        copy = directory / broker.__name__.lower()
        shutil.copytree(original, copy, ignore=shutil.ignore_patterns("*.log.*", "server.log"))
        found, errors = old_formats.observe(broker, copy)
        print(f"{broker.name}: {len(errors)} errors in its log", *errors[:5], sep="\n  ")
        shown.append(found)
    assert_same(*shown)
