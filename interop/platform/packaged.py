"""Hosts with the Debian package's files, on which the guide's blocks run word for word.

systemd cannot run here. So `systemctl` reads the installed unit, and runs its command as its user with its environment
files. `apt` runs the package's postinst, and `scp` copies between the hosts' directories.
"""

import contextlib
import itertools
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from harness.formation import Formation, HostCluster
from harness.hosts import Host, run
from harness.nodes import ROOT
from harness.waiting import expect

UNITS = Path("/usr/lib/systemd/system")
#: What systemd gives a service.
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
SCP = """#!/bin/sh
exec cp -p "{root}/$(echo "$1" | tr -d :)" "$2"
"""


def unpack(root: Path, binary: Path, stack: contextlib.ExitStack) -> None:
    """Puts the files of the package into overlays of /usr and /etc, which only this process's namespace sees."""
    layers = root / "layers"
    layers.mkdir()
    run(f"mount -t tmpfs none {layers}")
    stack.callback(run, f"umount --lazy {layers}")
    for name in ("usr", "etc"):
        for part in ("upper", "work"):
            (layers / name / part).mkdir(parents=True)
        options = f"lowerdir=/{name},upperdir={layers}/{name}/upper,workdir={layers}/{name}/work"
        run(f"mount -t overlay none -o {options} /{name}")
        stack.callback(run, f"umount --lazy /{name}")
    table = (ROOT / "xtask/src/dist/debian.rs").read_text()
    for source, target, mode in re.findall(r'\("(deploy/\S+)", "(usr/\S+)", 0o(\d+)\)', table):
        run(f"install -D -m {mode} {ROOT / source} /{target}")
    Path("/usr/bin/ottla").touch()
    run(f"mount --bind {binary} /usr/bin/ottla")
    Path("/etc/ottla").mkdir(exist_ok=True)
    Path("/usr/local/bin/scp").write_text(SCP.format(root=root))
    Path("/usr/local/bin/scp").chmod(0o755)


def unit_settings(name: str) -> dict[str, str]:
    return dict(re.findall(r"^(\w+)=(.*)$", (UNITS / f"{name}.service").read_text(), re.MULTILINE))


class PackagedHost(Host):
    """Its /etc/ottla and /var/lib are directories of its home."""

    def localize(self, text: str) -> str:
        return f"mount --bind etc/ottla /etc/ottla; mount --bind var/lib /var/lib\n{text}"

    def service_command(self, name: str) -> str:
        """Creates the unit's state directories, and returns a command that does what its `ExecStart` does."""
        unit = unit_settings(name)
        state = [f"/var/lib/{it}" for it in unit["StateDirectory"].split()]
        owner = f"-o {unit['User']} -g {unit['Group']}"
        self.shell(f"install -d {owner} -m {unit['StateDirectoryMode']} {shlex.join(state)}")
        variables = {"PATH": PATH, "HOME": "/var/lib/ottla", "STATE_DIRECTORY": ":".join(state)}
        variables |= dict(it.split("=", 1) for it in unit.get("Environment", "").split())
        text = (self.home / unit["EnvironmentFile"].lstrip("-/")).read_text()
        variables |= dict(re.findall(r'^(\w+)="?(.*?)"?$', text, re.MULTILINE))
        words = ["env", "--ignore-environment", "--chdir=/", *(f"{key}={value}" for key, value in variables.items())]
        words += ["setpriv", "--reuid", unit["User"], "--regid", unit["Group"], "--clear-groups", "--no-new-privs"]
        for word in unit["ExecStart"].split():
            words += variables.get(word[1:], "").split() if word.startswith("$") else [word]
        return shlex.join(words)

    def start_service(self) -> None:
        self.start(self.service_command("ottla"))

    def administer(self, line: str) -> str:
        """Stands in for a call of `apt` or `systemctl`."""
        match line.split():
            case ["apt", "install", _]:
                return self.shell(f"sh {ROOT}/deploy/debian/postinst configure")
            case ["systemctl", "enable", "--now", "ottla"] | ["systemctl", "restart", "ottla"]:
                self.stop()
                self.start_service()
                self.wait_ready()
            case ["systemctl", "start", name]:
                return self.shell(f"{self.service_command(name)} 2>&1")
            case ["systemctl", "enable", "--now", timer]:
                expect((UNITS / timer).exists(), f"the package has no {timer}")
            case _:
                raise NotImplementedError(line)
        return ""


class PackagedCluster(HostCluster):
    def __init__(self, root: Path) -> None:
        super().__init__(root, Formation.SECURE, with_outages=True, kind=PackagedHost)
        self.by_name = {it.name: it for it in self.all_hosts if isinstance(it, PackagedHost)}

    def directory(self, host: Host) -> Path:
        return host.home / "var/lib/ottla"

    def follow(self, block: str, *instead: Host) -> str:
        """Runs a block on the hosts that its first line names, one after the other, and returns what it prints."""
        place, *lines = block.splitlines()
        names = [it.name for it in instead] or re.findall(r"kafka\d", place)
        expect(names, f"a block does not say where it runs: {place}")
        printed: list[str] = []
        for host in (self.by_name[name] for name in names):
            for is_stood_in, group in itertools.groupby(lines, lambda it: it.startswith(("apt ", "systemctl "))):
                commands = list(group)
                printed += map(host.administer, commands) if is_stood_in else [host.shell("\n".join(commands))]
        return "".join(printed)

    def adopt(self) -> None:
        """Takes the login and the ID of the cluster that the guide's commands have formed."""
        shutil.copy(self.directory(self.hosts[0]) / "client.properties", self.root / "admin.properties")
        self.id = self.rows("cluster")[0]["cluster"]


def verify_units() -> str:
    """Returns systemd's complaints about the package's units."""
    command = ["systemd-analyze", "verify", "--man=no", *map(str, sorted(UNITS.glob("ottla*")))]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, done.stderr)
    return "\n".join(line for line in done.stderr.splitlines() if "ottla" in line)
