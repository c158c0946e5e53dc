"""`ottla ksql-server-start` against Apache Kafka: a properties file, KSQL_* variables, a restart, headless mode."""

import contextlib
import os
import subprocess
from collections.abc import Iterator

from harness import nodes
from sql_harness import FOLDER, Api, eventually, local_url, running

HERE = FOLDER / "standalone"
STREAM = "CREATE STREAM words (word STRING) WITH (KAFKA_TOPIC='words', PARTITIONS=2, VALUE_FORMAT='JSON');"


@contextlib.contextmanager
def server(name: str, properties: str, variables: dict[str, str]) -> Iterator[None]:
    file = HERE / f"{name}.properties"
    file.write_text(f"{properties}\nksql.streams.state.dir={HERE / name}\nksql.streams.commit.interval.ms=100\n")
    with (HERE / f"{name}.log").open("ab") as log:
        process = subprocess.Popen(
            [nodes.Ottla.binary(), "ksql-server-start", file], stdout=log, stderr=log, env={**os.environ, **variables}
        )
    try:
        yield
    finally:
        process.terminate()
        assert process.wait(60) == 0


def main() -> None:
    nodes.fresh(HERE).mkdir(parents=True)
    broker, api = nodes.Apache(HERE / "broker"), Api(local_url())
    variables = {"KSQL_BOOTSTRAP_SERVERS": broker.bootstrap, "KSQL_KSQL_SERVICE_ID": "shop_"}
    with running(broker):
        for count in (1, 2):
            with server("interactive", f"listeners={api.url}\nksql.service.id=overridden", variables):
                eventually(lambda: api.http.get("/info").json()["KsqlServerInfo"]["ksqlServiceId"], "shop_")
                if count == 1:
                    api.execute(f"{STREAM} CREATE TABLE counts AS SELECT word, COUNT(*) AS n FROM words GROUP BY word;")
                api.execute("INSERT INTO words VALUES ('hello');")
                eventually(lambda: api.rows("SELECT n FROM counts WHERE word = 'hello';"), [[count]])
        (HERE / "queries.sql").write_text(
            f"SET 'auto.offset.reset' = 'earliest';\n{STREAM}\n"
            "CREATE STREAM loud AS SELECT UCASE(word) AS word FROM words;"
        )
        headless = (
            f"bootstrap.servers={broker.bootstrap}\nksql.service.id=batch_\nksql.queries.file={HERE / 'queries.sql'}"
        )
        with server("interactive", f"listeners={api.url}", variables), server("headless", headless, {}):
            eventually(lambda: api.rows("SELECT word FROM LOUD;"), [["HELLO"], ["HELLO"]])
