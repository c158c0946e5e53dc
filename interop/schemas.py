"""Clients of Confluent's Schema Registry against Ottla's: their serialisers for Python, Node and Java.

schemas.py [manuals|python|node|java|connect|decoding|rest|openapi|logins ...]

`manuals` asks what Confluent's manuals ask. `connect` has connectors write for Confluent's serialisers, and read what these write. `decoding` has every reader and writer of records beside these serializers. `rest` is a client of the REST proxy. `openapi` tests both HTTP interfaces by their own descriptions; `logins` has users of the brokers at both.

The program of each language ends with an error if anything is not as Confluent's registry has it."""

import shutil
import subprocess
import sys

import manuals
from harness import nodes
from harness.nodes import CACHE, HERE

FOLDER = CACHE / "schemas"
#: Flink brings Confluent's client for Java along, which is not on Maven Central by itself.
JARS = ["org.apache.flink:flink-sql-avro-confluent-registry:1.20.0", "com.google.guava:guava:33.4.0-jre",
        "com.google.guava:failureaccess:1.0.2", "org.slf4j:slf4j-api:2.0.16", "org.slf4j:slf4j-nop:2.0.16"]


def prepared(name, wanted, prepare):
    """A folder with what a program needs, made anew when that changes."""
    folder = FOLDER / name
    stamp = folder / ".prepared"
    if not stamp.exists() or stamp.read_text() != wanted:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        prepare(folder)
        stamp.write_text(wanted)
    return folder


def python(bootstrap, registry):
    requirements = HERE / "python" / "schemas.txt"

    def prepare(folder):
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
        subprocess.run([folder / "bin" / "pip", "install", "-q", "-r", requirements], check=True)
    folder = prepared("python", requirements.read_text(), prepare)
    return [folder / "bin" / "python", HERE / "python" / "schemas.py", bootstrap, registry]


#: Users of a broker whose listener wants a login, which the registry and the REST proxy then want, too.
LOGINS = {
    "listeners": "CLIENTS://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
    "listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "inter.broker.listener.name": "CLIENTS", "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.clients.plain.sasl.jaas.config":
        'org.apache.kafka.common.security.plain.PlainLoginModule required username=node password="of node" '
        'user_node="of node" user_alice="of alice" user_bob="of bob";',
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:node",
}


def logins(*_):
    """A node of its own, whose users log in."""
    registry, rest = (f"http://127.0.0.1:{nodes.free_port()}" for _ in range(2))
    ottla = nodes.Ottla(nodes.fresh(FOLDER / "logins"), {"schema.registry.listeners": registry, "rest.proxy.listeners": rest})
    ottla.settings |= {name: value.replace("{controller_port}", str(ottla.controller_port)) for name, value in LOGINS.items()}
    program = python("", "")[0]
    ottla.start()
    try:
        ottla.wait_ready()
        arguments = [program, HERE / "python" / "http_logins.py", ottla.bootstrap, registry, rest]
        return subprocess.run([str(part) for part in arguments], timeout=300).returncode
    finally:
        ottla.stop()


def openapi(_, registry, rest):
    """Sends what the descriptions of both interfaces allow, and what they do not; nothing may fail inside."""
    folder = prepared("openapi", SCHEMATHESIS, lambda folder: (
        subprocess.run([sys.executable, "-m", "venv", folder], check=True),
        subprocess.run([folder / "bin" / "pip", "install", "-q", SCHEMATHESIS], check=True)))
    failed = 0
    for url in (registry, rest):
        command = [folder / "bin" / "schemathesis", "run", f"{url}/openapi.json", "--url", url, "--max-examples", "20",
                   "--checks", "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
                   "--suppress-health-check", "all", "--seed", "1"]
        failed += subprocess.run([str(part) for part in command], cwd=folder, timeout=600).returncode != 0
    return failed


def rest(_, __, url):
    """A client of the REST proxy. Its package asks for a newer Python than it needs."""
    folder = prepared("rest", REST_CLIENT, lambda folder: (
        subprocess.run([sys.executable, "-m", "venv", folder], check=True),
        subprocess.run([folder / "bin" / "pip", "install", "-q", "httpx==0.28.1"], check=True),
        subprocess.run([folder / "bin" / "pip", "install", "-q", "--no-deps", "--ignore-requires-python", REST_CLIENT],
                       check=True)))
    return subprocess.run([folder / "bin" / "python", HERE / "python" / "rest.py", url], timeout=300).returncode


REST_CLIENT = "kafka-mcp==2.4.4"
SCHEMATHESIS = "schemathesis==4.32.5"


#: Where the node's connectors are made.
CONNECT = f"http://127.0.0.1:{nodes.free_port()}"


def connect(bootstrap, registry, _):
    program = python(bootstrap, registry)[0]
    arguments = [program, HERE / "python" / "converters.py", bootstrap, registry, CONNECT, FOLDER / "run"]
    return subprocess.run([str(part) for part in arguments], timeout=600).returncode


#: Where the node's console is.
CONSOLE = f"http://127.0.0.1:{nodes.free_port()}"


def decoding(bootstrap: str, registry: str, proxy: str) -> int:
    program = python(bootstrap, registry)[0]
    arguments = [program, HERE / "python" / "decoding.py", bootstrap, registry, proxy, CONSOLE, CONNECT, nodes.Ottla.binary(),
                 FOLDER / "run"]
    return subprocess.run([str(part) for part in arguments], timeout=600).returncode


def node(bootstrap, registry):
    package = (HERE / "node" / "schemas.json").read_text()

    def prepare(folder):
        (folder / "package.json").write_text(package)
        subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=folder, check=True)
    folder = prepared("node", package, prepare)
    shutil.copy(HERE / "node" / "schemas.mjs", folder)
    return ["node", folder / "schemas.mjs", bootstrap, registry]


def java(_, registry):
    source = HERE / "java" / "Schemas.java"

    def prepare(folder):
        for jar in JARS:
            subprocess.run(["mvn", "-q", "-B", "dependency:copy", f"-Dartifact={jar}", f"-DoutputDirectory={folder}"],
                           check=True, stdout=sys.stderr)
        subprocess.run(["javac", "-nowarn", "-cp", f"{folder}/*", "-d", folder, source], check=True)
    folder = prepared("java", source.read_text() + "".join(JARS), prepare)
    return ["java", "-cp", f"{folder}:{folder}/*", "Schemas", registry]


def main(names):
    registry, proxy = (f"http://127.0.0.1:{nodes.free_port()}" for _ in range(2))
    settings = {"schema.registry.listeners": registry, "rest.proxy.listeners": proxy, "connect.listeners": CONNECT,
                "console.listeners": CONSOLE}
    ottla = nodes.Ottla(nodes.fresh(FOLDER / "run"), settings)
    clients = {"python": python, "node": node, "java": java}
    others = {"manuals": lambda _, *both: manuals.run(*both), "connect": connect, "decoding": decoding, "rest": rest, "openapi": openapi, "logins": logins}
    # The manuals begin with a registry that is empty.
    names = names or [*dict.fromkeys(["manuals", *clients, *others])]
    commands = {name: clients[name](ottla.bootstrap, registry) for name in names if name in clients}
    failed = []
    ottla.start()
    try:
        ottla.wait_ready()
        for name in names:
            if name in clients:
                code = subprocess.run([str(part) for part in commands[name]], timeout=300).returncode
            else:
                code = others[name](ottla.bootstrap, registry, proxy)
            failed += [name] if code else []
    finally:
        ottla.stop()
    print(f"schemas: {len(names) - len(failed)} of {len(names)} passed", *failed)
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main(sys.argv[1:])
