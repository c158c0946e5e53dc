"""Random schemas in two versions, their records through Confluent's serializers, and the rows that they should be."""

import itertools
import json
import random
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, ClassVar

from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, struct_pb2, timestamp_pb2, wrappers_pb2
from google.type import date_pb2, timeofday_pb2

import leaves

Serializer = Callable[[Any, Any], Any]


@dataclass
class Node:
    """A field. Its kind is `struct`, `list`, `map` or a leaf; `change` is what version 2 does to it."""

    number: int
    kind: str
    change: str = "none"
    children: list[Node] = field(default_factory=list)

    def name(self, version: int = 1) -> str:
        prefix = "renamed" if (self.change, version) == ("rename", 2) else self.kind
        return "id" if self.number == 1 else f"{prefix}_{self.number}"

    def fields(self, version: int) -> list[Node]:
        """Version 2 has them in reverse order."""
        present = [it for it in self.children if it.change != ("add" if version == 1 else "remove")]
        return present if version == 1 else present[::-1]


class Language:
    """A record with an `id`, every leaf, and random nested fields."""

    LEAVES: ClassVar[dict[str, leaves.Leaf]]
    ID = "long"
    NESTED: tuple[str, ...] = ("struct", "list", "map")
    CHANGES: tuple[str, ...] = ("none", "add", "remove", "rename", "widen")

    def __init__(self, seed: int) -> None:
        self.random, self.numbers = random.Random(seed), itertools.count(2)
        self.kinds = list(self.LEAVES)
        widened = [Node(next(self.numbers), it, "widen") for it in self.kinds if self.LEAVES[it].wider]
        others = [self.node(kind, 3) for kind in [*self.kinds, *self.NESTED * 3]]
        self.root = Node(0, "struct", children=[Node(1, self.ID), *widened, *others])

    def node(self, kind: str, depth: int) -> Node:
        node = Node(next(self.numbers), kind, self.random.choice(self.CHANGES))
        for _ in range({"struct": 3, "list": 1, "map": 1}.get(kind, 0)):
            kinds = self.nested_in(kind) if depth and self.random.random() < 0.4 else self.kinds
            node.children.append(self.node(self.random.choice(kinds), depth - 1))
        if kind == "struct":
            node.children[0].change = "none"
        if node.change in ("add", "remove"):
            self.freeze(node)
        return node

    def freeze(self, node: Node) -> None:
        """A field that only one version has does not change inside."""
        for child in node.children:
            child.change = "none"
            self.freeze(child)

    def nested_in(self, kind: str) -> list[str]:
        return list(self.NESTED)

    def leaf(self, node: Node, version: int) -> leaves.Leaf:
        leaf = self.LEAVES[node.kind]
        return self.LEAVES[leaf.wider] if leaf.wider and (node.change, version) == ("widen", 2) else leaf

    def is_nullable(self, node: Node, parent: Node) -> bool:
        return True

    def draw(self, node: Node, version: int, parent: Node | None = None) -> tuple[Any, Any]:
        """Returns a value, and what a reader returns for it."""
        if parent and self.is_nullable(node, parent) and self.random.random() < 0.15:
            return None, None
        if node.kind == "struct":
            drawn = [(it, *self.draw(it, version, node)) for it in node.fields(version)]
            row = {it.name(): None for it in node.children} | {it.name(): read for it, _, read in drawn}
            return {it.name(version): sent for it, sent, _ in drawn}, row
        if node.children:
            items = [self.draw(node.children[0], version, node) for _ in range(self.random.randrange(4))]
            sent, read = [it[0] for it in items], [it[1] for it in items]
            if node.kind == "list":
                return sent, read
            return dict(zip(leaves.STRINGS, sent, strict=False)), dict(zip(leaves.STRINGS, read, strict=False))
        leaf = self.leaf(node, version)
        return self.random.choice(list(zip(leaf.sent, leaf.read or leaf.sent, strict=True)))

    def serializer(self, registry: Any, version: int, config: dict[str, Any]) -> Serializer:
        raise NotImplementedError


class Avro(Language):
    LEAVES = leaves.AVRO

    def declare(self, node: Node, version: int) -> Any:
        def nullable(child: Node) -> list[Any]:
            declared = self.declare(child, version)
            return ["null", *declared] if isinstance(declared, list) else ["null", declared]

        if node.kind == "struct":
            fields = [{"name": it.name(version), "type": nullable(it), "default": None,
                       "aliases": list({it.name()} - {it.name(version)})} for it in node.fields(version)]
            return {"type": "record", "name": f"T{node.number}", "fields": fields}
        if node.children:
            item = nullable(node.children[0])
            return {"type": "array", "items": item} if node.kind == "list" else {"type": "map", "values": item}
        return json.loads(json.dumps(self.leaf(node, version).declaration).replace("NAME", f"T{node.number}"))

    def serializer(self, registry: Any, version: int, config: dict[str, Any]) -> Serializer:
        serialize: Serializer = AvroSerializer(registry, json.dumps(self.declare(self.root, version)), conf=config)
        return serialize


