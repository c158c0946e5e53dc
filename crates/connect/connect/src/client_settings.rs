//! Clients of the cluster, from the settings of a worker and a connector.

use std::str::FromStr;
use std::time::Duration;

use client_core::{ClientConfig, ConsumerConfig, Isolation, OffsetReset, ProducerConfig, Security};
use connector::{SettingError, Settings};
use records::{Codec, Compression};
use wire::Str;

use crate::settings::WorkerSettings;
use crate::task::BATCH_BYTES_MAX;

/// `batch.size` unless somebody sets it. A batch is sent as soon as one of those on their way is
/// answered, so a large one only forms where many records wait.
const BATCH_SIZE: usize = 128 << 10;
/// The same for a database copy, whose records are much alike: compressed, such a batch is small.
const COPY_BATCH_SIZE: usize = 512 << 10;
/// `buffer.memory` unless somebody sets it or allows large records: room for more batches than are on
/// their way at a time. What waits there only makes the worker larger.
const BUFFER_MEMORY: usize = 8 << 20;
/// Each heartbeat renews a sink's lease, which should be no longer than it takes to fence its broker.
const SINK_HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// What a client is for; its settings have a prefix for each.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Produce,
    Consume,
    Administrate,
}

/// Settings of one client: the connector's `producer.override.`, then the worker's `producer.`, then
/// the worker's own, and the same for consumers and administrators.
#[derive(Clone, Copy)]
pub(crate) struct ClientSettings<'a> {
    pub(crate) worker: &'a WorkerSettings,
    pub(crate) connector: Option<&'a Settings>,
    pub(crate) purpose: Purpose,
}

