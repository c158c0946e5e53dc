//! Looks after the stores between their uses: it flushes them, deletes those that are no longer worth
//! their space, and takes off the disk what their topics have lost.
//!
//! Files keep a replaced value until they happen to be compacted. So a store is rewritten when its
//! topic's start moves, as in an erasure, and once a day while it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use client_core::{Admin, BoxFuture, Cluster, TopicPartition, check};
use env::Env;
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ErrorCode, Str, Uuid};

use super::checkpoint::Checkpoint;
use super::{Slot, Store, Stores, account, discard};
use crate::error::Result;
use crate::server::Server;
use crate::tables::entry::{Kind, Version, corrupt};
use crate::tables::log::Log;
use crate::tables::map::{Cursor, FLUSH_BYTES_MIN, Map, Secrecy};

const INTERVAL: Duration = Duration::from_secs(10);
/// A store that stays locked for longer is reading its topic, and waits for the next round.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
/// A change of a store with files reaches them after at most this time.
const FLUSH_INTERVAL: Duration = Duration::from_mins(10);
const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
/// An unused store is deleted after this time.
const IDLE_MAX_MS: i64 = 7 * DAY_MS;
/// An encrypted store is deleted if its topic is offline in so many rounds, as after its key's erasure.
const OFFLINE_ROUNDS_MAX: u32 = 3;
/// The entries that a rewrite copies before it lets other tasks run.
const SLICE_ENTRIES: usize = 2_048;

/// The topics of the stores that have files.
#[derive(Default)]
struct Topics {
    ids: BTreeMap<String, Uuid>,
    starts: BTreeMap<TopicPartition, i64>,
    ends: BTreeMap<TopicPartition, i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Chore {
    Nothing,
    Delete,
    Rewrite,
}

/// A store at the start of a round.
struct Listed {
    slot: Arc<Slot>,
    id: u64,
    state: Checkpoint,
    disk_bytes: u64,
    is_encrypted: bool,
}

/// Returns when the server has stopped.
pub(super) fn run(env: Env, server: Weak<Server>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut offline = BTreeMap::new();
        loop {
            env.sleep(INTERVAL).await;
            let Some(server) = server.upgrade().filter(|it| it.check_running().is_ok()) else {
                return;
            };
            let Some(stores) = server.tables.stores.get() else { continue };
            if let Err(error) = Box::pin(round(&server, stores, &mut offline)).await {
                tracing::debug!("the stores of tables are checked later: {error}");
            }
        }
    })
}

/// `offline` counts the rounds in which a store's topic was, by the ID of the store.
async fn round(server: &Server, stores: &Stores, offline: &mut BTreeMap<u64, u32>) -> Result<()> {
    let mut listed = Box::pin(stores.tidy()).await;
    let before = std::mem::take(offline);
    // The stores that were used least recently make room first.
    listed.sort_unstable_by_key(|it| std::cmp::Reverse(it.slot.used_ms.load(Ordering::Relaxed)));
    let mut excess = if listed.is_empty() { 0 } else { stores.disk.excess(0) };
    while let Some(last) = listed.pop_if(|_| excess > 0) {
        tracing::warn!("the store of topic {} is deleted to free the disk", last.state.topic);
        excess = excess.saturating_sub(last.disk_bytes);
        last.delete().await;
    }
    let Some(first) = listed.first() else { return Ok(()) };
    let cluster = Log::new(server, &first.state.topic).await?.cluster;
    let topics = Box::pin(Topics::list(&cluster, &listed)).await?;
    let now_ms = server.env.clock().wall_ms();
    for mut store in listed {
        let idle_ms = now_ms - store.slot.used_ms.load(Ordering::Relaxed);
        let mut chore = topics.chore(&mut store.state, now_ms, idle_ms);
        let name = Str::copy_from(&store.state.topic);
        let mut partitions = 0..store.state.partitions.len() as i32;
        if store.is_encrypted && partitions.all(|it| !topics.ends.contains_key(&(name.clone(), it)))
        {
            let rounds = before.get(&store.id).copied().unwrap_or(0) + 1;
            offline.insert(store.id, rounds);
            chore = if rounds >= OFFLINE_ROUNDS_MAX { Chore::Delete } else { chore };
        }
        if chore == Chore::Rewrite
            && let Err(error) = Box::pin(stores.rewrite(&store, now_ms)).await
        {
            tracing::warn!("the store of topic {name} is deleted instead of rewritten: {error}");
            chore = Chore::Delete;
        }
        if chore == Chore::Delete {
            store.delete().await;
        }
    }
    Ok(())
}

impl Listed {
    async fn delete(&self) {
        let Ok(mut place) = tokio::time::timeout(LOCK_TIMEOUT, self.slot.store.lock()).await else {
            return;
        };
        if place.as_ref().is_some_and(|store| store.id == self.id) {
            discard(&mut place);
        }
    }
}

