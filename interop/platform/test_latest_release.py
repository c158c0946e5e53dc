"""The shop opens with every product on the latest release, and is upgraded, rolled back and upgraded again.

That release is built once, unless the variable OTTLA_LATEST names its binary.
"""

import random
from pathlib import Path

import pytest
from shop import events
from shop.business import Shop
from shop.cells import opened, play

from harness import builds

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "ss", "curl", "micromamba", "PostgreSQL", "root")]


def rollback(shop: Shop, _dice: random.Random) -> None:
    events.restart_each_with(shop, str(builds.latest_release()))


def test_rolling_upgrade_and_rollback(network: None, directory: Path) -> None:
    with opened(directory, str(builds.latest_release())) as shop:
        play(shop, [events.rolling_upgrade, rollback, events.rolling_upgrade], random.Random(1))
