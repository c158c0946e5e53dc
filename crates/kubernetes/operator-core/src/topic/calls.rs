//! The requests about a topic. The driver sends those of a batch together.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Call;
use crate::cluster::ClusterRef;

/// Describes a topic, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Describe {
    pub cluster: ClusterRef,
    pub name: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Topic {
    pub id: String,
    pub partitions: i32,
    /// The replication factors that its partitions have, including replicas that are being moved.
    pub replicas: Vec<i32>,
    /// The settings that override the brokers' defaults.
    pub config: BTreeMap<String, String>,
    /// The values of [`super::adoption::RETENTION_SETTINGS`], also if they are the brokers' defaults.
    #[serde(default)]
    pub retention: BTreeMap<String, String>,
}

impl Call for Describe {
    const NAME: &'static str = "topic.describe";
    type Reply = Option<Topic>;
}

/// Creates a topic, and returns its ID.
#[derive(Serialize, Deserialize)]
pub struct Create {
    pub cluster: ClusterRef,
    pub name: String,
    pub partitions: Option<i32>,
    pub replicas: Option<i32>,
    pub config: BTreeMap<String, String>,
}

impl Call for Create {
    const NAME: &'static str = "topic.create";
    type Reply = String;
}

/// Changes some settings of a topic.
#[derive(Serialize, Deserialize)]
pub struct Configure {
    pub cluster: ClusterRef,
    pub name: String,
    pub set: BTreeMap<String, String>,
    pub remove: Vec<String>,
}

impl Call for Configure {
    const NAME: &'static str = "topic.configure";
    type Reply = ();
}

/// Raises the number of partitions.
#[derive(Serialize, Deserialize)]
pub struct AddPartitions {
    pub cluster: ClusterRef,
    pub name: String,
    pub partitions: i32,
}

impl Call for AddPartitions {
    const NAME: &'static str = "topic.partitions";
    type Reply = ();
}

/// Takes a step towards a replication factor, and returns the number of partitions that lack it.
#[derive(Serialize, Deserialize)]
pub struct ChangeReplicas {
    pub cluster: ClusterRef,
    pub name: String,
    pub replicas: i32,
}

impl Call for ChangeReplicas {
    const NAME: &'static str = "topic.replicas";
    type Reply = usize;
}

/// Deletes a topic, if it exists.
#[derive(Serialize, Deserialize)]
pub struct Delete {
    pub cluster: ClusterRef,
    pub name: String,
}

impl Call for Delete {
    const NAME: &'static str = "topic.delete";
    type Reply = ();
}
