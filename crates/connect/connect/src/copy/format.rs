//! The format of a copy's change events, and the subjects that Avro needs in Schema Registry.
//!
//! Keys are JSON in either format: compaction compares their bytes, which must not depend on a schema ID.

use connect_client::EventFormat;
use connector::Settings;
use schema_client::{Part, RequestError};
use web::Method;
use web::url::encode;
use wire::Str;

use super::draft::Draft;
use super::{COPY, Copies, configs, setting};
use crate::Properties;
use crate::error::ApiError;
use crate::registry::Registry;
use crate::task::cuts::own_topics;

const CONVERTER: &str = "value.converter";
const AVRO: &str = "io.confluent.connect.avro.AvroConverter";

/// Why a new copy cannot write Avro.
#[derive(Debug, thiserror::Error)]
enum Obstacle {
    #[error("a node of an earlier release is in the cluster")]
    NotUpgraded,
    #[error("the worker has no Schema Registry")]
    NoRegistry,
    #[error("Schema Registry has the mode {0}")]
    Mode(String),
    #[error(
        "its owner needs AlterConfigs on its topics, or on their subjects, to follow migrations"
    )]
    Denied,
    #[error("Schema Registry: {0}")]
    Registry(#[from] RequestError),
}

/// `None` for a converter that the user has chosen.
pub(super) fn format_of(source: &Properties) -> Option<EventFormat> {
    match setting(source, CONVERTER).trim() {
        AVRO => Some(EventFormat::Avro),
        configs::JSON => Some(EventFormat::Json),
        _ => None,
    }
}

/// Gives a new sink the converter of its source's values.
pub(super) fn read_as_written(sink: &mut Properties, source: &Properties) {
    sink.retain(|name, _| !name.starts_with(CONVERTER));
    let settings = source.iter().filter(|(name, _)| name.starts_with(CONVERTER));
    sink.extend(settings.map(|(name, value)| (name.clone(), value.clone())));
}

impl Draft {
    fn use_avro(&mut self) {
        self.source.retain(|name, _| !name.starts_with(CONVERTER));
        configs::set(&mut self.source, &[(CONVERTER, AVRO), ("value.converter.lossless", "true")]);
        // They would be larger than the event, and `source` names the connector too.
        configs::set(&mut self.source, &[("extended.headers.enabled", "false")]);
        if let Some(sink) = &mut self.sink {
            read_as_written(sink, &self.source);
        }
    }
}

impl Copies<'_> {
    /// Chooses the format of a new copy, which has its owner by now. Returns a warning if that is not
    /// the default.
    pub(super) async fn choose_format(
        self,
        draft: &mut Draft,
        wanted: Option<EventFormat>,
    ) -> Result<Option<String>, ApiError> {
        if draft.stored.is_some() {
            if wanted.is_some() && wanted != format_of(&draft.source) {
                let text = "the topics keep their format, so another one needs a new copy";
                return Err(ApiError::new(409, text));
            }
            return Ok(None);
        }
        if wanted == Some(EventFormat::Json) {
            return Ok(None);
        }
        match self.check_avro(&draft.source).await {
            Ok(()) => {
                draft.use_avro();
                Ok(None)
            }
            // An outage must not decide the format for the copy's whole life.
            Err(Obstacle::Registry(error)) if error.is_retriable() => Err(ApiError::new(
                503,
                format!("Schema Registry: {error}; try again, or add --event-format json"),
            )),
            Err(obstacle) if wanted.is_some() => {
                Err(ApiError::bad(format!("the copy cannot write Avro: {obstacle}")))
            }
            Err(obstacle) => Ok(Some(format!(
                "the copy's events are JSON, which is slower and larger than Avro: {obstacle}"
            ))),
        }
    }

    /// The registry of a source's converter, with its owner's login.
    fn registry(self, source: &Properties) -> Option<Registry> {
        let worker = self.herder.worker();
        let settings = Settings::from_iter(source);
        let converter = settings.below(&format!("{CONVERTER}."));
        let registry = Registry::new(worker.env(), (&settings, &converter), worker.settings());
        registry.ok().filter(|it| it.is_configured)
    }

    /// Tries what a [migration](crate::migration) does, on the subject of a topic that never has one.
    async fn check_avro(self, source: &Properties) -> Result<(), Obstacle> {
        if !self.herder.worker().settings().are_nodes_upgraded() {
            return Err(Obstacle::NotUpgraded);
        }
        let registry = self.registry(source).ok_or(Obstacle::NoRegistry)?;
        let [commits, _] = own_topics(setting(source, COPY));
        let subject = encode(&Part::Value.subject(&commits));
        let path = format!("/config/{subject}");
        match registry.client().send(Method::DELETE, &path, String::new()).await {
            Err(error) if error.status() == Some(403) => return Err(Obstacle::Denied),
            Err(error) if error.status() != Some(404) => return Err(error.into()),
            _ => {}
        }
        let path = format!("/mode/{subject}?defaultToGlobal=true");
        let body = registry.client().send(Method::GET, &path, String::new()).await?;
        let answer: serde_json::Value = serde_json::from_slice(&body).unwrap_or_default();
        match answer["mode"].as_str() {
            None | Some("READWRITE") => Ok(()),
            Some(mode) => Err(Obstacle::Mode(mode.to_owned())),
        }
    }

    /// Soft-deletes the subjects of topics that were just deleted. Their IDs stay valid, for a topic
    /// that comes back from the trash or a backup. A subject that remains harms no later copy.
    pub(super) async fn delete_subjects(self, source: &Properties, topics: &[Str]) {
        let is_avro = format_of(source) == Some(EventFormat::Avro);
        let Some(registry) = self.registry(source).filter(|_| is_avro) else { return };
        for topic in topics {
            let subject = Part::Value.subject(topic);
            let path = format!("/subjects/{}", encode(&subject));
            match registry.client().send(Method::DELETE, &path, String::new()).await {
                Err(error) if error.status() != Some(404) => {
                    tracing::warn!("subject {subject} remains: {error}");
                    if error.is_retriable() {
                        return;
                    }
                }
                _ => {}
            }
        }
    }
}
