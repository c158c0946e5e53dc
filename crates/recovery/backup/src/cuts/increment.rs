//! The stored format of a cut: what has changed since the one before, in a manifest's two lines.

use std::collections::BTreeMap;
use std::mem::take;

use bytes::Bytes;
use env::Env;
use serde::{Deserialize, Serialize};
use sorting::CollectMap as _;
use system_topics::CONSUMER_OFFSETS;

use crate::manifest::{self, Contents, DecodeError, Group, Manifest, Partition, Summary, Topic};
use crate::secrets::Key;
use crate::warehouse::Warehouse;
use crate::{Error, sealed};

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Increment {
    #[serde(skip)]
    pub(crate) summary: Summary,
    pub(crate) topics: Vec<TopicChange>,
    pub(crate) removed_topics: Vec<String>,
    /// The topics that were deleted, re-created or truncated. The cut before has their last state.
    pub(crate) lost: Vec<String>,
    pub(crate) groups: Vec<Group>,
    pub(crate) removed_groups: Vec<String>,
    /// Everything besides logs and groups, if any of it has changed.
    pub(crate) rest: Option<Contents>,
    /// `groups` and `removed_groups` of a [sealed](crate::sealed) cut, in which they are empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sealed: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TopicChange {
    /// Without partitions.
    pub(crate) topic: Topic,
    /// By index. One with a `full_ms` replaces the earlier copy, and any other continues it.
    pub(crate) partitions: Vec<(usize, Partition)>,
}

/// A manifest in the form to which increments apply.
pub(crate) struct State {
    pub(crate) summary: Summary,
    /// By name, with the offset commits.
    pub(crate) topics: BTreeMap<String, Topic>,
    pub(crate) groups: BTreeMap<String, Group>,
    /// Always the base's, in which a prune may move its chunks.
    pub(crate) warehouse: Option<Warehouse>,
    pub(crate) rest: Contents,
}

impl Increment {
    /// Seals it if its base is sealed.
    pub(crate) fn encode(&mut self, env: &Env, key: Option<&Key>) -> Result<Bytes, Error> {
        let Some(key) = key.filter(|_| self.summary.is_sealed()) else { return Ok(self.lines()) };
        let changes = (take(&mut self.groups), take(&mut self.removed_groups));
        self.sealed = Some(sealed::encrypt(env, key, &changes)?);
        let private = self.rest.as_mut().map(|rest| rest.seal(env, key)).transpose()?;
        let bytes = self.lines();
        self.sealed = None;
        (self.groups, self.removed_groups) = changes;
        if let Some((rest, private)) = self.rest.as_mut().zip(private) {
            rest.put_back(private);
        }
        Ok(bytes)
    }

    fn lines(&self) -> Bytes {
        manifest::lines([serde_json::to_vec(&self.summary), serde_json::to_vec(self)])
    }

    pub(super) fn unseal(&mut self, key: Option<&Key>) -> Result<(), DecodeError> {
        if let Some((text, key)) = self.sealed.take().zip(key) {
            (self.groups, self.removed_groups) = sealed::decrypt(key, &text)?;
        }
        self.rest.as_mut().map_or(Ok(()), |rest| rest.unseal(key))
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let summary = Summary::decode(bytes)?;
        Ok(Increment { summary, ..manifest::parse::<Self>(manifest::line(bytes, 1)?)? })
    }
}

impl From<Manifest> for State {
    fn from(manifest: Manifest) -> Self {
        let mut rest = manifest.contents;
        let logs = take(&mut rest.topics).into_iter().chain(rest.commits.take());
        let topics = logs.map(|it| (it.name.clone(), it)).collect_map();
        let groups = take(&mut rest.groups).into_iter().map(|it| (it.id.clone(), it)).collect_map();
        State { summary: manifest.summary, topics, groups, warehouse: rest.warehouse.take(), rest }
    }
}

impl State {
    pub(crate) fn apply(&mut self, increment: Increment) {
        self.summary = increment.summary;
        for name in &increment.removed_topics {
            self.topics.remove(name);
        }
        for TopicChange { mut topic, partitions } in increment.topics {
            let earlier = self.topics.remove(&topic.name).filter(|it| it.id == topic.id);
            topic.partitions = earlier.map(|it| it.partitions).unwrap_or_default();
            for (index, next) in partitions {
                match topic.partitions.get_mut(index) {
                    Some(partition) => advance(partition, next),
                    None => topic.partitions.push(next),
                }
            }
            self.topics.insert(topic.name.clone(), topic);
        }
        for id in &increment.removed_groups {
            self.groups.remove(id);
        }
        self.groups.extend(increment.groups.into_iter().map(|it| (it.id.clone(), it)));
        if let Some(rest) = increment.rest {
            self.rest = rest;
        }
    }

    pub(super) fn into_manifest(self) -> Result<Manifest, DecodeError> {
        let State { summary, mut topics, groups, warehouse, rest } = self;
        for topic in topics.values_mut().filter(|it| it.stale_ms.is_none()) {
            topic.partitions.iter_mut().for_each(|it| it.time_ms = summary.time_ms);
        }
        let commits = topics.remove(CONSUMER_OFFSETS);
        let (topics, groups) = (topics.into_values().collect(), groups.into_values().collect());
        let contents = Contents { topics, groups, commits, warehouse, ..rest };
        let mut manifest = Manifest { summary, contents };
        manifest.summarize();
        manifest.checked()
    }
}

fn advance(partition: &mut Partition, mut next: Partition) {
    if next.full_ms == 0 {
        let mut chunks = take(&mut partition.chunks);
        chunks.append(&mut next.chunks);
        let deleted = chunks.partition_point(|it| it.end <= next.start);
        chunks.drain(..deleted);
        (next.chunks, next.full_ms) = (chunks, partition.full_ms);
    }
    *partition = next;
}
