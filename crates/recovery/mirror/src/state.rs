//! The records of the state topic. A key is `KIND/LINK[/REST]`, and a value is JSON.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wire::Uuid;

use crate::link::Link;

/// A topic ID as text, or "" where a cluster has none.
pub(crate) fn id_text(id: Uuid) -> String {
    if id == Uuid::ZERO { String::new() } else { id.to_string() }
}

/// A mirror topic. The coordinator writes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Topic {
    pub(crate) source_id: String,
    pub(crate) local_id: String,
    pub(crate) partitions: i32,
    /// `delete.retention.ms`, if the topic is compacted.
    pub(crate) tombstone_retention_ms: Option<i64>,
    /// Nothing that the source held at this time was missed.
    pub(crate) since_ms: i64,
    /// When the link began to copy it.
    #[serde(default)]
    pub(crate) added_ms: i64,
    /// Where the source's records end in each partition, once the link has stopped.
    pub(crate) ends: Option<Vec<i64>>,
    /// The partitions that had open transactions then.
    pub(crate) aborted: Vec<i32>,
    /// The last stable offsets then. Older versions did not store them.
    #[serde(default)]
    pub(crate) stable: Vec<i64>,
}

/// What a copier has found about a partition. It holds until the mirror topic is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) local_id: String,
    pub(crate) text: String,
    pub(crate) is_stopped: bool,
    #[serde(default)]
    pub(crate) time_ms: i64,
}

/// Why a broker cannot copy at present.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Errors {
    pub(crate) time_ms: i64,
    pub(crate) texts: Vec<String>,
}

/// How far a topic is behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lag {
    pub(crate) records: i64,
    /// The mirror has all that the source held at this time.
    pub(crate) synced_ms: i64,
}

/// What the coordinator has seen last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) time_ms: i64,
    /// When the source last answered.
    pub(crate) contact_ms: Option<i64>,
    pub(crate) lag_records: i64,
    /// The topics that are furthest behind.
    pub(crate) behind: BTreeMap<String, Lag>,
    /// [`Lag::synced_ms`] of all others.
    pub(crate) synced_ms: i64,
    /// The largest of the source's topics without a mirror, and their numbers of records.
    #[serde(default)]
    pub(crate) unmirrored: BTreeMap<String, i64>,
    /// The records of all such topics.
    #[serde(default)]
    pub(crate) unmirrored_records: i64,
    pub(crate) groups: usize,
    /// What an operator has to fix. A promotion waits for these.
    pub(crate) problems: Vec<String>,
    pub(crate) not_copied: Vec<String>,
    /// Source groups with members.
    pub(crate) active_groups: Vec<String>,
    /// What a promotion is waiting for.
    pub(crate) waiting_for: Option<String>,
}

/// A promotion or failover. Once it is stored, there is no way back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Switch {
    pub(crate) is_planned: bool,
    pub(crate) began_ms: i64,
    pub(crate) finished_ms: Option<i64>,
}

/// How far the schemas are copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Schemas {
    pub(crate) source_id: String,
    pub(crate) next_offset: i64,
}

/// All records of one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkState {
    pub(crate) link: Option<Link>,
    pub(crate) topics: BTreeMap<String, Topic>,
    /// By `TOPIC/PARTITION`.
    pub(crate) findings: BTreeMap<String, Finding>,
    /// By broker.
    pub(crate) errors: BTreeMap<String, Errors>,
    /// The ACLs and quotas that the link has made, and so may remove.
    pub(crate) copied: BTreeSet<String>,
    pub(crate) schemas: Option<Schemas>,
    pub(crate) status: Option<Status>,
    pub(crate) switch: Option<Switch>,
}

impl LinkState {
    pub(crate) fn finding(&self, topic: &str, partition: i32) -> Option<&Finding> {
        let (known, finding) =
            (self.topics.get(topic)?, self.findings.get(&format!("{topic}/{partition}"))?);
        (finding.local_id == known.local_id).then_some(finding)
    }

    /// The time as of which a topic is known to be complete.
    pub(crate) fn synced_ms(&self, topic: &str) -> i64 {
        let measured = self.status.as_ref().map_or(0, |status| {
            status.behind.get(topic).map_or(status.synced_ms, |lag| lag.synced_ms)
        });
        measured.max(self.topics.get(topic).map_or(0, |topic| topic.since_ms))
    }

    /// The records that remove the link. Its own is last, so that an interrupted removal can go on.
    pub(crate) fn tombstones(&self, name: &str) -> Vec<Change> {
        let mut keys = Vec::new();
        keys.extend(self.topics.keys().map(|topic| Key::Topic(topic)));
        keys.extend(self.findings.keys().map(|at| Key::Finding(at)));
        keys.extend(self.errors.keys().map(|broker| Key::Errors(broker)));
        keys.extend(self.copied.iter().map(|item| Key::Copied(item)));
        keys.extend([Key::Schemas, Key::Status, Key::Link, Key::Switch]);
        keys.into_iter().map(|key| key.remove(name)).collect()
    }
}

