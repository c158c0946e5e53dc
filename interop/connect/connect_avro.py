"""Confluent's client for Avro beside a worker of Kafka Connect: connect_avro.py BOOTSTRAP REGISTRY

It reads the lines that a source wrote, and writes orders for a sink."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

ORDER = """{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"},
 {"name": "name", "type": ["null", "string"], "default": null}, {"name": "price", "type": ["null", "double"], "default": null},
 {"name": "tags", "type": ["null", {"type": "array", "items": "string"}], "default": null}]}"""

bootstrap, url = sys.argv[1:]
client = SchemaRegistryClient({"url": url})
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "avro-check"})
consumer.assign([TopicPartition("avro-lines", 0, OFFSET_BEGINNING)])
read, found = AvroDeserializer(client), []
while len(found) < 2:
    message = consumer.poll(60)
    if message is None or message.error():
        sys.exit(f"no line comes: {message and message.error()}")
    found.append(read(message.value(), SerializationContext("avro-lines", MessageField.VALUE)))
consumer.close()
if found != [{"line": "one"}, {"line": "two"}]:
    sys.exit(f"found {found}")

write, producer = AvroSerializer(client, ORDER), Producer({"bootstrap.servers": bootstrap})
for order in [{"id": 1, "name": "a", "price": 1.5, "tags": ["x", "y"]}, {"id": 2}]:
    producer.produce("avro-orders", write(order, SerializationContext("avro-orders", MessageField.VALUE)), partition=0)
sys.exit(producer.flush(30))
