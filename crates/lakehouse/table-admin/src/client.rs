//! Sends commands to the brokers.

use std::collections::BTreeSet;
use std::time::Duration;

use client_core::{Cluster, Error, check};
use connector::verify::{Scan, Scanned};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use sorting::CollectMap as _;
use wire::extension::tag::TABLES;
use wire::messages::{DescribeClusterRequest, DescribeClusterResponse};
use wire::{ApiKey, ErrorCode};

use crate::{Cause, Command, Refusal, Request, SKIP_OR_REBUILD, Sink, TableState, TableStatus};

/// A broker has the state of its tables in memory.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// A change may delete all files of a table.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(300);
/// For a command that reads all files of a table.
const SCAN_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);

/// Returns the tables whose topics the client may describe. Apache Kafka has none.
///
/// # Errors
/// No broker responds, or the catalog cannot be read for the detached tables.
pub async fn list(cluster: &Cluster, with_detached: bool) -> Result<Vec<TableStatus>, Error> {
    let response = cluster.call(&encode(&Command::List { with_detached })).await?;
    let mut tables = decode(&response)?.unwrap_or_default();
    let is_unknown = |table: &TableStatus| table.state == TableState::Unknown;
    let brokers: BTreeSet<_> =
        tables.iter().filter(|it| is_unknown(it)).filter_map(|it| it.broker).collect();
    let asked: Vec<_> = brokers.into_iter().map(|id| of_broker(cluster, id)).collect();
    let known = join_all(asked).await.into_iter().flatten().filter(|it| !is_unknown(it));
    let mut known = known.map(|it| (it.topic.clone(), it)).collect_map();
    for table in tables.iter_mut().filter(|it| is_unknown(it)) {
        match known.remove(&table.topic) {
            Some(status) => *table = status,
            None => table.reason = Some("its broker does not report it".to_owned()),
        }
    }
    Ok(tables)
}

/// Tells a cluster that has no tables from one that cannot have any.
///
/// # Errors
/// The broker is Apache Kafka or an earlier release, or does not respond.
pub async fn check_support(cluster: &Cluster) -> Result<(), Error> {
    let response = cluster.call(&encode(&Command::List { with_detached: false })).await?;
    decode(&response)?.map(drop).ok_or_else(|| Error::Refused {
        code: ErrorCode::UnsupportedVersion,
        message: "the broker does not support Iceberg tables; it is not Ottla, or needs an upgrade"
            .to_owned(),
    })
}

async fn of_broker(cluster: &Cluster, id: i32) -> Vec<TableStatus> {
    let request = encode(&Command::List { with_detached: false });
    let asking = async { decode(&cluster.broker(id).await?.call(&request).await?) };
    tokio::select! {
        biased;
        tables = asking => tables.ok().flatten().unwrap_or_default(),
        () = cluster.env().sleep(STATUS_TIMEOUT) => Vec::new(),
    }
}

/// Starts a table's writer again, and returns the status that follows.
///
/// # Errors
/// The broker refuses, or does not respond.
pub async fn restart(
    cluster: &Cluster,
    table: &TableStatus,
    request: Request,
) -> Result<TableStatus, Error> {
    let command = Command::Restart { topic: table.topic.clone(), request };
    change(cluster, table.broker, &command).await?.pop().ok_or_else(unsupported)
}

/// Deletes a table that no topic is written to, with its errors table and their files.
///
/// # Errors
/// The broker refuses, or does not respond. The code is `ResourceNotFound` without such a table.
pub async fn drop_table(cluster: &Cluster, table: &str) -> Result<(), Error> {
    change(cluster, None, &Command::Drop { table: table.to_owned() }).await.map(drop)
}

/// Runs [`Command::Move`] on one broker after the other, until all tables are found.
///
/// # Errors
/// A broker refuses, fails to copy a file, or does not respond.
pub async fn move_tables(
    cluster: &Cluster,
    from: Option<String>,
) -> Result<Vec<TableStatus>, Error> {
    let (command, mut tables) = (Command::Move { from }, Vec::<TableStatus>::new());
    for broker in cluster.metadata(Some(&[])).await?.brokers {
        let response = send(cluster, Some(broker.node_id), &command, SCAN_TIMEOUT).await?;
        tables.retain(|it| it.files.is_some());
        tables.extend(decode(&response)?.ok_or_else(unsupported)?);
        if tables.iter().all(|it| it.files.is_some()) {
            break;
        }
    }
    Ok(tables)
}

