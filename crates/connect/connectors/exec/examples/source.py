#!/usr/bin/env python3
"""A source for Ottla: counts. Put what you want to read into `records`."""

import json
import sys
import time

DESCRIPTION = {
    "type": "source",
    "title": "Counter",
    "summary": "Writes the next number again and again.",
    "settings": [
        {"name": "topic", "about": "Where the numbers go.", "default": "numbers"},
        {"name": "seconds", "type": "double", "about": "How long to wait between two.", "default": 1},
    ],
}


def records(settings, offsets):
    """Yields records. `offsets` has what came with the last ones that are safe."""
    number = offsets[0]["offset"]["number"] if offsets else 0
    while True:
        number += 1
        yield {
            "topic": settings["topic"],
            "key": f"number {number}",
            "value": {"number": number},
            "offset": {"number": number},
        }
        time.sleep(settings["seconds"])


message = json.loads(sys.stdin.readline())
if message["do"] == "describe":
    print(json.dumps(DESCRIPTION))
else:
    for record in records(message["settings"], message["offsets"]):
        print(json.dumps(record), flush=True)
