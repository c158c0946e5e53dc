"""A pod's life cycle as a kubelet drives it: init containers, probes, restarts, status and graceful deletion."""

import http.client
import shutil
import signal
import socket
import subprocess
import threading
import time
import traceback
from dataclasses import dataclass, field
from pathlib import Path

from control_plane import NODES, STATE
from kube_api import AWAY, STRATEGIC, Api, ApiError, Object, core_path, now, spawn
from sandbox import Process, Sandbox
from volumes import Sources, Volumes, Waiting

#: A kubelet refreshes mounted ConfigMaps and Secrets when the pod changes, and otherwise only every 60 to 90 s.
VOLUME_DELAY_SECONDS = 10


@dataclass
class Container:
    spec: Object
    is_init: bool
    state: Object = field(default_factory=lambda: {"waiting": {"reason": "ContainerCreating"}})
    last_state: Object = field(default_factory=dict)
    process: Process | None = None
    runs: int = 0
    is_started: bool = False
    is_ready: bool = False

    def status(self) -> Object:
        return {
            "name": self.spec["name"],
            "image": self.spec["image"],
            "imageID": "",
            "ready": self.is_ready,
            "started": self.is_started,
            "restartCount": max(self.runs - 1, 0),
            "state": self.state,
            "lastState": self.last_state,
        }

    def exit_code(self) -> int | None:
        code: int | None = self.state.get("terminated", {}).get("exitCode")
        return code


