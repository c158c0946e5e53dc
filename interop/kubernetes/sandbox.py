"""What a container runtime does: a pod's network namespace, and containers in it, run by bubblewrap."""

import itertools
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path
from urllib.parse import quote

from control_plane import STATE
from kube_api import GATEWAY, Object
from volumes import Sources, Waiting, field

#: Addresses are not reused, so that nothing can depend on a pod keeping its address.
NUMBERS = itertools.count(2)
API_VARIABLES = {"KUBERNETES_SERVICE_HOST": "10.96.0.1", "KUBERNETES_SERVICE_PORT": "443"}


def ip(lines: list[str], *options: str) -> None:
    subprocess.run(["ip", *options, "-batch", "-"], input="\n".join(lines), text=True, check=True)


def expand(text: str, variables: dict[str, str]) -> str:
    """Replaces `$(NAME)` if the variable is defined, and `$$` by `$`."""
    return re.sub(r"\$\$|\$\(([^)]*)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


def environment(pod: Object, spec: Object, sources: Sources) -> dict[str, str]:
    variables = dict(API_VARIABLES)
    for source in spec.get("envFrom", []):
        kind = "secret" if "secretRef" in source else "configMap"
        for key, value in sources.data(pod, kind.lower(), source[f"{kind}Ref"]).items():
            variables[source.get("prefix", "") + key] = value.decode()
    for variable in spec.get("env", []):
        name = variable["name"]
        if "valueFrom" not in variable:
            variables[name] = expand(variable.get("value", ""), variables)
            continue
        ((kind, reference),) = variable["valueFrom"].items()
        if kind == "fieldRef":
            variables[name] = field(pod, reference["fieldPath"])
        elif kind not in ("secretKeyRef", "configMapKeyRef"):
            raise Waiting("CreateContainerConfigError", f"the test bed does not support {kind}")
        elif reference["key"] in (data := sources.data(pod, kind.removesuffix("KeyRef").lower(), reference)):
            variables[name] = data[reference["key"]].decode()
        elif not reference.get("optional"):
            raise Waiting("CreateContainerConfigError", f"couldn't find key {reference['key']} in {reference['name']}")
    return variables


class Sandbox:
    """A network namespace on the bridge, with the pod's hosts and resolv.conf files."""

    def __init__(self, pod: Object, directory: Path) -> None:
        number = next(NUMBERS)
        self.name, self.address = f"pod{number}", f"10.244.{number // 250}.{number % 250 + 2}"
        self.directory = directory
        namespace, subdomain = pod["metadata"]["namespace"], pod["spec"].get("subdomain")
        self.hostname = pod["spec"].get("hostname") or pod["metadata"]["name"][:63]
        full_name = f"{self.hostname}.{subdomain}.{namespace}.svc.cluster.local " if subdomain else ""
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "hosts").write_text(f"127.0.0.1 localhost\n{self.address} {full_name}{self.hostname}\n")
        search = f"{namespace}.svc.cluster.local svc.cluster.local cluster.local"
        (directory / "resolv.conf").write_text(f"search {search}\nnameserver {GATEWAY}\noptions ndots:5\n")
        ip([
            f"netns add {self.name}",
            f"link add {self.name} type veth peer name eth0 netns {self.name}",
            f"link set {self.name} master pods up",
            f"link set {self.name} type bridge_slave hairpin on",
        ])
        inside = [f"address add {self.address}/16 dev eth0", "link set eth0 up", "link set lo up"]
        ip([*inside, f"route add default via {GATEWAY}"], "-n", self.name)

    def remove(self) -> None:
        ip([f"link delete {self.name}", f"netns delete {self.name}"])


