"""Workers of Kafka Connect that share a group, Apache Kafka's and Ottla's, on the same settings."""

import subprocess

from harness.waiting import until
from harness.worker import Worker

INTERNAL = ["configs", "offsets", "status"]


def member(kind, bootstrap, group, folder, more=None):
    """A worker of a group. Workers with the same group share what is stored."""
    return Worker(folder / kind, bootstrap, more, kind=kind, group=group)


def wait(done, seconds, what):
    return until(f"({what})", done, seconds)


def settled(worker, name, state, tasks):
    """Waits until a connector and all its tasks have a state."""
    def look():
        status, found = worker.ask("GET", f"/connectors/{name}/status")
        if status != 200 or found["connector"]["state"] != state or len(found["tasks"]) != tasks:
            return None
        return True if all(task["state"] == state for task in found["tasks"]) else None
    return wait(look, 60, f"{worker.kind}: {name} is not {state} with {tasks} tasks: {worker.ask('GET', f'/connectors/{name}/status')}")


def create(worker, name, settings):
    """Creates a connector; while the group rebalances, nobody can."""
    wait(lambda: worker.ask("PUT", f"/connectors/{name}/config", settings)[0] in (200, 201) or None, 60, f"{name} is not created")


def kcat(bootstrap, topic, *more):
    """What kcat reads of a topic up to its end, nothing while there is none; of transactions only what is committed."""
    command = ["kcat", "-b", bootstrap, "-C", "-t", topic, "-e", "-q", "-X", "isolation.level=read_committed", *more]
    return subprocess.run(command, capture_output=True, timeout=300).stdout.decode()
