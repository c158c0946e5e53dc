"""Three nodes under faults.

In each round a node is killed with kill -9, or stands still (SIGSTOP), or a link between nodes is cut, in one direction
or both, or a node loses both of its links; sometimes the fault meets the active controller, sometimes all nodes die at
once. Idempotent producers of librdkafka and of Java go on meanwhile, and so does a group. At the end the partitions hold
each record that was acknowledged at its offset, nothing that was not sent, nothing twice, and all of it in order; all
replicas hold the same.

Prints what it counted, and for how long no record was acknowledged.
"""

import collections
import random
import subprocess
import sys
import threading
import time

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient, NewTopic
from linked_nodes import in_sync

from harness import nodes
from harness.crash import PARTITIONS, QUIET, TOPIC, Member, Sender, judge, read_log
from harness.waiting import until

#: Shares of the kinds of faults, and how long each may last, in seconds.
KINDS = {"kill": (5, 3), "pause": (3, 12), "cut": (4, 12)}


class Librdkafka(Sender):
    """Remembers when its records were acknowledged."""

    pause = 0.1

    def __init__(self, *how):
        super().__init__(*how)
        self.times = []

    def delivered(self, error, message):
        super().delivered(error, message)
        self.times.append(time.time())


class Java(threading.Thread):
    """As [`Sender`], with Apache Kafka's own client."""

    def __init__(self, bootstrap, name, stop, errors):
        super().__init__(name=name, daemon=True)
        self.stop, self.acknowledged, self.failed, self.left = stop, {}, [], 0
        self.next, self.times = [0] * PARTITIONS, []
        command = nodes.java_program("Writer", bootstrap, TOPIC, name, str(PARTITIONS))
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors.open("wb"), text=True)
        threading.Thread(target=self.end, daemon=True).start()

    def end(self):
        self.stop.wait()
        self.process.stdin.write("stop\n")
        self.process.stdin.flush()

    def run(self):
        for line in self.process.stdout:
            kind, what, result = line.rstrip().split(" ", 2)
            if kind == "ok":
                dots, offset = map(int, result.split())
                self.acknowledged[what.encode() + b"." * dots] = (int(what.split(":")[1]), offset)
                self.times.append(time.time())
            elif kind == "failed":
                self.failed.append((what, result))
            else:
                self.next[int(what)] = int(result)
        if self.process.wait():
            self.failed.append(("the process", f"ended with {self.process.returncode}"))


class Faults:
    """Does harm to a cluster, and ends it."""

    def __init__(self, cluster, chance, only):
        self.nodes, self.chance, self.only = cluster.nodes, chance, only

    def round(self):
        """One fault; its kind and the moment it began."""
        chance = self.chance
        kinds = [self.only] if self.only else list(KINDS)
        kind = chance.choices(kinds, [KINDS[kind][0] for kind in kinds])[0]
        lasts = chance.choice([0.1, 0.3, 1]) * chance.random() * KINDS[kind][1]
        node, other = chance.sample(self.nodes, 2)
        began = time.time()
        said = getattr(self, kind)(node, other, lasts)
        return kind, began, f"{said} for {lasts:.1f} s"

    def kill(self, node, other, lasts):
        killed = self.chance.choices([[node], [node, other], self.nodes], [6, 1, 1])[0]
        for each in killed:
            each.stop(kill=True)
        time.sleep(lasts)
        for each in killed:
            each.start()
        for each in killed:
            each.wait_ready()
        return f"kill {[each.id for each in killed]}"

    def pause(self, node, _, lasts):
        node.pause()
        time.sleep(lasts)
        node.pause(False)
        return f"pause {node.id}"

    def cut(self, node, other, lasts):
        third = next(each for each in self.nodes if each not in (node, other))
        links = self.chance.choice([[(node, other)], [(node, other), (other, node)],
                                    [(node, other), (other, node), (node, third), (third, node)]])
        for sender, receiver in links:
            sender.cut(receiver)
        time.sleep(lasts)
        for each in self.nodes:
            each.heal()
        return f"cut {[(sender.id, receiver.id) for sender, receiver in links]}"


def longest_gap(times, began, ended):
    """The longest time without an acknowledgement that touches the span, in seconds."""
    times = [began, *sorted(t for t in times if began < t < ended), ended]
    return max(b - a for a, b in zip(times, times[1:]))


def whole(admin):
    try:
        return in_sync(admin, TOPIC)
    except (KafkaException, KeyError):
        return False


def equal_replicas(cluster):
    """What differs between the logs on the nodes' disks, which end at the same offset by now."""
    wrong = []
    for partition in range(PARTITIONS):
        contents = set()
        for node in cluster.nodes:
            files = sorted((node.folder / "data" / f"{TOPIC}-{partition}").glob("*.log"))
            contents.add(b"".join(file.read_bytes().rstrip(b"\0") for file in files))
        if len(contents) > 1:
            wrong.append(f"partition {partition}: the replicas' logs differ, sizes {sorted(map(len, contents))}")
    return wrong


def scenario(cluster, rounds, seed, only, stack):
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "logger": QUIET})
    admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3)])[TOPIC].result(timeout=60)
    stop_sending, stop_reading = threading.Event(), threading.Event()
    java = Java(cluster.bootstrap, "jana", stop_sending, cluster.folder / "java.err")
    for end in (java.process.kill, stop_sending.set, stop_reading.set):
        stack.callback(end)
    senders = [Librdkafka(cluster.bootstrap, "anna", stop_sending), Librdkafka(cluster.bootstrap, "berta", stop_sending), java]
    members = [Member(cluster.bootstrap, name, stop_reading) for name in ("carl", "dora")]
    for thread in [*senders, *members]:
        thread.start()
    until("records of all producers", lambda: all(sender.acknowledged for sender in senders))
    until("a commit of the group", lambda: any(member.commits for member in members))
    faults, gaps = Faults(cluster, random.Random(seed), only), collections.defaultdict(list)
    for number in range(1, rounds + 1):
        until("all replicas in sync", lambda: whole(admin), 90)
        kind, began, said = faults.round()
        ended = time.time()
        until("records of all", lambda: all(sender.times[-1] > ended for sender in senders), 90)
        ended = time.time()
        found = {sender.name: longest_gap(sender.times, began, ended) for sender in (senders[0], java)}
        for name, gap in found.items():
            gaps[kind, name].append(gap)
        print(f"round {number}: {said}, without an acknowledgement "
              + ", ".join(f"{name} {gap:.1f} s" for name, gap in found.items()), file=sys.stderr, flush=True)
    stop_reading.set()
    for member in members:
        member.join(60)
    stop_sending.set()
    for sender in senders:
        sender.join(200)
    until("all replicas in sync", lambda: whole(admin), 90)
    log, ends = read_log(cluster.bootstrap)
    wrong, acknowledged = judge(senders, members, log)
    wrong += equal_replicas(cluster)
    read = sum(len(member.read) for member in members)
    if not (acknowledged and read):
        wrong.append("nothing was sent or read: this proves nothing")
    print(f"faults: seed {seed}, {rounds} rounds, {acknowledged} records acknowledged, {sum(ends.values())} "
          f"there, {read} read by the group")
    for (kind, name), all_gaps in sorted(gaps.items()):
        all_gaps.sort()
        print(f"faults: {kind}, {name}: without an acknowledgement {all_gaps[len(all_gaps) // 2]:.1f} s (median), "
              f"{all_gaps[-1]:.1f} s (longest) of {len(all_gaps)}")
    for line in wrong:
        print(f"faults: WRONG {line}")
    return not wrong
