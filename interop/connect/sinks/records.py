"""The records of the scenarios: flat rows with every type, and Debezium's change events of a table."""

import base64
import json

STRUCT = "struct"


def field(field_name, kind, optional=True, **more):
    return {"field": field_name, "type": kind, "optional": optional, **more}


def decimal(name, scale):
    return field(name, "bytes", name="org.apache.kafka.connect.data.Decimal", version=1,
                 parameters={"scale": str(scale), "connect.decimal.precision": "12"})


def unscaled(number):
    return base64.b64encode(number.to_bytes(8, "big", signed=True)).decode()


FLAT = [
    field("id", "int64", False), field("tiny", "int8"), field("small", "int16"), field("middle", "int32"),
    field("real", "float"), field("precise", "double"), field("yes", "boolean"), field("name", "string"),
    field("raw", "bytes"), decimal("price", 2),
    field("day", "int32", name="org.apache.kafka.connect.data.Date", version=1),
    field("clock", "int32", name="org.apache.kafka.connect.data.Time", version=1),
    field("made", "int64", name="org.apache.kafka.connect.data.Timestamp", version=1),
]
KEY = [field("id", "int64", False)]
ROW = [
    field("id", "int64", False), field("city", "string"),
    field("day", "int32", name="io.debezium.time.Date", version=1),
    field("seen", "int64", name="io.debezium.time.MicroTimestamp", version=1),
    field("zoned", "string", name="io.debezium.time.ZonedTimestamp", version=1),
    field("details", "string", name="io.debezium.data.Json", version=1),
    field("code", "string", name="io.debezium.data.Uuid", version=1),
    decimal("total", 3),
]


def struct(fields, name=None, optional=False, field=None):
    schema = {"type": STRUCT, "fields": fields, "optional": optional}
    return {**schema, **({"name": name} if name else {}), **({"field": field} if field else {})}


def data(schema, payload):
    return json.dumps({"schema": schema, "payload": payload}, ensure_ascii=False)


def flat(count):
    """Rows with nulls, signs, other alphabets and what SQL would trip over."""
    names = ["plain", "it's", 'a "quote"', "back\\slash", "ü, 中文, 🦀", "", "x'); DROP TABLE t; --", "tab\there"]
    for n in range(count):
        row = {"id": n}
        if n % 7 != 6:
            row |= {
                "tiny": n % 100 - 50, "small": n * 3 - 300, "middle": n * 100_003 - 9_000_000, "real": n / 4,
                "precise": n * 1.1e-5, "yes": n % 2 == 0, "name": names[n % len(names)],
                "raw": base64.b64encode(bytes([n % 256, 0, 255])).decode(), "price": unscaled(n * 101 - 5000),
                "day": 18000 + n, "clock": n * 60_001, "made": 1_577_836_800_123 + n * 86_400_000,
            }
        yield data(struct(KEY), {"id": n}), data(struct(FLAT, "flat"), {f["field"]: row.get(f["field"]) for f in FLAT})


ENVELOPE = struct([
    struct(ROW, "shop.public.orders.Value", True, "before"), struct(ROW, "shop.public.orders.Value", True, "after"),
    struct([field("version", "string", False), field("connector", "string", False), field("name", "string", False),
            field("ts_ms", "int64", False), field("db", "string", False), field("schema", "string", False),
            field("table", "string", False), field("lsn", "int64")], "io.debezium.connector.postgresql.Source", False,
           "source"),
    field("op", "string", False), field("ts_ms", "int64"),
], "shop.public.orders.Envelope")


def order(n, version):
    return {
        "id": n, "city": ["Köln", "Kraków", None][n % 3], "day": 18262 + version, "seen": 1_577_836_800_000_001 + n,
        "zoned": f"2020-01-{n % 28 + 1:02}T03:04:05.{version:06}Z", "details": json.dumps({"n": n, "v": version}),
        "code": f"00000000-0000-4000-8000-{n:012}", "total": unscaled(n * 1000 + version),
    }


def changes(count):
    """Inserts, then an update for every second row, then a deletion with a tombstone for every fifth."""
    def event(n, op, before, after, lsn):
        source = {"version": "3.6.0.Final", "connector": "postgresql", "name": "shop", "ts_ms": 1_700_000_000_000 + lsn,
                  "db": "shop", "schema": "public", "table": "orders", "lsn": lsn}
        value = {"before": before, "after": after, "source": source, "op": op, "ts_ms": 1_700_000_000_000 + lsn}
        return data(struct(KEY, "shop.public.orders.Key"), {"id": n}), data(ENVELOPE, value)
    lsn = 1000
    for n in range(count):
        yield event(n, "c", None, order(n, 0), lsn := lsn + 1)
    for n in range(0, count, 2):
        yield event(n, "u", None, order(n, 1), lsn := lsn + 1)
    for n in range(0, count, 5):
        deleted = event(n, "d", order(n, 1 if n % 2 == 0 else 0), None, lsn := lsn + 1)
        yield deleted
        yield deleted[0], None


def orders_left(count):
    """The rows that are there at the end."""
    return {n: order(n, 1 if n % 2 == 0 else 0) for n in range(count) if n % 5}
