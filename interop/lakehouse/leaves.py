"""The types of each schema language that are not built from others, with their edge values."""

import math
import uuid
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any


@dataclass(frozen=True)
class Leaf:
    """A type's declaration, what is produced, and what a reader returns for it if that differs."""

    declaration: Any
    sent: Sequence[Any]
    read: Sequence[Any] | None = None
    #: The leaf that a later schema may have instead.
    wider: str | None = None


INTS = [0, 1, -1, 2**31 - 1, -(2**31)]
LONGS = [0, -1, 2**53 + 1, 2**63 - 1, -(2**63)]
FLOATS = [0.0, -0.0, 1.5, -(2.0**127), 2.0**-149, math.inf, -math.inf, math.nan]
FINITE = [0.0, -0.0, 0.1, -2.5, 1.7976931348623157e308, 5e-324]
DOUBLES = [*FINITE, math.inf, -math.inf, math.nan]
STRINGS = ["", "a", "\0\n\"\\", "ä" * 17, "z" * 16 + "a", "z" * 16 + "b", "\ud7ff" * 20, "\U0010ffff" * 20, "🦀" * 900]
BYTES = [b"", b"\0", b"\x80", b"\xff" * 20]
DATES = [date(1970, 1, 1), date(1969, 12, 31), date(1582, 10, 10), date.min, date.max]
LOCAL = [datetime(1970, 1, 1), datetime(1969, 12, 31, 23, 59, 59, 999_999), datetime.min, datetime.max]
INSTANTS = [it.replace(tzinfo=UTC) for it in LOCAL]
MICROS = [0, -1, -62_135_596_800_000_000, 253_402_300_799_999_999]
MILLIS = [it // 1000 for it in MICROS]
UUID = uuid.UUID("00112233-4455-6677-8899-aabbccddeeff")


def in_millis(times: Sequence[datetime]) -> list[datetime]:
    return [it.replace(microsecond=it.microsecond // 1000 * 1000) for it in times]


def logical(kind: str, name: str, /, **more: object) -> dict[str, object]:
    return {"type": kind, "logicalType": name, **more}


def decimals(precision: int) -> list[Decimal]:
    largest = "9" * (precision - 2) + ".99"
    return [Decimal(it) for it in ("0.00", "1.28", "-1.28", "-0.01", largest, f"-{largest}")]


#: Each use replaces NAME with a name of its own.
AVRO = {
    "boolean": Leaf("boolean", [False, True]),
    "int": Leaf("int", INTS, wider="long"),
    "long": Leaf("long", LONGS),
    "float": Leaf("float", FLOATS, wider="double"),
    "double": Leaf("double", DOUBLES),
    "string": Leaf("string", STRINGS),
    "bytes": Leaf("bytes", BYTES),
    "fixed": Leaf({"type": "fixed", "name": "NAME", "size": 2}, [b"\0\0", b"\xff\x01"]),
    "enum": Leaf({"type": "enum", "name": "NAME", "symbols": ["B", "A"]}, ["A", "B"]),
    "uuid": Leaf(logical("string", "uuid"), [UUID], [str(UUID)]),
    "fixed_uuid": Leaf(logical("fixed", "uuid", name="NAME", size=16), [UUID.bytes], [str(UUID)]),
    "decimal9": Leaf(logical("bytes", "decimal", precision=9, scale=2), decimals(9), wider="decimal38"),
    "decimal18": Leaf(logical("fixed", "decimal", name="NAME", size=20, precision=18, scale=2), decimals(18)),
    "decimal38": Leaf(logical("bytes", "decimal", precision=38, scale=2), decimals(38)),
    "decimal50": Leaf(logical("bytes", "decimal", precision=50, scale=2), decimals(50), [*map(str, decimals(50))]),
    "date": Leaf(logical("int", "date"), DATES),
    "time_millis": Leaf(logical("int", "time-millis"), [time(23, 59, 59, 999_000)], ["23:59:59.999000"]),
    "time_micros": Leaf(logical("long", "time-micros"), [time.min, time.max], ["00:00:00", "23:59:59.999999"]),
    "millis": Leaf(logical("long", "timestamp-millis"), MILLIS, in_millis(INSTANTS), wider="micros"),
    "micros": Leaf(logical("long", "timestamp-micros"), MICROS, INSTANTS),
    "nanos": Leaf(logical("long", "timestamp-nanos"), LONGS),
    "local_millis": Leaf(logical("long", "local-timestamp-millis"), MILLIS, in_millis(LOCAL)),
    "local_micros": Leaf(logical("long", "local-timestamp-micros"), MICROS, LOCAL),
    "union": Leaf(["long", "string"], [7, "x"], [{"long": 7, "string": None}, {"long": None, "string": "x"}]),
    "empty": Leaf({"type": "record", "name": "NAME", "fields": []}, [{}], ["{}"]),
    "recursive": Leaf({"type": "record", "name": "NAME", "fields": [{"name": "next", "type": ["null", "NAME"]}]},
                      [{"next": None}, {"next": {"next": {"next": None}}}],
                      [{"next": None}, {"next": '{"next":{"next":null}}'}]),
}

UNSIGNED = [0, 2**63, 2**64 - 1]
#: The first value of a scalar is its default. `generated.py` declares the types of the package `g`.
PROTOBUF = {
    "bool": Leaf("bool", [False, True]),
    "int32": Leaf("int32", INTS, wider="int64"),
    **{name: Leaf(name, INTS) for name in ("sint32", "sfixed32")},
    **{name: Leaf(name, LONGS) for name in ("int64", "sint64", "sfixed64")},
    **{name: Leaf(name, [0, 2**32 - 1]) for name in ("uint32", "fixed32")},
    **{name: Leaf(name, UNSIGNED, [*map(Decimal, UNSIGNED)]) for name in ("uint64", "fixed64")},
    "float": Leaf("float", FLOATS),
    "double": Leaf("double", DOUBLES),
    "string": Leaf("string", STRINGS),
    "bytes": Leaf("bytes", BYTES),
    "enum": Leaf(".g.Color", [0, 1], ["RED", "BLUE"]),
    "instant": Leaf(".google.protobuf.Timestamp",
                    [{"seconds": it // 10**6, "nanos": it % 10**6 * 1000 + 999} for it in MICROS], INSTANTS),
    "date": Leaf(".google.type.Date", [{"year": it.year, "month": it.month, "day": it.day} for it in DATES], DATES),
    "time": Leaf(".google.type.TimeOfDay", [{}, {"hours": 23, "nanos": 1000}], ["00:00:00", "23:00:00.000001"]),
    "wrapper": Leaf(".google.protobuf.UInt64Value", [{"value": it} for it in UNSIGNED], [*map(Decimal, UNSIGNED)]),
    "json": Leaf(".google.protobuf.Value", [{"string_value": "x"}, {"bool_value": True}], ['"x"', "true"]),
    "oneof": Leaf(".g.Choice", [{}, {"a": 0}, {"b": "x"}],
                  [{"one": None}, {"one": {"a": 0, "b": None}}, {"one": {"a": None, "b": "x"}}]),
    "recursive": Leaf(".g.Chain", [{}, {"next": {"next": {}}}], [{"next": None}, {"next": '{"next":{}}'}]),
}


def titled(name: str) -> dict[str, object]:
    return {"title": name, "type": "object", "properties": {"kind": {"const": name}}}


JSON_SCHEMA = {
    "boolean": Leaf({"type": "boolean"}, [False, True]),
    "integer": Leaf({"type": "integer", "default": 5}, [*LONGS, 3.0], [*LONGS, 3]),
    "number": Leaf({"type": "number"}, [*FINITE, 3], [*FINITE, 3.0]),
    "string": Leaf({"type": "string"}, STRINGS),
    "enum": Leaf({"enum": ["a", "b"]}, ["a", "b"]),
    "constants": Leaf({"oneOf": [{"const": "a"}, {"const": "b"}]}, ["a", "b"]),
    "mixed_enum": Leaf({"enum": ["a", 1]}, ["a", 1], ['"a"', "1"]),
    "any": Leaf({}, ["a", [1, {}], 1.5], ['"a"', "[1,{}]", "1.5"]),
    "object": Leaf({"type": "object"}, [{}, {"a": [None]}], ["{}", '{"a":[null]}']),
    "tuple": Leaf({"type": "array", "items": [{"type": "integer"}, {"type": "string"}]}, [[1, "a"]], ['[1,"a"]']),
    "union": Leaf({"type": ["integer", "string"]}, [7, "x"],
                  [{"integer": 7, "string": None}, {"integer": None, "string": "x"}]),
    "events": Leaf({"oneOf": [titled("A"), titled("B")]}, [{"kind": "A"}, {"kind": "B"}],
                   [{"A": {"kind": "A"}, "B": None}, {"A": None, "B": {"kind": "B"}}]),
    "recursive": Leaf({"$ref": "#"}, [{"id": 1}], ['{"id":1}']),
}

PLAIN_JSON = {
    "boolean": Leaf(None, [False, True]),
    "long": Leaf(None, LONGS),
    "double": Leaf(None, FINITE),
    "string": Leaf(None, STRINGS),
    "nested": Leaf(None, [[], {"a": [1, None]}], ["[]", '{"a":[1,null]}']),
}
