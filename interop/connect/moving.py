"""`ottla connector move` between a worker of Apache Kafka and one of Ottla, which have nothing in common but the broker."""

import os
import subprocess

from harness.servers import started
from workers import member, settled, wait


def move(name, worker, *more):
    command = [os.environ["OTTLA"], "connector", "--connect", f"http://127.0.0.1:{worker.port}", "move", name, *more]
    done = subprocess.run(command, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"


def moving(bootstrap, folder, stack):
    """A source and a sink go to the other worker and back while lines come: none is missing or doubled."""
    lines, copy = folder / "in.txt", folder / "out.txt"
    lines.touch()
    theirs = started(stack, member("apache", bootstrap, "moving-theirs", folder))
    url = f"http://127.0.0.1:{theirs.port}"
    ours = started(stack, member("ottla", bootstrap, "moving-ours", folder, {"attached.workers": url}))
    converters = {f"{part}.converter": "org.apache.kafka.connect.json.JsonConverter" for part in ("key", "value")}
    source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "moving-lines", **converters}
    sink = {"connector.class": "FileStreamSink", "file": str(copy), "topics": "moving-lines", **converters}
    try:
        for name, config in [("mv-src", source), ("mv-snk", sink)]:
            assert theirs.ask("PUT", f"/connectors/{name}/config", config)[0] == 201
            settled(theirs, name, "RUNNING", 1)
        assert ours.ask("GET", "/connectors") == (200, ["mv-snk", "mv-src"]) or ours.ask("GET", "/connectors")[1] == ["mv-src", "mv-snk"]
        written = 0

        def go_on():
            nonlocal written
            with lines.open("a") as file:
                file.write("".join(f"{written + n}\n" for n in range(100)))
            written += 100
            wait(lambda: copy.exists() and copy.read_text().count("\n") >= written or None, 60, f"{copy} has too few lines")

        go_on()
        for name in ["mv-src", "mv-snk"]:
            move(name, ours, "--from", url)
            settled(ours, name, "RUNNING", 1)
        assert theirs.ask("GET", "/connectors") == (200, [])
        go_on()
        for name in ["mv-src", "mv-snk"]:
            move(name, ours, "--to", url)
            settled(theirs, name, "RUNNING", 1)
        go_on()
        assert copy.read_text() == lines.read_text(), f"{copy} differs from {lines}"
    finally:
        theirs.stop(), ours.stop()
    return f"{written} lines went through connectors that moved to Ottla and back, each once"
