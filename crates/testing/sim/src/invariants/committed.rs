//! Transactions: readers with `read_committed` get no record of an aborted transaction. Of a
//! transaction that may have been committed they get all records in all partitions, or none.

use std::collections::BTreeMap;

use super::{Case, Violation};
use crate::audit::StoredPartition;
use crate::history::{Event, Partition, Seen, Status};

const NAME: &str = "transactions are atomic";

/// The stored records of a transaction, each with whether readers with `read_committed` got it.
type Shown = BTreeMap<usize, Vec<(Place, bool)>>;

/// The topic and partition of a record, and its number.
type Place = (String, u64);

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for (at, event) in case.events() {
        if let Event::Read { partition, seen, committed: true, .. } = event {
            for what in aborted(case, seen) {
                let partition = Some(partition.clone());
                found.push(Violation { invariant: NAME, what, partition, at });
            }
        }
    }
    let mut shown = Shown::new();
    for kept in case.kept {
        let Some(committed) = &kept.committed else { continue };
        for what in aborted(case, committed) {
            found.push(kept.violation(NAME, what));
        }
        note(case, kept, committed, &mut shown, found);
    }
    for (number, records) in shown {
        let transaction = &case.history.transactions[number];
        let (seen, unseen): (Vec<_>, Vec<_>) = records.into_iter().partition(|(_, seen)| *seen);
        let is_half = !seen.is_empty() && !unseen.is_empty();
        let is_missing = transaction.status == Status::Done && !unseen.is_empty();
        if is_half || is_missing {
            let what = format!(
                "of transaction {number}, {:?}, {seen:?} are shown and {unseen:?} are not",
                transaction.status
            );
            let partition: Option<Partition> = None;
            let at = transaction.begun_at;
            found.push(Violation { invariant: NAME, what, partition, at });
        }
    }
}

/// Returns the violations among records that were read as committed.
fn aborted(case: &Case<'_>, seen: &[Seen]) -> Vec<String> {
    let wrong = seen.iter().filter_map(|seen| {
        let id = *seen.record.as_ref().ok()?;
        let number = case.history.sent[id as usize].transaction?;
        let status = &case.history.transactions[number].status;
        let is_aborted = matches!(status, Status::Aborted);
        is_aborted.then(|| format!("record {id} at {} is of {number}, {status:?}", seen.offset))
    });
    wrong.collect()
}

fn note(
    case: &Case<'_>,
    kept: &StoredPartition,
    committed: &[Seen],
    shown: &mut Shown,
    found: &mut Vec<Violation>,
) {
    let by_offset: BTreeMap<i64, &Seen> =
        committed.iter().map(|seen| (seen.offset, seen)).collect();
    for seen in &kept.records {
        let Ok(id) = seen.record else { continue };
        let is_shown = by_offset.get(&seen.offset).is_some_and(|shown| shown.record == Ok(id));
        match case.history.sent[id as usize].transaction {
            Some(number) => {
                let (topic, index) = &kept.partition;
                let place = (format!("{topic}-{index} at {}", seen.offset), id);
                shown.entry(number).or_default().push((place, is_shown));
            }
            // Compaction or retention may have deleted the record between the two reads.
            None if is_shown || case.may_delete(&kept.partition) => {}
            None if case.is_compacted(&kept.partition) => {}
            None => {
                let what =
                    format!("record {id} at {} is in no transaction, not shown", seen.offset);
                found.push(kept.violation(NAME, what));
            }
        }
    }
}
