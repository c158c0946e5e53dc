"""What happens to the shop. Each event leaves three healthy nodes behind, and follows the guide's steps."""

import contextlib
import functools
import random
import time
from collections.abc import Callable

from harness import formation
from harness.hosts import Fault, Host
from harness.waiting import expect, succeed
from shop.access import Access, Tenant, TenantRegistry
from shop.business import Shop
from shop.clicks import CLICKS, RestProxy
from shop.messages import PushQueue
from shop.orders import CONVERGENCE, Cdc
from shop.product import Switch
from shop.site import CONSOLE, KEY, REGISTRY
from shop.tables import AppendTable

Event = Callable[[Shop, random.Random], None]
#: How long a node or a server stays away. Nothing signals that every product has noticed.
OUTAGE_SECONDS = 12


def wait_until_whole(shop: Shop) -> None:
    cluster = shop.site.cluster
    cluster.wait_until_whole()
    for host in cluster.hosts:
        cluster.wait_until_restart_is_safe(host)


def kill(shop: Shop, dice: random.Random) -> None:
    host = dice.choice(shop.site.cluster.hosts)
    with shop.busy():
        host.kill()
        time.sleep(OUTAGE_SECONDS)
        formation.start(host)
        wait_until_whole(shop)


def hang(shop: Shop, dice: random.Random) -> None:
    with shop.busy():
        with shop.site.silenced(dice.choice(shop.site.cluster.hosts), Fault.SIGSTOP):
            time.sleep(OUTAGE_SECONDS)
        wait_until_whole(shop)


def network_partition(shop: Shop, dice: random.Random) -> None:
    """A node keeps running while all its packets are lost. It returns once every product works without it."""
    with contextlib.ExitStack() as outage:
        with shop.busy():
            outage.enter_context(shop.site.silenced(dice.choice(shop.site.cluster.hosts), Fault.PACKET_LOSS))
            time.sleep(OUTAGE_SECONDS)
        shop.check("during the network partition")
        with shop.busy():
            outage.close()
            wait_until_whole(shop)


def join(shop: Shop, host: Host) -> None:
    cluster = shop.site.cluster
    cluster.prepare_join(host, next(member for member in cluster.hosts if member is not host))
    formation.start(host)


def lost_disk(shop: Shop, dice: random.Random) -> None:
    cluster = shop.site.cluster
    host = dice.choice(cluster.hosts)
    lost = cluster.node_id(host)
    with shop.busy():
        shop.site.wipe(host)
    shop.check("with two nodes")
    with shop.busy():
        join(shop, host)
        succeed(lambda: cluster.ottla(f"cluster replace {lost} --execute"))
        wait_until_whole(shop)


def backlog(shop: Shop, _dice: random.Random) -> None:
    """Queries, sinks, applications and the push subscription pause while eight hours of orders arrive."""
    site = shop.site

    def switch(action: str) -> None:
        site.sql(f"{action} ALL;")
        site.ottla(f"queue push {action} reminders")
        for connector in ("lake", "reports"):
            site.connect("PUT", f"{connector}/{action}")

    switch("pause")
    shop.stop_applications()
    shop[Cdc].feed(count=3000, ms_apart=10_000)
    shop[RestProxy].feed(count=3000)
    shop[PushQueue].feed(count=300)
    succeed(shop[Cdc].check)
    switch("resume")
    shop.start_applications()


def growth(shop: Shop, _dice: random.Random) -> None:
    """A fourth node joins, gets its share, and is drained again."""
    cluster, spare = shop.site.cluster, shop.site.cluster.spare
    with shop.busy():
        join(shop, spare)
        cluster.ottla("cluster balance --execute")
        added = cluster.node_id(spare)
        expect(any(added in ids for _, ids in shop.site.kafka("admin").replicas()), "the new node has no replica")
        command = f"ottla cluster drain {added} --execute {cluster.options()}"
        drain = cluster.spawn("drain", f"{command} 2>&1")
        assert drain.stdout
        lines = []
        for line in drain.stdout:
            lines.append(line)
            if "stop" in line.lower():
                spare.stop()
        expect(drain.wait() == 0 and not any("could not" in line for line in lines), "".join(lines))
        shop.site.wipe(spare)
        wait_until_whole(shop)


