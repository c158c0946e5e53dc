"""The KDC and the steps of test_kerberos.py."""

import os
import subprocess
import time

from harness import nodes
from harness.nodes import Ottla
from secure_cluster import AUTHORIZER, properties, run

REALM = "OTTLA.TEST"
MODULE = "com.sun.security.auth.module.Krb5LoginModule required"
#: Where Debian has the programs of the server.
PATH = f"{os.environ['PATH']}:/usr/sbin"


class Kdc:
    """A realm with a few principals, whose keys lie in files."""

    def __init__(self, folder):
        self.folder, port = folder, nodes.free_port()
        folder.mkdir(parents=True)
        (folder / "krb5.conf").write_text(f"""[libdefaults]
default_realm = {REALM}
dns_lookup_kdc = false
dns_lookup_realm = false
dns_canonicalize_hostname = false
rdns = false
[realms]
{REALM} = {{
  kdc = 127.0.0.1:{port}
}}
""")
        (folder / "kdc.conf").write_text(f"""[kdcdefaults]
kdc_listen = 127.0.0.1:{port}
kdc_tcp_listen = 127.0.0.1:{port}
[realms]
{REALM} = {{
  database_name = {folder}/principal
  key_stash_file = {folder}/stash
  acl_file = {folder}/acl
}}
""")
        os.environ |= {"KRB5_CONFIG": str(folder / "krb5.conf"), "KRB5_KDC_PROFILE": str(folder / "kdc.conf"), "PATH": PATH,
                       "KRB5CCNAME": f"FILE:{folder}/tickets", "JAVA_TOOL_OPTIONS": f"-Djava.security.krb5.conf={folder}/krb5.conf"}
        self.call("kdb5_util", "create", "-s", "-P", "of the database", "-r", REALM)
        self.process = subprocess.Popen(["krb5kdc", "-n"], stdout=(folder / "kdc.log").open("wb"), stderr=subprocess.STDOUT)

    @staticmethod
    def call(*words):
        done = subprocess.run(words, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(map(str, words))}: {done.stdout}{done.stderr}")

    def keys(self, principal):
        """The file with the keys of a new principal."""
        file = self.folder / f"{principal.replace('/', '-')}.keytab"
        self.call("kadmin.local", "-r", REALM, "addprinc", "-randkey", principal)
        self.call("kadmin.local", "-r", REALM, "ktadd", "-k", str(file), principal)
        return file


def line(keytab, principal):
    return f'{MODULE} useKeyTab=true storeKey=true keyTab="{keytab}" principal="{principal}@{REALM}";'


def settings(node, keytab, number, voter):
    """Two nodes that know clients and each other by Kerberos; only alice may do anything."""
    return {
        "node.id": number, "process.roles": "broker,controller" if number == 1 else "broker",
        "controller.quorum.voters": f"1@127.0.0.1:{voter.controller_port}",
        "listeners": f"NODES://localhost:{node.port}" + (f",CONTROLLER://127.0.0.1:{node.controller_port}" if number == 1 else ""),
        "listener.security.protocol.map": "NODES:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "inter.broker.listener.name": "NODES",
        "sasl.enabled.mechanisms": "GSSAPI", "sasl.mechanism.inter.broker.protocol": "GSSAPI", "sasl.kerberos.service.name": "kafka",
        "listener.name.nodes.gssapi.sasl.jaas.config": line(keytab, "kafka/localhost"),
        "sasl.kerberos.principal.to.local.rules": "RULE:[1:$1](.*)s/-of-test//,DEFAULT",
        "authorizer.class.name": AUTHORIZER, "super.users": "User:kafka;User:alice;User:ANONYMOUS",
        "default.replication.factor": 2, "min.insync.replicas": 2,
    }


KAFKA_PYTHON = """
import sys
from kafka import KafkaProducer
producer = KafkaProducer(bootstrap_servers=sys.argv[1], security_protocol="SASL_PLAINTEXT", sasl_mechanism="GSSAPI",
                         sasl_kerberos_service_name="kafka", sasl_kerberos_domain_name="localhost", acks="all", max_block_ms=20000)
print("written at offset", producer.send("first", b"by kafka-python").get(20).offset)
"""


