//! Copies the partitions that one broker of the source leads, or is the preferred read replica of.
//!
//! One response is appended while the next is fetched. After any error a partition is *opened*
//! again: its position is asked of the log, and its last batch is compared with the source's.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::raw_fetch::{self, ReadError};
use client_core::{Admin, Cluster, Connection, Redirect, check};
use env::{Backoff, Instant};
use futures_util::future::{join, join_all};
use sorting::CollectMap as _;
use system_topics::jobs::is_repartition;
use wire::messages::fetch_response::PartitionData;
use wire::messages::{FetchRequest, FetchResponse, MetadataRequest};
use wire::offset_spec::{EARLIEST, LATEST};
use wire::{ApiKey, ErrorCode, Str, Uuid};

use super::cursor::{Append, Cursor, Fetched, Stop};
use super::fetchers::{Inbox, UPDATED_PARTITIONS_MIN};
use super::session::Session;
use super::target::Target;
use super::{Assigned, FetcherId, Role, Shared};
use crate::error::During as _;
use crate::layout::check_identity;
use crate::rewind::Gap;
use crate::state::{Finding, Key, id_text};
use crate::{Error, exposure};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2));
const WAIT: Duration = Duration::from_secs(5);
/// For a fetcher that gets new partitions only between two fetches.
const UPDATE_WAIT: Duration = Duration::from_secs(2);
/// While a partition waits to be opened.
const SHORT_WAIT: Duration = Duration::from_millis(100);
/// At most one response per round trip, which limits throughput to 335 MB/s at a round-trip time of 100 ms.
const RESPONSE_BYTES: i32 = 32 << 20;
/// A reader that stays behind for this long is treated like one that was away.
const SLOW_MS: i64 = 600_000;
const CONCURRENCY: usize = 128;
/// The first version of Fetch with the last fetched epoch, and the last with topic names.
const WITH_EPOCHS: i16 = 12;
const CHANGING_REPLICA: &str = "changing to another replica of the source";

pub(super) struct Fetcher {
    shared: Arc<Shared>,
    source: Cluster,
    id: FetcherId,
    target: Target,
    inbox: Arc<Inbox>,
    /// By slot. A partition that was taken away keeps its slot, and is neither open nor closed.
    assigned: Vec<Assigned>,
    /// By topic ID or name, as the responses have them.
    slots: HashMap<(Uuid, Str, i32), usize>,
    cursors: BTreeMap<usize, Cursor>,
    /// The partitions to open, with their last errors.
    closed: BTreeMap<usize, Option<String>>,
    open_at: Instant,
    backoff: Backoff,
    session: Session,
}

impl Fetcher {
    pub(super) fn new(
        shared: &Arc<Shared>,
        id: FetcherId,
        assigned: Vec<Assigned>,
        inbox: &Arc<Inbox>,
    ) -> Self {
        let context = &shared.context;
        let keys =
            assigned.iter().enumerate().flat_map(|(slot, it)| keys(it).map(|key| (key, slot)));
        let link = Str::copy_from(&context.name);
        Fetcher {
            source: shared.source.separate(),
            id,
            target: Target {
                cluster: context.local.separate(),
                broker: context.host.node_id,
                link,
            },
            inbox: Arc::clone(inbox),
            slots: keys.collect(),
            cursors: BTreeMap::new(),
            closed: (0..assigned.len()).map(|slot| (slot, None)).collect_map(),
            open_at: context.env().now(),
            backoff: BACKOFF,
            session: Session::default(),
            assigned,
            shared: Arc::clone(shared),
        }
    }

    pub(super) async fn run(mut self) {
        let (env, mut backoff) = (self.source.env().clone(), BACKOFF);
        loop {
            let began = env.now();
            let Err(error) = self.copy().await;
            self.leave_follower(&error);
            self.shared.report(Some(self.id), Some(error.to_string()));
            self.shared.refresh.notify_one();
            // The source may have restarted and lost records.
            for slot in std::mem::take(&mut self.cursors).into_keys() {
                self.closed.insert(slot, None);
            }
            (self.session, self.open_at) = (Session::default(), env.now());
            if env.now() - began > WAIT * 2 {
                backoff.reset();
            }
            env.sleep(backoff.next(env.random())).await;
        }
    }

