"""Writes generated shapes as Avro with fastavro, as Protobuf with Google's library, and as JSON Schema."""

import base64
import io
import json
import random
from collections.abc import Callable
from typing import Any

import fastavro
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from shapes import NESTED, SAMPLES, Language, Shape


def plain(shape: Shape, value: Any, branch: Callable[[Shape, Any], Any]) -> Any:
    """Returns a value for a library. `branch` marks that of a union's member, or of an optional type."""
    if value is None:
        return None
    if shape.kind == "union":
        return branch(value[0], plain(value[0], value[1], branch))
    if shape.kind == "record":
        value = {name: plain(part, value[name], branch) for name, part in shape.fields()}
    elif shape.kind == "map":
        value = {key: plain(shape.parts[0], it, branch) for key, it in value.items()}
    elif shape.kind == "array":
        value = [plain(shape.parts[0], it, branch) for it in value]
    return branch(shape, value) if shape.is_optional else value


class Avro(Language):
    name, converter, scalars = "AVRO", "AvroConverter", list(SAMPLES)

    def type_name(self, shape: Shape) -> str:
        """All named types have one simple name."""
        return f"n{shape.number}.T" if shape.kind in ("record", "enum", "fixed", "decimal") else shape.kind

    def schema(self, shape: Shape) -> Any:
        parts, name = [self.schema(part) for part in shape.parts], self.type_name(shape)
        fields = [{"name": f"f{index}", "type": part} for index, part in enumerate(parts)]
        own = {
            "record": {"type": "record", "name": name, "fields": fields},
            "enum": {"type": "enum", "name": name, "symbols": SAMPLES["enum"]},
            "fixed": {"type": "fixed", "name": name, "size": 3},
            "decimal": {"type": "fixed", "name": name, "size": 5, "logicalType": "decimal", "precision": 9, "scale": 2},
            "array": {"type": "array", "items": parts and parts[0]},
            "map": {"type": "map", "values": parts and parts[0]},
            "union": parts,
        }.get(shape.kind, shape.kind)
        if not shape.is_optional:
            return own
        members = parts if shape.kind == "union" else [own]
        members.insert(shape.number % 3, "null")
        return members

    def write(self, shape: Shape, values: list[Any]) -> tuple[str, list[bytes]]:
        schema, files = self.schema(shape), [io.BytesIO() for _ in values]
        for file, value in zip(files, values, strict=True):
            fastavro.schemaless_writer(file, schema, plain(shape, value, lambda own, it: (self.type_name(own), it)))
        return json.dumps(schema), [file.getvalue() for file in files]


class JsonSchema(Language):
    name, converter, scalars = "JSON", "JsonSchemaConverter", ["boolean", "long", "double", "string", "enum"]
    exclusive = ("long double", "string enum", "record map")

    def schema(self, shape: Shape) -> Any:
        parts = [self.schema(part) for part in shape.parts]
        own = {
            # All records have one title.
            "record": {"type": "object", "title": "T", "properties": {f"f{at}": it for at, it in enumerate(parts)}},
            "enum": {"type": "string", "enum": SAMPLES["enum"]},
            "array": {"type": "array", "items": parts and parts[0]},
            "map": {"type": "object", "connect.type": "map", "additionalProperties": parts and parts[0]},
            "union": {"oneOf": parts},
            "long": {"type": "integer"},
            "double": {"type": "number"},
        }.get(shape.kind, {"type": shape.kind})
        return {"oneOf": [{"type": "null"}, *(parts if shape.kind == "union" else [own])]} if shape.is_optional else own

    def write(self, shape: Shape, values: list[Any]) -> tuple[str, list[bytes]]:
        records = [json.dumps(plain(shape, it, lambda _, value: value)).encode() for it in values]
        return json.dumps(self.schema(shape)), records


class Protobuf(Language):
    name, converter = "PROTOBUF", "ProtobufConverter"
    scalars = [it for it in SAMPLES if it not in ("fixed", "decimal")]

    def nested(self, parent: str) -> list[str]:
        return NESTED if parent == "record" else ["record"]

    def is_optional(self, parent: str, kind: str, dice: random.Random) -> bool:
        return parent == "record" and kind in ("record", "union")

    def add_field(self, message: Any, name: str, shape: Shape, scope: Any) -> Any:
        """The types that the field needs are nested in `scope`, so messages have equal simple names."""
        if shape.kind == "array":
            field = self.add_field(message, name, shape.parts[0], scope)
            field.label = field.LABEL_REPEATED
            return field
        types = {"boolean": "bool", "int": "sint32", "long": "int64", "record": "message", "map": "message"}
        kind = f"TYPE_{types.get(shape.kind, shape.kind).upper()}"
        field = message.field.add(name=name, number=len(message.field) + 1, type=kind, label="LABEL_OPTIONAL")
        if shape.kind == "enum":
            field.type_name = ".p.Letter"
        elif shape.kind == "record":
            field.type_name = f"M{len(scope.nested_type)}"
            self.fill(scope.nested_type.add(name=field.type_name), shape)
        elif shape.kind == "map":
            field.type_name, field.label = f"{name.upper()}Entry", field.LABEL_REPEATED
            entry = scope.nested_type.add(name=field.type_name, options={"map_entry": True})
            self.add_field(entry, "key", Shape("string", 0, []), scope)
            self.add_field(entry, "value", shape.parts[0], scope)
        return field

    def fill(self, message: Any, shape: Shape) -> None:
        for name, part in shape.fields():
            if part.kind != "union":
                self.add_field(message, name, part, message)
                continue
            for member in part.parts:
                self.add_field(message, f"m{member.number}", member, message).oneof_index = len(message.oneof_decl)
            message.oneof_decl.add(name=name)

    def arguments(self, value: Any) -> Any:
        if isinstance(value, dict):
            pairs = [(f"m{it[0].number}", it[1]) if isinstance(it, tuple) else (name, it) for name, it in value.items()]
            return {name: self.arguments(it) for name, it in pairs if it is not None}
        return [self.arguments(it) for it in value] if isinstance(value, list) else value

    def write(self, shape: Shape, values: list[Any]) -> tuple[str, list[bytes]]:
        file = descriptor_pb2.FileDescriptorProto(name="generated.proto", package="p", syntax="proto3")
        file.enum_type.add(name="Letter", value=[{"name": it, "number": at} for at, it in enumerate(SAMPLES["enum"])])
        self.fill(file.message_type.add(name="Root"), shape)
        built = descriptor_pool.DescriptorPool().AddSerializedFile(file.SerializeToString())
        root = message_factory.GetMessageClass(built.message_types_by_name["Root"])
        records = [b"\0" + root(**self.arguments(it)).SerializeToString() for it in values]
        return base64.b64encode(built.serialized_pb).decode(), records
