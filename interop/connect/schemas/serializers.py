"""Confluent's serialisers for Avro, JSON Schema and Protobuf: serializers.py BOOTSTRAP REGISTRY

Each one writes a record and reads it back, with the schemas in the registry. Whatever is not as it should be ends
the program with an error."""

import sys
import time

from confluent_kafka import Consumer, Producer, TopicPartition, OFFSET_BEGINNING
from confluent_kafka.schema_registry import (
    Metadata,
    MetadataProperties,
    Rule,
    RuleKind,
    RuleMode,
    RuleSet,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.common.schema_registry_client import ConfigCompatibilityLevel, ServerConfig
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.rules.cel.cel_executor import CelExecutor
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

bootstrap, url = sys.argv[1:]
client = SchemaRegistryClient({"url": url})
run = str(time.time_ns())
CelExecutor.register()


def same(found, expected):
    if found != expected:
        raise SystemExit(f"found {found!r} instead of {expected!r}")


def refused(call, code):
    try:
        call()
    except SchemaRegistryError as error:
        return same(error.error_code, code)
    raise SystemExit(f"not refused with {code}")


def through_kafka(topic, serialize, deserialize, value):
    """What comes out when a value goes through a topic."""
    headers = []
    context = SerializationContext(topic, MessageField.VALUE, headers)
    producer = Producer({"bootstrap.servers": bootstrap})
    producer.produce(topic, serialize(value, context), headers=headers)
    same(producer.flush(30), 0)
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": run, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    message = consumer.poll(30)
    consumer.close()
    return deserialize(message.value(), SerializationContext(topic, MessageField.VALUE, message.headers() or []))


def avro():
    address = '{"type":"record","name":"Address","namespace":"shop","fields":[{"name":"city","type":"string"}]}'
    client.register_schema(f"address-{run}", Schema(address, "AVRO"))
    person = ('{"type":"record","name":"Person","namespace":"shop","fields":[{"name":"name","type":"string"},'
              '{"name":"home","type":"shop.Address"}]}')
    schema = Schema(person, "AVRO", [SchemaReference("shop.Address", f"address-{run}", 1)])
    value = {"name": "Ada", "home": {"city": "London"}}
    topic = f"avro-{run}"
    same(through_kafka(topic, AvroSerializer(client, schema), AvroDeserializer(client), value), value)
    same(client.get_versions(f"{topic}-value"), [1])
    same(client.get_referenced_by(f"address-{run}", 1), [client.get_latest_version(f"{topic}-value").schema_id])
    by_guid = AvroSerializer(client, schema, conf={"schema.id.serializer": header_schema_id_serializer})
    same(through_kafka(f"guid-{run}", by_guid, AvroDeserializer(client), value), value)
    client.set_config(f"{topic}-value", ServerConfig(compatibility=ConfigCompatibilityLevel.FULL))
    same(client.get_config(f"{topic}-value").compatibility_level, "FULL")
    same(client.test_compatibility(f"{topic}-value", Schema('"string"', "AVRO")), False)
    refused(lambda: client.register_schema(f"{topic}-value", Schema('"string"', "AVRO")), 40901)
    refused(lambda: client.get_latest_version("none"), 40401)
    print("avro: the same")


def rules():
    schema = Schema(
        '{"type":"record","name":"Order","fields":[{"name":"count","type":"int"}]}', "AVRO",
        metadata=Metadata(None, MetadataProperties({"owner": "shop"}), None),
        rule_set=RuleSet([], [Rule("few", "", RuleKind.CONDITION, RuleMode.WRITE, "CEL", None, None,
                                   "message.count < 10", None, None, False)]))
    topic = f"rules-{run}"
    client.register_schema(f"{topic}-value", schema)
    same(client.get_latest_with_metadata(f"{topic}-value", {"owner": "shop"}).version, 1)
    conf = {"auto.register.schemas": False, "use.latest.version": True}
    serialize = AvroSerializer(client, None, conf=conf)
    same(through_kafka(topic, serialize, AvroDeserializer(client), {"count": 9}), {"count": 9})
    try:
        serialize({"count": 10}, SerializationContext(topic, MessageField.VALUE))
        raise SystemExit("the rule does not hold")
    except Exception as error:
        same("message.count < 10" in str(error.__cause__ or error.__context__), True)
    print("rules: the same")


def json():
    schema = ('{"$schema":"http://json-schema.org/draft-07/schema#","title":"Person","type":"object",'
              '"properties":{"name":{"type":"string"}},"required":["name"]}')
    serialize = JSONSerializer(schema, client)
    deserialize = JSONDeserializer(schema, schema_registry_client=client)
    same(through_kafka(f"json-{run}", serialize, deserialize, {"name": "Ada"}), {"name": "Ada"})
    print("json: the same")


def protobuf():
    file = descriptor_pb2.FileDescriptorProto(
        name="person.proto", package="shop", syntax="proto3", dependency=["google/protobuf/timestamp.proto"])
    message = file.message_type.add(name="Person")
    message.field.add(name="name", number=1, type=9, label=1)
    message.field.add(name="born", number=2, type=11, label=1, type_name=".google.protobuf.Timestamp")
    inner = message.nested_type.add(name="Pet")
    inner.field.add(name="name", number=1, type=9, label=1)
    pool = descriptor_pool.Default()
    pool.Add(file) if hasattr(pool, "Add") else pool.AddSerializedFile(file.SerializeToString())
    for name in ["shop.Person", "shop.Person.Pet"]:
        kind = message_factory.GetMessageClass(pool.FindMessageTypeByName(name))
        value = kind(name="Ada")
        serialize = ProtobufSerializer(kind, client, {"use.deprecated.format": False})
        deserialize = ProtobufDeserializer(kind, {"use.deprecated.format": False}, client)
        topic = f"protobuf-{name}-{run}"
        same(through_kafka(topic, serialize, deserialize, value), value)
    same(client.get_latest_version(f"protobuf-shop.Person-{run}-value").schema.schema_type, "PROTOBUF")
    print("protobuf: the same")


def deletion():
    subject = f"gone-{run}"
    client.register_schema(subject, Schema('"int"', "AVRO"))
    client.register_schema(subject, Schema('"long"', "AVRO"))
    same(client.delete_version(subject, 1), 1)
    same(client.delete_subject(subject), [2])
    same(subject in client.get_subjects(), False)
    same(client.delete_subject(subject, permanent=True), [1, 2])
    print("deletion: the same")


for check in [avro, rules, json, protobuf, deletion]:
    check()
