"""`ottla backup restore` as a user runs it: earlier times, the gap in offsets, and topics that fail."""

import contextlib
import datetime
import json
import pathlib
import time
from functools import partial

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from harness import nodes
from harness.eventually import eventually
from harness.local_cluster import LocalCluster, error_of
from harness.waiting import TIMEOUT_SECONDS

Site = LocalCluster[nodes.Ottla]


@pytest.fixture
def site(directory: pathlib.Path, stack: contextlib.ExitStack) -> Site:
    return stack.enter_context(LocalCluster(nodes.Ottla, directory / "site", 1, {
        "offsets.topic.num.partitions": 1, "offsets.topic.replication.factor": 1,
        "share.coordinator.state.topic.replication.factor": 1, "share.coordinator.state.topic.min.isr": 1,
        "remote.log.storage.url": f"file://{directory}/tiered", "remote.log.metadata.topic.num.partitions": 1,
    }))


@pytest.fixture
def url(directory: pathlib.Path) -> str:
    return f"file://{directory}/backups"


def values(site: Site, topic: str, *options: str) -> list[str]:
    lines = site.ottla("record", "read", topic, "--format", "json", *options).splitlines()
    return [json.loads(line)["value"] for line in lines]


def create(site: Site, topic: str, *settings: str) -> None:
    site.ottla("topic", "create", topic, *(f"--set={setting}" for setting in settings))
    site.ottla("record", "write", topic, "a", "b", "c")


def moment() -> str:
    """Returns a time that is after all earlier writes, and before all later ones."""
    now = time.time()
    eventually("the clock has moved on", lambda: time.time() > now + 0.05, True)
    return datetime.datetime.fromtimestamp(now + 0.025, datetime.UTC).strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3]


@pytest.mark.parametrize("accident", ["emptied", "recreated"])
def test_time_before_an_accident(site: Site, url: str, accident: str) -> None:
    create(site, "orders")
    site.ottla("backup", "create", url)
    before = moment()
    if accident == "emptied":
        admin = AdminClient({"bootstrap.servers": site.bootstrap})
        [deletion] = admin.delete_records([TopicPartition("orders", 0, 3)]).values()
        deletion.result(TIMEOUT_SECONDS)
    else:
        site.ottla("topic", "delete", "orders")
        site.ottla("topic", "create", "orders")
    site.ottla("record", "write", "orders", "later")
    site.ottla("backup", "create", url)
    site.ottla("backup", "restore", url, "--topic", "orders=copy", "--at", before, "--execute")
    assert values(site, "copy") == ["a", "b", "c"]


def test_time_ignores_a_timestamp_in_the_future(site: Site, url: str) -> None:
    create(site, "orders")
    producer = Producer({"bootstrap.servers": site.bootstrap})
    producer.produce("orders", b"ahead", timestamp=int(time.time() + 1800) * 1000)
    assert producer.flush(TIMEOUT_SECONDS) == 0
    before = moment()
    site.ottla("record", "write", "orders", "later")
    site.ottla("backup", "create", url)
    site.ottla("backup", "restore", url, "--topic", "orders=copy", "--at", before, "--execute")
    assert values(site, "copy") == ["a", "b", "c", "ahead"]


def test_no_offset_is_given_out_twice(site: Site, url: str) -> None:
    create(site, "orders")
    site.ottla("backup", "create", url)
    site.ottla("record", "write", "orders", "lost")
    site.ottla("topic", "delete", "orders")
    plan = site.ottla("backup", "restore", url, "--execute")
    assert values(site, "orders", "--from=-2") == ["b", "c"]
    site.ottla("record", "write", "orders", "new")
    assert values(site, "orders", "--from=-2") == ["c", "new"]
    with contextlib.closing(Consumer({"bootstrap.servers": site.bootstrap, "group.id": "reader"})) as consumer:
        consumer.assign([TopicPartition("orders", 0, 0)])
        *restored, new = [message.offset() or 0 for message in consumer.consume(4, TIMEOUT_SECONDS)]
    assert restored == [0, 1, 2] and new > 3
    assert "after a gap" in plan
    site.ottla("topic", "delete", "orders")
    assert "contiguous" in site.ottla("backup", "restore", url, "--reuse-offsets", "--execute")
    assert json.loads(site.ottla("topic", "show", "orders", "--format", "json"))[0]["end"] == 3


def test_a_topic_without_uploads(site: Site, url: str) -> None:
    create(site, "frozen", "remote.storage.enable=true", "remote.log.copy.disable=true",
           "retention.ms=86400000", "local.retention.ms=86400000")
    site.ottla("backup", "create", url)
    restore = ("backup", "restore", url, "--topic", "frozen=copy")
    assert "identical value" in error_of(lambda: site.ottla(*restore, "--set", "retention.ms=-1"))
    site.ottla(*restore, "--execute")
    assert values(site, "copy") == ["a", "b", "c"]


