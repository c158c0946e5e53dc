"""Events that move the whole shop to a standby, and back."""

import contextlib
import json
import random
import time
from collections.abc import Iterator

from harness import formation
from harness.waiting import Failure, expect, succeed
from shop.access import Access
from shop.business import Shop
from shop.clicks import CLICKS, Application
from shop.events import wait_until_whole
from shop.messages import Amqp, AmqpThroughTopic, PushQueue
from shop.orders import Cdc, SqlView
from shop.product import Switch
from shop.site import Side
from shop.stored import Encrypted

#: How often a link copies the offsets of groups.
OFFSET_SYNC_SECONDS = 3


def failback(shop: Shop, _dice: random.Random) -> None:
    """A planned switch, while messages wait in all queues. A view has changed, and the first cluster keeps running."""
    with linked_standby(shop) as (standby, link):
        shop[SqlView].redefine()
        succeed(shop[SqlView].check)
        shop.stop_applications()
        for product in (shop[Cdc], shop[Amqp], shop[AmqpThroughTopic], shop[PushQueue]):
            succeed(product.feed)
        standby.ottla(f"mirror promote {link} --fence --execute")
        serve(shop, standby, "on the standby")


def failover(shop: Shop, _dice: random.Random) -> None:
    """The first cluster fails with a few cards that the standby lacks, and returns later.

    A failover repeats what was processed after the last copied offsets, so the failure waits for those.
    """
    site = shop.site
    with linked_standby(shop) as (standby, link):
        succeed(shop[Amqp].feed)
        shop[Cdc].advance_slot()
        succeed(lambda: check_offsets(site.primary, standby))
        wait_until_copied(standby, link)
        plan = f"mirror failover {link} --fence"
        succeed(lambda: expect("It also removes" not in standby.ottla(plan), "the cut lacks the last transactions"))
        standby.ottla(f"mirror pause {link}")
        with site.ledger.writing(Encrypted.topic, 3) as values:
            site.kafka().write(Encrypted.topic, values)
        site.ledger.give_up(Encrypted.topic, values)
        for host in site.cluster.hosts:
            host.kill()
        standby.ottla(f"mirror failover {link} --fence --save {site.root}/rest-{link} --execute")
        serve(shop, standby, "on the standby", Switch.WITHOUT_LOSS)
        formation.start(*site.cluster.hosts)
        wait_until_whole(shop)


def failover_under_load(shop: Shop, dice: random.Random) -> None:
    """The first cluster fails while all products work. Only applications and receivers may repeat those values."""
    site = shop.site
    with linked_standby(shop) as (standby, link):
        shop[Cdc].advance_slot()
        succeed(lambda: check_offsets(site.primary, standby))
        wait_until_copied(standby, link)
        certain = site.ledger.values()
        fail_under_load(shop, dice, standby, link)
        doubtful = site.ledger.values() - certain
        site.ledger.repeatable |= doubtful
        standby.ottla(f"mirror failover {link} --fence --save {site.root}/rest-{link} --execute")
        site.active = standby
        shop.resolve(doubtful)
        expect(doubtful & site.ledger.acknowledged[CLICKS], "the link has copied no click under load")
        for application in shop.each(Application):
            application.excused = doubtful
        serve(shop, standby, "on the standby", Switch.WITH_LOSS)
        formation.start(*site.cluster.hosts)
        wait_until_whole(shop)


def fail_under_load(shop: Shop, dice: random.Random, standby: Side, link: str) -> None:
    """Kills the first cluster at a random moment, once the standby has a cut from the time under load."""
    with shop.destroyed_under_load() as (began, ended):
        halfway_ms = (time.time() - (ended - began) / 2) * 1000

        def check() -> None:
            status = json.loads(standby.ottla(f"mirror status {link} --format json"))
            causes = {name: status.get(name) for name in ("cut_ms", "inexact", "problems", "lag_records")}
            expect((causes["cut_ms"] or 0) > halfway_ms, f"the link has no cut after {halfway_ms:.0f}: {causes}")

        succeed(check)
        time.sleep(dice.uniform(0, OFFSET_SYNC_SECONDS))


