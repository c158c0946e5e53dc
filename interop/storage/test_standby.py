"""Mirror links between two Ottla clusters. `a` is the source, and `b` has the link `dr`.

Access rules, queues, connectors and queries move with a promotion and a failback, and the guide's drills work on
`--secure` clusters.

The upgrade test builds release 4bb95915, unless the variable OTTLA_PREVIOUS names it.
"""

import base64
import contextlib
import itertools
import json
import re
import secrets
import threading

import pika
import pytest
from confluent_kafka import Producer, TopicPartition
from standby import Clusters, Side, receiver

from harness import builds, nodes
from harness.eventually import eventually
from harness.load import Loop
from harness.local_cluster import error_of, retry
from harness.waiting import TIMEOUT_SECONDS, Failure, succeed, until

PROMOTE = "mirror promote dr --execute --no-fence"
FAILOVER = "mirror failover dr --execute --no-fence"
REVERSE = "mirror reverse dr --execute"


@pytest.fixture
def clusters(directory, stack) -> Clusters:
    return Clusters(directory, stack)


def create(side: Side, *topics: str, options: str = "") -> None:
    """Creates topics with the record `first`."""
    for topic in topics:
        side(f"topic create {topic} --partitions 1 {options}")
        side(f"record write {topic} first --key first")


def is_read_only(side: Side, topic: str) -> bool:
    return "mirror" in error_of(lambda: side(f"record write {topic} rejected"))


def fail_over_in_isolation(a: Side, b: Side) -> None:
    """Fails over while `a` is down. What `a` gets afterwards is never copied."""
    for node in a.nodes:
        node.stop(kill=True)
    b(FAILOVER)
    for node in a.nodes:
        node.start()
    for node in a.nodes:
        node.wait_ready()


# The guides' drills


def test_migration_drill_with_a_fence(clusters, directory):
    a, b = clusters.secure("a"), clusters.secure("b")
    a("user create shop --prefix shop. --save shop.properties")
    old, new = (side.as_user(directory / "shop.properties") for side in (a, b))
    create(a, "shop.orders")
    old("record write shop.orders apples")
    old.commit("shop.billing", "shop.orders", 1)
    b.follow(a, "--throttle 100MB")
    b(f"mirror verify dr {a.as_source}")
    b("mirror promote dr --execute --fence")
    new("record write shop.orders pears")
    b("mirror delete dr")
    assert is_read_only(old, "shop.orders")
    assert new.values("shop.orders") == ["first", "apples", "pears"]
    assert [row["offset"] for row in new.json("group show shop.billing")] == [1]


def test_failover_and_failback_drill(clusters, directory):
    a, b = clusters.secure("a"), clusters.secure("b")
    for user in ("shop", "leaver"):
        a(f"user create {user} --prefix shop. --save {user}.properties")
    at_a, at_b = (side.as_user(directory / "shop.properties") for side in (a, b))
    create(a, "shop.orders")
    b.follow(a)
    eventually("the user can read the mirror", lambda: at_b.values("shop.orders"), ["first"])
    fail_over_in_isolation(a, b)
    at_a("record write shop.orders stray")
    at_b("record write shop.orders plums")
    b("user delete leaver")
    b("user password shop --save changed.properties")
    b(f"{REVERSE} --to-config {a.login} --save saved.jsonl")
    a(PROMOTE)
    a("mirror replay saved.jsonl --execute")
    assert a.as_user(directory / "changed.properties").values("shop.orders") == ["first", "plums", "stray"]
    for former in (at_a, a.as_user(directory / "leaver.properties")):
        with pytest.raises(Failure, match=r"(?i)authentication"):
            former("topic")
    a(f"{REVERSE} --to-config {b.login}")
    eventually("the first direction works again", lambda: b.values("shop.orders"), ["first", "plums", "stray"])