impl<'a> ClientSettings<'a> {
    pub(crate) fn get(&self, name: &str) -> Option<&'a str> {
        let prefix = match self.purpose {
            Purpose::Produce => "producer.",
            Purpose::Consume => "consumer.",
            Purpose::Administrate => "admin.",
        };
        let overridden = self.connector.and_then(|c| c.given(&format!("{prefix}override.{name}")));
        let worker = &self.worker.all;
        let of_worker = || worker.given(&format!("{prefix}{name}"));
        overridden.or_else(of_worker).or_else(|| worker.given(name)).map(str::trim)
    }

    fn is_copy(&self) -> bool {
        self.connector.is_some_and(|it| it.given(crate::copy::COPY).is_some())
    }

    fn parsed<T: FromStr>(&self, name: &str, default: T) -> Result<T, SettingError> {
        match self.get(name) {
            None => Ok(default),
            Some(text) => {
                text.parse().map_err(|_| SettingError::new(name, format!("cannot be {text:?}")))
            }
        }
    }

    fn ms(&self, name: &str, default: Duration) -> Result<Duration, SettingError> {
        let default = u64::try_from(default.as_millis()).unwrap_or(u64::MAX);
        Ok(Duration::from_millis(self.parsed(name, default)?))
    }

    fn word<T: Copy>(
        &self,
        name: &str,
        words: &[(&str, T)],
        default: T,
    ) -> Result<T, SettingError> {
        let Some(text) = self.get(name) else { return Ok(default) };
        let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
            SettingError::new(name, format!("is {text:?}; expected one of {}", words.join(", ")))
        })
    }

    /// How to reach the cluster.
    pub(crate) fn cluster(&self, client_id: &str) -> Result<ClientConfig, SettingError> {
        let wrong = |error: &dyn std::fmt::Display| {
            SettingError::new("bootstrap.servers", error.to_string())
        };
        let untold = |error: client_core::SecurityError| {
            SettingError::new("security.protocol", error.to_string())
        };
        let owner = self
            .connector
            .map(|it| self.worker.owner(|name| it.given(name)))
            .transpose()?
            .flatten();
        if let (Some(_), Some(owner)) = (&self.worker.tenancy, &owner) {
            let way = self.worker.way_to_brokers.as_ref().ok_or_else(|| wrong(&"is not set"))?;
            let as_owner = way.acting_as(owner);
            return Ok(ClientConfig { client_id: client_id.to_owned(), ..as_owner });
        }
        let client_id = self.get("client.id").unwrap_or(client_id);
        let is_told = ["bootstrap.servers", "security.protocol"].map(|name| self.get(name));
        // Such a connector never has the node's login, but keeps one of its own.
        let is_anonymous = owner.is_some() && owner == self.worker.owner_without_login;
        let owner = owner.filter(|_| !is_anonymous || is_told == [None, None]);
        let mut config = match (&self.worker.way_to_brokers, is_told) {
            (Some(way), [None, None]) if is_anonymous => {
                ClientConfig { client_id: client_id.to_owned(), ..way.clone() }
            }
            // A connector may still log in as somebody else.
            (Some(way), [None, None]) => ClientConfig {
                client_id: client_id.to_owned(),
                security: way.security.with(|name| self.get(name)).map_err(untold)?,
                ..way.clone()
            },
            (way, [servers, _]) => {
                let servers = servers.unwrap_or("localhost:9092");
                let mut config =
                    ClientConfig::new(servers, client_id).map_err(|error| wrong(&error))?;
                if let (Some(way), None) = (way, is_told[0]) {
                    config.bootstrap_servers.clone_from(&way.bootstrap_servers);
                    config.own_broker.clone_from(&way.own_broker);
                    config.rack.clone_from(&way.rack);
                }
                config.security = Security::of_client(|name| self.get(name)).map_err(untold)?;
                config
            }
        };
        config.request_timeout = self.ms("request.timeout.ms", config.request_timeout)?;
        config.api_timeout = self.ms("default.api.timeout.ms", config.api_timeout)?;
        Ok(owner.map(|owner| config.acting_as(&owner)).unwrap_or(config))
    }

    /// A producer that gives up no record by itself: it waits as long as the cluster is away.
    ///
    /// Batches do not linger unless somebody wants that: a source hands over many records at once,
    /// and while batches are on their way the next ones fill up.
    pub(crate) fn producer(&self) -> Result<ProducerConfig, SettingError> {
        let defaults = ProducerConfig::default();
        let codecs = [
            ("none", Compression::None),
            ("gzip", Compression::Gzip),
            ("snappy", Compression::Snappy),
            ("lz4", Compression::Lz4),
            ("zstd", Compression::Zstd),
        ];
        let compression = self.word("compression.type", &codecs, Compression::None)?;
        let for_ever = Duration::from_millis(i32::MAX.unsigned_abs().into());
        let request_size_max = self.parsed("max.request.size", defaults.request_size_max)?;
        let for_large_records = request_size_max.saturating_mul(2);
        let buffer_memory = for_large_records.clamp(BUFFER_MEMORY, defaults.buffer_memory);
        let batch_size = if self.is_copy() { COPY_BATCH_SIZE } else { BATCH_SIZE };
        Ok(ProducerConfig {
            codec: Codec { compression, level: None },
            batch_size: self.parsed("batch.size", batch_size)?,
            linger: self.ms("linger.ms", Duration::ZERO)?,
            buffer_memory: self.parsed("buffer.memory", buffer_memory)?,
            request_size_max,
            block_max: self.ms("max.block.ms", for_ever)?,
            delivery_timeout: self.ms("delivery.timeout.ms", for_ever)?,
            retry_backoff: self.ms("retry.backoff.ms", defaults.retry_backoff)?,
            transaction_timeout: self.ms("transaction.timeout.ms", defaults.transaction_timeout)?,
            ..defaults
        })
    }

    /// The consumer of a sink, which commits only what the sink has made safe.
    pub(crate) fn consumer(&self, group: &str) -> Result<ConsumerConfig, SettingError> {
        let defaults = ConsumerConfig::default();
        let resets = [
            ("latest", OffsetReset::Latest),
            ("earliest", OffsetReset::Earliest),
            ("none", OffsetReset::None),
        ];
        let levels = [
            ("read_committed", Isolation::ReadCommitted),
            ("read_uncommitted", Isolation::ReadUncommitted),
        ];
        Ok(ConsumerConfig {
            rack: self.get("client.rack").map(Str::copy_from),
            group_id: Some(Str::copy_from(
                self.get("group.id").filter(|_| self.overrides_group()).unwrap_or(group),
            )),
            offset_reset: self.word("auto.offset.reset", &resets, OffsetReset::Earliest)?,
            isolation: self.word("isolation.level", &levels, Isolation::ReadCommitted)?,
            auto_commit_interval: None,
            session_timeout: self.ms("session.timeout.ms", defaults.session_timeout)?,
            heartbeat_interval: self
                .ms("heartbeat.interval.ms", defaults.heartbeat_interval)?
                .min(SINK_HEARTBEAT_INTERVAL_MAX),
            poll_interval_max: self.ms("max.poll.interval.ms", defaults.poll_interval_max)?,
            // The task chooses the size of each poll within this limit.
            poll_records_max: self.parsed("max.poll.records", usize::MAX)?.max(1),
            poll_bytes_max: BATCH_BYTES_MAX,
            fetch_wait_max: self.ms("fetch.max.wait.ms", defaults.fetch_wait_max)?,
            fetch_bytes_min: self.parsed("fetch.min.bytes", defaults.fetch_bytes_min)?,
            fetch_bytes_max: self.parsed("fetch.max.bytes", defaults.fetch_bytes_max)?,
            partition_bytes_max: self
                .parsed("max.partition.fetch.bytes", BATCH_BYTES_MAX as i32)?,
            may_create_topics: false,
            metadata_age_max: self.ms("metadata.max.age.ms", defaults.metadata_age_max)?,
            ..defaults
        })
    }

    /// The worker's own `group.id` is that of workers, not of consumers.
    fn overrides_group(&self) -> bool {
        self.connector.is_some_and(|c| c.given("consumer.override.group.id").is_some())
            || self.worker.all.given("consumer.group.id").is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_sink_reads_committed_records() {
        let worker = WorkerSettings::new(BTreeMap::new()).expect("good settings");
        let settings =
            ClientSettings { worker: &worker, connector: None, purpose: Purpose::Consume };
        let config = settings.consumer("group").expect("good settings");
        assert!(matches!(config.isolation, Isolation::ReadCommitted));
    }

    #[test]
    fn a_connector_beside_a_broker_logs_in_as_it_says() {
        let line = |user: &str| {
            format!("org.example.PlainLoginModule required username=\"{user}\" password=\"x\";")
        };
        let node = line("node");
        let node = |name: &str| match name {
            "security.protocol" => Some("SASL_PLAINTEXT"),
            "sasl.mechanism" => Some("PLAIN"),
            "sasl.jaas.config" => Some(node.as_str()),
            _ => None,
        };
        let mut way = ClientConfig::new("localhost:9092", "node").expect("an address");
        way.security = Security::of_client(node).expect("a login");
        let mut worker = WorkerSettings::new(BTreeMap::new()).expect("good settings");
        worker.way_to_brokers = Some(way);
        let security = |line: &str| {
            let name = "producer.override.sasl.jaas.config".to_owned();
            let connector = Settings::from(BTreeMap::from([(name, line.to_owned())]));
            let settings = ClientSettings {
                worker: &worker,
                connector: Some(&connector),
                purpose: Purpose::Produce,
            };
            settings.cluster("c").map(|config| format!("{:?}", config.security))
        };
        let shown = security(&line("orders")).expect("a login");
        assert!(shown.contains("orders") && !shown.contains("\"node\""), "{shown}");
        assert!(shown.contains("is_of_node: false"), "{shown}");
        let error = security("nonsense").expect_err("no login").to_string();
        assert!(error.contains("sasl.jaas.config"), "{error}");
    }

    #[test]
    fn what_waits_has_room_for_the_largest_record_but_takes_no_more_than_in_apache_kafka() {
        let room = |request_size: &str| {
            let name = "producer.max.request.size".to_owned();
            let values = BTreeMap::from([(name, request_size.to_owned())]);
            let worker = WorkerSettings::new(values).expect("good settings");
            let purpose = Purpose::Produce;
            let settings = ClientSettings { worker: &worker, connector: None, purpose };
            settings.producer().expect("good settings").buffer_memory >> 20
        };
        assert_eq!([room("1048576"), room("10485760"), room("104857600")], [8, 20, 32]);
    }
}
