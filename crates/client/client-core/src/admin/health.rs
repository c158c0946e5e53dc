//! Reads which brokers are demoted or degraded.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use system_topics::hidden::{DEGRADED_PREFIX, DEMOTED_PREFIX};
use tokio::sync::mpsc;
use wire::Str;
use wire::extension::report;

use super::Admin;
use crate::report::{Entries, InvalidEntry, Report};
use crate::{CallFuture, Error};

/// How long the other brokers may take after the first has responded.
const GRACE: Duration = Duration::from_millis(500);
const TIMEOUT_MS: u64 = 5_000;

/// The brokers that should not lead partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    /// The reasons of the brokers that an operator has demoted.
    pub demoted: BTreeMap<i32, Str>,
    /// The reasons of the brokers that the controller has found degraded.
    pub degraded: BTreeMap<i32, Str>,
    /// The brokers whose demotion is in effect. While most are degraded, these keep leading.
    pub in_effect: BTreeSet<i32>,
    /// The broker that reported this. It is not part of the report's text.
    pub reporter: i32,
    /// How far that broker has applied the metadata log.
    pub metadata_offset: i64,
}

impl ClusterHealth {
    /// Returns `demoted` or `degraded` with the reasons, or `None` for a healthy broker.
    pub fn of(&self, broker: i32) -> Option<(&'static str, String)> {
        match (self.demoted.get(&broker), self.degraded.get(&broker)) {
            (Some(reason), Some(fault)) => Some(("demoted", format!("{reason}; {fault}"))),
            (Some(reason), None) => Some(("demoted", reason.to_string())),
            (None, fault) => fault.map(|fault| ("degraded", fault.to_string())),
        }
    }
}

impl Report for ClusterHealth {
    const KEY: &'static str = report::HEALTH;

    fn encode(&self) -> Entries {
        let mut entries =
            vec![(report::METADATA_OFFSET.to_owned(), self.metadata_offset.to_string())];
        for (prefix, reasons) in
            [(DEMOTED_PREFIX, &self.demoted), (DEGRADED_PREFIX, &self.degraded)]
        {
            for (id, reason) in reasons {
                entries.push((format!("{prefix}{id}"), reason.to_string()));
            }
        }
        for id in &self.in_effect {
            entries.push((format!("{}{id}", report::IN_EFFECT_PREFIX), String::new()));
        }
        entries
    }

    fn decode(entries: &[(Str, Str)]) -> Result<Option<Self>, InvalidEntry> {
        let Some((name, offset)) = entries.iter().find(|it| it.0 == report::METADATA_OFFSET) else {
            return Ok(None);
        };
        let metadata_offset = offset.parse().map_err(|_| InvalidEntry::new(name))?;
        let mut health = Self { metadata_offset, ..Self::default() };
        for (name, value) in entries {
            let id = |prefix: &str| name.strip_prefix(prefix)?.parse::<i32>().ok();
            health.demoted.extend(id(DEMOTED_PREFIX).map(|id| (id, value.clone())));
            health.degraded.extend(id(DEGRADED_PREFIX).map(|id| (id, value.clone())));
            health.in_effect.extend(id(report::IN_EFFECT_PREFIX));
        }
        Ok(Some(health))
    }
}

impl Admin {
    /// Asks these brokers at once and returns the newest report, because a broker with a stalled
    /// disk may hang or have old metadata. `None` if those that respond do not know the report.
    ///
    /// # Errors
    /// No broker responds in time, or all reject the request.
    pub fn cluster_health(&self, brokers: Vec<i32>) -> CallFuture<'_, Option<ClusterHealth>> {
        Box::pin(async move {
            let env = self.cluster.env();
            let (sender, mut responses) = mpsc::unbounded_channel();
            for broker in brokers {
                let (admin, sender) = (self.clone(), sender.clone());
                drop(env.spawn("health report", async move {
                    let response = admin.read_report::<ClusterHealth>(broker).await;
                    let with_reporter = |health| ClusterHealth { reporter: broker, ..health };
                    let _ = sender.send(response.map(|health| health.map(with_reporter)));
                }));
            }
            drop(sender);
            let mut deadline = env.now() + Duration::from_millis(TIMEOUT_MS);
            let mut failure =
                Error::TimedOut { address: "any broker".to_owned(), timeout_ms: TIMEOUT_MS };
            let mut reports = Vec::new();
            while let Ok(Some(response)) = tokio::time::timeout_at(deadline, responses.recv()).await
            {
                match response {
                    Ok(health) => {
                        deadline = deadline.min(env.now() + GRACE);
                        reports.push(health);
                    }
                    Err(error) => failure = error,
                }
            }
            if reports.is_empty() {
                return Err(failure);
            }
            // Among equals, the fastest broker is chosen.
            Ok(reports.into_iter().rev().flatten().max_by_key(|it| it.metadata_offset))
        })
    }
}