    /// Connects, and makes sure that the broker is one of the link's source, and may be copied.
    async fn connect(&self) -> Result<(Connection, i16), Error> {
        let step = format!("reach broker {} of the source", self.id.broker);
        let connection = self.source.broker(self.id.broker).await.during(&step)?;
        let nothing = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
        let found = connection.call(&nothing).await.during(&step)?.cluster_id.unwrap_or_default();
        check_identity(&found, &self.shared.context.link.cluster_id)?;
        exposure::check_broker(&self.shared.context, &self.source, Some(self.id.broker)).await?;
        let has_ids = self.assigned.iter().all(|it| it.source_id != Uuid::ZERO);
        let version =
            connection.version(ApiKey::Fetch, if has_ids { i16::MAX } else { WITH_EPOCHS });
        Ok((connection, version.during(&step)?))
    }

    /// Runs until the connection fails.
    async fn copy(&mut self) -> Result<std::convert::Infallible, Error> {
        let (env, (connection, version)) = (self.source.env().clone(), self.connect().await?);
        let step = format!("fetch from broker {} of the source", self.id.broker);
        let mut appends: Vec<(usize, Append)> = Vec::new();
        let mut memory = super::memory::ResponseMemory::new();
        let mut requested_at = env.now();
        loop {
            if self.session.is_empty() {
                let until = if self.closed.is_empty() { env.now() + WAIT } else { self.open_at };
                tokio::select! {
                    biased;
                    () = self.inbox.filled.notified() => {}
                    () = env.sleep_until(until) => {}
                }
            }
            let updated = self.take_update();
            appends.retain(|(slot, _)| !updated.contains(slot));
            if !self.closed.is_empty() && env.now() >= self.open_at {
                self.open().await;
            }
            if self.id.role == Role::Follower {
                Box::pin(self.check_follower()).await;
            }
            // A failed append is noticed only when the fetch returns.
            let mut request = self.request(version, self.closed.is_empty() && appends.is_empty());
            let held = appends.iter().map(|(_, append)| append.records.len()).sum();
            request.max_bytes = memory.next_response(request.max_bytes, held);
            let timeout = self.source.config().request_timeout + WAIT;
            let fetch = connection.call_version(&request, version, timeout);
            let append = self.append(std::mem::take(&mut appends), requested_at);
            requested_at = env.now();
            let (response, failed) = join(fetch, append).await;
            for (slot, error) in failed {
                self.close(slot, error);
            }
            let response = response.during(&step)?;
            // What the response has for an updated partition is dropped, since that has no cursor.
            self.take_update();
            match ErrorCode::from_code(response.error_code) {
                Some(ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) => {
                    self.session.restart();
                }
                _ => {
                    check(response.error_code, None).during(&step)?;
                    let throttled =
                        Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
                    appends = self.accept(response).await;
                    let sizes = appends.iter().map(|(_, append)| append.records.len());
                    let bytes = if self.id.copies_schemas { 0 } else { sizes.sum() };
                    env.sleep_until(
                        self.shared.throttle.admit(env.now(), bytes).max(env.now() + throttled),
                    )
                    .await;
                }
            }
            self.shared.report(Some(self.id), self.error());
        }
    }

    fn request(&mut self, version: i16, is_calm: bool) -> FetchRequest {
        let max_bytes = self.shared.throttle.response_bytes(RESPONSE_BYTES);
        let mut request = self.session.request(&self.assigned, max_bytes, version >= WITH_EPOCHS);
        if self.id.role != Role::Leader {
            request.rack_id = self.shared.replicas.lock().rack(self.source.env().now());
        }
        let calm = if self.assigned.len() < UPDATED_PARTITIONS_MIN { WAIT } else { UPDATE_WAIT };
        let max_wait_ms = if is_calm { calm } else { SHORT_WAIT }.as_millis() as i32;
        FetchRequest { max_bytes, min_bytes: 1, max_wait_ms, ..request }
    }

