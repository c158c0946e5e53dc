"""The shop opens on the previous release, and its nodes are upgraded one at a time."""

import random

import pytest
from shop.business import PRODUCTS
from shop.cells import opened, undergo
from shop.events import rolling_upgrade

from harness import builds
from harness.plugin import kept_after_failure

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "curl", "micromamba", "PostgreSQL", "root")]


@pytest.fixture(scope="module")
def errors(request, network):
    with kept_after_failure(request.session) as root:
        with opened(root, str(builds.previous_release()), is_previous=True) as shop:
            found = undergo(shop, rolling_upgrade, random.Random(1))
        yield found


@pytest.mark.parametrize("product", PRODUCTS, ids=lambda product: product.__name__)
def test_product_survives(errors, product, cells):
    cells.judge(rolling_upgrade, product, errors)
