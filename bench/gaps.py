"""How long producers and consumer groups wait while a node of three goes: gaps.py [--only ottla|apache] [--rounds N] [--clients NAME,...]

A producer of each language sends a record every 5 ms to a partition with three replicas, and a group of each language
reads and commits; timeouts and retries are the clients' defaults. The node that leads the partition, the groups and the
quorum is killed with kill -9, or stopped in order, and started again. A gap is the longest time between two
acknowledgements or commits around that; "return" is the one from the node's start until leaderships are back.
"""

import argparse
import pathlib
import shutil
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / "interop"), str(ROOT / "interop" / "cluster")]

import quorum  # noqa: E402
from harness import nodes, scenarios  # noqa: E402
import results  # noqa: E402
from quorum import Cluster  # noqa: E402
from harness.local_cluster import retry, running  # noqa: E402
from harness.nodes import CACHE, Node  # noqa: E402
from requests_by_hand import commit_requests, read_answers  # noqa: E402

Command = list[str | pathlib.Path]
PROGRAMS = ROOT / "bench" / "steady"
TOPIC = "steady"
#: Both have one partition here.
LED = (TOPIC, "__consumer_offsets")
#: A coordinator with much to load has so many groups, with an offset for each partition of this topic.
GROUPS, WIDE_TOPIC, WIDE_PARTITIONS = 20_000, "wide", 50


def python() -> Command:
    return [scenarios.prepare_python(), PROGRAMS / "steady.py"]


def node_js() -> Command:
    return scenarios.with_kafkajs(PROGRAMS / "steady.mjs")


