//! The records of the state topic. A key is `KIND/LINK[/REST]`, and a value is JSON.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use wire::Uuid;

use crate::link::{Link, Part};
use crate::old_records::OldRecords;
use crate::rewind::{CutParts, ExactCut, Gap, Jobs, Rewind};
use crate::services::Services;

/// Of the coordinator.
pub(crate) const VERSION: u32 = WITH_WHOLE_TRANSACTIONS;
/// The first version whose failover takes transactions back to the cut.
pub(crate) const WITH_WHOLE_TRANSACTIONS: u32 = 3;

/// A topic ID as text, or "" where a cluster has none.
pub(crate) fn id_text(id: Uuid) -> String {
    if id == Uuid::ZERO { String::new() } else { id.to_string() }
}

/// A mirror topic. The coordinator writes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The retention settings that the link has applied last. Any other value was set in this cluster.
    #[serde(default)]
    pub(crate) retention: BTreeMap<String, String>,
    /// Then the log start offset does not follow the source's either.
    #[serde(default)]
    pub(crate) has_own_retention: bool,
    /// The encoded origin of the source's topic, if it has one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) source_origin: String,
    /// What the source has below the mirror's log start.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) missing: OldRecords,
    /// The topic's own promotion or failover, before that of the link.
    #[serde(default)]
    pub(crate) switch: Option<Switch>,
}

impl Topic {
    pub(crate) fn has_left(&self) -> bool {
        self.switch.is_some()
    }

    pub(crate) fn is_opening(&self) -> bool {
        self.switch.as_ref().is_some_and(|switch| switch.finished_ms.is_none())
    }
}

/// A group whose offsets are copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The source's offsets that were copied last, by topic and partition. A lower one is a reset.
    pub(crate) offsets: BTreeMap<String, BTreeMap<i32, i64>>,
    /// Whether the group was promoted or failed over before the link.
    pub(crate) has_left: bool,
}

/// What a copier has found about a partition. It holds until the mirror topic is deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub(crate) local_id: String,
    pub(crate) text: String,
    pub(crate) is_stopped: bool,
    #[serde(default)]
    pub(crate) time_ms: i64,
    /// Whether a new copy repairs the topic, and loses nothing that the source has not deleted.
    #[serde(default)]
    pub(crate) needs_new_copy: bool,
}

/// The copy of a topic that the SQL statement at `offset` deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Dropped {
    pub(crate) offset: i64,
    pub(crate) added_ms: i64,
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

/// The times as of which the mirror has all of the source's metadata. `None` until that has been so once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Copied {
    /// When a coordinator first tried.
    pub(crate) began_ms: i64,
    /// With their partitions and settings.
    pub(crate) topics_ms: Option<i64>,
    /// Of all groups, unlike [`Status::offsets_ms`].
    pub(crate) offsets_ms: Option<i64>,
    /// ACLs, quotas, users, tenants and group settings.
    pub(crate) access_ms: Option<i64>,
}

/// What the coordinator has seen last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Status {
    #[serde(default)]
    pub(crate) version: u32,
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
    /// When the group offsets that are committed here were read.
    #[serde(default)]
    pub(crate) offsets_ms: Option<i64>,
    /// Older coordinators do not write it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) copied: Option<Copied>,
    /// Why the last exact cut failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cut_error: Option<String>,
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

impl Switch {
    pub(crate) fn begun(is_planned: bool, began_ms: i64) -> Self {
        Switch { is_planned, began_ms, finished_ms: None }
    }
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
    /// The ACLs, quotas, users and settings that the link has made, and so may change and remove.
    pub(crate) copied: BTreeSet<String>,
    /// Those that this cluster had already, with the source's values. A failback treats them as copies.
    pub(crate) shared: BTreeSet<String>,
    pub(crate) groups: BTreeMap<String, Group>,
    pub(crate) services: Services,
    /// For topics with the positions of source connectors: the ends up to which the mirror has the records
    /// that they stand for.
    pub(crate) cut: BTreeMap<String, Vec<i64>>,
    pub(crate) jobs: Option<Jobs>,
    /// The last one that the mirror has reached.
    pub(crate) exact_cut: Option<ExactCut>,
    pub(crate) cut_parts: CutParts,
    /// By `TOPIC/PARTITION`.
    pub(crate) gaps: BTreeMap<String, Gap>,
    pub(crate) rewind: Option<Rewind>,
    /// By the topic's ID in the source.
    pub(crate) dropped: BTreeMap<String, Dropped>,
    /// The topics to keep read-only in the source, and whether each is so.
    pub(crate) fences: BTreeMap<String, bool>,
    pub(crate) schemas: Option<Schemas>,
    pub(crate) status: Option<Status>,
    pub(crate) switch: Option<Switch>,
}

