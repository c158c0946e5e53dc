"""Runs the Kafka services of a Compose file on Ottla's image, and leaves out the others, such as ZooKeeper.

Mounted files are copies, and only from the project's directory. Volumes are directories beside the containers, and
last as long as the test. Containers reach nothing but the harness's switch.
"""

import contextlib
import graphlib
import os
import re
import secrets
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import yaml

from harness.hosts import run
from harness.waiting import expect, until
from round_trip import round_trip
from runtime import Container, Json

REPLACED = re.compile(r"(^|/)(ottla|kafka(-native)?|cp-(kafka|server|enterprise-kafka|schema-registry))([:@]|$)")
VARIABLE = re.compile(r"\$(?:(\$)|(\w+)|\{(\w+)(?::?([-?])([^}]*))?\})")
SECONDS = 60
#: How long Compose waits before it kills a container.
STOP_SECONDS = 10


class Loader(yaml.SafeLoader):
    """Reads scalars as text: `yes`, `true` and `22:22` reach a container as they are written."""


for kind in ("bool", "int", "float"):
    Loader.add_constructor(f"tag:yaml.org,2002:{kind}", Loader.construct_yaml_str)


def listed(value: str | list[str] | None) -> list[str]:
    return shlex.split(value) if isinstance(value, str) else value or []


def pairs(lines: list[str]) -> dict[str, str]:
    return dict(line.strip().split("=", 1) for line in lines if "=" in line and not line.startswith("#"))


