"""Writes what Python's jsonschema says into records.txt: pip install jsonschema, then run this.

A line is a schema or, after two spaces, a record. Every record is followed by an answer.
"""

import json
import pathlib

import jsonschema

path = pathlib.Path(__file__).with_name("records.txt")
out = []
for line in path.read_text().splitlines():
    if line.startswith(">"):
        continue
    out.append(line)
    if line.startswith("  "):
        out.append("> fits" if validator.is_valid(json.loads(line)) else "> refused")
    elif line and not line.startswith("#"):
        schema = json.loads(line)
        kind = jsonschema.validators.validator_for(schema, jsonschema.Draft7Validator)
        validator = kind(schema)
path.write_text("\n".join(out) + "\n")
