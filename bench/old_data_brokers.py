"""A broker with a slow disk and old data, and the three things that read it: consumers, a new replica and a backup."""

import contextlib
import dataclasses
import functools
import json
import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import cgroups
import load
import runs
from harness import nodes
from harness.local_cluster import LocalCluster, ottla, start
from harness.waiting import expect, until
from old_data_clients import FORK, Connection, Offsets, connected, forked, read_to
from production_clients import TIMEOUT_SECONDS, Topic, Traffic
from workloads import KIB, Workload

#: The baseline of an AWS gp3 volume.
DISK_BYTES_PER_SECOND = 125_000_000
DISK_IOPS = 3000
#: Five seconds of the disk's time, or two in a quick run.
OLD_BYTES = 625_000_000
QUICK_OLD_BYTES = 250_000_000
#: As many as Apache Kafka has network threads; see `old_data_clients`.
CLIENTS = 3
BULK = Workload("bulk", partitions=2 * CLIENTS, batch_bytes=128 * KIB)
#: Old data is in closed segments.
SEGMENT_BYTES = 32 << 20

#: Waits until all the old data is read.
Wait = Callable[[], object]
#: Prepares one pass over the old data, and yields a function that starts it. Its end checks the result.
Pass = Callable[[], contextlib.AbstractContextManager[Callable[[], Wait]]]


def ends_of(topic: Topic) -> Offsets:
    return {end.partition: end.offset for end in topic.ends()}


def segments(node: nodes.Node, topic: Topic) -> list[Path]:
    return [*(node.folder / "data").glob(f"{topic.name}-*/*.log")]


def log_bytes(node: nodes.Node, topic: Topic) -> int:
    return sum(path.stat().st_size for path in segments(node, topic))


def inter_broker(has_tls: bool) -> dict[str, object]:
    return {"inter.broker.listener.name": "SSL" if has_tls else "PLAINTEXT"}


def use_only_idle_cores(pid: int) -> None:
    """For a process that would be on another host, so that the broker and the live clients do not wait for its core.

    A quick run does without this, since the process would starve on a busy host.
    """
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(ProcessLookupError):
            os.sched_setscheduler(int(thread.name), os.SCHED_IDLE, os.sched_param(0))


class Broker:
    """A running node in its cgroup. The constructor writes the old data."""

    def __init__(self, cluster: LocalCluster[nodes.Node], server: load.Server, group: cgroups.Group,
                 quick: bool) -> None:
        self.quick = quick
        self.cluster = cluster
        self.node = cluster.nodes[0]
        self.server = server
        self.group = group
        self.live = Topic(server, Traffic("live", partitions=CLIENTS))
        #: The live clients advance these.
        self.live_ends = ends_of(self.live)
        self.old = self.filled_topic(QUICK_OLD_BYTES if quick else OLD_BYTES)
        self.old_ends = ends_of(self.old)
        self.old_bytes = log_bytes(self.node, self.old)

    def filled_topic(self, size: int, rate: int = 0, consumers: int = 0) -> Topic:
        """A new topic with about so many bytes, none of them dirty. `rate` is in batches a second."""
        traffic = Traffic(BULK.name, partitions=BULK.partitions, topic_settings={"segment.bytes": str(SEGMENT_BYTES)})
        topic = Topic(self.server, traffic)
        batches = size // BULK.batch_bytes
        options = dataclasses.replace(BULK, rate=rate, consumers=consumers).options(topic.name, 1)
        written = self.server.run("produce", options | {"requests": batches})["records"]
        # The generator first sends one more batch to each partition.
        expected = written / batches * (batches + BULK.partitions)
        expect(topic.records() == expected, f"{self.server.name} has not stored {expected:.0f} records")
        for path in segments(self.node, topic):
            with path.open("rb") as file:
                os.fsync(file.fileno())
        return topic

    def evict(self, topic: Topic) -> None:
        for path in segments(self.node, topic):
            runs.evict(path)

    def in_sync_replicas(self, topic: Topic) -> list[list[int]]:
        """Of each partition that this broker leads."""
        partitions = topic.admin.list_topics(topic.name, TIMEOUT_SECONDS).topics[topic.name].partitions
        return [sorted(it.isrs) for it in partitions.values() if it.leader == self.node.id]

    def restart(self, settings: dict[str, object]) -> None:
        self.node.stop()
        self.node.settings |= settings
        self.node.start().wait_ready()
        self.group.add(self.node.process.pid)
        self.server.pids = [self.node.process.pid]
        until("the broker leads again", lambda: len(self.in_sync_replicas(self.live)) == CLIENTS)

    def ottla(self, *words: object) -> str:
        return ottla(*words, "--bootstrap-server", self.server.address)


