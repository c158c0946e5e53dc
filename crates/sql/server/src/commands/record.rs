//! The records of the command topic.

use std::collections::BTreeMap;
use std::net::IpAddr;

use security::Owner;
use serde::{Deserialize, Serialize};

use super::{Note, TopicIds};

/// The version of the format, in a field that ksqlDB's records do not have.
const FORMAT: u32 = 1;
/// Leaves room for the rest of the entry in a record of 1 MiB.
const COMMAND_BYTES_MAX: usize = 1_000_000;

/// A change of the catalog.
#[derive(Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(rename = "ottla")]
    format: u32,
    /// The version of the catalog that it was planned against.
    pub(crate) base: i64,
    /// By this its server recognizes it.
    pub(crate) nonce: u64,
    /// ksqlDB's command ID, such as ``stream/`ORDERS`/create``.
    pub(crate) id: String,
    /// The owner, if users log in.
    user: Option<String>,
    /// [`Owner::identity`]. Older releases wrote none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    identity: String,
    /// The address of a query's author, for the ACLs that name a host. A service account has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<IpAddr>,
    /// An existing query that gets this owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hands_over: Option<String>,
    /// What the request overrode.
    pub(crate) properties: BTreeMap<String, String>,
    pub(crate) action: Action,
    /// Set if it only adds the effect to an old command, as of this version of the catalog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) migrates: Option<i64>,
    /// Set if it only raises or dismisses the warnings of a query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) note: Option<Note>,
    /// Set if it starts a query of ksqlDB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) topic_ids: Option<TopicIds>,
    /// The IDs of the topics that it deletes. Mirror links read the fields from here on, and `base`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) dropped_topics: Vec<String>,
    /// The groups of the queries that it terminates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) dropped_groups: Vec<String>,
    /// The IDs of the topics that it adds to the catalog, for which an earlier drop no longer counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) added_topics: Vec<String>,
    /// That of its record, once it has been read from the topic.
    #[serde(skip)]
    pub(super) timestamp_ms: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Statement(Box<sql::Command>),
    /// Ends every query and empties the catalog.
    TerminateCluster,
}

impl Action {
    pub(crate) fn statement(
        mut command: sql::Command,
        catalog: &sql::Catalog,
        host: &sql::Host,
    ) -> Self {
        if serde_json::to_vec(&command).is_ok_and(|bytes| bytes.len() > COMMAND_BYTES_MAX) {
            command.omit_effect(catalog, host);
        }
        Self::Statement(Box::new(command))
    }
}

#[derive(Deserialize)]
struct Format {
    ottla: u32,
}

impl Entry {
    pub(crate) fn new(base: i64, nonce: u64, id: &str, action: Action) -> Self {
        let (id, properties) = (id.to_owned(), BTreeMap::new());
        Self {
            format: FORMAT,
            base,
            nonce,
            id,
            user: None,
            identity: String::new(),
            address: None,
            hands_over: None,
            properties,
            action,
            migrates: None,
            note: None,
            topic_ids: None,
            dropped_topics: Vec::new(),
            dropped_groups: Vec::new(),
            added_topics: Vec::new(),
            timestamp_ms: 0,
        }
    }

    /// Its base is outdated, so that older servers skip it like the loser of a race.
    pub(super) fn migration(version: i64, command: sql::Command) -> Self {
        let action = Action::Statement(Box::new(command));
        Self { migrates: Some(version), ..Self::new(-1, 0, "cluster/Migration/execute", action) }
    }

    /// Its base is outdated too.
    pub(super) fn of_note(note: Note) -> Self {
        let action = Action::Statement(Box::new(sql::Command::placeholder()));
        Self { note: Some(note), ..Self::new(-1, 0, "cluster/Warnings/execute", action) }
    }

    pub(super) fn owner(&self) -> Option<Owner> {
        Some(Owner::new(self.user.as_ref()?, &self.identity))
    }

    pub(crate) fn set_owner(&mut self, owner: Option<Owner>) {
        (self.user, self.identity) =
            owner.map(|it| (Some(it.name), it.identity)).unwrap_or_default();
    }

    /// Reads a record's value. The error completes "The record ...".
    pub(super) fn parse(value: &[u8]) -> Result<Self, String> {
        match serde_json::from_slice(value) {
            Ok(Format { ottla: FORMAT }) => {
                serde_json::from_slice(value).map_err(|error| format!("is invalid: {error}"))
            }
            Ok(_) => Err("was written by a newer version of Ottla; upgrade this server".to_owned()),
            Err(_) => {
                Err("was not written by Ottla, probably by ksqlDB, whose plans Ottla cannot \
                           run. Set another ksql.service.id and run the statements again"
                    .to_owned())
            }
        }
    }
}
