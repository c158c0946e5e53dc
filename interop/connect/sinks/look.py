"""What systems have after the sinks were at work."""

import collections
import decimal
import gzip
import io
import json
import sqlite3
import subprocess


def postgres(server, database="postgres"):
    import psycopg
    return psycopg.connect(f"host=127.0.0.1 port={server.port} user=postgres dbname={database}", autocommit=True)


def mariadb(server, database=None):
    import pymysql
    return pymysql.connect(host="127.0.0.1", port=server.port, user="root", database=database, autocommit=True)


def tables(connection):
    """Columns with their types, keys, and rows of every table."""
    found = {}
    with connection.cursor() as cursor:
        cursor.execute("SELECT c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace "
                       "WHERE n.nspname = 'public' AND c.relkind = 'r' ORDER BY 1")
        for (name,) in cursor.fetchall():
            cursor.execute("SELECT attname, format_type(atttypid, atttypmod), attnotnull FROM pg_attribute "
                           f"WHERE attrelid = '\"{name}\"'::regclass AND attnum > 0 ORDER BY attname")
            columns = cursor.fetchall()
            names = ", ".join(f'"{column[0]}"::text' for column in columns)
            cursor.execute(f'SELECT {names} FROM "{name}" ORDER BY 1, 2, 3')
            found[name] = columns, sorted(cursor.fetchall(), key=str)
    return found


def count(connection, table):
    """The number of rows; 0 while there is no table."""
    with connection.cursor() as cursor:
        try:
            cursor.execute(f"SELECT count(*) FROM {table}")
        except Exception:
            return 0
        return cursor.fetchone()[0]


def ids(server, table):
    """The ids in a table; none while there is no such table."""
    with postgres(server) as connection:
        there = connection.execute("SELECT to_regclass(%s)", (table,)).fetchone()[0]
        return [id for id, in connection.execute(f"SELECT id FROM {table}")] if there else []


def mongo(server, database):
    import pymongo
    return pymongo.MongoClient("127.0.0.1", server.port, directConnection=True)[database]


def documents(database, without=()):
    """All documents by collection, without fields that are different each time."""
    found = {}
    for name in sorted(database.list_collection_names()):
        each = ({key: value for key, value in document.items() if key not in without} for document in database[name].find())
        found[name] = sorted((list(document.items()) for document in each), key=str)
    return found


def sqlite(path, query):
    with sqlite3.connect(path) as connection:
        return connection.execute(query).fetchall()


def topic(bootstrap, name):
    """The ids of all records in a topic."""
    lines = subprocess.run(["kcat", "-C", "-b", bootstrap, "-t", name, "-e", "-q"], stdout=subprocess.PIPE, check=True, text=True).stdout
    return [json.loads(line)["payload"]["id"] for line in lines.splitlines()]


def s3(server):
    import boto3
    return boto3.client("s3", endpoint_url=f"http://127.0.0.1:{server.port}", aws_access_key_id=server.KEY,
                        aws_secret_access_key=server.SECRET, region_name="us-east-1")


def objects(client, bucket, prefix=""):
    pages = client.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix=prefix)
    for page in pages:
        for entry in page.get("Contents", []):
            yield entry["Key"], client.get_object(Bucket=bucket, Key=entry["Key"])["Body"].read()


def rows(name, content):
    """The records in an object, by the end of its name."""
    if name.endswith(".parquet"):
        import pyarrow.parquet
        return pyarrow.parquet.read_table(io.BytesIO(content)).to_pylist()
    if name.endswith(".avro"):
        import fastavro
        return list(fastavro.reader(io.BytesIO(content)))
    if name.endswith(".gz"):
        content = gzip.decompress(content)
    if name.endswith(".zst"):
        content = subprocess.run(["zstd", "-dc"], input=content, stdout=subprocess.PIPE, check=True).stdout
    return [json.loads(line, parse_float=decimal.Decimal) for line in content.splitlines()]


def clickhouse(server, query):
    import urllib.request
    request = urllib.request.Request(f"http://127.0.0.1:{server.port}/", data=query.encode(), method="POST")
    with urllib.request.urlopen(request, timeout=60) as answer:
        return [json.loads(line) for line in answer.read().splitlines()]


def doubled(ids):
    return {id: times for id, times in collections.Counter(ids).items() if times > 1}
