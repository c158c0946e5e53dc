//! The push subscription of a queue, and its status on the broker that runs it.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client_core::{Admin, Cluster, ConfigEntry};
use config::{PUSH_SECRET_PREFIX, PushUrl};
use futures_util::future::join_all;
use serde::Serialize;
use wire::Str;
use wire::extension::report;

use crate::Error;
use crate::settings::{GROUP_RESOURCE, Settings};

/// The client ID of the group members that push.
pub const PUSH_CLIENT_ID: &str = "ottla-push";

#[derive(Clone, Debug, Serialize)]
pub struct Push {
    /// Without its query, which often holds a token.
    pub url: String,
    pub principal: Option<String>,
    /// `None` while no broker reports the subscription, as during a failover.
    pub status: Option<PushStatus>,
}

/// The counts start when the subscription moves to a broker.
#[derive(Clone, Debug, Serialize)]
pub struct PushStatus {
    pub broker: i32,
    /// `running`, `failing`, `blocked`, `paused` or `standby`.
    pub state: String,
    pub acknowledged: i64,
    pub failed: i64,
    /// Why it is blocked, or else the last failure.
    pub error: Option<String>,
    /// The time of that failure.
    pub error_ms: Option<i64>,
}

impl Push {
    pub(crate) fn of(settings: &Settings) -> Option<Self> {
        let url = PushUrl::parse(settings.get("push.url")?).ok()?.to_string();
        Some(Push {
            url,
            principal: settings.get("push.principal").map(str::to_owned),
            status: None,
        })
    }
}

impl PushStatus {
    /// Whether records should be delivered, but are not.
    pub fn is_problem(&self) -> bool {
        matches!(self.state.as_str(), "failing" | "blocked")
    }

    fn read(broker: i32, entries: &[ConfigEntry]) -> Option<Self> {
        let text = |name: &str| entries.iter().find(|it| it.name == *name)?.value.as_deref();
        let number = |name: &str| text(name)?.parse().ok();
        Some(PushStatus {
            broker,
            state: text("state")?.to_owned(),
            acknowledged: number("acknowledged")?,
            failed: number("failed")?,
            error: text("error").map(str::to_owned),
            error_ms: number("error.ms"),
        })
    }
}

/// A new value for `push.secret`.
pub fn new_secret(cluster: &Cluster) -> String {
    let mut key = [0; 32];
    cluster.env().random().fill(&mut key);
    format!("{PUSH_SECRET_PREFIX}{}", BASE64_STANDARD.encode(key))
}

/// Asks all brokers which of these groups they push. A broker that does not respond is left out.
///
/// # Errors
/// The brokers cannot be listed.
pub async fn push_statuses(
    cluster: &Cluster,
    groups: &[Str],
) -> Result<BTreeMap<String, PushStatus>, Error> {
    if groups.is_empty() {
        return Ok(BTreeMap::new());
    }
    let (admin, keys) = (&Admin::new(cluster), &[Str::from_static(report::PUSH)]);
    let ask = |id: i32| async move {
        Some((id, admin.describe_named_configs(Some(id), GROUP_RESOURCE, groups, keys).await.ok()?))
    };
    let brokers = cluster.metadata(Some(&[])).await?.brokers;
    let asked: Vec<_> = brokers.iter().map(|broker| ask(broker.node_id)).collect();
    let mut statuses = BTreeMap::new();
    for (broker, reports) in join_all(asked).await.into_iter().flatten() {
        for (group, entries) in reports {
            let status = PushStatus::read(broker, &entries.unwrap_or_default());
            statuses.extend(status.map(|status| (group.to_string(), status)));
        }
    }
    Ok(statuses)
}
