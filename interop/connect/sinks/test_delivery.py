"""Sinks and sources against real systems. What they deliver equals the records, or what the vendor's connector does.

Each scenario returns its number of differences, and prints them.
"""

import os

import pytest
import queues
import rows
import scenario
import sources
import web
from sink_run import Run

from harness.databases import REQUIREMENTS, ZooKeeper

pytestmark = pytest.mark.requires("kcat")

MARIADB = REQUIREMENTS["mariadb"]
#: ClickHouse keeps the state for exactly-once delivery there.
ZOOKEEPER = ("java", str(ZooKeeper.LIBRARIES / "zookeeper.jar"))
KILLS = int(os.environ.get("SINKS_KILLS", 32))
SPEED_RECORDS = int(os.environ.get("SINKS_SPEED_RECORDS", 0))


@pytest.mark.requires("Apache Kafka", "PostgreSQL", "micromamba")
def test_tables_and_documents_match_the_vendors(run: Run) -> None:
    assert scenario.compare(run) == 0


@pytest.mark.requires(*MARIADB, *ZOOKEEPER, "micromamba", "curl", "zstd")
def test_mariadb_sqlite_s3_and_clickhouse(run: Run) -> None:
    assert scenario.systems(run) == 0


@pytest.mark.requires("PostgreSQL", *MARIADB, *ZOOKEEPER, "micromamba", "curl", "openssl")
def test_tls_with_a_private_ca(run: Run) -> None:
    assert scenario.tls(run) == 0


@pytest.mark.requires("Apache Kafka")
def test_opensearch_and_http(run: Run) -> None:
    assert web.run(scenario, run, scenario.ROWS) == 0


@pytest.mark.requires("Apache Kafka", "micromamba")
def test_mongodb_source_matches_the_vendors(run: Run) -> None:
    assert sources.changes(run, scenario.expect) == 0


@pytest.mark.requires("PostgreSQL", *MARIADB, "micromamba")
def test_jdbc_source_and_redis_under_kills(run: Run) -> None:
    assert sources.rows(run, scenario.expect, 200) == 0


@pytest.mark.requires("micromamba")
def test_rabbitmq_under_kills(run: Run) -> None:
    assert queues.run(scenario, run, 2_000) == 0


@pytest.mark.requires("Apache Kafka", "micromamba")
def test_cassandra_under_kills(run: Run) -> None:
    assert rows.run(scenario, run, 2_000) == 0


@pytest.mark.timeout(300 + 60 * KILLS)
@pytest.mark.requires("PostgreSQL", *ZOOKEEPER, "micromamba", "curl")
def test_kills_lose_and_repeat_nothing(run: Run) -> None:
    assert scenario.crash(run, KILLS) == 0


@pytest.mark.skipif(not SPEED_RECORDS, reason="a measurement, which needs the variable SINKS_SPEED_RECORDS and -s")
@pytest.mark.requires("Apache Kafka", "PostgreSQL", "micromamba")
def test_speed(run: Run) -> None:
    run.jvm = "-Xmx700m"
    scenario.speed(run, SPEED_RECORDS)
