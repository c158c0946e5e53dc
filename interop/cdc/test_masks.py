"""What a CDC source is told to hide never reaches a topic: not by a typo, and not after a migration."""

import itertools
import json
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Consumer, KafkaError, TopicPartition

from harness import databases
from harness.eventually import eventually
from harness.plugin import kept_after_failure
from harness.servers import started
from harness.waiting import TIMEOUT_SECONDS, until
from harness.worker import start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", *databases.REQUIREMENTS["mariadb"])

SECRET = "s3cret"
ACCEPTED = "errors.accepted.distortions"
MASK, EXCLUDE = "column.mask.with.3.chars", "column.exclude.list"
INCLUDE, LISTED = "column.include.list", "{}.marks.id,{}.users.id,{}.users.note"
HASH, TRUNCATE = "column.mask.hash.v2.MD5.with.salt.pepper", "column.truncate.to.2.chars"
USERS = (f"CREATE TABLE users (id int PRIMARY KEY, a text, email varchar(40), note text);"
         f"INSERT INTO users VALUES (1, 'a', '{SECRET}', 'n');")
PARTITIONED = f"""CREATE TABLE users (id int PRIMARY KEY, email text) PARTITION BY RANGE (id);
    CREATE TABLE low PARTITION OF users FOR VALUES FROM (0) TO (10); INSERT INTO users VALUES (1, '{SECRET}');"""
NUMBERS = itertools.count(100)


class Site:
    def __init__(self, directory: Path, stack: ExitStack) -> None:
        self.api = start_built_in(stack, directory, {"connect.offset.flush.interval.ms": 300})
        self.postgres = databases.PostgresSource(directory / "postgres")
        self.postgres.configure(max_replication_slots=60)
        started(stack, self.postgres)
        self.mariadb = databases.start_binlog_source(stack, directory, "mariadb")


class Source:
    """A database and a connector of one name. `{}` in a setting stands for the schema."""

    def __init__(self, site: Site, kind: str) -> None:
        self.api, self.number, self.marks = site.api, next(NUMBERS), 0
        self.name, self.is_postgres = f"s{self.number}", kind == "postgres"
        self.server = site.postgres if self.is_postgres else site.mariadb
        self.schema = "public" if self.is_postgres else self.name
        self.server.query(f"CREATE DATABASE {self.name}")
        self.sql("CREATE TABLE marks (id int PRIMARY KEY)")

    def sql(self, statements: str) -> str:
        return self.server.sql(self.name, statements)

    def config(self, settings: dict[str, str]) -> dict[str, str]:
        own = ({"database.dbname": self.name, "status.update.interval.ms": "300"} if self.is_postgres else
               {"database.include.list": self.name, "database.server.id": str(self.number)})
        config = self.server.connector(self.name, self.api.bootstrap) | own
        del config["provide.transaction.metadata"], config["skipped.operations"]
        return config | {name: value.replace("{}", self.schema) for name, value in settings.items()}

    def create(self, settings: dict[str, str]) -> None:
        self.api.create(self.name, self.config(settings))

    def start(self, settings: dict[str, str]) -> None:
        self.create(settings)
        self.sync()

    def stop(self) -> None:
        self.api.request("PUT", f"/connectors/{self.name}/stop")
        eventually("the state", lambda: self.api.states(self.name), ["STOPPED"])

    def resume(self) -> None:
        self.api.request("PUT", f"/connectors/{self.name}/resume")

    def failure(self) -> str:
        return str(until("the task fails", lambda: self.api.failure(self.name)))

    def test(self, settings: dict[str, str]) -> Any:
        config = self.config(settings)
        return self.api.request("PUT", f"/connector-plugins/{config['connector.class']}/config/test", config)

    def sync(self) -> None:
        """Waits until the stream has passed all earlier changes. The first mark may be in a snapshot."""
        for _ in range(2):
            self.marks += 1
            self.sql(f"INSERT INTO marks VALUES ({self.marks})")
            self.wait_for("marks", self.marks)

    def wait_for(self, table: str, key: int) -> dict[str, Any]:
        """Returns the newest form of a row, once the topic has it."""
        def row() -> Any:
            assert not (failure := self.api.failure(self.name)), failure
            values = [json.loads(it) for it in self.topics().get(f"{self.name}.{self.schema}.{table}", [])]
            rows = [it["payload"].get("after") for it in values if it]
            return next((it for it in reversed(rows) if it and it["id"] == key), None)

        return dict(until(f"row {key} of {table}", row))

    def topics(self) -> dict[str, list[bytes]]:
        """The keys and values in the topics of the tables."""
        consumer = Consumer({"bootstrap.servers": self.api.bootstrap, "group.id": "test",
                             "enable.partition.eof": True, "fetch.wait.max.ms": 10})
        try:
            names = [it for it in consumer.list_topics().topics if it.startswith(f"{self.name}.")]
            found: dict[str, list[bytes]] = {it: [] for it in names}
            consumer.assign([TopicPartition(it, 0, -2) for it in names])
            unread = set(names)
            while unread:
                message = consumer.poll(TIMEOUT_SECONDS)
                assert message is not None, f"{unread} did not end"
                if (error := message.error()) and error.code() == KafkaError._PARTITION_EOF:
                    unread.discard(str(message.topic()))
                elif not error:
                    found[str(message.topic())] += [message.key() or b"null", message.value() or b"null"]
            return found
        finally:
            consumer.close()

    def leaking(self) -> list[str]:
        return [topic for topic, parts in self.topics().items() if any(SECRET.encode() in it for it in parts)]


