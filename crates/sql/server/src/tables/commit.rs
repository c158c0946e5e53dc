//! Commits a transaction block. It has held no lock, so it fails if one of its rows has changed.

use std::sync::Arc;

use client_core::ProducerRecord;
use sql_scalar::{Error, code};

use super::changes::tombstone;
use super::index::Content;
use super::indexes::Lookup;
use super::pending::{Pending, Table};
use super::writer::{Attempts, Writer};
use crate::error::{ApiError, Result};
use crate::server::Server;

pub(super) fn conflict() -> ApiError {
    Error::new(code::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
        .with_hint("The transaction might succeed if retried.")
        .into()
}

pub(super) async fn run(server: &Arc<Server>, pending: &Pending) -> Result<()> {
    let (mut tables, mut writers) = (Vec::new(), Vec::new());
    // All blocks lock in the order of the topics, so none waits for another in a cycle.
    for table in pending.tables.values() {
        let lookup = Lookup::new(server, &table.source).await?;
        writers.push(Writer::lock(server, &lookup.log, &table.source).await);
        tables.push((table, lookup));
    }
    let Some(mut writer) = writers.into_iter().reduce(Writer::join) else { return Ok(()) };
    let mut attempts = Attempts::new(&writer);
    loop {
        attempts.begin(&mut writer).await?;
        let mut records = Vec::new();
        for (table, lookup) in &tables {
            Box::pin(validate(table, lookup)).await?;
            let changed = table.keys.values().filter_map(|key| {
                key.records.last().filter(|last| last.value.is_some() || key.base.is_some())
            });
            records.extend(changed.map(|it| {
                (
                    it.offset,
                    ProducerRecord { value: it.value.clone(), ..tombstone(&lookup.log.topic, it) },
                )
            }));
        }
        records.sort_unstable_by_key(|(offset, _)| *offset);
        let records = records.into_iter().map(|(_, record)| record).collect();
        let Some(fenced) = attempts.commit(writer, records).await? else { return Ok(()) };
        writer = fenced;
    }
}

pub(super) async fn validate(table: &Table, lookup: &Lookup) -> Result<()> {
    if Some(lookup.log.describe().await?.0) != table.topic_id {
        return Err(conflict());
    }
    if lookup.shape.key.is_some() {
        let keys: Vec<_> = table.keys.keys().cloned().collect();
        let found = lookup.find(Some(&keys), Content::Keys).await?;
        if table
            .keys
            .iter()
            .any(|(key, it)| it.base != found.get(key).map(|it| (it.partition, it.offset)))
        {
            return Err(conflict());
        }
    }
    Ok(())
}
