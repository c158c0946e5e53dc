"""Six readers with their defaults, which get the keys for a table's files from the catalog."""

import pytest
from pyiceberg.catalog.rest import RestCatalog

from catalog_nodes import ORDERS, CatalogLake, add_table, call, ids
from harness import builds, install, nodes
from harness.servers import Minio, output
from judges import DuckDb, Endpoint, PyIceberg
from test_catalog_access import fetch

#: Daft needs an older Arrow than the other judges have.
PACKAGES = ("chdb==4.6.0", "chdb-core==26.12.0", "daft==0.7.26", "polars==2.2.0", "pyiceberg[pyarrow]==0.12.0")
LOAD = """
from pyiceberg.catalog.rest import RestCatalog
table = RestCatalog("lake", uri="{url}", credential="{credential}").load_table("acme.orders")
"""
SCRIPTS = {
    "polars": LOAD + "import polars; print(*polars.scan_iceberg(table, storage_options=table.config).collect()['id'])",
    "daft": LOAD + "import daft; print(*daft.read_iceberg(table).to_pydict()['id'])",
    "chdb": """
from chdb.session import Session
session = Session()
session.query("SET allow_database_iceberg = 1")
session.query("CREATE DATABASE lake ENGINE = DataLakeCatalog('{url}/v1') "
              "SETTINGS catalog_type = 'rest', warehouse = 'lake', catalog_credential = '{credential}'")
print(session.query("SELECT id FROM lake.`acme.orders`"))
""",
}


@pytest.fixture(params=["", "s3://lake/warehouse"], ids=["directory", "bucket"])
def lake(request, stack, directory, minio, monkeypatch):
    """Has the table `acme.orders` of a tenant. Only the node knows MinIO's address and key."""
    lake = CatalogLake(stack, directory, {"iceberg.warehouse.url": request.param})
    monkeypatch.setenv("AWS_ENDPOINT_URL", Endpoint("").s3_url)
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
    monkeypatch.setattr(Minio, "SECRET", "wrong")
    lake.ottla("tenant", "create", "acme")
    add_table(lake, "acme.orders")
    return lake


def test_a_tenant_reads_its_table_without_a_key(lake, monkeypatch):
    acme = lake.add_user("acme/admin")
    assert ids(DuckDb(acme), "acme.orders") == ids(PyIceberg(acme), "acme.orders") == list(range(30))
    monkeypatch.setenv("DO_NOT_TRACK", "true")
    monkeypatch.setenv("DAFT_PROGRESS_BAR", "0")
    for name, script in SCRIPTS.items():
        printed = output(install.python(*PACKAGES), "-c", script.format(url=acme.url, credential=acme.credential))
        assert sorted(map(int, printed.split())) == list(range(30)), name


def test_a_tenant_reads_its_table_with_spark(lake, spark):
    assert ids(spark(lake.add_user("acme/admin")), "acme.orders") == list(range(30))


def test_a_tenant_cannot_read_another_table(lake):
    lake.add_user("acme/admin")
    lake.ottla("tenant", "create", "other")
    add_table(lake, "other.orders")
    assert call(lake.url + ORDERS.replace("kafka", "other"), user="acme/admin").status_code == 404
    loaded = call(lake.url + ORDERS.replace("kafka", "acme"), user="acme/admin").json()
    assert fetch(loaded) == 200
    assert fetch(loaded, location=lake.pyiceberg.table("other.orders").metadata_location) == 403
    assert fetch(loaded, "-X", "DELETE") == 403
    theirs = "/".join(lake.pyiceberg.table("other.orders").metadata_location.split("/")[-4:])
    for up in ("../", "%2E%2E/", "..%2F", "%252E%252E/"):
        location = f"{loaded['metadata']['location']}/{up * 2}{theirs}"
        assert fetch(loaded, "--path-as-is", location=location) in (403, 404)


def test_readers_keep_their_own_keys_after_an_upgrade(stack, directory, minio, monkeypatch):
    new = nodes.Ottla.binary()
    monkeypatch.setenv("OTTLA", str(builds.release_0_1()))
    lake = CatalogLake(stack, directory, {"iceberg.warehouse.url": "s3://lake/warehouse"})
    add_table(lake)
    monkeypatch.setenv("OTTLA", new)
    lake.restart()
    add_table(lake, "later")
    for name in ("kafka.orders", "kafka.later"):
        assert lake.pyiceberg.table(name).config == {}
        vended = RestCatalog("lake", warehouse="vended", **lake.endpoint.properties()).load_table(name)
        assert vended.config["s3.access-key-id"] == "ottla"
        assert len(vended.scan().to_arrow()) == 30
