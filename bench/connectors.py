"""What connectors that move files and programs take: records and bytes by second of processor time of Ottla's worker.

Each connector alone on a worker of its own brings records of 200 bytes into a topic as JSON, or takes them out. The worker's start is
counted, a program's own time is not."""

import sys
import time

from harness import nodes
from harness.worker import Worker, count_records

RECORD_BYTES = 200
SOURCE = '''#!/usr/bin/env python3
import json, sys
line = json.loads(sys.stdin.readline())
if line["do"] == "describe":
    print(json.dumps({"type": "source", "title": "Numbers", "summary": "Writes numbers.",
                      "settings": [{"name": "count", "about": "How many", "type": "int"}]}))
    sys.exit()
if not line["offsets"]:
    count = int(line["settings"]["count"])
    for begin in range(0, count, 1000):
        sys.stdout.write("".join('{"topic": "numbers", "offset": {"n": %d}, "value": {"id": %d, "text": "%s"}}\\n' % (n, n, "x" * 170)
                                 for n in range(begin, begin + 1000)))
sys.stdout.flush()
sys.stdin.read()
'''
SINK = '''#!/usr/bin/env python3
import json, sys
for line in sys.stdin:
    message = json.loads(line)
    if message["do"] == "describe":
        print(json.dumps({"type": "sink", "title": "Nothing", "summary": "Forgets records.", "settings": []}), flush=True)
        break
    if message["do"] in ("write", "flush"):
        print('{"safe": true}', flush=True)
'''
FOLDER = "com.github.jcustenborder.kafka.connect.spooldir.SpoolDir{}SourceConnector"


def table(number):
    """A row of RECORD_BYTES with its line feed."""
    start = f"{number},customer {number},{number / 100:.2f},2024-01-02 03:04:05,"
    return start + "x" * (RECORD_BYTES - len(start) - 1) + "\n"


def write(folder, name, row, count):
    folder.mkdir(parents=True)
    with (folder / f".{name}").open("w", encoding="utf-8") as file:
        file.writelines(row(number) for number in range(count))
    (folder / f".{name}").rename(folder / name)


def run(folder, ottla, name, settings, is_done):
    """The worker's processor time for one connector, in seconds, and the time that passed."""
    own = {"value.converter.schemas.enable": "false", "programs.path": folder / "programs", "consumer.auto.offset.reset": "earliest"}
    worker = Worker(folder / f"worker-{name}", ottla.bootstrap, own, connectors={name: settings})
    worker.launch()
    try:
        began = time.time()
        while not is_done(worker):
            if time.time() > began + 300:
                raise TimeoutError(f"{name} is not done, see {worker.log}")
            time.sleep(0.05)
        return worker.cpu_seconds(), time.time() - began
    finally:
        worker.stop()


PARTS = ["program", "folder"]


def measure(quick, part="all"):
    """The column of the table."""
    count = 100_000 if quick else 1_000_000
    folder = nodes.fresh(nodes.CACHE / "bench" / "connectors")
    (folder / "programs").mkdir(parents=True)
    for name, text in {"many.py": SOURCE, "nothing.py": SINK}.items():
        (folder / "programs" / name).write_text(text)
        (folder / "programs" / name).chmod(0o755)
    ottla = nodes.Ottla(folder / "broker", {"num.partitions": 1})
    figures = {}

    def note(name, settings, topic, is_done=None):
        if part != "all" and part not in name:
            return
        print(f"measuring {name} ...", file=sys.stderr)
        is_written = lambda _: count_records(ottla.bootstrap, topic) >= count  # noqa: E731
        cpu, passed = run(folder, ottla, name.replace(" ", "-"), settings, is_done or is_written)
        figures[f"{name}: records per second of CPU"] = count / cpu
        figures[f"{name}: MB per second of CPU"] = count * RECORD_BYTES / 1e6 / cpu
        figures[f"{name}: records/s"] = count / passed

    def is_read(worker):
        status, found = worker.ask("GET", f"/connectors/{next(iter(worker.connectors))}/offsets")
        return status == 200 and sum(one["offset"]["kafka_offset"] for one in found["offsets"]) >= count

    try:
        ottla.start()
        ottla.wait_ready()
        note("program as source", {"connector.class": "many", "count": str(count)}, "numbers")
        note("program as sink", {"connector.class": "nothing", "topics": "numbers"}, None, is_read)
        plain = {"metadata.location": "NONE"}
        for kind, name, more in [("Csv", "CSV in a folder", {"csv.first.row.as.header": "false"}), ("LineDelimited", "lines in a folder", {})]:
            write(folder / kind, "rows.txt", table, count)
            settings = {"connector.class": FOLDER.format(kind), "input.path": str(folder / kind), **more}
            # Headers that tell the file and the line are about as large as the line.
            note(name, settings | {"topic": kind, "cleanup.policy": "NONE"}, kind)
            note(f"{name}, no headers", settings | plain | {"topic": f"{kind}-plain", "cleanup.policy": "DELETE"}, f"{kind}-plain")
        return {"Ottla": figures}
    finally:
        ottla.stop()
        nodes.fresh(folder)
