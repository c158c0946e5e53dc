//! Follows the config topic of the Java workers, for its connectors and the group's secrets.

use std::collections::BTreeMap;
use std::sync::Arc;

use client_core::{Cluster, ProducerConfig};
use env::Env;
use parking_lot::Mutex;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::secrets::Secrets;
use crate::Properties;
use crate::error::ApiError;
use crate::settings::InternalTopic;
use crate::store::{Entry, Log, Producers, Target, removal_records, target_record};

/// Kafka Connect logs this record and skips it. By its prefix, it is not a job for mirror links.
const SECRETS_KEY: &str = "session-key-ottla-java";

/// A change that needs no JVM, so that a connector which crashes it can be taken out.
#[derive(Clone, Copy)]
pub(crate) enum OfflineChange {
    Pause,
    Delete,
}

#[derive(Default)]
struct Content {
    connectors: BTreeMap<String, Properties>,
    targets: BTreeMap<String, Target>,
    secrets: Option<Result<Secrets, InvalidSecrets>>,
}

/// It omits the parser's message, which can quote a secret.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "cannot parse the record {SECRETS_KEY} at offset {offset} of its config topic; write its earlier \
     value again, or a tombstone to get new secrets, after which earlier changes of Java connectors \
     cannot be undone"
)]
struct InvalidSecrets {
    offset: i64,
}

impl Content {
    /// `None` if secrets may be generated.
    fn stored_secrets(&self) -> Result<Option<Secrets>, ApiError> {
        self.secrets.clone().transpose().map_err(|error| ApiError::internal(error.to_string()))
    }

    fn apply(&mut self, entry: &Entry) {
        let key = String::from_utf8_lossy(&entry.key);
        match (key.strip_prefix("connector-"), entry.value.as_deref()) {
            (Some(name), None) => _ = self.connectors.remove(name),
            (Some(name), Some(value)) => {
                // The name is taken even if the config is unreadable.
                let value: Value = serde_json::from_slice(value).unwrap_or_default();
                let config = value["properties"].as_object().into_iter().flatten();
                let config =
                    config.filter_map(|it| Some((it.0.clone(), it.1.as_str()?.to_owned())));
                self.connectors.insert(name.to_owned(), config.collect());
            }
            (None, value) if key == SECRETS_KEY => {
                let invalid = InvalidSecrets { offset: entry.offset };
                self.secrets = value.map(|it| serde_json::from_slice(it).map_err(|_| invalid));
            }
            (None, value) => {
                let Some(name) = key.strip_prefix("target-state-") else { return };
                let value: Value =
                    serde_json::from_slice(value.unwrap_or_default()).unwrap_or_default();
                let target = |field: &str| Target::deserialize(&value[field]).ok();
                match target("state.v2").or_else(|| target("state")) {
                    Some(target) => _ = self.targets.insert(name.to_owned(), target),
                    None => _ = self.targets.remove(name),
                }
            }
        }
    }
}

pub(super) struct Store {
    content: Arc<Mutex<Content>>,
    log: Log,
}

impl Store {
    pub(super) async fn open(
        cluster: &Cluster,
        topic: &InternalTopic,
        changed: Arc<Notify>,
    ) -> Result<Self, ApiError> {
        let content = Arc::new(Mutex::new(Content::default()));
        let applied = Arc::clone(&content);
        let apply = Box::new(move |entry: Entry| {
            applied.lock().apply(&entry);
            changed.notify_one();
        });
        let all = ProducerConfig { may_create_topics: false, ..ProducerConfig::default() };
        let log = Log::in_topic(cluster, topic, Producers { all, leader: None }, apply).await?;
        Ok(Self { content, log })
    }

    pub(super) async fn connectors(&self) -> Result<BTreeMap<String, Properties>, ApiError> {
        self.log.catch_up().await?;
        Ok(self.content.lock().connectors.clone())
    }

    /// Whether a connector's config matches, as far as the topic has been read.
    pub(super) fn any_connector(&self, matches: impl Fn(&Properties) -> bool) -> bool {
        self.content.lock().connectors.values().any(matches)
    }

    pub(super) async fn change(&self, name: &str, change: OfflineChange) -> Result<(), ApiError> {
        let records = match change {
            OfflineChange::Pause => vec![target_record(name, Target::Paused)],
            OfflineChange::Delete => removal_records(name),
        };
        self.log.write(records).await
    }

    pub(super) fn target(&self, name: &str) -> Target {
        self.content.lock().targets.get(name).copied().unwrap_or_default()
    }

    pub(super) fn has_connectors(&self) -> bool {
        !self.content.lock().connectors.is_empty()
    }

    pub(super) fn secrets(&self) -> Option<Secrets> {
        self.content.lock().secrets.clone()?.ok()
    }

    /// If two nodes generate them at once, the later record wins, and the other JVM restarts.
    pub(super) async fn ensure_secrets(&self, env: &Env) -> Result<Secrets, ApiError> {
        self.log.catch_up().await?;
        let stored = self.content.lock().stored_secrets()?;
        if stored.is_none() {
            let secrets = Secrets::generate(env)?;
            let value = json!(secrets).to_string();
            self.log.write(vec![(SECRETS_KEY.into(), Some(value.into()))]).await?;
            self.log.catch_up().await?;
        }
        self.secrets().ok_or_else(|| ApiError::internal("its config topic has an open transaction"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_secrets_are_an_error_until_they_are_deleted() {
        let mut content = Content::default();
        let entry = |value| Entry { offset: 7, time_ms: None, key: SECRETS_KEY.into(), value };
        content.apply(&entry(Some(r#""sesame""#.into())));
        let message = content.stored_secrets().map(drop).unwrap_err().message;
        assert!(message.contains("offset 7") && !message.contains("sesame"), "{message}");
        content.apply(&entry(None));
        assert!(content.stored_secrets().unwrap().is_none());
    }
}
