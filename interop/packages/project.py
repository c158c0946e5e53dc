"""A user's project: a directory outside the checkout with the package files, and no Rust on the path."""

import json
import os
import platform
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness import install
from harness.nodes import ROOT
from harness.waiting import expect, until

HERE = Path(__file__).resolve().parent
PLATFORM = f"{sys.platform}-{'x64' if platform.machine() == 'x86_64' else 'arm64'}"


def guide_block(start: str) -> str:
    """Returns the one code block of the testing guide that starts with this text."""
    page = (ROOT / "docs" / "guide" / "testing" / "README.md").read_text().replace("linux-x64", PLATFORM)
    [block] = [it for it in re.findall(r"^```\w+\n(.*?)^```", page, re.S | re.M) if it.startswith(start)]
    return str(block)


def guide_command(start: str, source: str) -> str:
    """Returns the one of the guide's install commands that names this source."""
    [line] = [it for it in guide_block(start).splitlines() if source in it]
    return line


def is_running(pid: int) -> bool:
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True, check=False).stdout
    return state.strip()[:1] not in ("", "Z")


@contextmanager
def refusing_port() -> Iterator[int]:
    """Yields a port for a proxy that rejects every connection."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound.getsockname()[1]


class Project:
    def __init__(self, parent: Path) -> None:
        self.directory, self.temporary = parent / "my app", parent / "tmp"
        self.directory.mkdir()
        self.temporary.mkdir()
        self.env = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith(("OTTLA", "CARGO", "RUST", "PYTHONPATH", "PYTEST"))
        }
        path = [it for it in os.get_exec_path() if it in ("/bin", "/usr/bin") or not shutil.which("cargo", path=it)]
        self.env.update(PATH=os.pathsep.join(["venv/bin", "node_modules/.bin", *path]), TMPDIR=str(self.temporary))

    def add_packages(self, package_format: str) -> None:
        """Takes the files from the directory OTTLA_DIST, or packs the binary under test."""
        if dist := os.environ.get("OTTLA_DIST"):
            for file in Path(dist).iterdir():
                (self.directory / file.name).symlink_to(file.resolve())
        else:
            command = [os.environ["XTASK"], "dist", "--only", package_format, "--out", str(self.directory)]
            quickly = {"DPKG_DEB_COMPRESSOR_LEVEL": "0", "OTTLA_WHEEL_LEVEL": "1"}
            subprocess.run(command, env=os.environ | quickly, check=True)

    def add_checkout(self) -> None:
        """Commits the wrappers to a new repository, for which it sets CHECKOUT and GIT_URL."""
        checkout = self.directory.parent / "checkout"
        built = shutil.ignore_patterns("node_modules", "lib", "target", "__pycache__")
        shutil.copytree(ROOT / "packages", checkout / "packages", ignore=built)
        for name in (".gitignore", "package.json"):
            shutil.copy(ROOT / name, checkout)
        self.env.update(CHECKOUT=str(checkout), GIT_URL=checkout.as_uri())
        git = 'git -C "$CHECKOUT" -c user.name=test -c user.email=test@localhost -c commit.gpgsign=false'
        self.run(f"{git} init -q && {git} add . && {git} commit -qm packages")

    def add_binary_to_path(self) -> None:
        """Puts it behind the packages' own `ottla` commands."""
        directory = self.directory.parent / "bin"
        directory.mkdir()
        (directory / "ottla").symlink_to(os.environ["OTTLA"])
        self.env["PATH"] += f"{os.pathsep}{directory}"

    def add_application(self, name: str) -> None:
        shutil.copytree(HERE / "applications" / name, self.directory, dirs_exist_ok=True)

    def add_java_application(self) -> None:
        self.add_application("java")
        for file in ("src/test/java/shop/OrdersTest.java", "src/test/java/shop/ShopTest.java"):
            self.write(file, guide_block(f"// {file}"))
        pom = (self.directory / "pom.xml").read_text()
        self.write("pom.xml", pom.replace("<!-- The guide's dependency -->", guide_block("<dependency>")))

    def write(self, name: str, text: str) -> None:
        (self.directory / name).write_text(text)

    def noisy_binary(self) -> str:
        """Returns a server that writes more to standard error than a pipe holds."""
        command = f'yes noise | head -n 200000 >&2\nexec {shlex.quote(os.environ["OTTLA"])} "$@"'
        return str(install.script(self.directory / "noisy", command))

    def older_binary(self) -> str:
        """Returns a stand-in for a release that prints no client properties. It listens nowhere."""
        ready = dict(bootstrap_servers="older:1", control_url="http://older:2", nodes=[], directory="", pid=0)
        command = f"trap 'exit 0' TERM\necho {shlex.quote(json.dumps(ready))}\ncat"
        return str(install.script(self.directory / "older", command))

    def run(self, line: str, status: int = 0, **env: str) -> str:
        """Runs a shell command, and returns both of its outputs."""
        done = subprocess.run(
            line, shell=True, cwd=self.directory, env=self.env | env, input="", capture_output=True, text=True
        )
        printed = done.stdout + done.stderr
        expect(done.returncode == status, f"{line} exited with {done.returncode}:\n{printed[-6000:]}")
        return printed

    def run_behind_proxy(self, line: str) -> str:
        with refusing_port() as port:
            proxy = f"http://127.0.0.1:{port}"
            return self.run(line, HTTP_PROXY=proxy, http_proxy=proxy, NO_PROXY="", no_proxy="", NODE_USE_ENV_PROXY="1")

    def leftovers(self) -> list[Path]:
        return list(self.temporary.glob("ottla*"))

    def check_kill(self, line: str, *, whole_group: bool) -> None:
        """Kills a runner whose test has written its server's PID to the file `held`, and waits for the cleanup."""
        held = self.directory / "held"
        held.write_text("")
        runner = subprocess.Popen(f"exec {line}", shell=True, cwd=self.directory, env=self.env, start_new_session=True)
        try:
            until("the test has a cluster", lambda: held.read_text() or runner.poll() is not None)
            expect(runner.poll() is None, f"{line} has exited")
            server = int(held.read_text())
            expect(is_running(server) and self.leftovers(), "the server has no process or no directory")
            (os.killpg if whole_group else os.kill)(runner.pid, signal.SIGKILL)
            until("the server has ended", lambda: not is_running(server), 60)
            expect(not self.leftovers(), f"left behind: {self.leftovers()}")
        finally:
            # The runner has not been reaped, so the group's ID is still its own.
            if runner.returncode is None:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(runner.pid, signal.SIGKILL)
            runner.wait()