@pytest.fixture(scope="module")
def site(request: pytest.FixtureRequest) -> Iterator[Site]:
    with kept_after_failure(request.session) as directory, ExitStack() as stack:
        yield Site(directory, stack)


@pytest.fixture(params=["postgres", "mariadb"])
def source(site: Site, request: pytest.FixtureRequest) -> Iterator[Source]:
    made = Source(site, request.param)
    yield made
    site.api.ask("DELETE", f"/connectors/{made.name}")


only_postgres = pytest.mark.parametrize("source", ["postgres"], indirect=True)
only_mariadb = pytest.mark.parametrize("source", ["mariadb"], indirect=True)


def transform(kind: str, fields: str) -> dict[str, str]:
    return {"transforms": "hide", "transforms.hide.type": f"org.apache.kafka.connect.transforms.{kind}$Value",
            f"transforms.hide.{'fields' if kind == 'MaskField' else 'exclude'}": fields}


def test_a_name_of_no_column_is_rejected(source: Source) -> None:
    source.sql(USERS)
    typos = [{MASK: "users.email"}, {HASH: "{}.users.mail"}, {TRUNCATE: r".*\.emial"},
             {EXCLUDE: "{}.users.note,users.email"}, transform("MaskField", "mail"), transform("ReplaceField", "Email")]
    for settings in typos:
        report = source.test(settings)
        assert not report["passed"] and "names no column" in str(report) and "pepper" not in str(report), report
    source.create(typos[0])
    assert "users.email names no column" in source.failure()
    assert not any(source.topics().values())


def test_a_mask_for_a_later_column_is_accepted_by_name(source: Source) -> None:
    source.start({MASK: "{}.marks.email", ACCEPTED: "unmatched-mask"})
    source.sql(f"ALTER TABLE marks ADD email text; INSERT INTO marks VALUES (9, '{SECRET}')")
    assert source.wait_for("marks", 9) == {"id": 9, "email": "***"}


#: The statements, and the table and the column that have the addresses afterwards.
MIGRATIONS = {
    "column_and_table": ("ALTER TABLE users RENAME COLUMN email TO mail; ALTER TABLE users RENAME TO people",
                         "people", "mail"),
    "swap": ("""ALTER TABLE users RENAME COLUMN email TO x; ALTER TABLE users RENAME COLUMN note TO email;
                ALTER TABLE users RENAME COLUMN x TO note""", "users", "note"),
    "name_taken": ("""ALTER TABLE users RENAME COLUMN email TO mail; ALTER TABLE users ADD email text;
                      ALTER TABLE users DROP a""", "users", "mail"),
}


@pytest.mark.parametrize(("migration", "setting", "is_stopped"), [
    ("column_and_table", MASK, False), ("column_and_table", EXCLUDE, True), ("swap", MASK, True),
    ("swap", HASH, False), ("name_taken", TRUNCATE, True),
])
def test_a_setting_follows_its_column(source: Source, migration: str, setting: str, is_stopped: bool) -> None:
    statements, table, column = MIGRATIONS[migration]
    source.sql(USERS)
    source.start({setting: "{}.users.email"})
    hidden = source.wait_for("users", 1).get("email")
    if is_stopped:
        source.stop()
    source.sql(f"{statements}; INSERT INTO {table} (id, {column}) VALUES (2, '{SECRET}')")
    source.resume()
    assert source.wait_for(table, 2).get(column) == hidden
    source.stop()
    source.api.request("DELETE", f"/connectors/{source.name}/offsets")
    source.sql(f"INSERT INTO {table} (id, {column}) VALUES (3, '{SECRET}')")
    source.resume()
    assert source.wait_for(table, 3).get(column) == hidden
    assert not source.leaking()


