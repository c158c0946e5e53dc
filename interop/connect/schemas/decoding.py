"""What Confluent's serializers write, through the REST Proxy, console, CLI, strict topics and Connect, and back.

decoding.py BOOTSTRAP REGISTRY PROXY CONSOLE CONNECT OTTLA FOLDER
"""

import datetime
import decimal
import json
import pathlib
import socket
import subprocess
import sys
import time
import urllib.error
import urllib.request
import uuid
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import any_pb2, descriptor_pb2, descriptor_pool, json_format, message_factory

BOOTSTRAP, REGISTRY, PROXY, CONSOLE, CONNECT, OTTLA, FOLDER = sys.argv[1:]
CLIENT = SchemaRegistryClient({"url": REGISTRY})
PRODUCER = Producer({"bootstrap.servers": BOOTSTRAP})
STRICT = {"confluent.value.schema.validation": "true", "schema.validation.strict": "true"}
FRAMINGS = {"prefix": prefix_schema_id_serializer, "header": header_schema_id_serializer}
V2 = "application/vnd.kafka.v2+json"
UNUSED = socket.socket()
UNUSED.bind(("127.0.0.1", 0))
failures: list[str] = []


def check(what: str, found: object, expected: object) -> None:
    if found != expected:
        failures.append(f"{what}:\n  found    {found!r}\n  expected {expected!r}")


def parse(text: str | bytes) -> Any:
    return json.loads(text, parse_float=decimal.Decimal)


def http(url: str, body: object = None, media: str = "application/json") -> Any:
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": media, "Accept": media}
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data, headers), timeout=60) as response:
            return parse(response.read() or b"null")
    except urllib.error.HTTPError as error:
        raise SystemExit(f"{url}: {error.code} {error.read().decode()}") from None


def cli(*arguments: str) -> str:
    command = [OTTLA, "record", *arguments, "--server", BOOTSTRAP]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout


def produce(topic: str, serializer: Any, value: object) -> None:
    """Creates a strict topic, and writes one record."""
    admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
    admin.create_topics([NewTopic(topic, 1, config=STRICT)])[topic].result()
    headers: list[tuple[str, bytes]] = []
    data = serializer(value, SerializationContext(topic, MessageField.VALUE, headers))
    PRODUCER.produce(
        topic, data, headers=headers, on_delivery=lambda error, _: check(f"{topic}: broker", str(error), "None")
    )
    PRODUCER.flush(30)
    if failures and failures[-1].startswith(f"{topic}: broker"):
        raise SystemExit("\n".join(failures))


def consume(topic: str, count: int) -> list[Any]:
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": topic, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    records = consumer.consume(count, 30)
    consumer.close()
    return list(records)


def round_trip(topic: str, language: str, shown: object, rest: object, message: str | None = None) -> Any:
    """Compares what each reader shows, and writes the console's text again. Returns that record."""
    value = http(f"{CONSOLE}/api/topics/{topic}/partitions/0/records/0")["value"]
    check(f"{topic}: console", (value.get("problem"), parse(value["text"])), (None, shown))
    check(f"{topic}: CLI", parse(parse(cli("read", topic, "--format", "json"))["value"]), shown)
    uri = http(f"{PROXY}/consumers/{topic}", {"format": language, "auto.offset.reset": "earliest"}, V2)["base_uri"]
    http(f"{uri}/assignments", {"partitions": [{"topic": topic, "partition": 0}]}, V2)
    records = http(f"{uri}/records?timeout=20000", media=f"application/vnd.kafka.{language}.v2+json")
    check(f"{topic}: REST Proxy", [record["value"] for record in records], [rest])
    data = {"json": value["text"], "subject": value["subject"], "message": message}
    http(f"{CONSOLE}/api/topics/{topic}/records", {"value": {"subject": data}})
    return consume(topic, 2)[1]


def read(deserializer: Any, record: Any) -> Any:
    return deserializer(record.value(), SerializationContext(record.topic(), MessageField.VALUE))


def sink(topic: str, converter: str, expected: str) -> None:
    """The first line that a file sink writes."""
    file = pathlib.Path(FOLDER) / f"{topic}.txt"
    config = {
        "connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector",
        "topics": topic,
        "file": str(file),
        "value.converter": f"io.confluent.connect.{converter}",
        # The first URL has no server.
        "value.converter.schema.registry.url": f"http://127.0.0.1:{UNUSED.getsockname()[1]},{REGISTRY}",
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    }
    http(f"{CONNECT}/connectors", {"name": topic, "config": config})
    deadline = time.time() + 30
    while time.time() < deadline and not (file.exists() and file.read_text()):
        time.sleep(0.1)
    check(f"{topic}: Connect", file.read_text().splitlines()[:1] if file.exists() else None, [expected])


