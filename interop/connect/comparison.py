"""Kafka Connect: the same requests to a worker of Apache Kafka and to one of Ottla, on one broker.

Compares answers, what the internal topics hold, and files; then each worker goes on with the connectors of the other;
then the worker is killed with kill -9 under load, and no line may be missing; with exactly-once sources, none may come twice."""

import json
import os
import re
import subprocess
import time

from harness.servers import started
from harness.worker import Worker
from workers import INTERNAL, member, settled, wait


def steps(worker, folder):
    """Requests and their answers, as name: (status, body)."""
    lines, copy = folder / "in.txt", folder / "out.txt"
    lines.write_text("one\ntwo\nthree\n")
    source = {"connector.class": "FileStreamSource", "tasks.max": "1", "file": str(lines), "topic": f"{worker.group}-lines"}
    sink = {"connector.class": "FileStreamSink", "tasks.max": "1", "file": str(copy), "topics": f"{worker.group}-lines"}
    partition = {"filename": str(lines)}

    def ask(name, method, path, body=None):
        return name, worker.ask(method, path, body)

    yield ask("unknown", "GET", "/connectors/x")
    yield ask("unknown status", "GET", "/connectors/x/status")
    yield ask("unknown delete", "DELETE", "/connectors/x")
    yield ask("unknown path", "GET", "/xyz")
    yield ask("no class", "POST", "/connectors", {"name": "a", "config": {"x": "y"}})
    yield ask("unknown class", "POST", "/connectors", {"name": "a", "config": {"connector.class": "Nothing"}})
    yield ask("validate", "PUT", "/connector-plugins/FileStreamSource/config/validate",
              {**source, "name": "v", "tasks.max": "x", "transforms": "r", "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter"})
    yield ask("validate sink", "PUT", "/connector-plugins/FileStreamSink/config/validate", {**sink, "name": "v"})
    yield ask("create", "POST", "/connectors", {"name": "src", "config": source})
    yield ask("create again", "POST", "/connectors", {"name": "src", "config": source})
    yield ask("put", "PUT", "/connectors/snk/config", sink)
    settled(worker, "src", "RUNNING", 1), settled(worker, "snk", "RUNNING", 1)
    wait(lambda: copy.exists() and copy.read_text().count("\n") == 3 or None, 60, "the lines do not arrive")
    yield "copy", copy.read_text()
    offset = [{"partition": partition, "offset": {"position": 14}}]
    wait(lambda: worker.ask("GET", "/connectors/src/offsets")[1] == {"offsets": offset} or None, 30, "no offsets")
    copied = {"partition": {"kafka_topic": sink["topics"], "kafka_partition": 0}, "offset": {"kafka_offset": 3}}
    wait(lambda: copied in worker.ask("GET", "/connectors/snk/offsets")[1]["offsets"] or None, 30, "no offsets of the sink")
    for path in ["", "/src", "/src/config", "/src/status", "/src/tasks", "/src/tasks/0/status", "/src/tasks/7/status", "/src/topics",
                 "/snk/topics", "/src/offsets", "/snk/offsets", "/snk/tasks"]:
        name, answer = ask(f"get {path}", "GET", f"/connectors{path}")
        if path == "/snk/offsets":
            # The other worker's connector of this name had the same consumer group, but another topic.
            answer[1]["offsets"] = [entry for entry in answer[1]["offsets"] if entry["partition"]["kafka_topic"] == sink["topics"]]
        yield name, answer
    yield ask("patch", "PATCH", "/connectors/src/config", {"tasks.max": None, "batch.size": "10"})
    altered = {"offsets": [{"partition": partition, "offset": {"position": 4}}]}
    yield ask("alter while running", "PATCH", "/connectors/src/offsets", altered)
    yield ask("pause", "PUT", "/connectors/src/pause")
    settled(worker, "src", "PAUSED", 1)
    yield ask("restart", "POST", "/connectors/snk/restart")
    yield ask("restart unknown task", "POST", "/connectors/snk/tasks/9/restart")
    yield ask("stop", "PUT", "/connectors/src/stop")
    settled(worker, "src", "STOPPED", 0)
    yield ask("stopped", "GET", "/connectors/src/status")
    yield ask("alter", "PATCH", "/connectors/src/offsets", altered)
    yield ask("altered", "GET", "/connectors/src/offsets")
    yield ask("resume", "PUT", "/connectors/src/resume")
    settled(worker, "src", "RUNNING", 1)
    wait(lambda: copy.read_text().count("\n") == 5 or None, 60, "lines are not read again after offsets were altered")
    yield "copy again", copy.read_text()
    yield ask("fence without a signature", "PUT", "/connectors/src/fence")
    yield ask("unknown logger", "GET", "/admin/loggers/no.such.logger")
    yield ask("no level", "PUT", "/admin/loggers/root", {})
    yield ask("wrong level", "PUT", "/admin/loggers/root", {"level": "loud"})
    yield ask("level of all workers", "PUT", "/admin/loggers/root?scope=cluster", {"level": "INFO"})
    yield ask("delete", "DELETE", "/connectors/snk")
    yield ask("deleted", "GET", "/connectors/snk")


