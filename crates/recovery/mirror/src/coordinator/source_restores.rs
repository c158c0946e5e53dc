//! Follows a source that has got [old records](crate::old_records) back.
//!
//! A log cannot grow at its start, so the topic has to be copied anew, and lacks its newest records
//! meanwhile. The link does that by itself only if the mirror lacks at least as much as it has. Otherwise
//! the topic's record has the missing offsets, which are a problem, and copying goes on.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use system_topics::origin::SMALLEST_GAP;
use wire::Str;

use super::Notes;
use super::view::{View, Views};
use crate::old_records::{self, OldRecords};
use crate::state::{Finding, Key, Topic, id_text};
use crate::supervisor::Context;
use crate::{Error, truncate};

const CONCURRENCY: usize = 32;

#[derive(Default)]
pub(super) struct SourceRestores {
    /// The topics whose offsets or record have changed, that lack records, or that could not be compared.
    pub(super) changed: BTreeSet<Str>,
    /// The last comparison of each topic from which records were removed.
    compared: BTreeMap<Str, Starts>,
}

/// All that the result of a comparison depends on.
#[derive(PartialEq, Eq)]
struct Starts {
    added_ms: i64,
    retention: BTreeMap<String, String>,
    has_own_retention: bool,
    source: Vec<i64>,
    mirror: Vec<i64>,
}

impl Starts {
    /// `None` while a partition is offline, which the sample of the log ends reports.
    fn read(views: &Views, name: &Str, topic: &Topic) -> Option<Self> {
        let of = |view: &View| {
            let offsets = view.offsets(name, topic.partitions).ok()?;
            Some(Vec::from_iter(offsets.iter().map(|it| it.log_start_offset)))
        };
        Some(Starts {
            added_ms: topic.added_ms,
            retention: topic.retention.clone(),
            has_own_retention: topic.has_own_retention,
            source: of(&views.source)?,
            mirror: of(&views.local)?,
        })
    }

    fn is_mirror_higher(&self) -> bool {
        self.mirror.iter().zip(&self.source).any(|(ours, theirs)| ours > theirs)
    }
}

impl SourceRestores {
    /// Compares the log starts of the changed topics. With `may_repair`, it also asks for new copies.
    pub(super) async fn check(
        &mut self,
        context: &Context,
        views: &Views,
        may_repair: bool,
    ) -> Notes {
        let mut due = Vec::new();
        for name in std::mem::take(&mut self.changed) {
            let Some(topic) = followed(context, views, &name) else {
                self.compared.remove(&name);
                continue;
            };
            match Starts::read(views, &name, &topic) {
                Some(starts) => due.push((name, topic, starts)),
                None => _ = self.changed.insert(name),
            }
        }
        let mut notes = Notes::default();
        while !due.is_empty() {
            let some = due.split_off(due.len().saturating_sub(CONCURRENCY));
            let steps = Vec::from_iter(some.iter().map(|(name, topic, starts)| {
                Box::pin(self.compare(context, views, name, topic, starts, may_repair))
            }));
            let results = join_all(steps).await;
            for ((name, _, starts), result) in some.into_iter().zip(results) {
                self.changed.extend((!matches!(result, Ok(true))).then(|| name.clone()));
                match result {
                    Err(error) => notes.problems.push(error.to_string()),
                    Ok(_) if starts.source.iter().chain(&starts.mirror).all(|it| *it == 0) => {
                        self.compared.remove(&name);
                    }
                    Ok(_) => _ = self.compared.insert(name, starts),
                }
            }
        }
        notes
    }

    /// Returns whether the mirror has all old records.
    async fn compare(
        &self,
        context: &Context,
        views: &Views,
        name: &Str,
        topic: &Topic,
        starts: &Starts,
        may_repair: bool,
    ) -> Result<bool, Error> {
        let earlier = self.compared.get(name).filter(|it| it.added_ms == topic.added_ms);
        let missing = if !starts.is_mirror_higher() {
            OldRecords::new()
        } else if earlier == Some(starts) {
            topic.missing.clone()
        } else {
            let earlier_starts = earlier.map_or(&[][..], |it| &it.source);
            let source = &views.source.cluster;
            Box::pin(old_records::find(&context.local, source, name, topic, earlier_starts)).await?
        };
        if missing != topic.missing {
            let changed = Topic { missing: missing.clone(), ..topic.clone() };
            context.store.write(vec![Key::Topic(name).put(&context.name, &changed)]).await?;
        }
        if may_repair && !missing.is_empty() {
            Box::pin(request_new_copy(context, views, name, topic, &missing)).await?;
        }
        Ok(missing.is_empty())
    }
}

/// The record of a topic that is being copied from the source's topic of that name.
fn followed(context: &Context, views: &Views, name: &Str) -> Option<Topic> {
    let id_in = |view: &View| view.snapshot().topics.get(name).map(|it| id_text(it.id));
    context.store.with(&context.name, |state| {
        let topic = state.topics.get(name.as_str())?;
        let is_followed = state.switch.is_none()
            && !topic.has_left()
            && !state.has_stopped(name)
            && id_in(&views.source).as_ref() == Some(&topic.source_id)
            && id_in(&views.local).as_ref() == Some(&topic.local_id);
        is_followed.then(|| topic.clone())
    })
}

/// Stops a partition with a finding that has the topic [repaired](super::topics::repair).
async fn request_new_copy(
    context: &Context,
    views: &Views,
    name: &Str,
    topic: &Topic,
    missing: &OldRecords,
) -> Result<(), Error> {
    let offsets = views.local.offsets(name, topic.partitions)?;
    let held: i64 = offsets.iter().map(|it| it.high_watermark - it.log_start_offset).sum();
    let has_caught_up =
        context.store.with(&context.name, |it| it.synced_ms(name) != topic.added_ms);
    let Some((index, range)) = missing.first_key_value() else { return Ok(()) };
    // A range with the gap of a restored backup may have few records.
    let lengths = missing.values().map(|it| it.end - it.start);
    let lacking: i64 = lengths.filter(|it| *it < SMALLEST_GAP).sum();
    if !has_caught_up || lacking < held {
        return Ok(());
    }
    // A tiered topic cannot be emptied.
    let ends = Vec::from_iter((0..topic.partitions).map(|index| (index, 0)));
    if truncate::check(&context.local, name, &ends).await?.is_some() {
        return Ok(());
    }
    let finding = Finding {
        local_id: topic.local_id.clone(),
        text: format!("the source has restored offsets {} to {}", range.start, range.end - 1),
        is_stopped: true,
        time_ms: context.now_ms(),
        needs_new_copy: true,
    };
    let key = format!("{name}/{index}");
    context.store.write(vec![Key::Finding(&key).put(&context.name, &finding)]).await
}
