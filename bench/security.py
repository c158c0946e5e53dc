"""What security costs: TLS, ACLs, logins, and crowds that never log in."""

import base64
import hashlib
import hmac
import itertools
import multiprocessing
import os
import resource
import socket
import statistics
import struct
import subprocess
import time

from harness import nodes
from batched import consume, produce
from harness.certificates import Authority
from harness.nodes import CACHE, Ottla
from paced import Paced, at, create
from requests_by_hand import produce_requests, read_answers
from runs import repeated, use_memory

from confluent_kafka.admin import (
    AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient, ResourcePatternType, ResourceType,
)

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
#: Names of ACLs that are about nobody here.
OTHERS = "User:somebody-else"
FORK = multiprocessing.get_context("fork")


def start(node_class, part, **settings):
    """A broker with a listener for each way in; those without TLS and logins measure the others' latency."""
    folder = nodes.fresh(CACHE / "bench" / f"{node_class.__name__}-{part}")
    node, authority = node_class(folder), Authority(CACHE / "bench" / "certificates")
    node.ports = {"TLS": nodes.free_port(), "LOGIN": nodes.free_port()}
    node.authority = authority.certificate
    node.settings = {
        "listeners": ",".join([f"PLAINTEXT://127.0.0.1:{node.port}", f"CONTROLLER://127.0.0.1:{node.controller_port}",
                               *(f"{name}://127.0.0.1:{port}" for name, port in node.ports.items())]),
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,TLS:SSL,LOGIN:SASL_PLAINTEXT",
        "ssl.keystore.type": "PEM", "ssl.keystore.location": authority.sign("node"), "sasl.enabled.mechanisms": "SCRAM-SHA-256",
        "listener.name.login.scram-sha-256.sasl.jaas.config": SCRAM, **settings,
    }
    return node.start().wait_ready(120)


def tls(node_class, quick):
    """Batches of records over TLS."""
    node, count = start(node_class, "tls"), 60_000 if quick else 600_000
    client = {"bootstrap_servers": f"127.0.0.1:{node.ports['TLS']}", "security_protocol": "SSL", "ssl_ca_location": str(node.authority)}

    def flow(run):
        use_memory(2)
        written, _, rate = produce(node, f"encrypted-{run}", count, 1000, **client)
        return written, rate, *consume(node, f"encrypted-{run}", count, **client)

    try:
        flow("warm")
        return repeated([f"{what} 1 KB over TLS: {figure}" for what in ("produce", "consume")
                         for figure in ("broker CPU per record, µs", "records/s")], flow)
    finally:
        node.stop()
        nodes.fresh(node.folder)


def bursts(node, link, count, size=64):
    """Broker CPU in µs for each of the requests, which come in bursts of the same size. A client that decides by
    itself what it sends together would make the figure differ by half."""
    burst = produce_requests("orders")[0] * size
    ran = node.running_ms()
    for _ in range(count // size):
        link.sendall(burst)
        read_answers(link, "orders", size)
    return (node.running_ms() - ran) * 1e3 / (count // size * size)


def acls(count):
    """Rules for others on names of all kinds, and for everybody on the topic that is measured."""
    names = itertools.cycle([("orders", ResourcePatternType.LITERAL), ("ord", ResourcePatternType.PREFIXED), ("*", ResourcePatternType.LITERAL),
                             ("team-{}.", ResourcePatternType.PREFIXED), ("topic-{}", ResourcePatternType.LITERAL)])
    rules = [AclBinding(ResourceType.TOPIC, name.format(number), kind, f"{OTHERS}-{number}", "*", AclOperation.WRITE, AclPermissionType.ALLOW)
             for number, (name, kind) in zip(range(count - 1), names)]
    return [*rules, AclBinding(ResourceType.TOPIC, "orders", ResourcePatternType.LITERAL, "User:*", "*", AclOperation.ALL, AclPermissionType.ALLOW)]


def rights(node_class, quick):
    """Small requests to two brokers by turns, of which one has 1,000 ACLs, then the other: what the machine does besides
    meets both alike."""
    settings = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"}
    pair = [start(node_class, f"rights-{number}", **settings) for number in (1, 2)]
    turns, rules, without, having = 20 if quick else 200, acls(1_000), [], []
    try:
        links = {node: socket.create_connection(("127.0.0.1", node.port)) for node in pair}
        for node, link in links.items():
            create(node, "orders")
            bursts(node, link, 50_000)
        for holder in pair:
            # Rules are changed by whoever may: the cluster itself has none.
            admin = AdminClient({"bootstrap.servers": holder.bootstrap, "log_level": 0})
            [made.result(60) for made in admin.create_acls(rules).values()]
            time.sleep(0.5)
            for _ in range(turns):
                for node, link in links.items():
                    (having if node is holder else without).append(bursts(node, link, 6_400))
            [gone.result(60) for gone in admin.delete_acls([filter_of(rule) for rule in rules]).values()]
        before, now = statistics.median(without), statistics.median(having)
        return {"one record a request: broker CPU, µs": before, "the same with 1,000 ACLs, µs": now, "more with ACLs, %": (now / before - 1) * 100}
    finally:
        [node.stop() for node in pair]


def filter_of(rule):
    return AclBindingFilter(rule.restype, rule.name, rule.resource_pattern_type, rule.principal, rule.host, rule.operation, rule.permission_type)


class Login:
    """Logs in with SCRAM-SHA-256 and hangs up. The password is hashed once, so that the client costs next to nothing."""

    def __init__(self, port, user, password):
        self.port, self.user, self.password, self.salted = port, user, password, {}

    def ask(self, link, api, version, body):
        head = struct.pack(">hhih", api, version, 1, -1) + body
        link.sendall(struct.pack(">i", len(head)) + head)
        answer = link.recv(4)
        size = struct.unpack(">i", answer)[0]
        while len(answer) < 4 + size:
            answer += link.recv(4 + size - len(answer))
        return answer[8:]

    def say(self, link, message):
        answer = self.ask(link, 36, 0, struct.pack(">i", len(message)) + message)
        error, length = struct.unpack(">hh", answer[:4])
        if error:
            raise RuntimeError(answer[4:4 + length].decode())
        at = 4 + max(length, 0)
        return answer[at + 4:at + 4 + struct.unpack(">i", answer[at:at + 4])[0]]

    def __call__(self):
        with socket.create_connection(("127.0.0.1", self.port)) as link:
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            name = b"SCRAM-SHA-256"
            self.ask(link, 17, 1, struct.pack(">h", len(name)) + name)
            bare = f"n={self.user},r={os.urandom(12).hex()}"
            first = self.say(link, f"n,,{bare}".encode()).decode()
            nonce, salt, iterations = (part[2:] for part in first.split(",", 2))
            if salt not in self.salted:
                self.salted[salt] = hashlib.pbkdf2_hmac("sha256", self.password.encode(), base64.b64decode(salt), int(iterations))
            key = hmac.digest(self.salted[salt], b"Client Key", "sha256")
            signature = hmac.digest(hashlib.sha256(key).digest(), f"{bare},{first},c=biws,r={nonce}".encode(), "sha256")
            proof = base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))).decode()
            self.say(link, f"c=biws,r={nonce},p={proof}".encode())


