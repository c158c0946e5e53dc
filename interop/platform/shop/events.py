"""What happens to the shop. Each event leaves three healthy nodes behind, and follows the guide's steps."""

import functools
import random
import shutil
import time
from collections.abc import Callable

from harness import formation
from harness.cluster import Fault
from harness.hosts import Host
from harness.waiting import expect, succeed, until
from shop.access import Access, Tenant, TenantRegistry
from shop.business import RECOVERY_SECONDS, Shop
from shop.clicks import CLICKS, RestProxy, S3Sink
from shop.kafka import Client
from shop.messages import Amqp, PushQueue
from shop.orders import Cdc
from shop.site import CONSOLE, KEY, VALUE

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
    node = dice.choice(shop.site.cluster.nodes)
    with shop.busy():
        shop.site.silent.add(node)
        with node.silenced(dice.choice(list(Fault))):
            time.sleep(OUTAGE_SECONDS)
        shop.site.silent.remove(node)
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
        join(shop, host)
        succeed(lambda: cluster.ottla(f"cluster drain {lost} --execute"))
        wait_until_whole(shop)


def backlog(shop: Shop, _dice: random.Random) -> None:
    """The queries are paused while eight hours of orders arrive."""
    shop.site.sql("PAUSE ALL;")
    shop[Cdc].feed(count=3000, ms_apart=10_000)
    succeed(shop[Cdc].check)
    shop.site.sql("RESUME ALL;")


def growth(shop: Shop, _dice: random.Random) -> None:
    """A fourth node joins, gets its share, and is drained again."""
    cluster, spare = shop.site.cluster, shop.site.cluster.spare
    with shop.busy():
        join(shop, spare)
        cluster.ottla("cluster balance --execute")
        command = f"ottla cluster drain {cluster.node_id(spare)} --execute {cluster.options()}"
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


def restore(shop: Shop, _dice: random.Random) -> None:
    """All disks are lost. The clicks since the backup are lost with them, but have reached the S3 sink.

    The orders since the backup are only in the database, whose slot has passed them. Messages wait in both queues.
    """
    site = shop.site
    keys = site.root / "keys.properties"
    keys.write_text(f"encryption.key.file={site.key_file}\n")
    location = f"file://{site.root}/backups-{next(site.serial)} --key-store {keys}"
    site.ottla("queue push pause reminders")
    shop[Cdc].advance_slot()
    for queue in (shop[PushQueue], shop[Amqp]):
        succeed(queue.feed)
    site.ottla(f"backup create {location}")
    shop[Cdc].advance_slot()
    backed_up = set(site.ledger.acknowledged[CLICKS])
    succeed(shop[RestProxy].feed)
    succeed(shop[S3Sink].check)
    site.ledger.give_up(CLICKS, site.ledger.acknowledged[CLICKS] - backed_up)
    for host in site.cluster.hosts:
        site.wipe(host)
    # The guide wants AMQP off until the restore is complete.
    amqp = {"amqp.listeners": site.cluster.settings.pop("amqp.listeners")}
    site.form()
    site.ottla(f"backup restore {location} --exclude '{formation.TOPIC}' --execute")
    # The restore warns that backups leave this secret out.
    site.ottla("queue push secret reminders")
    site.ottla("queue push resume reminders")
    site.cluster.settings |= amqp
    for host in site.cluster.hosts:
        site.cluster.wait_until_restart_is_safe(host)
        host.stop()
        host.usual_command += f" --override amqp.listeners={amqp['amqp.listeners']}"
        formation.start(host)
    for product in shop.products:
        product.start_application()
    wait_until_whole(shop)
    succeed(lambda: shop[Cdc].expect_failure("set snapshot.mode to when_needed"), RECOVERY_SECONDS)
    succeed(lambda: shop[Cdc].configure({"snapshot.mode": "when_needed"}))


def failback(shop: Shop, _dice: random.Random) -> None:
    """A planned switch to a standby, and back."""
    switch_and_return(shop, is_planned=True)