class PodWorker:
    def __init__(self, api: Api, sources: Sources, pod: Object) -> None:
        self.api, self.sources, self.pod = api, sources, pod
        self.key = (pod["metadata"]["namespace"], pod["metadata"]["name"])
        self.directory = STATE / "pods" / pod["metadata"]["uid"]
        self.volumes = Volumes(api, sources, self.directory / "volumes")
        self.containers = [Container(spec, True) for spec in pod["spec"].get("initContainers", [])]
        self.containers += [Container(spec, False) for spec in pod["spec"]["containers"]]
        self.lock = threading.RLock()
        self.stopping, self.source_arrived = threading.Event(), threading.Event()
        self.kill_at = float("inf")
        self.refresh_timer: threading.Timer | None = None
        self.started_at = now()
        self.transitions: dict[str, tuple[bool, str]] = {}
        self.reported: Object = {}
        self.sandbox = Sandbox(pod, self.directory)
        self.update(pod, False)
        spawn(self.run)

    def update(self, pod: Object, is_deleted: bool) -> None:
        previous, self.pod = self.pod["metadata"], pod
        if is_deleted or "deletionTimestamp" in pod["metadata"]:
            # A kubelet grants two seconds even to a pod that was deleted by force.
            grace = 2 if is_deleted else max(pod["metadata"]["deletionGracePeriodSeconds"], 2)
            self.kill_at = min(self.kill_at, time.monotonic() + grace)
            self.stopping.set()
            self.source_arrived.set()
        elif any(previous.get(key) != pod["metadata"].get(key) for key in ("labels", "annotations")):
            spawn(self.refresh_volumes)

    def source_changed(self) -> None:
        self.source_arrived.set()
        if self.refresh_timer is None:
            self.refresh_timer = threading.Timer(VOLUME_DELAY_SECONDS, self.refresh_volumes)
            self.refresh_timer.start()

    def refresh_volumes(self) -> None:
        self.refresh_timer = None
        with self.lock:
            try:
                if not self.stopping.is_set():
                    self.volumes.sync(self.pod)
            except Waiting as problem:
                self.event("FailedMount", str(problem))

    def run(self) -> None:
        try:
            has_ended = self.pod["status"].get("phase") in ("Succeeded", "Failed")
            if not has_ended and all(self.keep_running(it) for it in self.containers if it.is_init):
                for thread in [spawn(self.keep_running, it) for it in self.containers if not it.is_init]:
                    thread.join()
        except Exception:
            traceback.print_exc()
        self.stopping.wait()
        self.sandbox.remove()
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.pod["metadata"]["uid"]}}
        self.api.call("DELETE", core_path("pods", self.pod), options)
        with self.lock:
            shutil.rmtree(self.directory, ignore_errors=True)

    def keep_running(self, container: Container) -> bool:
        """Runs a container under the pod's restart policy, and tells whether it succeeded in the end."""
        policy, backoff = self.pod["spec"]["restartPolicy"], 0
        while not self.stopping.is_set():
            started = time.monotonic()
            if not self.run_once(container):
                continue
            succeeded = container.exit_code() == 0
            if self.stopping.is_set() or policy == "Never" or succeeded and (container.is_init or policy != "Always"):
                container.is_ready = container.is_init and succeeded
                self.report()
                return succeeded
            backoff = 0 if time.monotonic() - started > 600 else backoff
            container.last_state, container.state = container.state, {"waiting": {"reason": "CrashLoopBackOff"}}
            self.report()
            self.stopping.wait(backoff or 1)
            backoff = min(backoff * 2 or 10, 300)
        return False

    def run_once(self, container: Container) -> bool:
        """Starts a container and waits for its exit. Returns false, after a pause, if it cannot start."""
        self.source_arrived.clear()
        try:
            with self.lock:
                self.volumes.sync(self.pod)
            pod = self.pod | {"status": self.addresses()}
            process = Process(pod, container.spec, self.sandbox, self.sources, self.volumes.paths)
        except Waiting as problem:
            state = {"waiting": {"reason": problem.reason, "message": str(problem)}}
            if container.state != state:
                container.state = state
                self.event("Failed", str(problem))
                self.report()
            self.source_arrived.wait(2)
            return False
        container.runs += 1
        process.start(self.log(container, container.runs))
        started_at, exited = now(), threading.Event()
        container.process, container.state = process, {"running": {"startedAt": started_at}}
        spawn(self.supervise, container, process, exited)
        code = process.popen.wait()
        exited.set()
        process.remove()
        with self.lock:
            container.process, container.is_ready, container.is_started = None, False, False
            ended = {"exitCode": code if code >= 0 else 128 - code, "reason": "Error" if code else "Completed"}
            message = process.message_file.read_bytes()[-4096:]
            if code and not message and container.spec["terminationMessagePolicy"] == "FallbackToLogsOnError":
                message = self.log(container, container.runs).read_bytes()[-2048:]
            if message:
                ended["message"] = message.decode(errors="replace")
            container.state = {"terminated": ended | {"startedAt": started_at, "finishedAt": now()}}
        return True

    def log(self, container: Container, run: int) -> Path:
        name = "_".join((*self.key, self.pod["metadata"]["uid"][:8], container.spec["name"], str(run)))
        return STATE / "logs/pods" / f"{name}.log"

    def supervise(self, container: Container, process: Process, exited: threading.Event) -> None:
        """Probes a running container, and stops it if the pod is deleted or a probe demands it."""
        probes = {kind: container.spec.get(f"{kind}Probe", {}) for kind in ("startup", "readiness", "liveness")}
        due = {kind: time.monotonic() + probe.get("initialDelaySeconds", 0) for kind, probe in probes.items() if probe}
        failures = dict.fromkeys(due, 0)
        is_ready, kill_at = "readiness" not in due, float("inf")
        while not exited.is_set() and not self.stopping.is_set() and kill_at == float("inf"):
            for kind in ["startup"] if "startup" in due else list(due):
                if due[kind] > time.monotonic():
                    continue
                due[kind] = time.monotonic() + probes[kind]["periodSeconds"]
                failures[kind] = 0 if self.probe(container, process, probes[kind]) else failures[kind] + 1
                has_failed = failures[kind] >= probes[kind]["failureThreshold"]
                if kind == "readiness":
                    is_ready = not failures[kind] or is_ready and not has_failed
                elif has_failed:
                    self.event("Unhealthy", f"{kind} probe failed: the container will be restarted")
                    kill_at = time.monotonic() + self.pod["spec"]["terminationGracePeriodSeconds"]
                elif kind == "startup" and not failures[kind]:
                    del due[kind]
            with self.lock:
                if container.process is process:
                    container.is_started = "startup" not in due
                    container.is_ready = container.is_started and is_ready and not container.is_init
                    self.report()
            next_probe = due.get("startup", min(due.values(), default=time.monotonic() + 60))
            self.stopping.wait(max(next_probe - time.monotonic(), 0))
        if exited.is_set():
            return
        hook = container.spec.get("lifecycle", {}).get("preStop", {})
        if "exec" in hook:
            self.probe(container, process, hook | {"timeoutSeconds": min(kill_at, self.kill_at) - time.monotonic()})
        exited.wait(hook.get("sleep", {}).get("seconds", 0))
        process.signal(signal.SIGTERM)
        while not exited.wait(0.2):
            if time.monotonic() > min(kill_at, self.kill_at):
                process.signal(signal.SIGKILL)

    def probe(self, container: Container, process: Process, probe: Object) -> bool:
        seconds = probe["timeoutSeconds"]
        if "exec" in probe:
            with process.execute(probe["exec"]["command"]) as command:
                try:
                    command.communicate(timeout=seconds)
                except subprocess.TimeoutExpired:
                    command.kill()
            return command.returncode == 0
        target = probe.get("httpGet") or probe["tcpSocket"]
        named = {port.get("name"): port["containerPort"] for port in container.spec.get("ports", [])}
        port = named.get(target["port"], target["port"])
        try:
            if "tcpSocket" in probe:
                socket.create_connection((self.sandbox.address, port), seconds).close()
                return True
            connection = http.client.HTTPConnection(self.sandbox.address, port, timeout=seconds)
            connection.request("GET", target["path"], headers={"Connection": "close"})
            with connection.getresponse() as response:
                return 200 <= response.status < 400
        except AWAY:
            return False

    def addresses(self) -> Object:
        address = self.sandbox.address
        return {"hostIP": NODES[self.pod["spec"]["nodeName"]], "podIP": address}

    def phase(self) -> str:
        codes = [it.exit_code() for it in self.containers if not it.is_init]
        if any(it.is_init and it.exit_code() for it in self.containers):
            return "Failed"
        if None not in codes:
            return "Failed" if any(codes) else "Succeeded"
        return "Running" if all(it.runs for it in self.containers) else "Pending"

    def report(self) -> None:
        with self.lock:
            is_ready = all(it.is_ready for it in self.containers)
            is_initialized = all(it.is_ready for it in self.containers if it.is_init)
            conditions = []
            for kind, holds in (("Initialized", is_initialized), ("ContainersReady", is_ready), ("Ready", is_ready)):
                if self.transitions.get(kind, (None,))[0] != holds:
                    self.transitions[kind] = (holds, now())
                conditions.append({"type": kind, "status": str(holds), "lastTransitionTime": self.transitions[kind][1]})
            status = self.addresses() | {
                "podIPs": [{"ip": self.sandbox.address}, {"$patch": "replace"}],
                "phase": self.phase(),
                "startTime": self.started_at,
                "conditions": conditions,
                "initContainerStatuses": [it.status() for it in self.containers if it.is_init],
                "containerStatuses": [it.status() for it in self.containers if not it.is_init],
            }
            if status != self.reported:
                self.reported = status
                # The UID keeps a late report from reaching a new pod of the same name.
                patch = {"metadata": {"uid": self.pod["metadata"]["uid"]}, "status": status}
                try:
                    self.api.patch(core_path("pods", self.pod) + "/status", patch, STRATEGIC)
                except ApiError as error:
                    print(f"{now()} status of {self.key}: {error}", flush=True)

    def event(self, reason: str, message: str) -> None:
        namespace, name = self.key
        subject = {"kind": "Pod", "namespace": namespace, "name": name, "uid": self.pod["metadata"]["uid"]}
        try:
            self.api.call(
                "POST",
                f"/api/v1/namespaces/{namespace}/events",
                {
                    "metadata": {"generateName": f"{name}."},
                    "involvedObject": subject,
                    "type": "Warning",
                    "reason": reason,
                    "message": message,
                    "lastTimestamp": now(),
                    "source": {"component": "kubelet"},
                },
            )
        except ApiError as error:
            print(f"{now()} event of {self.key}: {error}", flush=True)