def keep_logging_in(port, rate, seconds, done):
    """So many logins per second; puts how many there were."""
    login, began, count = Login(port, "ada", "of ada"), time.perf_counter(), 0
    while (passed := time.perf_counter() - began) < seconds:
        if count > passed * rate:
            time.sleep(0.0005)
            continue
        login()
        count += 1
    done.put(count)


def logins(node_class, quick):
    """1,000 new connections per second that log in, and what others notice of it."""
    node, seconds, clients = start(node_class, "logins"), 5 if quick else 20, 2
    try:
        subprocess.run([Ottla.binary(), "kafka-configs", "--bootstrap-server", node.bootstrap, "--alter", "--entity-type", "users", "--entity-name", "ada",
                        "--add-config", "SCRAM-SHA-256=[password=of ada]"], check=True, stdout=subprocess.DEVNULL)
        create(node, "paced")
        client = Paced(node, "paced", 500)
        client.run(3)
        Login(node.ports["LOGIN"], "ada", "of ada")()
        ran = node.running_ms()
        quiet, _ = client.run(seconds)
        of_client, ran, done = node.running_ms() - ran, node.running_ms(), FORK.Queue()
        processes = [FORK.Process(target=keep_logging_in, args=(node.ports["LOGIN"], 1_000 / clients, seconds, done)) for _ in range(clients)]
        [process.start() for process in processes]
        busy, _ = client.run(seconds)
        count = sum(done.get(timeout=60) for _ in processes)
        [process.join() for process in processes]
        used = node.running_ms() - ran - of_client
        client.close()
        return {"paced 500/s: p50, ms": at(quiet, 0.5), "paced 500/s: p99, ms": at(quiet, 0.99), "new SCRAM logins per s": count / seconds,
                "broker CPU for each, µs": used * 1e3 / count, "meanwhile: p50, ms": at(busy, 0.5), "meanwhile: p99, ms": at(busy, 0.99)}
    finally:
        node.stop()


def strangers(node_class, quick):
    """Connections that say nothing, half of them to the listener with TLS."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    node, count = start(node_class, "strangers"), min(1_000 if quick else 10_000, most - 1_000)
    try:
        create(node, "paced")
        client = Paced(node, "paced", 500)
        client.run(3)
        quiet, _ = client.run(5)
        resident, crowd = node.resident_mib(), []

        def come():
            for number in range(count):
                crowd.append(socket.create_connection(("127.0.0.1", node.ports["TLS" if number % 2 else "LOGIN"]), timeout=30))

        busy, _ = client.run(10, come)
        came, more = len(crowd), node.resident_mib() - resident
        held = sum(is_open(link) for link in crowd)
        [link.close() for link in crowd]
        client.close()
        return {"silent connections": came, "of them still open after 10 s": held, "KiB for each that is open": more * 1024 / max(held, 1),
                "paced 500/s without them: p99, ms": at(quiet, 0.99), "paced 500/s while they come: p99, ms": at(busy, 0.99)}
    finally:
        node.stop()


def is_open(link):
    link.setblocking(False)
    try:
        return link.recv(1) != b""
    except BlockingIOError:
        return True
    except OSError:
        return False


PARTS = {"tls": tls, "rights": rights, "logins": logins, "strangers": strangers}


def measure(node_class, quick, part):
    figures = {}
    for name, measure_part in PARTS.items():
        if part in ("all", name):
            figures |= measure_part(node_class, quick)
    return figures
