"""The Kafka modules of Testcontainers start the image. Python's is in `test_quick.py`."""

import json
import subprocess

import pytest

from harness.certificates import Authority, openssl
from harness.nodes import free_port
from harness.waiting import until
from prepare import NEEDS, go, java, node, rust
from round_trip import round_trip

pytestmark = pytest.mark.namespaces
IMAGE = "ottla:8.0.0"


@pytest.mark.requires(*NEEDS[java])
@pytest.mark.parametrize("name", ["KafkaContainer", "ConfluentKafkaContainer"])
def test_java(module, name):
    address, container = module(*java(), IMAGE, name)
    assert container.is_healthy()
    round_trip(address)


@pytest.mark.requires(*NEEDS[go])
@pytest.mark.parametrize("cluster_id", [[], ["test-cluster"]], ids=["default", "cluster_id"])
def test_go(module, cluster_id):
    address, container = module(*go(), IMAGE, *cluster_id)
    assert "Formatting metadata directory" in container.log()
    round_trip(address)
    # The script now formats with another cluster ID.
    container.kill()
    container.start()
    container.wait_until_healthy()


@pytest.mark.requires(*NEEDS[node])
@pytest.mark.parametrize("mode", ["default", "kraft", "zookeeper"])
def test_node(module, image, mode):
    """The module chooses ZooKeeper for a tag as low as Ottla's own version."""
    address, container = module(*node(), image.tags[0] if mode == "zookeeper" else IMAGE, mode)
    round_trip(address)
    # Without a health check, the module waits for this port too.
    assert (container.execute("nc", "-z", "localhost", "2181").returncode == 0) == (mode == "zookeeper")


@pytest.mark.requires(*NEEDS[node], "openssl")
def test_node_with_sasl(module, directory):
    authority, keystore = Authority(directory), directory / "server.pfx"
    pem = authority.sign("server", "localhost")
    openssl("pkcs12", "-export", "-in", pem, "-out", keystore, "-passout", "pass:secret")
    address, container = module(*node(), IMAGE, "sasl", keystore)
    round_trip(address, {"security.protocol": "SASL_SSL", "ssl.ca.location": str(authority.certificate),
                         "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "secret"})
    assert container.execute("grep", "secret", "/etc/kafka/kafka.properties").returncode == 1


@pytest.mark.requires(*NEEDS[rust])
def test_rust(create):
    port = free_port()
    plan = json.loads(subprocess.check_output([*rust(), f"localhost:{port}"]))
    container = create(plan)
    container.publish(plan["port"], port)
    container.start()
    assert not container.is_healthy()
    container.execute(*plan["exec"]).check_returncode()
    until("the module's wait condition holds", lambda: plan["stdout"] in container.log((1,)), 60)
    round_trip(f"localhost:{port}")
