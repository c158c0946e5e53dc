"""Runs the SQL server's suites: `run.py [NAME ...]`. The clients come from PyPI, into an environment of their own."""

import importlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
from harness import nodes  # noqa: E402

SUITES = ("clients", "standalone", "permissions", "schemas", "failover", "tutorial", "postgres", "differential")
# ksql-python-ng passes an argument that httpx 0.28 removed.
PACKAGES = (
    "confluent-kafka==2.* httpx[http2]==0.27.* requests websockets ksqldb==1.* ksql-python-ng==0.29.* "
    "asyncpg duckdb==2.* psycopg[binary]==3.*"
)


def interpreter() -> pathlib.Path:
    folder = nodes.CACHE / "sql" / "python"
    stamp = folder / ".prepared"
    if not stamp.exists() or stamp.read_text() != PACKAGES:
        subprocess.run([sys.executable, "-m", "venv", "--clear", folder], check=True)
        subprocess.run([folder / "bin" / "pip", "install", "-q", *PACKAGES.split()], check=True)
        stamp.write_text(PACKAGES)
    return folder / "bin" / "python"


def main() -> None:
    names = sys.argv[1:] or SUITES
    if unknown := set(names) - set(SUITES):
        sys.exit(f"unknown suite {', '.join(unknown)}; there are {', '.join(SUITES)}")
    python = interpreter()
    if pathlib.Path(sys.prefix) != python.parent.parent:
        os.execv(python, [str(python), __file__, *names])
    for name in names:
        importlib.import_module(f"sql_{name}").main()
        print(f"sql: {name} passed", flush=True)


if __name__ == "__main__":
    main()
