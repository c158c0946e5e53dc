"""Three nodes of Ottla, each with a network of its own, whose links can be cut.

`isolate()` starts the program again in namespaces for network, mounts and processes; all of it ends with the program,
and nothing of it is seen outside. There a bridge joins the nodes. A link is cut by a wrong hardware address for the
other side: packets vanish without an error, as with a pulled cable, and each direction can be cut alone.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness import nodes  # noqa: E402

NOWHERE = "02:00:00:00:00:99"
MARK = "OTTLA_ISOLATED"


def isolate():
    """Must be called before anything else; returns in the new namespaces."""
    if os.environ.get(MARK):
        return ip("link", "set", "lo", "up")
    lacking = [tool for tool in ("unshare", "ip", "mount") if not shutil.which(tool)]
    if lacking:
        sys.exit(f"this machine lacks {', '.join(lacking)}")
    as_root = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    command = ["unshare", *as_root, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable]
    os.execvpe(command[0], [*command, *sys.argv], {**os.environ, MARK: "1"})


def ip(*words):
    subprocess.run(["ip", *map(str, words)], check=True)


class Host(nodes.Ottla):
    """A node with an address of its own."""

    def __init__(self, number, folder, settings):
        super().__init__(folder)
        self.id, self.port, self.controller_port = number, 9092, 9093
        self.address, self.space = f"10.9.0.{number}", f"node{number}"
        self.settings = {
            "node.id": number, "controller.quorum.voters": ",".join(f"{n}@10.9.0.{n}:9093" for n in (1, 2, 3)),
            "listeners": f"PLAINTEXT://{self.address}:9092,CONTROLLER://{self.address}:9093",
            "default.replication.factor": 3, "min.insync.replicas": 2, "offsets.topic.replication.factor": 3,
            "transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2, **settings,
        }

    @property
    def bootstrap(self):
        return f"{self.address}:{self.port}"

    def command(self):
        return ["ip", "netns", "exec", self.space, *super().command()]

    def pause(self, is_paused=True):
        os.kill(self.process.pid, signal.SIGSTOP if is_paused else signal.SIGCONT)

    def cut(self, other):
        """Nothing of what this node sends reaches the other one."""
        ip("-n", self.space, "neigh", "replace", other.address, "lladdr", NOWHERE, "dev", "eth0", "nud", "permanent")

    def heal(self):
        """Others are found again."""
        ip("-n", self.space, "neigh", "flush", "dev", "eth0", "nud", "permanent")


class ThreeNodes:
    """The nodes, and the network between them."""

    def __init__(self, name, **settings):
        folder = nodes.fresh(nodes.CACHE / "run" / name)
        pathlib.Path("/run/netns").mkdir(parents=True, exist_ok=True)
        subprocess.run(["mount", "-t", "tmpfs", "none", "/run/netns"], check=True)
        ip("link", "add", "bridge", "type", "bridge")
        ip("address", "add", "10.9.0.254/24", "dev", "bridge")
        ip("link", "set", "bridge", "up")
        self.folder = folder
        self.nodes = [Host(number, folder / f"node-{number}", settings) for number in (1, 2, 3)]
        for node in self.nodes:
            ip("netns", "add", node.space)
            ip("link", "add", f"to{node.id}", "type", "veth", "peer", "name", "eth0", "netns", node.space)
            ip("link", "set", f"to{node.id}", "master", "bridge", "up")
            ip("-n", node.space, "address", "add", f"{node.address}/24", "dev", "eth0")
            for device in ("eth0", "lo"):
                ip("-n", node.space, "link", "set", device, "up")

    @property
    def bootstrap(self):
        return ",".join(node.bootstrap for node in self.nodes)

    def start(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready()
        return self

    def stop(self):
        for node in self.nodes:
            if node.process and node.process.poll() is None:
                node.pause(False)
                node.stop(kill=True)


def until(what, holds, seconds=120):
    """Asks again until something holds; returns it."""
    end = time.time() + seconds
    while not (found := holds()):
        if time.time() > end:
            raise TimeoutError(f"not within {seconds} s: {what}")
        time.sleep(0.1)
    return found


def in_sync(admin, topic):
    """Whether all replicas of a topic are in sync, and all partitions led."""
    found = admin.list_topics(topic, timeout=20).topics[topic]
    partitions = found.partitions.values()
    return bool(partitions) and all(p.leader > 0 and len(p.isrs) == len(p.replicas) for p in partitions)
