//! Runs a sweep in short slices, between which the source goes on streaming.
//!
//! A pass notes the keys below the *start* offsets, and takes out those that the *tail* has: the
//! records from the start on, whether rows of a chunk or changes. The other keys are stale. The source
//! waits during a slice, and a slice writes only after it has read the tail to its end, so a key that
//! has just come back is never deleted. After a crash, the source begins the sweep again.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use client_core::{ConsumedRecord, Offsets, ProducerRecord};
use connector::converge::{StepOutcome, SweepGoal, SweepProgress};
use connector::{Data, Record};
use env::Instant;
use sorting::SharedSort as _;

use super::keys::{self, StaleKeys, StoredKey};
use super::range::{TopicRange, end_offsets};
use super::{ALIASES_MAX, KEYS_MAX, Sweep, SweepError, event};

/// How long a slice reads the tail, and how long it then works, apart from its last fetch.
const SLICE: Duration = Duration::from_millis(50);
/// A slice reads so many records of the tail even after its deadline.
const SHORT_TAIL: i64 = 2_000;

/// A partition, and the hash of a key's value.
type KeyValue = (i32, u64);

/// One pass over a topic, for as many keys as fit into memory.
struct Pass {
    start: Offsets,
    /// The example as a consumer gets it.
    example: Record,
    keys: StaleKeys,
    stage: Stage,
    tail: TopicRange,
    tail_end: Offsets,
    tail_records: u64,
    /// The offset of the last record of each live key that also has records in other bytes.
    newest: BTreeMap<KeyValue, i64>,
}

enum Stage {
    /// Reads the records below the start.
    Collecting(TopicRange),
    /// Reads the tail for the first time.
    Comparing,
    /// Reads the last record of each stale key, and deletes it.
    Deleting(TopicRange),
    /// Reads the old bytes of live keys.
    FindingAliases(TopicRange, BTreeMap<KeyValue, Vec<Bytes>>),
    /// Reads the tail again, for the last record of those keys.
    ReplacingAliases(TopicRange, BTreeMap<KeyValue, Vec<Bytes>>),
    Done,
}

impl Sweep<'_, '_> {
    /// Runs the next slice.
    pub(super) async fn slice(
        &mut self,
        goal: &SweepGoal,
        progress: &SweepProgress,
    ) -> Result<StepOutcome, SweepError> {
        self.run.producer.flush().await;
        let mut deadline = self.run.context.env.now() + SLICE;
        let mut pass = match progress.take::<Pass>() {
            Some(pass) => pass,
            None => {
                let start = match goal {
                    SweepGoal::OldKeys => end_offsets(&self.topic).await?,
                    SweepGoal::Unwritten { start, .. } => start.clone(),
                };
                if self.deletion.is_dropped() || start.values().all(|it| *it == 0) {
                    return Ok(StepOutcome::Clean);
                }
                self.check_routes()?;
                let example = self.stored_example().await?;
                self.pass(start, example, None)
            }
        };
        let mut is_current = *goal == SweepGoal::OldKeys;
        loop {
            if !is_current && !matches!(pass.stage, Stage::Collecting(_) | Stage::Done) {
                is_current = self.follow_tail(&mut pass, deadline).await?;
                if !is_current {
                    break;
                }
                deadline = self.run.context.env.now() + SLICE;
            }
            self.advance(&mut pass, goal).await?;
            if matches!(pass.stage, Stage::Done) {
                let Some(rest) = pass.keys.rest else { return self.outcome(goal).await };
                pass = self.pass(pass.start, pass.example, Some(rest));
                break;
            }
            if self.run.context.env.now() >= deadline {
                break;
            }
        }
        progress.put(pass);
        Ok(StepOutcome::Unfinished)
    }

    fn pass(&self, start: Offsets, example: Record, from: Option<StoredKey>) -> Pass {
        Pass {
            example,
            keys: StaleKeys::new(from, KEYS_MAX),
            stage: Stage::Collecting(TopicRange::new(&self.topic, &Offsets::new(), &start)),
            tail: TopicRange::new(&self.topic, &start, &Offsets::new()),
            tail_end: start.clone(),
            tail_records: 0,
            newest: BTreeMap::new(),
            start,
        }
    }

    async fn outcome(&mut self, goal: &SweepGoal) -> Result<StepOutcome, SweepError> {
        Ok(match goal {
            SweepGoal::OldKeys => StepOutcome::HasRecords(end_offsets(&self.topic).await?),
            SweepGoal::Unwritten { .. } => StepOutcome::Clean,
        })
    }

    /// Returns whether it has reached the end of the topic.
    async fn follow_tail(
        &mut self,
        pass: &mut Pass,
        deadline: Instant,
    ) -> Result<bool, SweepError> {
        let end = end_offsets(&self.topic).await?;
        loop {
            let Some(records) = pass.tail.next().await? else {
                if pass.tail_end == end {
                    return Ok(true);
                }
                pass.tail = TopicRange::new(&self.topic, &pass.tail_end, &end);
                pass.tail_end.clone_from(&end);
                continue;
            };
            for record in records {
                let (key, value) = self.stored_key(&record).await?;
                let aliases = pass.keys.aliases.len();
                pass.keys.keep(key);
                if pass.keys.aliases.len() > aliases || pass.newest.contains_key(&value) {
                    pass.newest.insert(value, record.offset);
                }
                pass.tail_records += 1;
            }
            // A short tail is read to its end in any case, or a busy table would never get its turn.
            if pass.tail.remaining() > SHORT_TAIL && self.run.context.env.now() >= deadline {
                return Ok(false);
            }
        }
    }

