//! The history's two extensions of DescribeCluster: a client's listing, and another broker's copies.

use std::io;

use bytes::Bytes;
use change_history::Entry;
use env::Files;
use peers::Purpose;
use requests::history::visible;
use requests::{Operation, RequestContext, Resource};
use sorting::SharedSort as _;
use tokio::sync::mpsc;
use wire::extension::tag::{LIST_CHANGES, STORE_CHANGES};
use wire::messages::{DescribeClusterRequest, DescribeClusterResponse};
use wire::{ErrorCode, Response, TaggedFields};

use super::exists;
use super::files::HistoryLog;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::request::Request;
use crate::state::Broker;

/// A listing has the newest entries that fit.
const LISTED_BYTES_MAX: usize = 32 << 20;
const BATCH_BYTES_MAX: usize = 256 << 10;

/// An encoded entry for another broker to store.
pub(super) struct RemoteEntry(pub(super) Bytes);

fn tagged(tags: &TaggedFields, tag: u32) -> Option<&Bytes> {
    tags.as_slice().iter().find(|it| it.0 == tag).map(|it| &it.1)
}

impl RemoteRequest for RemoteEntry {
    type Answer = ();

    const PURPOSE: Purpose = Purpose::History;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.history.copies
    }

    fn fits(&self, others: &[Self]) -> bool {
        let bytes: usize = others.iter().map(|it| it.0.len()).sum();
        others.is_empty() || bytes + self.0.len() <= BATCH_BYTES_MAX
    }

    fn request(entries: &[Self]) -> wire::Request {
        let lines: Vec<u8> = entries.iter().flat_map(|it| it.0.iter().copied()).collect();
        let mut request = DescribeClusterRequest::default();
        request.unknown_tagged_fields.push(STORE_CHANGES, lines.into());
        request.into()
    }

    fn answers(entries: &[Self], response: Response) -> Vec<Option<()>> {
        let Response::DescribeCluster(response) = response else { return Vec::new() };
        vec![tagged(&response.unknown_tagged_fields, STORE_CHANGES).map(|_| ()); entries.len()]
    }
}

/// Adds the result of either extension, if `tags` has one.
pub(crate) async fn answer(
    request: &Request,
    tags: &TaggedFields,
    response: &mut DescribeClusterResponse,
) {
    if !request.broker.identity.history.is_enabled() {
        return;
    }
    if let Some(lines) = tagged(tags, STORE_CHANGES) {
        // An undo executes what an entry says, so only nodes may write them.
        if !request.may(Operation::ClusterAction, Resource::Cluster) {
            response.error_code = ErrorCode::ClusterAuthorizationFailed.code();
        } else if store(&request.broker, lines).await {
            response.unknown_tagged_fields.push(STORE_CHANGES, Bytes::new());
        }
    } else if tagged(tags, LIST_CHANGES).is_some() {
        match list(request).await {
            Ok(lines) => response.unknown_tagged_fields.push(LIST_CHANGES, lines.into()),
            Err(error) => {
                tracing::warn!("cannot read the change history: {error}");
                response.error_code = ErrorCode::KafkaStorageError.code();
            }
        }
    }
}

async fn store(broker: &Broker, lines: &[u8]) -> bool {
    let mut is_complete = true;
    for entry in Entry::decode_all(lines) {
        let (confirm, mut confirmed) = mpsc::channel(1);
        broker.write_entry(&entry, entry.encode().into(), confirm);
        is_complete &= confirmed.recv().await.is_some();
    }
    is_complete
}

fn logs_of(request: &Request) -> Vec<HistoryLog> {
    let tenants = &request.image.tenants;
    let all = tenants.iter().map(|it| it.name.as_str()).filter(|name| exists(tenants, name));
    let owners: Vec<Option<&str>> = match request.access.tenant() {
        Some(tenant) => vec![Some(tenant.name.as_str())],
        None => all.map(Some).chain([None]).collect(),
    };
    let logs = owners.into_iter().flat_map(|it| [(it, false), (it, true)]);
    logs.filter_map(|it| request.broker.history_log(it.0, it.1)).collect()
}

async fn list(request: &Request) -> io::Result<Vec<u8>> {
    let (broker, logs, caller) = (&request.broker, logs_of(request), request.context.clone());
    let _reading = broker.history.reading.lock().await;
    let files = broker.env.files().clone();
    broker.env.blocking(move || read_visible(&files, &logs, &caller)).await
}

fn read_visible(
    files: &Files,
    logs: &[HistoryLog],
    caller: &RequestContext,
) -> io::Result<Vec<u8>> {
    let mut lines: Vec<(i64, Vec<u8>)> = Vec::new();
    for log in logs {
        let entries = Entry::decode_all(&log.read(files)?).into_iter();
        lines.extend(
            entries.filter_map(|it| visible(caller, it)).map(|it| (it.time_ms, it.encode())),
        );
        if lines.iter().map(|it| it.1.len()).sum::<usize>() > LISTED_BYTES_MAX {
            lines.shared_sort_by_key(|it| std::cmp::Reverse(it.0));
            let mut bytes = 0;
            lines.retain(|it| {
                bytes += it.1.len();
                bytes <= LISTED_BYTES_MAX
            });
        }
    }
    Ok(lines.into_iter().flat_map(|it| it.1).collect())
}
