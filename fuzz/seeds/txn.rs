//! Writes a corpus for the `txn_load` target: logs with transactions in every state.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use coordinator::StoredRecord;
use txn::{Record, Status, TopicPartition, Transaction, TransactionVersion};
use wire::Str;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let folder = crate::corpus("txn_load");
    fs::create_dir_all(&folder)?;
    let gone = entry(&record("x", None));
    for (name, status) in [
        ("empty", Status::Empty),
        ("ongoing", Status::Ongoing),
        ("prepare-commit", Status::PrepareCommit),
        ("prepare-abort", Status::PrepareAbort),
        ("complete-commit", Status::CompleteCommit),
        ("complete-abort", Status::CompleteAbort),
    ] {
        let there = entry(&record("x", Some(status)));
        let other = entry(&record("y", Some(Status::Ongoing)));
        fs::write(folder.join(name), [&there[..], &other].concat())?;
        fs::write(folder.join(format!("{name}-gone")), [&there[..], &gone].concat())?;
    }
    Ok(())
}

fn entry(record: &Record) -> Vec<u8> {
    let (key, value) = record.encode().unwrap_or_default();
    let value = value.unwrap_or_default();
    let lengths = [8, key.len() as u8, value.len() as u8];
    [&lengths[..], &key, &value].concat()
}

fn record(transactional_id: &'static str, status: Option<Status>) -> Record {
    let partition = TopicPartition { topic: Str::from("t"), partition: 1 };
    let value = status.map(|status| Transaction {
        producer_id: 7,
        previous_producer_id: -1,
        next_producer_id: -1,
        producer_epoch: 3,
        last_producer_epoch: -1,
        timeout_ms: 60_000,
        status,
        partitions: Arc::new(BTreeSet::from([partition])),
        start_ms: 1,
        last_update_ms: 2,
        client_version: TransactionVersion::V2,
    });
    let (transactional_id, version) = (Str::from(transactional_id), TransactionVersion::V2);
    Record { transactional_id, value: value.map(Box::new), version }
}