/// Runs [`Command::Adopt`], and returns the table's `iceberg.partition.by`.
///
/// # Errors
/// The broker refuses, or does not respond. With the code `InvalidRequest`, the table is unchanged.
pub async fn adopt(cluster: &Cluster, sink: &Sink, execute: bool) -> Result<String, Error> {
    let command = Command::Adopt { sink: sink.clone(), execute };
    reply(&send(cluster, None, &command, CHANGE_TIMEOUT).await?)?.ok_or_else(unsupported)
}

/// Hashes the rows of a topic's table.
///
/// # Errors
/// The client may not read the topic, or the broker cannot read the table.
pub async fn scan(cluster: &Cluster, topic: &str, scan: Scan) -> Result<Scanned, Error> {
    let command = Command::Scan { topic: topic.to_owned(), scan };
    reply(&send(cluster, None, &command, SCAN_TIMEOUT).await?)?.ok_or_else(unsupported)
}

/// Returns partitions with the offsets up to which their records are in the topic's table.
///
/// # Errors
/// The client may not read the topic, or the broker does not respond.
pub async fn offsets(cluster: &Cluster, topic: &str) -> Result<Vec<(i32, i64)>, Error> {
    let request = encode(&Command::Offsets { topic: topic.to_owned() });
    reply(&cluster.call(&request).await?)?.ok_or_else(unsupported)
}

async fn change(
    cluster: &Cluster,
    broker: Option<i32>,
    command: &Command,
) -> Result<Vec<TableStatus>, Error> {
    decode(&send(cluster, broker, command, CHANGE_TIMEOUT).await?)?.ok_or_else(unsupported)
}

/// Sends the command once, on a connection of its own so that no other request waits for it.
async fn send(
    cluster: &Cluster,
    broker: Option<i32>,
    command: &Command,
    timeout: Duration,
) -> Result<DescribeClusterResponse, Error> {
    let cluster = Cluster::new(cluster.env(), cluster.config().clone());
    let connection = match broker {
        Some(id) => cluster.broker(id).await?,
        None => cluster.any().await?,
    };
    let version = connection.version(ApiKey::DescribeCluster, i16::MAX)?;
    connection.call_version(&encode(command), version, timeout).await
}

pub(crate) fn encode(command: &Command) -> DescribeClusterRequest {
    let mut request = DescribeClusterRequest::default();
    request.unknown_tagged_fields.push(TABLES, serde_json::json!(command).to_string().into());
    request
}

/// `None` if the broker does not know the extension.
fn decode(response: &DescribeClusterResponse) -> Result<Option<Vec<TableStatus>>, Error> {
    let mut tables: Option<Vec<TableStatus>> = reply(response)?;
    // Earlier releases send no cause, and mark a gap by this fixed text.
    for table in tables.iter_mut().flatten().filter(|it| it.cause.is_none()) {
        let has_gap = table.reason.as_ref().is_some_and(|it| it.ends_with(SKIP_OR_REBUILD));
        table.cause = has_gap.then_some(Cause::Gap);
    }
    Ok(tables)
}

pub(crate) fn reply<T: DeserializeOwned>(
    response: &DescribeClusterResponse,
) -> Result<Option<T>, Error> {
    check(response.error_code, response.error_message.as_deref())?;
    let mut tags = response.unknown_tagged_fields.as_slice().iter();
    let Some((_, bytes)) = tags.find(|(tag, _)| *tag == TABLES) else { return Ok(None) };
    match serde_json::from_slice::<Result<T, Refusal>>(bytes).map_err(|_| unsupported())? {
        Ok(tables) => Ok(Some(tables)),
        Err(refusal) => check(refusal.code, Some(&refusal.message)).map(|()| None),
    }
}

pub(crate) fn unsupported() -> Error {
    let message = "the broker does not support this command for Iceberg tables".to_owned();
    Error::Refused { code: ErrorCode::UnsupportedVersion, message }
}
