"""The console in a browser, as people use it: against Ottla, and against Apache Kafka with `ottla console`.

console.py [ottla|apache|demo ...] [--keep] [--only=TEXT]

Chromium comes from the system (package chromium-headless-shell), what drives it from npm. Each screen is checked for accessibility, and a
picture of it lies in target/interop/console/shots. An assistant asks the same, with the official library of its protocol."""

import datetime
import http.server
import json
import os
import shutil
import subprocess
import sys
import threading
import time
import urllib.request

import console_chat
from harness import nodes
from harness.nodes import CACHE, HERE

FOLDER = CACHE / "console"
ASSISTANT = "mcp==2.4.1"
YESTERDAY = datetime.datetime.now().replace(hour=14, minute=0, second=7, microsecond=0) - datetime.timedelta(days=1)


def prepare():
    """Installs what drives the browser, and returns the browser."""
    found = (shutil.which(name) for name in ["chromium-headless-shell", "chromium", "google-chrome"])
    browser = os.environ.get("CHROMIUM") or next(filter(None, found), None)
    if not browser:
        sys.exit("console: this machine has no Chromium; `apt install chromium-headless-shell` brings it")
    package = (HERE / "console" / "package.json").read_text()
    stamp = FOLDER / "package.json"
    if not stamp.exists() or stamp.read_text() != package or not (FOLDER / "node_modules/.package-lock.json").exists():
        FOLDER.mkdir(parents=True, exist_ok=True)
        stamp.write_text(package)
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=FOLDER, check=True)
    return browser


def assistant():
    """Installs what assistants speak with, beside other work. Returns Python, and what to wait for."""
    python = FOLDER / "assistant" / "bin" / "python"
    if python.exists() and subprocess.run([python, "-c", "import mcp"], capture_output=True).returncode == 0:
        return python, None
    subprocess.run([sys.executable, "-m", "venv", python.parent.parent], check=True)
    return python, subprocess.Popen([python, "-m", "pip", "install", "-q", "--disable-pip-version-check", ASSISTANT])


class Receiver(http.server.BaseHTTPRequestHandler):
    """Takes alerts in place of Slack."""

    taken = []

    def do_POST(self):
        self.taken.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"ok")

    def log_message(self, *words):
        pass


