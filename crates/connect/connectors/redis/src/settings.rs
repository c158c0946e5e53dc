//! The settings, and what they mean.

use std::time::Duration;

use connector::{Compat, Importance, Setting, SettingError, Settings};

/// A host and a port.
pub(crate) type Address = (String, u16);

/// What `redis.hosts` lists.
#[derive(Clone)]
pub(crate) enum Mode {
    /// A master and its replicas.
    Standalone,
    /// Sentinels, which know the current master.
    Sentinel { master: String, login: Login },
    /// Some nodes of a cluster.
    Cluster,
}

#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) username: Option<String>,
    pub(crate) password: Option<String>,
}

/// What a task does.
#[derive(Clone)]
pub(crate) struct Config {
    pub(crate) hosts: Vec<Address>,
    pub(crate) mode: Mode,
    pub(crate) login: Login,
    pub(crate) database: i64,
    /// The settings, if TLS is enabled.
    secure: Option<Settings>,
    pub(crate) timeout: Duration,
}

const HOSTS: Setting = Setting::list(
    "redis.hosts",
    "Servers, as host:port: a master and its replicas, sentinels, or nodes of a cluster.",
)
.default("localhost:6379")
.importance(Importance::High);
const MODE: Setting =
    Setting::string("redis.client.mode", "What kind of servers redis.hosts lists.")
        .default("Standalone")
        .one_of(&["Standalone", "Sentinel", "Cluster"]);
const USERNAME: Setting =
    Setting::string("redis.username", "ACL user name. Defaults to the user `default`.").default("");
const PASSWORD: Setting = Setting::password("redis.password", "Password for authentication.")
    .default("")
    .importance(Importance::High);
const DATABASE: Setting =
    Setting::int("redis.database", "Number of the Redis database. A cluster has only database 0.")
        .default("1")
        .between(0, 1_000_000);
const MASTER: Setting =
    Setting::string("redis.sentinel.master", "Name of the master that the sentinels monitor.")
        .default("");
const SENTINEL_USERNAME: Setting =
    Setting::string("redis.sentinel.username", "ACL user name for the sentinels.").default("");
const SENTINEL_PASSWORD: Setting =
    Setting::password("redis.sentinel.password", "Password for the sentinels.").default("");
const TLS: Setting = Setting::boolean("redis.ssl.enabled", "Whether to use TLS.").default("false");
const TRUSTSTORE: Setting = Setting::string(
    "redis.ssl.truststore.path",
    "Truststore file (PEM, PKCS#12 or JKS). Defaults to the system's CA certificates.",
)
.default("");
const TRUSTSTORE_PASSWORD: Setting =
    Setting::password("redis.ssl.truststore.password", "Password of the truststore.").default("");
const KEYSTORE: Setting = Setting::string(
    "redis.ssl.keystore.path",
    "Keystore file with the client key and certificate, for mTLS.",
)
.default("");
const KEYSTORE_PASSWORD: Setting =
    Setting::password("redis.ssl.keystore.password", "Password of the keystore.").default("");
const TIMEOUT: Setting =
    Setting::long("redis.operation.timeout.ms", "Request timeout, in milliseconds.")
        .default("10000")
        .between(1, 3_600_000);

pub(crate) const ALL: &[Setting] = &[
    HOSTS,
    MODE,
    USERNAME,
    PASSWORD,
    DATABASE,
    MASTER,
    SENTINEL_USERNAME,
    SENTINEL_PASSWORD,
    TLS,
    TRUSTSTORE,
    TRUSTSTORE_PASSWORD,
    KEYSTORE,
    KEYSTORE_PASSWORD,
    TIMEOUT,
];

