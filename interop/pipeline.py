"""Runs the commands of docs/guide/cdc-pipeline.md as they stand there, against PostgreSQL, ClickHouse and MinIO on loopback.

What follows a command in a `text` block has to be its whole output, at the latest after a minute."""

import os
import pathlib
import re
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "sinks"))
import servers  # noqa: E402
from servers import FOLDER, nodes  # noqa: E402

PAGE = nodes.ROOT / "docs" / "guide" / "cdc-pipeline.md"


def blocks():
    """The commands of each `console` block, with what has to come out if a `text` block follows."""
    found = []
    for kind, text in re.findall(r"^```(console|text)\n(.*?)^```$", PAGE.read_text(), re.MULTILINE | re.DOTALL):
        if kind == "console":
            found.append([re.sub(r"^\$ ", "", text, flags=re.MULTILINE), None])
        else:
            found[-1][1] = text
    return found


def aws():
    """The folder with Amazon's command line."""
    folder = FOLDER / "aws"
    if not (folder / "bin" / "aws").exists():
        servers.quiet([sys.executable, "-m", "venv", folder])
        servers.quiet([folder / "bin" / "pip", "install", "-q", "awscli"])
    return folder / "bin"


class Here:
    """Commands in a folder, where names and ports of the page mean the servers of this run."""

    def __init__(self, folder, ports, environment):
        self.folder, self.ports, self.environment = folder, ports, environment

    def run(self, commands, may_fail=False):
        for usual, port in self.ports.items():
            commands = re.sub(rf"(?<=localhost:){usual}\b|(?<=\"){usual}(?=\")", str(port), commands)
        script = f"set -e -o pipefail\n{commands}"
        done = subprocess.run(["bash", "-c", script], cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=120)
        if done.returncode != 0 and not may_fail:
            raise RuntimeError(f"{commands}\n{done.stdout}{done.stderr}")
        return done.stdout

    def expect(self, commands, wanted):
        until = time.monotonic() + 60
        while (found := self.run(commands, may_fail=True)) != wanted:
            if time.monotonic() > until:
                raise AssertionError(f"{commands}\nprints {found!r}, not {wanted!r}")
            time.sleep(1)


def main():
    folder = nodes.fresh(FOLDER / "pipeline")
    postgres, minio, keeper = (kind(folder / kind.__name__.lower()) for kind in (servers.Postgres, servers.Minio, servers.ZooKeeper))
    connect = nodes.free_port()
    node = nodes.Ottla(folder / "node", {"connect.listeners": f"http://127.0.0.1:{connect}"})
    started = []
    try:
        for server in (postgres, minio, keeper):
            started.append(server.start())
        clickhouse = servers.ClickHouse(folder / "clickhouse", keeper)
        started.append(clickhouse.start())
        started.append(node.start().wait_ready())
        tools = folder / "tools"
        tools.mkdir()
        (tools / "ottla").symlink_to(pathlib.Path(nodes.Ottla.binary()).resolve())
        environment = {**os.environ, "PATH": f"{tools}:{aws()}:{postgres.bin}:{os.environ['PATH']}", "PGPORT": str(postgres.port),
                       "OTTLA_CONNECT": f"http://127.0.0.1:{connect}", "AWS_ACCESS_KEY_ID": minio.KEY,
                       "AWS_SECRET_ACCESS_KEY": minio.SECRET, "AWS_DEFAULT_REGION": "us-east-1"}
        here = Here(folder, {5432: postgres.port, 8123: clickhouse.port, 9000: minio.port}, environment)
        here.run("aws --endpoint-url http://localhost:9000 s3 mb s3://lake")
        for commands, wanted in blocks():
            if wanted is None:
                here.run(commands)
            else:
                here.expect(commands, wanted)
        print(f"pipeline: all commands of {PAGE.name} work")
    finally:
        for server in reversed(started):
            server.stop()


if __name__ == "__main__":
    main()
