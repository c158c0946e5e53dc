"""What happens to a history. Each event ends with all copies equal, and uses only remedies that the guide gives."""

import json
import time
from collections.abc import Callable, Iterator
from functools import partial

from harness.waiting import expect, until
from histories.clusters import OneNode
from histories.comparison import Key
from histories.databases import MySql
from histories.history import History

#: For `retention`: the cluster's seven days pass in three seconds.
SHORT_RETENTION = {"log.retention.ms": "3000", "log.retention.check.interval.ms": "1000",
                   "log.initial.task.delay.ms": "0", "log.cleaner.backoff.ms": "1000"}


def migrations(it: History) -> None:
    """Every kind of DDL. Several kinds share a round, so that some come while the table is read again."""
    kinds = it.statements.migrations()
    it.dice.shuffle(kinds)
    for some in (kinds[start::4] for start in range(4)):
        it.run(it.statements.changes(some))
        it.check(f"after {', '.join(kind.__name__ for kind in some)}")
    # This is beyond the default size of a record, and so of a view's row.
    it.run(it.statements.resize(1_200_000))
    it.check_copies("with a row of over 1 MiB")
    it.run(it.statements.resize(64))
    it.check("after that row has shrunk")


def tables_and_keys(it: History) -> None:
    """A table is renamed, one is created, and one gets another primary key."""
    statements = it.statements
    it.run(statements.other_tables())
    it.create_copies()
    it.run(statements.changes())
    it.check("with other tables")
    it.has_new_key = True
    it.run(statements.changes([statements.replace_key]))
    it.check("with another key")
    it.has_new_key = False
    it.run(statements.changes())
    it.check("after changes by that key")


