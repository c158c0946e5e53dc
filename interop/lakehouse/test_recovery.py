"""Tables through the loss of a writer, a restore, a branch and a promotion."""

from contextlib import ExitStack
from pathlib import Path

from harness import nodes
from harness.local_cluster import LocalCluster
from harness.waiting import succeed
from judges import DuckDb, Endpoint, PyIceberg
from lake import Lake
from operating import JSON_TABLE, Cli, wait_for_numbers

ORDERS = "kafka.orders"
#: A fence is made of ACLs.
ACLS = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS"}

# A restore holds all jobs. This starts them without a takeover.
LIFT_HOLD = "recover --activate --no-fence"


def site(stack, directory, name):
    """Starts a cluster on the warehouse that all of a test's clusters share."""
    lake = Lake(stack, directory / name, {**ACLS, "iceberg.warehouse.url": (directory / "warehouse").as_uri()})
    return Cli(lake.bootstrap), lake.pyiceberg


def test_another_broker_goes_on_after_the_writer_is_killed(directory):
    settings = {"iceberg.warehouse.url": (directory / "warehouse").as_uri(), "default.replication.factor": 3,
                "offsets.topic.replication.factor": 3, "offsets.topic.num.partitions": 1}
    cluster = LocalCluster(nodes.Ottla, directory, 3, settings)
    for node in cluster.nodes:
        node.settings["iceberg.listeners"] = f"http://127.0.0.1:{nodes.free_port()}"
    endpoints = [Endpoint(node.settings["iceberg.listeners"]) for node in cluster.nodes]
    with cluster:
        cli = Cli(cluster.bootstrap)
        succeed(lambda: cli(f"topic create orders {JSON_TABLE}"))
        cli.write("orders", range(30))
        wait_for_numbers(PyIceberg(endpoints[0]), ORDERS, range(30))
        writer = cluster.nodes[cli.tables()[ORDERS]["broker"] - 1]
        cli.write("orders", range(30, 60))
        writer.stop(kill=True)
        wait_for_numbers(PyIceberg(endpoints[writer.id % 3]), ORDERS, range(60))
        cli.wait(ORDERS, "running")
        assert cli.tables()[ORDERS]["broker"] != writer.id
        cli.write("orders", range(60, 90))
        writer.start().wait_ready()
        cli.write("orders", range(90, 120))
        for endpoint in endpoints:
            wait_for_numbers(DuckDb(endpoint), ORDERS, range(120))
        assert cli.tables()[ORDERS]["broker"] == writer.id


def test_several_brokers_need_a_warehouse(directory):
    with LocalCluster(nodes.Ottla, directory, 2, {}) as cluster:
        cli = Cli(cluster.bootstrap)
        cli(f"topic create orders {JSON_TABLE}")
        cli.wait(ORDERS, "blocked", "iceberg.warehouse.url")


def test_a_restored_cluster_writes_only_after_it_takes_over(stack, directory):
    (old, old_reader), (new, new_reader) = site(stack, directory, "old"), site(stack, directory, "new")
    backups = (directory / "backups").as_uri()
    old(f"topic create orders {JSON_TABLE} --set iceberg.table=orders")
    old.write("orders", range(30))
    wait_for_numbers(old_reader, ORDERS, range(30))
    old(f"backup create {backups}")
    old("topic branch orders trial")
    old(f"backup restore {backups} --topic orders=copy --execute")
    assert all("iceberg" not in old(f"config show topic {topic}") for topic in ("trial", "copy"))

    new(f"backup restore {backups} --execute")
    new.wait(ORDERS, "standby", "recover --activate")
    new(LIFT_HOLD)
    new.wait(ORDERS, "stopped", "--take-over")
    # The two logs get different records at the same offsets.
    new.write("orders", range(60, 120))
    old.write("orders", range(30, 60))
    wait_for_numbers(old_reader, ORDERS, range(60))
    new.error("table resume orders --skip")
    new.error("table resume orders --take-over")
    new("table resume --all --take-over --skip")
    wait_for_numbers(new_reader, ORDERS, range(120))
    old.write("orders", range(200, 203))
    old.wait(ORDERS, "stopped", "another cluster")
    old("topic delete orders")
    succeed(lambda: old(f"table drop {ORDERS}"))
    wait_for_numbers(new_reader, ORDERS, range(120))


