//! What only a broker knows about itself. It keeps this current, and the evaluation asks for it.
//!
//! The report has figures, and the thresholds are in the table of kinds. Its size does not depend
//! on that of the cluster. A broker of Apache Kafka or of an earlier release has none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client_core::{Admin, Connection, Error};
use serde::{Deserialize, Serialize};
use wire::extension::tag::CONDITION;
use wire::messages::DescribeClusterRequest;

use crate::{DiskGrowth, Kind, MemoryReport};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConditionRequest {
    /// Only then does the broker look for partitions below `min.insync.replicas`.
    pub is_under_replicated: bool,
    /// Asks for [`Condition::memory`].
    pub with_memory: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Condition {
    /// Whether it runs a console, which sends the alerts.
    pub has_console: bool,
    pub certificates: Vec<Certificate>,
    /// Why a listener does not use its changed keystore or truststore, by listener.
    pub reload_errors: BTreeMap<String, String>,
    /// The log directories that are filling up, by path.
    pub disks: BTreeMap<String, DiskGrowth>,
    /// Only the recent ones, like the next two. See [`Kind::window_ms`].
    pub unclean_topics: BTreeSet<String>,
    pub corrupt_batches: u64,
    pub panics: u64,
    /// The queries, jobs and requests that the memory guard has recently stopped.
    pub memory_stops: u64,
    pub memory: Option<MemoryReport>,
    pub incomplete_replicas: u64,
    /// The recent ones, by topic.
    pub lost_ends: BTreeMap<String, Vec<LostEnd>>,
    pub topics_awaiting_replicas: BTreeSet<String>,
    pub topics_below_min_isr: BTreeSet<String>,
    /// Why a log cannot be compacted, by topic.
    pub uncleanable: BTreeMap<String, String>,
    pub producer_ids: Usage,
    pub open_files: Usage,
    pub busy_percent: u64,
    pub logged_faults: Vec<LoggedFault>,
    /// How many LDAP accounts keep their access without the directory's confirmation, and why.
    pub unchecked_accounts: Option<(u64, String)>,
    /// Why it cannot give replicas to the topics that grow with the cluster.
    pub growth_failure: Option<String>,
    /// By the stored name of a deleted user.
    pub left_acls: BTreeMap<String, LeftAcls>,
    /// The deleted source connectors of the cluster's own worker that still have offsets.
    pub deleted_connectors: Vec<String>,
    /// A few of the queues and AMQP routes that have no owner, each as its kind and name.
    pub ownerless: Vec<String>,
    /// What is wrong with its part in the cluster settings.
    pub settings: Vec<cluster_settings::Note>,
}

/// The committed records that a partition has lost at the end of its log.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LostEnd {
    pub partition: i32,
    pub first_offset: i64,
    /// At least so many.
    pub count: u64,
    /// In ms since the Unix epoch.
    pub found_ms: i64,
}

/// The ACLs that a deleted user has left, and that nobody has adopted.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LeftAcls {
    pub count: usize,
}

/// A lasting fault that only the broker's log tells of.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LoggedFault {
    /// The logger, such as `replication::retention`.
    pub module: String,
    /// Of its last line, only what is compiled into the program.
    pub text: String,
    /// In ms since the Unix epoch.
    pub since_ms: i64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Certificate {
    pub listener: String,
    pub is_ca: bool,
    pub subject: String,
    /// In ms since the Unix epoch, like the next.
    pub not_before_ms: i64,
    pub not_after_ms: i64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    pub used: u64,
    /// 0 if it is unknown.
    pub limit: u64,
}

impl Usage {
    pub(crate) fn exceeds(self, percent: u64) -> bool {
        self.limit > 0 && self.used.saturating_mul(100) > self.limit.saturating_mul(percent)
    }
}

/// Turns a counter into the number of its events that are still a problem.
#[derive(Debug, Default)]
pub struct RecentEvents {
    total: u64,
    recent: u64,
    last_ms: i64,
}

impl RecentEvents {
    /// Returns the events since the counter last stood still for the window of `kind`.
    pub fn note(&mut self, kind: Kind, total: u64, now_ms: i64) -> u64 {
        if now_ms - self.last_ms >= kind.window_ms() {
            self.recent = 0;
        }
        if total > self.total {
            self.recent += total - self.total;
            self.last_ms = now_ms;
        }
        self.total = total;
        self.recent
    }
}

#[derive(Default)]
pub(crate) struct Conditions {
    pub(crate) known: BTreeMap<i32, Condition>,
    /// The brokers that have responded without one.
    pub(crate) lacking: Vec<i32>,
    /// Why the others did not respond.
    pub(crate) errors: BTreeMap<i32, String>,
}

impl Conditions {
    pub(crate) async fn read(
        admin: &Admin,
        brokers: &[i32],
        request: &ConditionRequest,
        timeout: Duration,
    ) -> Self {
        let responses = admin.call_brokers(brokers, timeout, |id| {
            Box::pin(
                async move { command(admin.cluster().broker(id).await?, CONDITION, request).await },
            )
        });
        let (responses, gaps) = responses.await.into_parts();
        let mut all = Self::default();
        all.errors.extend(gaps.iter().map(|it| (it.broker, it.error.to_string())));
        for (id, bytes) in responses {
            match bytes.map(|it| serde_json::from_slice(&it)) {
                Some(Ok(condition)) => _ = all.known.insert(id, condition),
                Some(Err(error)) => _ = all.errors.insert(id, error.to_string()),
                None => all.lacking.push(id),
            }
        }
        all
    }
}

/// Sends a command to the health service of a broker. `None` if it has none, or has no response.
pub(crate) async fn command(
    connection: Connection,
    tag: u32,
    body: &(impl Serialize + Sync),
) -> Result<Option<Vec<u8>>, Error> {
    let mut request = DescribeClusterRequest::default();
    request.unknown_tagged_fields.push(tag, serde_json::to_vec(body).unwrap_or_default().into());
    let response = connection.call(&request).await?;
    client_core::check(response.error_code, response.error_message.as_deref())?;
    let mut tags = response.unknown_tagged_fields.as_slice().iter();
    Ok(tags.find(|it| it.0 == tag && !it.1.is_empty()).map(|it| it.1.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_count_until_none_has_happened_for_a_window() {
        let mut events = RecentEvents::default();
        let mut note =
            |total, seconds: i64| events.note(Kind::RequestsPanic, total, seconds * 1_000);
        assert_eq!([note(0, 0), note(2, 60), note(3, 600), note(3, 1_199)], [0, 2, 3, 3]);
        assert_eq!([note(3, 1_200), note(4, 1_300)], [0, 1]);
    }
}
