//! The settings, and what they mean.

use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings};
use env::Files;
use scylla::frame::Compression;

use crate::table::{Table, tables};

const HOSTS: Setting =
    Setting::list("contactPoints", "Some hosts of the cluster. The other nodes are discovered.")
        .default("")
        .importance(Importance::High)
        .group("Connection");
const PORT: Setting = Setting::int("port", "Native protocol port of all nodes.")
    .default("9042")
    .between(1, 65_535)
    .group("Connection");
const DATACENTER: Setting = Setting::string(
    "loadBalancing.localDc",
    "Local data center, as shown by `SELECT data_center FROM system.local`.",
)
.default("")
.importance(Importance::High)
.group("Connection");
const USERNAME: Setting = Setting::string("auth.username", "User name for authentication.")
    .default("")
    .importance(Importance::High)
    .group("Connection");
const PASSWORD: Setting = Setting::password("auth.password", "Password for authentication.")
    .default("")
    .importance(Importance::High)
    .group("Connection");
const TLS: Setting =
    Setting::string("ssl.provider", "TLS provider. Any value other than None enables TLS.")
        .default("None")
        .one_of(&["None", "JDK", "OpenSSL"])
        .group("Connection");
const TRUSTSTORE: Setting = Setting::string(
    "ssl.truststore.path",
    "Truststore file (PEM, PKCS#12 or JKS). Defaults to the system's CA certificates.",
)
.or_nothing()
.group("Connection");
const TRUSTSTORE_PASSWORD: Setting =
    Setting::password("ssl.truststore.password", "Password of the store, if it has one.")
        .or_nothing()
        .group("Connection");
const KEYSTORE: Setting = Setting::string(
    "ssl.keystore.path",
    "Keystore file with the client key and certificate, for mTLS.",
)
.or_nothing()
.group("Connection");
const KEYSTORE_PASSWORD: Setting =
    Setting::password("ssl.keystore.password", "Password of the store, if it has one.")
        .or_nothing()
        .group("Connection");
const CHAIN: Setting =
    Setting::string("ssl.openssl.keyCertChain", "PEM file with the client's certificate chain.")
        .default("")
        .group("Connection");
const PRIVATE_KEY: Setting =
    Setting::string("ssl.openssl.privateKey", "PEM file with the client's private key.")
        .default("")
        .group("Connection");
const COMPRESSION: Setting = Setting::string("compression", "Compression of the native protocol.")
    .default("None")
    .one_of(&["None", "LZ4", "Snappy"])
    .group("Connection");
const NAMES: Setting = Setting::boolean(
    "ssl.hostnameValidation",
    "Whether to verify that a node's certificate matches its IP address or a contact point.",
)
.default("true")
.group("Connection");
const TIMEOUT: Setting = Setting::int("queryExecutionTimeout", "Request timeout, in seconds.")
    .default("30")
    .between(1, 3_600)
    .group("Writing");
const REQUESTS: Setting =
    Setting::int("maxConcurrentRequests", "Maximum number of writes in flight.")
        .default("500")
        .between(1, 32_000)
        .group("Writing");

pub(crate) const ALL: &[Setting] = &[
    HOSTS,
    PORT,
    DATACENTER,
    USERNAME,
    PASSWORD,
    TLS,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    KEYSTORE,
    KEYSTORE_PASSWORD,
    CHAIN,
    PRIVATE_KEY,
    NAMES,
    COMPRESSION,
    TIMEOUT,
    REQUESTS,
];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::family("topic.*"),
    Compat::family("ssl.cipherSuites"),
    Compat::rejected("auth.provider", "only None and PLAIN are").unless(&["None", "PLAIN"]),
    // They apply only to the provider GSSAPI.
    Compat::harmless("auth.gssapi.*"),
    Compat::rejected("ignoreErrors", "set errors.tolerance=all instead").unless(&["None", "false"]),
    Compat::rejected("cloud.secureConnectBundle", "list the nodes in contactPoints instead"),
    Compat::harmless("connectionPoolLocalSize"),
    Compat::harmless("jmx"),
    Compat::harmless("maxNumberOfRecordsInBatch"),
    Compat::harmless("metricsHighestLatency"),
    Compat::harmless("datastax-java-driver.advanced.connection.*"),
    Compat::harmless("datastax-java-driver.advanced.heartbeat.*"),
    Compat::harmless("datastax-java-driver.advanced.metrics.*"),
    Compat::harmless("datastax-java-driver.advanced.reconnect*"),
    Compat::harmless("datastax-java-driver.*timeout"),
    Compat::rejected("datastax-java-driver.*", "use the connector's own settings instead"),
];

/// Where Cassandra is, and how to log in.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) hosts: Vec<String>,
    pub(crate) port: u16,
    pub(crate) datacenter: String,
    pub(crate) username: String,
    pub(crate) password: String,
    /// The settings, if there is TLS.
    secure: Option<Settings>,
    pub(crate) compression: Option<Compression>,
    pub(crate) timeout: Duration,
}

#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) address: Address,
    pub(crate) tables: Vec<Table>,
    pub(crate) requests_max: usize,
}

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let tables = tables(settings)?;
        for topic in settings.given("topics").unwrap_or_default().split(',').map(str::trim) {
            if !topic.is_empty() && !tables.iter().any(|table| table.topic == topic) {
                let reason =
                    format!("lists {topic}, but topic.{topic}.KEYSPACE.TABLE.mapping is not set");
                return Err(SettingError::new("topics", reason));
            }
        }
        let requests_max = usize::try_from(settings.integer(&REQUESTS)?).unwrap_or(1);
        Ok(Config { address: Address::read(settings)?, tables, requests_max })
    }
}