@contextlib.contextmanager
def started(kind: type[nodes.Node], quick: bool) -> Iterator[Broker]:
    with contextlib.ExitStack() as stack:
        folder = nodes.CACHE / "bench" / f"{kind.__name__}-old-data-{os.getpid()}"
        folder.mkdir(parents=True)
        stack.callback(nodes.fresh, folder)
        group = stack.enter_context(cgroups.created(folder, "read", DISK_BYTES_PER_SECOND, DISK_IOPS))
        cluster = LocalCluster(kind, folder, 1, load.SETTINGS)
        node = cluster.nodes[0]
        tls = load.add_tls(node)
        node.settings |= {"ssl.truststore.type": "PEM", "ssl.truststore.location": tls["ssl.ca.location"]}
        stack.enter_context(cluster)
        group.add(node.process.pid)
        server = load.Server(kind.name, node.bootstrap, [node.process.pid], folder,
                             is_jvm=issubclass(kind, nodes.Apache), tls=tls)
        yield Broker(cluster, server, group, quick)


@contextlib.contextmanager
def readers(broker: Broker, has_tls: bool) -> Iterator[Pass]:
    """Each consumer has its own partitions, so that none finds in the cache what another has read."""

    @contextlib.contextmanager
    def one_pass() -> Iterator[Callable[[], Wait]]:
        is_started = FORK.Event()
        counts: list[int] = []

        def read(connection: Connection, index: int) -> int:
            if not broker.quick:
                use_only_idle_cores(os.getpid())
            is_started.wait()
            return read_to(connection, {it: end for it, end in broker.old_ends.items() if it % CLIENTS == index})

        def begin() -> Wait:
            is_started.set()
            return lambda: counts.extend(result() for result in results)

        with contextlib.ExitStack() as stack:
            connections = stack.enter_context(connected(broker.server, has_tls, broker.old.name, CLIENTS))
            results = [stack.enter_context(forked(functools.partial(read, connection, index)))
                       for index, connection in enumerate(connections)]
            yield begin
        expected = sum(broker.old_ends.values())
        expect(sum(counts) == expected, f"{broker.server.name} has delivered {sum(counts)} of {expected} records")

    yield one_pass


def reassign(broker: Broker, replicas: list[int]) -> Wait:
    """Starts to move the old data, without a throttle."""
    plan = [{"topic": broker.old.name, "partition": partition, "replicas": replicas} for partition in broker.old_ends]
    with tempfile.NamedTemporaryFile("w", suffix=".json") as file:
        json.dump({"version": 1, "partitions": plan}, file)
        file.flush()
        broker.ottla("kafka-reassign-partitions", "--execute", "--reassignment-json-file", file.name)
    wanted = [replicas] * len(plan)
    return lambda: until(f"the ISR is {replicas}", lambda: broker.in_sync_replicas(broker.old) == wanted, pause=0.1)


@contextlib.contextmanager
def new_replica(broker: Broker, has_tls: bool) -> Iterator[Pass]:
    """A second broker, outside the cgroup, gets a replica of each old partition, and gives it up after the pass."""

    @contextlib.contextmanager
    def one_pass() -> Iterator[Callable[[], Wait]]:
        yield lambda: reassign(broker, [broker.node.id, follower.id])
        until("the new replica has all the old data", lambda: log_bytes(follower, broker.old) == broker.old_bytes, 10)
        wait = reassign(broker, [broker.node.id])
        wait()
        until("the replica is deleted", lambda: not segments(follower, broker.old), tolerate=(FileNotFoundError,))

    listeners = f"PLAINTEXT://127.0.0.1:{{port}},SSL://127.0.0.1:{nodes.free_port()}"
    follower = broker.cluster.add_broker(type(broker.node), {"listeners": listeners, **inter_broker(has_tls)})
    with contextlib.ExitStack() as stack:
        start(stack, follower)
        if not broker.quick:
            use_only_idle_cores(follower.process.pid)
        yield one_pass
        # After a kill it would stay in the metadata until its session expires, and get partitions of new topics.
        follower.stop()


@contextlib.contextmanager
def full_backup(broker: Broker, has_tls: bool) -> Iterator[Pass]:
    """The node's own scheduled backup, to an empty directory. It reads through the inter-broker listener."""

    @contextlib.contextmanager
    def one_pass() -> Iterator[Callable[[], Wait]]:
        def begin() -> Wait:
            broker.ottla("config", "set", "cluster", f"backup.url={location.as_uri()}",
                         f"backup.topics={broker.old.name}")
            return lambda: until("the backup has a manifest", lambda: any(location.glob("backups/*")), pause=0.05)

        location = Path(tempfile.mkdtemp(prefix="backup-", dir=broker.server.folder))
        yield begin
        broker.ottla("config", "unset", "cluster", "backup.url")
        (backup,) = json.loads(ottla("backup", "list", location.as_uri(), "--format", "json"))
        expect(backup["uploaded"] >= broker.old_bytes, f"the backup lacks some of {broker.old_bytes} bytes: {backup}")
        nodes.fresh(location)

    broker.restart(inter_broker(has_tls))
    yield one_pass
