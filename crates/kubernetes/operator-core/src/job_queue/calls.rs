//! The requests about a queue. Names are those inside its tenant.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Call;
use crate::cluster::ClusterRef;

#[derive(Clone, Serialize, Deserialize)]
pub struct QueueRef {
    pub cluster: ClusterRef,
    pub tenant: Option<String>,
    pub name: String,
}

/// Group settings. `None` is a hidden value in a description, and a removal in a change.
pub type Settings = BTreeMap<String, Option<String>>;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Queue {
    pub topics: Vec<String>,
    pub settings: Settings,
    /// What loses or holds up records.
    pub warnings: Vec<String>,
}

/// Describes a queue, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Describe {
    #[serde(flatten)]
    pub queue: QueueRef,
}

impl Call for Describe {
    const NAME: &'static str = "queue.describe";
    type Reply = Option<Queue>;
}

/// Creates a queue with its topics.
#[derive(Serialize, Deserialize)]
pub struct Create {
    #[serde(flatten)]
    pub queue: QueueRef,
    /// An existing topic, in place of a new one.
    pub topic: Option<String>,
    pub from_beginning: bool,
    pub partitions: Option<i32>,
    pub has_dead_letters: bool,
    pub settings: Settings,
}

impl Call for Create {
    const NAME: &'static str = "queue.create";
    type Reply = ();
}

/// Changes some settings of a queue.
#[derive(Serialize, Deserialize)]
pub struct Update {
    #[serde(flatten)]
    pub queue: QueueRef,
    pub changes: Settings,
}

impl Call for Update {
    const NAME: &'static str = "queue.update";
    type Reply = ();
}

/// Deletes a queue, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Delete {
    #[serde(flatten)]
    pub queue: QueueRef,
    /// The topics that may go with it, unless another queue uses them.
    pub topics: Vec<String>,
}

impl Call for Delete {
    const NAME: &'static str = "queue.delete";
    type Reply = ();
}