impl Topics {
    /// Leaves out the partitions that are unavailable.
    async fn list(cluster: &Cluster, listed: &[Listed]) -> Result<Self> {
        let names = BTreeSet::from_iter(listed.iter().map(|it| Str::copy_from(&it.state.topic)));
        let names = Vec::from_iter(names);
        let gone = [ErrorCode::UnknownTopicOrPartition, ErrorCode::TopicAuthorizationFailed];
        let mut topics = Self::default();
        let mut partitions = Vec::new();
        for topic in cluster.metadata(Some(&names)).await?.topics {
            if gone.iter().any(|it| it.code() == topic.error_code) {
                continue;
            }
            check(topic.error_code, None)?;
            let name = topic.name.unwrap_or_default();
            topics.ids.insert(name.to_string(), topic.topic_id);
            // A request for a partition without a leader would wait for one.
            let led = topic.partitions.iter().filter(|it| it.leader_id >= 0);
            partitions.extend(led.map(|it| (name.clone(), it.partition_index)));
        }
        let admin = Admin::new(cluster);
        for (spec, offsets) in [(EARLIEST, &mut topics.starts), (LATEST, &mut topics.ends)] {
            let asked = BTreeMap::from_iter(partitions.iter().map(|at| (at.clone(), spec)));
            // The topics that are gone must be noticed even if no leader answers.
            match admin.list_offsets(asked, true).await {
                Ok(all) => offsets
                    .extend(all.into_iter().filter_map(|(at, it)| Some((at, it.ok()?.offset)))),
                Err(error) => tracing::debug!("cannot list the offsets of stored tables: {error}"),
            }
        }
        Ok(topics)
    }

    /// Moves the starts of `state` to those of its topic.
    fn chore(&self, state: &mut Checkpoint, now_ms: i64, idle_ms: i64) -> Chore {
        if self.ids.get(&state.topic) != Some(&Uuid(state.topic_id)) {
            return Chore::Delete;
        }
        let name = Str::copy_from(&state.topic);
        let mut is_behind = false;
        let mut has_expired = false;
        for (index, progress) in (0..).zip(&mut state.partitions) {
            let at = (name.clone(), index);
            is_behind |= self.ends.get(&at).is_some_and(|end| *end > progress.position.next);
            progress.start =
                self.starts.get(&at).map_or(progress.start, |it| progress.start.max(*it));
            has_expired |= progress.oldest.is_some_and(|oldest| oldest < progress.start);
        }
        // It may have rows that were deleted long ago, and only a use can tell which.
        if is_behind && idle_ms >= HOUR_MS && now_ms - state.read_ms >= DAY_MS {
            Chore::Delete
        } else if has_expired || state.has_changed && now_ms - state.rewritten_ms >= DAY_MS {
            Chore::Rewrite
        } else {
            Chore::Nothing
        }
    }
}

impl Stores {
    /// Does what needs no request. Returns the stores that have files.
    async fn tidy(&self) -> Vec<Listed> {
        let env = &self.disk.env;
        let all = self.slots.lock().clone();
        let mut listed = Vec::new();
        for of_topic in all.into_values() {
            let used_ms = |slot: &Arc<Slot>| slot.used_ms.load(Ordering::Relaxed);
            let latest_ms = of_topic.iter().map(used_ms).max().unwrap_or(0);
            for slot in of_topic {
                let locked = tokio::time::timeout(LOCK_TIMEOUT, slot.store.lock()).await;
                let Ok(mut place) = locked else { continue };
                let has_files = place.as_ref().is_some_and(|it| it.map.cache().has_files());
                // The table probably has other columns by now.
                let is_superseded = used_ms(&slot) < latest_ms;
                let idle_max_ms = if has_files && !is_superseded { IDLE_MAX_MS } else { HOUR_MS };
                let is_idle = env.clock().wall_ms() - used_ms(&slot) >= idle_max_ms;
                if is_idle || place.as_ref().is_some_and(|it| it.map.is_broken()) {
                    discard(&mut place);
                }
                if let Some(store) = place.as_mut() {
                    listed.extend(store.tidy(env, &slot).await);
                }
            }
        }
        let is_needed = |slot: &Arc<Slot>| {
            Arc::strong_count(slot) > 1
                || slot.refusal.lock().is_some()
                    && env.clock().wall_ms() - slot.used_ms.load(Ordering::Relaxed) < HOUR_MS
                || slot.store.try_lock().map_or(true, |place| place.is_some())
        };
        self.slots.lock().retain(|_, of_topic| {
            of_topic.retain(is_needed);
            !of_topic.is_empty()
        });
        listed
    }

