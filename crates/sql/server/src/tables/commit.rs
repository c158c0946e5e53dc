//! Commits records that were decided without a lock, and so fails if one of their rows has changed.

use std::sync::Arc;

use sql_scalar::{Error, code};

use super::lookup::Lookup;
use super::outgoing::{Check, Outgoing};
use super::pending::Table;
use super::store::{Seen, Use};
use super::writer::{Attempts, Writer};
use crate::error::Result;
use crate::server::Server;

pub(super) fn conflict() -> Error {
    Error::new(code::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
        .with_hint("The transaction might succeed if retried.")
}

/// `tables` are in the order of their topics. `error` is that of a row that has changed.
pub(super) async fn run(server: &Arc<Server>, tables: Vec<Table>, error: &Error) -> Result<()> {
    let outgoing = Box::pin(Outgoing::survey(server, tables)).await?;
    let mut lookups = Vec::new();
    let mut writers = Vec::new();
    // All blocks lock in the order of the topics, so none waits for another in a cycle.
    for table in outgoing.tables() {
        let lookup = Lookup::new(server, &table.source).await?;
        writers.push(Writer::lock(server, &lookup.log, &table.source).await);
        lookups.push(lookup);
    }
    let Some(mut writer) = writers.into_iter().reduce(Writer::join) else { return Ok(()) };
    let mut attempts = Attempts::new(&writer);
    loop {
        attempts.begin(&mut writer).await?;
        let mut checks = Vec::new();
        let mut last_seen = None;
        for (table, lookup) in outgoing.tables().iter().zip(&lookups) {
            let (seen, check) = Box::pin(compare(table, lookup, error)).await?;
            checks.push(check);
            last_seen = seen.filter(|_| lookups.len() == 1);
        }
        let records = Box::pin(outgoing.records(server, checks)).await?;
        let Some(fenced) = attempts.commit(writer, records, last_seen).await? else {
            return Ok(());
        };
        writer = fenced;
    }
}

/// Fails if a table has another topic by now. Returns a check unless none of its rows has changed.
pub(super) async fn compare(
    table: &Table,
    lookup: &Lookup,
    error: &Error,
) -> Result<(Option<Seen>, Option<Check>)> {
    let ticket = lookup.ticket();
    let mut seen = None;
    let topic_id = if lookup.shape.key.is_some() {
        seen.insert(lookup.lock(ticket, Use::Keys).await?.seen()).topic_id
    } else {
        lookup.log.layout().await?.id
    };
    if Some(topic_id) != table.topic_id {
        return Err(conflict().into());
    }
    let has_changed = seen.as_ref().is_some_and(|it| Some(it.stamp) != table.stamp);
    Ok((seen, has_changed.then(|| Check { lookup: lookup.clone(), ticket, error: error.clone() })))
}