class Project:
    """The containers of a Compose file, by service."""

    def __init__(self, file: Path, create: Callable[[Json], Container]) -> None:
        self.directory = file.parent.resolve()
        values = self.env_file(".env")
        text = VARIABLE.sub(
            lambda it: it[1] or values.get(it[2] or it[3]) or (it[5] if it[4] == "-" else ""), file.read_text())
        self.document: Json = Loader(text).get_single_data()
        services = self.document["services"].items()
        self.services: dict[str, Json] = {name: it for name, it in services if REPLACED.search(it.get("image", ""))}
        expect(self.services, f"{file} has no service with a Kafka image")
        self.containers = {name: create(self.request(service)) for name, service in self.services.items()}
        hosts = "".join(f"{it.address} {' '.join(self.aliases(name))}\n" for name, it in self.containers.items())
        for container in self.containers.values():
            (container.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n::1 localhost\n{hosts}")

    def own(self, name: str) -> Path | None:
        """Returns a path if it exists in the project's directory."""
        path = (self.directory / name).resolve()
        return path if path.is_relative_to(self.directory) and path.exists() else None

    def env_file(self, name: str) -> dict[str, str]:
        lines = path.read_text().splitlines() if (path := self.own(name)) else []
        return {key: value.strip("'\"") for key, value in pairs(lines).items()}

    def request(self, service: Json) -> Json:
        variables = {key: it for file in listed(service.get("env_file")) for key, it in self.env_file(file).items()}
        given = service.get("environment") or {}
        variables |= pairs(given) if isinstance(given, list) else given
        command = listed(service.get("entrypoint")) + listed(service.get("command"))
        user = service.get("user")
        request = {"Env": [f"{key}={it}" for key, it in variables.items() if it is not None], "Cmd": command,
                   "Hostname": service.get("hostname"), "WorkingDir": service.get("working_dir"),
                   "User": f"{user}:0" if user and ":" not in user else user}
        test = service.get("healthcheck", {}).get("test", ["NONE"])
        form, *words = ["CMD-SHELL", test] if isinstance(test, str) else test
        if form != "NONE":
            shell = ["/bin/sh", "-c"] if form == "CMD-SHELL" else []
            request["Healthcheck"] = {"Test": ["CMD", "timeout", "20", *shell, *words]}
        return request

    def aliases(self, name: str) -> list[str]:
        service = self.services[name]
        networks = service["networks"].values() if isinstance(service.get("networks"), dict) else []
        more = [alias for network in networks for alias in (network or {}).get("aliases", [])]
        return [self.containers[name].config["Hostname"], name, service.get("container_name", name), *more]

    def volumes(self, name: str) -> list[tuple[str, str]]:
        """Returns the mount points, outer ones first, with their sources. An anonymous volume has none."""
        sources = dict.fromkeys(self.containers[name].config["Volumes"], "")
        for volume in self.services[name].get("volumes", []):
            parts = volume.split(":") if isinstance(volume, str) else [volume.get("source", ""), volume["target"]]
            source, inside = parts[:2] if len(parts) > 1 else ["", *parts]
            sources[inside.rstrip("/")] = source
        return sorted(sources.items())

    def mount(self, container: Container, inside: str, source: str) -> None:
        target = (container.root / inside.lstrip("/")).resolve()
        expect(target.is_relative_to(container.root.resolve()), f"{inside} is outside the container")
        target.parent.mkdir(parents=True, exist_ok=True)
        path = self.own(source) if source.startswith(".") else None
        if path and path.is_file():
            shutil.copy(path, target)
        elif path:
            shutil.copytree(path, target, dirs_exist_ok=True, ignore=links)
        elif not target.is_file():
            target.mkdir(exist_ok=True)
            volume = container.home.with_name("volumes") / (re.sub(r"\W", "_", source) or secrets.token_hex(32))
            if not volume.exists():
                # A new volume has the content, the owner and the mode of the image's directory.
                volume.parent.mkdir(exist_ok=True)
                run(f"cp -a {target} {volume}")
            run(f"mount --bind {volume} {target}")

    def needs(self, name: str) -> dict[str, str]:
        given = self.services[name].get("depends_on", [])
        known = [it for it in given if it in self.services]
        return {it: given[it].get("condition", "") if isinstance(given, dict) else "" for it in known}

    def up(self) -> None:
        """Returns when each service is healthy or has ended successfully."""
        for name in graphlib.TopologicalSorter({it: self.needs(it) for it in self.services}).static_order():
            for needed, condition in self.needs(name).items():
                if condition in ("service_healthy", "service_completed_successfully"):
                    self.settle(needed)
            service, container = self.services[name], self.containers[name]
            for inside, source in self.volumes(name):
                self.mount(container, inside, source)
            for port in service.get("ports", []):
                text = port if isinstance(port, str) else f"{port.get('published', 0)}:{port['target']}"
                outside, inside = f"0:{text}".split("/")[0].split(":")[-2:]
                if inside.isdigit() and int(inside) not in container.published:
                    container.publish(int(inside), int(outside or 0))
            container.start()
        for name in self.services:
            self.settle(name)

    def down(self) -> None:
        """Stops the containers. Another project from the same file gets their named volumes."""
        running = [(it, it.process) for it in self.containers.values() if it.process and it.is_running()]
        for container, _ in running:
            os.kill(container.pid, signal.SIGTERM)
        deadline = time.monotonic() + STOP_SECONDS
        for container, process in running:
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(deadline - time.monotonic())
            container.kill()

    def settle(self, name: str) -> None:
        container = self.containers[name]
        until(f"{name} is healthy or has ended", lambda: not container.is_running() or container.is_healthy(), SECONDS)
        expect(container.process and not container.process.poll(), f"{name} has failed: {container.log()}")

    def round_trip(self) -> None:
        """Produces and consumes in the first broker's container, at the listener that `x-client` or the file names."""
        container = until("a broker has started", lambda: next(
            (it for it in self.containers.values() if "Kafka Server started" in it.log() and not any(
                variable.endswith("PROCESS_ROLES=controller") for variable in it.config["Env"])), None), SECONDS)
        variables = "\n".join(container.config["Env"])
        advertised = re.search(r"ADVERTISED_LISTENERS=.*?://([\w.-]+:\d+)", variables, re.DOTALL)
        client = {"bootstrap.servers": advertised[1] if advertised else "localhost:9092"}
        client |= self.document.get("x-client", {})
        for inside, listener in container.published.items():
            outside = listener.getsockname()[1]
            if outside != inside and client["bootstrap.servers"] == f"localhost:{outside}":
                # This address leads to the broker only from the host.
                round_trip(client["bootstrap.servers"])
                return
        (container.root / "tmp/client").write_text("".join(f"{key}={it}\n" for key, it in client.items()))
        common = f"--bootstrap-server {client['bootstrap.servers']} --topic probe --command-config /tmp/client"
        script = (f"kafka-topics {common} --create && echo apples | kafka-console-producer {common} && "
                  f"kafka-console-consumer {common} --group probe --from-beginning --max-messages 1")
        done = container.execute("timeout", str(SECONDS), "sh", "-c", script)
        expect("apples\n" in done.stdout, f"no round trip: {done.stdout}")


def links(directory: str, names: list[str]) -> list[str]:
    return [name for name in names if Path(directory, name).is_symlink()]