    /// Copies what is current into new files. The store stays in use meanwhile, and its successor reads
    /// the records of that time again.
    async fn rewrite(&self, listed: &Listed, now_ms: i64) -> Result<()> {
        let env = &self.disk.env;
        let (cursor, mut state, secrecy) = match listed.slot.store.lock().await.as_ref() {
            Some(store) if store.id == listed.id => {
                (store.map.cursor(), store.state.clone(), store.map.secrecy())
            }
            _ => return Ok(()),
        };
        for (progress, listed) in state.partitions.iter_mut().zip(&listed.state.partitions) {
            progress.start = progress.start.max(listed.start);
            progress.oldest = progress.oldest.map(|oldest| oldest.max(progress.start));
        }
        let account = account(env, &state.topic);
        let mut map = Map::new(&self.disk, secrecy, &account);
        env.metered(&account, Box::pin(copy(cursor, &mut map, &mut state, now_ms))).await?;
        state.rewritten_ms = now_ms;
        state.has_changed = false;
        state.unreadable.take_if(|identity| matches!(map.get(identity), Ok(None)));
        map.flush(state.encode()).await?;
        let mut successor = Some(Store::new(env, map, state));
        let mut place = listed.slot.store.lock().await;
        if place.as_ref().is_some_and(|store| store.id == listed.id) {
            std::mem::swap(&mut *place, &mut successor);
        }
        discard(&mut successor);
        Ok(())
    }
}

/// Leaves out the expired records, and the deletions that compaction has removed too.
async fn copy(
    mut cursor: Cursor,
    map: &mut Map,
    state: &mut Checkpoint,
    now_ms: i64,
) -> Result<()> {
    let starts = state.starts();
    let mut kept = Vec::new();
    state.partials = 0;
    loop {
        let mut count = 0;
        let has_more = cursor.visit(|identity, mut entry| {
            kept.clear();
            let mut is_needed = false;
            while !entry.is_empty() {
                let version = Version::take(&mut entry).ok_or_else(corrupt)?;
                if !version.is_expired(&starts) {
                    version.put(&mut kept);
                    state.partials += u64::from(version.kind == Kind::Partial);
                    is_needed |= version.kind != Kind::Deleted
                        || !state.is_built
                        || version.timestamp > now_ms - DAY_MS;
                }
            }
            if is_needed {
                map.put(identity, Some(&kept));
            }
            count += 1;
            Ok(count < SLICE_ENTRIES)
        })?;
        map.make_room(&Bytes::new).await?;
        if !has_more {
            return Ok(());
        }
        tokio::task::yield_now().await;
    }
}

impl Store {
    async fn tidy(&mut self, env: &Env, slot: &Arc<Slot>) -> Option<Listed> {
        let cache = self.map.cache();
        let is_due = cache.has_files() && env.now() >= self.flushed + FLUSH_INTERVAL;
        if cache.buffered_bytes() >= if is_due { 1 } else { FLUSH_BYTES_MIN } {
            self.flush(env).await;
        }
        let cache = self.map.cache();
        if !cache.has_files() {
            return None;
        }
        // Compaction follows a flush.
        if env.now() < self.flushed + FLUSH_INTERVAL {
            cache.trim();
        }
        Some(Listed {
            slot: Arc::clone(slot),
            id: self.id,
            state: self.state.clone(),
            disk_bytes: cache.disk_bytes(),
            is_encrypted: self.map.secrecy() != Secrecy::Nothing,
        })
    }
}

#[cfg(test)]
mod tests {
    use checkpoint::Position;

    use super::super::checkpoint::Progress;
    use super::*;

    #[test]
    fn what_a_topic_has_lost_leaves_the_disk() {
        let chore = |id: u8, start, end, now_ms, idle_ms| {
            let at = (Str::from_static("t"), 0);
            let topics = Topics {
                ids: [("t".to_owned(), Uuid([id; 16]))].into(),
                starts: [(at.clone(), start)].into(),
                ends: [(at, end)].into(),
            };
            let progress =
                Progress { position: Position::at(10), oldest: Some(2), ..Progress::default() };
            let mut state = Checkpoint {
                topic: "t".to_owned(),
                topic_id: [1; 16],
                partitions: vec![progress],
                has_changed: true,
                ..Checkpoint::default()
            };
            topics.chore(&mut state, now_ms, idle_ms)
        };
        assert_eq!(chore(1, 2, 20, HOUR_MS, HOUR_MS), Chore::Nothing);
        assert_eq!(chore(2, 0, 10, 0, 0), Chore::Delete);
        assert_eq!(chore(1, 3, 10, 0, 0), Chore::Rewrite);
        assert_eq!(chore(1, 0, 10, DAY_MS, DAY_MS), Chore::Rewrite);
        assert_eq!(chore(1, 0, 11, DAY_MS, DAY_MS), Chore::Delete);
    }
}
