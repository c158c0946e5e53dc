//! What a server waits for when it takes the transactional ID of a table from another.

use std::convert::Infallible;
use std::time::Duration;

use client_core::{Admin, Isolation, ProducerConfig, TransactionFilter};
use wire::Str;
use wire::messages::describe_transactions_response::TransactionState;
use wire::offset_spec::LATEST;

use super::log::{Log, STALL_MAX};
use crate::error::{ApiError, Result};

/// How long another server's open transaction may go on before it is aborted. A large one may for as
/// long as it writes within each such time.
const TAKEOVER_WAIT: Duration = Duration::from_secs(5);
/// How long a server that has just taken the ID may read before it writes.
const FIRST_WRITE_WAIT: Duration = Duration::from_millis(500);
const POLL_MAX_MS: u64 = 20;

/// Returns a number that grows while a large transaction writes; `None` for a small one.
async fn progress(log: &Log, transaction: &TransactionState) -> Option<i64> {
    let usual = ProducerConfig::default().transaction_timeout;
    if i64::from(transaction.transaction_timeout_ms) <= usual.as_millis() as i64 {
        return None;
    }
    let mut sum = 0;
    for written in &transaction.topics {
        let log = Log::on(&log.cluster, &written.topic);
        match log.offsets(written.partitions.clone(), LATEST, Isolation::ReadUncommitted).await {
            Ok(ends) => sum += ends.values().sum::<i64>(),
            Err(error) => tracing::debug!("cannot tell whether {} is written: {error}", log.topic),
        }
    }
    Some(sum)
}

/// Lets another server finish its statement. Otherwise servers could fence each other forever.
pub(super) async fn await_turn(log: &Log, id: &Str) {
    let admin = Admin::new(&log.cluster);
    let env = log.cluster.env();
    let mut changed = env.now();
    let mut deadline = changed + TAKEOVER_WAIT;
    let mut epoch = None;
    let mut written = None;
    while let Ok((_, described)) = admin.describe_transaction(id).await {
        if env.now() >= deadline {
            let before = std::mem::replace(&mut written, progress(log, &described).await);
            if written <= before {
                break;
            }
            deadline = env.now() + TAKEOVER_WAIT;
        }
        if epoch.replace(described.producer_epoch) != Some(described.producer_epoch) {
            changed = env.now();
        }
        match &*described.transaction_state {
            "CompleteCommit" => break,
            "Empty" | "CompleteAbort" if env.now() > changed + FIRST_WRITE_WAIT => break,
            _ => env.sleep(Duration::from_millis(1 + env.random().u64() % POLL_MAX_MS)).await,
        }
    }
}

/// Waits until the partitions have the markers of an abort.
pub(super) async fn await_markers(log: &Log, id: &Str) -> Result<()> {
    let admin = Admin::new(&log.cluster);
    let env = log.cluster.env();
    let began = env.now();
    loop {
        match admin.describe_transaction(id).await {
            Ok((_, it)) if &*it.transaction_state == "PrepareAbort" => {}
            // No node of a cluster with such old brokers writes single records.
            Ok(_) | Err(client_core::Error::Unsupported(_)) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        let waited = env.now().saturating_duration_since(began);
        if waited > STALL_MAX {
            let message = format!("Timed out: a partition of {} is unavailable", log.topic);
            return Err(ApiError::server(message));
        }
        env.sleep((waited / 4).max(Duration::from_millis(1))).await;
    }
}

/// Aborts the transactions that hold the topic under the ID of another table. That of a lost server
/// would stay open until it times out. A live server starts over.
pub(super) async fn keep_aborting_blocks(log: &Log, id: &Str) -> Infallible {
    let mut written = None;
    loop {
        log.cluster.env().sleep(TAKEOVER_WAIT).await;
        if let Err(error) = abort_blocks(log, id, &mut written).await {
            tracing::warn!("cannot abort the transactions on {}: {error}", log.topic);
        }
    }
}

/// `written` has the last [`progress`] of a large one.
async fn abort_blocks(log: &Log, own: &Str, written: &mut Option<i64>) -> Result<()> {
    let admin = Admin::new(&log.cluster);
    let prefix = &own[..own.len() - log.topic.len()];
    let listed = admin.list_transactions(&TransactionFilter::default()).await?;
    for transaction in listed.into_values().flatten() {
        let id = &transaction.transactional_id;
        if id.starts_with(prefix) && id != own && &*transaction.transaction_state == "Ongoing" {
            let (_, described) = admin.describe_transaction(id).await?;
            if described.topics.iter().any(|it| it.topic == log.topic) {
                let before = std::mem::replace(written, progress(log, &described).await);
                if *written <= before {
                    admin.fence_producer(id).await?;
                }
            }
        }
    }
    Ok(())
}
