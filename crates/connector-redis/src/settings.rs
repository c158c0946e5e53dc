//! The settings, and what they mean.

use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) hosts: Vec<(String, u16)>,
    pub(crate) password: Option<String>,
    pub(crate) database: i64,
    pub(crate) is_secure: bool,
    pub(crate) truststore: Option<String>,
    pub(crate) timeout: Duration,
}

const HOSTS: Setting =
    Setting::list("redis.hosts", "Redis servers, as host:port. The first reachable one is used.")
        .default("localhost:6379")
        .importance(Importance::High);
const PASSWORD: Setting = Setting::password("redis.password", "Password for authentication.")
    .default("")
    .importance(Importance::High);
const DATABASE: Setting = Setting::int("redis.database", "Number of the Redis database.")
    .default("1")
    .between(0, 1_000_000);
const TLS: Setting =
    Setting::boolean("redis.ssl.enabled", "TLS provider. Any value other than None enables TLS.")
        .default("false");
const TRUSTSTORE: Setting = Setting::string(
    "redis.ssl.truststore.path",
    "Truststore file with the CA certificates. Defaults to the system's CA certificates.",
)
.default("");
const TIMEOUT: Setting =
    Setting::long("redis.operation.timeout.ms", "Request timeout, in milliseconds.")
        .default("10000")
        .between(1, 3_600_000);

pub(crate) const ALL: &[Setting] = &[HOSTS, PASSWORD, DATABASE, TLS, TRUSTSTORE, TIMEOUT];

/// Settings that this connector has with one value alone.
const FIXED: &[(&str, &str)] = &[("redis.client.mode", "Standalone"), ("redis.data.type", "Sets")];

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        for (name, only) in FIXED {
            if settings.given(name).is_some_and(|value| !value.eq_ignore_ascii_case(only)) {
                return Err(SettingError::new(*name, format!("supports only the value {only}")));
            }
        }
        let hosts = settings.list(&HOSTS)?.into_iter().map(|place| {
            let wrong = || {
                SettingError::new(
                    HOSTS.name,
                    format!("contains {place:?}, which is not in the form host:port"),
                )
            };
            match place.rsplit_once(':') {
                Some((host, port)) => Ok((host.to_owned(), port.parse().map_err(|_| wrong())?)),
                None => Ok((place.to_owned(), 6379)),
            }
        });
        let given = |setting| -> Result<Option<String>, SettingError> {
            Ok(Some(settings.required(setting)?.to_owned()).filter(|text| !text.is_empty()))
        };
        Ok(Config {
            hosts: hosts.collect::<Result<_, SettingError>>()?,
            password: given(&PASSWORD)?,
            database: settings.integer(&DATABASE)?,
            is_secure: settings.boolean(&TLS)?,
            truststore: given(&TRUSTSTORE)?,
            timeout: Duration::from_millis(settings.integer(&TIMEOUT)?.unsigned_abs()),
        })
    }
}