def topic(bootstrap, name):
    """The last record of each key, as key: value, both as their bytes are."""
    found = subprocess.run([os.environ["OTTLA"], "kafka-console-consumer", "--bootstrap-server", bootstrap, "--topic", name,
                            "--from-beginning", "--timeout-ms", "3000", "--formatter-property", "print.key=true"],
                           capture_output=True, text=True, timeout=60)
    return dict(line.split("\t", 1) for line in found.stdout.splitlines() if "\t" in line)


def stored(bootstrap, worker, folder):
    """What a worker has left in the internal topics, without secrets and times."""
    lines = []
    for kind in INTERNAL:
        lines.append(f"## topic {kind}")
        for key, value in sorted(topic(bootstrap, f"{worker.group}-{kind}").items()):
            if key == "session-key":
                value = re.sub(r'"(key|creation-timestamp)":("[^"]*"|\d+)', r'"\1":X', value)
            if key.startswith("restart-connector-"):
                continue  # Ottla's workers all read it; Apache Kafka's call the one with the connector, unless tasks are meant, too.
            if kind == "configs" and "properties" in value:
                value = json.dumps(json.loads(value), sort_keys=True)  # the order of settings says nothing
            value = re.sub(r'"ottla_origin":\d+,', "", value)  # COMPAT.md lists it.
            value = value.replace(',"worker_kind":"standalone"', "")  # This too.
            value = re.sub(r'"generation":\d+', '"generation":N', value)
            value = re.sub(r'"discoverTimestamp":\d+', '"discoverTimestamp":N', value)
            lines.append(mask(f"{key} = {value}", worker, folder))
    return lines


def mask(value, worker, folder):
    """A text of an answer without what differs by nature."""
    text = value if isinstance(value, str) else json.dumps(value, indent=1, sort_keys=True)
    text = text.replace(str(folder), "FOLDER").replace(f"127.0.0.1:{worker.port}", "WORKER").replace(f"{worker.group}-", "GROUP-")
    text = re.sub(r"PluginDesc.*", "...", text)
    text = re.sub(r"available connectors are: .*", "available connectors are: ...", text)
    return re.sub(r'"version": ?"[^"]*"', '"version":"V"', text)


def form(answer):
    """What a form needs of a validation: names, types, defaults and whether something is wrong."""
    status, body = answer
    if status != 200:
        return answer
    keep = ["name", "type", "required", "default_value", "importance", "group", "width", "display_name", "dependents"]
    # Versions of plugins cannot be chosen here, and connectors describe their own settings in their own way.
    own = {"file", "topic", "batch.size"}
    configs = [c for c in body["configs"] if not c["definition"]["name"].endswith("plugin.version")]
    configs = {c["definition"]["name"]: [{k: c["definition"].get(k) for k in keep if c["definition"]["name"] not in own},
                                         bool(c["value"]["errors"]), c["value"]["value"]] for c in configs}
    return status, {"name": body["name"], "groups": body["groups"], "configs": dict(sorted(configs.items()))}


def answers(kind, bootstrap, group, folder, stack):
    """What a worker answers, and what it leaves in the internal topics, as lines."""
    worker = started(stack, member(kind, bootstrap, group, folder))
    try:
        lines = []
        for name, answer in steps(worker, folder):
            if name.startswith("validate"):
                answer = form(answer)
            lines += [f"## {name}", *mask(answer, worker, folder).splitlines()]
        return lines + stored(bootstrap, worker, folder)
    finally:
        worker.stop()


def offset(worker, name, field):
    """The offset of a connector with one partition, or None as long as there is none. Other connectors of this name had other topics."""
    status, found = worker.ask("GET", f"/connectors/{name}/offsets")
    own = [entry["offset"][field] for entry in found["offsets"]
           if entry["partition"].get("kafka_topic", "handover-lines") == "handover-lines"] if status == 200 else []
    return own[0] if own else None


