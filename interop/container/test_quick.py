"""The image in a few seconds: Testcontainers for Python, and one listener for the host and other containers."""

import sys

import pytest

from harness.nodes import ROOT
from prepare import MODULES
from round_trip import round_trip

pytestmark = pytest.mark.namespaces


@pytest.mark.parametrize("mode", ["default", "kraft"])
def test_python_module(module, mode):
    address, container = module(sys.executable, MODULES / "start.py", "ottla:8.0.0", mode)
    assert container.is_healthy()
    round_trip(address)
    assert ("KAFKA_ZOOKEEPER_CONNECT is ignored" in container.log()) == (mode == "default")
    problems = container.execute("ottla", "doctor", "--server", "localhost:9092").stdout
    assert ("ignores ZooKeeper" in problems) == (mode == "default")
    assert "Permission denied" not in container.log()


def test_one_listener_serves_the_host_and_other_containers(start):
    kafka, other = start(KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0), start("sleep", "1h")
    kafka.wait_until_healthy()
    round_trip(f"localhost:{kafka.publish(9092, 9092)}")
    server = f"--bootstrap-server {kafka.address}:9092 --topic orders"
    done = other.execute("sh", "-c", f"echo pears | kafka-console-producer {server} && kafka-console-consumer {server} "
                         "--group other --from-beginning --max-messages 2 --timeout-ms 30000")
    assert "apples\npears\n" in done.stdout


def test_the_containerfile_declares_the_same(image):
    text, check = (ROOT / "deploy/container/Containerfile").read_text(), image.config["Healthcheck"]
    flags = {"interval": "Interval", "timeout": "Timeout", "start-period": "StartPeriod"}
    options = " ".join(f"--{flag}={check[key] // 10**9}s" for flag, key in flags.items())
    assert f'HEALTHCHECK {options} CMD ["{check["Test"][1]}"]\n' in text
    assert f"ENV {' '.join(image.config['Env'])}\n" in text
