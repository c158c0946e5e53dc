"""Two clusters with the same catalog entry, and the same warehouse."""

from catalog_nodes import ORDERS, CatalogLake, add_table, ids, produce_ids, wait_reason, wait_status
from harness import nodes
from harness.eventually import eventually
from judges import DuckDb, Endpoint
from lake import Lake


def restored(stack, directory, minio):
    """Returns a cluster, and one with the same cluster ID that was restored from its backup."""
    first, second = (Lake(stack, directory / name, minio=minio) for name in ("first", "second"))
    add_table(first)
    first.ottla("backup", "create", f"file://{directory}/backups")
    second.ottla("backup", "restore", f"file://{directory}/backups", "--execute")
    second.ottla("recover", "--activate", "--no-fence")
    wait_reason(second, "orders", "another cluster")
    return first, second


def test_a_test_restore_reads_the_table_and_cannot_harm_it(stack, directory, minio):
    production, copy = restored(stack, directory, minio)
    produce_ids(copy, range(100, 105))
    produce_ids(production, range(30, 40))
    copy.wait_rows("kafka.orders", 40)
    copy.ottla("table", "rebuild", "orders")
    copy.wait_rows("kafka.orders", 35)
    produce_ids(production, range(40, 50))
    production.wait_rows("kafka.orders", 50)
    assert ids(production.duckdb) == list(range(50))
    assert ids(copy.duckdb) == [*range(30), *range(100, 105)]


def test_a_restore_of_the_default_warehouse_goes_on_beside_its_source(stack, directory):
    production, copy = restored(stack, directory, None)
    copy.ottla("table", "resume", "orders", "--take-over")
    produce_ids(copy, range(100, 105))
    produce_ids(production, range(30, 40))
    copy.wait_rows("kafka.orders", 35)
    production.wait_rows("kafka.orders", 40)


def test_a_takeover_stops_the_former_cluster(stack, directory, minio):
    former, new = restored(stack, directory, minio)
    new.ottla("table", "resume", "orders", "--take-over")
    produce_ids(former, range(100, 105))
    wait_reason(former, "orders", "another cluster")
    produce_ids(new, range(30, 40))
    new.wait_rows("kafka.orders", 40)
    assert ids(new.duckdb) == ids(former.pyiceberg) == list(range(40))


def test_a_standby_serves_the_newest_snapshot_to_the_topics_readers(stack, directory, monkeypatch):
    shared = {"iceberg.warehouse.url": f"file://{directory}/warehouse"}
    primary = CatalogLake(stack, directory / "primary", shared)
    monkeypatch.setattr(nodes.Ottla, "cluster_id", "b3R0bGEtaW50ZXJvcC0wMg")
    standby = CatalogLake(stack, directory / "standby", shared)
    add_table(primary)
    ann = DuckDb(Endpoint(standby.url, credential=primary.add_user("ann", "Read").credential))
    standby.ottla("mirror", "create", "dr", "--from", primary.bootstrap)
    wait_status(standby.url + ORDERS, 200, "ann")
    produce_ids(primary, range(30, 40))
    eventually("the rows on the standby", lambda: ids(ann), list(range(40)))