def kills(it: History) -> None:
    """A node, the source and PostgreSQL's copy crash, each in the middle of DML and DDL."""
    target = it.postgres.database

    def restart_source() -> None:
        it.source.crash()
        it.source.start()

    faults: list[tuple[str, Callable[[], None], Callable[[], None]]] = [
        ("a node", partial(it.cluster.kill_node, it.dice), it.cluster.start),
        ("the source", restart_source, lambda: None),
        ("the target", target.crash, target.start),
    ]
    for name, kill, start in it.dice.sample(faults, len(faults)):
        steps = it.statements.mixed()
        at = it.dice.randrange(len(steps) // 2, len(steps))
        it.run(steps[:at])
        # The changes get a random part of their way.
        time.sleep(it.dice.choice([0, 0.1, 0.3, 1]))
        it.note(f"killing {name}")
        kill()
        it.run(steps[at:])
        start()
        it.check(f"after {name} was killed")


def promoted_standby(it: History) -> None:
    """The source fails over to a standby that lacks transactions which all copies have."""
    standby = it.source.start_standby(it.stack, has_slots=it.seed % 2 == 1)
    it.run(it.statements.mixed())
    standby.stop_replication_at(it.source.position())
    ids = [list(table.ids) for table in it.statements.tables]
    it.note("the standby will lack these")
    it.run(it.statements.changes())
    it.check("before the promotion")
    it.source.crash()
    standby.promote()
    it.source = standby
    for table, kept in zip(it.statements.tables, ids, strict=True):
        table.ids = kept
    # The new log grows beyond the connectors' offsets before they connect.
    it.run(it.statements.changes() + it.statements.changes())
    it.configure_sources({"database.port": str(standby.server.port)})
    for copy in it.copies:
        it.accept_deletes(f"{copy.name}.source")
    it.check("after the promotion")
    it.run(it.statements.mixed())
    it.check("on the new primary")


def lose_cluster(it: History) -> set[Key]:
    """The copies advance beyond what is saved, and the source beyond the copies. Returns the keys that were not saved.

    The source no longer has the log in between, except for MySQL with an even seed.
    """
    saved = it.keys()
    it.run(it.statements.mixed())
    position = it.source.position()
    it.run(it.statements.inserts())
    # A view that is created now would be lost.
    it.check_copies("before the loss")
    until("the slots have advanced", lambda: it.source.has_released(position), 60)
    unsaved = it.keys() - saved
    it.note("destroying the cluster")
    it.cluster.destroy()
    it.run(it.statements.delete(-1) + it.statements.changes())
    if isinstance(it.source, MySql) and it.seed % 2:
        it.source.purge_binlog()
    return unsaved


def activate(it: History, unsaved: set[Key]) -> None:
    """No snapshot deletes a key that its topic never had. All else must be equal before the repair, which does."""
    it.cluster.ottla("recover --activate")
    it.check("but for unsaved keys", unsaved)
    for sink in it.sinks:
        if any(it.differences(sink)):
            it.note(it.cluster.copy(f"verify {sink.name} --repair"))
    it.run(it.statements.changes())
    it.check("after the recovery")


def restore(it: History) -> None:
    backup = f"file://{it.directory}/backup"
    it.cluster.ottla(f"backup create {backup}")
    unsaved = lose_cluster(it)
    it.cluster.recover(backup)
    activate(it, unsaved)


def cluster_failover(it: History) -> None:
    """A standby cluster takes over, whose link has fallen behind."""
    cluster = it.cluster
    assert isinstance(cluster, OneNode)
    standby = cluster.new_node("standby", {}).start().wait_ready()
    cluster.ottla(f"mirror create dr --from {cluster.node.bootstrap}", standby)

    def lag() -> list[str]:
        status = json.loads(cluster.ottla("mirror status dr --format json", standby))
        return status["problems"] if status.get("cut_ms") and not status["lag_records"] else ["it lags, or has no cut"]

    it.wait("the standby has caught up", lambda: map(str, lag()))
    cluster.ottla("mirror pause dr", standby)
    unsaved = lose_cluster(it)
    cluster.switch_to(standby)
    cluster.ottla("recover --link dr --execute")
    activate(it, unsaved)


def retention(it: History) -> None:
    """After the retention has passed and the cleaner has run, readers that start from nothing get all rows."""
    statements, cluster = it.statements, it.cluster
    # The cleaner compares the bytes of keys, which change with their schema.
    it.run(statements.mixed() + statements.changes([statements.widen_key]))
    it.check("before the compaction")
    it.run(statements.delete(0) + statements.changes())
    it.check("after more deletes")
    compact(it)
    for view in list(it.views.existing):
        it.views.drop(view)
    for topic in it.iceberg.topics.values():
        cluster.ottla(f"table rebuild {topic}")
    for sink in it.sinks:
        cluster.connectors("PUT", f"{sink.name}.sink/stop")
        cluster.connectors("DELETE", f"{sink.name}.sink/offsets")
        for target in sink.targets.values():
            sink.query(f"DROP TABLE {target}")
        cluster.connectors("PUT", f"{sink.name}.sink/resume")
    it.run(statements.inserts())
    it.check("from the compacted topics")
    it.run(statements.changes([statements.truncate]))
    it.check("after TRUNCATE")


def compact(it: History) -> None:
    """Waits until an ordinary topic has expired, and the tables' topics have lost even their tombstones.

    It leaves their cleanup policy, retention and compaction lag as the connectors have set them.
    """
    cluster, topics = it.cluster, [topic for copy in it.copies for topic in copy.topics.values()]

    def values(topic: str) -> list[object]:
        lines = cluster.ottla(f"record read {topic} --raw --format json").split("\n")
        return [json.loads(line)["value"] for line in lines if line]

    def remains() -> Iterator[str]:
        # Only a write rolls a segment.
        it.run(it.statements.inserts())
        while uncleaned and None not in values(uncleaned[-1]):
            uncleaned.pop()
        yield from (f"{topic} has tombstones" for topic in uncleaned[-1:])
        yield from ("an ordinary topic still has its record" for _ in values("ordinary"))

    cluster.ottla("topic create ordinary")
    cluster.ottla("record write ordinary expires")
    uncleaned = list(topics)
    for topic in topics:
        expect(None in values(topic), f"{topic} has no tombstone")
        cluster.ottla(f"config set topic {topic} segment.ms=1000 min.cleanable.dirty.ratio=0 delete.retention.ms=0")
    it.wait("the topics are compacted", remains)
    for topic in topics:
        cluster.ottla(f"config set topic {topic} segment.ms=86400000 delete.retention.ms=86400000")
