"""However a node is started, another host gets data only from the ports that its configuration opens in so many words.

No container engine, systemd or Kubernetes takes part: a host runs the image's entry point, the unit's command, and the
files that the operator writes.
"""

import contextlib
import json
import re
import shlex
import shutil
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest
import yaml
from stranger import RECORD, TOPIC, Stranger, listening_ports

from harness import install
from harness.certificates import Authority
from harness.formation import remove
from harness.hosts import Host
from harness.nodes import ROOT
from harness.servers import output

pytestmark = [pytest.mark.namespaces, pytest.mark.requires("ip", "openssl")]

PROJECTS = ROOT / "interop/container/projects"
OPERATOR = (ROOT / "crates/kubernetes/operator-core/transcripts/kafka-access.txt").read_text()
KAFKA = {9092, 9093}
SERVICES = {8080, 8081, 8082, 8083, 8088, 8181}
VOTERS = "node.id=1\nlog.dirs=data\ncontroller.quorum.voters=1@kafka1:9093\n"
OPEN_FILE = f"{VOTERS}listeners=PLAINTEXT://:9092\n"
PLAIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="secret"'
#: A file of Apache Kafka with a login for clients, whose other listeners are on loopback.
SASL_FILE = f"""node.id=1
process.roles=broker,controller
log.dirs=data
controller.quorum.voters=1@localhost:9093
controller.listener.names=CONTROLLER
listeners=INTERNAL://localhost:9092,CONTROLLER://localhost:9093,CLIENTS://:9094
listener.security.protocol.map=INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:SASL_PLAINTEXT
inter.broker.listener.name=INTERNAL
sasl.enabled.mechanisms=PLAIN
listener.name.clients.plain.sasl.jaas.config={PLAIN} user_admin="secret";
rest.proxy.listeners=http://:8082
amqp.listeners=amqp://:5672
"""


@dataclass
class Site:
    """The host of the node, and how its administrator logs in."""

    host: Host
    other: Host
    options: str = ""
    user: str = "admin"

    def write(self, name: str, text: str) -> None:
        (self.host.home / name).write_text(self.host.localize(text))

    def log_in_with(self, settings: dict[str, str]) -> None:
        self.write("admin.properties", "".join(f"{name}={value}\n" for name, value in settings.items()))
        self.options = f"--server {settings['bootstrap.servers']} --config admin.properties"

    def open_ports(self) -> set[int]:
        host = self.host
        host.shell(f"ottla topic create {TOPIC} --partitions 1 {self.options}")
        host.shell(f"ottla record write {TOPIC} {RECORD} {self.options}")
        certificate = Authority(host.home / "foreign").sign(self.user)
        assert host.process
        ports = listening_ports(host.process.pid)
        assert ports
        return {port for port in ports if Stranger(host.address, port, self.user, certificate).gets_data()}


@pytest.fixture
def site(network: None, directory: Path) -> Iterator[Site]:
    with contextlib.ExitStack() as stack:
        hosts = [Host(directory, number) for number in (1, 2)]
        for host in hosts:
            stack.callback(remove, host)
            stack.callback(host.kill)
        yield Site(*hosts)


def command(line: str, site: Site, file: str = "") -> None:
    site.write("server.properties", file)
    site.host.start(line).wait_ready()


def dev(site: Site) -> None:
    site.host.start("ottla dev --port 9092 --ignore-stdin").wait_for_output(r'(?m)^\{"')


def join_secure(site: Site) -> None:
    site.other.start("ottla start --listen 0.0.0.0").wait_ready()
    shutil.copy(site.other.home / ".local/share/ottla/node.properties", site.host.home)
    command("ottla start --join node.properties", site)


def join_insecure(site: Site) -> None:
    site.other.start("ottla start --listen 0.0.0.0 --insecure").wait_ready()
    site.host.start("ottla start --join kafka2:9092").wait_for_refusal("--insecure")
    command("ottla start --join kafka2:9092 --insecure", site)
    # A member remembers the choice with its addresses.
    site.host.stop()
    command("ottla start", site)


def package(options: str, site: Site) -> None:
    site.write("etc/ottla/server.properties", (ROOT / "deploy/systemd/server.properties").read_text())
    (line,) = re.findall(r"(?m)^ExecStart=/usr/bin/(.*)", (ROOT / "deploy/systemd/ottla.service").read_text())
    site.host.start(line.replace("$OTTLA_START_OPTIONS", options)).wait_ready()
    data = site.host.home / "var/lib/ottla"
    assert data.stat().st_mode & 0o777 == 0o700
    if (data / "client.properties").exists():
        site.options = f"--config {data}/client.properties"


def image(vendor: str, project: str, site: Site, **more: str) -> None:
    """Runs an image's entry point with the variables of a Compose project."""
    compose = yaml.safe_load((PROJECTS / f"{project}.yaml").read_text()) if project else {}
    variables = compose.get("services", {}).get("kafka", {}).get("environment", {}) | more
    words = shlex.join(f"{name}={value}" for name, value in variables.items())
    entry = site.host.home / f"image/etc/{vendor}/docker/run"
    entry.parent.mkdir(parents=True)
    entry.symlink_to(str(shutil.which("ottla")))
    site.host.set_names(dict.fromkeys(("kafka", "kafka1"), site.host.address))
    site.host.start(f"env {words.replace('/etc/kafka', str(PROJECTS))} {entry}").wait_ready()
    if login := compose.get("x-client"):
        site.user = "ann"
        site.log_in_with({"bootstrap.servers": "kafka:9092", **login})


