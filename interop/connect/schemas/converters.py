"""Kafka Connect's converters for schemas beside Confluent's serialisers: converters.py BOOTSTRAP REGISTRY CONNECT FOLDER

What a connector writes is read with Confluent's deserialisers, and what their serialisers write is read by a connector."""

import base64
import json
import pathlib
import sys
import time
import urllib.error
import urllib.request

from confluent_kafka import Consumer, OFFSET_BEGINNING, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2  # noqa: F401

bootstrap, url, connect, folder = sys.argv[1:]
client = SchemaRegistryClient({"url": url})
CONVERTERS = {"avro": "io.confluent.connect.avro.AvroConverter", "json": "io.confluent.connect.json.JsonSchemaConverter",
              "protobuf": "io.confluent.connect.protobuf.ProtobufConverter"}


def create(name, kind, settings):
    config = {"name": name, "tasks.max": "1", "key.converter": "org.apache.kafka.connect.storage.StringConverter",
              "value.converter": CONVERTERS[kind], "value.converter.schema.registry.url": url, **settings}
    request = urllib.request.Request(f"{connect}/connectors", json.dumps({"name": name, "config": config}).encode(),
                                     {"Content-Type": "application/json"})
    try:
        urllib.request.urlopen(request, timeout=60).close()
    except urllib.error.HTTPError as error:
        raise SystemExit(f"{name}: {error.read().decode()}") from None


def first(topic):
    """The first record of a topic that a connector is about to write."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "allow.auto.create.topics": True,
                         "topic.metadata.refresh.interval.ms": 500})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    until = time.time() + 60
    while time.time() < until:
        message = consumer.poll(1)
        if message and not message.error():
            consumer.close()
            return message.value()
    status = urllib.request.urlopen(f"{connect}/connectors/{topic}/status").read().decode()
    raise SystemExit(f"nothing comes to {topic}: {status}")


def message_class(file, name):
    pool = descriptor_pool.Default()
    pool.AddSerializedFile(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


def reader(kind, subject):
    if kind == "avro":
        return AvroDeserializer(client)
    if kind == "json":
        return JSONDeserializer(client.get_latest_version(subject).schema, schema_registry_client=client)
    with urllib.request.urlopen(f"{url}/subjects/{subject}/versions/latest?format=serialized") as answer:
        file = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(json.load(answer)["schema"]))
    file.name = f"{subject}.proto"
    read = ProtobufDeserializer(message_class(file.SerializeToString(), file.message_type[0].name),
                                {"use.deprecated.format": False}, client)

    def fields(data, context):
        return {field.name: value for field, value in read(data, context).ListFields()}
    return fields


def written_by_connect(kind):
    """A number in a file becomes a record with a number, a text and a time."""
    topic = f"from-connect-{kind}"
    lines = pathlib.Path(folder, f"{kind}.in")
    lines.write_text("7\n")
    create(topic, kind, {
        "connector.class": "FileStreamSource", "file": str(lines), "topic": topic, "transforms": "cast,hoist,add",
        "transforms.cast.type": "org.apache.kafka.connect.transforms.Cast$Value", "transforms.cast.spec": "int32",
        "transforms.hoist.type": "org.apache.kafka.connect.transforms.HoistField$Value", "transforms.hoist.field": "count",
        "transforms.add.type": "org.apache.kafka.connect.transforms.InsertField$Value", "transforms.add.static.field": "who",
        "transforms.add.static.value": "Ada", "transforms.add.timestamp.field": "at"})
    data = first(topic)
    found = reader(kind, f"{topic}-value")(data, SerializationContext(topic, MessageField.VALUE))
    at = found.pop("at")
    seconds = {"avro": lambda: at.timestamp(), "json": lambda: at / 1000, "protobuf": lambda: at.seconds}[kind]()
    if found != {"count": 7, "who": "Ada"} or abs(seconds - time.time()) > 300:
        raise SystemExit(f"{kind}: found {found} and {at}")


def writer(kind):
    if kind == "avro":
        schema = {"type": "record", "name": "Person", "fields": [
            {"name": "name", "type": "string"}, {"name": "pets", "type": {"type": "array", "items": "string"}},
            {"name": "age", "type": ["null", "int"]}]}
        return AvroSerializer(client, json.dumps(schema)), dict
    if kind == "json":
        schema = {"title": "Person", "type": "object", "required": ["name", "pets"], "properties": {
            "name": {"type": "string"}, "pets": {"type": "array", "items": {"type": "string"}}, "age": {"type": "integer"}}}
        return JSONSerializer(json.dumps(schema), client), dict
    file = descriptor_pb2.FileDescriptorProto(name="people.proto", package="people", syntax="proto3")
    message = file.message_type.add(name="Person")
    message.field.add(name="name", number=1, type=9, label=1)
    message.field.add(name="pets", number=2, type=9, label=3)
    message.field.add(name="age", number=3, type=5, label=1)
    person = message_class(file.SerializeToString(), "people.Person")
    return ProtobufSerializer(person, client, {"use.deprecated.format": False}), person


def read_by_connect(kind):
    topic = f"to-connect-{kind}"
    serialize, person = writer(kind)
    value = person(name="Ada", pets=["Rex", "Tom"], age=36)
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce(topic, serialize(value, SerializationContext(topic, MessageField.VALUE)))
    producer.flush(30)
    lines = pathlib.Path(folder, f"{kind}.out")
    create(topic, kind, {"connector.class": "FileStreamSink", "file": str(lines), "topics": topic})
    until = time.time() + 60
    while not (lines.exists() and lines.read_text()):
        if time.time() > until:
            raise SystemExit(urllib.request.urlopen(f"{connect}/connectors/{topic}/status").read().decode())
        time.sleep(0.1)
    if lines.read_text() != "Struct{name=Ada,pets=[Rex, Tom],age=36}\n":
        raise SystemExit(f"{kind}: {lines.read_text()}")


for kind in CONVERTERS:
    written_by_connect(kind)
    read_by_connect(kind)
    print(f"{kind}: the same through Connect")
