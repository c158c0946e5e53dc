//! Gives a view's topic the rows of the query that replaces it, in one transaction.
//!
//! Both queries are closed. The topic itself is compared, so a second attempt finds no difference.

use std::sync::Arc;

use client_core::{Producer, ProducerRecord};
use sql::{PersistentQuery, Phase};
use wire::Str;

use super::audit::{Extent, Shares};
use super::log::Log;
use super::send::{DEFAULT_TIMEOUT_MAX, extend_timeout};
use super::writer::{producer_config, transactional_id};
use crate::error::{ApiError, Result};
use crate::server::Server;

pub(super) async fn write(server: &Server, query: &PersistentQuery) -> Result<()> {
    let Some(view) = &query.sink else { return Ok(()) };
    let log = Log::new(server, &view.topic).await?;
    let producer = Box::pin(take_over(&log, &transactional_id(server, &log))).await?;
    producer.begin_transaction()?;
    let sent = Box::pin(send(server, query, &log.topic, &producer)).await;
    if sent.is_err()
        && let Err(error) = producer.abort_transaction().await
    {
        tracing::debug!("query {} leaves its transaction to the next attempt: {error}", query.id);
    }
    let count = sent?;
    producer.commit_transaction().await?;
    tracing::info!("query {} has changed {count} keys of topic {}", query.id, view.topic);
    // This waits until readers see the transaction.
    Extent::new(server, &view.topic).await.map(drop)
}

/// Aborts and fences the attempt of any other server.
async fn take_over(log: &Log, id: &Str) -> Result<Producer> {
    let producer = Producer::new(&log.cluster, producer_config(id));
    producer.init_transactions().await?;
    extend_timeout(&producer, DEFAULT_TIMEOUT_MAX).await?;
    Ok(producer)
}

/// Returns the number of records.
async fn send(
    server: &Server,
    query: &PersistentQuery,
    name: &Str,
    producer: &Producer,
) -> Result<usize> {
    let changelog = super::view_changelog(&server.config.group_of(&query.id));
    let changelog = Extent::new(server, &changelog).await?;
    let topic = Extent::new(server, name).await?;
    if changelog.is_missing() || topic.is_missing() {
        return Err(ApiError::server("the view's topic or its changelog is missing"));
    }
    // Views above take the difference with the first epoch of the new query.
    let label = crate::epochs::next_label(server);
    let (mut shares, mut count) = (Shares::all(), 0);
    while let Some(comparison) = shares.compare_next(query, &changelog, &topic).await? {
        let phase = server.commands.latest().await?.catalog.phase(&query.id);
        if phase != Some(Phase::Writing) || changelog.has_grown().await? {
            return Err(ApiError::server("another server has run the query meanwhile"));
        }
        let mut deliveries = Vec::new();
        for (key, value) in comparison.repairs().map_err(ApiError::server)? {
            let (key, value) = (Some(key.into()), value.map(Into::into));
            let record = ProducerRecord {
                topic: name.clone(),
                key,
                value,
                headers: vec![label.clone()],
                ..ProducerRecord::default()
            };
            deliveries.push(producer.send(record).await?);
        }
        count += deliveries.len();
        for delivery in deliveries {
            delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
        }
    }
    Ok(count)
}
