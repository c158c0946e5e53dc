"""Generated differential tests of the CDC sources and the sinks; `--help` lists the options.

This file only installs the Python clients. The suite is in differential/, starting at runner.py.
"""

import os
import subprocess
import sys

from harness.nodes import CACHE, HERE

CLIENTS = "psycopg[binary]==3.2.* pymysql==1.* pymongo==4.* confluent-kafka==2.*"


def main() -> None:
    venv = CACHE / "differential" / "venv"
    stamp, python = venv / ".installed", venv / "bin" / "python"
    if not stamp.exists() or stamp.read_text() != CLIENTS:
        subprocess.run([sys.executable, "-m", "venv", "--clear", "--without-pip", venv], check=True)
        pip = [sys.executable, "-m", "pip", "--python", str(python), "--disable-pip-version-check"]
        subprocess.run([*pip, "install", "--quiet", "--no-compile", *CLIENTS.split()], check=True)
        stamp.write_text(CLIENTS)
    path = os.pathsep.join(str(directory) for directory in (HERE, HERE / "cdc", HERE / "sinks"))
    runner = HERE / "differential" / "runner.py"
    os.execve(python, [str(python), "-u", str(runner), *sys.argv[1:]], {**os.environ, "PYTHONPATH": path})


if __name__ == "__main__":
    main()
