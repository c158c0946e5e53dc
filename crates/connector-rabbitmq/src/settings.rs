//! The settings of source and sink alike: where RabbitMQ is, and how to log in.

use std::collections::BTreeMap;
use std::time::Duration;

use connector::{Importance, Setting, SettingError, Settings};

use crate::values::SHORT_BYTES_MAX;

const GROUP: &str = "Connection";

pub(crate) const HOST: Setting = Setting::string("rabbitmq.host", "The host of RabbitMQ.")
    .default("localhost")
    .importance(Importance::High)
    .group(GROUP);
pub(crate) const PORT: Setting = Setting::int("rabbitmq.port", "Its port; with TLS usually 5671.")
    .default("5672")
    .between(1, 65_535)
    .group(GROUP);
pub(crate) const USERNAME: Setting = Setting::string("rabbitmq.username", "The user who logs in.")
    .default("guest")
    .importance(Importance::High)
    .group(GROUP);
pub(crate) const PASSWORD: Setting = Setting::password("rabbitmq.password", "The user's password.")
    .default("guest")
    .importance(Importance::High)
    .group(GROUP);
pub(crate) const VIRTUAL_HOST: Setting =
    Setting::string("rabbitmq.virtual.host", "The virtual host.")
        .default("/")
        .importance(Importance::High)
        .group(GROUP);
pub(crate) const PROTOCOL: Setting =
    Setting::string("rabbitmq.security.protocol", "Whether the connection has TLS.")
        .default("PLAINTEXT")
        .one_of(&["PLAINTEXT", "SSL"])
        .group(GROUP);
pub(crate) const TRUSTSTORE: Setting = Setting::string(
    "rabbitmq.https.ssl.truststore.location",
    "A file with the certificates that are trusted, PEM, PKCS#12 or JKS; without it, those that \
     this machine trusts. All others of `ssl.*` work as well.",
)
.or_nothing()
.group(GROUP);
pub(crate) const TRUSTSTORE_PASSWORD: Setting = Setting::password(
    "rabbitmq.https.ssl.truststore.password",
    "The password of that file, if it has one.",
)
.or_nothing()
.group(GROUP);
pub(crate) const KEYSTORE: Setting = Setting::string(
    "rabbitmq.https.ssl.keystore.location",
    "A file with a key and its certificate, if the server asks for one.",
)
.or_nothing()
.group(GROUP);
pub(crate) const KEYSTORE_PASSWORD: Setting = Setting::password(
    "rabbitmq.https.ssl.keystore.password",
    "The password of that file, if it has one.",
)
.or_nothing()
.group(GROUP);
pub(crate) const CONNECT: Setting =
    Setting::int("rabbitmq.connection.timeout.ms", "How long connecting may take.")
        .default("60000")
        .between(1, 3_600_000)
        .importance(Importance::Low)
        .group(GROUP);
pub(crate) const HANDSHAKE: Setting =
    Setting::int("rabbitmq.handshake.timeout.ms", "How long logging in may take.")
        .default("10000")
        .between(1, 3_600_000)
        .importance(Importance::Low)
        .group(GROUP);
pub(crate) const HEARTBEAT: Setting = Setting::int(
    "rabbitmq.requested.heartbeat.seconds",
    "After twice this time of silence either side takes the other for gone; 0 leaves it to the server.",
)
.default("60")
.between(0, 65_535)
.importance(Importance::Low)
.group(GROUP);

/// Where RabbitMQ is, and how to log in.
#[derive(Clone)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) username: String,
    pub(crate) password: String,
    pub(crate) virtual_host: String,
    pub(crate) connect_limit: Duration,
    pub(crate) handshake_limit: Duration,
    /// Seconds.
    pub(crate) heartbeat: u16,
    /// The settings, if there is TLS.
    secure: Option<Settings>,
}

impl Address {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let small = |setting: &Setting| {
            let number = settings.integer(setting)?;
            let wrong = || SettingError::new(setting.name, "is too large");
            u16::try_from(number).map_err(|_| wrong())
        };
        let ms =
            |setting| settings.integer(setting).map(i64::unsigned_abs).map(Duration::from_millis);
        let is_secure = settings.required(&PROTOCOL)?.eq_ignore_ascii_case("SSL");
        Ok(Address {
            host: settings.required(&HOST)?.to_owned(),
            port: small(&PORT)?,
            username: settings.required(&USERNAME)?.to_owned(),
            password: settings.required(&PASSWORD)?.to_owned(),
            virtual_host: short(VIRTUAL_HOST.name, settings.required(&VIRTUAL_HOST)?)?,
            connect_limit: ms(&CONNECT)?,
            handshake_limit: ms(&HANDSHAKE)?,
            heartbeat: small(&HEARTBEAT)?,
            secure: is_secure.then(|| settings.clone()),
        })
    }

    /// The settings `ssl.*`, if there is TLS.
    pub(crate) fn tls(&self) -> Option<impl Fn(&str) -> Option<String>> {
        let settings = self.secure.as_ref()?;
        Some(|name: &str| settings.given(&format!("rabbitmq.https.{name}")).map(str::to_owned))
    }

    /// The same with the patience of somebody who looks at a form.
    pub(crate) fn impatient(&self) -> Self {
        let most = Duration::from_secs(3);
        Address {
            connect_limit: self.connect_limit.min(most),
            handshake_limit: self.handshake_limit.min(most),
            ..self.clone()
        }
    }
}

/// Checks the name of an exchange, a queue or a virtual host.
///
/// # Errors
/// It is longer than AMQP allows.
pub(crate) fn short(setting: &str, text: &str) -> Result<String, SettingError> {
    match text.len() {
        0..=SHORT_BYTES_MAX => Ok(text.to_owned()),
        _ => Err(SettingError::new(setting, "is longer than the 255 bytes that AMQP allows")),
    }
}

/// Reads an object of JSON with texts, such as `{"orders": "queue-of-orders"}`.
///
/// # Errors
/// It is something else.
pub(crate) fn map(
    settings: &Settings,
    setting: &Setting,
) -> Result<BTreeMap<String, String>, SettingError> {
    let text = settings.text(setting)?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(BTreeMap::new());
    }
    let wrong = |_| SettingError::new(setting.name, r#"is no JSON such as {"from": "to"}"#);
    let map: BTreeMap<String, String> = serde_json::from_str(text).map_err(wrong)?;
    for (from, to) in &map {
        short(setting.name, from)?;
        short(setting.name, to)?;
    }
    Ok(map)
}
