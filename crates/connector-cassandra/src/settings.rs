//! The settings, and what they mean.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

use crate::mapping::{self, Mapped};

const HOSTS: Setting = Setting::list(
    "contactPoints",
    "Hosts of the cluster. The first reachable one coordinates all writes.",
)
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
const NAMES: Setting = Setting::boolean(
    "ssl.hostnameValidation",
    "Whether to verify that a node's certificate matches its host name.",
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
    NAMES,
    TIMEOUT,
    REQUESTS,
];

/// Settings of the connector for Java that have only these values here, and what to do instead.
const FIXED: [(&str, &[&str], &str); 4] = [
    ("auth.provider", &["None", "PLAIN"], "supports only None and PLAIN"),
    ("ignoreErrors", &["none", "false"], "is not supported; set errors.tolerance=all instead"),
    (
        "cloud.secureConnectBundle",
        &[""],
        "is not supported; list the nodes in contactPoints instead",
    ),
    (
        "ssl.openssl.keyCertChain",
        &[""],
        "is not supported; use ssl.keystore.path, which accepts PEM",
    ),
];

/// What a text may mean in `topic.T.codec.*`; only these are supported.
const CODECS: [(&str, &str); 6] = [
    ("locale", "en_US"),
    ("timeZone", "UTC"),
    ("timestamp", "CQL_TIMESTAMP"),
    ("date", "ISO_LOCAL_DATE"),
    ("time", "ISO_LOCAL_TIME"),
    ("unit", "MILLISECONDS"),
];

const CONSISTENCY: [(&str, u16); 9] = [
    ("ANY", 0),
    ("ONE", 1),
    ("TWO", 2),
    ("THREE", 3),
    ("QUORUM", 4),
    ("ALL", 5),
    ("LOCAL_QUORUM", 6),
    ("EACH_QUORUM", 7),
    ("LOCAL_ONE", 10),
];

/// Nanoseconds of Java's units.
const UNITS: [(&str, i128); 7] = [
    ("NANOSECONDS", 1),
    ("MICROSECONDS", 1_000),
    ("MILLISECONDS", 1_000_000),
    ("SECONDS", 1_000_000_000),
    ("MINUTES", 60_000_000_000),
    ("HOURS", 3_600_000_000_000),
    ("DAYS", 86_400_000_000_000),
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
    pub(crate) timeout: Duration,
}

/// What becomes of the records of a topic in one table.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) topic: String,
    pub(crate) keyspace: String,
    pub(crate) name: String,
    pub(crate) mapping: Vec<Mapped>,
    /// The name of the setting, for errors.
    pub(crate) setting: String,
    pub(crate) consistency: u16,
    /// Seconds.
    pub(crate) ttl: Option<i64>,
    ttl_unit: i128,
    timestamp_unit: i128,
    pub(crate) null_is_unset: bool,
    pub(crate) deletes: bool,
    /// A statement of the user's own.
    pub(crate) query: Option<String>,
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
        for (name, known, instead) in FIXED {
            let is_known =
                |value: &str| known.iter().any(|known| known.eq_ignore_ascii_case(value));
            if settings.given(name).is_some_and(|value| !is_known(value.trim())) {
                return Err(SettingError::new(name, instead));
            }
        }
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
        Ok(Address {
            hosts: if hosts.is_empty() { vec!["localhost".to_owned()] } else { hosts },
            port: u16::try_from(settings.integer(&PORT)?).unwrap_or_default(),
            datacenter: settings.required(&DATACENTER)?.to_owned(),
            username: settings.required(&USERNAME)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            secure: has_tls.then(|| settings.clone()),
            timeout: Duration::from_secs(settings.integer(&TIMEOUT)?.unsigned_abs()),
        })
    }

    /// The settings `ssl.*` by the names of Kafka's clients, if there is TLS.
    pub(crate) fn tls(&self) -> Option<impl Fn(&str) -> Option<String>> {
        let settings = self.secure.as_ref()?;
        Some(|name: &str| {
            let given = |setting: &Setting| settings.given(setting.name).map(str::to_owned);
            match name {
                "ssl.truststore.location" => given(&TRUSTSTORE),
                "ssl.truststore.password" => given(&TRUSTSTORE_PASSWORD),
                "ssl.keystore.location" => given(&KEYSTORE),
                "ssl.keystore.password" => given(&KEYSTORE_PASSWORD),
                "ssl.endpoint.identification.algorithm" => {
                    (settings.boolean(&NAMES) == Ok(false)).then(String::new)
                }
                _ => None,
            }
        })
    }

    /// The same with the patience of somebody who looks at a form.
    pub(crate) fn with_short_timeouts(&self) -> Self {
        Address { timeout: self.timeout.min(Duration::from_secs(3)), ..self.clone() }
    }
}

