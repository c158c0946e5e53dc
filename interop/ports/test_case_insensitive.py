"""Topic names that differ only in case. exFAT stands in for APFS: both ignore case and preserve it."""

import subprocess

import pytest
from confluent_kafka import KafkaError
from confluent_kafka.admin import AdminClient, NewTopic
from traffic import VALUES, Node, read, write


@pytest.fixture
def exfat(directory, stack):
    image, point = directory / "image", directory / "exfat"
    point.mkdir()
    with image.open("wb") as file:
        file.truncate(1 << 30)
    subprocess.run(["mkfs.exfat", image], check=True)
    subprocess.run(["mount", "-t", "exfat-fuse", "-o", "loop", image, point], check=True)
    stack.callback(subprocess.run, ["umount", point], check=True)
    return point


def create(admin, *names):
    """Returns the errors of one request."""
    results = admin.create_topics([NewTopic(name, 1) for name in names]).values()
    return [result.exception().args[0] for result in results if result.exception()]


@pytest.mark.requires("root", "mkfs.exfat", "mount.exfat-fuse", "/dev/fuse", "/dev/loop-control")
def test_a_colliding_topic_is_rejected_by_name(binary, exfat):
    with Node(binary, exfat).running() as node:
        admin = AdminClient(node.client)
        write(node.client, "orders")
        [error] = create(admin, "Orders")
        assert error.code() == KafkaError.TOPIC_EXCEPTION
        assert "'Orders' collides with existing topic: orders" in error.str()
        assert [it.code() for it in create(admin, "orders")] == [KafkaError.TOPIC_ALREADY_EXISTS]
        assert [it.code() for it in create(admin, "users", "USERS")] == [KafkaError.TOPIC_EXCEPTION]
        assert read(node.client, "orders") == VALUES

        admin.delete_topics(["orders"])["orders"].result()
        write(node.client, "Orders")
        assert read(node.client, "Orders") == VALUES


def test_other_file_systems_take_both_names(binary, directory):
    with Node(binary, directory).running() as node:
        assert create(AdminClient(node.client), "orders", "Orders") == []
