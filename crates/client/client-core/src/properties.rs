//! Settings from properties with the names of Kafka's Java clients.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use records::Compression;
use wire::Str;

use crate::cluster::ClientConfig;
use crate::consumer::{ConsumerConfig, ConsumerProtocol, Isolation, OffsetReset};
use crate::producer::{Acks, HashedKeys, Partitioner, ProducerConfig};
use crate::security::Security;

/// The properties of connections, which all clients have.
const CONNECTION_PROPERTIES: [&str; 33] = [
    "bootstrap.servers",
    "client.id",
    "client.rack",
    "default.api.timeout.ms",
    "request.timeout.ms",
    "sasl.jaas.config",
    "sasl.kerberos.service.name",
    "sasl.login.callback.handler.class",
    "sasl.login.connect.timeout.ms",
    "sasl.login.read.timeout.ms",
    "sasl.login.retry.backoff.max.ms",
    "sasl.login.retry.backoff.ms",
    "sasl.mechanism",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.endpoint.url",
    "security.protocol",
    "ssl.cipher.suites",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    // The type of a store is recognized by its content.
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// A property cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid property {name}: {reason}")]
pub struct PropertyError {
    pub name: String,
    pub reason: String,
}

impl PropertyError {
    fn new(name: &str, reason: impl ToString) -> Self {
        Self { name: name.to_owned(), reason: reason.to_string() }
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Property<'a> {
    pub(crate) name: &'a str,
    pub(crate) value: &'a str,
}

impl Property<'_> {
    pub(crate) fn expected(self, what: &str) -> PropertyError {
        PropertyError::new(self.name, format!("expected {what}, found {:?}", self.value))
    }

    /// Reads a number in the range of Java's `int`, so that no time or size can overflow.
    fn number<T: FromStr>(self, min: i32) -> Result<T, PropertyError> {
        let text = self.value.trim();
        let number = text.parse().ok().filter(|_| text.parse().is_ok_and(|it: i32| it >= min));
        number.ok_or_else(|| self.expected(&format!("a number from {min} to {}", i32::MAX)))
    }

    fn ms(self) -> Result<Duration, PropertyError> {
        self.number(0).map(Duration::from_millis)
    }

    fn word<T: Copy>(self, words: &[(&str, T)]) -> Result<T, PropertyError> {
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(self.value.trim()));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            self.expected(&format!("one of {}", words.join(", ")))
        })
    }

    pub(crate) fn flag(self) -> Result<bool, PropertyError> {
        self.word(&[("true", true), ("false", false)])
    }

    fn id(self) -> Result<Option<Str>, PropertyError> {
        match self.value.trim() {
            "" => Err(self.expected("a name")),
            id => Ok(Some(Str::copy_from(id))),
        }
    }
}

impl ClientConfig {
    /// Returns whether [`from_properties`](Self::from_properties) reads a property.
    pub fn is_property(name: &str) -> bool {
        CONNECTION_PROPERTIES.contains(&name)
    }

    /// Reads the properties of connections, and leaves the others to the caller.
    ///
    /// # Errors
    /// A property is invalid, or `bootstrap.servers` is missing.
    pub fn from_properties(
        properties: &BTreeMap<String, String>,
        default_client_id: &str,
    ) -> Result<Self, PropertyError> {
        let get = |name: &str| properties.get(name).map(String::as_str);
        let ms =
            |name, default| get(name).map_or(Ok(default), |value| Property { name, value }.ms());
        let name = "bootstrap.servers";
        let servers = get(name).ok_or_else(|| PropertyError::new(name, "it is required"))?;
        let config = Self::new(servers, get("client.id").unwrap_or(default_client_id))
            .map_err(|error| PropertyError::new(name, error))?;
        Ok(Self {
            rack: Str::copy_from(get("client.rack").unwrap_or_default().trim()),
            request_timeout: ms("request.timeout.ms", config.request_timeout)?,
            api_timeout: ms("default.api.timeout.ms", config.api_timeout)?,
            security: Security::of_client(get)
                .map_err(|error| PropertyError::new("security.protocol", error))?,
            ..config
        })
    }
}