def test_a_damaged_topic_costs_only_itself(directory: pathlib.Path, site: Site, url: str) -> None:
    create(site, "damaged")
    site.ottla("backup", "create", url)
    [pack] = (directory / "backups" / "data").iterdir()
    create(site, "orders")
    site.ottla("backup", "create", url)
    for topic in ("damaged", "orders"):
        site.ottla("topic", "delete", topic)
    aside = pack.rename(directory / "aside")
    assert "is missing" in error_of(lambda: site.ottla("backup", "restore", url, "--execute"))
    site.ottla("record", "write", "orders", "new")
    aside.rename(pack)
    site.ottla("backup", "restore", url, "--execute")
    assert (values(site, "damaged"), values(site, "orders")) == (["a", "b", "c"], ["a", "b", "c", "new"])


def test_dead_letters_are_counted_without_the_gap(site: Site, url: str) -> None:
    site.ottla("queue", "create", "jobs", "--partitions", "1")
    site.ottla("record", "write", "dlq.jobs", "a", "b", "c")
    site.ottla("backup", "create", url)
    site.ottla("topic", "delete", "dlq.jobs")
    site.ottla("backup", "restore", url, "--topic", "dlq.jobs", "--execute")
    assert [row["dead_letters"] for row in json.loads(site.ottla("queue", "--format", "json"))] == [3]


def test_lag_is_counted_without_the_gap(site: Site, url: str) -> None:
    create(site, "orders")
    with contextlib.closing(Consumer({"bootstrap.servers": site.bootstrap, "group.id": "audit"})) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
    site.ottla("backup", "create", url)
    site.ottla("topic", "delete", "orders")
    site.ottla("backup", "restore", url, "--execute")
    assert [row["lag"] for row in json.loads(site.ottla("group", "show", "audit", "--format", "json"))] == [2]


def test_a_schedule_selects_topics_and_encrypts_them(directory: pathlib.Path, url: str) -> None:
    settings = {
        "backup.url": url, "backup.interval.ms": 1000, "backup.passphrase": "sesame", "backup.topics": "shop.*",
        "backup.exclude.topics": "shop.clicks", "backup.secret.topics": "shop.logins",
    }
    topics = ["other", "shop.clicks", "shop.logins", "shop.orders"]
    passphrase = directory / "passphrase"
    passphrase.write_text("sesame")

    def in_clear() -> list[str]:
        stored = b"".join(pack.read_bytes() for pack in directory.glob("backups/*data/*"))
        return [topic for topic in topics if f"of-{topic}".encode() in stored]

    with LocalCluster(nodes.Ottla, directory / "site", 1, settings) as site:
        for topic in topics:
            site.ottla("topic", "create", topic)
            site.ottla("record", "write", topic, f"of-{topic}")
        written = moment()
        eventually("a later backup exists", lambda: any(
            row["time"] > written for row in json.loads(site.ottla("backup", "list", url, "--format", "json"))), True)
        assert in_clear() == []
        assert [(directory / name).stat().st_mode & 0o077 for name in ("backups/data", "backups/backups")] == [0, 0]
        restore = partial(site.ottla, "backup", "restore", url, "--passphrase-file", passphrase, "--execute")
        for topic in ("other", "shop.clicks"):
            assert topic in error_of(partial(restore, f"--topic={topic}=copy"))
        assert "holds secrets" in error_of(partial(restore, "--topic=shop.logins=copy", "--without-secrets"))
        restore("--topic=shop.logins=copy")
        assert values(site, "copy") == ["of-shop.logins"]


def test_a_directory_that_the_hosts_do_not_share_is_a_problem(
    directory: pathlib.Path, stack: contextlib.ExitStack, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The path leads through each node's working directory, which only the first two have in common."""
    site = LocalCluster(nodes.Ottla, directory / "site", 3, {"backup.url": "file:///proc/self/cwd/backups"})
    (directory / "shared" / "backups").mkdir(parents=True)
    (directory / "shared" / "backups" / "data.txt").touch()
    (directory / "own").mkdir()
    for node, host in zip(site.nodes, ("shared", "shared", "own"), strict=True):
        monkeypatch.chdir(directory / host)
        stack.callback(node.stop, kill=True)
        node.start()
    for node in site.nodes:
        node.wait_ready()

    def noticed() -> list[bool]:
        return ["is not the directory that broker" in node.log.read_text() for node in site.nodes]

    eventually("only the third broker lacks the directory", noticed, [False, False, True])


def test_tier_verify_does_not_pass_without_a_topic_to_check(site: Site) -> None:
    assert "no tiered topic" in error_of(lambda: site.ottla("tier", "verify"))
    create(site, "history", "remote.storage.enable=true")
    site.ottla("tier", "verify")