pub(crate) const COMPAT: &[Compat] = &[
    Compat::rejected("redis.charset", "strings are written as UTF-8").unless(&["UTF-8", "UTF8"]),
    Compat::rejected("redis.data.type", "records are written with SET").unless(&["Sets"]),
    Compat::harmless("redis.auto.reconnect.enabled"),
    Compat::harmless("redis.connection.attempts"),
    Compat::harmless("redis.connection.retry.delay.ms"),
    Compat::harmless("redis.request.queue.size"),
    Compat::harmless("redis.socket.connect.timeout.ms"),
    Compat::harmless("redis.socket.keep.alive.enabled"),
    Compat::harmless("redis.socket.tcp.no.delay.enabled"),
    Compat::harmless("redis.ssl.provider"),
];

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let master = given(settings, &MASTER);
        let mode = match (settings.required(&MODE)?.to_ascii_lowercase().as_str(), master) {
            ("sentinel", Some(master)) => {
                let login = Login::read(settings, &SENTINEL_USERNAME, &SENTINEL_PASSWORD)?;
                Mode::Sentinel { master, login }
            }
            ("sentinel", None) => {
                return Err(SettingError::new(MASTER.name, "is required in Sentinel mode"));
            }
            (_, Some(_)) => {
                return Err(SettingError::new(MASTER.name, "requires redis.client.mode=Sentinel"));
            }
            ("cluster", None) => Mode::Cluster,
            (_, None) => Mode::Standalone,
        };
        let database = match (&mode, settings.integer(&DATABASE)?) {
            (Mode::Cluster, 1..) if settings.given(DATABASE.name).is_some() => {
                return Err(SettingError::new(DATABASE.name, "must be 0 in Cluster mode"));
            }
            (Mode::Cluster, _) => 0,
            (_, database) => database,
        };
        let default_port = if matches!(mode, Mode::Sentinel { .. }) { 26_379 } else { 6_379 };
        let hosts = settings.list(&HOSTS)?.into_iter().map(|text| address(text, default_port));
        let hosts = hosts.collect::<Result<Vec<_>, _>>()?;
        if hosts.is_empty() {
            return Err(SettingError::new(HOSTS.name, "must not be empty"));
        }
        Ok(Config {
            hosts,
            mode,
            login: Login::read(settings, &USERNAME, &PASSWORD)?,
            database,
            secure: settings.boolean(&TLS)?.then(|| settings.clone()),
            timeout: Duration::from_millis(settings.integer(&TIMEOUT)?.unsigned_abs()),
        })
    }

    /// The TLS settings by the names of Kafka's clients, if TLS is enabled.
    pub(crate) fn tls(&self) -> Option<impl Fn(&str) -> Option<String>> {
        let settings = self.secure.as_ref()?;
        Some(|name: &str| match name {
            "ssl.truststore.location" => given(settings, &TRUSTSTORE),
            "ssl.truststore.password" => given(settings, &TRUSTSTORE_PASSWORD),
            "ssl.keystore.location" => given(settings, &KEYSTORE),
            "ssl.keystore.password" => given(settings, &KEYSTORE_PASSWORD),
            _ => None,
        })
    }
}

impl Login {
    fn read(settings: &Settings, user: &Setting, password: &Setting) -> Result<Self, SettingError> {
        match (given(settings, user), given(settings, password)) {
            // Without a password there is no AUTH, so the default user would write.
            (Some(_), None) => {
                Err(SettingError::new(password.name, format!("is required with {}", user.name)))
            }
            (username, password) => Ok(Login { username, password }),
        }
    }
}

fn given(settings: &Settings, setting: &Setting) -> Option<String> {
    settings.given(setting.name).filter(|text| !text.is_empty()).map(str::to_owned)
}

fn address(text: &str, default_port: u16) -> Result<Address, SettingError> {
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse().ok()),
        None => (text, Some(default_port)),
    };
    let port = port.filter(|_| !host.is_empty() && !host.contains('/')).ok_or_else(|| {
        SettingError::new(HOSTS.name, "must list addresses in the form host:port")
    })?;
    Ok((host.trim_matches(['[', ']']).to_owned(), port))
}
