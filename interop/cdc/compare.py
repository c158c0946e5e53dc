"""Compares the records of two connectors that saw the same changes, field by field.

What differs between two runs of one connector is left out: times of reading, names of topics, ids of runs."""

import json

#: Fields of a change that differ from run to run.
VOLATILE = {"ts_ms", "ts_us", "ts_ns"}
#: The headers that Ottla adds for SQL.
FOR_SQL = ("__ottla.collations", "__ottla.transaction")


def described(schema):
    """A schema as one text, without the prefix of the connector."""
    kind = schema["type"]
    if kind == "array":
        kind = f"[{described(schema['items'])}]"
    if kind == "map":
        kind = f"{{{described(schema['keys'])}:{described(schema['values'])}}}"
    text = kind + ("?" if schema.get("optional") else "") + (" " + schema["name"] if schema.get("name") else "")
    for detail in ("version", "parameters", "default"):
        if schema.get(detail) is not None:
            text += f" {detail}={json.dumps(schema[detail], ensure_ascii=False, sort_keys=True)}"
    if kind == "struct":
        text += " (" + ", ".join(f"{f['field']}:{described(f)}" for f in schema["fields"]) + ")"
    return text


def facts(record, prefix, ignored=frozenset()):
    """What a record says, as a flat list of names and texts that two connectors must have alike."""
    found = {}

    def walk(path, value):
        if isinstance(value, dict) and path.count(".") < 2:
            for name, inner in value.items():
                if name not in VOLATILE or path == "value.source":
                    walk(f"{path}.{name}", inner)
        else:
            found[path] = json.dumps(value, ensure_ascii=False, sort_keys=True)

    for part in ("key", "value"):
        data = record[part]
        if data is None:
            found[part] = "null"
            continue
        if data.get("schema"):
            found[part + " schema"] = described(data["schema"]).replace(prefix, "PREFIX")
        walk(part, data["payload"])
    headers = [h for h in record["headers"] or [] if "context" not in h[0] and h[0] not in FOR_SQL]
    found["headers"] = json.dumps(headers)
    return {name: text.replace(prefix, "PREFIX") for name, text in found.items() if name not in ignored}


def differences(theirs, ours, prefixes, ignored=frozenset()):
    """Differences between lists of records by topic, as lines."""
    lines = []
    for topic in sorted(set(theirs) | set(ours)):
        one, two = theirs.get(topic, []), ours.get(topic, [])
        if len(one) != len(two):
            lines.append(f"{topic}: {len(one)} records, here {len(two)}")
        for at, (a, b) in enumerate(zip(one, two)):
            a, b = facts(a, prefixes[0], ignored), facts(b, prefixes[1], ignored)
            for name in a.keys() | b.keys():
                if a.get(name) != b.get(name):
                    lines.append(f"{topic}[{at}] {name}: {a.get(name)} here {b.get(name)}")
    return lines