def go() -> Command:
    folder = CACHE / "go-steady"
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(PROGRAMS / "steady.go", folder)
    if not (folder / "go.mod").exists():
        subprocess.run(["go", "mod", "init", "steady"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
        subprocess.run(["go", "get", "github.com/twmb/franz-go/pkg/kgo"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
    subprocess.run(["go", "build", "-o", "steady", "."], cwd=folder, check=True)
    return [folder / "steady"]


CLIENTS: dict[str, Callable[[], Command]] = {
    "librdkafka": python, "Java": lambda: nodes.java_program("Steady"), "kafkajs": node_js, "franz-go": go,
}


class Client(threading.Thread):
    """A producer or a group, with the times of its acknowledgements or commits in ms."""

    def __init__(self, name: str, command: Command, folder: pathlib.Path) -> None:
        super().__init__(name=name, daemon=True)
        self.times: list[int] = []
        self.failed: list[str] = []
        log = folder / f"{name}.err"
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log.open("wb"), text=True)

    def run(self) -> None:
        for line in self.process.stdout or []:
            if line.strip().isdigit():
                self.times.append(int(line))
            else:
                self.failed.append(line.strip())

    def gap(self, began: float, ended: float) -> int:
        """The longest time between two acknowledgements of which one is in the span."""
        seen = sorted(self.times)
        pairs = zip(seen, seen[1:])
        return max((after - before for before, after in pairs if after >= began and before <= ended), default=0)

    def end(self) -> None:
        if self.process.stdin:
            self.process.stdin.close()
        try:
            self.process.wait(40)
        except subprocess.TimeoutExpired:
            self.process.kill()


def now() -> float:
    return time.time() * 1000


def all_in_sync(three: Cluster, topic: str) -> int | None:
    """The leader of the partition, once all replicas are in sync."""
    text = quorum.run(quorum.TOPICS, "--bootstrap-server", three.bootstrap, "--describe", "--topic", topic)
    fields = dict(part.split(": ", 1) for part in text.splitlines()[-1].strip().split("\t") if ": " in part)
    return int(fields["Leader"]) if fields["Isr"].count(",") == 2 else None


def lead(three: Cluster, topic: str, node: Node) -> None:
    """Makes a node the leader of a topic."""
    if retry("all in sync", lambda: all_in_sync(three, topic)) != node.id:
        quorum.move_leadership(three, topic, node)
        retry("the leader", lambda: all_in_sync(three, topic) == node.id)


def one_round(three: Cluster, clients: list[Client], kill: bool) -> dict[str, tuple[int, int]]:
    """The gaps of each client, when the node goes and when it comes back."""
    leader = three.leader(three.nodes)
    for topic in LED:
        lead(three, topic, leader)

    def quiet_again(since: float) -> None:
        for client in clients:
            retry(f"progress of the {client.name}", lambda client=client: client.times[-1] > since + 1500, 90)

    # After a move franz-go may ask for metadata twice, and waits 5 s each time before it would ask again.
    quiet_again(now() + (10_000 if any("franz-go" in client.name for client in clients) else 1000))
    went = now() - 20
    leader.stop(kill=kill)
    quiet_again(gone := now())
    starts = now()
    leader.start().wait_ready(180)
    retry("all in sync", lambda: all(all_in_sync(three, topic) for topic in LED))
    # Ottla has moved the leaders back by then. Apache Kafka would do so minutes later, outside the measured span.
    time.sleep(3)
    election = ("--bootstrap-server", three.bootstrap, "--election-type", "preferred", "--all-topic-partitions")
    retry("the preferred leaders", lambda: quorum.run(quorum.ELECT, *election) is not None)
    quiet_again(now())
    return {client.name: (client.gap(went, gone + 1000), client.gap(starts, now())) for client in clients}


def commits(node: Node, requests: list[bytes]) -> bool:
    """Tells whether a node accepts these commits."""
    try:
        with socket.create_connection(("127.0.0.1", node.port)) as link:
            link.sendall(b"".join(requests))
            read_answers(link, WIDE_TOPIC, len(requests))
        return True
    except (ConnectionError, RuntimeError):
        return False


def with_many_offsets(three: Cluster, rounds: int) -> list[int]:
    """For each round, the ms from kill -9 of a coordinator of a million offsets until another node accepts a commit."""
    quorum.run(quorum.TOPICS, "--bootstrap-server", three.bootstrap, "--create", "--topic", WIDE_TOPIC, "--partitions", WIDE_PARTITIONS)
    requests, gaps = commit_requests(WIDE_TOPIC, GROUPS, WIDE_PARTITIONS), []

    def coordinator() -> Node:
        return retry("a coordinator", lambda: next((node for node in three.nodes if commits(node, requests[:1])), None))

    first = coordinator()
    for start in range(0, GROUPS, 100):
        retry("commits", lambda start=start: commits(first, requests[start:start + 100]))
    for _ in range(rounds):
        # The node that came back last gets ready meanwhile.
        time.sleep(5)
        leader = coordinator()
        others, went = [node for node in three.nodes if node is not leader], now()
        leader.stop(kill=True)
        while not any(commits(node, requests[:1]) for node in others):
            if now() > went + 90_000:
                raise TimeoutError("no other node accepts a commit")
            time.sleep(0.01)
        gaps.append(round(now() - went))
        leader.start().wait_ready(180)
        retry("all in sync", lambda: all_in_sync(three, "__consumer_offsets"))
    return gaps


def measure(kind: type[Node], rounds: int, names: list[str], only_kill: bool = False) -> dict[str, float]:
    """Figures by what was done and by client."""
    three = Cluster(nodes.fresh(CACHE / "run" / f"gaps-{kind.__name__.lower()}"), [kind] * 3, quorum.REPLICATED | {"offsets.topic.num.partitions": 1})
    figures: dict[str, float] = {}
    clients: list[Client] = []
    try:
        three.stack.enter_context(running(*three.nodes))
        make = ("--bootstrap-server", three.bootstrap, "--create", "--topic", TOPIC, "--partitions", 1, "--if-not-exists")
        retry("a topic", lambda: quorum.run(quorum.TOPICS, *make))
        folder = three.nodes[0].folder.parent
        for name in names:
            command = [*CLIENTS[name](), three.bootstrap, TOPIC]
            clients += [Client(f"{name} producer", command, folder), Client(f"{name} group", [*command, name], folder)]
        for client in clients:
            client.start()
        retry("records of all", lambda: all(len(client.times) > 100 for client in clients))
        found = {what: [one_round(three, clients, kill) for _ in range(rounds)] for what, kill in {"kill -9": True, "stop": False}.items()
                 if kill or not only_kill}
        for what, ones, way in [*((what, ones, 0) for what, ones in found.items()), ("return", found["kill -9"] + found.get("stop", []), 1)]:
            for client in clients:
                figures[f"{what}: {client.name}, ms"] = results.Middle([one[client.name][way] for one in ones])
        for role in ("producer", "group"):
            figures[f"errors that {role}s saw"] = sum(len(client.failed) for client in clients if client.name.endswith(role))
        for client in clients:
            client.end()
        if not only_kill:
            figures["kill -9 with a million committed offsets: next commit, ms"] = results.Middle(with_many_offsets(three, rounds))
    finally:
        for client in clients:
            if client.failed:
                print(f"{client.name}: {client.failed[:3]}", file=sys.stderr)
            client.end()
        # The last nodes of Apache Kafka would wait for a quorum to hand over to.
        for node in three.nodes:
            node.stop(kill=True)
        three.stack.close()
    return figures


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--only", choices=["ottla", "apache"])
    arguments.add_argument("--rounds", type=int, default=5)
    arguments.add_argument("--clients", default=",".join(CLIENTS))
    options = arguments.parse_args()
    for kind in (nodes.Ottla, nodes.Apache):
        if options.only in (None, kind.__name__.lower()):
            for name, figure in measure(kind, options.rounds, options.clients.split(",")).items():
                print(f"{kind.name}: {name}: {results.cell(figure)}", flush=True)


if __name__ == "__main__":
    main()
