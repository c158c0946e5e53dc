"""A client of port 8088's API, for statements in ksqlDB's dialect."""

import json
from typing import Any

import httpx
from standard_node import StandardNode

from harness.waiting import Failure


class Ksql:
    def __init__(self, node: StandardNode) -> None:
        self.url = node.urls["ksql"]

    def post(self, path: str, body: object) -> httpx.Response:
        response = httpx.post(self.url + path, json=body, timeout=60, trust_env=False)
        if response.status_code != 200:
            raise Failure(response.json()["message"])
        return response

    def execute(self, text: str) -> Any:
        properties = {"auto.offset.reset": "earliest", "commit.interval.ms": "100"}
        return self.post("/ksql", {"ksql": text, "streamsProperties": properties}).json()

    def repeat(self, definition: str) -> Any:
        """As `ottla undo` does for a view that an earlier release stored with ksqlDB's names and functions."""
        return self.post("/ksql", {"ksql": definition, "dialect": "ksql", "postgresZone": "UTC"}).json()

    def query(self, text: str) -> tuple[list[str], list[Any]]:
        """The names of the columns, and the rows."""
        response = self.post("/query-stream", {"sql": text, "properties": {"auto.offset.reset": "earliest"}})
        header, *rows = map(json.loads, response.text.splitlines())
        return header["columnNames"], rows

    def rows(self, text: str) -> list[Any]:
        return self.query(text)[1]
