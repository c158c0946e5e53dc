"""Oracle 1: Ottla's events equal Debezium's, in topic, order, key, value, headers and schemas.

Positions, transaction IDs and clock times are left out: the two results may come from different executions.
"""

import functools
import gzip
import json
import os
import pathlib
import re
from collections.abc import Iterator
from typing import Any

import compare
from case import Case, Finding, brief

from harness.jars import DEBEZIUM

#: Raise this when `normalize` or a setting outside the profile changes: it invalidates cached results.
FORMAT = 1
Event = dict[str, str]
#: Events by topic.
Events = dict[str, list[Event]]
POSITION = ("lsn", "file", "pos", "row")


def canonical(value: object) -> str:
    return json.dumps(value, ensure_ascii=False, sort_keys=True)


def anonymous(text: str) -> str:
    return re.sub(r"(ns|run)\d{6}", r"\1", text)


@functools.lru_cache(maxsize=256)
def schema_facts(part: str, text: str) -> Event:
    """One fact per column, and one for the rest."""
    schema = json.loads(text)
    rows = [schema] if part == "key schema" else [it for it in schema["fields"] if it["field"] in ("before", "after")]
    columns = rows[-1]["fields"] if rows else []
    facts = {f"{part}/{column['field']}": compare.described(column) for column in columns}
    facts[f"{part} order"] = canonical([column["field"] for column in columns])
    for row in rows:
        row["fields"] = []
    return facts | {f"{part} envelope": compare.described(schema)}


def parse(data: bytes, part: str, event: Event) -> dict[str, Any]:
    document = json.loads(anonymous(data.decode()))
    if document["schema"]:
        event |= schema_facts(part, json.dumps(document["schema"]))
    return document["payload"] or {}


def facts(message: Any) -> tuple[Event, str]:
    """Returns the event, and its position in the database's log."""
    event = {"op": "tombstone"}
    key = parse(message.key(), "key schema", event) if message.key() else {}
    event |= {f"key/{name}": canonical(value) for name, value in key.items()}
    for name, value in message.headers() or []:
        if "context" not in name and name not in {"__ottla.collations", "__ottla.transaction"}:
            event[f"header {name}"] = anonymous(value.decode())
    if not message.value():
        return event, ""
    payload = parse(message.value(), "schema", event)
    source = payload["source"]
    event["op"] = payload["op"]
    event["source"] = canonical([source.get(name) for name in ("connector", "db", "schema", "table")])
    # Which row is the first or the last of a snapshot depends on the batch. Null means the default, false.
    event["is snapshot"] = canonical(source["snapshot"] not in (None, "false"))
    for part in ("before", "after"):
        event[f"has {part}"] = canonical(payload.get(part) is not None)
        event |= {f"{part}/{name}": canonical(value) for name, value in (payload.get(part) or {}).items()}
    return event, canonical([source.get(name) for name in POSITION])


def normalize(topics: dict[str, list[Any]]) -> Events:
    """Sorts the snapshot, and drops what at-least-once delivery repeats after a restart."""
    events: Events = {}
    for topic, messages in topics.items():
        unique: dict[str, Event] = {}
        position = ""
        for message in messages:
            event, own_position = facts(message)
            position = own_position or position
            # All events of a compressed transaction have one position.
            data = [text for name, text in event.items() if name.startswith(("key/", "before/", "after/"))]
            unique.setdefault(canonical([position, event["op"], data]), event)
        ordered = sorted(unique.values(), key=lambda it: (0, it.get("after/id", "")) if it["op"] == "r" else (1, ""))
        events[anonymous(topic)] = ordered
    return events


def summary(events: list[Event]) -> list[str]:
    return [it["op"] + ":" + (it.get("after/id") or it.get("before/id") or it.get("key/id", "")) for it in events]


def differences(case: Case, theirs: Events, ours: Events) -> Iterator[Finding]:
    for topic in sorted(theirs.keys() | ours.keys()):
        expected, found = theirs.get(topic, []), ours.get(topic, [])
        if summary(expected) != summary(found):
            detail = f"{topic}: got {' '.join(summary(found))}, Debezium {' '.join(summary(expected))}"
            yield Finding("events", "sequence" if expected and found else "topic", detail)
            continue
        for right, got in zip(expected, found, strict=True):
            if right != got:
                yield from event_differences(case, right, got)


def event_differences(case: Case, right: Event, got: Event) -> Iterator[Finding]:
    names = sorted(name for name in right.keys() | got.keys() if right.get(name) != got.get(name))
    has_other_columns = any(name not in right or name not in got for name in names)
    for name in names:
        part, _, column = name.partition("/")
        is_missing = name not in right or name not in got
        # These follow from a missing column.
        if has_other_columns and part.endswith(" order") or is_missing and column and "schema" not in part:
            continue
        kind = "value" if part in ("before", "after") else part
        if column:
            selected = re.fullmatch(r"(masked|hashed|cut|hidden)\d+", column)
            kind += f" of {selected[1]} column" if selected else f" of {case.type_of(column)}"
        when = "snapshot" if right["op"] == "r" else "streaming"
        detail = f"{when} {name}: got {brief(got.get(name, 'nothing'))}, Debezium {brief(right.get(name, 'nothing'))}"
        yield Finding("events", kind, detail, column)


class Cache:
    """Debezium's result for each case: its events, or its error. Several runs may share the directory."""

    def __init__(self, directory: pathlib.Path, database: str) -> None:
        self.directory, self.database = directory / database, database
        self.directory.mkdir(parents=True, exist_ok=True)

    def path(self, case: Case) -> pathlib.Path:
        return self.directory / f"{case.digest(FORMAT, DEBEZIUM)}.json.gz"

    def get(self, case: Case) -> Events | str | None:
        path = self.path(case)
        return json.loads(gzip.decompress(path.read_bytes())) if path.exists() else None

    def put(self, case: Case, result: Events | str) -> None:
        temporary = self.path(case).with_suffix(f".{os.getpid()}")
        temporary.write_bytes(gzip.compress(json.dumps(result).encode(), 1))
        temporary.replace(self.path(case))
