"""Reads the raised problems again and again, from each place that shows them."""

import contextlib
import dataclasses
import functools
import http.client
import json
import subprocess
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import Any

from problem_stage import CONSOLE, METRICS, Stage

from harness.hosts import Host
from harness.nodes import ROOT, free_port
from harness.waiting import Failure, expect

POLL_SECONDS, DOCTOR_SECONDS = 4, 10
#: The type and the identity of each problem.
Problems = set[tuple[str, str]]


@dataclasses.dataclass(frozen=True)
class Sample:
    began: float
    ended: float
    problems: Problems


@dataclasses.dataclass
class View:
    name: str
    host: Host | None
    read: Callable[[], Problems]
    pause: int = POLL_SECONDS
    samples: list[Sample] = dataclasses.field(default_factory=list)
    last_error: str = ""


def get(url: str) -> Any:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=20) as response:
        return json.load(response)


def of_labels(labels: dict[str, str]) -> tuple[str, str]:
    """An alert of a rule outside the list has no subject."""
    if "subject" not in labels:
        return labels["alertname"], labels.get("instance", "")
    return labels["type"], f"{labels['kind']}/{labels['subject']}"


def stable(title: str) -> str:
    """Removes what changes while a problem lasts."""
    return title.removesuffix(" (cannot be checked now)").partition(" was completed for ")[0]


class Views:
    def __init__(self, stage: Stage, stack: contextlib.ExitStack) -> None:
        self.stage, self.stopped = stage, threading.Event()
        self.prometheus, self.alertmanager = (f"127.0.0.1:{free_port()}" for _ in range(2))
        #: `ottla doctor` prints only titles.
        self.by_title: dict[str, tuple[str, str]] = {}
        self.exit_codes: dict[Host, int] = {}
        self.start_servers(stack)
        self.all = [View("Alertmanager", None, self.alerts)]
        for host in stage.cluster.hosts:
            for read in (self.console, self.mcp, self.metric, self.doctor):
                pause = DOCTOR_SECONDS if read == self.doctor else POLL_SECONDS
                self.all.append(View(f"{read.__name__} of {host.name}", host, functools.partial(read, host), pause))
        for view in self.all:
            thread = threading.Thread(target=self.poll, args=(view,), daemon=True)
            thread.start()
            stack.callback(thread.join)
        stack.callback(self.stopped.set)

    def start_servers(self, stack: contextlib.ExitStack) -> None:
        stage, root = self.stage, self.stage.root
        job = {
            "job_name": "ottla",
            "scheme": "https",
            "tls_config": {"ca_file": str(stage.authority)},
            "basic_auth": {"username": "admin", "password": stage.password},
            "static_configs": [{"targets": [f"{it.name}:{METRICS}" for it in stage.cluster.hosts]}],
        }
        prometheus = {
            "global": {"scrape_interval": "8s", "evaluation_interval": "2s"},
            "rule_files": [str(ROOT / "deploy/prometheus/rules.yml")],
            "alerting": {"alertmanagers": [{"static_configs": [{"targets": [self.alertmanager]}]}]},
            "scrape_configs": [job],
        }
        alertmanager = {"route": {"receiver": "nobody"}, "receivers": [{"name": "nobody"}]}
        alone = [f"--storage.path={root}/alertmanager", "--cluster.listen-address="]
        for program, config, address, options in (
            ("prometheus-alertmanager", alertmanager, self.alertmanager, alone),
            ("prometheus", prometheus, self.prometheus, [f"--storage.tsdb.path={root}/tsdb"]),
        ):
            (root / f"{program}.yml").write_text(json.dumps(config))
            command = [program, f"--config.file={root}/{program}.yml", f"--web.listen-address={address}", *options]
            with (root / f"{program}.log").open("w") as log:
                process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            stack.callback(process.kill)

    def watched(self) -> list[View]:
        return [it for it in self.all if it.host not in self.stage.down]

    def poll(self, view: View) -> None:
        while not self.stopped.wait(view.pause):
            began = time.monotonic()
            try:
                if view.host not in self.stage.down:
                    problems = view.read()
                    if view.host is None or self.stage.is_up_since(view.host, began):
                        view.samples.append(Sample(began, time.monotonic(), problems))
            except (Failure, OSError, ValueError, http.client.HTTPException) as error:
                view.last_error = repr(error)

    def of_overview(self, overview: dict[str, Any]) -> Problems:
        self.by_title |= {stable(it["title"]): of_labels(it) for it in overview["problems"] + overview["pending"]}
        return {of_labels(it) for it in overview["problems"]}

    def console(self, host: Host) -> Problems:
        return self.of_overview(self.stage.request(host, CONSOLE, "GET", "/api/overview"))

    def mcp(self, host: Host) -> Problems:
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "overview", "arguments": {}}}
        result = self.stage.request(host, CONSOLE, "POST", "/mcp", call)["result"]
        expect(not result.get("isError"), str(result))
        return self.of_overview(json.loads(result["content"][0]["text"]))

    def doctor(self, host: Host) -> Problems:
        cluster = self.stage.cluster
        done = cluster.client.attempt(f"ottla doctor --format json {cluster.options(host)}")
        self.exit_codes[host] = done.returncode
        titles = [stable(it["finding"]) for it in json.loads(done.stdout)]
        return {self.by_title[it] for it in titles if it in self.by_title}

    def metric(self, host: Host) -> Problems:
        query = urllib.parse.quote(f'{{__name__=~"ottla_problems?",instance="{host.name}:{METRICS}"}}')
        series = get(f"http://{self.prometheus}/api/v1/query?query={query}")["data"]["result"]
        expect(series, "the last scrape has no list")
        return {of_labels(it["metric"]) for it in series if "subject" in it["metric"]}

    def alerts(self) -> Problems:
        return {of_labels(it["labels"]) for it in get(f"http://{self.alertmanager}/api/v2/alerts")}
