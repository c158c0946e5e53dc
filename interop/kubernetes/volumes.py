"""A pod's volumes, with the owners, modes and atomic updates that a kubelet gives them."""

import base64
import os
import re
import shutil
import time
from collections.abc import Callable
from pathlib import Path

from kube_api import Api, Informer, Object

Files = dict[str, tuple[bytes, int]]


class Waiting(Exception):
    """Why a container cannot start yet, as a kubelet names it."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class Sources:
    """The ConfigMaps and Secrets of all namespaces."""

    def __init__(self, api: Api, changed: Callable[[Object, bool], None]) -> None:
        self.caches = {kind: Informer(api, f"/api/v1/{kind}s", changed).start() for kind in ("configmap", "secret")}

    def data(self, pod: Object, kind: str, reference: Object) -> dict[str, bytes]:
        name = reference.get("name") or reference["secretName"]
        found = self.caches[kind].items.get((pod["metadata"]["namespace"], name))
        if not found:
            if reference.get("optional"):
                return {}
            raise Waiting("CreateContainerConfigError", f'{kind} "{name}" not found')
        encoded, text = (found.get("data"), {}) if kind == "secret" else (found.get("binaryData"), found.get("data"))
        return {key: base64.b64decode(value) for key, value in (encoded or {}).items()} | {
            key: value.encode() for key, value in (text or {}).items()
        }


def field(pod: Object, path: str) -> str:
    """Evaluates a `fieldRef` of the downward API."""
    if keyed := re.fullmatch(r"metadata\.(labels|annotations)\['(.*)'\]", path):
        return str(pod["metadata"].get(keyed[1], {}).get(keyed[2], ""))
    section, name = path.split(".")
    value = pod[section].get(name, "")
    return "\n".join(f'{key}="{text}"' for key, text in sorted(value.items())) if isinstance(value, dict) else value


class Volumes:
    def __init__(self, api: Api, sources: Sources, directory: Path) -> None:
        self.api, self.sources, self.directory = api, sources, directory
        self.paths: dict[str, Path] = {}
        self.written: dict[str, Files] = {}
        self.tokens: dict[str, bytes] = {}

    def sync(self, pod: Object) -> None:
        """Creates the volumes, or updates their files."""
        group = pod["spec"].get("securityContext", {}).get("fsGroup")
        for volume in pod["spec"].get("volumes", []):
            name, path = volume["name"], self.directory / volume["name"]
            (kind,) = set(volume) - {"name"}
            if kind in ("persistentVolumeClaim", "emptyDir"):
                if name not in self.paths:
                    self.paths[name] = self.writable(pod, volume, group)
                continue
            files: Files = {}
            for source in volume[kind]["sources"] if kind == "projected" else [{kind: volume[kind]}]:
                files |= self.project(pod, source, volume[kind].get("defaultMode", 0o644))
            if self.written.get(name) != files:
                write_atomically(path, files, group)
                self.written[name], self.paths[name] = files, path

    def writable(self, pod: Object, volume: Object, group: int | None) -> Path:
        if "emptyDir" in volume:
            path = self.directory / volume["name"]
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(0o777)
        else:
            name = volume["persistentVolumeClaim"]["claimName"]
            claim = self.api.get(f"/api/v1/namespaces/{pod['metadata']['namespace']}/persistentvolumeclaims/{name}")
            if not claim.get("spec", {}).get("volumeName"):
                raise Waiting("ContainerCreating", f'the claim "{name}" is not bound')
            bound = self.api.get(f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")
            path = Path(bound["spec"]["local"]["path"])
            # A new ext4 volume has this directory, which a program has to tolerate.
            (path / "lost+found").mkdir(mode=0o700, exist_ok=True)
        if group is not None:
            for entry in (path, *path.rglob("*")):
                if not entry.is_symlink():
                    os.chown(entry, -1, group)
                    entry.chmod(entry.stat().st_mode | (0o2770 if entry.is_dir() else 0o660))
        return path

    def project(self, pod: Object, source: Object, mode: int) -> Files:
        ((kind, spec),) = source.items()
        if kind == "serviceAccountToken":
            return {spec["path"]: (self.token(pod, spec), mode)}
        if kind == "downwardAPI":
            return {item["path"]: (field(pod, item["fieldRef"]["fieldPath"]).encode(), mode) for item in spec["items"]}
        if kind not in ("configMap", "secret"):
            raise Waiting("ContainerCreating", f"the test bed has no volumes of type {kind}")
        try:
            data = self.sources.data(pod, kind.lower(), spec)
        except Waiting as missing:
            raise Waiting("ContainerCreating", str(missing)) from None
        items = spec.get("items") or [{"key": key, "path": key} for key in data]
        if not spec.get("optional") and (absent := [item["key"] for item in items if item["key"] not in data]):
            raise Waiting("ContainerCreating", f"a volume references the non-existent {kind} key {absent[0]}")
        return {item["path"]: (data[item["key"]], item.get("mode", mode)) for item in items if item["key"] in data}

    def token(self, pod: Object, spec: Object) -> bytes:
        if spec["path"] not in self.tokens:
            metadata = pod["metadata"]
            bound = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
            request = {"spec": {"boundObjectRef": bound, "expirationSeconds": spec.get("expirationSeconds")}}
            account = f"/api/v1/namespaces/{metadata['namespace']}/serviceaccounts/{pod['spec']['serviceAccountName']}"
            issued = self.api.call("POST", f"{account}/token", request)
            if not issued:
                raise Waiting("ContainerCreating", "the ServiceAccount does not exist")
            self.tokens[spec["path"]] = issued["status"]["token"].encode()
        return self.tokens[spec["path"]]


def write_atomically(directory: Path, files: Files, group: int | None) -> None:
    """Writes a new hidden directory and points `..data` at it. The visible names are links through `..data`."""
    fresh, data = directory / f"..{time.time_ns()}", directory / "..data"
    fresh.mkdir(parents=True)
    for name, (content, mode) in files.items():
        (fresh / name).parent.mkdir(parents=True, exist_ok=True)
        (fresh / name).write_bytes(content)
        (fresh / name).chmod(mode if group is None else mode | 0o440)
        os.chown(fresh / name, 0, group or 0)
    previous = data.resolve() if data.exists() else None
    (directory / "..data_tmp").symlink_to(fresh.name)
    (directory / "..data_tmp").replace(data)
    wanted = {name.split("/")[0] for name in files}
    present = {entry.name for entry in directory.iterdir() if not entry.name.startswith("..")}
    for name in wanted - present:
        (directory / name).symlink_to(f"..data/{name}")
    for name in present - wanted:
        (directory / name).unlink()
    if previous:
        shutil.rmtree(previous)