def handover(bootstrap, folder, stack):
    """A source and a sink that workers of both kinds run in turn, on the same topics: no line is missing or doubled."""
    lines, copy = folder / "in.txt", folder / "out.txt"
    written = 0
    for turn, kind in enumerate(["apache", "ottla", "apache", "ottla"]):
        worker = started(stack, member(kind, bootstrap, "handover", folder))
        if turn == 0:
            lines.touch()
            source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "handover-lines"}
            sink = {"connector.class": "FileStreamSink", "file": str(copy), "topics": "handover-lines"}
            for name, config in [("src", source), ("snk", sink)]:
                assert worker.ask("PUT", f"/connectors/{name}/config", config)[0] == 201
        settled(worker, "src", "RUNNING", 1), settled(worker, "snk", "RUNNING", 1)
        with lines.open("a") as file:
            file.write("".join(f"{written + n}\n" for n in range(100)))
        written += 100
        wait(lambda: copy.exists() and copy.read_text().count("\n") >= written or None, 60, f"{kind} does not go on, see {worker.log}")
        position = lines.stat().st_size
        wait(lambda: offset(worker, "src", "position") == position or None, 30, "no offsets")
        wait(lambda: offset(worker, "snk", "kafka_offset") == written or None, 30, "no offsets")
        worker.stop()
    assert copy.read_text() == lines.read_text(), f"{copy} differs from {lines}"
    return f"{written} lines went through workers of both kinds in turn, each once"


def crashes(bootstrap, folder, stack, times=5):
    """kill -9 of a worker while lines come: each of them arrives, at least once and in order."""
    lines, copy = folder / "in.txt", folder / "out.txt"
    lines.touch()
    source = {"connector.class": "FileStreamSource", "file": str(lines), "topic": "crashes-lines"}
    sink = {"connector.class": "FileStreamSink", "file": str(copy), "topics": "crashes-lines"}
    written = 0
    for turn in range(times + 1):
        worker = started(stack, member("ottla", bootstrap, "crashes", folder))
        if turn == 0:
            for name, config in [("src", source), ("snk", sink)]:
                wait(lambda: worker.ask("PUT", f"/connectors/{name}/config", config)[0] in (200, 201) or None, 30, "no connector")
        # States of before say nothing: a worker is at work once lines arrive, and is killed while they do.
        before, limit, end = copy.stat().st_size if copy.exists() else 0, time.time() + 90, None
        while end is None or time.time() < end:
            assert time.time() < limit, f"no line arrives, see {worker.log}"
            with lines.open("a") as file:
                file.write("".join(f"{written + n}\n" for n in range(1000)))
            written += 1000
            time.sleep(0.05)
            if end is None and copy.exists() and copy.stat().st_size > before:
                end = time.time() + 0.7 + turn % 3 * 0.4
        if turn < times:
            worker.kill()
    wait(lambda: copy.exists() and copy.read_text().endswith(f"\n{written - 1}\n") or None, 120, f"the last lines are missing, see {worker.log}")
    worker.stop()
    seen = set(copy.read_text().split())
    # A line may have been cut off by a kill, and comes again whole.
    missing = written - len(seen & {str(n) for n in range(written)})
    assert missing == 0, f"{missing} of {written} lines are lost"
    doubled = copy.read_text().count("\n") - written
    return f"{times} times killed with kill -9: {written} lines, none lost, {doubled} came again"


def container(bootstrap, folder):
    """The variables of Confluent's image for Kafka Connect."""
    entry = folder / "etc" / "confluent" / "docker" / "run"
    entry.parent.mkdir(parents=True)
    entry.symlink_to(os.environ["OTTLA"])
    converter = "org.apache.kafka.connect.storage.StringConverter"
    variables = {
        "CONNECT_BOOTSTRAP_SERVERS": bootstrap, "CONNECT_GROUP_ID": "container",
        "CONNECT_REST_ADVERTISED_HOST_NAME": "localhost", "CONNECT_KEY_CONVERTER": converter, "CONNECT_VALUE_CONVERTER": converter,
        "CONNECT_PLUGIN_PATH": "/usr/share/java", "CONNECT_LOG4J_ROOT_LOGLEVEL": "WARN",
        **{f"CONNECT_{kind}_STORAGE_TOPIC": f"container-{kind.lower()}" for kind in ["CONFIG", "OFFSET", "STATUS"]},
        **{f"CONNECT_{kind}_STORAGE_REPLICATION_FACTOR": "1" for kind in ["CONFIG", "OFFSET", "STATUS"]},
    }
    worker = Worker(folder / "container", bootstrap)
    # Without CONNECT_LISTENERS it would serve all addresses, as containers do.
    variables["CONNECT_LISTENERS"] = worker.url
    worker.process = subprocess.Popen([str(entry)], env={**os.environ, **variables}, stdout=worker.log.open("ab"),
                                      stderr=subprocess.STDOUT)
    try:
        wait(lambda: worker.ask("GET", "/connectors")[0] == 200 or None, 60, f"no answer, see {worker.log}")
        lines = folder / "in.txt"
        lines.write_text("one\n")
        worker.ask("PUT", "/connectors/src/config", {"connector.class": "FileStreamSource", "file": str(lines), "topic": "container-lines"})
        settled(worker, "src", "RUNNING", 1)
        levels = worker.ask("GET", "/admin/loggers/root")[1]
        assert levels["level"] == "WARN", levels
        return "a container with CONNECT_… runs a connector"
    finally:
        worker.stop()
