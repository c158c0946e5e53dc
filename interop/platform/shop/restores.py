"""Events that replace the cluster with one that is restored from a backup."""

import datetime
import random
import time

from confluent_kafka import OFFSET_END, TopicPartition
from confluent_kafka.admin import AdminClient

from harness import formation
from harness.waiting import expect, succeed, until
from shop.business import RECOVERY_SECONDS, RUSH_PAUSE_SECONDS, Shop
from shop.clicks import CLICKS, Copier, RestProxy, S3Sink, SqlStream, Streams
from shop.events import wait_until_whole
from shop.kafka import REQUEST_SECONDS
from shop.messages import Amqp, AmqpThroughTopic, PushQueue
from shop.orders import SNAPSHOT_ADVICE, Cdc
from shop.product import Switch
from shop.site import PARTITIONS, Site
from shop.stored import Encrypted, Offsets, Tiered
from shop.tables import AppendTable

#: Longer than the interval at which stream processors delete the processed records of repartition topics.
PURGE_SECONDS = 35
#: The precision of the times at which brokers have appended records.
CLOCK_SECONDS = 0.25


def new_location(site: Site) -> str:
    return f"file://{site.root}/backups-{next(site.serial)} --key-store {site.key_store}"


def utc(at: float) -> str:
    """Formats a time of `time.monotonic` for `--at`."""
    moment = datetime.datetime.fromtimestamp(at - time.monotonic() + time.time(), datetime.UTC)
    return f"{moment:%Y-%m-%dT%H:%M:%S.%f}"[:-3]


def expect_no_later_clicks(shop: Shop, at: float) -> None:
    ledger = shop.site.ledger
    later = sorted(it for it in ledger.stored(CLICKS) if ledger.sent[CLICKS][it] > at + CLOCK_SECONDS)
    expect(not later, f"{len(later)} restored clicks were sent after {utc(at)}, such as {later[:3]}")


def replace_cluster(shop: Shop) -> None:
    shop.stop_applications()
    for host in shop.site.cluster.hosts:
        shop.site.wipe(host)
    shop.site.form()


def rebuild(shop: Shop, arguments: str) -> None:
    replace_cluster(shop)
    shop.site.ottla(f"backup restore {arguments} --exclude '{formation.TOPIC}' --execute")
    shop.site.ottla("recover --activate")
    shop.switch = Switch.WITH_LOSS
    shop.start_applications()
    wait_until_whole(shop)


def write_lost_clicks(shop: Shop) -> None:
    """Writes clicks that all consumers have processed, and that the restore is going to lose."""
    ledger = shop.site.ledger
    before = set(ledger.acknowledged[CLICKS])
    succeed(shop[RestProxy].feed)
    for consumer in (shop[S3Sink], shop[Copier], shop[Streams], shop[SqlStream], shop[AppendTable]):
        succeed(consumer.check)
    ledger.give_up(CLICKS, ledger.acknowledged[CLICKS] - before)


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
    saved = site.ledger.values()
    shop[Cdc].advance_slot()
    site.ledger.give_up("orders", site.ledger.values() - saved)
    write_lost_clicks(shop)
    rebuild(shop, location)
    site.ottla("queue push resume reminders")
    succeed(lambda: shop[Cdc].expect_failure(SNAPSHOT_ADVICE), RECOVERY_SECONDS)


def restore_under_load(shop: Shop, _dice: random.Random) -> None:
    """The backup is taken while all products work. Exactly-once outputs still have each restored input once."""
    ledger, location = shop.site.ledger, new_location(shop.site)
    with shop.destroyed_under_load():
        began = time.monotonic()
        shop.site.ottla(f"backup create {location}")
    rebuild(shop, location)
    shop.resolve(ledger.doubtful(began))


def restore_to_time(shop: Shop, dice: random.Random) -> None:
    """Between two backups, a script deletes one topic, empties another, and writes bad records to a third.

    The cluster is restored to a busy moment before that. The first backup has the deleted records, and the second
    one the latest inputs of the other products. Neither would have a delayed message that came and went in between.
    Applications that run at that moment need `--cut-all-topics`, so here they catch up afterwards.
    """
    site, location = shop.site, new_location(shop.site)
    shop.stop_applications()
    site.ottla(f"backup create {location}")
    with shop.busy(RUSH_PAUSE_SECONDS, unfed=(Encrypted, Offsets, AmqpThroughTopic)):
        began, ended = shop.rush()
    at = dice.uniform((began + ended) / 2, ended)
    until("repartition topics are purged", lambda: time.monotonic() > at + PURGE_SECONDS)
    site.ottla(f"topic delete {Offsets.topic}")
    admin = AdminClient(site.kafka("admin").settings)
    ends = [TopicPartition(Encrypted.topic, index, OFFSET_END) for index in range(PARTITIONS)]
    for deletion in admin.delete_records(ends).values():
        deletion.result(REQUEST_SECONDS)
    expect(not site.kafka().values(Encrypted.topic), "the records are not deleted")
    site.kafka().write(Tiered.topic, [f"bad record {number}" for number in range(2 * PARTITIONS)])
    site.ottla(f"backup create {location}")
    rebuild(shop, f"{location} --at {utc(at)}")
    shop.resolve(site.ledger.doubtful(at - CLOCK_SECONDS))
    expect_no_later_clicks(shop, at)


def topic_restored(shop: Shop, _dice: random.Random) -> None:
    """The clicks are deleted and restored from a backup, while their consumers run. None is processed again."""
    site, location = shop.site, new_location(shop.site)
    site.ottla(f"backup create {location}")
    site.ottla(f"topic delete {CLICKS}")
    until("the topic is gone", lambda: CLICKS not in site.kafka().topics())
    site.ottla(f"backup restore {location} --topic {CLICKS} --execute")
    shop.switch = Switch.WITH_LOSS
    shop.start_applications()
