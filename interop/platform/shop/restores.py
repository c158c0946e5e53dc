"""Events that replace the cluster with one that is restored from a backup."""

import datetime
import random
import time

from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import formation
from harness.waiting import expect, succeed, until
from shop.business import RECOVERY_SECONDS, Shop
from shop.clicks import CLICKS, Copier, RestProxy, S3Sink, SqlStream, Streams
from shop.events import wait_until_whole
from shop.kafka import REQUEST_SECONDS
from shop.messages import Amqp, AmqpThroughTopic, PushQueue
from shop.orders import Cdc
from shop.site import PARTITIONS, VALUE, Site
from shop.stored import Encrypted, Offsets, Tiered
from shop.tables import AppendTable

#: How long nothing is written before and after the time of a restore.
QUIET_SECONDS = 3


def new_location(site: Site) -> str:
    keys = site.root / "keys.properties"
    keys.write_text(f"encryption.key.file={site.key_file}\n")
    return f"file://{site.root}/backups-{next(site.serial)} --key-store {keys}"


def rebuild(shop: Shop, arguments: str) -> None:
    site = shop.site
    for host in site.cluster.hosts:
        site.wipe(host)
    site.form()
    site.ottla(f"backup restore {arguments} --exclude '{formation.TOPIC}' --execute")
    shop.take_over(has_lost_records=True)
    shop.start_applications()
    wait_until_whole(shop)


def write_lost_clicks(shop: Shop) -> set[str]:
    """Returns new clicks that all consumers have processed, and that the restore is going to lose."""
    ledger = shop.site.ledger
    before = set(ledger.acknowledged[CLICKS])
    succeed(shop[RestProxy].feed)
    for consumer in (shop[S3Sink], shop[Copier], shop[Streams], shop[SqlStream], shop[AppendTable]):
        succeed(consumer.check)
    lost = ledger.acknowledged[CLICKS] - before
    ledger.give_up(CLICKS, lost)
    return lost


def restore(shop: Shop, _dice: random.Random) -> None:
    """All disks are lost. The clicks since the backup are lost with them, but have reached the S3 sink.

    The orders since the backup are only in the database, whose slot has passed them. Messages wait in all queues.
    """
    site, location = shop.site, new_location(shop.site)
    shop[Cdc].configure({"snapshot.mode": "initial"})
    site.ottla("queue push pause reminders")
    shop[Cdc].advance_slot()
    for queue in (shop[PushQueue], shop[Amqp], shop[AmqpThroughTopic]):
        succeed(queue.feed)
    site.ottla(f"backup create {location}")
    shop[Cdc].advance_slot()
    write_lost_clicks(shop)
    rebuild(shop, location)
    site.ottla("queue push resume reminders")
    succeed(lambda: shop[Cdc].expect_failure("set snapshot.mode to when_needed"), RECOVERY_SECONDS)
    succeed(lambda: shop[Cdc].configure({"snapshot.mode": "when_needed"}))


def restore_under_load(shop: Shop, _dice: random.Random) -> None:
    """The backup is taken while all products work. Exactly-once outputs still have each restored input once."""
    ledger, location = shop.site.ledger, new_location(shop.site)
    with shop.destroyed_under_load():
        certain = ledger.acknowledged_values()
        shop.site.ottla(f"backup create {location}")
    rebuild(shop, location)
    shop.resolve(ledger.values() - certain)
    # The slot may have advanced since the backup.
    succeed(lambda: shop[Cdc].configure({"snapshot.mode": "when_needed"}))


def restore_to_time(shop: Shop, _dice: random.Random) -> None:
    """Between two backups, a script deletes one topic, empties another, and writes bad records to a third.

    The cluster is restored to just before that. The first backup has the deleted records, and the second one the
    latest inputs of the other products.
    """
    site, location = shop.site, new_location(shop.site)
    site.ottla(f"backup create {location}")
    shop.check("between the backups", unfed=(Encrypted, Offsets))
    at = int(time.time()) + QUIET_SECONDS
    until("the time of the restore has passed", lambda: time.time() > at + QUIET_SECONDS)
    later = write_lost_clicks(shop)
    site.ottla(f"topic delete {Offsets.topic}")
    admin = AdminClient(site.kafka().settings)
    ends = [TopicPartition(Encrypted.topic, index, OFFSET_END) for index in range(PARTITIONS)]
    for deletion in admin.delete_records(ends).values():
        deletion.result(REQUEST_SECONDS)
    expect(not site.kafka().values(Encrypted.topic), "the records are not deleted")
    site.kafka().write(Tiered.topic, [f"bad record {number}" for number in range(2 * PARTITIONS)])
    site.ottla(f"backup create {location}")
    rebuild(shop, f"{location} --at {datetime.datetime.fromtimestamp(at, datetime.UTC):%Y-%m-%dT%H:%M:%S}")
    for topic in (CLICKS, Copier.topic, Streams.topic, SqlStream.topic):
        found = later.intersection(VALUE.findall(str(site.kafka().read(topic))))
        expect(not found, f"{topic} has clicks from after the time of the restore: {sorted(found)}")
    # The slot may have advanced since that time.
    succeed(lambda: shop[Cdc].configure({"snapshot.mode": "when_needed"}))
