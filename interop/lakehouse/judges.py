"""Three independent readers of Iceberg tables. Each returns rows as the same Python values, by way of Arrow."""

import functools
import importlib.util
import socket
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import duckdb
import pyarrow
from pyiceberg.catalog.rest import RestCatalog
from pyiceberg.exceptions import NoSuchNamespaceError, NoSuchTableError, RESTError

from harness.servers import LOOPBACK, Minio
from harness.waiting import Failure
from jvm import REGION, SparkSession, s3_properties

Row = dict[str, Any]


@functools.cache
def closed_port() -> socket.socket:
    """Returns a socket that refuses connections."""
    reserved = socket.socket()
    reserved.bind((LOOPBACK, 0))
    return reserved


@dataclass(frozen=True)
class Endpoint:
    """A REST catalog, the bucket's server if the files are in one, and `USER:PASSWORD` if it needs a login."""

    url: str
    minio: Minio | None = None
    credential: str | None = None

    @property
    def s3_url(self) -> str:
        """Without MinIO, the catalog has to name the endpoint. If it does not, a reader must not try Amazon's."""
        return self.minio.url if self.minio else f"http://{LOOPBACK}:{closed_port().getsockname()[1]}"

    def properties(self) -> dict[str, str]:
        login = {"credential": self.credential, "oauth2-server-uri": f"{self.url}/v1/oauth/tokens"}
        given = {name: value for name, value in login.items() if value and self.credential}
        return {"uri": self.url, **s3_properties(self.s3_url), **given}


class Judge:
    """A reader. Every call sees the table's newest snapshot, and its errors are a `Failure`."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint

    def __repr__(self) -> str:
        return type(self).__name__

    def arrow(self, table: str, where: str = "true", columns: str = "*") -> Any:
        """Scans `NAMESPACE.TABLE`. `columns` are top-level names with commas between them."""
        raise NotImplementedError

    def rows(self, table: str, where: str = "true", columns: str = "*") -> list[Row]:
        """Returns rows in no particular order. Structs and maps are dictionaries."""
        return rows_of(self.arrow(table, where, columns))


def rows_of(table: Any) -> list[Row]:
    return list(table.to_pylist(maps_as_pydicts="strict"))


class PyIceberg(Judge):
    @functools.cached_property
    def catalog(self) -> Any:
        return RestCatalog("lake", **self.endpoint.properties())

    def table(self, name: str) -> Any:
        """Returns PyIceberg's table, which has the schema, the snapshots and `inspect`."""
        try:
            return self.catalog.load_table(name)
        except (NoSuchNamespaceError, NoSuchTableError, RESTError) as error:
            raise Failure(f"PyIceberg: {error!r}") from error

    def arrow(self, table: str, where: str = "true", columns: str = "*") -> Any:
        return self.table(table).scan(where, tuple(name.strip() for name in columns.split(","))).to_arrow()


def duckdb_connection(s3_url: str) -> Any:
    """Returns a connection with the extensions for Iceberg, and without a catalog."""
    connection = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    for name in ("avro", "httpfs", "iceberg"):
        package = importlib.util.find_spec(f"duckdb_extension_{name}")
        assert package and package.origin
        connection.execute(f"LOAD '{next(Path(package.origin).parent.rglob(f'{name}.duckdb_extension'))}'")
    connection.execute(f"""SET TimeZone = 'UTC'; SET http_proxy = '';
        CREATE SECRET (TYPE s3, KEY_ID '{Minio.KEY}', SECRET '{Minio.SECRET}', REGION '{REGION}',
                       ENDPOINT '{s3_url.removeprefix("http://")}', URL_STYLE 'path', USE_SSL false)""")
    return connection


class DuckDb(Judge):
    @functools.cached_property
    def connection(self) -> Any:
        return duckdb_connection(self.endpoint.s3_url)

    def sql(self, statement: str) -> Any:
        """Returns an Arrow table. The catalog's name is `lake`."""
        options = "AUTHORIZATION_TYPE 'none'"
        if self.endpoint.credential:
            options = "CLIENT_ID '{}', CLIENT_SECRET '{}'".format(*self.endpoint.credential.split(":", 1))
        if self.endpoint.minio:
            options += ", ACCESS_DELEGATION_MODE 'none'"
        try:
            self.connection.execute("DETACH DATABASE IF EXISTS lake")
            self.connection.execute(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{self.endpoint.url}', {options})")
            result = self.connection.sql(statement)
            return pyarrow.table({}) if result is None else result.to_arrow_table()
        except duckdb.Error as error:
            raise Failure(f"DuckDB: {error}") from error

    def arrow(self, table: str, where: str = "true", columns: str = "*") -> Any:
        return self.sql(f"SELECT {columns} FROM lake.{table} WHERE {where}")


class Spark(Judge):
    def __init__(self, endpoint: Endpoint, session: SparkSession) -> None:
        super().__init__(endpoint)
        self.session, self.catalog = session, session.add_catalog(endpoint.properties())

    def sql(self, statement: str) -> Any:
        """Returns an Arrow table. The catalog is the current one, so `CALL system.expire_snapshots(...)` works."""
        self.session.sql(f"USE {self.catalog}")
        return self.session.sql(statement)

    def arrow(self, table: str, where: str = "true", columns: str = "*") -> Any:
        return self.sql(f"SELECT {columns} FROM {table} WHERE {where}")
