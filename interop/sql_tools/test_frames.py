"""DuckDB, ADBC and pandas read and write typed rows."""

import contextlib
import datetime
import decimal
import importlib.resources

import adbc_driver_postgresql.dbapi
import duckdb
import pandas
import pyarrow
import sqlalchemy

from standard_sql.standard_node import Connection

NOON = datetime.datetime.fromisoformat("2024-05-06 12:00:00.5")


def test_duckdb(sql: Connection, url: str) -> None:
    sql.execute("""CREATE SCHEMA pond;
        CREATE TABLE pond.ducks (id int PRIMARY KEY, name text, price numeric(6, 2), seen timestamp, tags text[]);
        INSERT INTO pond.ducks VALUES (1, 'ann', 1.5, '2024-05-06 12:00:00.5', '{a,b}'), (2, NULL, NULL, NULL, NULL);
        CREATE MATERIALIZED VIEW pond.counted AS SELECT count(*) FROM pond.ducks""")
    extensions = importlib.resources.files("duckdb_extension_postgres_scanner") / "extensions"
    with duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 2}) as duck:
        duck.execute(f"LOAD '{extensions}/v{duckdb.__version__}/postgres_scanner.duckdb_extension'")
        duck.execute(f"ATTACH '{url}' AS reader (TYPE postgres, READ_ONLY); ATTACH '{url}' AS pg (TYPE postgres)")
        rows = [(1, "ann", decimal.Decimal("1.50"), NOON, ["a", "b"]), (2, None, None, None, None)]
        for query, expected in (
            ("FROM reader.pond.ducks ORDER BY id", rows),
            ("FROM pg.pond.ducks WHERE name = 'ann'", rows[:1]),
            ("SELECT count(*) FROM pg.pond.ducks", [(2,)]),
            ("FROM pg.pond.counted", [(2,)]),
            ("FROM postgres_query('pg', 'SELECT max(id) FROM pond.ducks')", [(2,)]),
        ):
            assert duck.execute(query).fetchall() == expected, query
        duck.execute("CREATE TABLE pg.pond.copied AS FROM reader.pond.ducks WHERE id = 1")
        duck.execute("INSERT INTO pg.pond.copied (id) VALUES (2)")
    assert sql.execute("TABLE pond.copied ORDER BY id").fetchall() == rows


def test_adbc(url: str) -> None:
    columns = {"id": [1, 2], "name": ["a", None], "share": [0.5, 1], "seen": [NOON, None], "tags": [[1], [2, 3]]}
    table = pyarrow.table(columns)
    with adbc_driver_postgresql.dbapi.connect(url) as connection, connection.cursor() as cursor:
        assert cursor.adbc_ingest("arrows", table, mode="replace") == 2
        connection.commit()
        cursor.execute("SELECT * FROM arrows ORDER BY id")
        assert cursor.fetch_arrow_table() == table
        cursor.execute("SELECT 1, name FROM arrows WHERE id = $1", (1,))
        assert cursor.fetchall() == [(1, "a")]
        assert connection.adbc_get_table_schema("arrows") == table.schema
        objects = connection.adbc_get_objects(
            catalog_filter="postgres", db_schema_filter="public", table_name_filter="arrows"
        )
        [described] = objects.read_all().to_pylist()[0]["catalog_db_schemas"][0]["db_schema_tables"]
        assert {it["column_name"] for it in described["table_columns"]} == set(columns)


def test_pandas(url: str, stack: contextlib.ExitStack) -> None:
    engine = sqlalchemy.create_engine(url.replace("postgresql", "postgresql+psycopg"))
    stack.callback(engine.dispose)
    frame = pandas.DataFrame({"name": ["a", "b"], "share": [0.5, 1.0], "seen": [NOON, NOON]})
    for mode, copies in (("fail", 1), ("append", 2), ("replace", 1)):
        frame.to_sql("frames", engine, if_exists=mode)
        found = pandas.read_sql("frames", engine, index_col="index").sort_index()
        assert found.to_numpy().tolist() == sorted(frame.to_numpy().tolist() * copies), mode
    [index] = sqlalchemy.inspect(engine).get_indexes("frames")
    assert (index["name"], index["column_names"], index["unique"]) == ("ix_frames_index", ["index"], False)
