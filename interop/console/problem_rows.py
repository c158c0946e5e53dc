"""The failures and harmless situations of test_problems.py.

A row is a generator, whose resources have its name. It prepares, and yields the problem that it expects, or nothing.
Then it causes its situation, and yields. Then it repairs, if there is anything to repair.
"""

import contextlib
import dataclasses
import os
import time
from collections.abc import Callable, Iterator
from datetime import timedelta

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import NewTopic
from problem_stage import CONNECT, LAG_SECONDS, NO_RESPONSE, RECORD, SECONDS, TEAM_LAG_SECONDS, Stage

from harness.formation import start
from harness.hosts import Fault
from harness.waiting import until

#: The delays of docs/guide/monitoring/problems.md. That of a crash includes the broker's session.
RETRY_SECONDS, CRASH_SECONDS, QUORUM_SECONDS = 120, 19, 30
#: How often a listener looks at its keystore.
RELOAD_SECONDS = 10
BRIEF_SECONDS = 8
AS_TEXT = {"value.converter": "org.apache.kafka.connect.storage.StringConverter"}
AS_JSON = {"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false"}
TABLE = {"iceberg.enable": "true", "iceberg.value.format": "json", "iceberg.commit.interval.ms": "2000"}


@dataclasses.dataclass(frozen=True)
class Expected:
    type: str
    id: str
    threshold: int = 0
    #: A text in the notification's list of what is affected.
    affects: str = ""
    #: It is listed apart from the problems, and sent to nobody.
    is_risk: bool = False
    #: A text in its cause.
    cause: str = ""


Steps = Iterator[Expected | None]
Row = Callable[[Stage, str], Steps]
#: Rows that run at the same time, and rows that need the cluster for themselves.
TOGETHER: list[Row] = []
ALONE: list[Row] = []


def together(row: Row) -> Row:
    TOGETHER.append(row)
    return row


def alone(row: Row) -> Row:
    ALONE.append(row)
    return row


def late_group(stage: Stage, name: str, threshold: int | None = LAG_SECONDS) -> Steps:
    stage.group(name)
    yield Expected("GroupLate", f"lag/{name}", threshold) if threshold else None
    stage.write(name)
    yield None
    stage.commit(name, 1)


def transaction(stage: Stage, name: str, *, commits: bool) -> None:
    producer = Producer(stage.kafka | {"transactional.id": name})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce(name, RECORD)
    producer.flush(SECONDS)
    (producer.commit_transaction if commits else producer.abort_transaction)(SECONDS)


def sink(stage: Stage, name: str, more: dict[str, str]) -> None:
    config = {"connector.class": "io.confluent.connect.http.HttpSinkConnector", "http.api.url": stage.url(name)}
    stage.connector(name, config | {"topics": name} | more)


def outage(stage: Stage, name: str, status: int, records: int = 1) -> Steps:
    stage.outside.statuses[name] = status
    for _ in range(records):
        stage.write(name)
    yield None
    del stage.outside.statuses[name]


def brief_outage(stage: Stage, name: str) -> Steps:
    yield None
    for _ in outage(stage, name, 503):
        time.sleep(BRIEF_SECONDS)
    yield None


def push(stage: Stage, name: str, options: str = "") -> None:
    stage.ottla(f"queue create {name} --partitions 1 --push {stage.url(name)} {options}")


def query(stage: Stage, name: str, options: str = "") -> str:
    """Starts a query from the topic NAME to NAME_out, and returns its ID."""
    stage.topic(name)
    stage.sql(f"CREATE STREAM IF NOT EXISTS {name} (a INT) WITH (KAFKA_TOPIC='{name}', VALUE_FORMAT='JSON');")
    created = stage.sql(f"CREATE STREAM {name}_out WITH (KAFKA_TOPIC='{name}_out'{options}) AS SELECT * FROM {name};")
    return str(created[0]["commandStatus"]["queryId"])


# Failures


