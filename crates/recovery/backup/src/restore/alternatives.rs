//! Finds the older backups with records that the newest one lacks, as it does after an accident.

use std::collections::{BTreeMap, BTreeSet};

use object_storage::Store;
use sorting::CollectMap as _;
use system_topics::jobs::must_be_contiguous;

use super::RestoreOptions;
use super::gap::SMALLEST_GAP;
use super::warnings::listed;
use crate::history::History;
use crate::manifest::{Chunk, Manifest, Topic};
use crate::repository::Listed;
use crate::{Error, topics};

/// No further manifest of the same cluster is compared after this many bytes of them.
const COMPARED_BYTES_MAX: u64 = 64 << 20;

/// Why a later backup lacks records of a topic.
#[derive(Clone, Copy)]
enum Loss {
    Deleted,
    Recreated,
    Removed,
}

pub(super) struct Comparison<'a> {
    pub(super) store: &'a Store,
    pub(super) all: &'a [Listed],
    pub(super) chosen: &'a Manifest,
    pub(super) options: &'a RestoreOptions,
}

impl Comparison<'_> {
    /// Names the newest backup that has the lost records of each topic.
    pub(super) async fn run(&self) -> Result<Vec<String>, Error> {
        let (history, chosen) = (History::from(&self.chosen.summary), &self.chosen.summary.id);
        let (mut found, mut named, mut bytes) = (Vec::new(), BTreeSet::new(), 0);
        for entry in self.all.iter().rev() {
            if entry.id >= *chosen || !entry.is_of(&history) {
                continue;
            }
            if bytes > COMPARED_BYTES_MAX {
                let text =
                    format!("backup {} and older ones were not checked for lost records", entry.id);
                found.push(text);
                break;
            }
            bytes += entry.object.size;
            let Some(older) = entry.load_if_intact(self.store).await? else { continue };
            let mut lost = BTreeSet::new();
            for (name, loss) in self.losses(&older) {
                let why = match loss {
                    Loss::Deleted => "deleted",
                    Loss::Recreated => "re-created",
                    Loss::Removed => "records removed",
                };
                lost.extend(named.insert(name.to_owned()).then(|| format!("{name} ({why})")));
            }
            if !lost.is_empty() {
                found.push(format!(
                    "the older backup {} has records that this one lacks; --backup chooses it: {}",
                    entry.id,
                    listed(&lost)
                ));
            }
        }
        Ok(found)
    }

    /// The wanted topics of `older` that have lost records other than by routine.
    fn losses<'m>(&self, older: &'m Manifest) -> Vec<(&'m str, Loss)> {
        let Manifest { summary, contents } = self.chosen;
        let newer: BTreeMap<&str, &Topic> =
            contents.topics.iter().map(|it| (&*it.name, it)).collect_map();
        let (trimmed, mut losses) = (topics::trimmed(&older.contents), Vec::new());
        for old in &older.contents.topics {
            let name = old.name.as_str();
            let is_unexpired = |chunk: &Chunk| {
                old.retention_ms < 0
                    || chunk.max_timestamp.saturating_add(old.retention_ms) > summary.time_ms
            };
            // Queues and the state of queries come and go with their jobs.
            let is_routine = self.options.topics.is_empty() && must_be_contiguous(name);
            if is_routine
                || self.options.names_of(old).is_empty()
                || !old.chunks().any(is_unexpired)
            {
                continue;
            }
            let loss = match newer.get(name) {
                None if old.holds_secrets() || !summary.covers(&older.summary.selection) => None,
                None => Some(Loss::Deleted),
                Some(new) if new.id != old.id => {
                    (!was_restored(old, new)).then_some(Loss::Recreated)
                }
                Some(_) if trimmed.contains(name) => None,
                Some(new) => has_shrunk(old, new, &is_unexpired).then_some(Loss::Removed),
            };
            losses.extend(loss.map(|loss| (name, loss)));
        }
        losses
    }
}

/// A restored topic has a new ID too, but either a gap or the old records.
fn was_restored(old: &Topic, new: &Topic) -> bool {
    let end = |topic: &Topic| topic.partitions.iter().map(|it| i128::from(it.end)).sum::<i128>();
    let newest = old.chunks().map(|it| it.max_timestamp).max();
    end(new) - end(old) >= i128::from(SMALLEST_GAP)
        || (end(new) >= end(old) && new.chunks().any(|it| Some(it.max_timestamp) <= newest))
}

/// Whether records are gone that the old settings would have kept.
fn has_shrunk(old: &Topic, new: &Topic, is_unexpired: &dyn Fn(&Chunk) -> bool) -> bool {
    let limit = old.configs.get("retention.bytes").and_then(|it| it.trim().parse::<u64>().ok());
    for (before, after) in old.partitions.iter().zip(&new.partitions) {
        let is_full = limit.is_some_and(|limit| after.bytes() >= limit);
        let is_lost =
            |it: &Chunk| before.start < it.end && it.end <= after.start && is_unexpired(it);
        if after.end < before.end || (!is_full && before.chunks.iter().any(is_lost)) {
            return true;
        }
    }
    new.is_compacted && !old.is_compacted
}
