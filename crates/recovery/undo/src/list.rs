//! Merges the entries of all brokers.

use std::collections::BTreeMap;
use std::time::Duration;

use change_history::{Entry, Target};
use client_core::{Admin, BoxFuture, Cluster, check};
use futures_util::future::join_all;
use wire::extension::tag::LIST_CHANGES;
use wire::messages::DescribeClusterRequest;

use crate::Error;

const TIMEOUT: Duration = Duration::from_secs(5);
/// The leaders of a topic get their parts of one DeleteRecords within this time.
const SPREAD_MS: i64 = 5_000;

#[derive(Debug, Default)]
pub struct Listing {
    /// The oldest first.
    pub entries: Vec<Entry>,
    /// About the brokers that may have further entries.
    pub warnings: Vec<String>,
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
            let recent = listing.entries.iter_mut().rev();
            let mut recent = recent.take_while(|it| entry.time_ms - it.time_ms <= SPREAD_MS);
            let first =
                deletion_in(&entry).and_then(|_| recent.find(|it| it.author == entry.author));
            match first.filter(|first| is_same_deletion(first, &entry)) {
                Some(first) => {
                    first.is_partial |= entry.is_partial;
                    first.changes.extend(entry.changes);
                }
                None => listing.entries.push(entry),
            }
        }
        Ok(listing)
    })
}

/// The ID of a topic whose records the entry has deleted.
fn deletion_in(entry: &Entry) -> Option<&str> {
    match &entry.changes.first()?.target {
        Target::Records { topic, .. } => Some(&topic.id),
        _ => None,
    }
}

fn is_same_deletion(first: &Entry, next: &Entry) -> bool {
    deletion_in(first) == deletion_in(next)
        && next.changes.iter().all(|new| first.changes.iter().all(|it| it.target != new.target))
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
