//! The settings of a proxy for HTTP that runs by itself, in the words of Confluent's.

use config::Items;
use config::setting::{Setting, list, password, string};

/// The rows, by name.
pub(super) const ROWS: &[Setting] = &[
    list("access.control.allow.origin", "")
        .items(Items::ANY)
        .works()
        .doc("Origins allowed by CORS, such as `https://console.example`; `*` allows all."),
    list("bootstrap.servers", "localhost:9092")
        .items(Items::SOME)
        .high()
        .works()
        .doc("Bootstrap servers, as `host:port,...`."),
    string("host.name", "").works().doc("Host name accepted in the `Host` header."),
    list("listeners", "http://localhost:8082").items(Items::SOME).high().works().doc(
        "Listeners, as `http://host:port,...`. An empty host binds all interfaces, which is \
         Confluent's default. `https://` requires `ssl.keystore.location`.",
    ),
    password("schema.registry.basic.auth.user.info").works().doc(
        "Schema Registry credentials, as `name:password`. If unset and both run on this host, the \
         proxy forwards the caller's credentials (`authentication.method=BASIC`).",
    ),
    string("schema.registry.ssl.truststore.location", "").works().doc(
        "Truststore for verifying the Schema Registry. If empty, the system's CA certificates \
             are used.",
    ),
    password("schema.registry.ssl.truststore.password")
        .works()
        .doc("Password of the Schema Registry truststore."),
    string("schema.registry.url", "http://localhost:8081")
        .high()
        .works()
        .doc("Schema Registry URL."),
];