class JsonSchema(Language):
    LEAVES, ID, NESTED, CHANGES = leaves.JSON_SCHEMA, "integer", ("struct", "list"), ("none", "add", "remove")

    def declare(self, node: Node, version: int) -> Any:
        def nullable(child: Node) -> dict[str, Any]:
            return {"anyOf": [{"type": "null"}, self.declare(child, version)]}

        if node.kind == "struct":
            return {"type": "object", "properties": {it.name(): nullable(it) for it in node.fields(version)}}
        if node.children:
            return {"type": "array", "items": nullable(node.children[0])}
        return self.leaf(node, version).declaration

    def serializer(self, registry: Any, version: int, config: dict[str, Any]) -> Serializer:
        head = {"$schema": "http://json-schema.org/draft-07/schema#", "title": "Root"}
        text = json.dumps(head | self.declare(self.root, version))
        serialize: Serializer = JSONSerializer(text, registry, conf=config)
        return serialize


class PlainJson(Language):
    LEAVES, NESTED, CHANGES = leaves.PLAIN_JSON, (), ("none", "add", "remove")

    def serializer(self, registry: Any, version: int, config: dict[str, Any]) -> Serializer:
        return lambda value, _: json.dumps(value)


class Protobuf(Language):
    LEAVES, ID = leaves.PROTOBUF, "int64"

    def nested_in(self, kind: str) -> list[str]:
        return list(self.NESTED) if kind == "struct" else ["struct"]

    def is_nullable(self, node: Node, parent: Node) -> bool:
        return parent.kind == "struct" and node.kind in ("struct", "instant", "date", "wrapper", "oneof")

    def declare(self, file: Any, node: Node, version: int) -> dict[str, Any]:
        """Adds the messages that a type needs, and returns how a field names it."""
        if node.kind != "struct":
            name = self.leaf(node, version).declaration
            if name.startswith("."):
                return {"type": "TYPE_ENUM" if node.kind == "enum" else "TYPE_MESSAGE", "type_name": name}
            return {"type": f"TYPE_{name.upper()}"}
        message = file.message_type.add(name=f"T{node.number}")
        for it in node.fields(version):
            repeats = it.kind in ("list", "map")
            declared = self.declare(file, it.children[0] if repeats else it, version)
            if it.kind == "map":
                entry = message.nested_type.add(name=it.name(version).title().replace("_", "") + "Entry")
                entry.options.map_entry = True
                entry.field.add(name="key", number=1, label=1, type="TYPE_STRING")
                entry.field.add(name="value", number=2, label=1, **declared)
                declared = {"type": "TYPE_MESSAGE", "type_name": f".g.{message.name}.{entry.name}"}
            message.field.add(name=it.name(version), number=it.number, label=3 if repeats else 1, **declared)
        return {"type": "TYPE_MESSAGE", "type_name": f".g.{message.name}"}

    def serializer(self, registry: Any, version: int, config: dict[str, Any]) -> Serializer:
        # The serializer registers the imported file as a reference.
        shared, file = (descriptor_pb2.FileDescriptorProto(name=name, package="g", syntax="proto3")
                        for name in ("shared.proto", "root.proto"))
        shared.enum_type.add(name="Color", value=[{"name": "RED", "number": 0}, {"name": "BLUE", "number": 1}])
        choice = shared.message_type.add(name="Choice", oneof_decl=[{"name": "one"}])
        choice.field.add(name="a", number=1, label=1, type="TYPE_INT32", oneof_index=0)
        choice.field.add(name="b", number=2, label=1, type="TYPE_STRING", oneof_index=0)
        chain = file.message_type.add(name="Chain")
        chain.field.add(name="next", number=1, label=1, type="TYPE_MESSAGE", type_name=".g.Chain")
        self.declare(file, self.root, version)
        pool = descriptor_pool.DescriptorPool()
        modules = (struct_pb2, timestamp_pb2, wrappers_pb2, date_pb2, timeofday_pb2)
        for imported in (shared.SerializeToString(), *(it.DESCRIPTOR.serialized_pb for it in modules)):
            file.dependency.append(pool.AddSerializedFile(imported).name)
        pool.AddSerializedFile(file.SerializeToString())
        message = message_factory.GetMessageClass(pool.FindMessageTypeByName("g.T0"))
        serialize = ProtobufSerializer(message, registry, config)
        return lambda value, context: serialize(message(**value), context)
