//! Keeps a scan from missing a row that compaction removes before the scan has reached it.
//!
//! Only a record after the scan's bound can displace one of its rows. A client cannot see how far the
//! cleaner has come, but that stops before a record that is younger than the topic's lag.

use std::time::Duration;

use client_core::{Admin, Cluster, TOPIC_RESOURCE};
use sql::NewTopic;
use sql_scalar::{Error, code};
use wire::Str;

use crate::error::Result;
use crate::scan::Scan;
use crate::server::Server;
use crate::session::Session;

const LAG: &str = "min.compaction.lag.ms";
const LAG_MS: i64 = 3_600_000;
const BROKER_RESOURCE: i8 = 4;
const BROKER_LAG_MIN: &str = "log.cleaner.min.compaction.lag.ms";
const BROKER_LAG_MAX: &str = "log.cleaner.max.compaction.lag.ms";
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a scan does if it has met compaction, and records follow its bound.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnCompaction {
    /// It reads those records too, which replace the removed ones.
    ReadOn,
    /// Its bound is the time of a transaction, or of the query's other inputs, and cannot move.
    Fail,
}

/// Fails if compaction may have removed a row of a scan that has reached its bound.
pub(crate) async fn check_compaction(session: &Session, scan: &mut Scan) -> Result<()> {
    let Some(next) = scan.first_after_bound().await? else { return Ok(()) };
    let server = &session.server;
    let age_ms = server.env.clock().wall_ms().saturating_sub(next.timestamp).max(0);
    let topic = &*next.topic;
    let admin = Admin::new(&server.own.cluster);
    let names = [Str::copy_from(topic)];
    for (_, entries) in admin.describe_configs(TOPIC_RESOURCE, &names).await? {
        // If the server may not read the lag, it cannot count on one.
        let lag = entries.into_iter().flatten().find(|it| *it.name == *LAG);
        if lag.and_then(|it| it.value?.parse::<i64>().ok()) > Some(age_ms) {
            return Ok(());
        }
    }
    let message =
        format!("compaction may have removed rows of this query's snapshot from topic {topic}");
    let hint = format!(
        "Retry it. To keep old rows for an hour, run `ottla config set topic {topic} {LAG}={LAG_MS}`."
    );
    Err(Error::new(code::SERIALIZATION_FAILURE, message).with_hint(hint).into())
}

/// Gives the new compacted topics of a statement a lag, so that no ordinary query meets compaction.
pub(crate) async fn set_compaction_lag(server: &Server, topics: &mut [NewTopic]) -> Result<()> {
    let is_compacted = |topic: &&mut NewTopic| topic.configs.iter().any(|(_, it)| it == "compact");
    let compacted: Vec<_> = topics.iter_mut().filter(is_compacted).collect();
    if !compacted.is_empty() && !has_chosen_lag(&server.own.cluster).await? {
        for topic in compacted {
            topic.configs.push((LAG.to_owned(), LAG_MS.to_string()));
        }
    }
    Ok(())
}

/// Whether the brokers have a lag of their own, or a deadline that [`LAG_MS`] would exceed.
async fn has_chosen_lag(cluster: &Cluster) -> Result<bool> {
    let broker = cluster.metadata(Some(&[])).await?.brokers.first().map(|it| it.node_id);
    let names = Vec::from_iter(broker.map(|it| Str::from(it.to_string())));
    let keys = [BROKER_LAG_MIN, BROKER_LAG_MAX].map(Str::from_static);
    let admin = Admin::new(cluster);
    let request = admin.describe_named_configs(broker, BROKER_RESOURCE, &names, &keys);
    let outcome = tokio::time::timeout(BROKER_TIMEOUT, request).await;
    // A standalone server may lack the permission, and that broker may be down.
    let Ok(Ok(described)) = outcome else { return Ok(false) };
    let mut entries = described.into_iter().flat_map(|(_, it)| it).flatten();
    Ok(entries.any(|entry| {
        let value = entry.value.and_then(|it| it.parse::<i64>().ok());
        match &*entry.name {
            BROKER_LAG_MIN => value.is_some_and(|it| it > 0),
            BROKER_LAG_MAX => value.is_some_and(|it| it < LAG_MS),
            _ => false,
        }
    }))
}
