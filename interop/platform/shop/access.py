"""A tenant with a connector, a query and a registry of its own, and who may read what."""

import functools
import json
from collections.abc import Callable

from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic
from pika.exceptions import AMQPError

from harness.hosts import RUNNER
from harness.load import Arrivals
from harness.waiting import Failure, expect, succeed
from shop.clicks import CLICKS
from shop.kafka import REQUEST_SECONDS, Login
from shop.ledger import WrongOutput
from shop.messages import Amqp, amqp_channel
from shop.product import Product
from shop.relay import Relay
from shop.site import CONNECT, PARTITIONS, REGISTRY, SQL, VALUE, Site
from shop.stored import Registry

TENANT = "acme/admin"
#: What the applications, their queries and their checks need. The user has no right on the cluster.
ROLES = {
    "DeveloperRead": "--topic={clicks,history,cards,connected-car-config,routes,words,copies} "
    "--group={copier,cars,checker}",
    "DeveloperWrite": "--topic={clicks,history,cards,connected-car-config,routes,words,copies,reminders,renewals} "
    "--transactional-id copier --subject 'value_*'",
    "ResourceOwner": "--topic={invoices,baskets,basket_lists,pages,buyers,hits} --prefix={amqp.,word-count-}",
}


def create_application_user(site: Site) -> None:
    """`builds.PREVIOUS` has no roles on subjects."""
    site.create_login("user create shop --prefix shop.")
    for role, resources in ({"SystemAdmin": ""} if site.is_previous else ROLES).items():
        site.ottla(f"role grant {role} --to User:shop {resources}")


class Tenant(Product):
    """Its topic has the name of one of the cluster's."""

    name = "Tenant's connector and query"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.arrivals = Arrivals()
        self.relay = Relay.to_endpoint(site, self.arrivals)
        self.url = f"http://{self.relay.address}/"
        site.ledger.readers["acme"] = lambda: site.kafka(TENANT).values(CLICKS)
        self.create()

    def create(self, options: str = "") -> None:
        site = self.site
        site.create_login(f"tenant create acme --connector-hosts '{RUNNER}:*' {options}")
        admin = AdminClient(site.kafka(TENANT).settings)
        admin.create_topics([NewTopic(CLICKS, PARTITIONS, 3)])[CLICKS].result(REQUEST_SECONDS)
        config = {
            "connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector",
            "http.url": self.url,
            "http.authorization.type": "none",
            "key.converter": "org.apache.kafka.connect.storage.StringConverter",
            "value.converter": "org.apache.kafka.connect.storage.StringConverter",
            "topics": "visits",
        }
        source = f"CREATE STREAM IF NOT EXISTS clicks (id STRING) WITH (KAFKA_TOPIC='{CLICKS}', VALUE_FORMAT='KAFKA');"
        succeed(lambda: site.sql(source, TENANT))
        query = "CREATE STREAM visits WITH (KAFKA_TOPIC='visits', VALUE_FORMAT='JSON') AS SELECT * FROM clicks;"
        site.sql(query, TENANT)
        succeed(lambda: site.http(CONNECT, "PUT", "/connectors/lake/config", config, TENANT))

    def feed(self) -> None:
        with self.site.ledger.writing("acme", PARTITIONS) as values:
            self.site.kafka(TENANT).write(CLICKS, values)

    def surviving(self) -> dict[str, list[str]]:
        return {"acme": self.site.kafka(TENANT).values(CLICKS)}

    def check(self) -> None:
        self.site.ledger.check("acme", [json.loads(it)["ID"] for it in self.site.kafka(TENANT).values("visits")])
        self.site.ledger.check("acme", list(self.arrivals.times), is_outside=True)


class TenantRegistry(Registry):
    name, user = "Tenant's registry", TENANT


def never(names: object, what: str) -> None:
    """A revocation takes a moment, but access that was never granted is not tried again."""
    if names:
        raise WrongOutput(f"{what} without a grant: {names}")


def is_denied(request: Callable[[], object], denial: str) -> bool:
    """Tells whether the request fails with this text. Any other error is raised."""
    try:
        request()
    except (Failure, AMQPError) as error:
        if denial not in str(error):
            raise
        return True
    return False


class Access(Product):
    """The analyst may read one topic, and the tenant only its own. A former user may read nothing."""

    name = "Permissions"

    def __init__(self, site: Site) -> None:
        super().__init__(site)
        self.former: list[Login] = []
        self.readers: set[str] = set()
        for user in ("analyst", "intern"):
            site.create_login(f"user create {user} --prefix {user}.")
            self.grant(user)
        # Without this ACL, a forbidden read would end before its Fetch request.
        site.cluster.client.shell(
            f"ottla kafka-acls --bootstrap-server {site.active.bootstrap} --command-config {site.admin_properties} "
            "--add --allow-principal User:analyst --operation Describe --topic cards"
        )

    def grant(self, user: str) -> None:
        self.site.ottla(f"role grant DeveloperRead --to User:{user} --topic {CLICKS}")
        self.readers.add(user)

    def check(self) -> None:
        site = self.site
        for user in ("analyst", "intern"):
            visible = site.kafka(user).topics() - ({"cards"} if user == "analyst" else set())
            never(visible - {CLICKS}, f"{user} sees topics")
            expect(visible == ({CLICKS} if user in self.readers else set()), f"{user} sees the topics {visible}")
            subjects = site.http(REGISTRY, "GET", "/subjects", user=user)
            never(subjects, f"{user} sees subjects")
        site.ledger.check(CLICKS, VALUE.findall(" ".join(site.kafka("analyst").values(CLICKS))))
        site.ledger.check("acme", site.kafka(TENANT).values(CLICKS))
        foreign = site.kafka(TENANT).topics() & {"cards", "history", "invoices", "acme.clicks"}
        never(foreign, "the tenant sees topics")
        self.check_forbidden_reads()
        for login in self.former:
            expect(site.kafka(login).is_rejected(), f"no broker rejects the former {login.user}")
            for node in site.nodes():
                request = functools.partial(node.http, REGISTRY, "GET", "/subjects", login=str(login))
                expect(is_denied(request, ": 401 "), f"the former {login.user} can log in at {node.name}")

    def check_forbidden_reads(self) -> None:
        site = self.site
        query = {"ksql": "SELECT * FROM baskets WHERE customer = 'c0';"}

        def get_parcel() -> None:
            with amqp_channel(site, "analyst") as channel:
                channel.basic_get(Amqp.queue)

        denials = {
            "Kafka": is_denied(lambda: site.kafka("analyst").read("cards"), "cannot read cards: "),
            "SQL": is_denied(lambda: site.http(SQL, "POST", "/query", query, "analyst"), ": 403 "),
            "AMQP": is_denied(get_parcel, "ACCESS_REFUSED"),
        }
        never([service for service, denied in denials.items() if not denied], "the analyst reads through services")
