//! A record of an idempotent producer is stored at most once, however often it was retried.

use std::collections::BTreeMap;

use super::{Case, Violation};
use crate::history::{Sent, Status};

const NAME: &str = "no duplicates from idempotent producers";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for kept in case.kept {
        let mut first: BTreeMap<u64, i64> = BTreeMap::new();
        for (offset, id) in kept.by_offset() {
            let sent = &case.history.sent[id as usize];
            if !sent.idempotent {
                continue;
            }
            if let Some(before) = first.insert(id, offset)
                && !began_anew(case, sent)
            {
                let what = format!("record {id} is at {before} and at {offset}");
                found.push(kept.violation(NAME, what));
            }
        }
    }
}

/// Tells whether the producer got an out-of-order error and continued with a new epoch. After a
/// clean stop, a broker knows only the last batch of each producer, because Apache Kafka's
/// snapshots contain no more. So a producer that must repeat several batches loses the guarantee,
/// here as in Kafka.
fn began_anew(case: &Case<'_>, sent: &Sent) -> bool {
    let told = case.history.sent.iter().filter(|other| {
        other.producer == sent.producer
            && other.partition == sent.partition
            && other.settled_at <= sent.settled_at
    });
    told.into_iter().any(|other| match &other.status {
        Status::Unknown(why) => why.contains("out of order sequence"),
        _ => false,
    })
}
