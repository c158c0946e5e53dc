//! The hold on all jobs of a recovered cluster, from before its restore or failover to its activation.
//!
//! The hold is a cluster-wide setting, so it survives restarts. Its value says what was recovered.

mod drill;
mod life;

use broker_reports::RecoveryReport;
use client_core::{Admin, BoxFuture, Cluster, ConfigChange};
use job_status::Outline;
use object_storage::Store;
use serde::{Deserialize, Serialize};
use system_topics::settings::{RECOVERY_ACTIVATED, RECOVERY_HOLD};
use wire::Str;

pub use self::drill::Drill;
pub use self::life::sign_of_life;
use crate::brokers::{self, retrying};
use crate::fence::{FenceState, Notice, Record};
use crate::manifest::Summary;
use crate::metadata::BROKER_RESOURCE;
use crate::{Error, repository, topics};

/// A recovery that is not activated. A hold that was set by hand has only defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Recovery {
    pub link: Option<String>,
    /// Its `lacks_secrets` is also set if the restore has left them out.
    pub backup: Option<Summary>,
    /// The URL of the backup's location.
    pub url: Option<String>,
    /// The source's cluster ID, and some of its brokers as `host:port`.
    pub cluster_id: String,
    pub addresses: Vec<String>,
    pub needs_verification: bool,
    /// Whether a restore has made it. Then it replaces the source only if the activation says so.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    /// Whether the source is fenced, if the failover of the link has decided that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fence: Option<bool>,
    /// What the activation records about the source. It is not signed, or whoever can read the
    /// settings of a drill could fence production with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<Record>,
    /// The same for a copy, whose activation records it only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<Record>,
    /// Set in place of all others by the brokers of a cluster that another one has replaced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaced: Option<Notice>,
}

/// What a broker reports.
#[derive(Clone, Debug, Default)]
pub struct RecoveryStatus {
    pub held: Option<Recovery>,
    /// When a recovery was last activated.
    pub activated_ms: Option<i64>,
    pub fence: FenceState,
    /// The records that say that this cluster was replaced.
    pub replaced: Vec<Notice>,
    /// All advertised listeners of this cluster.
    addresses: Vec<String>,
}

impl RecoveryStatus {
    /// # Errors
    /// [`Error::Rejected`] if a broker cannot hold its jobs.
    pub fn read(cluster: &Cluster) -> BoxFuture<'_, Result<Self, Error>> {
        Box::pin(async move {
            let mut all = retrying(cluster.env(), &|| Box::pin(Self::of_each(cluster))).await?;
            let mut status =
                all.pop().ok_or_else(|| Error::Interrupted("no broker is available".to_owned()))?;
            // Each broker reads the location at its own time, and may have lost access to it.
            let of_hold = status.held.as_ref().and_then(|it| it.replaced.clone());
            for notice in all.into_iter().flat_map(|it| it.replaced).chain(of_hold) {
                if !status.replaced.contains(&notice) {
                    status.replaced.push(notice);
                }
            }
            Ok(status)
        })
    }

    async fn of_each(cluster: &Cluster) -> Result<Vec<Self>, Error> {
        let (admin, mut all) = (Admin::new(cluster), Vec::new());
        for broker in brokers::snapshot(cluster, Some(&[])).await?.broker_ids() {
            let report = admin.read_report::<RecoveryReport>(broker).await?.ok_or_else(|| {
                Error::Rejected(format!("broker {broker} cannot hold its jobs; upgrade it"))
            })?;
            all.push(Self {
                held: report.hold.map(|it| serde_json::from_str(&it).unwrap_or_default()),
                activated_ms: report.activated.and_then(|it| it.parse().ok()),
                fence: FenceState::parse(report.fence.as_deref()),
                replaced: (report.replaced.and_then(|it| serde_json::from_str(&it).ok()))
                    .unwrap_or_default(),
                addresses: report.addresses,
            });
        }
        Ok(all)
    }
}

impl Recovery {
    /// Sets or replaces the hold. When this returns, no broker starts a job.
    pub fn hold<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            RecoveryStatus::read(cluster).await?;
            let hold = set(RECOVERY_HOLD, serde_json::json!(self).to_string());
            retrying(cluster.env(), &|| Box::pin(store(cluster, vec![hold.clone()]))).await?;
            retrying(cluster.env(), &|| Box::pin(check_applied(cluster, Some(self)))).await
        })
    }

    /// Lifts the hold, and lets CDC tasks with older offsets take a new snapshot.
    pub fn activate(cluster: &Cluster) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let now = set(RECOVERY_ACTIVATED, cluster.env().clock().wall_ms().to_string());
            let changes = vec![now, no_hold()];
            retrying(cluster.env(), &|| Box::pin(store(cluster, changes.clone()))).await?;
            retrying(cluster.env(), &|| Box::pin(check_applied(cluster, None))).await
        })
    }

    /// Only lifts the hold. The jobs of a copy must not take over what those of its source still use.
    pub fn release(cluster: &Cluster) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            retrying(cluster.env(), &|| Box::pin(store(cluster, vec![no_hold()]))).await?;
            retrying(cluster.env(), &|| Box::pin(check_applied(cluster, None))).await
        })
    }

    /// The jobs that the backup lists, except for those that were left out with its secrets.
    pub fn jobs<'a>(&'a self, store: &'a Store) -> BoxFuture<'a, Result<Vec<Outline>, Error>> {
        Box::pin(async move {
            let Some(backup) = &self.backup else { return Ok(Vec::new()) };
            let listed = repository::find(store, &backup.id).await?;
            let listed =
                listed.ok_or_else(|| repository::no_such_backup(store, Some(&backup.id)))?;
            let mut jobs = listed.load(store).await?.contents.units.jobs;
            jobs.retain(|job| !backup.lacks_secrets || topics::defining(job).is_none());
            Ok(jobs)
        })
    }
}

fn set(name: &'static str, value: String) -> (Str, ConfigChange) {
    (Str::from_static(name), ConfigChange::Set(Str::from(value)))
}

fn no_hold() -> (Str, ConfigChange) {
    (Str::from_static(RECOVERY_HOLD), ConfigChange::Delete)
}

async fn store(cluster: &Cluster, changes: Vec<(Str, ConfigChange)>) -> Result<(), Error> {
    let result = Admin::new(cluster).alter_configs(BROKER_RESOURCE, &Str::new(), changes).await;
    result.map_err(|error| Error::about(format!("cannot change {RECOVERY_HOLD}"), error))
}

async fn check_applied(cluster: &Cluster, held: Option<&Recovery>) -> Result<(), Error> {
    if RecoveryStatus::of_each(cluster).await?.iter().all(|it| it.held.as_ref() == held) {
        return Ok(());
    }
    Err(Error::Interrupted(format!("not all brokers have applied {RECOVERY_HOLD}")))
}