def failover(shop: Shop, _dice: random.Random) -> None:
    """The standby takes over although it lacks the last few cards, and then the first cluster returns."""
    switch_and_return(shop, is_planned=False)


def switch_and_return(shop: Shop, *, is_planned: bool) -> None:
    """While the standby is active, it takes clicks, and a permission is revoked there."""
    site, cluster, standby = shop.site, shop.site.cluster, shop.site.cluster.spare
    store = f"--override encryption.key.file={site.key_file}"
    standby.start(f"ottla start --secure {store}")
    standby.wait_until_ready()
    there = site.root / "standby.properties"
    until("the standby has its administrator", (cluster.directory(standby) / "client.properties").exists)
    shutil.copy(cluster.directory(standby) / "client.properties", there)
    at_standby = f"--server {standby.name}:{cluster.port} --config {there}"
    link, topics = f"dr{next(site.serial)}", f"--topics '{CLICKS}|cards'"
    succeed(lambda: cluster.client.shell(f"ottla topic {at_standby}"))
    source = f"--from {cluster.bootstrap} --from-config {site.admin_properties}"
    cluster.client.shell(f"ottla mirror create {link} {source} {topics} --schemas=false {at_standby}")
    succeed(lambda: cluster.client.shell(f"ottla mirror verify {link} {source} {at_standby}"))
    if not is_planned:
        cluster.client.shell(f"ottla mirror pause {link} {at_standby}")
        with site.ledger.writing("cards", 3) as values:
            site.kafka().write("cards", values)
        site.ledger.give_up("cards", values)
    cluster.client.shell(f"ottla mirror {'promote' if is_planned else 'failover'} {link} --execute {at_standby}")
    promoted = Client.of_file(f"{standby.name}:{cluster.port}", there)
    with site.ledger.writing(CLICKS, 6) as values:
        promoted.write(CLICKS, values)
    for topic in (CLICKS, "cards"):
        site.ledger.check(topic, VALUE.findall(" ".join(promoted.values(topic))))
    cluster.client.shell(f"ottla role revoke DeveloperRead --from User:intern --topic {CLICKS} {at_standby}")
    shop[Access].readers.discard("intern")
    back = f"--to-config {site.admin_properties} --from {standby.name}:{cluster.port} --from-config {there}"
    cluster.client.shell(f"ottla mirror reverse {link} {back} --execute {at_standby}")
    succeed(lambda: site.ottla(f"mirror promote {link} --execute"))
    site.wipe(standby)


def topic_recreated(shop: Shop, _dice: random.Random) -> None:
    """The clicks are deleted with their topic, while its consumers run."""
    site = shop.site
    site.ottla(f"topic delete {CLICKS}")
    site.ledger.give_up(CLICKS, site.ledger.acknowledged[CLICKS])
    succeed(lambda: site.create_topic(CLICKS))
    site.ottla(f"role grant DeveloperRead --to User:analyst --topic {CLICKS}")
    for product in shop.products:
        product.start_application()


def user_recreated(shop: Shop, _dice: random.Random) -> None:
    replace_intern(shop, lambda: shop.site.ottla("user delete intern"))


def user_recreated_in_console(shop: Shop, _dice: random.Random) -> None:
    replace_intern(shop, lambda: shop.site.http(CONSOLE, "DELETE", "/api/access/users/intern"))


def replace_intern(shop: Shop, delete: Callable[[], object]) -> None:
    """The new intern has the name of the old one, and none of its permissions."""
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
        for host in site.cluster.hosts:
            succeed(functools.partial(host.shell, f"curl -sf --noproxy '*' localhost:9404/metrics | grep '{metric}'"))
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
    shop[Cdc].sql(f"ALTER TABLE orders ADD note_{next(site.serial)} text")
    with shop.busy():
        time.sleep(OUTAGE_SECONDS)
    for host in site.cluster.hosts:
        host.shell(f"ip {rule.format('del')}")


def store_away(shop: Shop, _dice: random.Random) -> None:
    with shop.busy():
        shop.site.minio.kill()
        time.sleep(OUTAGE_SECONDS)
        shop.site.minio.start()
