"""Runs the commands of a page of the guide as they stand there.

What follows a command in a `text` block has to be its whole output, at the latest after a minute."""

import re
import subprocess
import time


def blocks(page):
    """The commands of each `console` block, with what has to come out if a `text` block follows."""
    found = []
    for kind, text in re.findall(r"^```(console|text)\n(.*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL):
        if kind == "console":
            found.append([re.sub(r"^\$ ", "", text, flags=re.MULTILINE), None])
        else:
            found[-1][1] = text
    return found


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
