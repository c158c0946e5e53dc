"""`ottla ksql-server-start` against Apache Kafka: a properties file, KSQL_* variables, a restart, headless mode."""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

import pytest
from sql_harness import Api, eventually, local_url

from harness import nodes
from harness.local_cluster import start
from harness.servers import output

STREAM = "CREATE STREAM words (word STRING) WITH (KAFKA_TOPIC='words', PARTITIONS=2, VALUE_FORMAT='JSON');"


def producer_epochs(bootstrap: str, topic: str, partition: int) -> list[int]:
    table = output(nodes.Ottla.binary(), "kafka-transactions", "--bootstrap-server", bootstrap, "describe-producers",
                   "--topic", topic, "--partition", partition)
    return [int(line.split()[1]) for line in table.splitlines()[1:] if line.strip()]


@contextlib.contextmanager
def server(directory: pathlib.Path, name: str, properties: str, variables: dict[str, str]) -> Iterator[None]:
    file = directory / f"{name}.properties"
    file.write_text(f"{properties}\nksql.streams.state.dir={directory / name}\nksql.streams.commit.interval.ms=100\n")
    with (directory / f"{name}.log").open("ab") as log:
        process = subprocess.Popen(
            [nodes.Ottla.binary(), "ksql-server-start", file], stdout=log, stderr=log, env={**os.environ, **variables}
        )
    try:
        yield
    finally:
        process.terminate()
        assert process.wait(60) == 0


@pytest.mark.requires("Apache Kafka")
def test_standalone(directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
    broker, api = start(stack, nodes.Apache(directory / "broker"), kill=False), Api(local_url())
    variables = {"KSQL_BOOTSTRAP_SERVERS": broker.bootstrap, "KSQL_KSQL_SERVICE_ID": "shop_"}
    # With transactions, the producer epochs below would count the commits.
    properties = f"listeners={api.url}\nksql.service.id=overridden\nksql.streams.processing.guarantee=at_least_once"
    for count in (1, 2):
        with server(directory, "interactive", properties, variables):
            eventually(lambda: api.http.get("/info").json()["KsqlServerInfo"]["ksqlServiceId"], "shop_")
            if count == 1:
                api.execute(f"{STREAM} CREATE TABLE counts AS SELECT word, COUNT(*) AS n FROM words GROUP BY word;")
            api.execute("INSERT INTO words VALUES ('hello');")
            eventually(lambda: api.rows("SELECT n FROM counts WHERE word = 'hello';"), [[count]])
    # The task's second owner has written with the producer ID of the first, and the next epoch.
    assert [epochs for at in (0, 1) if (epochs := producer_epochs(broker.bootstrap, "COUNTS", at))] == [[1]]
    (directory / "queries.sql").write_text(
        f"SET 'auto.offset.reset' = 'earliest';\n{STREAM}\n"
        "CREATE STREAM loud AS SELECT UCASE(word) AS word FROM words;"
    )
    headless = (
        f"bootstrap.servers={broker.bootstrap}\nksql.service.id=batch_\nksql.queries.file={directory / 'queries.sql'}"
    )
    with (
        server(directory, "interactive", f"listeners={api.url}", variables),
        server(directory, "headless", headless, {}),
    ):
        eventually(lambda: api.rows("SELECT word FROM LOUD;"), [["HELLO"], ["HELLO"]])
        # These brokers have no summaries, so the records are read.
        for sql, rows in (
            ("SELECT count(*) FROM words", ["[2]"]),
            ("SELECT word FROM words ORDER BY _timestamp DESC LIMIT 1", ['["hello"]']),
            ("SELECT count(*) FROM words WHERE _timestamp BETWEEN now() - interval '1 hour' AND now()", ["[2]"]),
            ("SELECT count(*) FROM words WHERE _timestamp < now() - interval '1 hour'", ["[0]"]),
        ):
            assert api.post("/query-stream", {"sql": sql, "dialect": "postgres"}).text.splitlines()[1:] == rows, sql
