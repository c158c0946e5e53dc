"""Clients of five languages log in by every mechanism, rightly and wrongly, to Apache Kafka and to Ottla.

logins.py [--only CLIENT] [--ottla]

Both brokers have to answer alike: what works there works here, and what fails is told in the same words.

--only CLIENT   confluent, kafka_python, kafkajs, java or go
--ottla         only shows what happens with Ottla
"""

import argparse
import base64
import difflib
import hashlib
import http.server
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import threading
import time

from harness import nodes
import run
from harness.certificates import Authority, openssl
from harness.nodes import CACHE, HERE, Apache, Ottla

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
OAUTH = "org.apache.kafka.common.security.oauthbearer."
FOLDER = CACHE / "run" / "logins"


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).rstrip(b"=").decode()


class Provider:
    """An identity provider with one RSA key, whose set of keys lies in a file, and can be had over HTTPS."""

    def __init__(self, folder, authority):
        self.key, self.keys = folder / "provider.key", folder / "keys.json"
        openssl("genrsa", "-out", self.key, 2048)
        modulus = subprocess.run(["openssl", "rsa", "-in", self.key, "-noout", "-modulus"], capture_output=True, text=True).stdout
        number = bytes.fromhex(modulus.strip().split("=")[1])
        self.keys.write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "alg": "RS256", "n": encode(number), "e": "AQAB"}]}))
        answer = self.keys.read_bytes()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(authority.sign("provider"))
        server.socket = context.wrap_socket(server.socket, server_side=True)
        self.url = f"https://127.0.0.1:{server.server_port}/keys"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def token(self, **claims):
        now = int(time.time())
        claims = {"sub": "ada", "aud": "kafka", "iss": "provider", "iat": now, "exp": now + 900, **claims}
        signed = f"{encode({'alg': 'RS256', 'kid': '1'})}.{encode({name: value for name, value in claims.items() if value})}"
        done = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self.key], input=signed.encode(), capture_output=True, check=True)
        return f"{signed}.{encode(done.stdout)}"


def settings(node, authority, pem, provider):
    """One listener for each way in; ports stand in `node.ports`."""
    names = {"TLS": "SSL", "MUTUAL": "SSL", "LOGIN": "SASL_SSL", "PLAINLOGIN": "SASL_PLAINTEXT", "TOKENS": "SASL_PLAINTEXT"}
    node.ports = {name: nodes.free_port() for name in names}
    listeners = [f"{name}://127.0.0.1:{port}" for name, port in node.ports.items()]
    protocols = [f"{name}:{protocol}" for name, protocol in names.items()]
    node.ports["OPEN"] = node.port
    lines = {
        "listeners": ",".join([f"PLAINTEXT://127.0.0.1:{node.port}", f"CONTROLLER://127.0.0.1:{node.controller_port}", *listeners]),
        "listener.security.protocol.map": ",".join(["PLAINTEXT:PLAINTEXT", "CONTROLLER:PLAINTEXT", *protocols]),
        "ssl.keystore.type": "PEM", "ssl.keystore.location": pem, "ssl.truststore.type": "PEM",
        "ssl.truststore.location": authority.certificate, "listener.name.mutual.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "sasl.oauthbearer.jwks.endpoint.url": f"file://{provider.keys}", "sasl.oauthbearer.expected.audience": "kafka",
        "sasl.oauthbearer.expected.issuer": "provider",
    }
    lines["listener.name.tokens.oauthbearer.sasl.oauthbearer.jwks.endpoint.url"] = provider.url
    for name in ("login", "plainlogin", "tokens"):
        # Java logs a broker in, too, where the line has options.
        trust = f'unsecuredLoginStringClaim_sub="node" ssl.truststore.type="PEM" ssl.truststore.location="{authority.certificate}"'
        lines |= {
            f"listener.name.{name}.plain.sasl.jaas.config": f'{PLAIN} user_ada="of ada";',
            f"listener.name.{name}.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            f"listener.name.{name}.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
            f"listener.name.{name}.oauthbearer.sasl.jaas.config": f"{OAUTH}OAuthBearerLoginModule required {trust};",
            f"listener.name.{name}.oauthbearer.sasl.server.callback.handler.class": f"{OAUTH}OAuthBearerValidatorCallbackHandler",
        }
    return lines


def cases(node, authority, others, provider):
    ca, found = str(authority.certificate), []

    def add(name, port, protocol, **more):
        one = {"name": name, "bootstrap": f"127.0.0.1:{node.ports[port]}", "protocol": protocol, "topic": "t", **more}
        if token := one.get("token"):
            file = FOLDER / f"token-{hashlib.sha256(token.encode()).hexdigest()[:16]}"
            file.write_text(token)
            one["token_file"] = str(file)
        found.append(one)

    pems = {name: str(other.sign(name, days=days)) for name, other, days in
            (("known", authority, 30), ("expired", authority, 0), ("foreign", others, 30))}
    time.sleep(1.5)  # until the certificate has expired
    add("tls", "TLS", "SSL", ca=ca)
    add("tls of a stranger", "TLS", "SSL", ca=str(others.certificate))
    add("certificate", "MUTUAL", "SSL", ca=ca, pem=pems["known"])
    add("certificate missing", "MUTUAL", "SSL", ca=ca)
    add("certificate expired", "MUTUAL", "SSL", ca=ca, pem=pems["expired"])
    add("certificate foreign", "MUTUAL", "SSL", ca=ca, pem=pems["foreign"])
    for mechanism in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"):
        add(mechanism, "LOGIN", "SASL_SSL", ca=ca, mechanism=mechanism, user="ada", password="of ada")
        add(f"{mechanism} wrong password", "PLAINLOGIN", "SASL_PLAINTEXT", mechanism=mechanism, user="ada", password="of bob")
        add(f"{mechanism} unknown user", "PLAINLOGIN", "SASL_PLAINTEXT", mechanism=mechanism, user="bob", password="of bob")
    for name, claims in {"": {}, " expired": {"exp": 1_600_000_000, "iat": 1_500_000_000}, " for others": {"aud": "others"},
                         " of another issuer": {"iss": "others"}, " for nobody": {"sub": None}}.items():
        add(f"OAUTHBEARER{name}", "PLAINLOGIN", "SASL_PLAINTEXT", mechanism="OAUTHBEARER", token=provider.token(**claims))
    add("OAUTHBEARER by keys over HTTPS", "TOKENS", "SASL_PLAINTEXT", mechanism="OAUTHBEARER", token=provider.token())
    add("OAUTHBEARER by keys over HTTPS for others", "TOKENS", "SASL_PLAINTEXT", mechanism="OAUTHBEARER", token=provider.token(aud="others"))
    add("plaintext to TLS", "TLS", "PLAINTEXT")
    add("TLS to plaintext", "OPEN", "SSL", ca=ca)
    add("no login", "PLAINLOGIN", "PLAINTEXT")
    return found


