"""Generated types and values, which each schema language can express."""

import base64
import dataclasses
import decimal
import itertools
import random
from typing import Any

SAMPLES: dict[str, list[Any]] = {
    "boolean": [False, True],
    "int": [0, -1, 64, 2**31 - 1, -(2**31)],
    "long": [0, 2**53 + 1, 2**63 - 1, -(2**63)],
    "float": [0.5, -1024.25],
    "double": [0.1, -2.5, 1e-300, 123456789.125],
    "string": ["", "end", "Köln 😀", 'a"\n\\'],
    "bytes": [b"", b"\0\xff", b"bytes"],
    "enum": ["A", "B"],
    "fixed": [b"abc", b"\xff\0\x80"],
    "decimal": [decimal.Decimal(it) for it in ("0.00", "-1.28", "9999999.99")],
}
NESTED = ["record", "array", "map", "union"]


@dataclasses.dataclass
class Shape:
    kind: str
    #: Unique within a schema.
    number: int
    #: The fields of a record, the members of a union, or the one type of an array's or a map's items.
    parts: list[Shape]
    is_optional: bool = False

    def fields(self) -> list[tuple[str, Shape]]:
        return [(f"f{index}", part) for index, part in enumerate(self.parts)]


class Language:
    """A schema language, with the library that writes its records."""

    name: str
    converter: str
    scalars: list[str]
    #: Kinds that one union cannot have together.
    exclusive: tuple[str, ...] = ()

    def nested(self, parent: str) -> list[str]:
        """The kinds with parts that another kind can contain."""
        return [it for it in NESTED if (parent, it) != ("union", "union")]

    def is_optional(self, parent: str, kind: str, dice: random.Random) -> bool:
        return parent != "union" and dice.random() < 0.3

    def write(self, shape: Shape, values: list[Any]) -> tuple[str, list[bytes]]:
        """Returns the schema, and each record without its schema ID."""
        raise NotImplementedError

    def generate(self, dice: random.Random) -> Shape:
        numbers = itertools.count()

        def shape(kind: str, depth: int) -> Shape:
            kinds = self.scalars + (self.nested(kind) * 2 if depth < 3 else [])
            count = {"record": dice.randint(0 if depth else 2, 5), "array": 1, "map": 1, "union": 4}.get(kind, 0)
            chosen = dice.choices(kinds, k=count)
            if kind == "union":
                chosen += dice.sample(["boolean", "string"], 2 if len(set(chosen)) < 3 else 0)
                by_group = {next((it for it in self.exclusive if each in it), each): each for each in chosen}
                chosen = list(by_group.values())
            parts = [shape(each, depth + 1) for each in chosen]
            for part in parts:
                part.is_optional = self.is_optional(kind, part.kind, dice)
            return Shape(kind, next(numbers), parts)

        return shape("record", 0)


def value_of(shape: Shape, dice: random.Random) -> Any:
    """The value of a union is its member's shape and value."""
    if shape.is_optional and dice.random() < 0.3:
        return None
    if shape.kind == "record":
        return {name: value_of(part, dice) for name, part in shape.fields()}
    if shape.kind == "union":
        member = dice.choice(shape.parts)
        return member, value_of(member, dice)
    if shape.kind in ("array", "map"):
        items = [value_of(shape.parts[0], dice) for _ in range(dice.randrange(3))]
        return items if shape.kind == "array" else {f"k{index}": item for index, item in enumerate(items)}
    return dice.choice(SAMPLES[shape.kind])


def is_same(shape: Shape, written: Any, read: Any, *, has_unions: bool) -> bool:
    """Compares a value with what a file has. Without `has_unions`, a union is a struct with one value."""

    def same(part: Shape, left: Any, right: Any) -> bool:
        return is_same(part, left, right, has_unions=has_unions)

    if written is None or read is None:
        return written is read
    if shape.kind == "union":
        present = [read] if has_unions else [it for it in read.values() if it is not None]
        return len(present) == 1 and same(written[0], written[1], present[0])
    if shape.kind == "record":
        # Protobuf's converter gives a oneof a number. In Parquet, an empty struct is true.
        fields = {} if read is True else {name.partition("_")[0]: it for name, it in read.items()}
        return fields.keys() == written.keys() and all(same(it, written[at], fields[at]) for at, it in shape.fields())
    if shape.kind == "array":
        return len(read) == len(written) and all(map(same, itertools.repeat(shape.parts[0]), written, read))
    if shape.kind == "map":
        pairs = [(it["key"], it["value"]) if isinstance(it, dict) else it for it in read]
        items = read if isinstance(read, dict) else dict(pairs)
        return items.keys() == written.keys() and all(same(shape.parts[0], written[it], items[it]) for it in written)
    if isinstance(written, bytes) and isinstance(read, str):
        return written == base64.b64decode(read)
    return bool(float(written) == read if isinstance(read, float) and shape.kind == "decimal" else written == read)
