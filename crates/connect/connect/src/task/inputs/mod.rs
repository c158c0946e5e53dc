//! Compares the topics that a sink finds with what it has assumed of them, also before a restart.

mod last_record;
mod positions;
mod reused_offsets;

use std::collections::BTreeMap;
use std::ops::Range;

use checkpoint::{Checkpoint, ReadTopics, Verdict};
use client_core::{Admin, Cluster, Consumer, TopicPartition};
use connector::{Error, Settings, TopicId};
use system_topics::origin::{TopicOrigin, has_room_for_gap};
use wire::{Str, Uuid};

pub(super) use self::positions::Positions;
pub(crate) use self::reused_offsets::REUSED_PREFIX;
use super::Context;
use super::resync::logs_of;
use crate::copy::key_of_topic;

/// For so long after an activation, a topic with another ID is taken to come from that recovery.
const RECOVERY_MS: i64 = 86_400_000;

/// A sink remembers so many of the topics that it has read under one name.
const EARLIER_MAX: usize = 8;

/// Why a topic may no longer continue what a sink has read.
#[derive(Clone)]
pub(super) enum Replacement {
    /// Another topic has taken the name.
    OtherId(ReadTopics),
    /// The topic is the same, but a cluster that had replaced this one has run the sink meanwhile.
    Reinstated,
    /// The topic is the same, but a partition has lost the sink's last record.
    Truncated,
}

impl Replacement {
    /// Completes "topic NAME was".
    pub(super) fn event(&self) -> &'static str {
        match self {
            Self::OtherId(_) => "restored or failed over",
            Self::Reinstated => "replaced by that of another cluster for a time",
            Self::Truncated => "truncated",
        }
    }

    /// Returns the verdict, and the topic's origin if that applies to the sink's target.
    pub(super) async fn verdict(
        &self,
        cluster: &Cluster,
        topic: &Str,
        id: TopicId,
    ) -> Result<(Verdict, Option<TopicOrigin>), client_core::Error> {
        if matches!(self, Self::Reinstated) {
            return Ok((Verdict::Rewound, None));
        }
        let admin = Admin::new(cluster);
        let origin = cluster.retrying(|| admin.topic_origin(topic)).await?;
        let Self::OtherId(read) = self else { return Ok((Verdict::Rewound, origin)) };
        Ok((read.verdict(Uuid(id.0), origin.as_ref()), origin))
    }
}

pub(super) struct Inputs<'a> {
    context: &'a Context,
    /// The last ID of each topic that this run has opened. It outlasts the topic's deletion.
    opened: BTreeMap<Str, TopicId>,
    /// Whether this is the sink of a database copy.
    pub(super) is_copy: bool,
    /// Set for a sink of `CREATE SINK`.
    pub(super) is_append_only: Option<bool>,
    /// Whether the user has set `auto.offset.reset`, which says where to continue after deleted records.
    pub(super) may_skip_deleted: bool,
}

/// Reads the IDs that a record has.
fn ids(texts: &[String]) -> Vec<Uuid> {
    let numbers = texts.iter().filter_map(|text| u128::from_str_radix(text, 16).ok());
    numbers.map(|number| Uuid(number.to_be_bytes())).collect()
}

fn key_of_earlier(topic: &str) -> String {
    format!("earlier {topic}")
}

fn key_of_reinstated(topic: &str) -> String {
    format!("reinstated {topic}")
}

impl<'a> Inputs<'a> {
    pub(super) fn new(context: &'a Context) -> Self {
        Self {
            context,
            opened: BTreeMap::new(),
            is_copy: false,
            is_append_only: None,
            may_skip_deleted: false,
        }
    }

    pub(super) fn configure(&mut self, settings: &Settings) {
        const RESET: &str = "auto.offset.reset";
        self.is_copy = settings.given(crate::copy::COPY).is_some();
        self.is_append_only = crate::copy::is_append_only(settings);
        let worker = &self.context.worker.settings().all;
        let is_set = settings.given(&format!("consumer.override.{RESET}")).is_some()
            || worker.given(&format!("consumer.{RESET}")).is_some();
        // These sinks promise a complete table, and their configs are not the user's.
        self.may_skip_deleted = is_set && !self.is_copy && self.is_append_only.is_none();
    }