impl ProducerConfig {
    /// Does the same as [`set`](Self::set) for the properties that choose partitions, which a caller
    /// that computes the partitions of keys itself must not accept.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn set_partitioning(&mut self, name: &str, value: &str) -> Result<bool, PropertyError> {
        use Partitioner::{Crc32, Fnv1a, Murmur2};
        let partitioners = [
            (Murmur2.name(), (Murmur2, HashedKeys::NonNull)),
            ("murmur2", (Murmur2, HashedKeys::All)),
            (Crc32.name(), (Crc32, HashedKeys::NonEmpty)),
            ("consistent", (Crc32, HashedKeys::All)),
            (Fnv1a.name(), (Fnv1a, HashedKeys::NonNull)),
            ("fnv1a", (Fnv1a, HashedKeys::All)),
            ("random", (Murmur2, HashedKeys::None)),
        ];
        let it = Property { name, value };
        match name {
            "partitioner" => (self.partitioner, self.hashed_keys) = it.word(&partitioners)?,
            "partitioner.ignore.keys" if it.flag()? => self.hashed_keys = HashedKeys::None,
            "partitioner.ignore.keys" => {}
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Sets a property. Returns false if a producer has none with this name.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, PropertyError> {
        let acks = [("all", Acks::All), ("-1", Acks::All), ("0", Acks::None), ("1", Acks::Leader)];
        let codecs = [
            ("none", Compression::None),
            ("gzip", Compression::Gzip),
            ("snappy", Compression::Snappy),
            ("lz4", Compression::Lz4),
            ("zstd", Compression::Zstd),
        ];
        let it = Property { name, value };
        match name {
            "acks" => self.acks = it.word(&acks)?,
            "batch.size" => self.batch_size = it.number(0)?,
            "buffer.memory" => self.buffer_memory = it.number(0)?,
            "compression.type" => self.codec = it.word(&codecs)?.into(),
            "delivery.timeout.ms" => self.delivery_timeout = it.ms()?,
            "enable.idempotence" => self.idempotent = it.flag()?,
            "linger.ms" => self.linger = it.ms()?,
            "max.block.ms" => self.block_max = it.ms()?,
            "max.in.flight.requests.per.connection" => self.in_flight_max = it.number(1)?,
            "max.request.size" => self.request_size_max = it.number(0)?,
            "metadata.max.age.ms" => self.metadata_age_max = it.ms()?,
            "retries" => self.retries_max = it.number(0)?,
            "retry.backoff.ms" => self.retry_backoff = it.ms()?,
            "transaction.timeout.ms" => self.transaction_timeout = it.ms()?,
            "transactional.id" => self.transactional_id = it.id()?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl ConsumerConfig {
    /// Sets a property. Returns false if a consumer has none with this name. Once automatic commits
    /// are off, `auto.commit.interval.ms` has no effect.
    ///
    /// # Errors
    /// The value is invalid.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, PropertyError> {
        let resets = [
            ("latest", OffsetReset::Latest),
            ("earliest", OffsetReset::Earliest),
            ("none", OffsetReset::None),
        ];
        let levels = [
            ("read_committed", Isolation::ReadCommitted),
            ("read_uncommitted", Isolation::ReadUncommitted),
        ];
        let protocols =
            [("classic", ConsumerProtocol::Classic), ("consumer", ConsumerProtocol::Consumer)];
        let (it, interval) = (Property { name, value }, self.auto_commit_interval);
        match name {
            "allow.auto.create.topics" => self.may_create_topics = it.flag()?,
            "auto.commit.interval.ms" => self.auto_commit_interval = interval.and(Some(it.ms()?)),
            "auto.offset.reset" => self.offset_reset = it.word(&resets)?,
            "check.crcs" => self.check_crcs = it.flag()?,
            "client.rack" => self.rack = Some(Str::copy_from(value.trim())),
            "enable.auto.commit" => {
                let interval = interval.or_else(|| Self::default().auto_commit_interval);
                self.auto_commit_interval = if it.flag()? { interval } else { None };
            }
            "fetch.max.bytes" => self.fetch_bytes_max = it.number(0)?,
            "fetch.max.wait.ms" => self.fetch_wait_max = it.ms()?,
            "fetch.min.bytes" => self.fetch_bytes_min = it.number(0)?,
            "group.id" => self.group_id = it.id()?,
            "group.instance.id" => self.group_instance_id = it.id()?,
            "group.protocol" => self.group_protocol = it.word(&protocols)?,
            "group.remote.assignor" => self.remote_assignor = it.id()?,
            "heartbeat.interval.ms" => self.heartbeat_interval = it.ms()?,
            "isolation.level" => self.isolation = it.word(&levels)?,
            "max.partition.fetch.bytes" => self.partition_bytes_max = it.number(0)?,
            "max.poll.interval.ms" => self.poll_interval_max = Duration::from_millis(it.number(1)?),
            "max.poll.records" => self.poll_records_max = it.number(1)?,
            "metadata.max.age.ms" => self.metadata_age_max = it.ms()?,
            "retry.backoff.ms" => self.retry_backoff = it.ms()?,
            "session.timeout.ms" => self.session_timeout = it.ms()?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}
