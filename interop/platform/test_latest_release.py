"""The shop opens with every product on the latest release, and its nodes are upgraded one at a time, under load.

That release is built once, unless the variable OTTLA_LATEST names its binary.
"""

import random
from pathlib import Path

import pytest
from shop import events
from shop.cells import opened, play

from harness import builds

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "ss", "curl", "micromamba", "PostgreSQL", "root")]


def test_rolling_upgrade(network: None, directory: Path) -> None:
    with opened(directory, str(builds.latest_release())) as shop:
        play(shop, [events.rolling_upgrade], random.Random(1))