def call(console, method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{console}/api/{path}", data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=30) as answer:
        text = answer.read()
    return json.loads(text) if text else None


def wait_for(console):
    for _ in range(200):
        try:
            return call(console, "GET", "overview")
        except OSError:
            time.sleep(0.1)
    raise TimeoutError(f"{console} does not answer")


def tool(node, name, *words, **more):
    command = [nodes.Ottla.binary(), name, "--bootstrap-server", node.bootstrap, *words]
    return subprocess.run(command, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, **more)


def fill(node, console, has_schemas):
    """Topics, records and groups as a small shop has them, and some that want to break the page."""
    for name, partitions in [("orders", 6), ("payments", 3), ("clicks", 12), ("visits", 1), ("odd", 1), ("empty", 1), ("drafts", 1)]:
        call(console, "POST", "topics", {"name": name, "partitions": partitions, "replicas": 1})
    orders = [f'{i % 40}:{{"id":{9007199254740993 + i},"item":"{["apple", "pear", "plum"][i % 3]}","amount":{i % 7 + 1}}}' for i in range(600)]
    tool(node, "kafka-console-producer", "--topic", "orders", "--property", "parse.key=true", "--property", "key.separator=:",
         input="\n".join(orders).encode())
    tool(node, "kafka-console-producer", "--topic", "clicks", input="\n".join(f"/shop/{i}" for i in range(5000)).encode())
    tool(node, "kafka-console-consumer", "--topic", "orders", "--group", "shipping", "--from-beginning", "--max-messages", "600")
    tool(node, "kafka-console-consumer", "--topic", "clicks", "--group", "statistics", "--from-beginning", "--max-messages", "1500")
    for minutes, item in [(-90, "early"), (0, "at two"), (45, "later")]:
        at = YESTERDAY + datetime.timedelta(minutes=minutes)
        call(console, "POST", "topics/visits/records", {"value": {"text": item}, "time_ms": int(at.timestamp() * 1000)})
    odd = "topics/odd/records"
    call(console, "POST", odd, {"key": {"text": "<img src=x onerror=alert(1)>"}, "value": {"text": "<script>document.title='broken'</script>"},
                                "headers": [["<b>name</b>", "<i>value</i>"]]})
    call(console, "POST", odd, {"key": {"base64": "AAAAKg=="}, "value": {"base64": "/wABAgME//79"}})
    call(console, "POST", odd, {"key": {"text": "gone"}})
    call(console, "POST", odd, {"key": {"text": "long"}, "value": {"text": "long " * 180_000}})
    if has_schemas:
        fields = [{"name": "id", "type": "long"}, {"name": "amount", "type": "int"}]
        for more in [[], [{"name": "note", "type": "string", "default": ""}]]:
            schema = json.dumps({"type": "record", "name": "Payment", "fields": fields + more})
            known = call(console, "POST", "registry/subjects/payments-value/versions", {"schema": schema})
        value = {"schema": {"id": known["id"], "json": '{"id":1,"amount":3,"note":"first"}'}}
        call(console, "POST", "topics/payments/records", {"key": {"text": "1"}, "value": value})


def fill_queues(node: nodes.Ottla, console: str) -> None:
    """A queue with a backlog, one with dead letters, and one whose push target is down."""
    url = f"http://127.0.0.1:{nodes.free_port()}/orders"

    def ottla(*words: str) -> None:
        subprocess.run([nodes.Ottla.binary(), *words, "--server", node.bootstrap], check=True, capture_output=True)

    ottla("config", "set", "broker", "all", f"push.allowed.urls={url}")
    for name, options, values in [("thumbnails", [], ["cat.png", "dog.png", "owl.png"]), ("webhooks", ["--push", url], ["order shipped"]),
                                  ("emails", ["--ttl", "1ms"], ["<b>welcome</b>", "invoice"])]:
        ottla("queue", "create", name, *options)
        ottla("record", "write", name, *values)
    for _ in range(300):
        if call(console, "GET", "queues/emails")["dead_letters"] == 2:
            return ottla("queue", "update", "emails", "--ttl", "off")
        time.sleep(0.1)
    raise TimeoutError("the records of the queue emails do not expire")


def traffic(node):
    """Somebody who writes and somebody who reads, until they are ended."""
    base = [nodes.Ottla.binary()]
    write = ["kafka-producer-perf-test", "--topic", "orders", "--num-records", "1000000", "--record-size", "100", "--throughput", "50",
             "--producer-props", f"bootstrap.servers={node.bootstrap}", "client.id=shop"]
    read = ["kafka-console-consumer", "--bootstrap-server", node.bootstrap, "--topic", "orders", "--group", "billing"]
    hold = ["kafka-producer-perf-test", "--topic", "drafts", "--num-records", "1000000", "--record-size", "10", "--throughput", "1",
            "--transactional-id", "editor", "--transaction-duration-ms", "800000",
            "--producer-props", f"bootstrap.servers={node.bootstrap}", "transaction.timeout.ms=900000"]
    return [subprocess.Popen(base + words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for words in (write, read, hold)]


def has_connect(kind):
    """Whether a node of this kind serves Kafka Connect by itself."""
    command = [nodes.Ottla.binary(), "connector", "--help"]
    found = kind == "ottla" and subprocess.run(command, capture_output=True).returncode == 0
    if not found:
        print("left out: connectors, since no Kafka Connect runs here", flush=True)
    return "yes" if found else "no"


def with_logins(node):
    """Lets the node ask for passwords at a second port, and forbid what no rule allows. Returns its address."""
    address = f"127.0.0.1:{nodes.free_port()}"
    node.settings |= {
        "listeners": f"PLAINTEXT://{node.bootstrap},CONTROLLER://127.0.0.1:{node.controller_port},SASL_PLAINTEXT://{address}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512", "super.users": "User:ANONYMOUS",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    return address


def ann_reads(node, address):
    """Whether the user whom the tasks have made may see the topics that they have allowed, and only those."""
    login = node.folder / "ann.properties"
    login.write_text('security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config='
                     'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="read it, Ann";\n')
    command = [nodes.Ottla.binary(), "kafka-topics", "--bootstrap-server", address, "--command-config", login, "--list"]
    listed = subprocess.run(command, capture_output=True, text=True, timeout=120)
    if listed.stdout.split() != ["orders"]:
        print(f"FAILED  ann should see the topic orders, but: {listed.stdout}{listed.stderr}")
    return listed.stdout.split() == ["orders"]


def ann_chats(node: nodes.Ottla, address: str, model: dict[str, str]) -> None:
    """The assistant of a standalone console has only the permissions of that console's user."""
    login = node.folder / "ann.properties"
    login.write_text(login.read_text() + "".join(f"{name}={value}\n" for name, value in model.items()))
    url = f"http://127.0.0.1:{nodes.free_port()}"
    command = [nodes.Ottla.binary(), "console", "--bootstrap-server", address, "--command-config", login, "--listeners", url,
               "--schema-registry", "http://127.0.0.1:1", "--connect", "http://127.0.0.1:1"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as console:
        try:
            wait_for(url)
            console_chat.check_permissions(url)
        finally:
            console.terminate()


def run(kind, browser):
    """Runs the tasks against one kind of broker."""
    console, connect = (f"http://127.0.0.1:{nodes.free_port()}" for _ in range(2))
    settings = {"console.listeners": console, "schema.registry.listeners": "http://127.0.0.1:0", "rest.proxy.listeners": "http://127.0.0.1:0",
                "ksql.listeners": "http://127.0.0.1:0",
                "metrics.listeners": "http://127.0.0.1:0", "connect.listeners": connect, "console.cluster.name": "staging"} if kind == "ottla" else {}
    model = console_chat.start_model()
    if kind == "ottla":
        settings |= model | {"connect.services": "shop", "connect.services.shop.url": f"postgres://app:hunter2@127.0.0.1:{nodes.free_port()}/shop"}
        settings |= {"share.coordinator.state.topic.num.partitions": 1, "share.coordinator.state.topic.replication.factor": 1,
                     "share.coordinator.state.topic.min.isr": 1}
        settings |= {"remote.log.storage.url": (FOLDER / kind / "tier").as_uri(), "remote.log.manager.task.interval.ms": 500,
                     "remote.log.metadata.topic.num.partitions": 1, "backup.url": (FOLDER / kind / "backups").as_uri()}
    node = (nodes.Ottla if kind == "ottla" else nodes.Apache)(nodes.fresh(FOLDER / kind), settings)
    logins = with_logins(node) if kind == "ottla" else None
    node.start().wait_ready()
    others = []
    try:
        if kind == "apache":
            command = [nodes.Ottla.binary(), "console", "--bootstrap-server", node.bootstrap, "--listeners", console,
                       "--schema-registry", "http://127.0.0.1:1", "--connect", "http://127.0.0.1:1"]
            others.append(subprocess.Popen(command, stdout=subprocess.DEVNULL))
        wait_for(console)
        fill(node, console, kind == "ottla")
        if kind == "ottla":
            fill_queues(node, console)
        others += traffic(node)
        shots = nodes.fresh(FOLDER / "shots" / kind)
        shots.mkdir(parents=True)
        shutil.copytree(HERE / "console", nodes.fresh(FOLDER / "scripts"))
        if "--keep" in sys.argv:
            print(f"{console} shows {node.bootstrap}; Enter ends it", flush=True)
            sys.stdin.readline()
            return True
        only = [word.removeprefix("--only=") for word in sys.argv if word.startswith("--only=")]
        receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
        threading.Thread(target=receiver.serve_forever, daemon=True).start()
        python, installing = assistant()
        lines = node.folder / "lines.txt"
        lines.write_text("the first line\nthe second line\n")
        command = ["node", FOLDER / "scripts" / "tasks.mjs", console, kind, shots, *only]
        variables = {**os.environ, "CHROMIUM": browser, "HAS_CONNECT": has_connect(kind), "YESTERDAY": YESTERDAY.date().isoformat(),
                     "LINES": str(lines), "RECEIVER": f"http://127.0.0.1:{receiver.server_port}/services/x"}
        is_good = subprocess.run(command, env=variables).returncode == 0
        receiver.shutdown()
        if only:
            return is_good
        if not any("This is a test" in message.get("text", "") for message in Receiver.taken):
            print(f"FAILED  the test of an alert did not arrive: {Receiver.taken}")
            is_good = False
        if installing and installing.wait():
            sys.exit(f"console: {ASSISTANT} cannot be installed")
        words = [python, HERE / "console" / "assistant.py", nodes.Ottla.binary(), node.bootstrap, console]
        is_good = subprocess.run(words).returncode == 0 and is_good
        if kind == "ottla":
            is_good = ann_reads(node, logins) and is_good
            console_chat.check(console)
            ann_chats(node, logins, model)
        return is_good
    finally:
        for other in others:
            other.terminate()
            other.wait(30)
        node.stop()


def demo_problems(console: str) -> list[str]:
    """What `ottla demo` does not show yet."""
    nodes_by_label = {node["label"]: node for node in call(console, "GET", "flow")["nodes"]}
    expected = {"checkout": "good", "orders": "good", "billing": "good", "case-review": "good", "web-server-log": "good",
                "log-archive": "good", "recommendations": "warn", "nightly-report": "warn", "crm-export": "bad"}
    problems = [f"{label} is not {state}" for label, state in expected.items() if nodes_by_label.get(label, {}).get("state") != state]
    for connector in ["web-server-log", "log-archive"]:
        chart = call(console, "GET", f"metrics?connector={connector}")
        if not any(chart["series"].get("records", [])) or chart["estimated"]:
            problems.append(f"{connector} has no measured throughput")
    for topic, text in [("orders", "placed_at"), ("payments", "amount"), ("customers", "loyalty")]:
        with urllib.request.urlopen(f"{console}/api/topics/{topic}/records?from=earliest&limit=1", timeout=30) as answer:
            if text not in answer.read().decode():
                problems.append(f"{topic} is not decoded with its schema")
    return problems


def run_demo() -> bool:
    """Checks that `ottla demo` becomes lively, and leaves nothing behind."""
    temporary = nodes.fresh(FOLDER / "demo")
    temporary.mkdir(parents=True)
    command = [nodes.Ottla.binary(), "demo", "--random-ports"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env={**os.environ, "TMPDIR": str(temporary)}) as demo:
        try:
            console = next(line.split()[-1] for line in demo.stdout or [] if line.startswith("The demo is running"))
            deadline = time.monotonic() + 90
            while (problems := demo_problems(console)) and time.monotonic() < deadline:
                time.sleep(1)
        finally:
            demo.terminate()
    if demo.returncode != 0 or any(temporary.iterdir()):
        problems.append(f"it exited with {demo.returncode} and left {list(temporary.iterdir())}")
    print(f"FAILED  demo: {'; '.join(problems)}" if problems else "ok      demo", flush=True)
    return not problems


def main():
    browser = prepare()
    kinds = [word for word in sys.argv[1:] if not word.startswith("-")] or ["ottla", "apache", "demo"]
    failed = [kind for kind in kinds if not (run_demo() if kind == "demo" else run(kind, browser))]
    if failed:
        sys.exit(f"console: {', '.join(failed)} failed")


if __name__ == "__main__":
    main()