    /// Drops the partitions that were taken away, and has new and changed ones opened. Returns their slots.
    fn take_update(&mut self) -> BTreeSet<usize> {
        let update = std::mem::take(&mut *self.inbox.update.lock());
        let mut updated = BTreeSet::new();
        for ((topic, index), at) in update {
            let known = self.slots.get(&(Uuid::ZERO, topic, index)).copied();
            let slot = known.unwrap_or(self.assigned.len());
            self.cursors.remove(&slot);
            self.closed.remove(&slot);
            self.session.set(slot, None);
            updated.insert(slot);
            let Some(at) = at else { continue };
            self.slots.extend(keys(&at).map(|key| (key, slot)));
            match self.assigned.get_mut(slot) {
                Some(earlier) => {
                    // The session has the partition under the earlier ID.
                    if earlier.source_id != at.source_id {
                        self.slots.remove(&(earlier.source_id, Str::new(), index));
                        self.session.restart();
                    }
                    *earlier = at;
                }
                None => self.assigned.push(at),
            }
            self.closed.insert(slot, None);
            self.open_at = self.source.env().now();
        }
        updated
    }

    /// Hands the partitions back to their leaders, if this broker is a follower.
    fn leave_follower(&self, reason: &dyn std::fmt::Display) {
        if self.id.role == Role::Follower {
            self.shared.replicas.lock().fall_back(reason, self.source.env().now());
            self.shared.refresh.notify_one();
        }
    }

    /// Compares the follower's high watermarks with those of the leaders, when that is due.
    async fn check_follower(&self) {
        let now = self.source.env().now();
        let Some(first) = self.assigned.first() else { return };
        if !self.shared.replicas.lock().is_expired(&first.key(), now) {
            return;
        }
        let asked = self.assigned.iter().map(|it| (it.key(), LATEST)).collect();
        let mut ends =
            Admin::new(&self.source).list_offsets(asked, false).await.unwrap_or_default();
        for at in &self.assigned {
            let Some(Ok(end)) = ends.remove(&at.key()) else {
                return self.leave_follower(&"a leader does not report its end offset");
            };
            self.redirect(at, self.id.broker, end.offset);
        }
        if self.shared.replicas.lock().rack(now).is_empty() {
            self.shared.refresh.notify_one();
        }
    }

    fn redirect(&self, at: &Assigned, broker: i32, high_watermark: i64) {
        let redirect = Redirect { broker, leader_epoch: at.leader_epoch, high_watermark };
        self.shared.replicas.lock().redirect(at.key(), redirect, self.source.env().now());
    }

    fn error(&self) -> Option<String> {
        let mut errors =
            self.closed.iter().filter_map(|(slot, error)| Some((slot, error.as_ref()?)));
        let ((slot, error), others) = (errors.next()?, errors.count());
        let others =
            if others > 0 { format!(" and {others} other partitions") } else { String::new() };
        Some(format!("{}{others}: {error}", self.assigned[*slot]))
    }

    async fn open(&mut self) {
        let slots: Vec<usize> = self.closed.keys().copied().collect();
        for some in slots.chunks(CONCURRENCY) {
            let opened =
                join_all(some.iter().map(|slot| self.target.open(&self.assigned[*slot]))).await;
            for (slot, cursor) in some.iter().zip(opened) {
                match cursor {
                    Ok(cursor) => self.place(*slot, cursor),
                    Err(error) => self.close(*slot, format!("cannot append: {error}")),
                }
            }
        }
        let env = self.source.env();
        self.open_at = env.now() + self.backoff.next(env.random());
    }

    fn place(&mut self, slot: usize, cursor: Cursor) {
        self.session.set(slot, Some((cursor.fetch_offset(), cursor.epoch)));
        self.session.ask_anew(slot);
        self.closed.remove(&slot);
        self.cursors.insert(slot, cursor);
    }

    fn close(&mut self, slot: usize, error: String) {
        self.cursors.remove(&slot);
        self.session.set(slot, None);
        // A leader may have changed.
        self.shared.refresh.notify_one();
        self.closed.insert(slot, Some(error));
    }

