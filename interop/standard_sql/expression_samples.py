"""Values for generated expressions, in the text format: ordinary ones, and those at the edges of each type."""

import random
import struct


def split(text: str) -> list[str]:
    return text.split("¦")


STRINGS = split("¦a¦b¦ab ¦ a b ¦Hello, World¦abcabc¦é漢😀¦it's¦a\\b¦\"q\"¦a,b,,c¦12¦-1.50¦t¦NULL¦2024-02-29¦x\ny¦100%")
FLOATS = split("0¦-0¦1¦-1¦0.5¦1.5¦2.5¦-2.5¦0.1¦3¦100¦1e6¦1e-5¦1e15¦1e23¦2147483648¦NaN¦Infinity¦-Infinity")
TIMESTAMPS = split(
    "2024-02-29 13:45:56.789¦1999-12-31 23:59:59.5¦1970-01-01¦2021-01-03 00:00:00.000001¦2024-03-31 02:30¦"
    "2024-10-27 02:30¦2023-01-31 12:00¦0044-03-15 12:00 BC¦12345-06-07 08:09¦infinity¦-infinity"
)
JSON = split(
    'null¦true¦1¦1.50¦-2e3¦"a"¦"é\\n\\u00e9"¦[]¦{}¦[1, 2,3]¦["a","b",null]¦[[1],{"a":null}]¦{"a":1}¦'
    '{"b": [1, {"a": "x"}], "a": {"b": null}, "aa": 1.0}¦ {"a":1, "a":2} '
)
BY_TYPE = {
    "bool": split("t¦f"),
    "int2": split("0¦1¦-1¦2¦7¦-12¦200¦32767¦-32768"),
    "int4": split("0¦1¦-1¦2¦3¦-2¦10¦65¦1000¦16777217¦2147483647¦-2147483648"),
    "int8": split("0¦1¦-1¦5¦-20¦4294967296¦9007199254740993¦9223372036854775807¦-9223372036854775808"),
    "numeric": split("0¦0.00¦1¦1.0¦-1¦2¦0.5¦-2.5¦1.005¦0.99¦10¦9999¦10000¦0.0001¦123456.789¦1e-20¦1e40¦32767.5"),
    "float4": [*FLOATS, "3.4028235e38", "1e-45"],
    "float8": [*FLOATS, "1.7976931348623157e308", "5e-324"],
    "text": STRINGS,
    "varchar": STRINGS,
    "bpchar": STRINGS,
    "name": STRINGS,
    "char": split("a¦r¦é"),
    "bytea": split("¦a¦abc¦\\x00¦\\x00ff5c¦\\xc3a9¦a\\000\\\\"),
    "uuid": split("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11¦{0000000000000000000000000000000F}"),
    "json": JSON,
    "jsonb": JSON,
    "date": split("2024-02-29¦1999-12-31¦1970-01-01¦2021-01-03¦2024-03-31¦0044-03-15 BC¦infinity¦-infinity"),
    "time": split("00:00¦12:00¦13:45:56.789¦23:59:59.999999¦24:00"),
    "timestamp": TIMESTAMPS,
    "timestamptz": [*TIMESTAMPS, "2024-06-01T10:00:00Z", "2024-06-01 10:00+05:30"],
    "interval": split("0¦1 day¦24 hours¦1 mon¦-90 min¦1.5 s¦1 year 2 mons 3 days 04:05:06.7¦-1 mon +45 days -30:00"),
    "oid": split("0¦1¦23¦4294967295"),
    "int4[]": split("{}¦{1}¦{1,2,3}¦{2,NULL,2}"),
    "numeric[]": split("{}¦{1.0}¦{1,2.50}¦{NULL}"),
    "float8[]": split("{}¦{0.5}¦{1,NULL,0,0.3}"),
    "text[]": split('{}¦{a}¦{a,b}¦{b,1,a}¦{0}¦{-1}¦{"","a b",NULL,"NULL","\\""}'),
}
SMALL = split("0¦1¦2¦3¦5¦12¦-1¦-3¦31")
ZONES = split("UTC¦Europe/Berlin¦America/New_York¦Asia/Kolkata¦PST¦+03¦nowhere")
#: By a parameter's name and type, where most values of the type would be invalid or make a huge result.
BY_PARAMETER = {
    **{f"{name} int4": SMALL for name in split("count¦length¦places¦month¦day¦mday¦hour¦min¦years¦months¦weeks¦days")},
    "year int4": split("2024¦1999¦0¦-44"),
    "sec float8": split("0¦1.5¦59.9999999¦60¦61¦-1"),
    "secs float8": split("0¦1.5¦-100000.25"),
    "field text": split(
        "microseconds¦milliseconds¦second¦minute¦hour¦day¦week¦month¦quarter¦YEAR¦decade¦century¦millennium¦"
        "dow¦isodow¦doy¦isoyear¦epoch¦timezone¦timezone_hour¦nothing"
    ),
    "zone text": ZONES,
    "timezone text": ZONES,
    "encoding text": split("hex¦base64¦escape¦other"),
    "charset name": ["UTF8"],
    "key text": split("a¦b¦aa¦"),
    "pattern text": split("%¦a%¦%b_¦_¦%\\%¦h%D¦¦%b%c¦É%"),
    "regex text": split("¦a¦^a.¦(a)(x)?¦[a-c]+¦\\s*¦\\d+$¦,¦(?i)h(\\w+)¦b|c¦(¦.*?b"),
    "flags text": split("¦i¦g¦gi¦n¦z"),
    "format text": split("%s¦%I = %L¦%2$s %1$s¦%5s|%-5s|¦%%¦%z"),
    "fraction float8": split("0¦0.25¦0.5¦0.9¦1¦1.5"),
}
DATE_TEMPLATES = split('YYYY-MM-DD¦HH24:MI:SS.US¦FMDay, DDth Mon YY¦IYYY-IW "Q"Q¦HH12 AM')
NUMBER_TEMPLATES = split("999¦FM9,999,990.00¦S0000.9¦999D99MI")
MODIFIED = split("numeric(5,2)¦numeric(3)¦numeric(2,-1)¦numeric(2,4)¦varchar(2)¦char(4)¦char¦time(0)¦timestamp(0)¦"
                 "timestamptz(2)¦numeric(3,1)[]¦varchar(1)[]")
MALFORMED = split("¦ 1 ¦+1¦1.¦.5¦.¦1e¦1e400¦--1¦1 2¦99999999999999999999¦o¦of¦YE¦\\x0¦\\9¦{¦{1,}¦[1,]¦2023-02-29")


def quote(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def type_name(ty: str) -> str:
    return '"char"' if ty == "char" else ty


def sample(rng: random.Random, ty: str) -> str:
    """A listed value or, for numbers, often an arbitrary one."""
    if ty not in ("numeric", "float4", "float8") or rng.random() < 0.6:
        return rng.choice(BY_TYPE[ty])
    digits = rng.randint(1, 24)
    text = f"{rng.randint(-(10**digits) // 4, 10**digits)}e{rng.randint(-6, 9) - digits}"
    return repr(struct.unpack("f", struct.pack("f", float(text)))[0]) if ty == "float4" else text