    async fn stored_key(
        &mut self,
        record: &ConsumedRecord,
    ) -> Result<(StoredKey, KeyValue), SweepError> {
        let key = self.read_key(record).await?;
        Ok(stored_key(record, &key))
    }

    /// Handles the records of one fetch, or moves to the next stage.
    async fn advance(&mut self, pass: &mut Pass, goal: &SweepGoal) -> Result<(), SweepError> {
        let records = match &mut pass.stage {
            Stage::Collecting(range)
            | Stage::Deleting(range)
            | Stage::FindingAliases(range, _)
            | Stage::ReplacingAliases(range, _) => range.next().await?,
            Stage::Comparing | Stage::Done => None,
        };
        let Some(records) = records else {
            pass.stage = self.next_stage(pass, goal)?;
            return Ok(());
        };
        let (mut stale, mut aliased) = (Vec::new(), Vec::new());
        for record in records {
            let data = self.read_key(&record).await?;
            let (key, value) = stored_key(&record, &data);
            match &mut pass.stage {
                Stage::Collecting(_) => {
                    let is_old = !keys::are_comparable(&data, &pass.example.key);
                    if is_old || *goal != SweepGoal::OldKeys {
                        pass.keys.add(key, record.value.is_some().then_some(record.offset));
                    }
                }
                Stage::Deleting(_) if pass.keys.take(key) => {
                    let read = self.read(&record).await?;
                    if !event::is_of_table(&read, &pass.example) {
                        return Err(SweepError::Foreign(
                            record.topic,
                            record.partition,
                            record.offset,
                        ));
                    }
                    stale.push(record);
                }
                Stage::FindingAliases(_, old_keys) => {
                    // A copy, which does not keep the whole fetch response in memory.
                    let bytes = record.key.as_deref().map(Bytes::copy_from_slice);
                    old_keys.entry(value).or_default().extend(bytes);
                }
                Stage::ReplacingAliases(_, old_keys)
                    if pass.newest.get(&value) == Some(&record.offset) =>
                {
                    aliased.extend(old_keys.remove(&value).map(|old| (record, old)));
                }
                _ => {}
            }
        }
        let mut records = self.replacements(aliased);
        records.extend(self.deletes(stale).await?);
        self.send(records).await
    }

    fn next_stage(&self, pass: &mut Pass, goal: &SweepGoal) -> Result<Stage, SweepError> {
        Ok(match std::mem::replace(&mut pass.stage, Stage::Done) {
            Stage::Collecting(_) if pass.keys.is_empty() => Stage::Done,
            Stage::Collecting(_) => Stage::Comparing,
            Stage::Comparing => {
                // A row that was filtered, routed elsewhere or skipped after an error still exists.
                if let SweepGoal::Unwritten { rows, .. } = goal
                    && pass.tail_records < *rows
                {
                    let topic = self.topic.name().clone();
                    return Err(SweepError::Incomplete(topic, pass.tail_records, *rows));
                }
                if pass.keys.has_moved_keys && self.run.tables.is_compacted(&self.example.topic) {
                    self.warn_of_moved_keys();
                }
                Stage::Deleting(TopicRange::of_records(&self.topic, pass.keys.records()))
            }
            Stage::FindingAliases(_, old_keys) => self.replacing(pass, old_keys, None),
            Stage::ReplacingAliases(range, mut old_keys) if !old_keys.is_empty() => {
                // These keys have changed meanwhile. One whose record compaction removed is given up.
                let read = range.end();
                old_keys.retain(|it, _| pass.newest.get(it) >= read.get(&it.0));
                self.replacing(pass, old_keys, Some(read))
            }
            // Without tombstones, the event of a later delete stays, and hides the old record.
            _ if pass.keys.aliases.is_empty() || !self.deletion.has_tombstone => Stage::Done,
            _ => {
                let aliases = &mut pass.keys.aliases;
                aliases.shared_sort();
                let next = aliases.split_off(aliases.len().saturating_sub(ALIASES_MAX));
                Stage::FindingAliases(TopicRange::of_records(&self.topic, next), BTreeMap::new())
            }
        })
    }

    fn replacing(
        &self,
        pass: &Pass,
        old_keys: BTreeMap<KeyValue, Vec<Bytes>>,
        from: Option<&Offsets>,
    ) -> Stage {
        let range = TopicRange::new(&self.topic, from.unwrap_or(&pass.start), &pass.tail_end);
        Stage::ReplacingAliases(range, old_keys)
    }

    /// A sink takes the tombstone of a key's old bytes for a delete of the row, so the row's current
    /// record follows. All tombstones come first, since a sink ends its batch at each other schema.
    fn replacements(&self, rows: Vec<(ConsumedRecord, Vec<Bytes>)>) -> Vec<ProducerRecord> {
        let (mut tombstones, mut current) = (Vec::new(), Vec::new());
        for (row, old_keys) in rows {
            let record = |key, value| self.in_place_of(&row, key, value);
            tombstones.extend(old_keys.into_iter().map(|key| record(Some(key), None)));
            current.push(record(row.key.clone(), row.value.clone()));
        }
        tombstones.append(&mut current);
        tombstones
    }
}

fn stored_key(record: &ConsumedRecord, key: &Data) -> (StoredKey, KeyValue) {
    let value = keys::value_hash(key);
    let bytes = record.key.as_deref().unwrap_or_default();
    (StoredKey::new(value, record.partition, bytes), (record.partition, value))
}