def avro_logical_types(framing: str) -> None:
    types = {
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2},
        "day": {"type": "int", "logicalType": "date"},
        "time": {"type": "long", "logicalType": "time-micros"},
        "at": ["null", {"type": "long", "logicalType": "timestamp-millis"}],
        "id": {"type": "string", "logicalType": "uuid"},
    }
    schema = {"type": "record", "name": "Sale", "fields": [{"name": name, "type": it} for name, it in types.items()]}
    price, key = decimal.Decimal("19.99"), uuid.UUID(int=7)
    value = {
        "price": price,
        "day": datetime.date(1969, 12, 31),
        "time": datetime.time(0, 0, 1, 5),
        "at": datetime.datetime(2026, 1, 2, 3, 4, 5, 6000, datetime.UTC),
        "id": key,
    }
    shown = {
        "price": price,
        "day": "1969-12-31",
        "time": "00:00:01.000005",
        "at": "2026-01-02T03:04:05.006Z",
        "id": str(key),
    }
    rest = {"price": "\x07\xcf", "day": -1, "time": 1000005, "at": {"long": 1767323045006}, "id": str(key)}
    topic = f"sales-{framing}"
    produce(topic, AvroSerializer(CLIENT, json.dumps(schema), conf={"schema.id.serializer": FRAMINGS[framing]}), value)
    check(f"{topic}: written again", read(AvroDeserializer(CLIENT), round_trip(topic, "avro", shown, rest)), value)
    cli("write", topic, "--value-schema", json.dumps(shown, default=float))
    check(f"{topic}: written by the CLI", read(AvroDeserializer(CLIENT), consume(topic, 3)[2]), value)


def avro_bytes() -> None:
    produce("bytes", AvroSerializer(CLIENT, '"bytes"'), b"hello world")
    again = round_trip("bytes", "avro", "aGVsbG8gd29ybGQ=", "hello world")
    check("bytes: written again", again.value(), consume("bytes", 1)[0].value())


def avro_in_a_context(framing: str) -> None:
    """Its IDs are also those of other schemas, and its reference does not name the context."""
    topic = f"team-{framing}"
    client = SchemaRegistryClient({"url": f"{REGISTRY}/contexts/.{topic}"})
    place = {"type": "record", "name": "Place", "fields": [{"name": "city", "type": "string"}]}
    client.register_schema("place", Schema(json.dumps(place), "AVRO"))
    visit = {"type": "record", "name": "Visit", "fields": [{"name": "place", "type": "Place"}]}
    schema = Schema(json.dumps(visit), "AVRO", [SchemaReference("Place", "place", 1)])
    value = {"place": {"city": "Örebro"}}
    produce(topic, AvroSerializer(client, schema, conf={"schema.id.serializer": FRAMINGS[framing]}), value)
    check(f"{topic}: written again", read(AvroDeserializer(client), round_trip(topic, "avro", value, value)), value)
    sink(topic, "avro.AvroConverter", "Struct{place=Struct{city=Örebro}}")


def json_schema(framing: str) -> None:
    topic, value = f"json-{framing}", {"mail": "a@b.co"}
    schema = json.dumps(
        {"title": "User", "type": "object", "properties": {"mail": {"type": "string", "format": "email"}}}
    )
    produce(topic, JSONSerializer(schema, CLIENT, conf={"schema.id.serializer": FRAMINGS[framing]}), value)
    again = round_trip(topic, "jsonschema", value, value)
    check(f"{topic}: written again", read(JSONDeserializer(schema, schema_registry_client=CLIENT), again), value)
    sink(topic, "json.JsonSchemaConverter", "Struct{mail=a@b.co}")


def protobuf_types() -> tuple[Any, Any]:
    """The messages p.Item and p.Outer.Event, which has an Any."""
    file = descriptor_pb2.FileDescriptorProto(name="event.proto", package="p", syntax="proto3")
    file.dependency.append(any_pb2.DESCRIPTOR.name)
    kind = descriptor_pb2.FieldDescriptorProto
    file.message_type.add(name="Item").field.add(name="n", number=1, type=kind.TYPE_INT32, label=kind.LABEL_OPTIONAL)
    event = file.message_type.add(name="Outer").nested_type.add(name="Event")
    event.field.add(
        name="any", number=1, type=kind.TYPE_MESSAGE, type_name=".google.protobuf.Any", label=kind.LABEL_OPTIONAL
    )
    pool = descriptor_pool.Default()
    pool.Add(file)
    item, event_type = (
        message_factory.GetMessageClass(pool.FindMessageTypeByName(it)) for it in ("p.Item", "p.Outer.Event")
    )
    return item, event_type


def protobuf(framing: str, item: Any, event: Any) -> None:
    topic, value = f"events-{framing}", event()
    value.any.Pack(item(n=7))
    produce(topic, ProtobufSerializer(event, CLIENT, {"schema.id.serializer": FRAMINGS[framing]}), value)
    shown = json_format.MessageToDict(value)
    again = round_trip(topic, "protobuf", shown, shown, "p.Outer.Event")
    check(f"{topic}: written again", read(ProtobufDeserializer(event), again), value)


def main() -> None:
    avro_bytes()
    messages = protobuf_types()
    for framing in FRAMINGS:
        avro_logical_types(framing)
        avro_in_a_context(framing)
        json_schema(framing)
        protobuf(framing, *messages)
    print(*failures, f"decoding: {len(failures)} differences", sep="\n")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
