"""Workers of Apache Kafka and of Ottla in one group at the same time: they share tasks, and each takes over from the other."""

from workers import create, member, settled, wait

SOURCES = 4


def owners(worker):
    """The ports of the workers that run tasks; none while something does not run."""
    status, found = worker.ask("GET", "/connectors?expand=status")
    if status != 200:
        return set()
    tasks = [task for connector in found.values() for task in connector["status"]["tasks"]]
    running = len(tasks) == SOURCES + 1 and all(task["state"] == "RUNNING" for task in tasks)
    return {int(task["worker_id"].rsplit(":", 1)[1]) for task in tasks} if running else set()


def shared(worker, ports, what):
    wait(lambda: owners(worker) == ports or None, 120, f"{what}: tasks are on {owners(worker)}, not on {ports}")


def run(bootstrap, folder):
    apache, ottla = (member(kind, bootstrap, "group", folder) for kind in ("apache", "ottla"))
    files, copy, written = [folder / f"{n}.txt" for n in range(SOURCES)], folder / "copy.txt", 0

    def grow(worker):
        """New lines in every file, whose copies have to arrive."""
        nonlocal written
        for file in files:
            with file.open("a") as lines:
                lines.write("".join(f"{file.stem} {written + n}\n" for n in range(50)))
        written += 50
        wait(lambda: copy.exists() and len(set(copy.read_text().splitlines())) == SOURCES * written or None, 90,
             f"{worker.kind}: lines are missing in {copy}")

    try:
        apache.start()
        for n, file in enumerate(files):
            file.touch()
            create(apache, f"src{n}", {"connector.class": "FileStreamSource", "file": str(file), "topic": "group-lines"})
        create(apache, "snk", {"connector.class": "FileStreamSink", "file": str(copy), "topics": "group-lines"})
        shared(apache, {apache.port}, "Apache Kafka alone")
        grow(apache)
        ottla.start()
        both = {apache.port, ottla.port}
        shared(ottla, both, "with Ottla")
        grow(ottla)
        # The leader is Apache Kafka's worker: a follower of Ottla hands it changes, and makes tasks for it.
        create(ottla, "src0", {"connector.class": "FileStreamSource", "file": str(files[0]), "topic": "group-lines", "batch.size": "1000"})
        assert ottla.ask("PUT", "/connectors/src1/pause")[0] == 202
        settled(apache, "src1", "PAUSED", 1)
        assert apache.ask("PUT", "/connectors/src1/resume")[0] == 202
        settled(ottla, "src1", "RUNNING", 1)
        shared(ottla, both, "after changes")
        grow(ottla)
        apache.kill()
        shared(ottla, {ottla.port}, "after Apache Kafka's worker was killed")
        grow(ottla)
        # Now Ottla leads, and the other follows.
        apache.start()
        shared(apache, both, "under Ottla")
        create(apache, "src2", {"connector.class": "FileStreamSource", "file": str(files[2]), "topic": "group-lines", "batch.size": "1000"})
        shared(apache, both, "after a change through the follower")
        grow(apache)
        return f"{SOURCES + 1} tasks were shared by workers of both kinds, led by either; no line is missing"
    finally:
        apache.stop()
        ottla.stop()