    /// Returns `None` if a topic is the one that the sink has read, or has been checked in this run.
    pub(super) async fn replacement(
        &mut self,
        topic: &Str,
        id: TopicId,
        consumer: &Consumer,
        cluster: &Cluster,
    ) -> Option<Replacement> {
        if let Some(former) = self.opened.insert(topic.clone(), id) {
            if former == id {
                return None;
            }
            let last = vec![Uuid(former.0)];
            let earlier = ids(&self.earlier(topic));
            return Some(Replacement::OtherId(ReadTopics { last, earlier, has_offsets: false }));
        }
        // A task that has this ID has made the comparison already.
        let assumed = self.assumed(&key_of_topic(topic));
        if assumed.contains(&id.to_string()) {
            let reinstated = self.context.worker.settings().reinstated.clone()?;
            let is_known = self.assumed(&key_of_reinstated(topic)).contains(&reinstated);
            return (!is_known).then_some(Replacement::Reinstated);
        }
        let mut read = committed_topics(topic, consumer, cluster).await;
        if !assumed.is_empty() {
            read.last = ids(&assumed);
        } else if read.last.contains(&Uuid(id.0)) {
            return None;
        }
        // A backup or a standby may have the sink from before it had stored any ID. Without offsets it
        // looks new, but `CREATE SINK` stores the ID before the sink.
        let may_have_written = read.has_offsets || self.is_append_only.is_some();
        let is_replaced = !read.last.is_empty() || (self.is_recovered() && may_have_written);
        read.earlier = ids(&self.earlier(topic));
        is_replaced.then_some(Replacement::OtherId(read))
    }

    /// The IDs that the name has had, oldest first. This run's may not be stored yet.
    fn earlier(&self, topic: &str) -> Vec<String> {
        let key = key_of_earlier(topic);
        let own = self.context.counts.errors.warnings().assumed(&key);
        let lists = own.map_or_else(|| self.assumed(&key), |list| vec![list]);
        lists.iter().flat_map(|list| list.split_whitespace()).map(str::to_owned).collect()
    }

    /// Notes the ID in the record. The warnings come first, so that no record has it without them.
    pub(super) fn accept(&self, topic: &str, id: TopicId) {
        let (warnings, id) = (self.context.counts.errors.warnings(), id.to_string());
        if let Some(reinstated) = &self.context.worker.settings().reinstated {
            warnings.assume(&key_of_reinstated(topic), reinstated);
        }
        let former = warnings.assume(&key_of_topic(topic), &id).filter(|former| *former != id);
        if let Some(former) = former.filter(|_| self.is_append_only.is_some()) {
            let mut earlier = self.earlier(topic);
            earlier.push(former);
            let kept = &earlier[earlier.len().saturating_sub(EARLIER_MAX)..];
            warnings.assume(&key_of_earlier(topic), &kept.join(" "));
        }
    }

    fn is_recovered(&self) -> bool {
        let now_ms = self.context.env.clock().wall_ms();
        let activated_ms = self.context.worker.settings().recovered_ms;
        activated_ms.is_some_and(|ms| now_ms.saturating_sub(ms) < RECOVERY_MS)
    }

    /// Warns of what a replacement means for a sink that cannot compare its target with the topic.
    /// Returns whether the new topic may give out the former one's offsets again. A restore and a
    /// failover skip them.
    ///
    /// # Errors
    /// The brokers do not tell. It has warned then.
    pub(super) async fn report_replaced(
        &self,
        topic: &Str,
        id: TopicId,
        replacement: &Replacement,
        cluster: &Cluster,
    ) -> Result<bool, client_core::Error> {
        let reuses = match replacement.verdict(cluster, topic, id).await.map(|(it, _)| it) {
            Ok(verdict) if verdict.continues() => return Ok(false),
            Ok(Verdict::Recreated) => {
                self.report_recreated(topic);
                return Ok(true);
            }
            // A repartition gives the topic another ID too, and stores no origin.
            Ok(Verdict::Unknown) => logs_of(cluster, topic)
                .await
                .map(|logs| !logs.values().any(|log| has_room_for_gap(0..log.end))),
            other => other.map(|_| false),
        };
        match &reuses {
            Ok(true) if !self.is_recovered() => return reuses,
            Ok(_) => {}
            Err(error) => tracing::warn!("cannot read the origin of topic {topic}: {error}"),
        }
        // A copy is verified after each recovery.
        let is_verified =
            self.is_copy && self.is_recovered() && !matches!(replacement, Replacement::Truncated);
        if !is_verified {
            let event = replacement.event();
            let remedy = if self.is_copy {
                "run `ottla copy verify --repair`"
            } else {
                "if it has to equal the topic, empty it and reset the sink's offsets"
            };
            let text = format!(
                "topic {topic} was {event}, so the target may have records that the topic has lost; \
                 {remedy}"
            );
            self.report_restored(topic, &text);
        }
        reuses
    }

