"""A source with only its required settings keeps topics and targets equal to their tables.

Each database gets it in another way: by the console's form, the REST API or the command line. Every statement of
the generated history has to succeed. HISTORY_ROUND selects other seeds, and shifts the ways.
"""

import json
import os
import random
import signal
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pymysql
import pytest
from histories import topics
from histories.clusters import OneNode
from histories.comparison import differences
from histories.databases import NAMESPACE, PASSWORD, MySql, Postgres, start_source
from histories.statements import MySqlStatements, PostgresStatements, Statements, Step, Table, Type

from harness import databases, jars
from harness.nodes import HERE, free_port
from harness.servers import LOOPBACK, output, started
from harness.waiting import expect, succeed, until
from harness.worker import ConnectApi, Worker

pytestmark = pytest.mark.requires("PostgreSQL")

ROUND = int(os.environ.get("HISTORY_ROUND", "0"))
#: A killed sink keeps its partitions for 45 seconds, and a source looks at the catalog every 10.
SECONDS = 120
#: What Debezium's JDBC sink writes to a table that it creates, without propagated source types.
PLAIN_TYPES = {"integer", "int", "bigint", "numeric(9,2)", "decimal(9,2)", "text", "longtext", "varchar(300)", "date"}
#: They have values that Debezium's types cannot hold, at which the source stops.
NARROWED_TYPES = {"interval", "bigint unsigned"}
SINK = {"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "connection.username": "postgres",
        "connection.password": "unused", "insert.mode": "upsert", "primary.key.mode": "record_key",
        "delete.enabled": "true", "schema.evolution": "basic"}
MARIADB = pytest.param("mariadb", marks=pytest.mark.requires(*databases.REQUIREMENTS["mariadb"]))
DATABASES = ["postgres15", pytest.param("postgres18", marks=pytest.mark.requires("micromamba")), MARIADB]
Config = dict[str, str]


class MariaDb(MySql):
    def __init__(self, stack: ExitStack, directory: Path) -> None:
        flags = ["--default-time-zone=+00:00", "--innodb-flush-log-at-trx-commit=2"]
        self.server, self.address = databases.MariaDb(directory, flags), LOOPBACK
        self.server.stop_signal = signal.SIGKILL
        stack.callback(self.server.stop)
        self.start()
        self.server.create_shop()
        self.query("CREATE DATABASE uncaptured")
        self.query("CREATE TABLE uncaptured.template (id int, a text CHARSET gbk)")

    def start(self) -> None:
        self.server.start()
        self.connection = pymysql.connect(host=LOOPBACK, port=self.server.port, user="root", autocommit=True, conv={})


def usable(statements: Statements, types: Sequence[Type]) -> Sequence[Type]:
    """The JDBC sinks read the first table, so it has plain types."""
    types = [it for it in types if it.sql not in NARROWED_TYPES and not it.unsupported]
    return types if statements.tables else [it for it in types if it.sql in PLAIN_TYPES]


def prepared(statements: Statements, table: Table) -> Table:
    """Partitions would have topics of their own. The next table gets other types."""
    table.partitions = 0
    statements.unused_types = []
    return table


class PostgresHistory(PostgresStatements):
    def types(self) -> Sequence[Type]:
        return usable(self, super().types())

    def create_table(self, table: Table) -> None:
        super().create_table(prepared(self, table))


class MariaDbHistory(MySqlStatements):
    def types(self) -> Sequence[Type]:
        return usable(self, super().types())

    def create_table(self, table: Table) -> None:
        super().create_table(prepared(self, table))


