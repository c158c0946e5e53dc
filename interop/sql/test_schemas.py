"""Schemas that are deleted, registered or evolved while a query runs."""

import json

import httpx
from confluent_kafka import Producer
from sql_harness import Api, SqlNode, eventually

COPY = "CREATE OR REPLACE STREAM copy AS SELECT * FROM orders;"


def state(api: Api) -> str:
    query = api.execute("SHOW QUERIES;")[0]["queries"][0]
    return f"{query['state']} {query['error'] or ''}".strip()


def test_deleted_subject(node: SqlNode) -> None:
    api = Api(node.url)
    registry = httpx.Client(base_url=str(node.settings["schema.registry.listeners"]), trust_env=False)
    api.execute("CREATE STREAM orders (id INT) WITH (KAFKA_TOPIC='orders', PARTITIONS=1, VALUE_FORMAT='AVRO');")
    api.execute(COPY)
    schema = registry.get("/subjects/COPY-value/versions/latest").json()["id"]
    # After a soft delete, readers still find the schema by its id.
    registry.delete("/subjects/COPY-value").raise_for_status()
    api.execute("INSERT INTO orders VALUES (1);")
    eventually(lambda: api.rows("SELECT * FROM copy;"), [[1]])
    assert state(api) == "RUNNING"

    for subject in ("orders-value", "orders-value?permanent=true", "COPY-value?permanent=true"):
        registry.delete(f"/subjects/{subject}").raise_for_status()
    eventually(lambda: state(api).startswith(f"ERROR Schema {schema} was deleted"), True)
    api.execute("INSERT INTO orders VALUES (2);")
    api.execute(COPY)
    eventually(lambda: api.rows("SELECT * FROM copy WHERE id = 2;"), [[2]])
    assert state(api) == "RUNNING"


def test_evolved_schema(node: SqlNode) -> None:
    api = Api(node.url)
    api.execute(
        "CREATE STREAM declared (id INT) WITH (KAFKA_TOPIC='events', PARTITIONS=1, VALUE_FORMAT='AVRO');"
        "INSERT INTO declared VALUES (1);"
    )
    with api.http.stream("POST", "/query-stream", json={"sql": "SELECT * FROM events EMIT CHANGES;"}) as response:
        lines = response.iter_lines()
        next(lines)
        api.execute("ALTER STREAM declared ADD COLUMN note STRING; INSERT INTO declared VALUES (2, 'new');")
        assert "there is no column for the member 'NOTE'" in next(lines)
    assert api.rows("SELECT id, note FROM events;") == [[1, None], [2, "new"]]


def test_schema_id_that_is_registered_after_a_stray_record(node: SqlNode) -> None:
    api, producer = Api(node.url), Producer({"bootstrap.servers": node.bootstrap})
    registry = httpx.Client(base_url=str(node.settings["schema.registry.listeners"]), trust_env=False)
    api.execute(
        "CREATE STREAM orders (id INT) WITH (KAFKA_TOPIC='orders', PARTITIONS=1, VALUE_FORMAT='AVRO');"
        "CREATE STREAM copy WITH (VALUE_FORMAT='JSON', DEAD_LETTER_TOPIC='strays') AS SELECT * FROM orders;"
    )
    next_id = registry.get("/subjects/orders-value/versions/latest").json()["id"] + 1

    def produce(order: int) -> None:
        producer.produce("orders", next_id.to_bytes(5) + bytes([2 * order]))
        assert producer.flush(30) == 0

    def is_copied(order: int) -> bool:
        produce(order)
        return [order] in api.rows("SELECT * FROM copy;")

    produce(1)
    api.execute("INSERT INTO orders VALUES (2);")
    eventually(lambda: api.rows("SELECT * FROM copy;"), [[2]])
    schema = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    assert registry.post("/subjects/other/versions", json={"schema": json.dumps(schema)}).json()["id"] == next_id
    eventually(lambda: is_copied(3), True)


def test_dropped_field(node: SqlNode) -> None:
    api, producer = Api(node.url), Producer({"bootstrap.servers": node.bootstrap})
    registry = httpx.Client(base_url=str(node.settings["schema.registry.listeners"]), trust_env=False)

    def register(subject: str, record: str, *names: str) -> bytes:
        fields = [{"name": name, "type": "long"} for name in names]
        body = {"schema": json.dumps({"type": "record", "name": record, "fields": fields})}
        number: int = registry.post(f"/subjects/{subject}/versions", json=body).raise_for_status().json()["id"]
        return b"\0" + number.to_bytes(4)

    def write(header: bytes, *numbers: int) -> None:
        producer.produce("orders", header + bytes(2 * it for it in numbers))
        assert producer.flush(30) == 0

    registry.put("/config", json={"compatibility": "NONE"}).raise_for_status()
    # The version that drops the field has another name, and the lowest ID.
    register("other-value", "Purchase", "id")
    first = register("orders-value", "Order", "id")
    second = register("orders-value", "Order", "id", "total")
    api.execute("CREATE STREAM orders WITH (KAFKA_TOPIC='orders', PARTITIONS=1, VALUE_FORMAT='AVRO');" + COPY)
    write(second, 1, 5)
    write(first, 2)
    eventually(lambda: api.rows("SELECT * FROM copy;"), [[1, 5], [2, None]])

    # A deleted subject has no compatibility level to pass, but its versions still count.
    registry.delete("/subjects/orders-value").raise_for_status()
    write(register("orders-value", "Purchase", "id"), 3)
    eventually(lambda: 'field "total" was dropped or renamed' in state(api), True)
    assert api.rows("SELECT * FROM copy;") == [[1, 5], [2, None]]

    registry.delete("/subjects/orders-value/versions/latest").raise_for_status()
    eventually(lambda: api.rows("SELECT * FROM copy WHERE id = 3;"), [[3, None]])
