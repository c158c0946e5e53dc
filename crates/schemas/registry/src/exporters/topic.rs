//! The topic of the exporters: a record for each, compacted, whose key is its name. How Confluent's
//! registry stores them is not public, so this topic has another name than theirs.

use std::sync::Arc;

use bytes::Bytes;
use client_core::StateTopic;
use wire::Str;

use super::{All, Exporter};
use crate::error::Error;
use crate::registry::Registry;
use crate::store::prepare;

const TOPIC: Str = Str::from_static(system_topics::SCHEMA_EXPORTERS);

fn failed(source: impl Into<Arc<client_core::Error>>) -> Error {
    Error::Store { what: "the exporters topic", source: source.into() }
}

fn topic(registry: &Registry) -> StateTopic {
    StateTopic::new(registry.cluster(), TOPIC)
}

/// Whether an exporter was ever created.
pub(super) async fn exists(registry: &Registry) -> Result<bool, Error> {
    let topic = topic(registry);
    registry.cluster().retrying(|| topic.exists()).await.map_err(failed)
}

/// Reads all exporters.
pub(super) async fn read(registry: &Registry) -> Result<All, Error> {
    let mut all = All::new();
    if !exists(registry).await? {
        return Ok(all);
    }
    // The end of the topic is found by writing to it.
    let end = append(registry, "", None).await? + 1;
    let mut replay = topic(registry).replay();
    while let Some(records) = replay.next(end).await.map_err(failed)? {
        for record in records.into_iter().filter(|record| record.offset < end) {
            let name = String::from_utf8_lossy(record.key.as_deref().unwrap_or_default());
            match record.value.as_deref().map(serde_json::from_slice::<Exporter>) {
                Some(Ok(exporter)) => _ = all.insert(name.into_owned(), Arc::new(exporter)),
                Some(Err(error)) => tracing::error!("cannot parse stored exporter {name}: {error}"),
                None => _ = all.remove(&*name),
            }
        }
    }
    Ok(all)
}

/// Stores an exporter, or deletes it.
pub(super) async fn write(
    registry: &Registry,
    name: &str,
    exporter: Option<&Exporter>,
) -> Result<(), Error> {
    if !exists(registry).await? {
        prepare(&topic(registry), registry.settings().replication_factor).await.map_err(failed)?;
    }
    append(registry, name, exporter).await.map(drop)
}

/// Returns the offset of the record.
async fn append(registry: &Registry, name: &str, value: Option<&Exporter>) -> Result<i64, Error> {
    let key = Bytes::copy_from_slice(name.as_bytes());
    let value = value.map(|exporter| crate::stored::to_string(exporter).into());
    let offset = topic(registry).append(key, value, registry.settings().write_timeout).await;
    Ok(offset.map_err(failed)?.unwrap_or_default())
}
