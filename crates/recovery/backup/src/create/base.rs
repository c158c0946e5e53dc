//! The earlier copies of topics that a backup builds on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use object_storage::Store;
use sorting::SharedSort as _;

use super::tables::EarlierTable;
use crate::Error;
use crate::history::{History, Witnesses};
use crate::manifest::{Chunk, FailedTopic, Losses, Manifest, Partition, Secrets, Summary, Topic};
use crate::repository::{self, BACKUPS, Listed, PROGRESS};
use crate::secrets::Key;

pub(super) struct Base {
    pub(super) history: History,
    /// The keys of the unfinished backups that the new one replaces.
    pub(super) unfinished: Vec<String>,
    /// By topic ID: the newest copy, which may be unfinished. Empty for a full backup.
    reusable: BTreeMap<String, Arc<TopicCopy>>,
    /// By topic ID: the newest copy in a complete backup.
    complete: BTreeMap<String, Arc<TopicCopy>>,
    /// By location: the newest copy of each Iceberg table.
    pub(super) tables: BTreeMap<String, EarlierTable>,
    /// Of the newest backup that had a passphrase.
    pub(super) secrets: Option<Secrets>,
    losses: Losses,
    pub(super) pack_sizes: BTreeMap<u64, u64>,
    /// The newest of the backups that were read whose packs are not all there.
    pub(super) damaged: Option<String>,
    /// The time of the newest backup that covers the selection.
    pub(super) previous_ms: Option<i64>,
    /// The size of the chunks that were taken from cuts.
    pub(super) adopted_bytes: u64,
    /// By topic ID and partition: where those should begin. The first may repeat earlier batches.
    pub(super) seams: BTreeMap<(String, usize), i64>,
}

struct TopicCopy {
    topic: Topic,
    backup: String,
    time_ms: i64,
    /// Set if a passphrase encrypts it, and all that shares its packs.
    secrets: Option<Secrets>,
}

impl TopicCopy {
    /// Whether a backup with this key may share it. An encrypted one depends on nothing that is clear.
    fn fits(&self, key: Option<&Key>) -> bool {
        match key {
            Some(key) => self.secrets.as_ref().is_some_and(|secrets| key.is_of(secrets)),
            None => !self.topic.is_encrypted,
        }
    }
}

impl Base {
    /// Reads the manifests of the cluster's history that no newer backup covers.
    pub(super) async fn find(
        store: &Store,
        witnesses: &Witnesses,
        selection: &str,
        full: bool,
    ) -> Result<Self, Error> {
        let mut listed = repository::list_in(store, PROGRESS, &[]).await?;
        listed.extend(repository::list_in(store, BACKUPS, &[]).await?);
        listed.shared_sort_by(|a, b| a.id.cmp(&b.id));
        let history = witnesses.history(store, &listed).await?;
        listed.retain(|entry| entry.is_of(&history));
        let mut base = Base {
            history,
            unfinished: Vec::new(),
            reusable: BTreeMap::new(),
            complete: BTreeMap::new(),
            tables: BTreeMap::new(),
            secrets: None,
            losses: Losses::new(),
            pack_sizes: repository::pack_sizes(store).await?,
            damaged: None,
            previous_ms: None,
            adopted_bytes: 0,
            seams: BTreeMap::new(),
        };
        let (mut covered, mut relied_on) = (BTreeSet::<&str>::new(), BTreeSet::new());
        for entry @ Listed { id, summary, object, .. } in listed.iter().rev() {
            let (Ok(summary), is_complete) = (summary, object.key.starts_with(BACKUPS)) else {
                continue;
            };
            if !is_complete && (selection.is_empty() || selection == summary.selection) {
                base.unfinished.push(object.key.clone());
            }
            if (covered.contains("") || covered.contains(&*summary.selection))
                && !relied_on.contains(id)
            {
                continue;
            }
            let Some(manifest) = entry.load_if_intact(store).await? else { continue };
            if is_complete {
                covered.insert(&summary.selection);
                if base.damaged.is_none() && !manifest.contents.chunks().all(|it| base.has(it)) {
                    base.damaged = Some(id.clone());
                }
                relied_on
                    .extend(manifest.contents.failed.iter().filter_map(|it| it.kept_in.clone()));
                base.previous_ms = base
                    .previous_ms
                    .or_else(|| summary.covers(selection).then_some(summary.time_ms));
            }
            base.add(manifest, is_complete);
        }
        base.losses.retain(|id, _| listed.iter().any(|entry| entry.id == *id));
        if full {
            base.reusable.clear();
        }
        Ok(base)
    }

    pub(super) fn has(&self, chunk: &Chunk) -> bool {
        self.pack_sizes.get(&chunk.pack) >= Some(&chunk.end_position())
    }

