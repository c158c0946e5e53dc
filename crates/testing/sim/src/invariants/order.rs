//! The records of one producer are stored in the order in which it sent them. Without idempotence,
//! retries may add copies later; and in a cluster, where a leader may refuse one batch and take the
//! next, they may change the order.

use std::collections::{BTreeMap, BTreeSet};

use super::{Case, Violation};

const NAME: &str = "records are in order";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    for kept in case.kept {
        let mut seen = BTreeSet::new();
        let mut last: BTreeMap<(usize, usize), (u64, i64)> = BTreeMap::new();
        for (offset, id) in kept.by_offset() {
            if !seen.insert(id) {
                continue;
            }
            let sent = &case.history.sent[id as usize];
            let may_lose_first = case.may_delete(&kept.partition);
            if !sent.idempotent && (may_lose_first || case.plan.is_cluster()) {
                continue;
            }
            let producer = sent.producer;
            if let Some((before, at)) = last.insert(producer, (id, offset))
                && before > id
            {
                let what = format!("record {id} at {offset} was sent before {before} at {at}");
                found.push(kept.violation(NAME, what));
            }
        }
    }
}
