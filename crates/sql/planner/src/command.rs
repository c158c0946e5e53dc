//! The record of a statement in the command topic.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Facts;

/// The meaning of stored commands. Any change to the planner that gives an accepted statement other
/// columns, internal topics or store contents needs a new version, and must keep the old behavior
/// for commands of the old one.
pub(crate) const VERSION: u32 = 1;

/// A statement with everything that its planning depended on, except the catalog. Applying the same
/// commands in the same order gives the same catalog and topologies on every node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    pub(crate) version: u32,
    /// The number in the id of its query. A node that fails to apply an earlier command, for lack
    /// of a user-defined function, still agrees on it.
    pub(crate) sequence: u64,
    pub(crate) statement: String,
    pub(crate) settings: BTreeMap<String, String>,
    pub(crate) facts: Facts,
    /// By subject, for the schemas that were registered for this command.
    pub(crate) schema_ids: BTreeMap<String, i32>,
}

impl Command {
    pub fn statement(&self) -> &str {
        &self.statement
    }

    /// Returns the Streams properties that the request overrode.
    pub fn streams_properties(&self) -> BTreeMap<String, String> {
        crate::settings::streams_properties(&self.settings)
    }

    /// Records the id that Schema Registry returned for a [`Registration`].
    pub fn set_schema_id(&mut self, subject: &str, id: i32) {
        self.schema_ids.insert(subject.to_owned(), id);
    }
}

/// A statement that changes the catalog: perform the effects, then store and apply the command.
#[derive(Clone, Debug)]
pub struct CommandPlan {
    /// Such as ``stream/`NAME`/create``.
    pub id: String,
    pub create_topics: Vec<NewTopic>,
    pub register: Vec<Registration>,
    pub delete_topics: Vec<String>,
    pub delete_subjects: Vec<String>,
    /// The topics that its author must be allowed to read.
    pub reads: Vec<String>,
    /// The topics that its author must be allowed to write.
    pub writes: Vec<String>,
    pub command: Command,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    pub partitions: i32,
    /// `None` for the broker's default.
    pub replicas: Option<i16>,
    pub configs: Vec<(String, String)>,
}

/// A schema to register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub subject: String,
    /// `AVRO`, `JSON` or `PROTOBUF`.
    pub schema_type: String,
    pub text: String,
}
