//! The committed offset of a group behaves like a register: a client that fetches it gets a value
//! that was committed, and no newer commit was acknowledged before the request. A power loss may
//! remove commits, if `__consumer_offsets` is not flushed.

use std::time::Duration;

use super::{Case, Violation};
use crate::history::{Event, Partition, Status};

const NAME: &str = "a committed offset is the last one that was committed";

struct Commit<'a> {
    group: &'a str,
    partition: &'a Partition,
    offset: i64,
    asked_at: Duration,
    /// `None` if the commit got no response.
    done_at: Option<Duration>,
}

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let commits: Vec<Commit<'_>> = case
        .events()
        .filter_map(|(at, event)| match event {
            Event::Commit { group, partition, offset, asked_at, status } => Some(Commit {
                group,
                partition,
                offset: *offset,
                asked_at: *asked_at,
                done_at: (*status == Status::Done).then_some(at),
            }),
            _ => None,
        })
        .collect();
    for (at, event) in case.events() {
        let Event::Committed { group, partition, offset, asked_at } = event else { continue };
        if case.may_be_old(at) {
            continue;
        }
        let of_it = |commit: &&Commit<'_>| commit.group == group && commit.partition == partition;
        let of_it: Vec<&Commit<'_>> = commits.iter().filter(of_it).collect();
        // Commits that were acknowledged before the request and that nothing can have removed
        // since. If both happened at the same instant, their order is unknown.
        let firm = |commit: &&&Commit<'_>| {
            commit.done_at.is_some_and(|done| {
                let same_power = !case.losses.iter().any(|loss| (done..at).contains(loss));
                done < *asked_at && same_power
            })
        };
        let replaced = |by: &Commit<'_>, when: Option<Duration>| {
            by.offset != *offset && when.is_some_and(|when| when < by.asked_at)
        };
        let mut firm = of_it.iter().filter(firm);
        let broken = if *offset < 0 {
            firm.next().map(|commit| format!("nothing is committed, {} was", commit.offset))
        } else {
            let mut candidates =
                of_it.iter().filter(|commit| commit.offset == *offset && commit.asked_at <= at);
            let firm: Vec<_> = firm.collect();
            let stands =
                |commit: &&&Commit<'_>| !firm.iter().any(|by| replaced(by, commit.done_at));
            let last = firm.last().map(|commit| (commit.offset, commit.done_at));
            candidates
                .find(stands)
                .is_none()
                .then(|| format!("{offset} is told, the last one acknowledged is {last:?}"))
        };
        if let Some(what) = broken {
            let (what, partition) = (format!("{group}: {what}"), Some(partition.clone()));
            found.push(Violation { invariant: NAME, what, partition, at });
        }
    }
}