@pytest.mark.parametrize("is_stopped", [False, True], ids=["running", "stopped"])
def test_a_swap_publishes_no_column_that_the_include_list_lacks(source: Source, is_stopped: bool) -> None:
    source.sql(USERS)
    source.start({INCLUDE: LISTED})
    if is_stopped:
        source.stop()
    source.sql(f"{MIGRATIONS['swap'][0]}; INSERT INTO users (id, note) VALUES (2, '{SECRET}')")
    source.resume()
    assert "which column.include.list leaves out" in source.failure()
    assert not source.leaking()
    source.create({INCLUDE: LISTED + ",{}.users.email,{}.users.x"})
    until("the restart", lambda: not source.api.failure(source.name))
    assert source.wait_for("users", 2)["note"] == SECRET


def test_other_migrations_pass_an_include_list(source: Source) -> None:
    source.sql(USERS)
    source.start({INCLUDE: LISTED})
    source.stop()
    source.sql(f"""INSERT INTO users VALUES (2, 'a', '{SECRET}', 'old'); ALTER TABLE users DROP a;
        ALTER TABLE users RENAME COLUMN email TO mail; ALTER TABLE users RENAME COLUMN note TO former;
        ALTER TABLE users ADD note text; INSERT INTO users VALUES (3, '{SECRET}', 'old', 'new')""")
    source.resume()
    assert source.wait_for("users", 3) == {"id": 3, "note": "new"}
    source.sync()
    assert not source.leaking()


@only_mariadb
def test_statements_are_not_published_beside_a_mask(source: Source) -> None:
    source.sql(USERS)
    settings = {"connector.class": "io.debezium.connector.mysql.MySqlConnector", "include.query": "true"}
    for hiding in ({MASK: "{}.users.email"}, {INCLUDE: LISTED}, transform("ReplaceField", "email")):
        report = source.test(settings | hiding)
        assert not report["passed"] and "in source.query" in str(report), report


def test_the_connection_test_knows_the_renames_of_its_source(source: Source) -> None:
    source.sql(USERS)
    settings = {MASK: "{}.users.email", "name": source.name, "table.include.list": "{}.users,{}.marks"}
    source.start(settings)
    source.stop()
    source.sql("DELETE FROM marks; ALTER TABLE users RENAME COLUMN email TO mail")
    report = source.test(settings)
    assert report["passed"] and "***" in str(report["samples"]) and SECRET not in str(report), report
    assert not source.test(settings | {"name": "another"})["passed"]


@pytest.mark.parametrize("kind", ["blocking", "incremental"])
def test_a_signaled_snapshot_is_ahead_of_a_rename(source: Source, kind: str) -> None:
    source.sql(f"{USERS} CREATE TABLE signals (id varchar(64) PRIMARY KEY, type varchar(32), data varchar(2048))")
    source.start({MASK: "{}.users.email", "signal.data.collection": "{}.signals"})
    source.stop()
    signal = json.dumps({"data-collections": [f"{source.schema}.users"], "type": kind})
    source.sql(f"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{signal}');"
               "ALTER TABLE users RENAME COLUMN email TO mail")
    source.resume()
    eventually("the row", lambda: source.wait_for("users", 1).get("mail"), "***")
    source.sync()
    assert not source.leaking()


def test_a_dropped_column_hides_no_other(source: Source) -> None:
    source.sql(USERS)
    source.start({EXCLUDE: "{}.users.email"})
    source.stop()
    source.sql(f"INSERT INTO users VALUES (2, 'a', '{SECRET}', 'n'); ALTER TABLE users DROP a;"
               "ALTER TABLE users ADD a text; INSERT INTO users (id, a) VALUES (3, 'new')")
    source.resume()
    assert source.wait_for("users", 3)["a"] == "new"
    source.sql("ALTER TABLE users DROP email")
    source.stop()
    source.resume()
    source.sync()
    assert not source.leaking()


