//! Keeps a cluster that a recovery has replaced from running its jobs again.
//!
//! The backup location is the one thing that both clusters reach, so the fence is there:
//!
//! 1. The activation of the *successor* stores a [`Record`] that names the *replaced* cluster. It is
//!    signed with the passphrase, since write access to a bucket must not be enough to stop jobs.
//! 2. Each broker reads the records before its services start, and then now and then
//!    ([`FenceWatch`]). For a signed one about its own cluster, it sets the hold of a recovery, and
//!    confirms that in the location once no job runs.
//! 3. An operator *lifts* the record in the replaced cluster's own [`FenceState`]. A mark in the
//!    location then tells later recoveries, but no cluster takes its word for it.
//!
//! Every step can be repeated, and no object is ever replaced. The successor keeps its record in its
//! [`FenceState`], unsigned, and its brokers sign and store it if their location lacks it. That is how
//! the record of a failover gets there, and one that the command could not sign or write.

mod decision;
mod location;
mod record;
mod watch;

use client_core::{Admin, BoxFuture, Cluster, ConfigChange};
use serde::{Deserialize, Serialize};
use system_topics::settings::RECOVERY_FENCE;
use wire::Str;

pub use self::decision::{Fencing, SourceAlive};
pub(crate) use self::location::Listing;
pub use self::record::{Notice, Record, SourceState};
pub use self::watch::{FenceSite, FenceWatch};
use crate::Error;
use crate::brokers::retrying;
use crate::metadata::BROKER_RESOURCE;

/// How many lifted records a cluster remembers.
const LIFTED_MAX: usize = 256;

/// The value of the cluster-wide setting `recovery.fence`. Only `ottla recover` writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FenceState {
    /// The record of the last cluster that this one has replaced.
    pub replaces: Option<Record>,
    /// The IDs of the records about this cluster that no longer apply, oldest first.
    lifted: Vec<String>,
    /// The ID of the last record after which this cluster has taken its jobs back. The other cluster
    /// has written to their targets meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reinstated: Option<String>,
}

impl FenceState {
    /// A value that cannot be parsed lifts nothing.
    pub fn parse(setting: Option<&str>) -> Self {
        setting.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    pub fn lift(&mut self, notices: &[Notice]) {
        for notice in notices {
            if !self.has_lifted(&notice.replacement.id) {
                self.lifted.push(notice.replacement.id.clone());
            }
        }
        self.lifted.drain(..self.lifted.len().saturating_sub(LIFTED_MAX));
    }

    /// Notes that this cluster takes its jobs back from the one that a notice names.
    pub fn reinstate(&mut self, notice: &Notice) {
        self.reinstated = Some(notice.replacement.id.clone());
    }

    fn has_lifted(&self, id: &str) -> bool {
        self.lifted.iter().any(|lifted| lifted == id)
    }

    /// Returns those of the notices that are not lifted.
    pub fn standing(&self, notices: &[Notice]) -> Vec<Notice> {
        notices.iter().filter(|it| !self.has_lifted(&it.replacement.id)).cloned().collect()
    }

    pub fn store<'a>(&'a self, cluster: &'a Cluster) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let json = serde_json::json!(self).to_string();
            retrying(cluster.env(), &|| Box::pin(set(cluster, RECOVERY_FENCE, &json))).await
        })
    }
}

/// Changes a setting of all brokers.
async fn set(cluster: &Cluster, name: &'static str, value: &str) -> Result<(), Error> {
    let changes = vec![(Str::from_static(name), ConfigChange::Set(Str::copy_from(value)))];
    let result = Admin::new(cluster).alter_configs(BROKER_RESOURCE, &Str::new(), changes).await;
    result.map_err(|error| Error::about(format!("cannot change {name}"), error))
}
