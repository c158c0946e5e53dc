"""Prints the Iceberg table `shop.orders`, which it finds in Ottla's REST catalog."""

from pyiceberg.catalog.rest import RestCatalog

table = RestCatalog("lake", uri="http://localhost:8181").load_table("shop.orders")
for order in table.scan().to_arrow().sort_by("id").to_pylist():
    print(f"order {order['id']}: {order['total']}")
