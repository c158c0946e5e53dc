//! The promises of a queue: nothing is early, a key has one record under way, nothing is lost.
//!
//! Times count by the leader's clock, so they may be off by the skew of the plan. Locks end with a
//! connection or a leader, so what depends on them counts only away from faults.

use std::collections::BTreeMap;
use std::time::Duration;

use client_core::queue::{DELIVERY_LIMIT, EXPIRED, REJECTED};

use super::{Case, Violation};
use crate::cluster::NodeFault;
use crate::history::{Event, Verdict};
use crate::plan::ClientPlan;
use crate::queues::{Place, QueueEvent, QueuePlan};

const NOT_EARLY: &str = "a queue delivers nothing early";
const NOT_LATE: &str = "a queue does not deliver what has expired";
const ONE_OF_A_KEY: &str = "a key of a queue has one record under way, in order";
const ONE_WORKER: &str = "a record of a queue is with one worker at a time";
const NOT_LOST: &str = "a record of a queue is accepted, expired or dead-lettered";
const HAS_CAUSE: &str = "a dead letter has its cause and its record";

/// The longest time from an acquisition to its delivery: the request timeout of workers.
const IN_TRANSIT: Duration = Duration::from_millis(2_100);
/// How long leaders and connections may change after a fault.
const UNREST: Duration = Duration::from_secs(8);

#[derive(Clone, Copy)]
struct Delivery {
    worker: usize,
    count: i16,
    wall_ms: i64,
    from: Duration,
    answer: Option<(Duration, Verdict)>,
}

#[derive(Default)]
struct Record<'a> {
    key: Option<&'a str>,
    /// `None` if the topic does not have it.
    value: Option<&'a str>,
    due_ms: i64,
    expires_ms: i64,
    deliveries: Vec<Delivery>,
    /// Cause, delivery count, value and time.
    letters: Vec<(&'a str, i16, &'a str, i64)>,
}

impl Record<'_> {
    fn was_answered(&self, verdict: Verdict, until: Duration) -> bool {
        self.deliveries
            .iter()
            .filter_map(|it| it.answer)
            .any(|(at, it)| it == verdict && at <= until)
    }
}

struct Check<'a> {
    case: &'a Case<'a>,
    plan: QueuePlan,
    /// How far clocks of nodes may be ahead, and behind.
    skew_ms: (i64, i64),
    faults: Vec<Duration>,
    found: &'a mut Vec<Violation>,
}

pub(super) fn check(case: &Case<'_>, found: &mut Vec<Violation>) {
    let Some(ClientPlan::Queue(plan)) = case.plan.clients.first() else { return };
    let records = collect(case);
    // The queue was not emptied, which is reported already.
    if records.values().all(|record| record.value.is_none()) {
        return;
    }
    let skews = case.plan.node_faults.iter().flatten().map(|(_, fault)| match fault {
        NodeFault::Clock(skew_ms) => *skew_ms,
        _ => 0,
    });
    let skew_ms = skews.fold((0, 0), |(ahead, behind), ms| (ms.max(ahead), (-ms).max(behind)));
    let faults = case.events().filter(|(_, event)| matches!(event, Event::Fault(_)));
    let mut check =
        Check { case, plan: *plan, skew_ms, faults: faults.map(|(at, _)| at).collect(), found };
    let mut earlier: BTreeMap<&str, Vec<(Place, &Record<'_>)>> = BTreeMap::new();
    for (place, record) in &records {
        check.times(*place, record);
        check.attempts(*place, record);
        check.end(*place, record);
        if let Some(key) = record.key.filter(|_| plan.has_key_order) {
            let earlier = earlier.entry(key).or_default();
            earlier.iter().for_each(|before| check.order(*before, (*place, record)));
            earlier.push((*place, record));
        }
    }
}

fn collect<'a>(case: &Case<'a>) -> BTreeMap<Place, Record<'a>> {
    let mut records: BTreeMap<Place, Record<'a>> = BTreeMap::new();
    for (at, event) in case.events() {
        let Event::Queue(place, event) = event else { continue };
        let record = records.entry(*place).or_default();
        match event {
            &QueueEvent::Delivered { worker, count, wall_ms } => {
                record.deliveries.push(Delivery { worker, count, wall_ms, from: at, answer: None });
            }
            QueueEvent::Answered { worker, verdict } => {
                if let Some(delivery) =
                    record.deliveries.iter_mut().rfind(|it| it.worker == *worker)
                {
                    delivery.answer = Some((at, *verdict));
                }
            }
            QueueEvent::Stored { key, value, due_ms, expires_ms } => {
                (record.key, record.value) = (key.as_deref(), Some(value.as_str()));
                (record.due_ms, record.expires_ms) = (*due_ms, *expires_ms);
            }
            QueueEvent::DeadLetter { cause, count, value, wall_ms } => {
                record.letters.push((cause, *count, value, *wall_ms));
            }
        }
    }
    records
}