def test_an_activation_takes_over_a_table_that_is_ahead_of_the_backup(stack: ExitStack, directory: Path) -> None:
    (old, old_reader), (new, new_reader) = site(stack, directory, "old"), site(stack, directory, "new")
    backups = (directory / "backups").as_uri()
    old(f"topic create orders {JSON_TABLE}")
    old.write("orders", range(30))
    wait_for_numbers(old_reader, ORDERS, range(30))
    old(f"backup create {backups}")
    new(f"recover {backups} --execute")
    old.write("orders", range(30, 60))
    wait_for_numbers(old_reader, ORDERS, range(60))
    assert "the source still runs" in new.error("recover --activate")
    new("recover --activate --no-fence")
    new.write("orders", range(60, 90))
    wait_for_numbers(new_reader, ORDERS, [*range(30), *range(60, 90)])


def test_a_standby_serves_the_table_and_writes_it_after_promotion(stack, directory, monkeypatch):
    old, old_reader = site(stack, directory, "old")
    monkeypatch.setattr(nodes.Ottla, "cluster_id", "c3RhbmRieS1jbHVzdGVyMQ")
    new, reader = site(stack, directory, "new")
    old(f"topic create orders {JSON_TABLE}")
    old.write("orders", range(30))
    new(f"mirror create dr --from {old.bootstrap}")
    new.wait(ORDERS, "standby")
    assert "until this cluster is promoted" in new.error("table resume orders --take-over")
    old.write("orders", range(30, 60))
    wait_for_numbers(reader, ORDERS, range(60))
    old.write("orders", range(60, 90))
    succeed(lambda: new("mirror promote dr --fence --execute"))
    new.write("orders", range(90, 120))
    wait_for_numbers(reader, ORDERS, range(120))

    new(f"mirror reverse dr --from {new.bootstrap} --execute")
    old.wait(ORDERS, "standby")
    new.write("orders", range(120, 150))
    succeed(lambda: old("mirror promote dr --fence --execute"))
    old.write("orders", range(150, 180))
    wait_for_numbers(old_reader, ORDERS, range(180))


def test_a_table_is_rebuilt_after_a_restore_without_its_warehouse(stack, directory):
    lakes = [Lake(stack, directory / name, {"iceberg.warehouse.url": (directory / f"{name}-warehouse").as_uri()})
             for name in ("old", "new")]
    old, new = (Cli(lake.bootstrap) for lake in lakes)
    backups = (directory / "backups").as_uri()
    old(f"topic create orders {JSON_TABLE}")
    old.write("orders", range(9))
    wait_for_numbers(lakes[0].pyiceberg, ORDERS, range(9))
    old(f"backup create {backups}")
    new(f"backup restore {backups} --execute")
    new(LIFT_HOLD)
    new.wait(ORDERS, "stopped", "rebuild")
    new("table rebuild orders")
    wait_for_numbers(lakes[1].pyiceberg, ORDERS, range(9))


def test_a_restore_that_loses_records_of_a_compacted_topic_stops_the_table(stack, directory):
    (old, old_reader), (new, new_reader) = site(stack, directory, "old"), site(stack, directory, "new")
    backups = (directory / "backups").as_uri()

    def put(cli, n):
        cli(f"record write orders --partition {n % 3} --key {n}", f'{{"n": {n}}}\n')

    old(f"topic create orders {JSON_TABLE} --set cleanup.policy=compact")
    for n in range(3):
        put(old, n)
    wait_for_numbers(old_reader, ORDERS, range(3))
    old(f"backup create {backups}")
    put(old, 3)
    wait_for_numbers(old_reader, ORDERS, range(4))
    new(f"backup restore {backups} --execute")
    new(LIFT_HOLD)
    new.wait(ORDERS, "stopped", "--take-over")
    new.error("table resume orders --take-over")
    new.wait(ORDERS, "stopped", "partition 0 lacks")
    new("table resume orders --skip")
    put(new, 4)
    wait_for_numbers(new_reader, ORDERS, range(5))