class Pipeline:
    def __init__(self, stack: ExitStack, directory: Path, database: str) -> None:
        self.stack, self.directory, self.database = stack, directory, database
        self.source = (MariaDb(stack, directory / "source") if database == "mariadb" else
                       start_source(stack, directory / "source", LOOPBACK, database))
        self.console = f"http://{LOOPBACK}:{free_port()}"
        self.cluster = OneNode(stack, directory, {"console.listeners": self.console})
        self.bootstrap = self.cluster.node.bootstrap
        self.api = ConnectApi(self.cluster.listeners["connect.listeners"], self.bootstrap)
        until("Kafka Connect is ready", self.api.is_ready)
        #: The target's table of each sink, and the API of its worker.
        self.sinks: dict[str, ConnectApi] = {}

    def required(self, name: str, tables: str) -> Config:
        """The required settings of a source, and its tables."""
        config = {"name": name, "database.hostname": LOOPBACK, "database.port": str(self.source.server.port),
                  "database.user": "cdc", "database.password": PASSWORD, "topic.prefix": name,
                  "table.include.list": rf"{NAMESPACE}\.{tables}"}
        if self.database != "mariadb":
            return config | {"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
                             "database.dbname": "postgres"}
        return config | {"connector.class": databases.MariaDb.connector_class, "database.server.id": str(free_port()),
                         "schema.history.internal.kafka.bootstrap.servers": self.bootstrap,
                         "schema.history.internal.kafka.topic": f"{name}-history"}

    def by_form(self, config: Config) -> None:
        """The requests of `pages/connectors/form.tsx` for Test and for Create."""
        console = ConnectApi(f"{self.console}/api/connect", self.bootstrap)
        plugin = f"/connector-plugins/{config['connector.class']}/config"
        validation = console.request("PUT", f"{plugin}/validate", config)
        assert (validation["error_count"], validation.get("warnings")) == (0, None), validation
        report = console.request("PUT", f"{plugin}/test", config)
        assert report["passed"], report
        console.request("POST", "/connectors", {"name": config["name"], "config": config})

    def by_rest(self, config: Config) -> None:
        self.api.create(config["name"], config)

    def by_command(self, config: Config) -> None:
        file = self.directory / f"{config['name']}.json"
        file.write_text(json.dumps({"name": config["name"], "config": config}))
        for command in ("test", "create"):
            output(self.cluster.node.binary(), "connector", command, file, "--connect", self.api.url)

    def add_sink(self, name: str, api: ConnectApi, target: Postgres, table: str) -> None:
        api.create(name, SINK | {"topics": f"shop.{NAMESPACE}.{table}", "collection.name.format": name,
                                 "connection.url": f"jdbc:postgresql://{LOOPBACK}:{target.server.port}/postgres"})
        self.sinks[name] = api

    def run(self, steps: Iterable[Step]) -> None:
        """Prints the statements, which pytest shows after a failure."""
        for step in steps:
            print(*(f"{statement};" for statement in step.sql(NAMESPACE)), sep="\n")
            error = self.source.run(step, NAMESPACE)
            assert not error, f"a statement of the application has failed: {error}"
        # A table that is not captured, and has no key.
        for statement in ("INSERT INTO {} VALUES (1)", "UPDATE {} SET a = 2", "DELETE FROM {}"):
            self.source.query(statement.format(f"{NAMESPACE}.links"))

    def wait(self, what: str, obstacles: Callable[[], Iterable[str]]) -> None:
        def check() -> None:
            for name, api in ({"shop": self.api} | self.sinks).items():
                if failure := api.failure(name):
                    pytest.fail(f"{name} has failed: {failure}", False)
            found = list(obstacles())
            expect(not found, "\n".join([f"expected: {what}", *found[:20]]))

        succeed(check, SECONDS)
        print(f"-- {what}")

    def differences(self, target: Postgres, steady: str) -> Iterator[str]:
        tables = self.source.tables(NAMESPACE)
        assert steady in [it.name for it in tables]
        for table in tables:
            expected = self.source.select(table, self.source.path(table))
            found = topics.rows(self.bootstrap, f"shop.{NAMESPACE}.{table.name}")
            # No event is needed for a dropped column.
            found = [{name: row.get(name, "no field") for name in table.columns} for row in found]
            yield from (f"topic: {it}" for it in differences(table, expected, found))
            for sink in self.sinks if table.name == steady else ():
                expect(target.query(f"SELECT to_regclass('{sink}')") != [(None,)], f"there is no table {sink}")
                yield from (f"{sink}: {it}" for it in differences(table, expected, target.select(table, sink)))


