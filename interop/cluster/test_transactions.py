"""No transaction of librdkafka is torn by lost responses, or by network partitions between the nodes.

TRANSACTIONS sets their number; the default is 5000. librdkafka lacks KIP-890, so it keeps its producer epoch after an
abort, and may use the sequence number of a batch whose response was lost again.
"""

import collections
import dataclasses
import os
import random
import threading
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from confluent_kafka import KafkaException, Producer
from faults import Faults
from ledger import PARTITIONS, Ledger, three_linked
from linked_nodes import Host
from lossy_proxy import LossyProxy

from harness.crash import QUIET
from harness.load import Loop
from harness.local_cluster import Cluster
from harness.nodes import NO_HTTP
from harness.waiting import TIMEOUT_SECONDS, until

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip"), pytest.mark.usefixtures("network")]

COUNT = int(os.environ.get("TRANSACTIONS", "5000"))
TOPIC, WRITERS, PROXIED_PORT = "payments", 8, 9094
APIS = {0: "Produce", 24: "AddPartitionsToTxn", 26: "EndTxn"}
LOST_SHARE = 0.03
#: The transactions between the end of a network partition and the next, or a third of all if that is fewer.
CUT_EVERY = 100
SETTINGS = {
    **NO_HTTP,
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT",
    "transaction.state.log.num.partitions": 3,
    "offsets.topic.num.partitions": 1,
}
CLIENT = {
    "logger": QUIET,
    "linger.ms": 0,
    "retry.backoff.ms": 30,
    "retry.backoff.max.ms": 300,
    "reconnect.backoff.ms": 10,
    "reconnect.backoff.max.ms": 100,
}


@dataclasses.dataclass
class Transaction:
    key: bytes
    #: Each gets one record, so that a batch has the sequence numbers of an aborted one before it.
    partitions: list[int]
    #: It is "in doubt" from the request to commit until the client reports a result.
    outcome: str = "aborted"

    def allows(self, found: list[int]) -> bool:
        if not found:
            return self.outcome != "committed"
        return found == self.partitions and self.outcome != "aborted"


def retried(call: Callable[[float], None]) -> None:
    for attempts_left in reversed(range(10)):
        try:
            return call(TIMEOUT_SECONDS / 10)
        except KafkaException as error:
            if not (error.args[0].retriable() and attempts_left):
                raise


class Writer:
    """An application that keeps its producer after an abort, and replaces it only after a fatal error."""

    def __init__(self, name: str, bootstrap: str, seed: int) -> None:
        self.name, self.chance = name, random.Random(f"{seed} {name}")
        self.settings = {**CLIENT, "bootstrap.servers": bootstrap, "transactional.id": name, "client.id": name}
        self.producer: Producer | None = None
        self.transactions: list[Transaction] = []
        self.fatal_errors: list[str] = []
        #: The proxies set this. It stands in for the application's timeout, which would depend on the host's speed.
        self.has_lost_response = False

    def connect(self) -> Producer:
        """A new producer also ends the transaction that its predecessor left open."""
        if self.producer is None:
            self.producer = Producer(self.settings)
            retried(self.producer.init_transactions)
        return self.producer

    def run_one(self) -> None:
        try:
            self.transact(self.connect())
        except (KafkaException, SystemError) as error:
            # A fatal error that `poll` meets may come wrapped in a SystemError.
            self.fatal_errors.append((error.__cause__ or error).args[0].name())
            self.producer = None

    def transact(self, producer: Producer) -> None:
        key = f"{self.name}:{len(self.transactions)}".encode()
        transaction = Transaction(key, sorted(self.chance.sample(PARTITIONS, self.chance.choice([2, 3]))))
        is_impatient, self.has_lost_response = self.chance.random() < 0.7, False
        producer.begin_transaction()
        self.transactions.append(transaction)
        try:
            for partition in transaction.partitions:
                producer.produce(TOPIC, key, key, partition)
            while len(producer) and not self.has_lost_response:
                producer.poll(0.01)
            if not (is_impatient and self.has_lost_response):
                transaction.outcome = "in doubt"
                retried(producer.commit_transaction)
                transaction.outcome = "committed"
                return
        except KafkaException as error:
            if error.args[0].fatal():
                raise
        retried(producer.abort_transaction)
        transaction.outcome = "aborted"


