"""Generated schemas and values pass through each converter and file format, and other libraries read them back.

FORMAT_SEEDS=FIRST..END selects the seeds of `test_many_seeds`.
"""

import io
import json
import os
import random

import boto3
import duckdb
import fastavro
import pyarrow.parquet
import pytest
from languages import Avro, JsonSchema, Protobuf
from shapes import is_same, value_of
from topics import Topics

from harness import nodes
from harness.servers import Minio, started
from harness.waiting import until
from harness.worker import STRING, ConnectApi, start_built_in

pytestmark = [
    pytest.mark.requires("micromamba", "curl"),
    pytest.mark.parametrize("language", [Avro(), JsonSchema(), Protobuf()], ids=lambda it: it.name),
]
RECORDS = 5
FORMATS = {"avro": ".avro", "json": ".json", "parquet": ".snappy.parquet"}


def readings(kind, content, file):
    """Returns the records by each library that reads the format."""
    if kind == "avro":
        return [list(fastavro.reader(io.BytesIO(content)))]
    if kind == "json":
        return [[json.loads(line) for line in content.splitlines()]]
    file.write_bytes(content)
    table = duckdb.read_parquet(str(file))
    by_duckdb = [dict(zip(table.columns, row, strict=True)) for row in table.fetchall()]
    return [pyarrow.parquet.ParquetFile(file).read().to_pylist(), by_duckdb]


def compare(stack, directory, language, seeds):
    registry = ConnectApi(f"http://127.0.0.1:{nodes.free_port()}", "")
    connect = start_built_in(stack, directory, {"schema.registry.listeners": registry.url})
    minio, topics, cases, records = started(stack, Minio(directory / "minio")), Topics(connect.bootstrap), [], []
    for seed in seeds:
        dice = random.Random(seed)
        shape = language.generate(dice)
        values = [value_of(shape, dice) for _ in range(RECORDS)]
        schema, payloads = language.write(shape, values)
        found = registry.request("POST", f"/subjects/s{seed}/versions", {"schema": schema, "schemaType": language.name})
        records += [("", found["id"].to_bytes(5) + payload) for payload in payloads]
        cases.append((seed, shape, values))
    topics.create("t")
    topics.write("t", records)
    s3 = boto3.client("s3", "us-east-1", endpoint_url=minio.url, aws_access_key_id=minio.KEY,
                      aws_secret_access_key=minio.SECRET)
    for kind, extension in FORMATS.items():
        connect.create(kind, {**minio.sink(kind), "topics": "t", "flush.size": RECORDS, "key.converter": STRING,
                              "value.converter": language.converter, "format.class": f"{kind.title()}Format"})
        for index, (seed, shape, values) in enumerate(cases):

            def content(kind=kind, key=f"topics/t/partition=0/t+0+{index * RECORDS:010}{extension}"):
                try:
                    return s3.get_object(Bucket=kind, Key=key)["Body"].read()
                except s3.exceptions.NoSuchKey:
                    assert not connect.failure(kind), connect.failure(kind)
                    return None

            has_unions = kind == language.name.lower() == "avro"
            for rows in readings(kind, until(f"seed {seed}", content), directory / f"{seed}.parquet"):
                for value, row in zip(values, rows, strict=True):
                    assert is_same(shape, value, row, has_unions=has_unions), f"{kind}, seed {seed}: {value} {row}"


def test_few_seeds(stack, directory, language):
    compare(stack, directory, language, range(20))


def test_many_seeds(stack, directory, language):
    compare(stack, directory, language, range(*map(int, os.environ.get("FORMAT_SEEDS", "0..1000").split(".."))))
