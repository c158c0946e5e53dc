//! The stored warnings of persistent queries.
//!
//! A [`Note`] in the command topic raises a warning, or dismisses all of a query. It does not change
//! the catalog's version, and older servers skip its record like the loser of a race. A key is
//! written once until it is dismissed, since the topic is never compacted.

use std::collections::BTreeMap;

use connector::{JobRecord, Warning};
use serde::{Deserialize, Serialize};

use super::Snapshot;

#[derive(Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) query: String,
    /// [`super::Origin::created`], since a later query can have the same ID.
    pub(crate) created: i64,
    /// Whether it ends the query's earlier warnings.
    #[serde(default)]
    pub(crate) dismisses: bool,
    /// The texts by key.
    #[serde(default)]
    pub(crate) warnings: BTreeMap<String, String>,
    /// They replace those of the query's statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) topic_ids: Option<TopicIds>,
}

/// The topics that a query of ksqlDB runs on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TopicIds {
    /// The ID of the command topic at that time.
    pub(crate) command_topic: String,
    /// The IDs of its sources and its sink, by name.
    pub(crate) topics: BTreeMap<String, String>,
}

/// What the notes say of each query, by its ID.
#[derive(Default)]
pub(super) struct QueryRecords {
    warnings: BTreeMap<String, JobRecord>,
    topic_ids: BTreeMap<String, TopicIds>,
}

impl QueryRecords {
    pub(super) fn get(&self, query: &str) -> JobRecord {
        self.warnings.get(query).cloned().unwrap_or_default()
    }

    pub(super) fn topic_ids(&self, query: &str) -> Option<TopicIds> {
        self.topic_ids.get(query).cloned()
    }

    pub(super) fn apply(&mut self, note: &Note, snapshot: &Snapshot) {
        if !snapshot.has_query(&note.query, note.created) {
            return;
        }
        if note.dismisses {
            self.warnings.remove(&note.query);
        }
        self.topic_ids.extend(note.topic_ids.clone().map(|ids| (note.query.clone(), ids)));
        for (key, text) in &note.warnings {
            let record = self.warnings.entry(note.query.clone()).or_default();
            record.warnings.insert(key.clone(), Warning { text: text.clone(), count: 0 });
        }
    }

    /// Forgets the queries that a command has ended.
    pub(super) fn follow(&mut self, before: &Snapshot, after: &Snapshot) {
        let lasts =
            |id: &str| before.queries.get(id).is_some_and(|it| after.has_query(id, it.created));
        self.warnings.retain(|id, _| lasts(id));
        self.topic_ids.retain(|id, _| lasts(id));
    }
}

impl Snapshot {
    pub(crate) fn has_query(&self, id: &str, created: i64) -> bool {
        self.queries.get(id).is_some_and(|origin| origin.created == created)
    }
}