def operator(name: str, site: Site) -> None:
    """Starts the pod of a Kafka in the operator's transcript, with certificates in place of its Secret."""
    (shown,) = re.findall(rf"> show ConfigMap {name}-\S+ \S+\n((?:\| .*\n)+)", OPERATOR)
    pod, secrets = f"{name}-{name}-0.{name}-kafka-brokers.ns.svc", site.host.home / "secrets"
    authority = Authority(secrets)
    authority.sign(f"{name}-kafka", pod).rename(secrets / "keystore.pem")
    shutil.copy(authority.certificate, secrets / "ca.crt")
    shutil.copy(Authority(secrets, "clients").certificate, secrets / "clients-ca.crt")
    file = re.sub(r"(?m)^\| ", "", shown).replace("O=io.strimzi", "O=Ottla")
    site.host.set_names(dict.fromkeys((pod, "kafka1"), site.host.address))
    command("ottla start server.properties", site, re.sub("/etc/kafka|/var/lib/kafka", str(site.host.home), file))
    stores = {"ssl.keystore.location": f"{secrets}/keystore.pem", "ssl.truststore.location": f"{secrets}/ca.crt"}
    stores |= {"ssl.keystore.type": "PEM", "ssl.truststore.type": "PEM"}
    site.log_in_with({"bootstrap.servers": f"{pod}:9091", "security.protocol": "SSL", **stores})


def chart(site: Site) -> None:
    services = dict.fromkeys(("amqp", "console", "iceberg", "restProxy", "schemaRegistry", "sql"), True)
    values = json.dumps({"cluster": {"plan": "standard", "name": "chart", "services": services}})
    helm = install.conda("kubernetes-helm") / "bin/helm"
    rendered = output(helm, "template", "ottla", ROOT / "deploy/helm/ottla", "--values", "-", stdin=values)
    objects = {it["kind"]: it for it in yaml.safe_load_all(rendered) if it}
    (put,) = re.findall(r"> put Kafka chart (.*(?:\n .*)*)", OPERATOR)
    assert objects["Kafka"]["spec"] == json.loads(put)["spec"]
    operator("chart", site)
    site.user = objects["KafkaUser"]["metadata"]["name"]
    login = site.options.replace("--server", "--bootstrap-server").replace("--config", "--command-config")
    password = "--add-config 'SCRAM-SHA-512=[password=secret]'"
    site.host.shell(f"ottla kafka-configs {login} --alter --user {site.user} {password}")


ALL_SERVICES = "metrics,schemas,rest,console,connect,sql,amqp,iceberg"
#: How to start a node, and the ports that this opens to everybody.
STARTS: dict[str, tuple[Callable[[Site], None], set[int]]] = {
    "no-flags": (partial(command, "ottla start"), set()),
    "dev": (dev, set()),
    "listen": (partial(command, "ottla start --listen 0.0.0.0:9092"), set()),
    "listen-expose": (partial(command, "ottla start --listen kafka1 --override services.expose=true"), set()),
    "listen-insecure": (partial(command, "ottla start --listen 0.0.0.0:9092 --insecure"), KAFKA),
    "secure": (partial(command, "ottla start --secure"), set()),
    "join-secure": (join_secure, set()),
    "join-insecure": (join_insecure, KAFKA),
    "file-plaintext": (partial(command, "ottla start server.properties", file=OPEN_FILE), KAFKA),
    "file-sasl": (partial(command, "ottla kafka-server-start server.properties", file=SASL_FILE), set()),
    "package": (partial(package, ""), set()),
    "package-listen": (partial(package, "--listen 0.0.0.0"), set()),
    "image-no-variables": (partial(image, "kafka", ""), KAFKA | SERVICES),
    "image-apache": (partial(image, "kafka", "apache-jaas"), set()),
    "image-apache-services": (partial(image, "kafka", "apache-jaas", KAFKA_SERVICES_ENABLED=ALL_SERVICES), set()),
    "image-confluent": (partial(image, "confluent", "apache-jaas"), set()),
    "image-bitnami": (partial(image, "kafka", "bitnami-plain"), set()),
    "image-bitnami-plaintext-controller": (partial(image, "kafka", "bitnami-scram"), {9093}),
    "image-wurstmeister": (partial(image, "kafka", "wurstmeister-topics"), {9092} | SERVICES),
    "operator-mtls": (partial(operator, "mtls"), set()),
    "operator-no-authentication": (partial(operator, "open"), {9092}),
    "chart": (chart, set()),
}


@pytest.mark.parametrize("name", STARTS)
def test_only_what_was_asked_for_is_open(site: Site, name: str) -> None:
    start, expected = STARTS[name]
    start(site)
    assert site.open_ports() == expected


def test_a_start_that_would_open_a_node_by_accident_stops(site: Site) -> None:
    host = site.host
    site.write("voters.properties", VOTERS)
    host.start("ottla start voters.properties").wait_for_refusal("listeners is not set")
    command("ottla start", site)
    host.stop()
    host.start("ottla start --listen 0.0.0.0:9092").wait_for_refusal("--secure.*--insecure")
    command("ottla start --listen 0.0.0.0:9092 --insecure", site)
    assert site.open_ports() == KAFKA