def play(kind, kdc, keys, directory, interpreter):
    """What came of each step."""
    members = [kind(directory / f"{kind.__name__}-{number}") for number in (1, 2)]
    seen = []
    try:
        for number, node in enumerate(members, 1):
            node.settings = settings(node, keys["kafka/localhost"], number, members[0])
            node.start()
        for node in members:
            node.wait_ready(300)
        at = ("--bootstrap-server", f"localhost:{members[0].port}")
        clients = {}
        for name in ("alice-of-test", "bob"):
            clients[name] = properties(directory / f"{name}.properties", {
                "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.kerberos.service.name": "kafka",
                "sasl.jaas.config": line(keys[name], name)})
        tickets = properties(directory / "tickets.properties", {
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.kerberos.service.name": "kafka",
            "sasl.jaas.config": f"{MODULE} useTicketCache=true;"})
        alice = clients["alice-of-test"]
        kdc.call("kinit", "-k", "-t", keys["alice-of-test"], "alice-of-test")
        run("kafka-topics", *at, "--command-config", alice, "--create", "--topic", "first", apache=True)
        run("kafka-console-producer", *at, "--command-config", alice, "--topic", "first", "--command-property", "acks=all", apache=True,
            given="by Java\n")
        seen.append("alice made a topic with two replicas, and wrote to it")
        python = subprocess.run([interpreter, "-c", KAFKA_PYTHON, f"localhost:{members[0].port}"], capture_output=True, text=True)
        seen.append(f"kafka-python: {(python.stdout or python.stderr[-300:]).strip()}")
        kcat = ["kcat", "-b", f"localhost:{members[0].port}", "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=GSSAPI",
                "-X", "sasl.kerberos.keytab=" + str(keys["alice-of-test"]), "-X", f"sasl.kerberos.principal=alice-of-test@{REALM}"]
        done = subprocess.run([*kcat, "-C", "-t", "first", "-e", "-q"], capture_output=True, text=True, timeout=60)
        assert "Java" in done.stdout, done.stderr[-300:]
        seen.append(f"librdkafka read: {done.stdout.split()}")
        read = run("kafka-console-consumer", *at, "--command-config", tickets, "--topic", "first", "--from-beginning", "--max-messages", 2,
                   "--timeout-ms", 60000)
        seen.append(f"Ottla's tool with a ticket: {read.split()}")
        refused = run("kafka-topics", *at, "--command-config", clients["bob"], "--create", "--topic", "second", apache=True, check=False)
        seen.append(f"bob may make topics: {'Authorization failed' not in refused and 'not authorized' not in refused.lower()}")
        return seen
    finally:
        for node in members:
            node.stop(kill=True)


def refusals(kdc, keys, directory):
    """What people read when something is wrong: the client says it, or else the node writes it into its log."""
    node = Ottla(directory / "refusing")
    node.settings = {**settings(node, keys["kafka/localhost"], 1, node), "default.replication.factor": 1, "min.insync.replicas": 1}
    node.start().wait_ready()
    folder, seen = directory / "refused", []
    folder.mkdir()

    def look(what, login, expected, *before, service="kafka"):
        client = properties(folder / f"{what.replace(' ', '-')}.properties", {
            "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "GSSAPI", "sasl.kerberos.service.name": service, "sasl.jaas.config": login})
        logged = node.log.stat().st_size
        command = [*before, Ottla.binary(), "kafka-topics", "--bootstrap-server", f"localhost:{node.port}", "--command-config", client, "--list"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        told = (done.stderr or done.stdout).strip().splitlines() or [""]
        heard = [line for line in node.log.read_bytes()[logged:].decode().splitlines() if "Kerberos" in line]
        reason = heard[0].partition("Kerberos: ")[2] if heard else told[0]
        seen.append(f"{what}: {reason or 'logged in'}")
        assert expected in reason and (done.returncode == 0) == (not expected), (what, done.returncode, told, heard)

    def ticket(name, *how):
        file = folder / f"{name}.tickets"
        kdc.call("kinit", *how, "-k", "-t", keys["bob"], "-c", str(file), "bob")
        return f'{MODULE} useTicketCache=true ticketCache="{file}";'

    try:
        look("a good ticket", ticket("good"), "")
        look("no such file", line(folder / "none.keytab", "bob"), "cannot obtain a ticket with keytab")
        look("the keys of somebody else", line(keys["alice-of-test"], "bob"), "cannot obtain a ticket with keytab")
        old = folder / "old.keytab"
        old.write_bytes(keys["bob"].read_bytes())
        kdc.call("kadmin.local", "-r", REALM, "ktadd", "-k", str(keys["bob"]), "bob")
        look("keys from before they were changed", line(old, "bob"), "Decrypt integrity check failed")
        look("a service that the realm does not know", line(keys["bob"], "bob"), "not found in Kerberos database", service="none")
        short = ticket("short", "-l", "1s")
        time.sleep(2)
        look("a ticket that has expired", short, "Ticket expired")
        look("a clock that is 20 minutes ahead", ticket("skewed"), "Clock skew too great", "faketime", "-f", "+20m")
        # The node keeps the old key until somebody gives it the new file.
        kdc.call("kadmin.local", "-r", REALM, "cpw", "-randkey", "kafka/localhost")
        look("a node with keys from before they were changed", ticket("new"), "Cannot find key for kafka/localhost")
        return seen
    finally:
        node.stop(kill=True)