    pub(super) fn report_restored(&self, topic: &str, text: &str) {
        if self.context.counts.errors.warnings().set_lasting(&format!("restored:{topic}"), text) {
            tracing::warn!("task {}: {text}", self.context.id);
        }
    }

    /// The end of the deleted topic is not known, so neither is whether the sink had reached it.
    pub(super) fn report_recreated(&self, topic: &str) {
        let text = format!(
            "topic {topic} was deleted and created again, so the sink lacks any records of the \
             former topic that it had not read by then; if there were some, write them again"
        );
        if self.context.counts.errors.warnings().set_lasting(&format!("recreated:{topic}"), &text) {
            tracing::warn!("task {}: {text}", self.context.id);
        }
    }

    /// What the connector has assumed. Partitions move between tasks, so all parts of its record count.
    fn assumed(&self, key: &str) -> Vec<String> {
        let Context { worker, id, .. } = self.context;
        let parts = worker.offsets().record_parts(&id.connector);
        parts.values().filter_map(|it| it.assumptions.get(key).cloned()).collect()
    }

    /// The error of a sink that may not skip these deleted offsets.
    pub(super) fn overtaken(&self, at: &TopicPartition, offsets: &Range<i64>) -> Error {
        let (topic, partition) = at;
        Error::Failed(format!(
            "offsets {} to {} of {topic}-{partition} were deleted, as by retention, before the sink \
             had read them. To continue without them, run `ottla connector reset-offsets {} \
             --skip-deleted --execute`",
            offsets.start,
            offsets.end - 1,
            self.context.id.connector
        ))
    }

    /// Warns of records that were deleted before a sink that may skip them had read them.
    pub(super) fn report_unread(&self, at: &TopicPartition, offsets: Range<i64>) {
        let (topic, partition) = at;
        let warnings = self.context.counts.errors.warnings();
        // A task that restarts before its next commit finds the same gap again.
        let gap_key = format!("gap {topic} {partition}");
        let from = format!("{}..", offsets.start);
        let counted =
            warnings.assumed(&gap_key).and_then(|it| it.strip_prefix(&from)?.parse().ok());
        let count = offsets.end - counted.unwrap_or(offsets.start);
        if count > 0 {
            let key = format!("unread:{topic}");
            let text = format!(
                "the sink lacks up to {{count}} records of topic {topic}, because records were \
                 deleted before it had read them; write them again, and raise the topic's retention"
            );
            warnings.set_lasting(&key, &text);
            warnings.add(&key, count.unsigned_abs());
            tracing::warn!(
                "task {}: {}",
                self.context.id,
                text.replace("{count}", &count.to_string())
            );
        }
        warnings.assume(&gap_key, &format!("{from}{}", offsets.end));
    }
}

/// What the offsets of the sink's group say of a topic, as far as they can be read.
async fn committed_topics(topic: &Str, consumer: &Consumer, cluster: &Cluster) -> ReadTopics {
    let fetching = async {
        let partitions = cluster.partitions(topic, false).await?;
        let all: Vec<_> = partitions.iter().map(|it| (topic.clone(), it.partition_index)).collect();
        consumer.committed(&all).await
    };
    let mut read = ReadTopics::default();
    match fetching.await {
        Ok(offsets) => {
            for committed in offsets.values() {
                let checkpoint = Checkpoint::parse(&committed.metadata, committed.offset);
                read.last.extend(checkpoint.map(|it| it.topic_id));
                // Another task may just have committed its start in the new topic.
                read.has_offsets |= !checkpoint.is_some_and(|it| it.is_start);
            }
        }
        Err(error) => tracing::warn!("cannot fetch the offsets of topic {topic}: {error}"),
    }
    read
}
