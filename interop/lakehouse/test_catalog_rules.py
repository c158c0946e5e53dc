"""Tables with the default settings in the catalogs of other products, beside another engine's maintenance."""

import pytest

from catalog_nodes import JSON, add_table, call, ids, produce_ids, wait_reason
from catalog_proxy import WAREHOUSE
from harness import builds, nodes
from harness.certificates import Authority
from harness.eventually import eventually
from harness.servers import started
from jvm import Nessie
from lake import Lake
from strict_catalogs import RULES, StrictCatalog

TABLE = "kafka.orders"


@pytest.fixture
def behind(stack, directory, foreign):
    """Returns what starts a stand-in, and a node that uses it. The judges use the catalog behind it."""

    def start(rules):
        authority = Authority(directory / "authority")
        proxy = StrictCatalog(stack, foreign.url, authority.sign("proxy"), rules)
        settings = {"iceberg.catalog.uri": proxy.url, "iceberg.catalog.warehouse": WAREHOUSE,
                    "iceberg.catalog.token": proxy.token,
                    "iceberg.catalog.ssl.truststore.location": authority.certificate,
                    "iceberg.warehouse.url": "" if rules.location is False else foreign.warehouse}
        return proxy, Lake(stack, directory, settings, foreign=foreign)

    return start


def grow(lake, judge, count, table=TABLE):
    """Produces the last 30 of `count` IDs, and waits until the table has each ID once."""
    produce_ids(lake, range(count - 30, count))
    eventually("the rows", lambda: ids(judge, table), list(range(count)))


def maintain_while_down(lake, engine, expire=True):
    lake.node.stop(kill=True)
    for _ in range(2):
        engine.sql(f"CALL system.rewrite_data_files(table => '{TABLE}', options => map('rewrite-all', 'true'))")
    if expire:
        engine.sql(f"CALL system.expire_snapshots(table => '{TABLE}', older_than => TIMESTAMP '2999-01-01 00:00:00')")
    lake.node.start().wait_ready()


def rebuild(lake):
    before = lake.pyiceberg.table(TABLE).metadata.table_uuid
    lake.ottla("table", "rebuild", "orders")
    eventually("a new table", lambda: lake.pyiceberg.table(TABLE).metadata.table_uuid != before, True)


def drop(lake):
    lake.alter("orders", {"iceberg.enable": "false"})
    lake.ottla("table", "drop", TABLE)
    assert not lake.pyiceberg.catalog.table_exists(TABLE)


@pytest.mark.parametrize("product", RULES)
def test_foreign_rules_with_spark(product, behind, minio, spark):
    _, lake = behind(RULES[product])
    add_table(lake)
    assert lake.pyiceberg.table(TABLE).spec().is_unpartitioned() != RULES[product].transforms
    maintain_while_down(lake, spark(lake.endpoint))
    grow(lake, lake.duckdb, 60)
    rebuild(lake)
    grow(lake, lake.duckdb, 90)
    files = {it.file.file_path.removeprefix("s3://lake/") for it in lake.pyiceberg.table(TABLE).scan().plan_files()}
    drop(lake)
    assert files & minio.objects("lake").keys() == (files if RULES[product].keeps_files else set())


def test_nessie_with_spark(stack, directory, minio, spark):
    lake = Lake(stack, directory, foreign=started(stack, Nessie(directory / "nessie", minio)))
    engine = spark(lake.endpoint)
    add_table(lake)
    maintain_while_down(lake, engine, expire=False)
    lake.produce("orders", [{"value": f'{{"id": {number}, "added": true}}'} for number in range(30, 60)])
    grow(lake, engine, 90)
    rebuild(lake)
    grow(lake, engine, 120)
    drop(lake)


def test_foreign_nested_namespace_and_denial(behind):
    proxy, lake = behind(RULES["polaris"])
    lake.create("orders", {**JSON, "iceberg.table": "sales.eu.orders"})
    grow(lake, lake.pyiceberg, 30, "sales.eu.orders")
    token, proxy.token = proxy.token, "rotated"
    produce_ids(lake, range(30, 60))
    wait_reason(lake, "orders", "status 401")
    proxy.token = token
    grow(lake, lake.pyiceberg, 90, "sales.eu.orders")


def test_foreign_table_between_two_releases_with_spark(stack, directory, foreign, spark, monkeypatch):
    old, new = str(builds.release_0_1()), nodes.Ottla.binary()
    monkeypatch.setenv("OTTLA", old)
    lake = Lake(stack, directory, foreign=foreign)
    add_table(lake)
    for count, binary in ((60, new), (90, old), (120, new), (150, new)):
        monkeypatch.setenv("OTTLA", binary)
        # The earlier release cannot find the offsets of an expired snapshot without its tag.
        maintain_while_down(lake, spark(lake.endpoint), expire=binary == new)
        grow(lake, lake.duckdb, count)
        assert ("ottla" in lake.pyiceberg.table(TABLE).refs()) == (binary == old)


def test_foreign_table_that_spark_upgrades_to_version_3(stack, directory, foreign, spark):
    lake = Lake(stack, directory, foreign=foreign)
    engine = spark(lake.endpoint)
    add_table(lake)
    engine.sql(f"ALTER TABLE {TABLE} SET TBLPROPERTIES ('format-version' = '3')")
    grow(lake, engine, 60)
    grow(lake, engine, 90)
    assert sorted(row["n"] for row in engine.rows(TABLE, columns="_row_id + 0 AS n")) == list(range(90))
    rebuild(lake)
    assert call(f"{foreign.url}/v1/namespaces/kafka/tables/orders").json()["metadata"]["format-version"] == 2