class Workload:
    """Writers that reach the nodes through proxies. Create it before the nodes start."""

    def __init__(self, cluster: Cluster[Host], stack: ExitStack, seed: int) -> None:
        self.chance = random.Random(seed)
        self.lost: collections.Counter[str] = collections.Counter()
        proxies = [LossyProxy(stack, (node.address, PROXIED_PORT), self.loses) for node in cluster.nodes]
        for node, proxy in zip(cluster.nodes, proxies, strict=True):
            node.settings["listeners"] += f",PROXIED://{node.address}:{PROXIED_PORT}"
            node.settings["advertised.listeners"] = f"PLAINTEXT://{node.bootstrap},PROXIED://{proxy.address}"
        bootstrap = ",".join(proxy.address for proxy in proxies)
        self.writers = {f"writer-{n}": Writer(f"writer-{n}", bootstrap, seed) for n in range(WRITERS)}

    def loses(self, api: int, client: str) -> bool:
        if api not in APIS or self.chance.random() >= LOST_SHARE:
            return False
        self.lost[APIS[api]] += 1
        self.writers[client].has_lost_response = True
        return True

    def transactions(self) -> list[Transaction]:
        return [it for writer in self.writers.values() for it in writer.transactions]

    def wait_for(self, count: int) -> bool:
        """Waits for so many more transactions, and returns whether any are left to do."""
        goal = min(COUNT, len(self.transactions()) + count)
        until(f"{goal} transactions", lambda: len(self.transactions()) >= goal)
        return goal < COUNT


@pytest.mark.timeout(900 + COUNT // 2)
def test_none_is_torn(seed: int, directory: Path, stack: ExitStack, reports: list[Callable[[], str]]) -> None:
    cluster, chance, stop = three_linked(directory, stack, **SETTINGS), random.Random(seed), threading.Event()
    workload, faults, cuts = Workload(cluster, stack, seed), Faults(cluster, chance, "cut"), 0
    ledger, writers = Ledger(stack.enter_context(cluster).bootstrap, TOPIC), workload.writers.values()
    stack.callback(stop.set)
    loops = [Loop(writer.run_one, 0, stop) for writer in writers]
    while workload.wait_for(min(CUT_EVERY, COUNT // 3 + 1)):
        node, other = chance.sample(cluster.nodes, 2)
        print(faults.cut(node, other, chance.uniform(1, 7)))
        cuts += 1
    stop.set()
    for writer, loop in zip(writers, loops, strict=True):
        loop.thread.join()
        assert not loop.last_error()
        writer.connect()

    ledger.wait_until_in_sync()
    found = collections.defaultdict(list)
    for partition, keys in enumerate(ledger.read()):
        for key in keys:
            found[key].append(partition)
    torn = [(it, found[it.key]) for it in workload.transactions() if not it.allows(found[it.key])]
    outcomes = collections.Counter(it.outcome for it in workload.transactions())
    fatal = collections.Counter(name for writer in writers for name in writer.fatal_errors)
    reports.append(
        lambda: f"{len(torn)} of {outcomes.total()} transactions are torn: {dict(outcomes)}\n"
        f"{cuts} network partitions; lost responses: {dict(workload.lost)}; fatal errors: {dict(fatal)}"
    )
    assert not torn
    assert "OUT_OF_ORDER_SEQUENCE_NUMBER" not in fatal
    assert outcomes["committed"] > COUNT / 2 and outcomes["aborted"] and workload.lost["Produce"] and cuts
