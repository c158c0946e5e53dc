//! Writes a sink's responses to the topics of [`connector::reporter`].

use std::sync::Arc;

use bytes::Bytes;
use client_core::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord, Security};
use connector::reporter::{ERRORS, RESULTS, Reply, ReporterTopic};
use connector::{Error, SettingError, Settings, SinkRecord};
use wire::Str;

use super::topics::create_side_topic;

/// A longer response or header is cut, so that the record fits a topic's default limit.
const TEXT_BYTES_MAX: usize = 100_000;

const SERVERS: &str = "reporter.bootstrap.servers";

pub(super) struct Reporter {
    results: Option<Topic>,
    errors: Option<Topic>,
    producer: Producer,
}

struct Topic {
    name: Str,
    is_json: bool,
}

impl Topic {
    fn given_name<'a>(of: &ReporterTopic, settings: &'a Settings) -> &'a str {
        settings.given(of.name.name).unwrap_or_default().trim()
    }

    async fn open(
        of: &ReporterTopic,
        connector: &str,
        settings: &Settings,
        cluster: &Cluster,
        of_worker: &Cluster,
    ) -> Result<Option<Self>, Error> {
        let name = Self::given_name(of, settings).replace("${connector}", connector);
        if name.is_empty() {
            return Ok(None);
        }
        if super::topic_filter(settings)?(&name) {
            return Err(
                SettingError::new(of.name.name, "names a topic that the sink consumes").into()
            );
        }
        let is_json =
            match settings.required(&of.value_format)?.trim().to_ascii_lowercase().as_str() {
                "json" => true,
                "string" => false,
                _ => {
                    return Err(
                        SettingError::new(of.value_format.name, "must be json or string").into()
                    );
                }
            };
        let name = Str::from(name);
        let size = (settings.integer(&of.partitions)?, settings.integer(&of.replication_factor)?);
        create_side_topic(cluster, of_worker, settings, ("reporter", &name), size).await?;
        Ok(Some(Topic { name, is_json }))
    }
}

/// Returns the cluster that the reporter's own settings name, or else the worker's.
///
/// The worker's credentials are never sent to those servers.
fn cluster(settings: &Settings, of_worker: &Cluster) -> Result<Cluster, SettingError> {
    let Some(servers) = settings.given(SERVERS).filter(|it| !it.trim().is_empty()) else {
        return Ok(of_worker.clone());
    };
    let mut config = ClientConfig::new(servers.trim(), "connect-reporter")
        .map_err(|error| SettingError::new(SERVERS, error.to_string()))?;
    let given = |name: &str| settings.given(&format!("reporter.producer.{name}")).map(str::trim);
    config.security = Security::of_client(given).map_err(|error| {
        SettingError::new("reporter.producer.security.protocol", error.to_string())
    })?;
    Ok(Cluster::new(of_worker.env(), config))
}

impl Reporter {
    /// Returns `None` if the settings name no topic.
    pub(super) async fn open(
        connector: &str,
        settings: &Settings,
        of_worker: &Cluster,
        config: ProducerConfig,
    ) -> Result<Option<Self>, Error> {
        if [RESULTS, ERRORS].iter().all(|of| Topic::given_name(of, settings).is_empty()) {
            return Ok(None);
        }
        let cluster = cluster(settings, of_worker)?;
        let results = Topic::open(&RESULTS, connector, settings, &cluster, of_worker).await?;
        let errors = Topic::open(&ERRORS, connector, settings, &cluster, of_worker).await?;
        Ok(Some(Reporter { results, errors, producer: Producer::new(&cluster, config) }))
    }

    pub(super) async fn write(
        &self,
        records: &[SinkRecord],
        reply: Reply<'_>,
    ) -> Result<(), Error> {
        let topic = if reply.is_error { &self.errors } else { &self.results };
        let Some(topic) = topic else { return Ok(()) };
        let written = async {
            let mut deliveries = Vec::with_capacity(records.len());
            for record in records {
                deliveries.push(self.producer.send(report(topic, record, &reply)).await?);
            }
            for delivery in deliveries {
                delivery.settled().await?;
            }
            Ok(())
        };
        written.await.map_err(|error: Arc<client_core::Error>| {
            Error::Failed(format!("cannot write to reporter topic {}: {error}", topic.name))
        })
    }
}

fn report(topic: &Topic, record: &SinkRecord, reply: &Reply<'_>) -> ProducerRecord {
    let cut = |text: &[u8]| Bytes::copy_from_slice(&text[..text.len().min(TEXT_BYTES_MAX)]);
    let input = [
        ("input_record_offset", Some(record.offset.to_string())),
        ("input_record_timestamp", record.record.timestamp.map(|it| it.to_string())),
        ("input_record_partition", Some(record.origin.partition.to_string())),
        ("input_record_topic", Some(record.origin.topic.to_string())),
    ];
    let input = input.into_iter().map(|(name, value)| (name, value.map(Bytes::from)));
    let headers = input.chain(reply.headers.iter().map(|(name, value)| (*name, Some(cut(value)))));
    let text = cut(reply.text);
    let value = if topic.is_json {
        serde_json::json!(String::from_utf8_lossy(&text)).to_string().into()
    } else {
        text
    };
    ProducerRecord {
        topic: topic.name.clone(),
        key: record.original.key.clone(),
        value: Some(value),
        headers: headers.map(|(name, value)| records::Header { key: name.into(), value }).collect(),
        ..ProducerRecord::default()
    }
}
