"""Sources that write each record once: workers and their tasks are killed or stand still under load, and who reads only what is
committed has every record once and in order."""

import itertools
import os
import random
import signal
import threading
import time

from workers import create, kcat, member, wait

TEXT = "org.apache.kafka.connect.storage.StringConverter"
TIMES = int(os.environ.get("TIMES", "10"))


class Load:
    """Writes numbered lines and rows until it is stopped."""

    def __init__(self, file, database):
        self.file, self.database, self.lines, self.rows = file, database, 0, 0
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def run(self):
        while not self.is_over.is_set():
            with self.file.open("a") as file:
                file.write("".join(f"{self.lines + n}\n" for n in range(200)))
            self.lines += 200
            self.database.query("INSERT INTO numbers SELECT FROM generate_series(1, 100)")
            self.rows += 100
            time.sleep(0.05)

    def stop(self):
        self.is_over.set()
        self.thread.join()


def wrong(found, count):
    """What is not as it should be in a list of all numbers below `count`; nothing if all is well."""
    if found == list(range(count)):
        return None
    seen = set(found)
    at = next((at for at, (a, b) in enumerate(zip(found, itertools.count())) if a != b), len(found))
    return f"{count - len(seen)} of {count} missing, {len(found) - len(seen)} doubled, first at {at}: {found[max(0, at - 2):at + 4]}"


def run(bootstrap, folder, database):
    file = folder / "in.txt"
    file.touch()
    settings = {"exactly.once.source.support": "enabled", "key.converter": TEXT, "value.converter": TEXT}
    workers = [member("ottla", bootstrap, "once", folder / name, settings) for name in ("one", "two")]
    load = Load(file, database)
    try:
        database.query("CREATE TABLE numbers (n serial PRIMARY KEY)")
        for worker in workers:
            worker.start()
        create(workers[0], "lines", {"connector.class": "FileStreamSource", "file": str(file), "topic": "once-lines"})
        create(workers[0], "rows", {**database.connector("once", bootstrap), "provide.transaction.metadata": "false",
                                    "transforms": "row,n", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
                                    "transforms.n.type": "org.apache.kafka.connect.transforms.ExtractField$Value",
                                    "transforms.n.field": "n"})
        load.thread.start()
        disturb(workers, bootstrap)
        load.stop()
        return checked(bootstrap, load)
    finally:
        load.is_over.set()
        for worker in workers:
            worker.stop()


def disturb(workers, bootstrap):
    """Kills workers, or lets one stand still until the other has its tasks."""
    chance = random.Random(1)
    for turn in range(TIMES):
        before = len(kcat(bootstrap, "once-lines").splitlines()) if turn else 0
        wait(lambda: len(kcat(bootstrap, "once-lines").splitlines()) > before or None, 120, "no line comes")
        time.sleep(chance.random())
        worker = workers[turn % 2]
        if turn % 5 == 4:
            os.kill(worker.process.pid, signal.SIGSTOP)
            time.sleep(9)
            os.kill(worker.process.pid, signal.SIGCONT)
        else:
            worker.kill()
            worker.start()


def checked(bootstrap, load):
    def read(topic):
        return [int(line) for line in kcat(bootstrap, topic).splitlines()]
    ends = {"once-lines": load.lines, "once.public.numbers": load.rows}
    for topic, count in ends.items():
        wait(lambda: len(read(topic)) >= count or None, 180, f"{topic} has {len(read(topic))} of {count}")
    time.sleep(8)
    lines, rows = read("once-lines"), [number - 1 for number in read("once.public.numbers")]
    for name, found, count in [("lines", lines, load.lines), ("rows", rows, load.rows)]:
        if fault := wrong(found, count):
            raise AssertionError(f"{name}: {fault}")
    return f"{TIMES} times a worker was killed or stood still: {load.lines} lines and {load.rows} rows of PostgreSQL, each once and in order"