def prepare_go():
    folder = CACHE / "go"
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(HERE / "go" / "logins.go", folder)
    if not (folder / "go.mod").exists():
        subprocess.run(["go", "mod", "init", "logins"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
        subprocess.run(["go", "get", "github.com/twmb/franz-go/pkg/kgo"], cwd=folder, check=True, stderr=subprocess.DEVNULL)
    subprocess.run(["go", "build", "-o", "logins", "."], cwd=folder, check=True)
    return [folder / "logins"]


def prepare_node():
    run.prepare_node()
    shutil.copy(HERE / "node" / "logins.mjs", CACHE / "node")
    return ["node", CACHE / "node" / "logins.mjs"]


def of_python(client):
    run.prepare_python()
    return [run.PYTHON, HERE / "python" / "logins.py", client]


CLIENTS = {
    "confluent": lambda: of_python("confluent"), "kafka_python": lambda: of_python("kafka_python"),
    "kafkajs": prepare_node, "java": lambda: nodes.java_program("Logins"), "go": prepare_go,
}


def masked(line):
    """Ports, ids and times differ from run to run. Ottla's alerts of TLS say more than those of Java."""
    if line.startswith(("certificate missing", "certificate expired", "certificate foreign", "tls of")):
        return line if line.endswith(": ok") else line.split(":")[0] + ": refused"
    return re.sub(r"\b\d{3,}\b", "#", re.sub(r"[0-9a-f]{8}-[0-9a-f-]{27}", "#", line))


def play(kind, clients, authority, others, provider):
    node = kind(nodes.fresh(FOLDER / kind.__name__))
    node.settings = settings(node, authority, authority.sign("node"), provider)
    node.folder.mkdir(parents=True, exist_ok=True)
    seen = {}
    java_options = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file://{provider.keys},{provider.url}"
    os.environ["JAVA_TOOL_OPTIONS"] = java_options
    try:
        node.start().wait_ready(120)
        make = [Ottla.binary(), "kafka-topics", "--bootstrap-server", node.bootstrap, "--create", "--topic", "t"]
        subprocess.run(make, check=True, stdout=subprocess.DEVNULL)
        for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
            user = [Ottla.binary(), "kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--entity-type", "users",
                    "--entity-name", "ada", "--add-config", f"{mechanism}=[password=of ada]"]
            subprocess.run(user, check=True, stdout=subprocess.DEVNULL)
        all_cases = cases(node, authority, others, provider)
        file = node.folder / "cases.json"
        file.write_text(json.dumps(all_cases))
        tokens = ",".join(f"file://{one['token_file']}" for one in all_cases if "token" in one)
        os.environ["JAVA_TOOL_OPTIONS"] = f"{java_options},{tokens}"
        for name, command in clients.items():
            done = subprocess.run([str(word) for word in (*command, file)], stdout=subprocess.PIPE, text=True, timeout=400,
                                  stderr=(node.folder / f"{name}.err").open("w"))
            seen[name] = [masked(line) for line in done.stdout.splitlines() if line]
            print(f"  {node.name}: {name} tried {len(seen[name])} ways", file=sys.stderr)
    finally:
        node.stop()
        os.environ.pop("JAVA_TOOL_OPTIONS", None)
    return seen


def main():
    arguments = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments.add_argument("--only", choices=CLIENTS)
    arguments.add_argument("--ottla", action="store_true")
    options = arguments.parse_args()
    nodes.fresh(FOLDER).mkdir(parents=True)
    clients = {name: CLIENTS[name]() for name in ([options.only] if options.only else CLIENTS)}
    authority, others = Authority(FOLDER / "ca"), Authority(FOLDER / "others", "others")
    provider = Provider(FOLDER, authority)
    ours = play(Ottla, clients, authority, others, provider)
    if options.ottla:
        return print("\n".join(f"{name} {line}" for name, lines in ours.items() for line in lines))
    theirs = play(Apache, clients, authority, others, provider)
    failed = 0
    for name in clients:
        difference = list(difflib.unified_diff(theirs[name], ours[name], "Apache Kafka", "Ottla", lineterm="", n=0))
        failed += bool(difference)
        print("\n".join([f"{name}:", *difference]) if difference else f"{name}: the same {len(ours[name])} answers")
    return failed


if __name__ == "__main__":
    sys.exit(main())
