//! After the faults, every client makes progress. The process ends only if the plan stops it or if
//! a disk fails.

use std::collections::BTreeSet;

use super::{Case, Violation};
use crate::history::{Entry, Event};

const NAME: &str = "the node gets on";

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let (mut quiet, mut disk_fails) = (false, 0_i32);
    // Events that ended before the disk worked again may be recorded at the same time.
    let mut disk_works_since = None;
    let mut got_on = BTreeSet::new();
    let mut ended = false;
    for Entry { at, client, event } in &case.history.entries {
        match event {
            Event::Phase("quiet") => quiet = true,
            Event::Phase("end") => ended = true,
            Event::Phase(_) => {}
            Event::Fault(fault) if fault.starts_with("Disk") => {
                let ends = fault.starts_with("DiskFreed") || fault.starts_with("DiskHealed");
                disk_fails += if ends { -1 } else { 1 };
                disk_works_since = ends.then_some(*at);
            }
            Event::Fault(fault) if fault.starts_with("everything is healed") => disk_fails = 0,
            Event::Down(_) if disk_works_since == Some(*at) => {}
            Event::Down(reason) if quiet || (disk_fails == 0 && !is_asked_for(reason)) => {
                let what = format!("it ended: {reason}");
                found.push(Violation { invariant: NAME, what, partition: None, at: *at });
            }
            Event::Progress(_) if quiet && !ended => {
                got_on.extend(*client);
            }
            _ => {}
        }
    }
    if !ended {
        return;
    }
    for (nth, client) in case.plan.clients.iter().enumerate() {
        // A reader may be unable to get past a corrupt batch.
        let rotten = client.topic().is_some_and(|topic| {
            let name = &case.plan.topics[topic].name;
            client.only_reads() && case.rotten.keys().any(|partition| partition.0 == *name)
        });
        if !got_on.contains(&nth) && !rotten {
            let what = format!("client {nth} did not get on after the faults: {client:?}");
            found.push(Violation { invariant: NAME, what, partition: None, at: case.end });
        }
    }
}

fn is_asked_for(reason: &str) -> bool {
    ["killed", "stopped", "asked to stop before it served"].contains(&reason)
}
