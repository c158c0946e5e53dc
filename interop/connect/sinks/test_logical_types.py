"""With logical.types=true, dates, timestamps and decimals keep their meaning in Parquet and OpenSearch."""

import io
import json

import boto3
import duckdb
import fastavro
import pytest
import web
from topics import Topics

from harness import nodes
from harness.servers import Minio, Postgres, started
from harness.waiting import until
from harness.worker import STRING, ConnectApi, start_built_in

pytestmark = pytest.mark.requires("PostgreSQL", "micromamba", "curl")

SINK = {"topics": "shop.public.t", "logical.types": "true", "key.converter": STRING}


@pytest.fixture
def connect(stack, directory):
    server, connect = started(stack, Postgres(directory / "postgres")), start_built_in(stack, directory)
    server.sql("postgres", """
        CREATE TABLE t (id int PRIMARY KEY, day date, local timestamp, instant timestamptz, n numeric, days date[]);
        INSERT INTO t VALUES (1, '1960-03-04', '1969-12-31 23:59:59.999999', '2020-01-01 01:00:00.25+01', 1.50,
                              '{2020-01-02,NULL}'), (2, 'infinity', '-infinity', NULL, NULL, NULL)""")
    connect.create("cdc", {
        "connector.class": "PostgresConnector", "database.hostname": "127.0.0.1", "database.port": server.port,
        "database.user": "postgres", "database.dbname": "postgres", "topic.prefix": "shop",
        "transforms": "row", "transforms.row.type": "io.debezium.transforms.ExtractNewRecordState",
    })
    return connect


def parquet(stack, directory, connect, config):
    """Returns the column types of the sink's first file, and its rows as DuckDB prints them."""
    store = started(stack, Minio(directory / "minio"))
    connect.create("lake", store.sink("lake") | SINK | config
                   | {"format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat"})
    (key,) = until("there is a file", lambda: store.objects("lake"))
    s3 = boto3.client("s3", "us-east-1", endpoint_url=store.url, aws_access_key_id=Minio.KEY,
                      aws_secret_access_key=Minio.SECRET)
    s3.download_file("lake", key, str(directory / "file.parquet"))
    database = duckdb.connect()
    database.sql("SET TimeZone = 'UTC'")
    rows = database.read_parquet(str(directory / "file.parquet"))
    return [str(it) for it in rows.types], rows.project("COLUMNS(*)::VARCHAR").fetchall()


def test_cdc_in_parquet(stack, directory, connect):
    types, rows = parquet(stack, directory, connect, {"flush.size": 2})
    assert types == ["INTEGER", "DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE", "VARCHAR", "DATE[]"]
    assert rows == [
        ("1", "1960-03-04", "1969-12-31 23:59:59.999999", "2020-01-01 00:00:00.25+00", "1.5", "[2020-01-02, NULL]"),
        ("2", "infinity", "-infinity", None, None, None),
    ]


def test_avro_in_parquet(stack, directory):
    registry = ConnectApi(f"http://127.0.0.1:{nodes.free_port()}", "")
    connect = start_built_in(stack, directory, {"schema.registry.listeners": registry.url})
    schema = {"type": "record", "name": "Row", "fields": [
        {"name": "at", "type": ["null", {"type": "long", "logicalType": "timestamp-micros"}]},
        {"name": "local", "type": {"type": "long", "logicalType": "local-timestamp-millis"}},
    ]}
    schema_id = registry.request("POST", "/subjects/t-value/versions", {"schema": json.dumps(schema)})["id"]
    fastavro.schemaless_writer(body := io.BytesIO(), schema, {"at": 1, "local": 1})
    Topics(connect.bootstrap).write("t", [("k", schema_id.to_bytes(5, "big") + body.getvalue())])
    config = {"topics": "t", "flush.size": 1, "value.converter": "AvroConverter",
              "value.converter.logical.types": "true", "value.converter.schema.registry.url": registry.url}
    _, rows = parquet(stack, directory, connect, config)
    assert rows == [("1970-01-01 00:00:00.000001+00", "1970-01-01 00:00:00.001")]


@pytest.mark.requires("Apache Kafka")
def test_cdc_in_opensearch(stack, directory, connect):
    server = started(stack, web.OpenSearch(directory / "search"))
    connect.create("search", SINK | {"connector.class": web.ELASTICSEARCH, "errors.tolerance": "all",
                                     "key.ignore": "true", "connection.url": f"http://127.0.0.1:{server.port}"})
    until("the first row is indexed", lambda: server.documents("shop.public.t"))
    (hit,) = server.ask("/shop.public.t/_search", {"docvalue_fields": ["day", "instant", "n"]})["hits"]["hits"]
    assert hit["fields"] == {"day": ["1960-03-04T00:00:00.000Z"], "instant": ["2020-01-01T00:00:00.250Z"], "n": [1.5]}
    log = directory / "node" / "server.log"
    until("the second row is rejected", lambda: "field day: infinity is out of range" in log.read_text())
