//! DeleteTopics.

use std::collections::{BTreeMap, BTreeSet};

use wire::stored::metadata::{MetadataRecord, RemoveTopicRecord};
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::{Controller, Decision, PartitionQuota, check_record_count};

/// A topic by name or by id. A request can contain both or neither, each with its own error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicReference {
    pub name: Option<Str>,
    /// Zero if the request has no id.
    pub id: Uuid,
}

/// What the sender of a request may do with a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicRights {
    Delete,
    /// It may know that the topic exists.
    Describe,
    None,
}

/// The result for one topic, and the name and id that the response may show.
#[derive(Clone, Debug, PartialEq)]
pub struct DeletedTopic {
    /// The name and id that the client may see.
    pub topic: TopicReference,
    pub result: Result<()>,
}

/// The topics to delete, and the errors for the others.
#[derive(Default)]
struct Sorted {
    /// The topics to delete, by id.
    topics: BTreeMap<Uuid, Str>,
    refused: Vec<DeletedTopic>,
}

impl Sorted {
    fn refuse(&mut self, name: Option<Str>, id: Uuid, error: Error) {
        let topic = TopicReference { name, id };
        self.refused.push(DeletedTopic { topic, result: Err(error) });
    }
}

impl Controller {
    /// Deletes topics (kafka-semantics 200).
    ///
    /// # Errors
    /// `PolicyViolation` for the whole request if it is too large.
    pub fn delete_topics(
        &self,
        references: &[TopicReference],
        rights: impl Fn(&str) -> TopicRights,
        quota: &PartitionQuota<'_>,
    ) -> Result<Decision<Vec<DeletedTopic>>> {
        let mut sorted = self.sort_references(references, rights);
        self.refuse_protected_or_above_quota(&mut sorted, quota);
        let records: Vec<MetadataRecord> = sorted
            .topics
            .keys()
            .map(|id| {
                MetadataRecord::RemoveTopic(RemoveTopicRecord {
                    topic_id: *id,
                    ..RemoveTopicRecord::default()
                })
            })
            .collect();
        check_record_count(&records)?;
        let mut results = sorted.refused;
        results.extend(sorted.topics.into_iter().map(|(id, name)| {
            let topic = TopicReference { name: Some(name), id };
            DeletedTopic { topic, result: Ok(()) }
        }));
        Ok(Decision::atomic(records, results))
    }

    fn refuse_protected_or_above_quota(&self, sorted: &mut Sorted, quota: &PartitionQuota<'_>) {
        for (id, name) in std::mem::take(&mut sorted.topics) {
            let count = self.image.topics.by_id(id).map_or(0, |topic| topic.partition_count());
            match self.guard_deletion(&name).and_then(|()| quota(count)) {
                Ok(()) => _ = sorted.topics.insert(id, name),
                Err(error) => sorted.refuse(Some(name), id, error),
            }
        }
    }

    fn sort_references(
        &self,
        references: &[TopicReference],
        rights: impl Fn(&str) -> TopicRights,
    ) -> Sorted {
        let mut sorted = Sorted::default();
        let invalid = |text: &'static str| Error::new(Reason::InvalidRequest, text);
        let denied = || Error::standard(Reason::TopicAuthorizationFailed);
        let mut names = Occurrences::default();
        let mut ids = Occurrences::default();
        for reference in references {
            match (&reference.name, reference.id.is_zero()) {
                (None, true) => {
                    let error = invalid("Neither topic name nor id were specified.");
                    sorted.refuse(None, Uuid::ZERO, error);
                }
                (Some(name), false) => {
                    let error = invalid("You may not specify both topic name and topic id.");
                    sorted.refuse(Some(name.clone()), reference.id, error);
                }
                (None, false) => ids.add(reference.id),
                (Some(name), true) => names.add(name.clone()),
            }
        }
        for name in &names.repeated {
            let error = invalid("Duplicate topic name.");
            sorted.refuse(Some(name.clone()), Uuid::ZERO, error);
        }
        for id in &ids.repeated {
            sorted.refuse(None, *id, invalid("Duplicate topic id."));
        }
        for id in ids.single() {
            match self.image.topics.by_id(id).map(|topic| (&topic.name, rights(&topic.name))) {
                Some((name, TopicRights::Delete)) => {
                    sorted.topics.insert(id, name.clone());
                }
                Some((name, TopicRights::Describe)) => {
                    sorted.refuse(Some(name.clone()), id, denied());
                }
                Some((_, TopicRights::None)) => sorted.refuse(None, id, denied()),
                None => sorted.refuse(None, id, Error::standard(Reason::UnknownTopicId)),
            }
        }
        for name in names.single() {
            let rights = rights(&name);
            if rights == TopicRights::None {
                sorted.refuse(Some(name), Uuid::ZERO, denied());
                continue;
            }
            let Some(id) = self.image.topics.id(&name) else {
                let error = Error::standard(Reason::UnknownTopicOrPartition);
                sorted.refuse(Some(name), Uuid::ZERO, error);
                continue;
            };
            if rights != TopicRights::Delete {
                sorted.refuse(Some(name), Uuid::ZERO, denied());
                continue;
            }
            if ids.repeated.contains(&id) || sorted.topics.insert(id, name.clone()).is_some() {
                sorted.topics.remove(&id);
                ids.repeated.insert(id);
                let text = "The provided topic name maps to an ID that was already supplied.";
                sorted.refuse(Some(name), id, invalid(text));
            }
        }
        sorted
    }
}

/// Separates the items that occur once from those that occur more often.
struct Occurrences<T> {
    all: BTreeSet<T>,
    repeated: BTreeSet<T>,
}

impl<T> Default for Occurrences<T> {
    fn default() -> Self {
        Self { all: BTreeSet::new(), repeated: BTreeSet::new() }
    }
}

impl<T: Ord + Clone> Occurrences<T> {
    fn add(&mut self, item: T) {
        if !self.all.insert(item.clone()) {
            self.repeated.insert(item);
        }
    }

    fn single(&self) -> Vec<T> {
        self.all.difference(&self.repeated).cloned().collect()
    }
}
