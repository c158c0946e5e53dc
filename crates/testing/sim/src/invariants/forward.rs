//! The committed offsets of a group's members only grow. Each member starts where the previous one
//! ended, and a removed member cannot commit. A power loss may remove commits.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Case, Violation};
use crate::history::{Event, Partition, Status};
use crate::plan::ClientPlan;

const NAME: &str = "committed offsets never go back";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let numbered = case.plan.clients.iter().enumerate();
    let groups: Vec<String> = numbered
        .filter(|(_, client)| matches!(client, ClientPlan::Members { .. }))
        .filter_map(|(nth, client)| client.group(nth))
        .collect();
    // The committed offsets that are certain, each with the time from which on it was.
    let mut stood: BTreeMap<(&str, &Partition), Vec<(i64, Duration)>> = BTreeMap::new();
    for (at, event) in case.events() {
        let (group, partition, offset, asked_at) = match event {
            Event::Committed { .. } if case.may_be_old(at) => continue,
            Event::Commit { group, partition, offset, asked_at, status: Status::Done }
            | Event::Committed { group, partition, offset, asked_at } => {
                (group, partition, *offset, *asked_at)
            }
            _ => continue,
        };
        if !groups.contains(group) {
            continue;
        }
        let before = stood.entry((group, partition)).or_default();
        let is_broken = |(higher, known): &&(i64, Duration)| {
            let lost = case.losses.iter().any(|loss| (*known..=at).contains(loss));
            *higher > offset && *known < asked_at && !lost
        };
        if let Some((higher, known)) = before.iter().find(is_broken) {
            let what = format!("{group}: {offset} at {at:?}, after {higher} at {known:?}");
            let partition = Some(partition.clone());
            found.push(Violation { invariant: NAME, what, partition, at });
        }
        before.push((offset, at));
    }
}
