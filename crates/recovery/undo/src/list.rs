//! Merges the entries of all brokers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use change_history::{Change, Entry, Target};
use client_core::{Admin, BoxFuture, Cluster, check};
use futures_util::future::join_all;
use wire::extension::tag::LIST_CHANGES;
use wire::messages::DescribeClusterRequest;

use crate::Error;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The resource type of a group in DescribeConfigs.
const GROUP_RESOURCE: i8 = 32;
/// The entries of one command are made within this time.
const SPREAD_MS: i64 = 5_000;

#[derive(Debug, Default)]
pub struct Listing {
    /// The oldest first.
    pub entries: Vec<Entry>,
    /// About the brokers that may have further entries.
    pub warnings: Vec<String>,
    /// The IDs of the entries with which the caller's undos have ended.
    pub undos: BTreeSet<String>,
}

/// Lists the changes of what the client may describe.
///
/// # Errors
/// No broker responds with a history.
pub fn list(admin: &Admin) -> BoxFuture<'_, Result<Listing, Error>> {
    Box::pin(async move {
        let brokers = admin.cluster().metadata(Some(&[])).await?.brokers;
        let asked: Vec<_> =
            brokers.iter().map(|it| of_broker(admin.cluster(), it.node_id)).collect();
        let responses = join_all(asked).await;
        let (mut listing, mut all) = (Listing::default(), BTreeMap::new());
        for (broker, response) in brokers.iter().zip(responses) {
            let id = broker.node_id;
            match response {
                Ok(entries) => {
                    all.extend(entries.into_iter().map(|it| ((it.time_ms, it.id.clone()), it)))
                }
                Err(error) if listing.warnings.len() + 1 == brokers.len() => return Err(error),
                Err(Error::NoHistory) => {
                    listing.warnings.push(format!("broker {id} keeps no history"))
                }
                Err(error) => {
                    listing.warnings.push(format!("the history of broker {id} is missing: {error}"))
                }
            }
        }
        for entry in all.into_values() {
            if let Some(id) = entry.marks_undo {
                listing.undos.insert(id);
                continue;
            }
            let recent = listing.entries.iter_mut().rev();
            let mut recent = recent.take_while(|it| entry.time_ms - it.time_ms <= SPREAD_MS);
            let first = recent.find(|it| it.author == entry.author);
            match first.filter(|first| is_same_command(first, &entry)) {
                Some(first) => {
                    first.is_partial |= entry.is_partial;
                    first.is_automatic &= entry.is_automatic;
                    first.changes.extend(entry.changes);
                }
                None => listing.entries.push(entry),
            }
        }
        Ok(listing)
    })
}

/// Closeness in time is not enough, since it would join the commands of a script.
fn is_same_command(first: &Entry, next: &Entry) -> bool {
    // Brokers store one request as an entry for each tenant.
    (first.time_ms == next.time_ms && first.tenant != next.tenant)
        || is_same_purge(first, next)
        || is_same_queue_deletion(first, next)
}

fn purged_partitions(entry: &Entry) -> impl Iterator<Item = (&str, i32)> {
    entry.changes.iter().filter_map(|it| match &it.target {
        Target::Records { topic, partition } => Some((topic.id.as_str(), *partition)),
        _ => None,
    })
}

/// Each leader gets its own DeleteRecords.
fn is_same_purge(first: &Entry, next: &Entry) -> bool {
    let mut purged = BTreeSet::new();
    purged.extend(purged_partitions(first));
    purged_partitions(next).any(|it| purged.range((it.0, 0)..=(it.0, i32::MAX)).next().is_some())
        && purged_partitions(next).all(|it| !purged.contains(&it))
}

/// The group whose setting is changed.
pub(crate) fn configured_group(change: &Change) -> Option<&str> {
    match &change.target {
        Target::Setting { resource_type: GROUP_RESOURCE, name, .. } => Some(name),
        _ => None,
    }
}

/// A queue loses its topics, then the settings that name them, then its offsets.
fn is_same_queue_deletion(first: &Entry, next: &Entry) -> bool {
    let Some(last) = first.changes.last() else { return false };
    let follows = |change: &Change| match (&last.target, &change.target) {
        (Target::Topic(topic), _) => {
            let mut names = change.old.as_deref().unwrap_or_default().split(',');
            configured_group(change).is_some() && names.any(|it| it.trim() == topic.name)
        }
        (_, Target::Offset { group, is_share: true, .. }) => {
            configured_group(last) == Some(group.as_str())
        }
        _ => false,
    };
    first.changes.iter().chain(&next.changes).all(|it| it.new.is_none())
        && next.changes.iter().any(follows)
}

async fn of_broker(cluster: &Cluster, id: i32) -> Result<Vec<Entry>, Error> {
    let mut request = DescribeClusterRequest::default();
    request.unknown_tagged_fields.push(LIST_CHANGES, Default::default());
    let asking = async { cluster.broker(id).await?.call(&request).await };
    let response = tokio::select! {
        biased;
        response = asking => response?,
        () = cluster.env().sleep(TIMEOUT) => {
            return Err(Error::Rejected("the broker did not respond in time".to_owned()));
        }
    };
    check(response.error_code, response.error_message.as_deref())?;
    let mut tags = response.unknown_tagged_fields.as_slice().iter();
    let (_, lines) = tags.find(|it| it.0 == LIST_CHANGES).ok_or(Error::NoHistory)?;
    Ok(Entry::decode_all(lines))
}
