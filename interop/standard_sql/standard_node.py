"""A node with the listener for PostgreSQL's dialect, and connections to it and to PostgreSQL."""

import pathlib
from typing import Any

import psycopg

from harness import nodes
from harness.local_cluster import OttlaBuild
from harness.waiting import Failure, succeed

type Connection = psycopg.Connection[Any]


def connect(port: int, **options: Any) -> Connection:
    """Connects in autocommit mode, as soon as the server accepts it."""
    defaults = {"user": "postgres", "dbname": "postgres", "autocommit": True}

    def attempt() -> Connection:
        try:
            return psycopg.connect(host="127.0.0.1", port=port, **{**defaults, **options})
        except psycopg.OperationalError as error:
            raise Failure(str(error)) from error

    return succeed(attempt, 60)


def sqlstate(connection: Connection, statement: str) -> str | None:
    """The code with which a statement fails, or None if it succeeds."""
    try:
        connection.execute(statement.encode())
    except psycopg.Error as error:
        return error.sqlstate or str(error)
    return None


class StandardNode(OttlaBuild):
    """All its services listen on free ports."""

    def __init__(self, folder: pathlib.Path, settings: dict[str, object] | None = None) -> None:
        self.sql_port = nodes.free_port()
        self.urls = {name: f"http://127.0.0.1:{nodes.free_port()}" for name in nodes.SERVICES}
        listeners = {f"{name}.listeners": url for name, url in self.urls.items()}
        listeners["sql.postgres.listener"] = f"127.0.0.1:{self.sql_port}"
        super().__init__(folder, {**listeners, **(settings or {})})

    def connect(self, **options: Any) -> Connection:
        return connect(self.sql_port, **options)