def rolling_upgrade(shop: Shop, _dice: random.Random) -> None:
    """Each node restarts with the binary under test."""
    cluster = shop.site.cluster
    cluster.program = "ottla"
    with shop.busy():
        for host in cluster.hosts:
            cluster.wait_until_restart_is_safe(host)
            host.stop()
            host.usual_command = f"ottla {host.usual_command.partition(' ')[2]}"
            formation.start(host)
        wait_until_whole(shop)
    shop.site.is_previous = False
    succeed(lambda: shop[Cdc].configure(CONVERGENCE))
    shop.deploy()


def topic_recreated(shop: Shop, _dice: random.Random) -> None:
    """The clicks are deleted with their topic, while its consumers run."""
    site = shop.site
    site.ledger.delete(CLICKS)
    site.ottla(f"topic delete {CLICKS}")
    succeed(lambda: site.create_topic(CLICKS))
    site.ottla(f"role grant DeveloperRead --to User:analyst --topic {CLICKS}")
    shop[AppendTable].enable()
    shop.switch = Switch.WITH_LOSS
    shop.start_applications()


def user_recreated(shop: Shop, _dice: random.Random) -> None:
    replace_intern(shop, lambda: shop.site.ottla("user delete intern"))


def user_recreated_in_console(shop: Shop, _dice: random.Random) -> None:
    replace_intern(shop, lambda: shop.site.http(CONSOLE, "DELETE", "/api/access/users/intern", user="admin"))


def replace_intern(shop: Shop, delete: Callable[[], object]) -> None:
    """The new intern has the name of the old one, and none of its permissions."""
    shop[Access].grant("intern")
    with shop.busy():
        shop[Access].former.append(shop.site.logins["intern"])
        delete()
        shop[Access].readers.discard("intern")
        succeed(lambda: shop.site.create_login("user create intern --prefix intern."))


def tenant_recreated(shop: Shop, _dice: random.Random) -> None:
    """The new tenant has the name of the old one, and none of its records and schemas."""
    site, registry = shop.site, shop[TenantRegistry]
    shop[Access].former.append(site.logins[registry.user])
    site.ottla("tenant delete acme --with-topics")
    for name in ("acme", registry.input):
        site.ledger.forget(name)
    registry.ids.clear()
    shop[Tenant].arrivals.times.clear()
    shop[Tenant].create("--adopt")


def key_rotated(shop: Shop, dice: random.Random) -> None:
    """The old version is removed once every broker reports the new one as its oldest. Then the nodes restart."""
    site = shop.site
    version = next(site.serial) + 2
    with shop.busy():
        site.add_key_version(version)
        metric = f"^ottla_encryption_oldest_key_version.* {version}$"
        scrape = f"curl -sf --noproxy '*' --user '{site.login('admin')}' localhost:9404/metrics"
        for host in site.cluster.hosts:
            succeed(functools.partial(host.shell, f"{scrape} | grep '{metric}'"))
        lines = site.key_file.read_text().splitlines(keepends=True)
        site.key_file.write_text("".join(line for line in lines if line.startswith(f"{KEY}:{version}=")))
    rolling_upgrade(shop, dice)


def registry_away(shop: Shop, _dice: random.Random) -> None:
    """No node's registry can be reached, while a connector that tolerates bad records needs a new schema."""
    site = shop.site
    shop[Cdc].configure({"errors.tolerance": "all"})
    succeed(shop[Cdc].feed)
    succeed(shop[Cdc].check)
    rule = "rule {} priority 1 ipproto tcp dport 8081 prohibit"
    for host in site.cluster.hosts:
        # The rule for local addresses comes first by default.
        host.shell("ip rule del priority 0 || true; ip rule add priority 2 lookup local || true")
        host.shell(f"ip {rule.format('add')}; ss --kill dport = 8081 >/dev/null || true")
        host.shell(f"! curl -s --noproxy '*' localhost:{REGISTRY}")
    shop[Cdc].sql(f"ALTER TABLE orders ADD note_{next(site.serial)} text")
    with shop.busy():
        time.sleep(OUTAGE_SECONDS)
    for host in site.cluster.hosts:
        host.shell(f"ip {rule.format('del')}")
    shop.check("while errors are tolerated")
    succeed(lambda: shop[Cdc].configure({"errors.tolerance": "none"}))


def store_away(shop: Shop, _dice: random.Random) -> None:
    with shop.busy():
        shop.site.minio.kill()
        time.sleep(OUTAGE_SECONDS)
        shop.site.minio.start()
