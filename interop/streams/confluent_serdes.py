"""Confluent's serializers write orders for the `schemas` example of ottla-streams, and read what it writes.

confluent_serdes.py BOOTSTRAP REGISTRY_URL
"""

import json
import random
import sys
import time
from typing import Any

from confluent_kafka import Consumer, Producer
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

ORDERS = 200
#: Not the example's schema: the fields are in another order, and one is unknown to it.
AVRO = {"type": "record", "name": "Order", "fields": [
    {"name": "gift_note", "type": ["null", "string"], "default": None},
    {"name": "shop", "type": "string", "default": "web"},
    {"name": "counts", "type": {"type": "map", "values": "long"}},
    {"name": "items", "type": {"type": "array", "items": "string"}},
    {"name": "unit_price", "type": "double"},
    {"name": "status", "type": {"type": "enum", "name": "Status", "symbols": ["PAID", "OPEN"]}},
    {"name": "order_id", "type": "long"}]}
PROTOBUF = """
name: "order.proto" syntax: "proto3"
message_type { name: "Other" }
message_type {
  name: "Order"
  field { name: "order_id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT64 }
  field { name: "status" number: 2 label: LABEL_OPTIONAL type: TYPE_ENUM type_name: ".Order.Status" }
  field { name: "unit_price" number: 3 label: LABEL_OPTIONAL type: TYPE_DOUBLE }
  field { name: "items" number: 4 label: LABEL_REPEATED type: TYPE_STRING }
  field { name: "counts" number: 5 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".Order.CountsEntry" }
  field { name: "gift_note" number: 6 label: LABEL_OPTIONAL type: TYPE_STRING oneof_index: 0 proto3_optional: true }
  oneof_decl { name: "_gift_note" }
  enum_type { name: "Status" value { name: "OPEN" number: 0 } value { name: "PAID" number: 1 } }
  nested_type {
    name: "CountsEntry" options { map_entry: true }
    field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
    field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT64 }
  }
}"""


def order(rng: random.Random) -> dict[str, Any]:
    def text() -> str:
        return "".join(rng.choices('a_Z"\\\n\0é日😀', k=rng.randrange(4)))

    def long() -> int:
        return rng.choice([0, -1, 2**63 - 1, -2**63, rng.getrandbits(60)])

    return {"order_id": long(), "status": rng.choice(["OPEN", "PAID"]), "gift_note": rng.choice([None, text()]),
            "unit_price": rng.choice([0.0, 0.1, 5e-324, 1.7e308, rng.random()]),
            "items": [text() for _ in range(rng.randrange(3))],
            "counts": {text(): long() for _ in range(rng.randrange(3))}}


def main(bootstrap: str, url: str) -> None:
    registry, rng = SchemaRegistryClient({"url": url}), random.Random(1)
    pool = descriptor_pool.DescriptorPool()
    pool.Add(text_format.Parse(PROTOBUF, descriptor_pb2.FileDescriptorProto()))
    message = message_factory.GetMessageClass(pool.FindMessageTypeByName("Order"))

    def as_format(name: str, value: dict[str, Any]) -> Any:
        return json_format.ParseDict(value, message()) if name == "protobuf" else value

    writers = {"avro": AvroSerializer(registry, json.dumps(AVRO)), "protobuf": ProtobufSerializer(message, registry),
               "json": JSONSerializer('{"title": "Order", "type": "object"}', registry)}
    readers = {"avro": AvroDeserializer(registry), "protobuf": ProtobufDeserializer(message),
               "json": JSONDeserializer(None, schema_registry_client=registry)}
    producer, sent = Producer({"bootstrap.servers": bootstrap}), {}
    for name, write in writers.items():
        for number in range(ORDERS):
            key, topic = f"{name}-{number}".encode(), f"orders-{name}"
            sent[key] = order(rng)
            context = SerializationContext(topic, MessageField.VALUE)
            producer.produce(topic, write(as_format(name, sent[key]), context), key)
    producer.flush()
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "serdes", "auto.offset.reset": "earliest"})
    consumer.subscribe([f"all-{name}" for name in readers])
    missing, deadline = {(name, key) for name in readers for key in sent}, time.monotonic() + 120
    while missing:
        assert time.monotonic() < deadline, f"{len(missing)} records are missing"
        for record in consumer.consume(500, 1):
            name = record.topic().removeprefix("all-")
            found = readers[name](record.value(), SerializationContext(record.topic(), MessageField.VALUE))
            assert found == as_format(name, sent[record.key()]), (name, found, sent[record.key()])
            missing.discard((name, record.key()))
    print(f"serdes: {len(sent) * len(readers)} conversions equal Confluent's")


if __name__ == "__main__":
    main(*sys.argv[1:])
