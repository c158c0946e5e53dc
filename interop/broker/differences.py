"""Compares what both brokers have shown."""

import difflib
from collections.abc import Mapping

import pytest

SHOWN_LINES = 200


def assert_same(apache: Mapping[str, list[str]], ottla: Mapping[str, list[str]]) -> None:
    """Fails with a diff for each subject whose lines differ."""
    __tracebackhide__ = True
    assert apache.keys() == ottla.keys()
    found = []
    for subject, lines in apache.items():
        names = (f"{subject}: Apache Kafka", f"{subject}: Ottla")
        found += list(difflib.unified_diff(lines, ottla[subject], *names, lineterm="", n=0))[:SHOWN_LINES]
    if found:
        pytest.fail("\n".join(found))