impl Address {
    fn read(settings: &Settings) -> Result<Self, SettingError> {
        let hosts: Vec<String> = settings.list(&HOSTS)?.into_iter().map(str::to_owned).collect();
        let has_tls = !settings.required(&TLS)?.eq_ignore_ascii_case("None");
        settings.boolean(&NAMES)?;
        if settings.required(&CHAIN)?.is_empty() != settings.required(&PRIVATE_KEY)?.is_empty() {
            let reason = format!("must be set together with {}", CHAIN.name);
            return Err(SettingError::new(PRIVATE_KEY.name, reason));
        }
        Ok(Address {
            compression: match settings.required(&COMPRESSION)?.to_ascii_lowercase().as_str() {
                "lz4" => Some(Compression::Lz4),
                "snappy" => Some(Compression::Snappy),
                _ => None,
            },
            hosts: if hosts.is_empty() { vec!["localhost".to_owned()] } else { hosts },
            port: u16::try_from(settings.integer(&PORT)?).unwrap_or_default(),
            datacenter: settings.required(&DATACENTER)?.to_owned(),
            username: settings.required(&USERNAME)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            secure: has_tls.then(|| settings.clone()),
            timeout: Duration::from_secs(settings.integer(&TIMEOUT)?.unsigned_abs()),
        })
    }

    pub(crate) fn has_tls(&self) -> bool {
        self.secure.is_some()
    }

    /// The TLS settings, if TLS is enabled. `Err` names a file that cannot be read.
    pub(crate) fn tls(&self, files: &Files) -> Result<Option<tls::Settings>, String> {
        let Some(settings) = &self.secure else { return Ok(None) };
        let given =
            |name: &str| settings.given(name).filter(|it| !it.is_empty()).map(str::to_owned);
        let read = |setting: &Setting| -> Result<Option<String>, String> {
            let Some(path) = given(setting.name) else { return Ok(None) };
            let content =
                files.read(&path).map_err(|error| format!("{}: {error}", setting.name))?;
            Ok(Some(String::from_utf8_lossy(&content).into_owned()))
        };
        let (chain, key) = (read(&CHAIN)?, read(&PRIVATE_KEY)?);
        Ok(Some(tls::Settings::new(|name| match name {
            "ssl.truststore.location" => given(TRUSTSTORE.name),
            "ssl.truststore.password" => given(TRUSTSTORE_PASSWORD.name),
            "ssl.keystore.location" => given(KEYSTORE.name),
            "ssl.keystore.password" => given(KEYSTORE_PASSWORD.name),
            "ssl.keystore.certificate.chain" => chain.clone(),
            "ssl.keystore.key" => key.clone(),
            "ssl.cipher.suites" => given("ssl.cipherSuites"),
            "ssl.endpoint.identification.algorithm" => {
                (settings.boolean(&NAMES) == Ok(false)).then(String::new)
            }
            _ => None,
        })))
    }

    /// The same with the patience of somebody who looks at a form.
    pub(crate) fn with_short_timeouts(&self) -> Self {
        Address { timeout: self.timeout.min(Duration::from_secs(3)), ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use scylla::statement::Consistency;

    use super::*;

    fn read(given: &[(&str, &str)]) -> Result<Vec<Table>, String> {
        let given = given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let settings = Settings::from(given.collect::<BTreeMap<_, _>>());
        Config::read(&settings).map(|config| config.tables).map_err(|error| error.to_string())
    }

    #[test]
    fn settings_of_tables_are_found_by_their_names() {
        let mapping = ("topic.shop.public.orders.ks.\"Orders\".mapping", "id=key");
        let tables = read(&[
            ("topics", "shop.public.orders"),
            ("topic.shop.public.orders.codec.timeZone", "UTC"),
            ("topic.shop.public.orders.ks.\"Orders\".ttl", "2"),
            ("topic.shop.public.orders.ks.\"Orders\".ttlTimeUnit", "HOURS"),
            ("topic.shop.public.orders.ks.\"Orders\".consistencyLevel", "quorum"),
            mapping,
        ]);
        let tables = tables.expect("valid");
        let table = &tables[0];
        assert_eq!(
            (&*table.topic, &*table.keyspace, &*table.name),
            ("shop.public.orders", "ks", "Orders")
        );
        assert_eq!((table.ttl, table.consistency), (Some(7_200), Consistency::Quorum));
        assert_eq!(table.timestamp_micros(5), 5);

        let error = |more| read(&[("topics", "shop.public.orders"), mapping, more]).unwrap_err();
        assert!(error(("topic.t.ks.t.ttl", "5")).contains("topic.t.ks.t.mapping is not set"));
        assert_eq!(
            error(("topic.t.codec.date", "yyyy")),
            "topic.t.codec.date: supports only the value ISO_LOCAL_DATE"
        );
        assert!(error(("topic.t.ks.t.maping", "a=key")).contains("must have the form"));
        assert!(
            read(&[("topics", "orders"), mapping]).unwrap_err().starts_with("topics: lists orders")
        );
    }
}
