"""Every product is under load while one node loses power, and then all three. Nothing acknowledged is lost, and each
view, copy and sink equals a recomputation. See `harness/power.py`.
"""

import random

import pytest
from shop.business import RUSH_PAUSE_SECONDS, Shop
from shop.cells import opened, play
from shop.events import wait_until_whole

from harness import formation, power
from harness.hosts import Host

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.requires("ip", "ss", "curl", "micromamba", "PostgreSQL", *power.REQUIREMENTS),
]


def cut(shop: Shop, hosts: list[Host]) -> None:
    with shop.busy(RUSH_PAUSE_SECONDS):
        shop.rush()
        power.cut_power({host: shop.site.disks[host] for host in hosts})
    formation.start(*hosts)
    wait_until_whole(shop)
    shop.start_applications()


def one_of_three(shop: Shop, dice: random.Random) -> None:
    cut(shop, [dice.choice(shop.site.cluster.hosts)])


def all_three(shop: Shop, _dice: random.Random) -> None:
    cut(shop, shop.site.cluster.hosts)


@pytest.mark.parametrize("file_system", power.FILE_SYSTEMS)
def test_every_product_survives(network, directory, file_system):
    with opened(directory, file_system=file_system) as shop:
        play(shop, [one_of_three, all_three], random.Random(1))
