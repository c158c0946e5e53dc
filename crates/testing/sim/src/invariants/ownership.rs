//! Only one member of a group owns a partition at a time.
//!
//! A member owns a partition from the response that assigns it until it gives the partition back,
//! or until its session may have expired. A power loss may remove the coordinator's decisions,
//! if `__consumer_offsets` is not flushed; partitions owned before it do not count any more.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Case, Violation};
use crate::history::{Event, Partition};

const NAME: &str = "a partition is owned by one member at a time";

struct Tenure<'a> {
    member: &'a str,
    from: Duration,
    until: Duration,
}

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let mut tenures: BTreeMap<(&str, &Partition), Vec<Tenure<'_>>> = BTreeMap::new();
    for (_, event) in case.events() {
        let Event::Owned { group, member, partition, asked_at, from, until } = event else {
            continue;
        };
        let loss = case.losses.iter().find(|loss| *loss >= asked_at);
        let until = loss.map_or(*until, |loss| *loss.min(until));
        if *from < until {
            let tenure = Tenure { member, from: *from, until };
            tenures.entry((group, partition)).or_default().push(tenure);
        }
    }
    for ((group, partition), mut tenures) in tenures {
        tenures.sort_by_key(|tenure| tenure.from);
        let mut latest: Option<&Tenure<'_>> = None;
        for tenure in &tenures {
            if let Some(other) = latest.filter(|other| tenure.from < other.until) {
                let what = format!(
                    "{group}: {} has it from {:?} to {:?}, {} from {:?} to {:?}",
                    other.member, other.from, other.until, tenure.member, tenure.from, tenure.until
                );
                let partition = Some(partition.clone());
                found.push(Violation { invariant: NAME, what, partition, at: tenure.from });
            }
            if latest.is_none_or(|other| other.until < tenure.until) {
                latest = Some(tenure);
            }
        }
    }
}