@only_postgres
def test_partitions_inherit_a_mask_for_good(source: Source) -> None:
    source.sql(PARTITIONED)
    source.start({MASK: "public.users.email"})
    source.sql(f"""CREATE TABLE high (email text, id int NOT NULL);
        ALTER TABLE users ATTACH PARTITION high FOR VALUES FROM (10) TO (20);
        INSERT INTO users VALUES (11, '{SECRET}')""")
    assert source.wait_for("high", 11)["email"] == "***"
    source.stop()
    source.sql(f"""ALTER TABLE users DETACH PARTITION low; ALTER TABLE low RENAME email TO mail;
        INSERT INTO low VALUES (2, '{SECRET}')""")
    source.resume()
    assert source.wait_for("low", 2)["mail"] == "***"
    assert not source.leaking()


@only_postgres
def test_the_last_changes_of_a_dropped_table(source: Source) -> None:
    source.sql(USERS)
    source.start({MASK: "public.users.email"})
    source.stop()
    source.sql(f"""ALTER TABLE users RENAME TO people; INSERT INTO people VALUES (2, 'a', '{SECRET}');
        ALTER TABLE people RENAME email TO mail; INSERT INTO people VALUES (3, 'a', '{SECRET}'); DROP TABLE people""")
    source.resume()
    assert "public.people has been dropped" in source.failure()
    assert not source.leaking()


@only_postgres
@pytest.mark.parametrize("other", ["a", "note"])
def test_a_swap_in_a_dropped_table(source: Source, other: str) -> None:
    source.sql(USERS)
    source.start({MASK: "public.users.email"})
    source.stop()
    source.sql(f"""ALTER TABLE users RENAME email TO x; ALTER TABLE users RENAME {other} TO email;
        ALTER TABLE users RENAME x TO {other}; INSERT INTO users VALUES (2, 'a', '{SECRET}'); DROP TABLE users""")
    source.resume()
    source.sql("INSERT INTO marks VALUES (9)")
    assert "public.users has been dropped" in source.failure()
    assert not source.leaking()


@only_postgres
def test_a_dropped_table_whose_columns_have_stayed(source: Source) -> None:
    source.sql(USERS + "ALTER TABLE users DROP a")
    source.start({MASK: "public.users.email"})
    source.stop()
    source.sql(f"INSERT INTO users VALUES (2, '{SECRET}'); DROP TABLE users")
    source.resume()
    assert source.wait_for("users", 2)["email"] == "***"


@only_postgres
@pytest.mark.parametrize("end", ["ALTER TABLE users DETACH PARTITION high", "DROP TABLE high"], ids=["detach", "drop"])
def test_a_partition_that_the_source_has_never_seen(source: Source, end: str) -> None:
    source.sql(PARTITIONED + "CREATE PUBLICATION everything FOR ALL TABLES")
    settings = {MASK: "public.users.email", "publication.name": "everything", "publication.autocreate.mode": "disabled"}
    source.start(settings)
    source.stop()
    source.sql(f"""CREATE TABLE high PARTITION OF users FOR VALUES FROM (10) TO (20);
        INSERT INTO users VALUES (11, '{SECRET}'); {end}""")
    source.resume()
    assert "public.high may be a detached or dropped partition" in source.failure()
    source.create(settings | {MASK: "public.(users|high).email"})
    until("the restart", lambda: not source.api.failure(source.name))
    assert source.wait_for("high", 11)["email"] == "***"
    assert not source.leaking()


@only_postgres
def test_a_table_that_only_looks_like_a_partition(source: Source) -> None:
    """The parent has no partition, so no captured table has the masked column."""
    source.sql("""CREATE TABLE users (id int PRIMARY KEY, email text) PARTITION BY RANGE (id);
        CREATE TABLE earlier (id int PRIMARY KEY, email text); ALTER TABLE earlier ALTER id TYPE bigint,
        ALTER email TYPE varchar(40); INSERT INTO earlier VALUES (1, 'clear')""")
    settings = {MASK: "public.users.email"}
    assert source.test(settings)["passed"]
    source.start(settings)
    source.sql("CREATE TABLE later (id int PRIMARY KEY, email text); INSERT INTO later VALUES (1, 'clear')")
    assert [source.wait_for(it, 1)["email"] for it in ("earlier", "later")] == ["clear", "clear"]


@only_postgres
@pytest.mark.parametrize(("kind", "distortion"), [("MaskField", "masked-key"), ("ReplaceField", "excluded-key")])
def test_a_key_column_that_a_transform_hides_stops_the_source(source: Source, kind: str, distortion: str) -> None:
    source.sql(f"CREATE TABLE users (email varchar(40) PRIMARY KEY, id int); INSERT INTO users VALUES ('{SECRET}', 1)")
    source.create(transform(kind, "email"))
    assert source.failure().endswith(f"{ACCEPTED}={distortion}")
    assert not source.leaking()