class History:
    def __init__(self, stack: ExitStack, directory: Path, database: str, number: int) -> None:
        seed = ROUND * 101 + number
        self.dice = random.Random(f"faults {seed}")
        self.pipeline = pipeline = Pipeline(stack, directory, database)
        kind = MariaDbHistory if database == "mariadb" else PostgresHistory
        self.statements = statements = kind(database, seed, has_odd_names=False)
        namespace, *tables = statements.take()
        assert not pipeline.source.run(namespace, NAMESPACE)
        pipeline.source.query(f"CREATE TABLE {NAMESPACE}.links (a int)")
        pipeline.run([*tables, *statements.first_rows()])
        ways = [pipeline.by_form, pipeline.by_rest, pipeline.by_command]
        ways[(ROUND + number) % len(ways)](pipeline.required("shop", "t.*"))
        self.target = Postgres(stack, directory / "target", LOOPBACK)
        pipeline.add_sink("built_in", pipeline.api, self.target, statements.steady.name)

    def add_debezium(self) -> None:
        """Kafka's converter would replace NULL with the column's default."""
        pipeline = self.pipeline
        project = (HERE / "connect" / "sinks" / "plugins.xml").read_text()
        worker = Worker(pipeline.directory / "jvm", pipeline.bootstrap, kind="apache",
                        settings={"value.converter.replace.null.with.default": "false"},
                        plugins=[jars.of_project("debezium-connector-jdbc", project)])
        pipeline.add_sink("debezium", started(pipeline.stack, worker), self.target, self.statements.steady.name)

    def check(self, when: str) -> None:
        compare = partial(self.pipeline.differences, self.target, self.statements.steady.name)
        self.pipeline.wait(f"topics and targets equal the source {when}", compare)

    def changes(self, migrations: int) -> list[Step]:
        """The table of the sinks is truncated, or gets a column with a default."""
        statements = self.statements
        statements.add_required_column(statements.steady)
        first = statements.changes(self.dice.sample(statements.migrations(), migrations))
        for table in self.dice.sample(statements.tables, 2)[:self.dice.randint(1, 2)]:
            statements.truncate(table)
        return [*first, *statements.inserts(3), *statements.changes()]

    def crash(self, part: str) -> None:
        """Kills the node or the source database in the middle of the changes."""
        pipeline, steps = self.pipeline, self.changes(3)
        at = self.dice.randrange(len(steps) // 2, len(steps))
        pipeline.run(steps[:at])
        if part == "node":
            pipeline.cluster.kill_node(self.dice)
            pipeline.run(steps[at:])
            pipeline.cluster.start()
        else:
            pipeline.source.crash()
            pipeline.source.start()
            pipeline.run(steps[at:])
        self.check(f"after the {part} was killed")


def test_short(stack: ExitStack, directory: Path) -> None:
    history = History(stack, directory, "postgres15", 0)
    history.check("at the start")
    history.pipeline.run(history.changes(2))
    history.check("after migrations")


@pytest.mark.requires("Apache Kafka")
@pytest.mark.parametrize("database", DATABASES)
def test_a_history_under_kills(stack: ExitStack, directory: Path, database: str) -> None:
    history = History(stack, directory, database, 3 + ["postgres15", "postgres18", "mariadb"].index(database))
    history.add_debezium()
    history.check("at the start")
    for part in ("node", "source"):
        history.crash(part)


@pytest.mark.parametrize("database", DATABASES)
def test_an_outbox_sends_each_message_once(stack: ExitStack, directory: Path, database: str) -> None:
    pipeline = Pipeline(stack, directory, database)
    query, outbox = pipeline.source.query, f"{NAMESPACE}.outbox"
    sent: list[str] = []

    def insert() -> None:
        sent.append(f"message {len(sent)}")
        query(f"INSERT INTO {outbox} (id, aggregatetype, aggregateid, payload) "
              f"VALUES ('{len(sent)}', 'order', '1', '{sent[-1]}')")

    def received() -> list[str]:
        return [value["payload"] for _, value in topics.records(pipeline.bootstrap, "outbox.event.order")]

    def send() -> None:
        insert()
        pipeline.wait(f"{sent[-1]} arrives", lambda: [] if sent[-1] in received() else ["it is missing"])

    def has_new_column() -> Iterator[str]:
        rows = topics.rows(pipeline.bootstrap, f"witness.{outbox}")
        yield from (str(row) for row in rows if row.get("state") != "open")

    query(f"CREATE SCHEMA {NAMESPACE}")
    query(f"CREATE TABLE {outbox} (id varchar(9) PRIMARY KEY, aggregatetype text, aggregateid text, payload text)")
    insert()
    router = {"transforms": "outbox", "transforms.outbox.type": "io.debezium.transforms.outbox.EventRouter"}
    pipeline.by_rest(pipeline.required("shop", "outbox") | router)
    # A plain source shows when the table would have been read again.
    own_slot = {} if database == "mariadb" else {"slot.name": "witness"}
    pipeline.by_rest(pipeline.required("witness", "outbox") | own_slot)
    send()
    pipeline.wait("the witness has the rows",
                  lambda: [] if len(topics.rows(pipeline.bootstrap, f"witness.{outbox}")) == 2 else ["it lacks one"])
    query(f"ALTER TABLE {outbox} ADD state varchar(9) NOT NULL DEFAULT 'open'")
    send()
    pipeline.wait("the witness has read the table again", has_new_column)
    send()
    # A source is at-least-once, so the offset has to be stored before the kill.
    pipeline.api.request("PUT", "/connectors/shop/stop")
    until("the source has stopped", lambda: pipeline.api.states("shop") == ["STOPPED"])
    pipeline.cluster.kill_node(random.Random())
    insert()
    query(f"TRUNCATE {outbox}")
    pipeline.cluster.start()
    succeed(lambda: pipeline.api.request("PUT", "/connectors/shop/resume"))
    send()
    assert received() == sent
