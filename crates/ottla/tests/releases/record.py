"""Records the archive and the transcript of a release, which mod.rs replays.

record.py BINARY

It needs Linux, GNU tar, PostgreSQL's server and psql, libfaketime, and the packages confluent-kafka and pika.
It takes about two minutes:

1. The release fills a node with every product of products.py, and backs it up. Its clock is set back, so whatever
   expires in spite of server.properties has expired before any test runs, and no test finds data from its future.
2. The nodes stop, and their files become VERSION/archive.tar.gz.
3. The release starts on those files, with the real clock. Its responses become VERSION/transcript.txt.
"""

import contextlib
import functools
import glob
import gzip
import http.server
import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import products

HERE = Path(__file__).resolve().parent
#: The nodes store their addresses, and a recovery probes them. No test listens on this one.
HOST = "127.77.0.1"
#: The working directory, without the name that it has on this host.
CWD = "/proc/self/cwd"
AGE_DAYS = 400
TIMEOUT_SECONDS = 90
#: The functions of commands.sh that a release spells differently.
SPELLINGS = {
    "0.1.0": """
ksql() { shell -e "$1"; }
sql() {
    local statement=$1
    if [[ $1 == SELECT* ]]; then statement="SELECT to_json(r) FROM ($1) r"; fi
    psql -qAtX "postgres://admin:admin-secret@$HOST:$SQL_PORT/postgres" -c "$statement"
}
""",
    "0.2.0": 'restore_records() { as admin trash records --restore "$1"; }\n',
}


def free_port() -> int:
    with socket.create_server((HOST, 0)) as probe:
        return int(probe.getsockname()[1])


def parse(output: str) -> list[Any]:
    """Splits an output as transcript.rs does: into the elements of a JSON array, or else into lines."""
    with contextlib.suppress(ValueError):
        whole = json.loads(output)
        return whole if isinstance(whole, list) else [whole]
    items = []
    for line in filter(str.strip, output.splitlines()):
        try:
            items.append(json.loads(line))
        except ValueError:
            items.append(" ".join(line.split()))
    return items


def prune(value: Any, keep: list[str]) -> Any:
    """Keeps the members with these names. All below a name that ends with `*` is kept too."""
    if isinstance(value, list):
        return [prune(item, keep) for item in value]
    if not isinstance(value, dict):
        return value
    whole = {name: member for name, member in value.items() if f"{name}*" in keep}
    return whole | {name: prune(member, keep) for name, member in value.items() if name in keep}


class Receiver(http.server.BaseHTTPRequestHandler):
    """The nodes' HTTP proxy, which accepts every request itself."""

    def __init__(self, log: Path, *arguments: Any) -> None:
        self.log = log
        super().__init__(*arguments)

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with self.log.open("a") as log:
            print(self.path, self.headers.get("Authorization", ""), body, file=log)
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_arguments: Any) -> None:
        pass


