//! The history's commands: a client's listing and its mark of an undo, and another broker's copies.

use std::io;

use bytes::Bytes;
use change_history::Entry;
use env::Files;
use peers::Purpose;
use requests::RequestContext;
use requests::history::visible;
use sorting::SharedSort as _;
use tokio::sync::mpsc;
use wire::extension::tag::STORE_CHANGES;
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Response};

use super::exists;
use super::files::HistoryLog;
use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, table};
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::request::Request;
use crate::state::Broker;

/// A listing has the newest entries that fit.
const LISTED_BYTES_MAX: usize = 32 << 20;
const BATCH_BYTES_MAX: usize = 256 << 10;

/// An encoded entry for another broker to store.
pub(super) struct RemoteEntry(pub(super) Bytes);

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
        vec![response.unknown_tagged_fields.has(STORE_CHANGES).then_some(()); entries.len()]
    }
}

/// Lists the entries that the sender may see. A broker without a history does not reply.
pub(crate) struct ListChanges;

impl Command for ListChanges {
    type Request = ();
    type Response = Result<Option<Vec<u8>>, Refused>;

    const ROW: &'static Row = table::LIST_CHANGES;

    fn decode(_: &Bytes) -> Result<(), Malformed> {
        Ok(())
    }

    fn encode(response: Self::Response) -> Reply {
        response.map_or_else(Reply::from, |lines| lines.map(Reply::from).unwrap_or_default())
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

/// Stores the entries of another broker. The reply confirms that all are stored.
pub(crate) struct StoreChanges;

impl Command for StoreChanges {
    type Request = Bytes;
    type Response = bool;

    const ROW: &'static Row = table::STORE_CHANGES;

    fn decode(lines: &Bytes) -> Result<Bytes, Malformed> {
        Ok(lines.clone())
    }

    fn encode(is_stored: bool) -> Reply {
        if is_stored { Reply::empty() } else { Reply::default() }
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

/// Marks an entry as made by the sender's undo.
pub(crate) struct MarkUndo;

impl Command for MarkUndo {
    type Request = Bytes;
    type Response = ();

    const ROW: &'static Row = table::MARK_UNDO;

    fn decode(id: &Bytes) -> Result<Bytes, Malformed> {
        Ok(id.clone())
    }

    fn encode(_: ()) -> Reply {
        Reply::empty()
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

pub(crate) async fn mark_undo(request: &Request, id: Bytes) {
    let stored = request.broker.identity.history.mark_undo(request, &String::from_utf8_lossy(&id));
    stored.await;
}

pub(crate) async fn list_changes(request: &Request, _: ()) -> Result<Option<Vec<u8>>, Refused> {
    if !request.broker.identity.history.is_enabled() {
        return Ok(None);
    }
    list(request).await.map(Some).map_err(|error| {
        tracing::warn!("cannot read the change history: {error}");
        ErrorCode::KafkaStorageError.into()
    })
}

pub(crate) async fn store_changes(request: &Request, lines: Bytes) -> bool {
    request.broker.identity.history.is_enabled() && store(&request.broker, &lines).await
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