#[derive(Debug, Default)]
pub(crate) struct State {
    /// What credentials are encrypted for.
    pub(crate) public_key: Option<String>,
    pub(crate) links: BTreeMap<String, LinkState>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Key<'a> {
    Encryption,
    Link,
    Topic(&'a str),
    Finding(&'a str),
    Errors(&'a str),
    Copied(&'a str),
    Schemas,
    Status,
    Switch,
}

/// A key, and a value or none.
pub(crate) type Change = (Bytes, Option<Bytes>);

impl Key<'_> {
    pub(crate) fn put(self, link: &str, value: &impl Serialize) -> Change {
        // These types have no map with other keys than strings, so this cannot fail.
        (self.remove(link).0, serde_json::to_vec(value).ok().map(Bytes::from))
    }

    pub(crate) fn remove(self, link: &str) -> Change {
        let key = match self {
            Key::Encryption => "key/".to_owned(),
            Key::Link => format!("link/{link}"),
            Key::Topic(rest) => format!("topic/{link}/{rest}"),
            Key::Finding(rest) => format!("finding/{link}/{rest}"),
            Key::Errors(rest) => format!("errors/{link}/{rest}"),
            Key::Copied(rest) => format!("copied/{link}/{rest}"),
            Key::Schemas => format!("schemas/{link}"),
            Key::Status => format!("status/{link}"),
            Key::Switch => format!("switch/{link}"),
        };
        (key.into(), None)
    }
}

impl State {
    /// Applies a record, and returns whether it can change what brokers have to run.
    ///
    /// # Errors
    /// The record is not one of these; the state is unchanged.
    pub(crate) fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<bool, String> {
        fn read<T: DeserializeOwned>(value: Option<&[u8]>) -> Result<Option<T>, String> {
            value.map(serde_json::from_slice).transpose().map_err(|error| error.to_string())
        }
        fn set<T>(map: &mut BTreeMap<String, T>, key: &str, value: Option<T>) {
            match value {
                Some(value) => map.insert(key.to_owned(), value),
                None => map.remove(key),
            };
        }
        let mut parts = str::from_utf8(key).map_err(|error| error.to_string())?.splitn(3, '/');
        let [kind, name, rest] = [(); 3].map(|()| parts.next().unwrap_or_default());
        if kind == "key" {
            self.public_key = read(value)?;
            return Ok(true);
        }
        let state = self.links.entry(name.to_owned()).or_default();
        match kind {
            "link" => state.link = read(value)?,
            "topic" => set(&mut state.topics, rest, read(value)?),
            "finding" => set(&mut state.findings, rest, read(value)?),
            "errors" => set(&mut state.errors, rest, read(value)?),
            "copied" if value.is_some() => _ = state.copied.insert(rest.to_owned()),
            "copied" => _ = state.copied.remove(rest),
            "schemas" => state.schemas = read(value)?,
            "status" => state.status = read(value)?,
            "switch" => state.switch = read(value)?,
            _ => return Err(format!("unknown kind {kind:?}")),
        }
        Ok(matches!(kind, "link" | "topic" | "finding" | "switch"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These are stored bytes: later versions must read them.
    const STORED: [(&str, &str); 7] = [
        (
            "link/dr",
            r#"{"servers":"a:9092","cluster_id":"c","sealed":null,"options":{"topics":{"include":[],"exclude":["x.*"]},"groups":{"include":[],"exclude":[]},"acls":true,"quotas":true,"schemas":true,"throttle":null,"replication_factor":null},"goal":"mirror","continued":{}}"#,
        ),
        (
            "topic/dr/t",
            r#"{"source_id":"","local_id":"L","partitions":2,"tombstone_retention_ms":null,"since_ms":5,"ends":null,"aborted":[]}"#,
        ),
        ("finding/dr/t/1", r#"{"local_id":"L","text":"differs","is_stopped":true}"#),
        ("finding/dr/t/0", r#"{"local_id":"earlier","text":"differs","is_stopped":true}"#),
        ("copied/dr/[\"a/b\"]", "true"),
        ("schemas/dr", r#"{"source_id":"","next_offset":3}"#),
        ("switch/dr", r#"{"is_planned":true,"began_ms":1,"finished_ms":null}"#),
    ];

    #[test]
    fn stored_records_are_read_and_tombstones_remove_them_all() {
        let mut state = State::default();
        for (key, value) in STORED {
            state.apply(key.as_bytes(), Some(value.as_bytes())).unwrap();
        }
        assert!(state.apply(b"link/dr", Some(b"{}")).is_err() && state.apply(b"x", None).is_err());
        let link = state.links["dr"].clone();
        assert_eq!(Key::Link.put("dr", &link.link).1.unwrap(), STORED[0].1);
        assert_eq!([0, 1].map(|index| link.finding("t", index).is_some()), [false, true]);
        assert_eq!((link.synced_ms("t"), link.copied.len()), (5, 1));
        for (key, value) in link.tombstones("dr") {
            state.apply(&key, value.as_deref()).unwrap();
        }
        assert_eq!(format!("{:?}", state.links["dr"]), format!("{:?}", LinkState::default()));
    }
}
