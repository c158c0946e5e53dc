//! The settings, and what they mean.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use connector::{Compat, Importance, Setting, SettingError, Settings};
use encoding_rs::Encoding;
use jiff::tz::TimeZone;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
    Tls,
}

#[derive(Clone, Debug)]
pub(crate) struct Config {
    pub(crate) transport: Transport,
    pub(crate) address: SocketAddr,
    pub(crate) topic: Arc<str>,
    pub(crate) charset: Option<&'static Encoding>,
    pub(crate) zone: TimeZone,
    pub(crate) batch: usize,
    pub(crate) queue: usize,
    pub(crate) certificate: Certificate,
}

/// What the listener shows to senders that encrypt.
#[derive(Clone, Debug)]
pub(crate) enum Certificate {
    /// Files in PEM, and settings `ssl.*` of Kafka.
    Files { chain: Option<PathBuf>, key: Option<PathBuf>, settings: Settings },
    /// One that is made when the task starts.
    SelfSigned,
}

const PORT: Setting = Setting::int(
    "syslog.port",
    "Port to listen on. Ports below 1024, such as 514, require privileges.",
)
.between(1, 65_535)
.importance(Importance::High);
const LISTENER: Setting = Setting::string(
    "syslog.listener",
    "Transport: UDP, TCP, or TCPSSL for TLS. TCP accepts both framing methods of RFC 6587.",
)
.default("UDP")
.one_of(&["UDP", "TCP", "TCPSSL"])
.importance(Importance::High);
const ADDRESS: Setting = Setting::string(
    "syslog.listen.address",
    "IP address to listen on. 0.0.0.0 means all interfaces.",
)
.default("0.0.0.0")
.importance(Importance::Low);
const TOPIC: Setting = Setting::string("topic", "Topic to write to.")
    .default("syslog")
    .not_empty()
    .importance(Importance::High);
/// The older name of [`TOPIC`].
const TOPIC_PREFIX: &str = "topic.prefix";
const CHARSET: Setting = Setting::string(
    "syslog.charset",
    "Character set of messages, such as windows-1252. If not set, they must be UTF-8.",
)
.or_nothing()
.importance(Importance::Low);
const ZONE: Setting = Setting::string(
    "syslog.time.zone",
    "Time zone for timestamps without one, such as Europe/Berlin. Defaults to the host's time \
     zone.",
)
.or_nothing()
.importance(Importance::Low);
const BATCH: Setting =
    Setting::int("syslog.queue.batch.size", "Maximum number of messages in a batch.")
        .default("1000")
        .between(1, 100_000)
        .importance(Importance::Low)
        .group("Queue");
const QUEUE: Setting = Setting::int(
    "syslog.queue.max.size",
    "Maximum number of queued messages; the queue is also limited to 64 MiB. When it is full, TCP \
     senders are blocked, and UDP messages are dropped with a warning in the job list.",
)
.default("100000")
.between(1, 10_000_000)
.importance(Importance::Low)
.group("Queue");
const CHAIN: Setting = Setting::string(
    "syslog.ssl.cert.chain.path",
    "PEM file with the certificate chain. It is reloaded every minute.",
)
.or_nothing()
.group("TLS");
const KEY: Setting =
    Setting::string("syslog.ssl.key.path", "PEM file with the certificate's private key.")
        .or_nothing()
        .group("TLS");
const KEY_PASSWORD: Setting = Setting::password(
    "syslog.ssl.key.password",
    "Password of the private key, if it is encrypted.",
)
.or_nothing()
.group("TLS");
const SELF_SIGNED: Setting = Setting::boolean(
    "syslog.ssl.self.signed.certificate.enable",
    "Whether to generate a self-signed certificate at each start. Senders cannot verify it.",
)
.default("false")
.importance(Importance::Low)
.group("TLS");