@only_postgres
def test_dropped_partitions_leave_room_for_new_ones(source: Source) -> None:
    """The record has room for fewer than 1,200 columns with such a name."""
    column = "e" * 63
    source.sql(f"CREATE TABLE users (id int PRIMARY KEY, {column} text) PARTITION BY LIST (id)")
    source.start({MASK: f"public.users.{column}", "publish.via.partition.root": "true"})
    for first in range(0, 1600, 400):
        numbers = range(first, first + 400)
        source.sql("".join(f"CREATE TABLE p{n} PARTITION OF users FOR VALUES IN ({n});" for n in numbers))
        wait_for_checks(source, 2)
        source.sql(f"DROP TABLE {', '.join(f'p{n}' for n in numbers)}")
    source.sync()


def wait_for_checks(source: Source, count: int) -> None:
    """Each periodic check of the publication adds a new table."""
    for _ in range(count):
        table = f"probe{next(NUMBERS)}"
        source.sql(f"CREATE TABLE {table} (id int PRIMARY KEY); INSERT INTO {table} VALUES (1)")
        source.wait_for(table, 1)


@only_mariadb
@pytest.mark.parametrize("statements", [
    ("CREATE TABLE old (id int PRIMARY KEY, email text); ALTER TABLE users EXCHANGE PARTITION low WITH TABLE old"),
    "ALTER TABLE users CONVERT PARTITION low TO TABLE old",
], ids=["exchange", "convert"])
def test_a_partition_that_becomes_a_table(source: Source, statements: str) -> None:
    source.sql(f"""CREATE TABLE users (id int PRIMARY KEY, email text) PARTITION BY RANGE (id)
        (PARTITION low VALUES LESS THAN (10), PARTITION high VALUES LESS THAN (20));
        INSERT INTO users VALUES (1, '{SECRET}')""")
    source.start({MASK: "{}.users.email"})
    source.sql(f"{statements}; INSERT INTO old VALUES (2, '{SECRET}')")
    assert source.wait_for("old", 2)["email"] == "***"
    assert not source.leaking()


@only_mariadb
def test_a_swap_in_a_purged_binlog_stops_the_new_snapshot(source: Source) -> None:
    source.sql(USERS)
    settings = {MASK: "{}.users.email", "snapshot.mode": "when_needed"}
    source.start(settings)
    source.stop()
    current = source.sql("SHOW MASTER STATUS").split()[0]
    source.sql(MIGRATIONS["swap"][0])
    purge = "FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY; SHOW BINARY LOGS"
    until("the purge", lambda: current not in source.sql(purge))
    source.resume()
    assert "DDL that the source could not read" in source.failure()
    source.create(settings | {MASK: "{}.users.note"})
    until("the restart", lambda: not source.api.failure(source.name))
    source.sync()
    assert not source.leaking()


def test_an_excluded_key_column_stops_the_source_until_it_is_accepted(source: Source) -> None:
    source.sql(f"CREATE TABLE users (email varchar(40) PRIMARY KEY, id int); INSERT INTO users VALUES ('{SECRET}', 1)")
    settings = {EXCLUDE: "{}.users.email"}
    assert not source.test(settings)["passed"]
    source.create(settings)
    assert source.failure().endswith(f"{ACCEPTED}=excluded-key")
    assert not source.leaking()
    source.create(settings | {ACCEPTED: "excluded-key"})
    until("the restart", lambda: not source.api.failure(source.name))
    assert source.wait_for("users", 1) == {"id": 1}


@pytest.mark.parametrize(("kind", "hidden"), [("MaskField", ""), ("ReplaceField", None)])
def test_a_transform_reaches_into_change_events(source: Source, kind: str, hidden: str | None) -> None:
    """The table `marks` lacks the column."""
    source.sql(USERS + ("ALTER TABLE users REPLICA IDENTITY FULL" if source.is_postgres else ""))
    source.start(transform(kind, "email"))
    source.sql("UPDATE users SET id = 2; UPDATE users SET note = 'm'")
    source.sync()
    assert source.wait_for("users", 2).get("email") == hidden
    source.sql("ALTER TABLE users RENAME COLUMN email TO mail; DELETE FROM users")
    assert "add mail to transforms.hide." in source.failure()
    assert not source.leaking()
