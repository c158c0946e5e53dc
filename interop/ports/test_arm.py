"""Linux on Arm, cross-built and run under qemu-user, which does not show Arm's weaker memory ordering.

Each test runs on the ordinary build (`-k linux`), and on one with the fallbacks that macOS uses (`-k portable`).
OTTLA_ARM and OTTLA_ARM_PORTABLE may name the builds.
"""

import json
import re
import socket
import subprocess
from pathlib import Path
from urllib.request import Request

import cross
import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from traffic import CODECS, VALUES, Node, read, send, write, write_transactions

from harness.certificates import Authority
from harness.nodes import HTTP, free_port
from harness.waiting import TIMEOUT_SECONDS, succeed, until

pytestmark = [pytest.mark.requires(*cross.ARM_NEEDS), pytest.mark.timeout(cross.BUILD_SECONDS)]
#: The low byte of a batch's attributes.
CODEC_POSITION = 22


@pytest.fixture(scope="module", params=[False, True], ids=["linux", "portable"])
def is_portable(request):
    return request.param


@pytest.fixture(scope="module")
def build(is_portable):
    return cross.arm_build(is_portable=is_portable)


@pytest.fixture
def node(build, directory):
    return Node(cross.emulated(build, directory), directory)


def test_the_broker_decompresses_and_compresses_each_codec(node):
    with node.running():
        admin = AdminClient(node.client)
        for sent, stored in zip(CODECS, (*CODECS[1:], "uncompressed"), strict=True):
            topic = NewTopic(stored, 1, config={"compression.type": stored})
            admin.create_topics([topic])[stored].result()
            write(node.client, stored, sent)
            assert read(node.client, stored) == VALUES
            segment = next(node.folder.glob(f"data/{stored}-0/*.log")).read_bytes()
            assert segment[CODEC_POSITION] & 7 == (CODECS.index(sent) + 1) % len(CODECS)


@pytest.mark.requires("openssl")
@pytest.mark.parametrize("cipher", ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"])
def test_mutual_tls(node, directory, cipher):
    authority = Authority(directory / "tls")
    node.settings |= {
        "listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": authority.sign("broker"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": authority.certificate,
        "ssl.client.auth": "required",
        "ssl.cipher.suites": cipher,
    }
    identity = str(authority.sign("client"))
    client = node.client | {
        "security.protocol": "SSL",
        "ssl.ca.location": str(authority.certificate),
        "ssl.certificate.location": identity,
        "ssl.key.location": identity,
    }
    with node.running():
        write(client, "secret")
        assert read(client, "secret") == VALUES


@pytest.mark.parametrize("kill", [False, True], ids=["stopped", "killed"])
def test_a_directory_with_transactions_moves_to_arm_and_back(node, binary, kill):
    for turn, program in enumerate([binary, node.program, binary], start=1):
        node.program = program
        with node.running(kill=kill):
            write(node.client, "compressed", "zstd")
            write_transactions(node.client, "transactions")
            for topic in ("compressed", "transactions"):
                assert read(node.client, topic, turn * len(VALUES)) == turn * VALUES


def test_pages_of_64_kib(build, directory):
    headers = subprocess.check_output(["aarch64-linux-gnu-readelf", "-lW", build], text=True)
    assert set(re.findall(r"^ +LOAD .* (\w+)$", headers, re.MULTILINE)) == {"0x10000"}
    program = cross.emulated(build, directory, "-p", "65536", "-E", "LD_SHOW_AUXV=1")
    with Node(program, directory).running() as node:
        assert re.search(r"AT_PAGESZ: +65536", node.log.read_text())
        write(node.client, "pages", "lz4")
        assert read(node.client, "pages") == VALUES


def test_connections_are_spread_over_the_data_threads(node, is_portable, stack):
    metrics = f"http://127.0.0.1:{free_port()}"
    node.settings |= {"metrics.listeners": metrics}

    def connections():
        text = succeed(lambda: HTTP.open(f"{metrics}/metrics").read().decode())
        return [int(count) for count in re.findall(r'_connection_count\{listener="PLAINTEXT".*\} (\d+)', text)]

    with node.running():
        listening = Path("/proc/net/tcp").read_text().count(f"0100007F:{node.port:04X} 00000000:0000 0A")
        threads = len(connections())
        assert listening == (1 if is_portable else threads)
        for _ in range(10 * threads):
            stack.enter_context(socket.create_connection(("127.0.0.1", node.port)))
        until("all connections are accepted", lambda: sum(connections()) >= 10 * threads)
        assert min(connections()) >= 5


@pytest.mark.parametrize("nodes", ["1", "3"])
def test_dev_keeps_avro_records_through_a_kill_and_cleans_up(node, nodes, stack):
    command = [node.program, "dev", "--nodes", nodes, "--topic", "orders"]
    dev = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    ready = json.loads(dev.stdout.readline())
    client, registry = {"bootstrap.servers": ready["bootstrap_servers"]}, {"url": ready["schema_registry_url"]}
    schema = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]})
    context = SerializationContext("orders", MessageField.VALUE)

    send(Producer(client), "orders", [AvroSerializer(SchemaRegistryClient(registry), schema)({"id": 7}, context)])
    for event in ("kill_node", "start_node"):
        body = json.dumps({"event": event, "node": ready["nodes"][0]["id"]}).encode()
        HTTP.open(Request(f"{ready['control_url']}/events", body, {"Content-Type": "application/json"})).close()
    deserialize = AvroDeserializer(SchemaRegistryClient(registry))
    assert [deserialize(value, context) for value in read(client, "orders", 1)] == [{"id": 7}]

    dev.stdin.close()
    assert dev.wait(TIMEOUT_SECONDS) == 0
    assert not Path(ready["directory"]).exists()