def test_a_failover_fences_the_source_when_it_returns(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    b.follow(a)
    for command in ("mirror promote dr", "mirror failover dr", "recover --link dr"):
        assert "--no-fence" in error_of(lambda command=command: b(f"{command} --execute"))
    a.nodes[0].stop(kill=True)
    b("mirror failover dr --execute")
    a.restart()
    retry("the source is fenced", lambda: "dr" in a.setting("topic orders", "mirror.link"))
    assert is_read_only(a, "orders")


@pytest.mark.timeout(3600)
def test_a_link_of_the_previous_release_survives_an_upgrade(clusters):
    a, b = (clusters.start(name, program=str(builds.previous_release())) for name in "ab")
    create(a, "orders", "local")
    a("kafka-acls --add --allow-principal User:auditor --operation Read --topic local")
    a("kafka-acls --add --allow-principal User:leaver --operation Read --topic orders")
    b.follow(a, "--topics orders")
    retry("the ACLs are copied", lambda: "auditor" in b.acls())
    expected = ["first"]
    for side in (b, a):
        side.nodes[0].program = None
        side.restart()
        expected.append(f"upgraded-{len(expected)}")
        a(f"record write orders {expected[-1]}")
        a.commit("billing", "orders", len(expected))
        eventually("records are copied", lambda: b.values("orders"), expected)
        eventually("offsets are copied", lambda: b.committed("billing", "orders"), len(expected))
    a("kafka-acls --remove --force --allow-principal User:leaver --operation Read --topic orders")
    b(PROMOTE)
    assert set(re.findall(r"User:(\w+)", b.acls())) == {"auditor"}
    b("record write orders last")
    b(REVERSE)
    a(PROMOTE)
    assert a.values("orders") == [*expected, "last"]


# Failback


def test_a_failback_keeps_revocations_and_changed_quotas(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    acl, quota = "--operation Read --topic orders", "kafka-configs --entity-type users --entity-name shop"
    a(f"kafka-acls --add --allow-principal User:leaver --allow-principal User:shop {acl}")
    a("role grant DeveloperRead --to User:intern --topic orders")
    a(f"{quota} --alter --add-config producer_byte_rate=1111")
    b.follow(a)
    b(PROMOTE)
    b(f"kafka-acls --remove --force --allow-principal User:leaver {acl}")
    b("role revoke DeveloperRead --from User:intern --topic orders")
    b(f"{quota} --alter --add-config producer_byte_rate=2222")
    plan = b("mirror reverse dr")
    assert "leaver" in a.acls(), "a plan changes nothing"
    b(REVERSE)
    a(PROMOTE)
    assert set(re.findall(r"User:(\w+)", a.acls())) == {"shop"}
    assert "2222" in a(f"{quota} --describe")
    assert all(word in plan for word in ("leaver", "intern", "producer_byte_rate")), plan


def test_a_failback_truncates_a_diverged_topic_on_every_replica(clusters):
    a, b = clusters.start("a", 3), clusters.start("b")
    create(a, "orders", options="--replicas 3 --set min.insync.replicas=3")
    (topic_id,) = re.findall(r"TopicId: \S+", a("kafka-topics --describe --topic orders"))
    b.follow(a)
    b(FAILOVER)
    a("record write orders stray")
    b("record write orders second third")
    b(REVERSE)
    a(PROMOTE)
    a("record write orders fourth")
    assert a.values("orders") == ["first", "second", "third", "fourth"]
    assert (a.replicas("orders"), a.setting("topic orders", "min.insync.replicas")) == (3, "3")
    assert topic_id in a("kafka-topics --describe --topic orders")
    for node in a.nodes:
        stored = b"".join(file.read_bytes() for file in node.folder.glob("data/orders-0/*.log"))
        assert b"second" in stored and b"stray" not in stored, node.folder


def book(side: Side) -> None:
    """Writes a result, and commits the offset of its input in the same transaction."""
    application = side.transactional_producer()
    application.begin_transaction()
    application.produce("ledger", b"booked")
    with side.consumer("accountant") as consumer:
        offsets = [TopicPartition("orders", 0, 1)]
        application.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_SECONDS)
    application.commit_transaction(TIMEOUT_SECONDS)


def test_a_replay_writes_results_only_on_request_and_nothing_twice(clusters, directory):
    a, b = clusters.pair()
    create(a, "orders", "ledger")
    b.follow(a)
    b(FAILOVER)
    book(a)
    a("record write orders stray")
    b(f"{REVERSE} --save {directory / 'saved'}")
    replay = f"mirror replay {directory / 'saved'} --execute"
    assert "wrote 1 record" in b(replay)
    assert "wrote 0 records" in b(replay)
    assert "wrote 0 records" in b(f"{replay} --topic ledger --skip-results")
    assert (b.values("orders"), b.values("ledger")) == (["first", "stray"], ["first"])
    for _ in range(2):
        b(f"{replay} --topic ledger")
    assert b.values("ledger") == ["first", "booked"]


def test_a_replay_stops_at_results_whose_group_was_not_copied(clusters, directory):
    a, b = clusters.pair()
    create(a, "orders", "ledger")
    b.follow(a, "--exclude-groups accountant")
    b(FAILOVER)
    book(a)
    b(f"{REVERSE} --save {directory / 'saved'}")
    replay = f"mirror replay {directory / 'saved'} --execute"
    assert "--write-uncertain-results" in error_of(lambda: b(replay))
    assert "wrote 0 records" in b(f"{replay} --skip-results")
    assert "wrote 1 record" in b(f"{replay} --write-uncertain-results")
    assert "wrote 0 records" in b(replay)
    assert b.values("ledger") == ["first", "booked"]


def test_a_failover_keeps_the_records_that_it_removes_with_their_key(clusters, directory):
    (directory / "keys").write_text(f"k:1={base64.b64encode(bytes(32)).decode()}\n")
    a, b = clusters.pair(settings={"encryption.key.file": directory / "keys"})
    create(a, "bulk", "ledger")
    create(a, "cards", options="--set encryption.key=k")
    b.follow(a, "--throttle 50KB")
    until("the link has a cut", lambda: b.json("mirror status dr")["cut_ms"])
    application = a.transactional_producer()
    application.begin_transaction()
    # The mirror needs minutes for these, so it reaches no later cut.
    for _ in range(500):
        application.produce("bulk", secrets.token_hex(10_000))
        application.flush(TIMEOUT_SECONDS)
    for topic in ("ledger", "cards"):
        application.produce(topic, "paid")
    application.commit_transaction(TIMEOUT_SECONDS)
    eventually("the commit is copied", lambda: b.values("ledger") + b.values("cards"), ["first", "paid"] * 2)
    a.nodes[0].stop(kill=True)
    b(FAILOVER)
    assert [b.values(topic) for topic in ("bulk", "ledger", "cards")] == [["first"]] * 3
    plain, encrypted = re.findall(r"ottla mirror replay (\S+)", b("mirror status dr"))
    assert b.setting(f"topic {encrypted}", "encryption.key") == "k"
    for saved in (plain, encrypted):
        assert "wrote 1 record" in b(f"mirror replay {saved} --execute")
        assert "wrote 0 records" in b(f"mirror replay {saved} --execute")
        b(f"topic delete {saved}")
    assert b.values("ledger") == b.values("cards") == ["first", "paid"]


def test_the_saved_file_has_no_encrypted_record_and_no_password(clusters, directory):
    (directory / "keys").write_text(f"k:1={base64.b64encode(bytes(32)).decode()}\n")
    (directory / "passphrase").write_text("sesame")
    a, b = clusters.pair("connect", settings={"encryption.key.file": directory / "keys"})
    create(a, "cards", options="--set encryption.key=k")
    sink = {"connector.class": "FileStreamSink", "topics": "cards", "file": "/dev/null"}
    succeed(lambda: a.http("connect", "PUT", "/connectors/archive/config", sink))
    b.follow(a)
    b(FAILOVER)
    a("record write cards MARKER")
    a.http("connect", "PUT", "/connectors/archive/config", sink | {"password": "MARKER"})
    assert "--passphrase-file" in error_of(lambda: b(REVERSE))
    b(f"{REVERSE} --save saved.jsonl --passphrase-file passphrase")
    lines = [json.loads(line) for line in (directory / "saved.jsonl").read_text().splitlines()]
    assert {line["value"] for line in lines if line["topic"] == "cards"} == {"(encrypted)"}
    assert {line["value"] for line in lines if line["topic"] == "connect-configs"} == {None}
    assert "--passphrase-file" in error_of(lambda: b("mirror replay saved.jsonl --execute"))
    b("mirror replay saved.jsonl --execute --passphrase-file passphrase")
    assert b.values("cards") == ["first", "MARKER"]


def test_reverse_lists_a_deleted_topic_and_continues(clusters):
    a, b = clusters.pair()
    create(a, "orders", "dropped")
    b.follow(a)
    b(PROMOTE)
    b("topic delete dropped")
    b("record write orders second")
    assert "dropped" in b("mirror reverse dr")
    b(REVERSE)
    a(PROMOTE)
    assert a.values("orders") == ["first", "second"]


def test_a_failback_follows_a_topic_that_was_trimmed_meanwhile(clusters, directory):
    """Queues and repartition topics delete what is consumed, so the old source never sees those records."""
    a, b = clusters.pair()
    create(a, "jobs")
    a("record write jobs from-another-producer")
    b.follow(a)
    b(PROMOTE)
    b("record write jobs done waiting")
    offsets = {"version": 1, "partitions": [{"topic": "jobs", "partition": 0, "offset": 3}]}
    (directory / "offsets.json").write_text(json.dumps(offsets))
    b("kafka-delete-records --offset-json-file offsets.json")
    b(REVERSE)
    a(PROMOTE)
    assert a.values("jobs") == ["waiting"]


def test_replay_writes_only_committed_records(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    b.follow(a)
    b(FAILOVER)
    producer = a.transactional_producer()
    ends = {"aborted": producer.abort_transaction, "committed": producer.commit_transaction, "open": producer.flush}
    for value, end in ends.items():
        producer.begin_transaction()
        producer.produce("orders", value)
        producer.flush(TIMEOUT_SECONDS)
        end(TIMEOUT_SECONDS)
    b(f"{REVERSE} --save saved.jsonl")
    b("mirror replay saved.jsonl")
    assert b.values("orders") == ["first"]
    b("mirror replay saved.jsonl --execute")
    assert b.values("orders") == ["first", "committed"]
    eventually("the old source follows", lambda: a.values("orders"), ["first", "committed"])


def register(side: Side, subject: str, kind: str, **fields: int) -> int:
    body = {"schema": json.dumps(kind), **fields}
    return succeed(lambda: side.http("schema.registry", "POST", f"/subjects/{subject}/versions", body))["id"]


def test_a_failover_keeps_the_id_of_a_lost_schema_free_for_its_import(clusters):
    a, b = clusters.pair("schema.registry")
    create(a, "orders")
    register(a, "common", "int")
    b.follow(a)
    b.pause()
    lost = register(a, "orders-value", "long")
    assert register(a, ":.team:orders-value", "long") == 1
    b(FAILOVER)
    first = register(b, "orders-value", "string")
    assert first > lost + 1000
    b.restart()
    assert register(b, ":.team:refunds-value", "string") == first
    b.http("schema.registry", "PUT", "/mode/orders-value?force=true", {"mode": "IMPORT"})
    assert register(b, "orders-value", "long", id=lost) == lost
    b.http("schema.registry", "DELETE", "/mode/orders-value")
    b.http("schema.registry", "DELETE", "/subjects/orders-value/versions/latest")
    assert b.http("schema.registry", "GET", "/subjects/orders-value/versions/latest")["id"] == first
    assert b.http("schema.registry", "GET", f"/schemas/ids/{lost}")["schema"] == '"long"'


def test_reverse_lists_a_schema_whose_id_is_taken(clusters):
    a, b = clusters.pair("schema.registry")
    create(a, "orders")
    register(a, "common", "int")
    b.follow(a)
    b(PROMOTE)
    stray = register(a, "stray-value", "long")
    assert register(b, "new-value", "string") > stray + 1000
    b.http("schema.registry", "PUT", "/mode/imported-value", {"mode": "IMPORT"})
    assert register(b, "imported-value", "bytes", id=stray) == stray
    assert "stray-value" in b("mirror reverse dr")


def test_a_restore_does_not_assign_the_id_of_a_lost_schema(clusters, directory):
    a, b = clusters.pair("schema.registry")
    kept = register(a, "common", "int")
    a(f"backup create file://{directory}/backups")
    lost = register(a, "orders-value", "long")
    assert b.http("schema.registry", "GET", "/subjects") == []
    assert "schema IDs" in b(f"backup restore file://{directory}/backups --execute")
    assert register(b, "refunds-value", "string") >= lost + 1000
    assert register(b, "common", "int") == kept


def test_a_restored_topic_is_read_with_its_own_schema(clusters, directory):
    a, b = clusters.pair("schema.registry")
    ids = {topic: register(a, f"{topic}-value", kind) for topic, kind in (("taken", "int"), ("free", "long"))}
    for topic in ids:
        a(f"topic create {topic} --partitions 1")
        a(f"record write {topic} 7")
    a(f"backup create file://{directory}/backups")
    assert register(b, "other-value", "string") == ids["taken"]
    restore = f"backup restore file://{directory}/backups --execute --topic"
    assert "another schema with ID" in error_of(lambda: b(f"{restore} taken"))
    b(f"{restore} free")
    path = f"/schemas/ids/{ids['free']}"
    assert b.http("schema.registry", "GET", path) == a.http("schema.registry", "GET", path)
    assert register(b, "later-value", "bytes") > ids["free"]


def test_a_link_finds_its_source_without_the_bootstrap_broker(clusters):
    a, b = clusters.start("a"), clusters.start("b", 3)
    create(a, "orders")
    b.follow(a, "--replication-factor 3")
    b(PROMOTE)
    Side(b.nodes[:1])(REVERSE)
    a.catch_up()
    b.nodes[0].stop()
    a.restart()
    b("record write orders second")
    eventually("the link continues", lambda: a.values("orders"), ["first", "second"])


# Services


def test_a_queue_keeps_its_settings_and_delayed_jobs(clusters):
    a, b = clusters.pair()
    a("queue create jobs --partitions 1 --delay 1h --order key --max-attempts 10")
    a("record write jobs resize")
    b.follow(a)
    b(PROMOTE)
    for name in ("queue.delay.ms", "queue.order", "queue.delivery.limit", "errors.deadletterqueue.topic.name"):
        assert b.setting("group jobs", name) == a.setting("group jobs", name), name
    eventually("the job waits", lambda: [(row["depth"], row["delayed"]) for row in b.json("queue")], [(1, 1)])


@pytest.mark.parametrize("timers", [3, 12_000], ids=["ranges", "checkpoint"])
@pytest.mark.parametrize("way", ["mirror", "backup"])
def test_finished_records_behind_a_timer_are_not_repeated(clusters, directory, way, timers):
    def send(side: Side, value: str, count: int, *headers: dict[str, str]) -> None:
        producer = Producer({"bootstrap.servers": side.bootstrap})
        for own in headers * count:
            producer.produce("amqp.jobs", value, headers=own)
        assert producer.flush(TIMEOUT_SECONDS) == 0

    def take(side: Side, count: int) -> set[bytes]:
        with pika.BlockingConnection(pika.URLParameters(side.url("amqp"))) as connection:
            channel = connection.channel()
            channel.queue_declare("jobs")
            taken = list(itertools.islice(channel.consume("jobs"), count))
            channel.basic_ack(0, multiple=True)
        return {body for *_, body in taken}

    def depths(side: Side) -> list[int]:
        return [row["depth"] for row in side.json("queue")]

    a, b = (clusters.start(it, settings={"amqp.listeners": f"amqp://127.0.0.1:{nodes.free_port()}"}) for it in "ab")
    take(a, 0)
    send(a, "old", timers, {"ottla.delay.ms": "86400000"}, {})
    assert take(a, timers) == {b"old"}
    eventually("only the timers are left", lambda: depths(a), [timers])
    if way == "mirror":
        b.follow(a)
        b(PROMOTE)
    else:
        a(f"backup create file://{directory}/backups")
        b(f"backup restore file://{directory}/backups --execute")
        b("recover --activate --force")
    send(b, "new", 1, {})
    until("AMQP is served", lambda: is_serving(b.url("amqp")))
    assert take(b, 1) == {b"new"}
    eventually("the timers are kept", lambda: depths(b), [timers])


def is_serving(url: str) -> bool:
    with contextlib.suppress(pika.exceptions.AMQPError), pika.BlockingConnection(pika.URLParameters(url)):
        return True
    return False


def test_only_the_active_cluster_pushes(clusters, stack):
    url, bodies = stack.enter_context(receiver())
    a, b = clusters.pair(settings={"push.allowed.urls": url})
    a(f"queue create hooks --partitions 1 --push {url} --payload raw")
    expected = []

    def deliver(side: Side, value: str) -> None:
        side(f"record write hooks {value}")
        expected.append(value)
        until(f"{value} arrives", lambda: value in bodies)

    deliver(a, "unlinked")
    b.follow(a)
    deliver(a, "linked")
    b(PROMOTE)
    deliver(b, "promoted")
    b(REVERSE)
    deliver(b, "reversed")
    a(PROMOTE)
    deliver(a, "returned")
    assert bodies == expected


def test_a_tenant_moves_with_its_limits_and_login(clusters, directory):
    a, b = clusters.secure("a"), clusters.secure("b")
    a("tenant create acme --partitions 5 --produce-rate 50MB --save acme.properties")
    old, new = (side.as_user(directory / "acme.properties") for side in (a, b))
    create(old, "orders")
    b.follow(a)
    b(PROMOTE)
    assert b.json("tenant") == a.json("tenant")
    new("record write orders second")
    assert new.values("orders") == ["first", "second"]
    assert "partitions" in error_of(lambda: new("topic create large --partitions 5"))


def test_a_standby_needs_only_the_permissions_in_the_guide(clusters, directory):
    a, b = clusters.secure("a"), clusters.secure("b")
    a("user create link --prefix unused. --save link.properties")
    for resource, operations in {
        "--topic '*'": "Read DescribeConfigs AlterConfigs",
        "--group '*'": "Describe",
        "--cluster": "Describe DescribeConfigs Alter ClusterAction",
    }.items():
        flags = " ".join(f"--operation {it}" for it in operations.split())
        a(f"kafka-acls --add --allow-principal User:link {resource} {flags}")
    a("tenant create acme")
    a("queue create jobs --delay 1h")
    create(a, "orders")
    a.commit("billing", "orders", 1)
    b.follow(a.as_user(directory / "link.properties"))
    b("mirror promote dr --execute --fence")
    assert b.json("tenant") == a.json("tenant")
    assert "jobs" in b("queue")
    assert b.values("orders") == ["first"]
    assert [row["offset"] for row in b.json("group show billing")] == [1]
    assert is_read_only(a, "orders")


def test_each_cluster_keeps_its_own_audit_topic(clusters):
    a, b = clusters.pair(settings={"audit.log.topic": "audit"})
    create(a, "orders")
    create(b, "local")
    for side in a, b:
        eventually("there are events", lambda side=side: bool(side.values("audit")), True)
    b.follow(a)
    assert "topic audit" in str(b.status()["not_copied"])
    b(PROMOTE)


def start_file_source(side: Side, file) -> None:
    file.write_text("first\n")
    converter = "org.apache.kafka.connect.storage.StringConverter"
    config = {"connector.class": "FileStreamSource", "file": str(file), "topic": "lines", "value.converter": converter}
    succeed(lambda: side.http("connect", "PUT", "/connectors/lines/config", config))
    eventually("the connector runs", lambda: side.values("lines"), ["first"])


def test_a_source_connector_continues_at_its_offset(clusters, directory):
    a, b = clusters.pair("connect")
    start_file_source(a, directory / "lines")
    b.follow(a)
    b(PROMOTE)
    with (directory / "lines").open("a") as file:
        print("second", file=file, flush=True)
        eventually("the connector has moved", lambda: b.values("lines"), ["first", "second"])
        assert a.values("lines") == ["first"]
        b(REVERSE)
        a(PROMOTE)
        print("third", file=file, flush=True)
        eventually("the connector has returned", lambda: a.values("lines"), ["first", "second", "third"])
        assert b.values("lines") == ["first", "second"]


def test_an_unselected_group_is_listed_if_a_connector_may_use_it(clusters, directory):
    a, b = clusters.pair("connect")
    start_file_source(a, directory / "lines")
    a.commit("archive", "lines", 1)
    b.follow(a, "--groups billing")
    eventually("listed", lambda: "group archive" in str(b.status()["not_copied"]), True)


def test_verify_accepts_a_source_with_connectors(clusters, directory):
    a, b = clusters.pair("connect")
    start_file_source(a, directory / "lines")
    b.follow(a)
    b("mirror verify dr")


def test_the_status_lists_the_services_and_users_that_stay_behind(clusters, directory):
    a, b = clusters.pair("connect", "ksql")
    start_file_source(a, directory / "lines")
    succeed(lambda: a.sql("CREATE STREAM lines (line STRING) WITH (KAFKA_TOPIC='lines', VALUE_FORMAT='KAFKA');"))
    a("queue create jobs --delay 1h")
    a("kafka-configs --alter --entity-type users --entity-name carla --add-config SCRAM-SHA-512=[password=secret]")
    b.follow(a, "--services=false --users=false")
    names = ["connect", "sql", "jobs", "carla"]
    eventually("listed", lambda: [it for it in names if it in str(b.status()["not_copied"]).lower()], names)
    b("mirror verify dr")


@pytest.mark.parametrize("guarantee", ["at_least_once", "exactly_once_v2"])
def test_a_query_keeps_its_state_through_a_switch_and_back(clusters, guarantee):
    def count(side: Side, expected: int) -> None:
        side("record write events k")
        eventually("the count", lambda: side.sql("SELECT n FROM counts WHERE k = 'k';"), [{"N": expected}])

    a, b = clusters.pair("ksql")
    succeed(lambda: a.sql("SHOW STREAMS;"))
    a.sql(
        f"SET 'auto.offset.reset'='earliest'; SET 'processing.guarantee'='{guarantee}';"
        "CREATE STREAM events (k STRING) WITH (KAFKA_TOPIC='events', PARTITIONS=1, VALUE_FORMAT='DELIMITED');"
        "CREATE TABLE counts AS SELECT k, COUNT(*) AS n FROM events GROUP BY k;"
    )
    count(a, 1)
    b.follow(a)
    b(PROMOTE)
    count(b, 2)
    b(REVERSE)
    count(b, 3)
    a(PROMOTE)
    count(a, 4)


def test_sql_finds_a_registry_on_another_address(clusters):
    hosts = {"ksql": "127.0.0.1", "schema.registry": "127.0.0.2"}
    a = clusters.start("a", settings={f"{it}.listeners": f"http://{hosts[it]}:{nodes.free_port()}" for it in hosts})
    succeed(lambda: a.sql("SHOW STREAMS;"))
    a.sql("CREATE STREAM events (k STRING) WITH (KAFKA_TOPIC='events', PARTITIONS=1, VALUE_FORMAT='AVRO');")
    assert a.http("schema.registry", "GET", "/subjects") == ["events-value"]


# Group offsets


@pytest.mark.parametrize("is_restarted", [False, True], ids=["paused", "restarted"])
def test_an_offset_reset_is_copied_after_an_interruption(clusters, is_restarted):
    a, b = clusters.pair()
    create(a, "orders")
    a(f"record write orders {'next ' * 39}")
    a.commit("billing", "orders", 40)
    b.follow(a)
    eventually("the offset is copied", lambda: b.committed("billing", "orders"), 40)
    b.pause()
    if is_restarted:
        b.restart()
    a.commit("billing", "orders", 5)
    b("mirror resume dr")
    b(PROMOTE)
    assert b.committed("billing", "orders") == 5


def test_a_group_is_never_ahead_of_its_output(clusters):
    a, b = clusters.pair()
    create(a, "in", "out")
    a(f"record write in {'next ' * 199}")
    a.commit("pipeline", "in", 1)
    b.follow(a, "--throttle 200KB")
    eventually("the offset is copied", lambda: b.committed("pipeline", "in"), 1)
    producer = a.transactional_producer()
    with a.consumer("pipeline") as consumer:
        for offset in range(2, 201):
            producer.begin_transaction()
            producer.produce("out", secrets.token_hex(100_000))
            producer.send_offsets_to_transaction([TopicPartition("in", 0, offset)], consumer.consumer_group_metadata())
            producer.commit_transaction(TIMEOUT_SECONDS)
    # At this rate, the link reads the group's offsets several times meanwhile.
    copied = len(b.values("out"))
    until("more output is copied", lambda: len(b.values("out")) >= copied + 10)
    b(FAILOVER)
    assert 1 <= b.committed("pipeline", "in") <= len(b.values("out")) < 200


# Migration team by team


def test_only_the_acls_of_selected_topics_are_copied(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    create(b, "payroll")
    grants = {"shop": "--topic orders", "wide": "--topic *", "other": "--topic payroll", "root": "--cluster"}
    for user, resource in grants.items():
        a(f"kafka-acls --add --allow-principal User:{user} --operation All {resource}")
    b.follow(a, "--topics orders")
    b(PROMOTE)
    assert "User:shop" in b.acls()
    assert set(re.findall(r"name=([^,]+)", b.acls())) == {"orders"}


def test_acls_are_filtered_by_principal(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    for user in ("team_shop", "team_intern", "other"):
        a(f"kafka-acls --add --allow-principal User:{user} --operation Read --topic orders")
    b.follow(a, "--acl-principals User:team_.* --exclude-acl-principals .*intern")
    b(PROMOTE)
    assert set(re.findall(r"User:(\w+)", b.acls())) == {"team_shop"}


def test_one_team_moves_while_another_keeps_writing(clusters, stack):
    a, b = clusters.pair()
    create(a, "orders", "heartbeats")
    a.commit("billing", "orders", 1)
    b.follow(a)
    stop = threading.Event()
    heart = Loop(lambda: [a("record write heartbeats beat")], 0.3, stop)
    stack.callback(stop.set)
    b("mirror promote dr --execute --topics orders --groups billing --fence")
    b("record write orders second")
    assert b.committed("billing", "orders") == 1
    b.commit("billing", "orders", 2)
    a.commit("billing", "orders", 0)
    assert is_read_only(a, "orders") and is_read_only(b, "heartbeats")
    stop.set()
    heart.thread.join()
    assert not heart.last_error()
    a("record write heartbeats last")
    b(PROMOTE)
    assert b.values("heartbeats") == a.values("heartbeats")
    assert (b.values("orders"), b.committed("billing", "orders")) == (["first", "second"], 2)


def test_an_excluded_topic_does_not_block_a_promotion(clusters, stack):
    a, b = clusters.pair()
    create(a, "orders", "heartbeats")
    b.follow(a)
    stop = threading.Event()
    stack.callback(Loop(lambda: [a("record write heartbeats beat")], 0.3, stop).thread.join)
    stack.callback(stop.set)
    b("mirror update dr --exclude-topics heartbeats")
    b(PROMOTE)
    b("record write orders second")


def test_a_promotion_blames_no_clients_of_an_idle_source(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    a.commit("billing", "orders", 1)
    b.follow(a)
    assert not re.search("(consumers|producers) of", b(PROMOTE))


# Mirror topics


def test_a_mirror_keeps_its_own_retention(clusters):
    a, b = clusters.pair()
    create(a, "orders", options="--set retention.ms=3600000")
    b.follow(a)
    b("config set topic orders retention.ms=86400000")
    a("config set topic orders retention.ms=7200000 max.message.bytes=555555")
    eventually("other settings follow", lambda: b.setting("topic orders", "max.message.bytes"), "555555")
    assert b.setting("topic orders", "retention.ms") == "86400000"


def test_a_mirror_gets_all_replicas_although_a_broker_is_down(clusters):
    a, b = clusters.start("a", 3), clusters.start("b", 3)
    create(a, "early", options="--replicas 3")
    b.follow(a)
    b.nodes[2].stop()
    create(a, "orders", options="--replicas 3")
    retry("the link has seen the topic", lambda: "orders" in str(b.status()))
    b.nodes[2].start().wait_ready()
    eventually("the replication factor", lambda: b.replicas("orders"), 3)


def test_only_the_link_adds_partitions_to_a_mirror(clusters):
    a, b = clusters.pair()
    create(a, "orders")
    b.follow(a)
    assert "mirror" in error_of(lambda: b("kafka-topics --alter --topic orders --partitions 3"))
    a("kafka-topics --alter --topic orders --partitions 2")
    succeed(lambda: a("record write orders second --partition 1"))
    eventually("the new partition is copied", lambda: sorted(b.values("orders")), ["first", "second"])


def test_a_compacted_mirror_recovers_from_missed_tombstones(clusters):
    a, b = clusters.pair(settings={"log.cleaner.backoff.ms": 100})
    settings = ("cleanup.policy=compact", "delete.retention.ms=100", "segment.ms=100", "min.cleanable.dirty.ratio=0")
    create(a, "state", options=" ".join(f"--set {setting}" for setting in settings))
    b.follow(a)
    b.pause()
    b.nodes[0].stop()
    producer = a.transactional_producer()
    producer.begin_transaction()
    producer.produce("state", None, "first")
    producer.commit_transaction(TIMEOUT_SECONDS)

    def is_compacted() -> bool:
        a("record write state kept --key kept")
        return set(a.values("state")) == {"kept"}

    until("the source has removed the key and its tombstone", is_compacted)
    b.restart()
    b("mirror resume dr")
    eventually("the mirror has the source's keys", lambda: set(b.values("state")), {"kept"})
    b(PROMOTE)
