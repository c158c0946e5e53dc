//! At the end, each share group has accepted or rejected every stored record, or has delivered it
//! so often that the broker gave up. If a power loss removed the end of a log, the group's state
//! may refer to the records that were there before.

use std::collections::BTreeSet;

use super::{Case, Violation};
use crate::history::{Event, Verdict};

const NAME: &str = "a share group is done with every record at the end";

/// The number of observed deliveries after which the broker may have given up. It may have counted
/// others that did not arrive.
const MANY: i16 = 5;

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let numbered = case.plan.clients.iter().enumerate();
    for (nth, client) in numbered.filter(|(_, client)| client.is_share_group()) {
        let topic = client.topic().map(|topic| &case.plan.topics[topic].name);
        for kept in case.kept.iter().filter(|kept| Some(&kept.partition.0) == topic) {
            let lossy = case.may_lose(&kept.partition) && !case.losses.is_empty();
            if lossy || case.is_rotten(&kept.partition) {
                continue;
            }
            let group_id = format!("s{nth}");
            let mut done = BTreeSet::new();
            for (_, event) in case.events() {
                if let Event::Acquired {
                    group, partition, offsets, delivery_count, verdict, ..
                } = event
                    && *group == group_id
                    && *partition == kept.partition
                {
                    // This also counts acknowledgements without a response. If the server did not
                    // receive one, the record is delivered again.
                    let is_over = matches!(verdict, Verdict::Accept | Verdict::Reject);
                    if is_over || *delivery_count >= MANY {
                        done.extend(offsets.0..=offsets.1);
                    }
                }
            }
            let mut missing = kept.records.iter().filter(|seen| !done.contains(&seen.offset));
            if let Some(first) = missing.next() {
                let (offset, more) = (first.offset, missing.count());
                let what = format!("{group_id} is not done with {offset} and {more} others");
                found.push(kept.violation(NAME, what));
            }
        }
    }
}