    /// Returns the appends that failed, with their errors.
    async fn append(
        &self,
        mut appends: Vec<(usize, Append)>,
        requested_at: Instant,
    ) -> Vec<(usize, String)> {
        let topics = appends.iter().map(|(slot, _)| &self.assigned[*slot].topic);
        if !self.id.copies_schemas
            && let Err(topic) = self.shared.registries.wait_for(topics, requested_at).await
        {
            let error = format!("the schemas in topic {topic} are not copied yet");
            return appends.into_iter().map(|(slot, _)| (slot, error.clone())).collect();
        }
        let mut failed = Vec::new();
        while !appends.is_empty() {
            let some = appends.split_off(appends.len().saturating_sub(CONCURRENCY));
            let sent = some.into_iter().map(|(slot, append)| async move {
                let error = self.target.append(&self.assigned[slot], append).await.err()?;
                Some((slot, explain_append(&error)))
            });
            failed.extend(join_all(sent).await.into_iter().flatten());
        }
        failed
    }

    async fn accept(&mut self, response: FetchResponse) -> Vec<(usize, Append)> {
        let (mut appends, mut out_of_range, mut last) = (Vec::new(), BTreeSet::new(), None);
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, topic.topic.clone(), data.partition_index);
                let slot = self.slots.get(&key).filter(|slot| self.cursors.contains_key(slot));
                let Some(slot) = slot.copied() else { continue };
                match raw_fetch::read(&data) {
                    Ok(records) => match self.advance(slot, &data, records) {
                        Ok(append) => {
                            if let Some(offset) = self.compacted_below(slot)
                                && let Err(error) = Box::pin(self.record_gap(slot, offset)).await
                            {
                                self.close(slot, error.to_string());
                                continue;
                            }
                            last = append.as_ref().map(|_| slot).or(last);
                            appends.extend(append.map(|append| (slot, append)));
                        }
                        Err(stop) => self.stop(slot, &stop).await,
                    },
                    Err(ReadError::Diverged) => {
                        let stop = self.cursors[&slot].truncated();
                        self.stop(slot, &stop).await;
                    }
                    Err(error) if self.id.role == Role::Follower => {
                        self.leave_follower(&error);
                        self.close(slot, CHANGING_REPLICA.to_owned());
                    }
                    Err(ReadError::Redirected(broker)) => {
                        self.redirect(&self.assigned[slot], broker, data.high_watermark);
                        self.close(slot, CHANGING_REPLICA.to_owned());
                    }
                    Err(ReadError::OutOfRange) => {
                        out_of_range.insert(slot);
                    }
                    Err(error) => self.close(slot, format!("cannot fetch: {error}")),
                }
            }
        }
        self.session.answered(response.session_id, last);
        if self.closed.is_empty() && !appends.is_empty() {
            self.backoff.reset();
        }
        if !out_of_range.is_empty() {
            self.follow_starts(out_of_range).await;
        }
        appends
    }

    fn advance(
        &mut self,
        slot: usize,
        data: &PartitionData,
        records: Bytes,
    ) -> Result<Option<Append>, Stop> {
        let Some(cursor) = self.cursors.get_mut(&slot) else { return Ok(None) };
        let (context, at) = (&self.shared.context, &self.assigned[slot]);
        if self.id.role == Role::Follower {
            self.shared.replicas.lock().reached(&at.key(), data.high_watermark);
        }
        let gaps_are_unsafe = at.tombstone_retention_ms.is_some_and(|retention| {
            let synced_ms = context.store.with(&context.name, |state| state.synced_ms(&at.topic));
            let behind_ms = context.now_ms() - synced_ms;
            behind_ms > retention && (cursor.is_resuming || behind_ms > SLOW_MS)
        });
        let PartitionData { high_watermark, log_start_offset: start, .. } = *data;
        let log_start_offset = if at.follows_log_start(context) { start } else { 0 };
        let append = cursor
            .accept(&Fetched { records, high_watermark, log_start_offset }, gaps_are_unsafe)?;
        self.session.set(slot, Some((cursor.fetch_offset(), cursor.epoch)));
        Ok(append)
    }

    /// Continues at the source's log start where that is beyond the mirror.
    async fn follow_starts(&mut self, slots: BTreeSet<usize>) {
        let asked = slots.iter().map(|slot| (self.assigned[*slot].key(), EARLIEST)).collect();
        let mut starts =
            Admin::new(&self.source).list_offsets(asked, false).await.unwrap_or_default();
        for slot in slots {
            let found = (self.cursors.remove(&slot), starts.remove(&self.assigned[slot].key()));
            let (Some(mut cursor), Some(Ok(start))) = found else {
                self.close(slot, "cannot find the source's log start offset".to_owned());
                continue;
            };
            // A first copy misses nothing, unless the last cut needs these records.
            let is_needed =
                cursor.is_empty() && self.assigned[slot].needs_first_records(&self.shared.context);
            match cursor.out_of_range(start.offset) {
                Ok(None) if is_needed => self.skip(slot, (0, start.offset - 1)).await,
                Ok(None) => self.place(slot, cursor),
                Ok(Some(gap)) => self.skip(slot, gap).await,
                Err(stop) => self.stop(slot, &stop).await,
            }
        }
    }

    /// Goes on after offsets that are lost.
    async fn skip(&mut self, slot: usize, (first, last): (i64, i64)) {
        let text = format!("the source deleted offsets {first} to {last} before they were copied");
        if let Err(error) = self.record(slot, text, None).await {
            return self.close(slot, error.to_string());
        }
        if is_repartition(&self.assigned[slot].topic)
            && let Err(error) = Box::pin(self.record_gap(slot, last + 1)).await
        {
            return self.close(slot, error.to_string());
        }
        match self.target.abort_transactions(&self.assigned[slot]).await {
            Ok(mut cursor) if cursor.fetch_offset() <= last + 1 => {
                let _ = cursor.out_of_range(last + 1);
                self.place(slot, cursor);
            }
            // The abort markers have taken offsets of the source's records.
            Ok(_) => self.stop(slot, &Stop::Diverged(last + 1)).await,
            Err(error) => self.close(slot, format!("cannot append: {error}")),
        }
    }

    async fn stop(&mut self, slot: usize, stop: &Stop) {
        // Only the leader's log is a reason to stop.
        if self.id.role == Role::Follower {
            self.leave_follower(stop);
            return self.close(slot, stop.to_string());
        }
        self.cursors.remove(&slot);
        self.session.set(slot, None);
        if let Err(error) = self.record(slot, stop.to_string(), Some(stop)).await {
            self.close(slot, format!("{stop}; {error}"));
        }
    }

    fn compacted_below(&mut self, slot: usize) -> Option<i64> {
        self.assigned[slot].tombstone_retention_ms?;
        self.cursors.get_mut(&slot)?.gap_below.take()
    }

    /// Keeps the coordinator from storing an exact cut that needs the missing records.
    async fn record_gap(&self, slot: usize, offset: i64) -> Result<(), Error> {
        let (context, at) = (&self.shared.context, &self.assigned[slot]);
        let (key, gap) =
            (format!("{}/{}", at.topic, at.index), Gap { added_ms: at.added_ms, offset });
        if !context.link.options.is_standby()
            || context.store.with(&context.name, |state| state.gaps.get(&key) == Some(&gap))
        {
            return Ok(());
        }
        context.store.write(vec![Key::Gap(&key).put(&context.name, &gap)]).await
    }

    async fn record(&self, slot: usize, text: String, stop: Option<&Stop>) -> Result<(), Error> {
        let (context, at) = (&self.shared.context, &self.assigned[slot]);
        tracing::warn!("mirror link {}: {at}: {text}", context.name);
        let finding = Finding {
            local_id: id_text(at.local_id),
            text,
            is_stopped: stop.is_some(),
            needs_new_copy: matches!(stop, Some(Stop::MissedTombstones(_))),
            time_ms: context.now_ms(),
        };
        let key = format!("{}/{}", at.topic, at.index);
        context.store.write(vec![Key::Finding(&key).put(&context.name, &finding)]).await
    }
}

/// A response names a partition's topic either by ID or by name.
fn keys(at: &Assigned) -> [(Uuid, Str, i32); 2] {
    [(at.source_id, Str::new(), at.index), (Uuid::ZERO, at.topic.clone(), at.index)]
}

fn explain_append(error: &client_core::Error) -> String {
    match error {
        // Corruption in transit passes; on the source's disk it stays visible as this error.
        client_core::Error::Refused { code: ErrorCode::InvalidRecord, message } => {
            format!("the source has sent an invalid batch: {message}")
        }
        error => format!("cannot append: {error}"),
    }
}
