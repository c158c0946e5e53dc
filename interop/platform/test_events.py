"""Each event happens to a new shop. There is one test for each event and product.

SHOP_EVENTS=NAME,... selects events, and SHOP_SEED decides their random choices.
"""

import os
import random

import pytest
from shop.business import PRODUCTS
from shop.cells import named_events, opened, undergo

from harness.plugin import kept_after_failure

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "ss", "curl", "micromamba", "PostgreSQL", "root")]

EVENTS = named_events(os.environ.get("SHOP_EVENTS", ""))


@pytest.fixture(scope="module", params=EVENTS, ids=lambda event: event.__name__)
def outcome(request, network):
    dice = random.Random(int(os.environ.get("SHOP_SEED", "1")))
    with kept_after_failure(request.session) as root:
        with opened(root) as shop:
            errors = undergo(shop, request.param, dice)
        yield request.param, errors


@pytest.mark.parametrize("product", PRODUCTS, ids=lambda product: product.__name__)
def test_product_survives(outcome, product, cells):
    event, errors = outcome
    cells.judge(event, product, errors)
