//! The requests about a mirror link.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Call;
use crate::cluster::ClusterRef;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    Starting,
    Mirroring,
    Paused,
    Promoting,
    Stopping,
    Promoted,
    FailedOver,
    Reversed,
}

#[derive(Serialize, Deserialize)]
pub struct Link {
    pub phase: Phase,
    pub servers: String,
    /// `mirror::LinkOptions`, as it is stored.
    pub options: Value,
    #[serde(default)]
    pub progress: Progress,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    pub topics: usize,
    pub lag_records: i64,
    pub lag_ms: i64,
    pub problems: Vec<String>,
    pub not_copied: Vec<String>,
    pub waiting_for: Option<String>,
    /// Whether some of its topics or groups are being promoted.
    pub is_switching_part: bool,
}

/// The values of `spec.state`.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    Mirroring,
    Paused,
    Promoted,
    FailedOver,
}

/// Something that a link may copy, by its stored names.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    Tenant(String),
    Queue { name: String, topic: String },
}

#[derive(Serialize, Deserialize)]
pub struct Claim {
    pub link: String,
    /// If not, the link only selects the name.
    pub is_copied: bool,
}

/// Describes a link, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Describe {
    pub cluster: ClusterRef,
    pub name: String,
}

impl Call for Describe {
    const NAME: &'static str = "link.describe";
    type Reply = Option<Link>;
}

/// Creates a link.
#[derive(Serialize, Deserialize)]
pub struct Create {
    pub cluster: ClusterRef,
    pub name: String,
    /// Client properties, with `bootstrap.servers`.
    pub source: BTreeMap<String, String>,
    pub options: Value,
}

impl Call for Create {
    const NAME: &'static str = "link.create";
    type Reply = ();
}

/// Changes a link's options, and with `source` its address and credentials.
#[derive(Serialize, Deserialize)]
pub struct Update {
    pub cluster: ClusterRef,
    pub name: String,
    pub source: Option<BTreeMap<String, String>>,
    pub options: Value,
}

impl Call for Update {
    const NAME: &'static str = "link.update";
    type Reply = ();
}

/// Pauses, resumes, promotes or fails over a link.
#[derive(Serialize, Deserialize)]
pub struct Switch {
    pub cluster: ClusterRef,
    pub name: String,
    pub state: State,
    /// Without it, a promotion or failover fails if the source runs.
    pub fence: Option<bool>,
}

impl Call for Switch {
    const NAME: &'static str = "link.switch";
    type Reply = ();
}

/// Deletes a link that is paused or has ended, and no topic.
#[derive(Serialize, Deserialize)]
pub struct Delete {
    pub cluster: ClusterRef,
    pub name: String,
}

impl Call for Delete {
    const NAME: &'static str = "link.delete";
    type Reply = ();
}

/// Finds the link that copies a queue or a tenant, or would if its source had one of that name.
#[derive(Serialize, Deserialize)]
pub struct FindClaim {
    pub cluster: ClusterRef,
    pub subject: Subject,
}

impl Call for FindClaim {
    const NAME: &'static str = "link.claim";
    type Reply = Option<Claim>;
}
