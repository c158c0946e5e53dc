//! Decides which brokers are degraded, and moves leadership off demoted ones.

use std::collections::BTreeMap;

use wire::Str;
use wire::extensions::Health;
use wire::stored::metadata::ConfigRecord;

use super::error::{Error, Reason, Result};
use super::partition_change::Election;
use super::{Controller, Decision, Millis};
use crate::image::{Demotion, Partition};

/// A broker stays degraded until it has had no symptom for this long.
const RECOVERY_MS: Millis = 60_000;
/// That time doubles up to this limit if the broker relapses, which it does within this limit.
const RECOVERY_MAX_MS: Millis = 32 * RECOVERY_MS;
const UNREACHABLE: &str = "other brokers cannot reach its data port";

/// The recent history of a broker that is or was degraded, in memory only.
#[derive(Clone, Copy, Debug)]
pub(super) struct Recovery {
    needs_ms: Millis,
    /// When the broker counts as healthy if it has no further symptom.
    ends_at: Millis,
}

/// What is wrong with a broker, by its own report or by most of those that probe it.
fn symptom(id: i32, reports: &BTreeMap<i32, Health>) -> Option<Str> {
    let own = &reports.get(&id)?.problem;
    if !own.is_empty() {
        return Some(own.clone());
    }
    let reached = reports.values().filter(|it| it.reached.contains(&id)).count();
    let unreached = reports.values().filter(|it| it.unreached.contains(&id)).count();
    (unreached > reached).then(|| Str::from_static(UNREACHABLE))
}

impl Controller {
    /// Marks brokers as degraded or recovered, from the current report of each node. The response
    /// has the brokers that change, each with its new reason.
    pub fn judge_brokers(
        &mut self,
        reports: &BTreeMap<i32, Health>,
        now: Millis,
    ) -> Decision<Vec<(i32, Option<Str>)>> {
        let (cluster, mut changes) = (&self.image.cluster, Vec::new());
        self.recoveries.retain(|_, recovery| now < recovery.ends_at + RECOVERY_MAX_MS);
        for (&id, broker) in &cluster.brokers {
            let (known, symptom) = (cluster.degraded.get(&id), symptom(id, reports));
            if known.is_none() && symptom.is_none() {
                continue;
            }
            let is_relapse = known.is_none() && self.recoveries.contains_key(&id);
            let first = Recovery { needs_ms: RECOVERY_MS, ends_at: now + RECOVERY_MS };
            let recovery = self.recoveries.entry(id).or_insert(first);
            if is_relapse {
                recovery.needs_ms = RECOVERY_MAX_MS.min(2 * recovery.needs_ms);
            }
            // The silence of a broker that is down does not show that it has recovered.
            if symptom.is_some() || broker.fenced {
                recovery.ends_at = now + recovery.needs_ms;
            }
            if now >= recovery.ends_at || (symptom.is_some() && symptom.as_ref() != known) {
                changes.push((id, symptom));
            }
        }
        let records = changes.iter().map(|(id, why)| Demotion::Degraded.record(*id, why.clone()));
        Decision::atomic(records.collect(), changes)
    }

    /// Moves leadership from demoted brokers to other in-sync replicas. The response is true if
    /// another round may be needed.
    pub fn demote_leaders(&self) -> Decision<bool> {
        let cluster = &self.image.cluster;
        let ids = cluster.brokers.keys().copied();
        let demoted = Vec::from_iter(ids.filter(|id| cluster.is_demoted(*id)));
        let can_move = |partition: &Partition| {
            demoted.contains(&partition.leader)
                && partition.isr.iter().any(|id| !demoted.contains(id))
        };
        self.elections(can_move, |_| Some(Election::Preferred))
    }

    /// Checks that a broker exists if a request demotes it.
    pub(super) fn check_demotion(&self, record: &ConfigRecord) -> Result<()> {
        match Demotion::of(record).filter(|_| record.value.is_some()) {
            Some((_, id)) if self.image.cluster.broker(id).is_none() => {
                let text = format!("No broker with id {id} found.");
                Err(Error::new(Reason::BrokerIdNotRegistered, text))
            }
            _ => Ok(()),
        }
    }
}
