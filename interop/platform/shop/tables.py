"""Iceberg tables of the clicks and the orders, in the object store."""

from typing import Any

from pyiceberg.table import StaticTable

from harness.servers import Minio
from harness.waiting import expect, succeed
from shop.clicks import CLICKS
from shop.orders import ORDERS, customer_of
from shop.product import Product
from shop.site import ICEBERG, VALUE, Site


class Table(Product):
    is_in_previous_release = False
    topic: str
    settings: str

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.enable()

    def enable(self) -> None:
        settings = f"iceberg.enable=true iceberg.commit.interval.ms=2000 {self.settings}"
        succeed(lambda: self.site.ottla(f"config set topic {self.topic} {settings}"))

    def resume(self, options: str) -> None:
        succeed(lambda: self.site.ottla(f"table resume {self.topic} {options}"))

    def take_over(self, *, has_lost_records: bool) -> None:
        self.resume("--take-over --skip" if has_lost_records else "--take-over")

    def rows(self) -> list[Any]:
        """Finds the table in any node's catalog, and reads it with PyIceberg."""
        loaded = self.site.http(ICEBERG, "GET", f"/v1/namespaces/kafka/tables/{self.topic.replace('.', '_')}")
        store = {"s3.endpoint": self.site.minio.url, "s3.region": "us-east-1", "s3.access-key-id": Minio.KEY,
                 "s3.secret-access-key": Minio.SECRET}
        return list(StaticTable.from_metadata(loaded["metadata-location"], store).scan().to_arrow().to_pylist())


class AppendTable(Table):
    name, topic, settings = "Iceberg table", CLICKS, "iceberg.value.format=string"

    def check(self) -> None:
        self.site.ledger.check(CLICKS, VALUE.findall(str(self.rows())), once=True)


class UpsertTable(Table):
    """The connector may repeat an order, and the table still has it once."""

    name, topic, settings = "Iceberg upserts", ORDERS, "iceberg.mode=upsert iceberg.key.format=string"

    def check(self) -> None:
        rows = self.rows()
        self.site.ledger.check("orders", [row["id"] for row in rows], once=True)
        expect(all(row["customer"] == customer_of(row["id"]) for row in rows), "an order has another customer")