@contextlib.contextmanager
def linked_standby(shop: Shop, size: int = 1) -> Iterator[tuple[Side, str]]:
    """Yields a standby and its link. After the block has moved the shop, a role is revoked, and the shop returns."""
    site, primary, link = shop.site, shop.site.primary, f"dr{next(shop.site.serial)}"
    for access in shop.each(Access):
        access.grant("intern")
    with one_sender_for_each_value(shop):
        standby = start_second(shop, size)
        standby.ottla(f"mirror create {link} {primary.as_source}")
        shop.check("with a standby")
        wait_until_copied(standby, link)
        succeed(lambda: standby.ottla(f"mirror verify {link} {primary.as_source}"))
        yield standby, link
        for access in shop.each(Access):
            standby.ottla(f"role revoke DeveloperRead --from User:intern --topic {CLICKS}")
            access.readers.remove("intern")
        reverse(standby, primary, link)
        shop.check("with the link reversed")
        for application in shop.each(Application):
            application.excused = set()
        wait_until_copied(primary, link)
        shop.stop_applications()
        primary.ottla(f"mirror promote {link} --fence --execute")
        serve(shop, primary, "after the return")
    primary.ottla(f"mirror delete {link}")
    site.ledger.repeatable.clear()
    for host in standby.nodes:
        site.wipe(host)


def reverse(standby: Side, primary: Side, link: str) -> None:
    """The tiered topic may upload its diverged records after the plan was made. The next plan copies it anew."""
    command = f"mirror reverse {link} --to-config {primary.properties} {standby.as_source} --execute"
    try:
        standby.ottla(command)
    except Failure as error:
        if "has changed since the plan" not in str(error):
            raise
        standby.ottla(command)


def start_second(shop: Shop, size: int) -> Side:
    """Starts a cluster that could run all the shop's jobs."""
    side = shop.site.form_second(size)
    if queues := shop.each(PushQueue):
        succeed(lambda: side.ottla(f"config set broker all push.allowed.urls={queues[0].url}"))
    return side


def serve(shop: Shop, side: Side, stage: str, switch: Switch | None = None) -> None:
    shop.site.active, shop.switch = side, switch
    shop.start_applications()
    shop.check(stage)


def wait_until_copied(mirror: Side, link: str) -> None:
    now_ms = time.time() * 1000

    def check() -> None:
        status = json.loads(mirror.ottla(f"mirror status {link} --format json"))
        expect(not status["problems"], f"the link has problems: {status['problems']}")
        expect((status["contact_ms"] or 0) > now_ms and not status["lag_records"], "the link is behind")

    succeed(check)


def check_offsets(*sides: Side) -> None:
    """The three sink connectors have committed everything, and every group has the same lag on both sides."""
    first, second = ({it["group"]: it["lag"] for it in json.loads(side.ottla("group --format json"))} for side in sides)
    sinks = [lag for group, lag in second.items() if group.endswith(("connect-lake", "connect-reports"))]
    differing = [group for group in first.keys() & second.keys() if first[group] != second[group]]
    expect(sinks == [0, 0, 0] and not differing, f"the lags are {first} and {second}")


@contextlib.contextmanager
def one_sender_for_each_value(shop: Shop) -> Iterator[None]:
    """Fails each product whose receiver gets a value from the standby, and also from the first cluster."""
    relays = {type(product): product.relay for product in shop.products if product.relay}
    earlier = {kind: relay.take() for kind, relay in relays.items()}
    yield
    for kind, relay in relays.items():
        sent = relay.take()
        from_standby = set[str]().union(*(sent.pop(host.address, ()) for host in shop.site.spares))
        from_primary = set[str]().union(*sent.values(), *earlier[kind].values())
        if both := sorted((from_standby & from_primary) - shop.site.ledger.repeatable):
            shop.errors.setdefault(kind, f"{len(both)} values came from both clusters, such as {both[:3]}")
        elif not from_standby:
            shop.errors.setdefault(kind, "nothing came from the standby")
