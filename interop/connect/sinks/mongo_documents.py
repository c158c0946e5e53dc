"""Seeded documents of every BSON type, and changes to them."""

import random
import struct
from collections.abc import Callable
from typing import Any

import bson
from bson.raw_bson import RawBSONDocument

Document = dict[str, Any]

TEXTS = [
    "",
    "plain",
    'q"\\/\b\f\n\r\t\x01\x7f',
    "Köln 北京 ½ €",
    "e\u0301\u02b0\u2028\u00ad\u00a0",
    "\U0001f600",
    "NaN",
]
NAMES = ["a", "b", "c", "n1", "with space", "ü", "secret", "old"]
DOUBLES = [0.0, -0.0, 1.5, 1e21, 1e-7, 123456789.125, 0.001, float("inf"), float("-inf"), float("nan")]
DECIMALS = ["0", "1.50", "-1E+10", "1E-20", "9999999999999999999999999999999999"]
DATES = [0, 1577934245120, 1577934245000, -1, 253402300799999, 253402300800000, -62198755200000]


class Generator:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        choice = self.random.choice
        # What Debezium's ExtractNewDocumentState and MongoDB's schema inference can convert.
        self.common: list[Callable[[], Any]] = [
            lambda: self.random.randint(-(2**31), 2**31 - 1),
            lambda: bson.Int64(choice([2**31, -(2**63), 2**63 - 1])),
            lambda: choice(DOUBLES),
            lambda: choice(TEXTS),
            lambda: choice([True, False]),
            lambda: bson.ObjectId(self.random.randbytes(12)),
            lambda: bson.Decimal128(choice(DECIMALS)),
            lambda: bson.DatetimeMS(choice(DATES)),
            lambda: bson.Binary(self.random.randbytes(16), choice([0, 4, 5, 0x8A])),
            lambda: bson.Timestamp(self.random.randint(1, 2**31 - 1), self.random.randint(1, 9)),
            lambda: bson.Code("f()"),
        ]
        self.rare: list[Callable[[], Any]] = [
            lambda: None,
            # In updatedFields it looks like an int32, and so makes an array of int64 a mixed one.
            lambda: bson.Int64(5),
            bson.MinKey,
            bson.MaxKey,
            lambda: bson.Regex("^a/\\d", choice(["", "im"])),
            lambda: bson.Code("g()", {"x": 1}),
            lambda: bson.Decimal128(choice(["NaN", "-Infinity", "-0"])),
        ]

    def value(self, depth: int = 0) -> Any:
        shape = self.random.random()
        if depth < 3 and shape < 0.2:
            return self.fields(lambda: self.value(depth + 1))
        if depth < 3 and shape < 0.35:
            return [self.value(depth + 1) for _ in range(self.random.randint(0, 3))]
        return self.random.choice(self.common + self.rare)()

    def regular_value(self, depth: int = 0) -> Any:
        """A value whose arrays have elements of one type."""
        shape, make = self.random.random(), self.random.choice(self.common)
        if depth < 2 and shape < 0.2:
            return self.fields(lambda: self.regular_value(depth + 1))
        if shape < 0.3:
            return [make() for _ in range(self.random.randint(0, 3))]
        if shape < 0.4:
            return [
                {name: make() for name in self.random.sample(["x", "y"], self.random.randint(1, 2))} for _ in range(2)
            ]
        return self.random.choice([make, make, make, lambda: None, lambda: bson.Regex("a", "i")])()

    def mixed_array(self) -> list[Any]:
        """Scalars of any types. Debezium's document encoding of arrays fails on most that is nested more deeply."""
        return [self.random.choice(self.common)() for _ in range(self.random.randint(0, 3))]

    def fields(self, value: Callable[[], Any]) -> Document:
        return {name: value() for name in self.random.sample(NAMES, self.random.randint(0, 4))}

    def identifier(self, number: int) -> Any:
        return self.random.choice(
            [
                number,
                bson.Int64(number),
                number + 0.5,
                f"{number}{self.random.choice(TEXTS)}",
                bson.ObjectId(self.random.randbytes(12)),
                bson.DatetimeMS(1577934245000 + number * 10),
                bson.Binary(self.random.randbytes(16), 4),
                {"n": number, "t": "x"},
            ]
        )

    def write(self, collection: Any, numbers: range, value: Callable[[], Any]) -> list[Any]:
        documents = [
            {
                "_id": self.identifier(number),
                **self.fields(value),
                "list": [{"secret": n, "old": "x"} for n in range(3)],
                "long": ["x" * 40] * 4,
            }
            for number in numbers
        ]
        collection.insert_many(documents)
        return [document["_id"] for document in documents]

    def change(self, collection: Any, identifiers: list[Any], value: Callable[[], Any]) -> None:
        """Changes each document once, so that a later lookup finds the same whenever it happens."""
        for identifier in identifiers:
            selected = {"_id": identifier}
            updates: list[Any] = [
                {"$set": {"new": value(), "list.1.secret": -1, "list.2.old": "y"}},
                {"$set": {"list.0": {"secret": 7, "b": 1}}, "$unset": {"a": 1, "secret": 1}},
                [{"$set": {"long": {"$slice": ["$long", 3]}}}],
            ]
            kind = self.random.randrange(len(updates) + 2)
            if kind < len(updates):
                collection.update_one(selected, updates[kind])
            elif kind == len(updates):
                collection.replace_one(selected, self.fields(value))
            else:
                collection.delete_one(selected)


def deprecated_types() -> RawBSONDocument:
    """A document with a symbol, undefined and a DBPointer, which PyMongo cannot encode."""
    text = struct.pack("<i", 2) + b"s\0"
    body = (
        b"\x10_id\0"
        + struct.pack("<i", -1)
        + b"\x0esymbol\0"
        + text
        + b"\x06undefined\0"
        + b"\x0cpointer\0"
        + text
        + bytes(12)
    )
    return RawBSONDocument(struct.pack("<i", len(body) + 5) + body + b"\0")