/// The original's other settings.
pub(crate) const COMPAT: &[Compat] = &[
    Compat::family(TOPIC_PREFIX),
    Compat::harmless("syslog.ssl.provider"),
    Compat::family("syslog.ssl.*"),
    Compat::rejected("syslog.reverse.dns.remote.ip", "remoteAddress is the sender's IP address")
        .unless(&["false"]),
    Compat::harmless("syslog.reverse.dns.cache.ms"),
    Compat::harmless("syslog.*.timeout.millis"),
    Compat::harmless("backoff.millis"),
];

pub(crate) const ALL: &[Setting] = &[
    PORT,
    LISTENER,
    ADDRESS,
    TOPIC,
    CHARSET,
    ZONE,
    BATCH,
    QUEUE,
    CHAIN,
    KEY,
    KEY_PASSWORD,
    SELF_SIGNED,
];

impl Config {
    /// Reads the settings.
    ///
    /// # Errors
    /// The first that is wrong, alone or beside others.
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let transport = match settings.required(&LISTENER)? {
            word if word.eq_ignore_ascii_case("UDP") => Transport::Udp,
            word if word.eq_ignore_ascii_case("TCP") => Transport::Tcp,
            _ => Transport::Tls,
        };
        let port = u16::try_from(settings.integer(&PORT)?).unwrap_or_default();
        let ip: IpAddr = settings.required(&ADDRESS)?.trim().parse().map_err(|_| {
            SettingError::new(ADDRESS.name, "must be an IP address of this host, such as 0.0.0.0")
        })?;
        let count = |setting| -> Result<usize, SettingError> {
            Ok(usize::try_from(settings.integer(setting)?).unwrap_or(1))
        };
        let topic = match (settings.given(TOPIC.name), settings.given(TOPIC_PREFIX)) {
            (None, Some(topic)) if !topic.is_empty() => topic,
            _ => settings.required(&TOPIC)?,
        };
        let certificate = certificate(settings)?;
        if let Certificate::Files { chain: None, settings, .. } = &certificate
            && transport == Transport::Tls
            && settings.given("syslog.ssl.keystore.location").is_none()
        {
            let reason =
                "is required for TCPSSL, unless syslog.ssl.self.signed.certificate.enable=true";
            return Err(SettingError::new(CHAIN.name, reason));
        }
        Ok(Config {
            transport,
            address: SocketAddr::new(ip, port),
            topic: topic.into(),
            charset: charset(settings)?,
            zone: zone(settings)?,
            batch: count(&BATCH)?,
            queue: count(&QUEUE)?,
            certificate,
        })
    }
}

fn certificate(settings: &Settings) -> Result<Certificate, SettingError> {
    if settings.boolean(&SELF_SIGNED)? {
        return Ok(Certificate::SelfSigned);
    }
    let path = |setting| -> Result<Option<PathBuf>, SettingError> {
        Ok(settings.text(setting)?.filter(|path| !path.is_empty()).map(PathBuf::from))
    };
    let (chain, key) = (path(&CHAIN)?, path(&KEY)?);
    if chain.is_some() && key.is_none() {
        return Err(SettingError::new(KEY.name, "is required when a certificate chain is set"));
    }
    Ok(Certificate::Files { chain, key, settings: settings.clone() })
}

fn charset(settings: &Settings) -> Result<Option<&'static Encoding>, SettingError> {
    let Some(name) = settings.text(&CHARSET)?.filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let wrong =
        || SettingError::new(CHARSET.name, format!("has the unknown character set {name:?}"));
    Encoding::for_label(name.as_bytes()).map(Some).ok_or_else(wrong)
}

fn zone(settings: &Settings) -> Result<TimeZone, SettingError> {
    match settings.text(&ZONE)?.map(str::trim).filter(|name| !name.is_empty()) {
        None => Ok(TimeZone::system()),
        Some("UTC" | "Z") => Ok(TimeZone::UTC),
        Some(name) => TimeZone::get(name).map_err(|_| {
            let reason = format!("is {name:?}, which is not in this host's time zone database");
            SettingError::new(ZONE.name, reason)
        }),
    }
}