class Session:
    """Runs the commands of commands.sh in a directory, and writes the transcript."""

    def __init__(self, binary: Path, directory: Path, receiver: str) -> None:
        self.directory = directory
        self.version = subprocess.check_output([binary, "--version"], text=True).split()[1]
        self.transcript: list[str] = []
        (library,) = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
        #: The variables that set the clock back.
        self.past = {"LD_PRELOAD": library, "FAKETIME": f"-{AGE_DAYS}d", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
        self.binary = binary
        self.variables = {
            "PATH": os.environ["PATH"],
            "OTTLA": str(directory / "ottla"),
            "HOST": HOST,
            "RECEIVER": receiver,
            "DATABASE_PORT": str(free_port()),
            "SQL_PORT": str(free_port()),
        }

    def is_at_least(self, version: str) -> bool:
        return [*map(int, self.version.split("."))] >= [*map(int, version.split("."))]

    def now_ms(self) -> int:
        return int((time.time() - AGE_DAYS * 86_400) * 1000)

    def install(self, variables: dict[str, str]) -> None:
        """Gives only the binary these variables, since libfaketime fails in the subshells of bash."""
        words = ["env", *(f"{name}={value}" for name, value in variables.items()), str(self.binary)]
        wrapper = Path(self.variables["OTTLA"])
        wrapper.write_text(f'#!/bin/sh\nexec {shlex.join(words)} "$@"\n')
        wrapper.chmod(0o755)

    def bash(self, command: str, **options: Any) -> subprocess.Popen[str]:
        prelude = f"source '{HERE}/commands.sh'\n{SPELLINGS.get(self.version, '')}"
        options |= {"cwd": self.directory, "env": self.variables, "stdin": subprocess.DEVNULL}
        return subprocess.Popen(["bash", "-c", prelude + command], text=True, **options)

    def run(self, command: str) -> str:
        process = self.bash(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        try:
            output, errors = process.communicate(timeout=TIMEOUT_SECONDS)
        finally:
            process.kill()
        if process.returncode:
            raise RuntimeError(f"{command}\n{output}{errors}")
        return output

    def wait(self, command: str, until: str = "") -> str:
        """Repeats a command until it succeeds with this text in its output, whatever the whitespace."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while True:
            try:
                output = self.run(command)
                if "".join(until.split()) in "".join(output.split()):
                    return output
            except RuntimeError as error:
                output = str(error)
            if time.monotonic() > deadline:
                raise RuntimeError(f"{command} does not print {until}:\n{output}")
            time.sleep(0.3)

    def note(self, line: str, output: str, keep: str) -> None:
        items = [prune(item, keep.split()) if keep else item for item in parse(output)]
        self.transcript.append(line)
        self.transcript += [it if isinstance(it, str) else json.dumps(it, ensure_ascii=False) for it in items]

    def read(self, command: str, until: str, keep: str = "") -> None:
        """Records a command that changes nothing, with the members in `keep` of its JSON, or with all."""
        self.note(f"$ {command}", self.wait(command, until), keep)

    def change(self, command: str, prints: str = "", keep: str = "") -> None:
        """Records a command that runs once. Its output counts only if it must have the text `prints`."""
        output = self.run(command)
        if prints not in output:
            raise RuntimeError(f"{command} does not print {prints}:\n{output}")
        self.note(f"! {command}", output if prints else "", keep)

    @contextlib.contextmanager
    def serving(self, name: str, command: str) -> Iterator[None]:
        output = self.directory / f"{name}.out"
        with output.open("w") as out, (self.directory / f"{name}.log").open("a") as log:
            node = self.bash(command, stdout=out, stderr=log)
        try:
            while not output.read_text().endswith("\n"):
                if node.poll() is not None:
                    raise RuntimeError(f"{command} has exited; see {log.name}")
                time.sleep(0.1)
            yield
        finally:
            node.terminate()
            node.wait()

    def node(self, settings: str = "") -> contextlib.AbstractContextManager[None]:
        recording = (
            f"remote.log.storage.url=file://{CWD}/tiers sql.postgres.listener=$HOST:$SQL_PORT "
            "metadata.log.max.record.bytes.between.snapshots=32768 log.retention.check.interval.ms=1000 "
            "log.initial.task.delay.ms=0 remote.log.manager.task.interval.ms=1000 log.cleaner.backoff.ms=1000"
        )
        return self.serving("node", f"start_node {recording} {settings}")

    @contextlib.contextmanager
    def database(self) -> Iterator[None]:
        programs = Path(max(glob.glob("/usr/lib/postgresql/*/bin")))
        with tempfile.TemporaryDirectory() as home:
            user = "postgres" if os.getuid() == 0 else None
            if user:
                shutil.chown(home, user)
            run = functools.partial(subprocess.run, check=True, user=user, cwd=home, stdout=subprocess.DEVNULL)
            run([programs / "initdb", "-D", "data", "-U", "postgres", "-E", "UTF8", "-A", "trust", "--no-sync"])
            Path(home, "data/pg_hba.conf").write_text("host all all 127.0.0.0/8 trust\n")
            options = f"-h {HOST} -p {self.variables['DATABASE_PORT']} -k {home} -c wal_level=logical -c fsync=off"
            run([programs / "pg_ctl", "-D", "data", "-l", "log", "-o", options, "start"], env=self.past)
            try:
                yield
            finally:
                run([programs / "pg_ctl", "-D", "data", "-m", "immediate", "stop"])


def back_up(session: Session) -> None:
    """Takes a scheduled backup. The last record follows it, in a continuous backup if the release has those."""
    listing = f"ottla backup list file://{CWD}/backup"
    with session.node(f"backup.url=file://{CWD}/backup backup.passphrase=$(cat passphrase)"):
        session.wait(f"{listing} --format json", '"uploaded"')
        session.run("as admin record write plain last --partition 0")
        if session.is_at_least("0.2.0"):
            session.wait(f"ls {CWD}/backup/cut-data")
            # The records are encrypted, so this waits for two more cuts.
            time.sleep(12)
        else:
            secrets = "--passphrase-file passphrase --key-store keys.properties"
            session.run(f"as admin backup create file://{CWD}/backup {secrets}")


def pack(session: Session) -> bytes:
    options = ["--sparse", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]
    options += [f"--mtime=@{session.now_ms() // 1000}", "--use-compress-program=gzip -9n"]
    # A node writes its ballast again. With `settings.birth`, it would take the files for a copy of a running node's.
    omitted = [".ottla_ballast", "settings.birth"]
    omitted += ["./ottla", "./node.out", "./node.log", "./source.out", "./source.log", "./received.txt"]
    options += [f"--exclude={name}" for name in omitted]
    return subprocess.check_output(["tar", "--create", "--file=-", *options, "."], cwd=session.directory)


def record(session: Session) -> None:
    used = [it for it in products.ALL if session.is_at_least(it.since)]
    steps = [it.steps(session) for it in used]
    session.install(session.past)
    products.write_files(session.directory)
    with session.database(), session.serving("source", "start_source"), session.node():
        for product, step in zip(used, steps, strict=True):
            print(f"filling: {product.title}", flush=True)
            next(step)
    back_up(session)
    archive = pack(session)
    for path in (HERE, session.directory, session.binary):
        if bytes(path) in gzip.decompress(archive):
            raise RuntimeError(f"the node has stored {path}, a path of this host")
    session.install({})
    (session.directory / "received.txt").write_text("")
    with session.serving("source", "start_source"), session.node():
        for product, step in zip(used, steps, strict=True):
            print(f"reading: {product.title}", flush=True)
            session.transcript += ["", f"## {product.title}{'' if product.is_in_backups else ' (not in backups)'}"]
            next(step, None)
    target = HERE / session.version
    target.mkdir(exist_ok=True)
    (target / "archive.tar.gz").write_bytes(archive)
    heading = f"The responses of Ottla {session.version} on archive.tar.gz, from ../record.py."
    (target / "transcript.txt").write_text("\n".join([heading, *session.transcript, ""]))


def main() -> None:
    # The directory is left after a failure, for its logs.
    directory = Path(tempfile.mkdtemp(prefix="ottla-release-"))
    print(directory, flush=True)
    server = http.server.ThreadingHTTPServer((HOST, 0), functools.partial(Receiver, directory / "received.txt"))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    record(Session(Path(sys.argv[1]).resolve(), directory, f"{HOST}:{server.server_port}"))
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
