//! What the balancer says about itself, in the report `ottla.balancer`.

use std::collections::BTreeMap;

use client_core::Admin;
use serde::{Deserialize, Serialize};
use wire::extension::report::BALANCER;

const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The broker that runs the balancer.
    pub broker: i32,
    /// `balanced`, `observing`, `moving`, `paused` or `limited`.
    pub state: String,
    /// The reason for the state.
    pub detail: String,
    /// The largest deviation of a broker from the mean, by resource. Empty while loads are unknown.
    pub imbalance: BTreeMap<String, f64>,
    /// The moves that are running or planned.
    pub pending: usize,
    /// In bytes per second.
    pub throttle: Option<u64>,
    pub brokers: Vec<BrokerLoad>,
    /// The running moves, then the latest that have ended.
    pub moves: Vec<MoveStatus>,
    pub problems: Vec<Problem>,
}

/// Of a broker that is up and reports its load.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerLoad {
    pub id: i32,
    pub size: u64,
    /// Per second, with replication, like the next.
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub leaders: u64,
    /// The used share of its disk space, without the trash.
    pub disk: Option<f64>,
    pub trash_bytes: u64,
    /// `None` unless it is within a year.
    pub disk_full_seconds: Option<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct MoveStatus {
    pub topic: String,
    pub partition: i32,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// What is copied.
    pub bytes: u64,
    pub reason: String,
    /// `running`, `done` or `cancelled`.
    pub state: String,
}

/// Something that the balancer cannot solve.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Problem {
    pub kind: String,
    /// The topic that the title names.
    pub topic: Option<String>,
    pub title: String,
    pub advice: String,
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

impl Status {
    /// Each row is an entry, so that the broker can leave out those of hidden topics.
    pub fn into_entries(mut self) -> Vec<(String, String)> {
        let mut entries = Vec::new();
        let mut add = |kind: &str, topic: Option<&String>, value: String| {
            let topic = topic.map(|topic| format!("@{topic}")).unwrap_or_default();
            entries.push((format!("{kind}.{}{topic}", entries.len()), value));
        };
        self.brokers.drain(..).for_each(|it| add("broker", None, json(&it)));
        self.moves.drain(..).for_each(|it| add("move", Some(&it.topic), json(&it)));
        self.problems.drain(..).for_each(|it| add("problem", it.topic.as_ref(), json(&it)));
        entries.insert(0, ("status".to_owned(), json(&self)));
        entries
    }

    /// `brokers` are those that are up. `None` if the balancer is off, or the client may not describe
    /// the cluster's configs.
    pub async fn of(admin: &Admin, mut brokers: Vec<i32>) -> Option<Self> {
        // The lowest ID runs the balancer. If it is silent, the next one says that it should.
        brokers.sort_unstable();
        for broker in brokers.into_iter().take(2) {
            let entries = tokio::select! {
                biased;
                entries = admin.report(broker, BALANCER) => entries.unwrap_or_default(),
                () = admin.cluster().env().sleep(TIMEOUT) => continue,
            };
            let Some(((_, first), rows)) = entries.split_first() else { continue };
            let mut status: Self = serde_json::from_str(first).ok()?;
            for (name, value) in rows {
                match name.split('.').next() {
                    Some("broker") => status.brokers.push(serde_json::from_str(value).ok()?),
                    Some("move") => status.moves.push(serde_json::from_str(value).ok()?),
                    Some("problem") => status.problems.push(serde_json::from_str(value).ok()?),
                    _ => {}
                }
            }
            return Some(status);
        }
        None
    }
}
