"""Users of the brokers at the registry and the REST proxy: http_logins.py BOOTSTRAP REGISTRY REST

Confluent's client for Python logs in by name and password; what a user may do are the ACLs. A topic with schema
validation refuses what Confluent's serialiser did not write. Whatever is not as it should be ends the program with an
error."""

import json
import sys
import urllib.error
import urllib.request

from confluent_kafka import Producer
from confluent_kafka.admin import (
    AclBinding,
    AclOperation,
    AclPermissionType,
    AdminClient,
    NewTopic,
    ResourcePatternType,
    ResourceType,
)
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.serialization import MessageField, SerializationContext

bootstrap, registry, rest = sys.argv[1:]
SCHEMA = json.dumps({"type": "record", "name": "Order", "fields": [{"name": "item", "type": "string"}]})


def kafka(user):
    return {"bootstrap.servers": bootstrap, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
            "sasl.username": user, "sasl.password": f"of {user}"}


def schemas(user, password=None):
    return SchemaRegistryClient({"url": registry, "basic.auth.user.info": f"{user}:{password or 'of ' + user}"})


def same(found, expected):
    if found != expected:
        raise SystemExit(f"found {found!r} instead of {expected!r}")


def status(client):
    try:
        client.register_schema("orders-value", Schema(SCHEMA, "AVRO"))
        return 200
    except SchemaRegistryError as error:
        return error.http_status_code


def ask(user, path, body=None):
    """The answer of the REST proxy."""
    passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
    passwords.add_password(None, rest, user, f"of {user}")
    opener = urllib.request.build_opener(urllib.request.HTTPBasicAuthHandler(passwords))
    request = urllib.request.Request(rest + path, json.dumps(body).encode() if body else None,
                                     {"Content-Type": "application/json"})
    try:
        return json.load(opener.open(request, timeout=60))
    except urllib.error.HTTPError as error:
        return json.load(error)


admin = AdminClient(kafka("node"))
strict = {"confluent.value.schema.validation": "true", "schema.validation.strict": "true"}
admin.create_topics([NewTopic("orders", 1, 1, config=strict)])["orders"].result(30)
rules = [AclBinding(ResourceType.TOPIC, "orders", ResourcePatternType.LITERAL, "User:alice", "*", operation,
                    AclPermissionType.ALLOW) for operation in (AclOperation.READ, AclOperation.WRITE)]
for created in admin.create_acls(rules).values():
    created.result(30)

same(status(schemas("alice", "wrong")), 401)
same(status(schemas("bob")), 403)
same(status(schemas("alice")), 200)
same(schemas("alice").get_subjects(), ["orders-value"])
same(schemas("bob").get_subjects(), [])

errors = []
producer = Producer(kafka("alice"))
serialize = AvroSerializer(schemas("alice"), SCHEMA)
context = SerializationContext("orders", MessageField.VALUE)
for value in (serialize({"item": "tea"}, context), b"tea"):
    producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error and error.name()))
    same(producer.flush(30), 0)
same(errors, [None, "INVALID_RECORD"])

cluster = ask("alice", "/v3/clusters")["data"][0]["cluster_id"]
records = f"/v3/clusters/{cluster}/topics/orders/records"
record = {"value": {"type": "AVRO", "schema": SCHEMA, "data": {"item": "tea"}}}
same(ask("alice", records, record).get("offset"), 1)
same(ask("bob", records, record)["error_code"], 40301)
print("python: users log in over HTTP, and records fit their schemas")
