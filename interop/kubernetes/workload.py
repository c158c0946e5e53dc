"""A producer that runs through a scenario, and checks of a cluster as its clients see it."""

import contextlib
import threading
import time
from collections.abc import Iterator

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from kube_api import Object, spawn
from namespace import CLUSTER, Namespace

from harness.waiting import expect, until

TOPIC = "orders"
PARTITIONS = 6


def client(space: Namespace, port: int = 9092, **settings: object) -> Object:
    """Settings for librdkafka. Underscores in names become dots."""
    given = {name.replace("_", "."): value for name, value in settings.items()}
    # Addresses change with each restart of a pod.
    return {"bootstrap.servers": space.bootstrap(port), "log_level": 0, "broker.address.ttl": 0} | given


def tls_client(space: Namespace, port: int = 9093, **settings: object) -> Object:
    authority = space.secret(f"{CLUSTER}-cluster-ca-cert")["ca.crt"].decode()
    return client(space, port, **({"security_protocol": "SSL", "ssl_ca_pem": authority} | settings))


def read_all(config: Object, topic: str = TOPIC) -> dict[int, list[int]]:
    """Returns the numbers in each partition."""
    consumer = Consumer(config | {"group.id": "check", "enable.partition.eof": True, "enable.auto.commit": False})
    found: dict[int, list[int]] = {partition: [] for partition in range(PARTITIONS)}
    consumer.assign([TopicPartition(topic, partition, 0) for partition in found])
    unfinished, deadline = set(found), time.monotonic() + 60
    with contextlib.closing(consumer):
        while unfinished:
            expect(time.monotonic() < deadline, f"partitions {unfinished} of {topic} could not be read")
            for message in consumer.consume(5000, 0.2):
                if (error := message.error()) is None:
                    found[message.partition()].append(int(message.value()))
                elif error.code() == KafkaError._PARTITION_EOF:
                    unfinished.discard(message.partition())
    return found


class Load:
    """An idempotent producer with acks=all that writes consecutive numbers, about 100 a second."""

    def __init__(self, config: Object, topic: str) -> None:
        self.config, self.topic = config, topic
        admin = AdminClient(config)
        admin.create_topics([NewTopic(topic, PARTITIONS)], request_timeout=30)[topic].result()
        self.producer = Producer(config | {"enable.idempotence": True, "delivery.timeout.ms": 120_000})
        self.sent, self.acknowledged, self.longest = 0, 0, 0.0
        self.errors: list[str] = []
        self.stopping = threading.Event()
        self.thread = spawn(self.run)
        until("the first record is acknowledged", lambda: self.acknowledged, 60)

    def delivered(self, error: KafkaError | None, message: Message) -> None:
        if error:
            self.errors.append(str(error))
        else:
            self.acknowledged += 1
            self.longest = max(self.longest, message.latency() or 0)

    def run(self) -> None:
        try:
            while not self.stopping.wait(0.06):
                for partition in range(PARTITIONS):
                    self.producer.produce(self.topic, str(self.sent), partition=partition, on_delivery=self.delivered)
                    self.sent += 1
                self.producer.poll(0)
        except KafkaException as error:
            self.errors.append(str(error))

    def check(self) -> None:
        self.producer.flush(130)
        expect(not self.errors, f"the producer saw {len(self.errors)} errors: {set(self.errors)}")
        expect(self.acknowledged == self.sent, f"{self.acknowledged} of {self.sent} records were acknowledged")
        for partition, numbers in read_all(self.config, self.topic).items():
            expected = list(range(partition, self.sent, PARTITIONS))
            problem = f"partition {partition} has {len(numbers)} records for {len(expected)} acknowledged ones"
            expect(numbers == expected, f"{problem}; missing: {sorted(set(expected) - set(numbers))[:5]}")
        print(f"  {self.sent} records, each once and in order; the slowest took {self.longest:.1f} s", flush=True)


@contextlib.contextmanager
def under_load(config: Object, topic: str = TOPIC) -> Iterator[Load]:
    """Produces during the block, then checks that nothing failed and that every record is there, once and in order."""
    load = Load(config, topic)
    try:
        yield load
        acknowledged = load.acknowledged
        until("the producer goes on", lambda: load.errors or load.acknowledged > acknowledged + PARTITIONS)
    finally:
        load.stopping.set()
        load.thread.join()
    load.check()


def replicas(space: Namespace) -> dict[tuple[str, int], tuple[list[int], list[int]]]:
    """Returns the replicas and the ISR of every partition."""
    topics = AdminClient(client(space)).list_topics(timeout=30).topics
    return {(name, it.id): (it.replicas, it.isrs) for name, topic in topics.items() for it in topic.partitions.values()}


def wait_in_sync(space: Namespace, factor: int) -> None:
    def is_in_sync() -> bool:
        return all(len(assigned) == len(isr) == factor for assigned, isr in replicas(space).values())

    until(f"every partition has {factor} in-sync replicas", is_in_sync)


def topic_setting(space: Namespace, name: str) -> str:
    admin = AdminClient(client(space))
    (described,) = admin.describe_configs([ConfigResource("topic", TOPIC)], request_timeout=30).values()
    return str(described.result()[name].value)


def voters(space: Namespace) -> list[int]:
    tool = ["kafka-metadata-quorum.sh", "--bootstrap-server", space.bootstrap(), "describe", "--replication"]
    rows = [line.split() for line in space.kubectl("exec", min(space.nodes()), "--", *tool).splitlines()[1:]]
    return sorted(int(row[0]) for row in rows if row[-1] in ("Leader", "Follower"))


def expect_highly_available(space: Namespace) -> None:
    expect(len(voters(space)) == 3, f"the voters are {voters(space)}")
    assigned = {key: found for key, (found, _) in replicas(space).items() if len(found) != 3}
    expect(not assigned, f"the Kafka is Ready, but these partitions do not have three replicas: {assigned}")
    wait_in_sync(space, 3)
    expect(topic_setting(space, "min.insync.replicas") == "2", "min.insync.replicas is not 2")
    hosts = {pod["spec"]["nodeName"] for pod in space.nodes().values()}
    expect(len(hosts) == 3, f"three nodes run on {hosts}")


def incarnations(space: Namespace) -> dict[str, tuple[str, int]]:
    """Returns what changes when a node restarts: the UID of its pod, and the restarts of its container."""
    return {
        name: (pod["metadata"]["uid"], sum(it["restartCount"] for it in pod["status"].get("containerStatuses", [])))
        for name, pod in space.nodes().items()
    }


def is_ready(pod: Object) -> bool:
    conditions = {it["type"]: it["status"] for it in pod.get("status", {}).get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def wait_for_nodes(space: Namespace, count: int, image: str = "") -> None:
    """Waits until that many nodes are ready, all with an image that ends so, and the Kafka is Ready."""

    def are_ready() -> bool:
        pods = space.nodes().values()
        return len(pods) == count and all(
            is_ready(it) and it["spec"]["containers"][0]["image"].endswith(image) for it in pods
        )

    until(f"{count} nodes are ready {image}", are_ready, 180)
    space.wait("kafkas", CLUSTER, seconds=180)


def expect_quiet(space: Namespace, seconds: float = 5) -> None:
    """Waits until the operator makes no request for a while, except to renew its Lease and its watches."""

    def count() -> int:
        events = [it for it in space.requests() if it["verb"] != "watch"]
        return sum(it.get("objectRef", {}).get("resource") != "leases" for it in events)

    def is_quiet() -> bool:
        before = count()
        time.sleep(seconds)
        return count() == before

    until("the operator stops making requests", is_quiet, 4 * seconds)