/// Reads all settings `topic.TOPIC.KEYSPACE.TABLE.*`. A topic's name may have dots.
fn tables(settings: &Settings) -> Result<Vec<Table>, SettingError> {
    let wrong = |name: &str, reason: String| Err(SettingError::new(name, reason));
    let mut tables = Vec::new();
    for (name, value) in settings.values() {
        let Some(rest) = name.strip_prefix("topic.") else { continue };
        let parts: Vec<&str> = rest.rsplitn(4, '.').collect();
        let codec = CODECS.iter().find(|(known, _)| parts.starts_with(&[known, "codec"]));
        match (codec, &*parts) {
            (Some((_, only)), _) if *only == value.trim() => {}
            (Some((_, only)), _) => return wrong(name, format!("supports only the value {only}")),
            (None, ["mapping", table, keyspace, topic]) => {
                tables.push(Table::read(settings, [topic, keyspace, table])?);
            }
            (None, [part, _, _, _]) if OF_TABLES.contains(part) => {}
            _ => {
                let known = OF_TABLES.join(", ");
                let reason = format!(
                    "must have the form topic.TOPIC.KEYSPACE.TABLE.SETTING, where SETTING is one \
                     of mapping, {known}"
                );
                return wrong(name, reason);
            }
        }
    }
    if tables.is_empty() {
        let reason = "is required; it maps fields to columns, such as id=key, name=value.name";
        return wrong("topic.TOPIC.KEYSPACE.TABLE.mapping", reason.to_owned());
    }
    Ok(tables)
}

/// The settings of a table beside its mapping.
const OF_TABLES: [&str; 7] = [
    "consistencyLevel",
    "ttl",
    "ttlTimeUnit",
    "timestampTimeUnit",
    "nullToUnset",
    "deletesEnabled",
    "query",
];

impl Table {
    fn read(settings: &Settings, names: [&str; 3]) -> Result<Self, SettingError> {
        let [topic, keyspace, name] = names;
        let full = |part: &str| format!("topic.{topic}.{keyspace}.{name}.{part}");
        let given = |part: &str| settings.given(&full(part)).map(str::trim);
        let wrong = |part: &str, reason: String| SettingError::new(full(part), reason);
        let flag = |part: &str| match given(part).unwrap_or("true") {
            value if value.eq_ignore_ascii_case("true") => Ok(true),
            value if value.eq_ignore_ascii_case("false") => Ok(false),
            value => Err(wrong(part, format!("must be true or false, not {value:?}"))),
        };
        let unit = |part: &str, usual: &str| {
            one_of(&UNITS, given(part).unwrap_or(usual)).map_err(|reason| wrong(part, reason))
        };
        let ttl = given("ttl").unwrap_or("-1").parse::<i64>();
        let ttl = ttl.map_err(|_| wrong("ttl", "must be an integer".to_owned()))?;
        let ttl_unit = unit("ttlTimeUnit", "SECONDS")?;
        let consistency = one_of(&CONSISTENCY, given("consistencyLevel").unwrap_or("LOCAL_ONE"));
        let mapping = mapping::read(given("mapping").unwrap_or_default());
        let query = given("query").filter(|query| !query.is_empty()).map(str::to_owned);
        Ok(Table {
            topic: topic.to_owned(),
            keyspace: unquoted(keyspace),
            name: unquoted(name),
            mapping: mapping.map_err(|reason| wrong("mapping", reason))?,
            setting: full("mapping"),
            consistency: consistency.map_err(|reason| wrong("consistencyLevel", reason))?,
            ttl: (ttl >= 0).then(|| converted(ttl, ttl_unit, SECOND)),
            ttl_unit,
            timestamp_unit: unit("timestampTimeUnit", "MICROSECONDS")?,
            null_is_unset: flag("nullToUnset")?,
            deletes: flag("deletesEnabled")? && query.is_none(),
            query,
        })
    }

    /// The seconds of a value that is mapped to `__ttl`.
    pub(crate) fn ttl_seconds(&self, value: i64) -> i64 {
        converted(value, self.ttl_unit, SECOND)
    }

    /// The microseconds of a value that is mapped to `__timestamp`.
    pub(crate) fn timestamp_micros(&self, value: i64) -> i64 {
        converted(value, self.timestamp_unit, 1_000)
    }
}

const SECOND: i128 = 1_000_000_000;

fn converted(value: i64, from: i128, to: i128) -> i64 {
    i64::try_from(i128::from(value) * from / to).unwrap_or(i64::MAX)
}

fn one_of<T: Copy>(known: &[(&str, T)], value: &str) -> Result<T, String> {
    let found = known.iter().find(|(name, _)| name.eq_ignore_ascii_case(value));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<&str> = known.iter().map(|(name, _)| *name).collect();
        format!("is {value:?}, but must be one of {}", names.join(", "))
    })
}

/// A name as it is in Cassandra; quotes are allowed, not needed.
fn unquoted(name: &str) -> String {
    let inner = name.strip_prefix('"').and_then(|name| name.strip_suffix('"'));
    inner.map_or_else(|| name.to_owned(), |inner| inner.replace("\"\"", "\""))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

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
        assert_eq!((table.ttl, table.consistency), (Some(7_200), 4));
        assert_eq!(table.timestamp_micros(5), 5);

        let error = |more| read(&[("topics", "shop.public.orders"), mapping, more]).unwrap_err();
        assert_eq!(
            error(("ignoreErrors", "all")),
            "ignoreErrors: is not supported; set errors.tolerance=all instead"
        );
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
