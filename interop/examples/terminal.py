"""Follows a README in one shell, which keeps its variables and background jobs from block to block."""

import contextlib
import functools
import os
import shlex
import signal
import subprocess
from pathlib import Path

from harness import page
from harness.eventually import eventually
from harness.waiting import expect


class Terminal:
    def __init__(self, project: Path, environment: dict[str, str]) -> None:
        self.script, self.stdout, self.stderr = (project.with_name(name) for name in ("script", "stdout", "stderr"))
        self.shell = subprocess.Popen(
            ["bash", "-euo", "pipefail"], cwd=project, env=environment, text=True, start_new_session=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE,
        )

    def close(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.communicate()

    def run(self, commands: str, *, repeatable: bool = False) -> str:
        """Returns the output. Repeatable commands run in a subshell, so that the shell survives their failure."""
        assert self.shell.stdin and self.shell.stdout
        self.script.write_text(commands)
        script, stdout, stderr = (shlex.quote(str(it)) for it in (self.script, self.stdout, self.stderr))
        source = f"set +e; (set -e; . {script})" if repeatable else f"set -e; . {script}"
        # Background jobs keep the earlier file open.
        self.stdout.unlink(missing_ok=True)
        print(f"{source} < /dev/null > {stdout} 2>> {stderr}; echo $?", file=self.shell.stdin, flush=True)
        status, output = self.shell.stdout.readline(), self.stdout.read_text()
        expect(status == "0\n", f"failed:\n{commands}\n{output[-3000:]}\n{self.stderr.read_text()[-3000:]}")
        return output

    def follow(self, readme: Path) -> None:
        """A block with a result is repeated until it prints exactly that. Any other must succeed at once."""
        blocks = page.blocks(readme)
        expect(any(result for _, result in blocks), f"{readme} shows no result")
        for commands, result in blocks:
            if result is None:
                self.run(commands)
            else:
                eventually(commands, functools.partial(self.run, commands, repeatable=True), result)
        expect(not self.run("jobs -r"), f"{readme} leaves a process running")