class Process:
    """One run of a container, as its real user and groups, on an overlay of its image."""

    def __init__(self, pod: Object, spec: Object, sandbox: Sandbox, sources: Sources, paths: dict[str, Path]) -> None:
        name = spec["image"] if ":" in spec["image"].rsplit("/", 1)[-1] else spec["image"] + ":latest"
        image = (STATE / "images" / quote(name, safe="")).resolve()
        if not image.exists():
            raise Waiting("ImagePullBackOff", f'Back-off pulling image "{name}": it is not loaded into the test bed')
        config = json.loads((image / "config.json").read_text())["config"]
        security = pod["spec"].get("securityContext", {}) | spec.get("securityContext", {})
        image_user, _, image_group = config.get("User", "0").partition(":")
        user = security.get("runAsUser", int(image_user))
        group = security.get("runAsGroup", 0 if "runAsUser" in security else int(image_group or 0))
        if user == 0:
            raise Waiting("CreateContainerConfigError", "the test bed does not run containers as root")
        groups = {group, security.get("fsGroup", group), *security.get("supplementalGroups", [])}
        # nsenter cannot set supplementary groups, so a command gets the one that owns the volumes.
        self.exec_identity = [f"--setuid={user}", f"--setgid={security.get('fsGroup', group)}"]
        identity = ["setpriv", f"--reuid={user}", f"--regid={group}", f"--groups={','.join(map(str, groups))}"]
        own = environment(pod, spec, sources)
        self.variables = dict(entry.split("=", 1) for entry in config.get("Env", []))
        self.variables |= {"HOSTNAME": sandbox.hostname, "HOME": "/"} | own
        command = [expand(word, own) for word in spec.get("command", [])]
        arguments = [expand(word, own) for word in spec.get("args", [])]
        words = command + arguments if command else config.get("Entrypoint", []) + (arguments or config.get("Cmd", []))
        self.directory = sandbox.directory / "containers" / spec["name"]
        self.message_file = self.directory / "termination-log"
        self.command = [
            *("nsenter", f"--net=/run/netns/{sandbox.name}", *identity, "--pdeathsig=KILL"),
            *("bwrap", "--unshare-user", "--unshare-pid", "--as-pid-1", "--unshare-ipc", "--unshare-uts"),
            *("--die-with-parent", "--hostname", sandbox.hostname),
            *self.mount(image, spec, sandbox, paths, security.get("readOnlyRootFilesystem", False)),
            *("--chdir", spec.get("workingDir", "/"), "--clearenv"),
            *(word for pair in self.variables.items() for word in ("--setenv", *pair)),
            *("--", *words),
        ]
        self.popen: subprocess.Popen[bytes]

    def mount(self, image: Path, spec: Object, sandbox: Sandbox, paths: dict[str, Path], read_only: bool) -> list[str]:
        """Mounts the root, creates the mount points in it, and returns bubblewrap's options."""
        shutil.rmtree(self.directory, ignore_errors=True)
        root, upper, work = (self.directory / name for name in ("root", "upper", "work"))
        for directory in (root, upper, work):
            directory.mkdir(parents=True)
        layers = f"lowerdir={image}/root,upperdir={upper},workdir={work},volatile"
        subprocess.run(["mount", "-t", "overlay", "-o", layers, "overlay", root], check=True)
        binds = [(f"/etc/{name}", sandbox.directory / name, True) for name in ("hosts", "resolv.conf")]
        for mount in spec.get("volumeMounts", []):
            volume = paths[mount["name"]]
            source = volume / mount.get("subPath", "")
            if not source.exists():
                source.mkdir(parents=True)
                source.chmod(volume.stat().st_mode)
            binds.append((mount["mountPath"], source.resolve(), mount.get("readOnly") or (volume / "..data").exists()))
        self.message_file.touch()
        self.message_file.chmod(0o666)
        binds.append((spec["terminationMessagePath"], self.message_file, False))
        options = ["--ro-bind" if read_only else "--bind", str(root), "/", "--proc", "/proc", "--dev", "/dev"]
        for name in ("proc", "dev"):
            (root / name).mkdir(exist_ok=True)
        for target, source, is_read_only in sorted(binds):
            point = root / target.lstrip("/")
            point.parent.mkdir(parents=True, exist_ok=True)
            point.mkdir(exist_ok=True) if source.is_dir() else point.touch()
            options += ["--ro-bind" if is_read_only else "--bind", str(source), target]
        return options

    def start(self, log: Path) -> None:
        """The container ends with the thread that calls this."""
        with log.open("ab") as output:
            self.popen = subprocess.Popen(self.command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def pid(self) -> int | None:
        try:
            return int(Path(f"/proc/{self.popen.pid}/task/{self.popen.pid}/children").read_text().split()[0])
        except (OSError, IndexError):
            return None

    def signal(self, number: signal.Signals) -> None:
        try:
            os.kill(self.pid() or self.popen.pid, number)
        except ProcessLookupError:
            pass

    def memory(self) -> str:
        return Path(f"/proc/{self.pid()}/status").read_text().split("VmRSS:")[1].split()[0]

    def execute(self, words: list[str], stdin: int = subprocess.DEVNULL) -> subprocess.Popen[bytes]:
        """Starts another command in the container."""
        line = ["nsenter", f"--target={self.pid()}", "--net", "--mount", "--pid", "--uts", "--ipc"]
        line += ["--root", "--wd", *self.exec_identity, "/bin/env", "-i"]
        line += [*(f"{name}={value}" for name, value in self.variables.items()), *words]
        return subprocess.Popen(line, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0)

    def remove(self) -> None:
        subprocess.run(["umount", "--lazy", self.directory / "root"], check=True)