impl Check<'_> {
    fn wrong(&mut self, invariant: &'static str, place: Place, at: Duration, what: String) {
        self.found.push(Violation {
            invariant,
            what: format!("{place:?} {what}"),
            partition: None,
            at,
        });
    }

    fn is_calm(&self, from: Duration, to: Duration) -> bool {
        !self.faults.iter().any(|fault| (from.saturating_sub(UNREST)..=to).contains(fault))
    }

    fn times(&mut self, place: Place, record: &Record<'_>) {
        let (ahead_ms, behind_ms) = self.skew_ms;
        for Delivery { wall_ms, from, .. } in record.deliveries.iter().copied() {
            let early_ms = record.due_ms - wall_ms;
            if early_ms > ahead_ms {
                self.wrong(NOT_EARLY, place, from, format!("came {early_ms} ms before it was due"));
            }
            let late_ms = wall_ms.saturating_sub(record.expires_ms);
            if late_ms > behind_ms + IN_TRANSIT.as_millis() as i64 {
                self.wrong(NOT_LATE, place, from, format!("came {late_ms} ms after its expiry"));
            }
        }
    }

    fn attempts(&mut self, place: Place, record: &Record<'_>) {
        for pair in record.deliveries.windows(2) {
            let (first, next) = (pair[0], pair[1]);
            let Some((answered, verdict)) =
                first.answer.filter(|_| self.is_calm(first.from, next.from))
            else {
                continue;
            };
            let backoff_ms =
                if first.count > 1 { self.plan.backoff_max_ms() } else { self.plan.backoff_ms };
            // The broker's clock counts whole milliseconds.
            let backoff = Duration::from_millis(backoff_ms.unsigned_abs().saturating_sub(1));
            if next.from < answered || matches!(verdict, Verdict::Accept | Verdict::Reject) {
                self.wrong(
                    ONE_WORKER,
                    place,
                    next.from,
                    format!("came again, with {verdict:?} at {answered:?}"),
                );
            } else if verdict == Verdict::Release && next.from < answered + backoff {
                self.wrong(
                    NOT_EARLY,
                    place,
                    next.from,
                    format!("did not back off after {answered:?}"),
                );
            }
        }
    }

    fn order(
        &mut self,
        (before, earlier): (Place, &Record<'_>),
        (place, record): (Place, &Record<'_>),
    ) {
        let Some(first) = record.deliveries.first() else { return };
        let may_be_finished = earlier.was_answered(Verdict::Accept, first.from)
            || earlier.was_answered(Verdict::Reject, first.from)
            || earlier.expires_ms <= first.wall_ms + self.skew_ms.0
            || earlier.letters.iter().any(|(cause, ..)| *cause == DELIVERY_LIMIT);
        if !may_be_finished {
            self.wrong(
                ONE_OF_A_KEY,
                place,
                first.from,
                format!("came before {before:?} was finished"),
            );
        }
        for again in &earlier.deliveries {
            let is_after =
                again.from > first.from + IN_TRANSIT && !self.case.may_be_old(again.from);
            let overlaps = again.answer.is_some_and(|(at, _)| {
                at > first.from && self.is_calm(first.from.min(again.from), at)
            });
            if is_after || overlaps {
                self.wrong(
                    ONE_OF_A_KEY,
                    place,
                    first.from,
                    format!("came, and {before:?} at {:?}", again.from),
                );
            }
        }
    }

    fn end(&mut self, place: Place, record: &Record<'_>) {
        let end = self.case.end;
        let was_rejected = record.was_answered(Verdict::Reject, end);
        let may_be_dropped =
            !self.plan.has_dead_letters && (was_rejected || record.expires_ms < i64::MAX);
        if !record.was_answered(Verdict::Accept, end)
            && record.letters.is_empty()
            && !may_be_dropped
        {
            self.wrong(
                NOT_LOST,
                place,
                end,
                format!("is gone after {} deliveries", record.deliveries.len()),
            );
        }
        for (cause, count, value, wall_ms) in record.letters.iter().copied() {
            let has_cause = match cause {
                REJECTED => was_rejected,
                DELIVERY_LIMIT => count > 0 && count == self.plan.delivery_limit,
                EXPIRED => record.expires_ms <= wall_ms + self.skew_ms.0 + self.skew_ms.1,
                _ => false,
            };
            if !has_cause || record.value != Some(value) {
                self.wrong(
                    HAS_CAUSE,
                    place,
                    end,
                    format!("is {value:?} after {count} deliveries: {cause}"),
                );
            }
        }
    }
}
