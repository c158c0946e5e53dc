"""The test suites of the clients' own projects pass, except as listed in `suites/`."""

from pathlib import Path
from types import ModuleType

import pytest
from suites import kafka_python_suite, librdkafka_suite, suite

from harness.nodes import Node, locked

HEADERS = [f"/usr/include/{name}" for name in ("zlib.h", "zstd.h", "openssl/ssl.h", "rapidjson/rapidjson.h")]
BUILDS_LIBRDKAFKA = pytest.mark.requires("Apache Kafka", "npm", "make", "gcc", "g++", *HEADERS)


@pytest.mark.timeout(7200)
@pytest.mark.parametrize(
    ("name", "module"),
    [
        pytest.param("kafka-python", kafka_python_suite, id="kafka_python"),
        pytest.param("librdkafka", librdkafka_suite, id="librdkafka", marks=BUILDS_LIBRDKAFKA),
    ],
)
def test_suite(name: str, module: ModuleType, kind: type[Node], directory: Path, pytestconfig: pytest.Config) -> None:
    # Each run rewrites scripts in the suite's source directory.
    with locked(name):
        counts = suite.run(name, module, kind, directory, *map(pytestconfig.getoption, ("only", "all", "jobs")))
    assert counts["passed"] and not counts["failed"], counts
