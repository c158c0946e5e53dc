//! The settings, and what they mean.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use connector::{Importance, Setting, SettingError, Settings};
use encoding_rs::Encoding;
use jiff::tz::TimeZone;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transport {
    Udp,
    Tcp,
    Tls,
}

#[derive(Clone, Debug)]
pub(crate) struct Plan {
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
    "The port on which messages are received. Ports below 1024, such as 514, need a privilege.",
)
.between(1, 65_535)
.importance(Importance::High);
const LISTENER: Setting = Setting::string(
    "syslog.listener",
    "How messages come: UDP, TCP, or TCPSSL for TCP with TLS. Over TCP both framings of RFC 6587 work.",
)
.default("UDP")
.one_of(&["UDP", "TCP", "TCPSSL"])
.importance(Importance::High);
const ADDRESS: Setting = Setting::string(
    "syslog.listen.address",
    "The address of this machine on which messages are received; 0.0.0.0 means all.",
)
.default("0.0.0.0")
.importance(Importance::Low);
const TOPIC: Setting = Setting::string("topic", "The topic that gets the messages.")
    .default("syslog")
    .not_empty()
    .importance(Importance::High);
/// The older name of [`TOPIC`].
const TOPIC_PREFIX: &str = "topic.prefix";
const CHARSET: Setting = Setting::string(
    "syslog.charset",
    "The encoding of messages. Without it, they are read as UTF-8, and those that are none as \
     windows-1252.",
)
.or_nothing()
.importance(Importance::Low);
const ZONE: Setting = Setting::string(
    "syslog.time.zone",
    "The time zone of times without one, such as Europe/Berlin; without it that of this machine.",
)
.or_nothing()
.importance(Importance::Low);
const BATCH: Setting =
    Setting::int("syslog.queue.batch.size", "The most messages that are written at once.")
        .default("1000")
        .between(1, 100_000)
        .importance(Importance::Low)
        .group("Queue");
const QUEUE: Setting = Setting::int(
    "syslog.queue.max.size",
    "How many messages wait to be written. Beyond that, or 64 MiB, senders over TCP have to wait, and \
     messages over UDP are lost, which the log tells.",
)
.default("100000")
.between(1, 10_000_000)
.importance(Importance::Low)
.group("Queue");
const CHAIN: Setting = Setting::string(
    "syslog.ssl.cert.chain.path",
    "A file in PEM with the certificate and those that vouch for it. It is read again each minute.",
)
.or_nothing()
.group("TLS");
const KEY: Setting =
    Setting::string("syslog.ssl.key.path", "A file in PEM with the certificate's private key.")
        .or_nothing()
        .group("TLS");
const KEY_PASSWORD: Setting =
    Setting::password("syslog.ssl.key.password", "The password of the key, if it has one.")
        .or_nothing()
        .group("TLS");
const SELF_SIGNED: Setting = Setting::boolean(
    "syslog.ssl.self.signed.certificate.enable",
    "Whether a certificate is made at each start. Senders cannot know whom they talk to.",
)
.default("false")
.importance(Importance::Low)
.group("TLS");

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

impl Plan {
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
            SettingError::new(ADDRESS.name, "is no IP address of this machine, such as 0.0.0.0")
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
            let reason = "is missing, and TCPSSL needs a certificate; or set \
                          syslog.ssl.self.signed.certificate.enable=true";
            return Err(SettingError::new(CHAIN.name, reason));
        }
        Ok(Plan {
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
        return Err(SettingError::new(KEY.name, "is missing: the certificate has a key"));
    }
    Ok(Certificate::Files { chain, key, settings: settings.clone() })
}

fn charset(settings: &Settings) -> Result<Option<&'static Encoding>, SettingError> {
    let Some(name) = settings.text(&CHARSET)?.filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    let wrong = || SettingError::new(CHARSET.name, format!("is {name:?}, an unknown encoding"));
    Encoding::for_label(name.as_bytes()).map(Some).ok_or_else(wrong)
}

fn zone(settings: &Settings) -> Result<TimeZone, SettingError> {
    match settings.text(&ZONE)?.map(str::trim).filter(|name| !name.is_empty()) {
        None => Ok(TimeZone::system()),
        Some("UTC" | "Z") => Ok(TimeZone::UTC),
        Some(name) => TimeZone::get(name).map_err(|_| {
            let reason = format!("is {name:?}, a time zone that this machine does not know");
            SettingError::new(ZONE.name, reason)
        }),
    }
}
