"""Public ksqlDB clients run unchanged, over HTTP/1.1, HTTP/2 and WebSocket; a stalled client costs little."""

import asyncio
import json
import socket
import time
import urllib.parse

import ksql
import ksqldb
import websockets.sync.client
from confluent_kafka import Producer
from sql_harness import Api, SqlNode, eventually

EARLIEST = {"auto.offset.reset": "earliest"}
STREAM = "CREATE STREAM ng (id INT KEY, name STRING) WITH (KAFKA_TOPIC='ng', PARTITIONS=1, VALUE_FORMAT='AVRO')"


def test_ksql_python_ng(node: SqlNode) -> None:
    client = ksql.KSQLAPI(node.url)
    client.ksql(STREAM)
    acks = client.inserts_stream("ng", [{"id": 1, "name": "a"}, {"id": 2, "name": "b"}])
    assert acks == [{"status": "ok", "seq": 0}, {"status": "ok", "seq": 1}], acks
    select = "SELECT * FROM ng EMIT CHANGES LIMIT 2"
    rows = list(client.query(select, stream_properties=EARLIEST, use_http2=True, parse=True))
    assert rows == [{"ID": 1, "NAME": "a"}, {"ID": 2, "NAME": "b"}], rows
    messages = json.loads("".join(client.query(select, stream_properties=EARLIEST, use_http2=False)))
    assert messages[2] == {"row": {"columns": [2, "b"]}}, messages
    assert any(entry["name"] == "ksql.service.id" for entry in client.get_properties())
    try:
        client.ksql("DESCRIBE missing")
        raise AssertionError("a missing stream was described")
    except ksql.errors.KSQLError as error:
        assert error.error_code == 40001


def test_ksqldb(node: SqlNode) -> None:
    client = ksqldb.KSQLdbClient(node.url)
    client.ksql("CREATE STREAM live (n INT) WITH (KAFKA_TOPIC='live', PARTITIONS=1, VALUE_FORMAT='PROTOBUF');")

    async def follow() -> None:
        results = client.query_async("SELECT n * 2 FROM live EMIT CHANGES;", timeout=30)
        header = await anext(results)
        assert client.inserts_stream("live", [{"n": 21}]) == [{"status": "ok", "seq": 0}]
        assert await anext(results) == [42]
        assert client.close_query(header["queryId"])
        assert [row async for row in results] == []

    asyncio.run(follow())


def test_websocket(node: SqlNode) -> None:
    Api(node.url).execute(f"{STREAM}; INSERT INTO ng VALUES (1, 'a'); INSERT INTO ng VALUES (2, 'b');")
    request = urllib.parse.quote(
        json.dumps({"ksql": "SELECT name FROM ng EMIT CHANGES LIMIT 1;", "streamsProperties": EARLIEST})
    )
    with websockets.sync.client.connect(
        f"{node.url.replace('http', 'ws')}/ws/query?request={request}", proxy=None
    ) as connection:
        fields, row = (json.loads(message) for message in connection)
    assert fields[0]["name"] == "NAME" and row == {"row": {"columns": ["a"]}}, (fields, row)


def test_stalled_client(node: SqlNode) -> None:
    api = Api(node.url)
    api.execute("CREATE STREAM bulk (line STRING) WITH (KAFKA_TOPIC='bulk', PARTITIONS=4, VALUE_FORMAT='KAFKA');")
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 50})
    for n in range(20_000):
        producer.produce("bulk", b"x" * 10_000, partition=n % 4)
    assert producer.flush(120) == 0
    before = node.resident_mib()
    body = json.dumps({"sql": "SELECT * FROM bulk EMIT CHANGES;", "properties": EARLIEST})
    with socket.create_connection(("127.0.0.1", int(node.url.rsplit(":", 1)[1]))) as connection:
        connection.sendall(
            f"POST /query-stream HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        time.sleep(5)
        grown = node.resident_mib() - before
        assert "ottla_sql_push_queries 1" in api.http.get("/metrics").text
    print(f"a client that reads nothing of 190 MiB costs {grown:.0f} MiB")
    assert grown < 40
    eventually(lambda: "ottla_sql_push_queries 0" in api.http.get("/metrics").text, True)