    /// Manifests are added newest first.
    fn add(&mut self, Manifest { summary, contents }: Manifest, is_complete: bool) {
        let secrets = contents.secrets_of_all_chunks().cloned();
        for topic in contents.topics.into_iter().chain(contents.commits) {
            let (id, time_ms) = (topic.id.clone(), topic.stale_ms.unwrap_or(summary.time_ms));
            let secrets = secrets.clone();
            let copy = Arc::new(TopicCopy { topic, backup: summary.id.clone(), time_ms, secrets });
            if is_complete {
                self.complete.entry(id.clone()).or_insert_with(|| Arc::clone(&copy));
            }
            self.reusable.entry(id).or_insert(copy);
        }
        for table in contents.warehouse.into_iter().flat_map(|it| it.tables) {
            let secrets = contents.secrets.clone();
            self.tables.entry(table.location.clone()).or_insert(EarlierTable { table, secrets });
        }
        for (backup, topics) in contents.losses {
            self.losses.entry(backup).or_default().extend(topics);
        }
        self.secrets = self.secrets.take().or(contents.secrets);
    }

    pub(super) fn has_no_copy_after(&self, topic: &Topic, backup: &str) -> bool {
        self.reusable.get(&topic.id).is_none_or(|it| it.backup == backup)
    }

    /// Replaces the reusable copy of a topic with that of a later cut.
    pub(super) fn advance(&mut self, topic: Topic, cut: &Summary, secrets: Option<&Secrets>) {
        let copy = self.copy_in_cut(topic, cut, secrets);
        self.reusable.insert(copy.topic.id.clone(), Arc::new(copy));
    }

    /// Replaces the copy that [`Base::carry`] returns, unless that is newer.
    pub(super) fn advance_carried(
        &mut self,
        topic: Topic,
        cut: &Summary,
        secrets: Option<&Secrets>,
    ) {
        let copy = self.copy_in_cut(topic, cut, secrets);
        if self.complete.get(&copy.topic.id).is_none_or(|it| it.time_ms < copy.time_ms) {
            self.complete.insert(copy.topic.id.clone(), Arc::new(copy));
        }
    }

    fn copy_in_cut(&self, mut topic: Topic, cut: &Summary, secrets: Option<&Secrets>) -> TopicCopy {
        let before = self.complete.get(&topic.id).map(|it| &it.topic.partitions);
        for (index, partition) in topic.partitions.iter_mut().enumerate() {
            // Cuts do not trim chunks, like the releases that stored no `full_ms`.
            if before.and_then(|it| it.get(index)).is_none_or(|it| it.start != partition.start) {
                partition.full_ms = 0;
            }
        }
        let secrets = secrets.cloned();
        let time_ms = topic.stale_ms.unwrap_or(cut.time_ms);
        TopicCopy { topic, backup: cut.id.clone(), time_ms, secrets }
    }

    /// Returns the copy that a topic can continue, without the partitions whose packs are missing.
    pub(super) fn take_reusable(&mut self, topic: &Topic, key: Option<&Key>) -> Option<Topic> {
        let copy = self.reusable.remove(&topic.id).filter(|it| it.fits(key))?;
        let exists = |it: &Chunk| self.has(it);
        let mut earlier = copy.topic.clone();
        for partition in earlier.partitions.iter_mut().filter(|it| !it.chunks.iter().all(exists)) {
            *partition = Partition::default();
        }
        Some(earlier)
    }

    /// Whether the newest copy of some topic is not encrypted with a passphrase.
    pub(super) fn has_clear_copies(&self) -> bool {
        self.complete.values().any(|it| !it.topic.is_encrypted)
    }

    /// The time up to which the previous backup of this selection has the topic, or 0.
    pub(super) fn copied_ms(&self, topic: &Topic) -> i64 {
        self.complete.get(&topic.id).map(|copy| copy.time_ms).min(self.previous_ms).unwrap_or(0)
    }

    /// Returns the known losses, and those of the topics that now end before their last copies.
    pub(super) fn losses(&self, topics: &[Topic]) -> Losses {
        let mut losses = self.losses.clone();
        for topic in topics {
            let Some(copy) = self.complete.get(&topic.id) else { continue };
            let mut partitions = copy.topic.partitions.iter().zip(&topic.partitions);
            if partitions.any(|(then, now)| now.end < then.end && !then.chunks.is_empty()) {
                losses.entry(copy.backup.clone()).or_default().insert(topic.name.clone());
            }
        }
        losses
    }

    /// Returns the last copy of a failed topic for the new backup, and notes where it is.
    pub(super) fn carry(
        &self,
        failed: &mut FailedTopic,
        id: Option<&str>,
        key: Option<&Key>,
    ) -> Option<Topic> {
        let copy = match id {
            Some(id) => self.complete.get(id)?,
            None => (self.complete.values().filter(|it| it.topic.name == failed.name))
                .max_by_key(|it| it.time_ms)?,
        };
        failed.copied_ms = Some(copy.time_ms);
        if copy.fits(key) {
            return Some(Topic { stale_ms: Some(copy.time_ms), ..copy.topic.clone() });
        }
        failed.kept_in = Some(copy.backup.clone());
        None
    }
}