def group_late_throughout(stage: Stage, name: str) -> Steps:
    """It is repaired last, so none of the nodes' failures may resolve it or send it again."""
    return late_group(stage, name)


@together
def group_without_members(stage: Stage, name: str) -> Steps:
    return late_group(stage, name)


@together
def team_threshold_exceeded(stage: Stage, name: str) -> Steps:
    return late_group(stage, name, TEAM_LAG_SECONDS)


@together
def tenant_group_late(stage: Stage, name: str) -> Steps:
    stage.ottla(f"tenant create acme --save {stage.root}/acme.properties")
    yield from late_group(stage, f"acme.{name}")


@together
def consumer_stuck(stage: Stage, name: str) -> Steps:
    stage.group(name)
    with contextlib.closing(stage.member(name)) as consumer:
        yield Expected("GroupLate", f"lag/{name}", LAG_SECONDS)
        stage.write(name)
        yield None
        consumer.commit(consumer.poll(SECONDS), asynchronous=False)


@together
def first_record_blocks_consumer(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    for _ in range(2000):
        stage.producer.produce(name, RECORD, timestamp=int(time.time() - 3600) * 1000)
    stage.producer.flush(SECONDS)
    yield Expected("GroupNotCommitting", f"lag/{name}", LAG_SECONDS)
    config = {"group.id": name, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(stage.kafka | config)) as consumer:
        consumer.subscribe([name])
        assert consumer.poll(SECONDS).offset() == 0
        yield None
        consumer.commit(offsets=[TopicPartition(name, 0, 2000)], asynchronous=False)


@together
def backup_location_lost(stage: Stage, name: str) -> Steps:
    location = stage.root / "backups"
    until("a backup has begun", location.exists)
    yield Expected("JobFailed", "job/scheduled", RETRY_SECONDS, cause="Not a directory")
    moved = location.rename(stage.root / name)
    location.touch()
    yield None
    location.unlink()
    moved.rename(location)


@together
def transaction_unread(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield Expected("GroupLate", f"lag/{name}", LAG_SECONDS)
    transaction(stage, name, commits=True)
    yield None
    stage.commit(name, 1)


@together
def queue_without_consumers(stage: Stage, name: str) -> Steps:
    stage.ottla(f"queue create {name} --partitions 1")
    yield Expected("GroupLate", f"lag/{name}", LAG_SECONDS)
    stage.write(name)
    yield None
    stage.ottla(f"queue purge {name} --execute")


@together
def queue_dead_letter(stage: Stage, name: str) -> Steps:
    push(stage, name, "--max-attempts 1")
    yield Expected("DeadLetters", f"queue/{name}")
    yield from outage(stage, name, 400)
    stage.ottla(f"queue redrive {name} --execute")


@together
def push_target_unavailable(stage: Stage, name: str) -> Steps:
    push(stage, name, "--max-attempts 0 --max-backoff 2s")
    yield Expected("PushFailing", f"push/{name}", RETRY_SECONDS)
    yield from outage(stage, name, 503)


@together
def push_target_disconnects(stage: Stage, name: str) -> Steps:
    push(stage, name, "--max-attempts 0 --max-backoff 2s")
    yield Expected("PushFailing", f"push/{name}", RETRY_SECONDS)
    yield from outage(stage, name, NO_RESPONSE)


@together
def push_target_rejects_all(stage: Stage, name: str) -> Steps:
    push(stage, name, "--max-attempts 1 --no-dead-letters")
    yield Expected("JobSkipping", f"push/{name}")
    yield from outage(stage, name, 400, records=4)
    stage.write(name)


@together
def push_owner_deleted(stage: Stage, name: str) -> Steps:
    stage.ottla(f"service-account create {name} --for User:admin --prefix {name} --prefix dlq.{name}")
    push(stage, name, f"--owner {name}")
    yield Expected("PushFailing", f"push/{name}", RETRY_SECONDS)
    stage.ottla(f"user delete {name}")
    yield None
    stage.ottla(f"service-account create successor --for User:admin --prefix {name} --prefix dlq.{name}")
    stage.ottla(f"queue push set {name} {stage.url(name)} --owner successor")


@together
def sink_target_unavailable(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_TEXT)
    yield Expected("ConnectorFailed", f"connector/{name}", RETRY_SECONDS)
    yield from outage(stage, name, 503)


@together
def sink_login_rejected(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_TEXT)
    yield Expected("ConnectorFailed", f"connector/{name}")
    yield from outage(stage, name, 401)
    stage.call(CONNECT, "POST", f"/connectors/{name}/restart?includeTasks=true")


@together
def sink_out_of_retries(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_TEXT | {"max.retries": "1"})
    yield Expected("ConnectorFailed", f"connector/{name}")
    yield from outage(stage, name, NO_RESPONSE)
    stage.call(CONNECT, "POST", f"/connectors/{name}/restart?includeTasks=true")


@together
def sink_bad_record(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_JSON)
    yield Expected("ConnectorFailed", f"connector/{name}")
    stage.write(name, "not JSON")
    yield None
    sink(stage, name, AS_TEXT)


@together
def sink_drops_records(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_JSON | {"errors.tolerance": "all"})
    yield Expected("JobSkipping", f"connector/{name}")
    stage.write(name, "not JSON")
    yield None
    # A job that stays counts as skipping for five more minutes.
    stage.call(CONNECT, "DELETE", f"/connectors/{name}")


@together
def source_of_query_fails(stage: Stage, name: str) -> Steps:
    downstream, file = query(stage, name), stage.root / name
    file.touch()
    config = {"connector.class": "FileStreamSource", "file": str(file), "topic": name} | AS_TEXT
    cast = {"transforms": "cast", "transforms.cast.type": "org.apache.kafka.connect.transforms.Cast$Value"}
    stage.connector(name, config | cast | {"transforms.cast.spec": "int32"})
    yield Expected("ConnectorFailed", f"connector/{name}", affects=downstream)
    file.write_text(f"{RECORD}\n")
    yield None
    stage.connector(name, config)


@together
def query_skips_records(stage: Stage, name: str) -> Steps:
    query_id = query(stage, name, f", DEAD_LETTER_TOPIC='{name}_bad'")
    sink(stage, f"{name}_out", AS_TEXT)
    yield Expected("JobSkipping", f"query/{query_id}", affects=f"sink {name}_out")
    stage.write(name, "not JSON")
    yield None
    stage.sql(f"TERMINATE {query_id};")


@together
def query_cannot_write(stage: Stage, name: str) -> Steps:
    yield Expected("QueryFailed", f"query/{query(stage, name)}")
    # The record has no key.
    stage.ottla(f"config set topic {name}_out cleanup.policy=compact")
    stage.write(name)
    yield None
    stage.ottla(f"config set topic {name}_out cleanup.policy=delete")


@together
def table_rejects_all(stage: Stage, name: str) -> Steps:
    stage.topic(name, TABLE)
    yield Expected("JobSkipping", f"table/{name}")
    stage.write(name, "not JSON")
    yield None
    stage.ottla(f"config set topic {name} iceberg.enable=false")


@together
def table_stops(stage: Stage, name: str) -> Steps:
    stage.topic(name, TABLE | {"iceberg.errors": "stop"})
    yield Expected("IcebergTableFailing", f"table/{name}")
    stage.write(name, "not JSON")
    yield None
    stage.ottla(f"config set topic {name} iceberg.value.format=string")


@together
def table_warehouse_unwritable(stage: Stage, name: str) -> Steps:
    stage.topic(name, TABLE | {"iceberg.table": f"{name}.rows"})
    yield Expected("IcebergTableFailing", f"table/{name}")
    # A file takes the place of the namespace's directory.
    obstacle = stage.root / "warehouse" / name
    obstacle.parent.mkdir(exist_ok=True)
    obstacle.touch()
    stage.write(name)
    yield None
    obstacle.unlink()
    stage.ottla(f"table resume {name}")


@together
def mirror_source_lost(stage: Stage, name: str) -> Steps:
    source = stage.cluster.spare
    source.usual_command = "ottla start --listen 0.0.0.0:9092 --insecure"
    start(source)
    source.shell(f"ottla topic create {name} --partitions 1; ottla record write {name} one")
    only_topics = " ".join(f"--{it} false" for it in ("acls", "quotas", "schemas", "users", "services"))
    stage.ottla(f"mirror create {name} --from {source.name}:9092 --topics {name} {only_topics}")
    until("the topic is mirrored", lambda: name in stage.admin.list_topics().topics)
    yield Expected("MirrorProblem", f"mirror/{name}", RETRY_SECONDS)
    source.kill()
    yield None
    start(source)


@together
def disk_almost_full(stage: Stage, name: str) -> Steps:
    cluster, host = stage.cluster, stage.cluster.hosts[2]
    yield Expected("DiskAlmostFull", f"disk/{cluster.node_id(host)}:{cluster.directory(host)}")
    with (stage.disk(host) / name).open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, 450 << 20)
    yield None
    (stage.disk(host) / name).unlink()


@together
def certificate_expires_in_days(stage: Stage, name: str) -> Steps:
    host = stage.cluster.hosts[1]
    problem = f"node/{stage.cluster.node_id(host)}/certificate"
    yield Expected("CertificateExpiring", problem, RELOAD_SECONDS, cause="is valid until")
    with stage.short_certificate(host, timedelta(days=362), timedelta(days=3)):
        yield None


@alone
def sender_crashes(stage: Stage, name: str) -> Steps:
    """It also has the only replica of a topic that a group reads."""
    host = stage.sender()
    node_id = stage.cluster.node_id(host)
    stage.admin.create_topics([NewTopic(name, 1, replica_assignment=[[node_id]])])[name].result()
    stage.commit(name, 0)
    yield Expected("BrokerDown", f"broker/{node_id}", CRASH_SECONDS, affects=name)
    with stage.unwatched(host):
        host.kill()
        yield None
        start(host)


@alone
def controller_hangs(stage: Stage, name: str) -> Steps:
    (node_id,) = (
        it["broker"] for it in until("a list", lambda: stage.cluster.rows("cluster")) if it["quorum"] == "leader"
    )
    host = stage.host(node_id)
    yield Expected("BrokerDown", f"broker/{node_id}", CRASH_SECONDS)
    with stage.unwatched(host), host.silenced(Fault.SIGSTOP):
        yield None


@alone
def network_partition(stage: Stage, name: str) -> Steps:
    """The sender keeps running, but reaches neither its peers nor the webhook."""
    host = stage.sender()
    yield Expected("BrokerDown", f"broker/{stage.cluster.node_id(host)}", CRASH_SECONDS)
    with stage.unwatched(host), host.silenced(Fault.PACKET_LOSS):
        yield None


@alone
def quorum_lost(stage: Stage, name: str) -> Steps:
    _, second, third = stage.cluster.hosts
    yield Expected("NoController", "broker/quorum", QUORUM_SECONDS)
    with stage.unwatched(second), stage.unwatched(third):
        second.kill()
        third.kill()
        yield None
        start(second, third)


# Risks


@together
def certificate_expires_in_weeks(stage: Stage, name: str) -> Steps:
    host = stage.cluster.hosts[2]
    problem = f"node/{stage.cluster.node_id(host)}/certificate"
    yield Expected("CertificateExpiring", problem, cause="is valid until", is_risk=True)
    with stage.short_certificate(host, timedelta(days=345), timedelta(days=20)):
        yield None


@together
def certificate_is_short_lived(stage: Stage, name: str) -> Steps:
    """Most of its life is left, so that it expires within a day is no reason to alert."""
    host = stage.cluster.hosts[0]
    problem = f"node/{stage.cluster.node_id(host)}/certificate"
    yield Expected("CertificateExpiring", problem, cause="is valid until", is_risk=True)
    with stage.short_certificate(host, timedelta(hours=1), timedelta(hours=23)):
        yield None


@together
def topic_with_one_replica(stage: Stage, name: str) -> Steps:
    yield Expected("SingleReplica", f"topic/{name}", is_risk=True)
    stage.admin.create_topics([NewTopic(name, 1, 1)])[name].result()
    yield None
    stage.admin.delete_topics([name])[name].result()


@alone
def backups_never_drilled(stage: Stage, name: str) -> Steps:
    """There is nothing to drill while another row has taken the location away."""
    yield Expected("NeverDrilled", "storage/backup-first-drill", is_risk=True)
    yield None
    stage.ottla("risk dismiss storage/backup-first-drill")


# Harmless situations


@together
def ignored_group(stage: Stage, name: str) -> Steps:
    return late_group(stage, name, None)


@together
def nightly_group(stage: Stage, name: str) -> Steps:
    return late_group(stage, name, None)


@together
def idle_group(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield None
    stage.write(name)
    stage.commit(name, 1)


@together
def only_a_commit_marker_unread(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield None
    transaction(stage, name, commits=True)
    stage.commit(name, 1)


@together
def only_aborted_records_unread(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield None
    transaction(stage, name, commits=False)


@together
def unread_records_expired(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield None
    stage.write(name)
    for future in stage.admin.delete_records([TopicPartition(name, 0, 1)]).values():
        future.result()


@together
def unread_topic_deleted(stage: Stage, name: str) -> Steps:
    stage.group(name)
    yield None
    stage.write(name)
    stage.admin.delete_topics([name])[name].result()


@together
def consumer_starts_at_the_end(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    stage.write(name)
    yield None
    with contextlib.closing(stage.member(name)):
        yield None


@together
def consumer_of_an_empty_topic(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    yield None
    with contextlib.closing(stage.member(name)):
        yield None


@together
def ignored_consumer_never_commits(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    stage.write(name)
    yield None
    config = {"group.id": name, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(stage.kafka | config)) as consumer:
        consumer.subscribe([name])
        assert consumer.poll(SECONDS).offset() == 0
        yield None


@together
def queue_delays_on_purpose(stage: Stage, name: str) -> Steps:
    push(stage, name, "--delay 1h")
    yield None
    stage.write(name)


@together
def push_target_restarts(stage: Stage, name: str) -> Steps:
    push(stage, name, "--max-attempts 0 --max-backoff 2s")
    yield from brief_outage(stage, name)


@together
def sink_target_restarts(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_TEXT)
    yield from brief_outage(stage, name)


@together
def sink_paused_and_resumed(stage: Stage, name: str) -> Steps:
    stage.topic(name)
    sink(stage, name, AS_TEXT)
    stage.write(name)
    stage.call(CONNECT, "PUT", f"/connectors/{name}/pause")
    yield None
    stage.write(name)
    time.sleep(2 * LAG_SECONDS)
    stage.call(CONNECT, "PUT", f"/connectors/{name}/resume")


@together
def query_with_idle_input(stage: Stage, name: str) -> Steps:
    query(stage, name)
    yield None
    stage.write(name)


@together
def table_commits_rarely(stage: Stage, name: str) -> Steps:
    stage.topic(name, TABLE | {"iceberg.commit.interval.ms": "3600000"})
    stage.write(name)
    yield None
    stage.write(name)


@alone
def planned_restart(stage: Stage, name: str) -> Steps:
    """The broker stays away for longer than the delay of a crash."""
    host = stage.cluster.hosts[2]
    yield None
    with stage.unwatched(host):
        host.stop()
        time.sleep(CRASH_SECONDS + BRIEF_SECONDS)
        start(host)
