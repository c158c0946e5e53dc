//! The settings, and what they mean.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Plan {
    pub(crate) hosts: Vec<(String, u16)>,
    pub(crate) password: Option<String>,
    pub(crate) database: i64,
    pub(crate) is_secure: bool,
    pub(crate) authorities: Option<String>,
    pub(crate) limit: Duration,
}

const HOSTS: Setting =
    Setting::list("redis.hosts", "The servers, as host:port; the first that is there counts.")
        .default("localhost:6379")
        .importance(Importance::High);
const PASSWORD: Setting = Setting::password("redis.password", "The password, if there is one.")
    .default("")
    .importance(Importance::High);
const DATABASE: Setting = Setting::int("redis.database", "The number of the database.")
    .default("1")
    .between(0, 1_000_000);
const TLS: Setting =
    Setting::boolean("redis.ssl.enabled", "Whether the connection has TLS.").default("false");
const AUTHORITIES: Setting = Setting::string(
    "redis.ssl.truststore.path",
    "A file with the certificates of authorities, if the system does not know them.",
)
.default("");
const LIMIT: Setting =
    Setting::long("redis.operation.timeout.ms", "How long the server may take to answer.")
        .default("10000")
        .between(1, 3_600_000);

pub(crate) const ALL: &[Setting] = &[HOSTS, PASSWORD, DATABASE, TLS, AUTHORITIES, LIMIT];

/// Settings that this connector has with one value alone.
const FIXED: &[(&str, &str)] = &[("redis.client.mode", "Standalone"), ("redis.data.type", "Sets")];

impl Plan {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        for (name, only) in FIXED {
            if settings.given(name).is_some_and(|value| !value.eq_ignore_ascii_case(only)) {
                return Err(SettingError::new(*name, format!("is supported only as {only}")));
            }
        }
        let hosts = settings.list(&HOSTS)?.into_iter().map(|place| {
            let wrong = || SettingError::new(HOSTS.name, format!("has {place:?}, not host:port"));
            match place.rsplit_once(':') {
                Some((host, port)) => Ok((host.to_owned(), port.parse().map_err(|_| wrong())?)),
                None => Ok((place.to_owned(), 6379)),
            }
        });
        let given = |setting| -> Result<Option<String>, SettingError> {
            Ok(Some(settings.required(setting)?.to_owned()).filter(|text| !text.is_empty()))
        };
        Ok(Plan {
            hosts: hosts.collect::<Result<_, SettingError>>()?,
            password: given(&PASSWORD)?,
            database: settings.integer(&DATABASE)?,
            is_secure: settings.boolean(&TLS)?,
            authorities: given(&AUTHORITIES)?,
            limit: Duration::from_millis(settings.integer(&LIMIT)?.unsigned_abs()),
        })
    }
}