impl LinkState {
    /// Whether the end of the link reserves IDs in the cluster's registry.
    pub(crate) fn reserves_schema_ids(&self) -> bool {
        let was_shared = |link: &Link| link.used_schema_ids.contains_key(system_topics::SCHEMAS);
        self.schemas.is_some() || self.link.as_ref().is_some_and(was_shared)
    }

    /// The topics and groups that are to leave the link, and have not begun to.
    pub(crate) fn waiting_part(&self) -> Option<Part> {
        let mut part = self.link.as_ref()?.part.clone()?;
        part.topics.retain(|name, id| {
            self.topics.get(name).is_some_and(|it| it.local_id == *id && !it.has_left())
        });
        part.groups.retain(|id| !self.group_has_left(id));
        (!part.topics.is_empty() || !part.groups.is_empty()).then_some(part)
    }

    pub(crate) fn group_has_left(&self, id: &str) -> bool {
        self.groups.get(id).is_some_and(|group| group.has_left)
    }

    /// Whether the topic is a mirror, and has not left the link.
    pub(crate) fn follows(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(|topic| !topic.has_left())
    }

    pub(crate) fn has_stopped(&self, topic: &str) -> bool {
        let Some(known) = self.topics.get(topic) else { return false };
        let prefix = format!("{topic}/");
        let findings = self.findings.range(prefix.clone()..);
        let mut findings = findings.take_while(|(key, _)| key.starts_with(&prefix));
        findings.any(|(_, it)| it.is_stopped && it.local_id == known.local_id)
    }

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
        keys.extend(self.shared.iter().map(|item| Key::Shared(item)));
        keys.extend(self.groups.keys().map(|id| Key::Group(id)));
        keys.extend(self.fences.keys().map(|topic| Key::Fence(topic)));
        keys.extend(self.gaps.keys().map(|at| Key::Gap(at)));
        keys.extend(self.dropped.keys().map(|id| Key::Dropped(id)));
        keys.extend([Key::ExactCut, Key::Jobs, Key::Rewind]);
        keys.extend(self.cut_parts.keys());
        keys.extend([Key::Services, Key::Cut, Key::Schemas, Key::Status, Key::Link, Key::Switch]);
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
    Shared(&'a str),
    Group(&'a str),
    Fence(&'a str),
    Services,
    Cut,
    Jobs,
    ExactCut,
    CutPart(&'a str),
    Gap(&'a str),
    Rewind,
    Dropped(&'a str),
    Schemas,
    Status,
    Switch,
}

/// A key, and a value or none.
pub(crate) type Change = (Bytes, Option<Bytes>);

impl Key<'_> {
    pub(crate) fn put(self, link: &str, value: &impl Serialize) -> Change {
        // These types have no map with other keys than strings and numbers, so this cannot fail.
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
            Key::Shared(rest) => format!("shared/{link}/{rest}"),
            Key::Group(rest) => format!("group/{link}/{rest}"),
            Key::Fence(rest) => format!("fence/{link}/{rest}"),
            Key::Services => format!("services/{link}"),
            Key::Cut => format!("cut/{link}"),
            Key::Jobs => format!("jobs/{link}"),
            Key::ExactCut => format!("exact-cut/{link}"),
            Key::CutPart(rest) => format!("cut-part/{link}/{rest}"),
            Key::Gap(rest) => format!("gap/{link}/{rest}"),
            Key::Rewind => format!("rewind/{link}"),
            Key::Dropped(rest) => format!("dropped/{link}/{rest}"),
            Key::Schemas => format!("schemas/{link}"),
            Key::Status => format!("status/{link}"),
            Key::Switch => format!("switch/{link}"),
        };
        (key.into(), None)
    }
}

/// Returns the kind, the link and the rest.
pub(crate) fn split_key(key: &str) -> [&str; 3] {
    let mut parts = key.splitn(3, '/');
    [(); 3].map(|()| parts.next().unwrap_or_default())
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
        let [kind, name, rest] = split_key(str::from_utf8(key).map_err(|it| it.to_string())?);
        if kind == "key" {
            self.public_key = read(value)?;
            return Ok(true);
        }
        let state = self.links.entry(name.to_owned()).or_default();
        match kind {
            "link" => {
                state.link = read(value)?;
                // An older release deletes a link without these.
                if state.link.is_none() {
                    (state.jobs, state.exact_cut, state.rewind) = (None, None, None);
                }
            }
            "topic" => set(&mut state.topics, rest, read(value)?),
            "finding" => set(&mut state.findings, rest, read(value)?),
            "errors" => set(&mut state.errors, rest, read(value)?),
            "copied" if value.is_some() => _ = state.copied.insert(rest.to_owned()),
            "copied" => _ = state.copied.remove(rest),
            "shared" if value.is_some() => _ = state.shared.insert(rest.to_owned()),
            "shared" => _ = state.shared.remove(rest),
            "group" => set(&mut state.groups, rest, read(value)?),
            "fence" => set(&mut state.fences, rest, read(value)?),
            "services" => state.services = read(value)?.unwrap_or_default(),
            "cut" => state.cut = read(value)?.unwrap_or_default(),
            "jobs" => state.jobs = read(value)?,
            "exact-cut" => {
                state
                    .cut_parts
                    .apply_cut(value, &mut state.exact_cut)
                    .map_err(|it| it.to_string())?;
            }
            "cut-part" => state.cut_parts.apply_part(rest, value),
            "gap" => set(&mut state.gaps, rest, read(value)?),
            "rewind" => state.rewind = read(value)?,
            "dropped" => set(&mut state.dropped, rest, read(value)?),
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
    const STORED: [(&str, &str); 18] = [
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
        // Since format 9.
        ("shared/dr/x", "true"),
        ("group/dr/a/b", r#"{"offsets":{"t":{"0":4}},"has_left":true}"#),
        ("fence/dr/t", "false"),
        ("services/dr", r#"{"topics":{"t":"positions"},"instances":[],"skipped":[],"pushed":[]}"#),
        ("cut/dr", r#"{"t":[1,2]}"#),
        // Since format 17.
        ("jobs/dr", r#"{"queries":{"units":[{"group":"g"}]},"outputs":["t"]}"#),
        (
            "exact-cut/dr",
            r#"{"time_ms":1,"topics":{"t":{"source_id":"S","added_ms":0,"ends":[2],"stable":[1]}},"groups":{"g":{"t":{"0":[1,""]}}}}"#,
        ),
        ("gap/dr/t/0", r#"{"added_ms":0,"offset":2}"#),
        ("rewind/dr", r#"{"topics":{"t":{"ends":[2],"copied":[3]}},"groups":{"g":"at_cut"}}"#),
        ("dropped/dr/S", r#"{"offset":4,"added_ms":0}"#),
        // Since format 25.
        ("cut-part/dr/5/0", "{"),
    ];

    #[test]
    fn stored_records_are_read_and_tombstones_remove_them_all() {
        let mut state = State::default();
        for (key, value) in STORED {
            state.apply(key.as_bytes(), Some(value.as_bytes())).unwrap();
        }
        assert!(state.apply(b"link/dr", Some(b"{}")).is_err() && state.apply(b"x", None).is_err());
        let link = state.links["dr"].clone();
        // An old link copies what it did, and an old broker finds its fields.
        let options = &link.link.as_ref().unwrap().options;
        assert!(!options.users && !options.services && options.acl_principals.include == [".*"]);
        let written = String::from_utf8(Key::Link.put("dr", &link.link).1.unwrap().into()).unwrap();
        assert!(STORED[0].1.split('}').all(|fields| written.contains(fields)), "{written}");
        assert!(link.group_has_left("a/b") && link.follows("t"));
        assert_eq!([0, 1].map(|index| link.finding("t", index).is_some()), [false, true]);
        assert_eq!((link.synced_ms("t"), link.copied.len()), (5, 1));
        for (key, value) in link.tombstones("dr") {
            state.apply(&key, value.as_deref()).unwrap();
        }
        assert_eq!(format!("{:?}", state.links["dr"]), format!("{:?}", LinkState::default()));
    }
}
