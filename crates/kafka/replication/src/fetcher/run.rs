//! The loop of one fetcher.

use std::sync::Arc;
use std::time::Duration;

use env::{Backoff, Env, Instant};
use replica::{EpochEndOffset, LogOffsets, Refusal};
use tokio::sync::mpsc;
use wire::messages::fetch_request::ReplicaState;
use wire::messages::fetch_response::PartitionData;
use wire::messages::{FetchRequest, FetchResponse};
use wire::{ErrorCode, Records, Response};

use super::disk_waits::{DiskEvent, DiskWaits};
use super::partitions::Partitions;
use super::session::Session;
use super::{FetcherId, FetcherSettings, Fetchers, Key, LeaderLosses, Order, ToLeaders};
use crate::error::AppendError;
use crate::partition::{Cut, Fetched, Following};

/// The initial backoff, which doubles with each further failure.
const BACKOFF: Duration = Duration::from_millis(20);

/// The result of a truncation.
struct CutDone {
    key: Key,
    leader_epoch: i32,
    result: Result<(), AppendError>,
}

/// Fetches the partitions of one leader.
pub(super) struct Fetcher {
    env: Env,
    pub(super) id: FetcherId,
    pub(super) node_id: i32,
    broker_epoch: i64,
    settings: Arc<dyn Fn() -> FetcherSettings + Send + Sync>,
    pub(super) leaders: Arc<dyn ToLeaders>,
    orders: mpsc::UnboundedReceiver<Order>,
    cutting: mpsc::UnboundedSender<CutDone>,
    cuts: mpsc::UnboundedReceiver<CutDone>,
    pub(super) partitions: Partitions,
    disk_waits: DiskWaits,
    session: Session,
    /// Consecutive failed requests.
    failures: u32,
    losses: Arc<LeaderLosses>,
}

impl Fetcher {
    pub(super) fn new(
        fetchers: &Fetchers,
        id: FetcherId,
        leaders: Arc<dyn ToLeaders>,
        orders: mpsc::UnboundedReceiver<Order>,
    ) -> Self {
        let (cutting, cuts) = mpsc::unbounded_channel();
        Self {
            env: fetchers.env.clone(),
            id,
            node_id: fetchers.node_id,
            broker_epoch: fetchers.broker_epoch,
            settings: Arc::clone(&fetchers.settings),
            leaders,
            orders,
            cutting,
            cuts,
            partitions: Partitions::default(),
            disk_waits: DiskWaits::new(fetchers.env.now()),
            session: Session::default(),
            failures: 0,
            losses: Arc::clone(&fetchers.losses),
        }
    }

    /// Fetches until the `orders` channel is closed.
    pub(super) async fn run(mut self) {
        loop {
            let settings = (self.settings)();
            let now = self.env.now();
            self.partitions.resume_paused(now);
            let Some(request) = self.next_request(&settings, now) else {
                let timers = [self.partitions.next_resumed(), self.disk_waits.held_until(now)];
                if !self.wait_until(timers.into_iter().flatten().min()).await {
                    return;
                }
                continue;
            };
            let mut answer = self.leaders.send(self.id, request.into(), settings.timeout);
            let answer = loop {
                tokio::select! {
                    biased;
                    goes_on = self.news() => if !goes_on { return },
                    answer = &mut answer => break answer,
                }
            };
            let failed = match answer {
                Ok(Response::Fetch(response)) => self.take_in(response, &settings).await,
                Ok(_) => Some("unexpected response type".to_owned()),
                Err(error) => Some(error.to_string()),
            };
            if !self.judge(failed, &settings).await {
                return;
            }
        }
    }

    /// The next fetch; `None` if there is nothing to fetch now.
    fn next_request(&mut self, settings: &FetcherSettings, now: Instant) -> Option<FetchRequest> {
        if !self.partitions.is_any_fetched() {
            return None;
        }
        let named = self.partitions.name(self.session, settings.partition_max_bytes);
        for key in named.busy {
            self.pause(key, settings);
        }
        for (key, following) in named.unflushed {
            self.disk_waits.add_flush(key, following, now);
        }
        for (key, following) in named.to_checkpoint {
            self.disk_waits.add_checkpoint(key, &following, now);
        }
        let needs_position = self.session.is_full()
            || !self.partitions.is_any_fetched()
            || self.disk_waits.held_until(now).is_some();
        if named.topics.is_empty() && needs_position {
            return None;
        }
        // Shorten the long poll, so that paused partitions resume on time.
        let resumed = self.partitions.next_resumed();
        let left = resumed.map(|at| at.saturating_duration_since(now));
        let wait = settings.wait_max.min(left.unwrap_or(settings.wait_max));
        let wait = wait.min(self.disk_waits.on_fetch(now, self.session.is_full()));
        let replica_state = ReplicaState {
            replica_id: self.node_id,
            replica_epoch: self.broker_epoch,
            ..ReplicaState::default()
        };
        Some(FetchRequest {
            replica_state,
            // Rounded up: a wait of 0 for the last fraction of a pause would fetch in a busy loop.
            max_wait_ms: i32::try_from(wait.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX),
            min_bytes: settings.min_bytes,
            max_bytes: settings.response_max_bytes,
            session_id: self.session.id,
            session_epoch: self.session.epoch,
            topics: named.topics,
            forgotten_topics_data: self.partitions.take_forgotten(),
            ..FetchRequest::default()
        })
    }

    /// Processes a fetch response. Returns its top-level error, if any.
    async fn take_in(
        &mut self,
        response: FetchResponse,
        settings: &FetcherSettings,
    ) -> Option<String> {
        match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => self.session.answered(response.session_id),
            Some(
                ErrorCode::FetchSessionIdNotFound
                | ErrorCode::InvalidFetchSessionEpoch
                | ErrorCode::FetchSessionTopicIdError,
            ) if !self.session.is_full() => {
                self.session.reset();
                return None;
            }
            error => return Some(format!("the fetch request failed with {error:?}")),
        }
        let mut out_of_range = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(following) = self.partitions.asked(key).cloned() else { continue };
                if data.error_code == ErrorCode::OffsetOutOfRange.code() {
                    out_of_range.push((key, following));
                    continue;
                }
                self.take(key, following, data, settings);
            }
        }
        if !out_of_range.is_empty() {
            self.enter_ranges(out_of_range, settings).await;
        }
        None
    }

    /// Processes the response for one partition.
    fn take(
        &mut self,
        key: Key,
        following: Following,
        data: PartitionData,
        settings: &FetcherSettings,
    ) {
        if data.error_code != ErrorCode::None.code() {
            if data.error_code == ErrorCode::OffsetMovedToTieredStorage.code() {
                return self.rebuild(key, following, data.log_start_offset, settings);
            }
            let error = ErrorCode::from_code(data.error_code);
            tracing::debug!("cannot fetch {:?} yet: {error:?}", following.partition());
            self.pause(key, settings);
            return;
        }
        let now_ms = self.env.clock().wall_ms();
        if data.diverging_epoch.epoch >= 0 {
            let (epoch, end_offset) = (data.diverging_epoch.epoch, data.diverging_epoch.end_offset);
            return match following.cut_for(EpochEndOffset { epoch, end_offset }, now_ms) {
                Ok(None) => self.partitions.fetched(key),
                Ok(Some(cut)) => self.cut(key, following, cut),
                Err(error) => self.on_error(key, &following, &error, settings),
            };
        }
        if following.may_diverge_below(data.log_start_offset, data.snapshot_id.epoch) {
            return self.cut(key, following, Cut::Clear);
        }
        let fetched = Fetched {
            records: data.records.as_ref().and_then(Records::as_bytes).cloned().unwrap_or_default(),
            arrived_ms: arrived_ms(&data),
            high_watermark: data.high_watermark,
            log_start_offset: data.log_start_offset,
        };
        match following.append(&fetched, now_ms) {
            Ok(bytes) => {
                self.partitions.fetched(key);
                let pause = following.partition().throttle_follower(bytes);
                if !pause.is_zero() {
                    self.partitions.pause(key, self.env.now() + pause);
                }
            }
            Err(AppendError::Log(log::Error::UnexpectedOffset { offset, expected }))
                if offset < expected && following.is_empty() =>
            {
                self.cut(key, following, Cut::BeginWith(fetched));
            }
            Err(error) => self.on_error(key, &following, &error, settings),
        }
    }

    /// Truncates a log on a blocking thread.
    pub(super) fn cut(&mut self, key: Key, following: Following, cut: Cut) {
        self.partitions.cut(key);
        let (done, clock) = (self.cutting.clone(), self.env.clock().clone());
        let cutting = self.env.blocking(move || {
            let result = following.cut(&cut, clock.wall_ms());
            // The fetcher may have ended.
            let _ = done.send(CutDone { key, leader_epoch: following.leader_epoch(), result });
        });
        // Awaited in a task, so that a panic is reported.
        drop(self.env.spawn("cut a log", cutting));
    }

    /// Rebuilds a log's state from remote storage. Meanwhile it counts as being truncated.
    fn rebuild(
        &mut self,
        key: Key,
        following: Following,
        log_start: i64,
        settings: &FetcherSettings,
    ) {
        let partition = Arc::clone(following.partition());
        let Some(tiering) = partition.context.tiering.get().filter(|_| partition.is_tiered())
        else {
            // The topic's new settings may not have arrived yet.
            if self.pause(key, settings) == 10 {
                tracing::error!(
                    "cannot replicate {partition:?} without tiered storage on this broker"
                );
            }
            return;
        };
        self.partitions.cut(key);
        let (done, leader_epoch) = (self.cutting.clone(), following.leader_epoch());
        tiering.rebuild(following, log_start, move |is_done| {
            // The failure is reported; this error makes the fetcher retry after a pause.
            let result =
                is_done.then_some(()).ok_or(AppendError::Refused(Refusal::NotLeaderOrFollower));
            let _ = done.send(CutDone { key, leader_epoch, result });
        });
    }

    fn on_cut(&mut self, done: CutDone) {
        let CutDone { key, leader_epoch, result } = done;
        let Some(following) = self.partitions.being_cut(key, leader_epoch).cloned() else { return };
        match result {
            Ok(()) => self.partitions.resume(key),
            Err(error) => self.on_error(key, &following, &error, &(self.settings)()),
        }
    }

    /// Also takes the other waits that are over, so that one fetch reports all of them.
    fn on_disk_event(&mut self, event: DiskEvent) {
        self.partitions.on_disk_event(event);
        while let Some(event) = self.disk_waits.try_next() {
            self.partitions.on_disk_event(event);
        }
    }

    fn on_error(
        &mut self,
        key: Key,
        following: &Following,
        error: &AppendError,
        settings: &FetcherSettings,
    ) {
        let passes = match error {
            AppendError::Log(error) => {
                !error.is_offline() && !matches!(error, log::Error::Closed { .. })
            }
            error => error.is_of_a_cut(),
        };
        if !passes {
            return self.partitions.give_up(key, error);
        }
        let failures = self.pause(key, settings);
        if failures == 1 && !error.is_of_a_cut() {
            let (partition, leader) = (following.partition(), self.id.leader);
            tracing::warn!(
                "cannot append records from broker {leader} to {partition:?}, retrying: {error}"
            );
        }
    }

    /// Pauses a partition for a backoff. Returns its number of consecutive failures.
    pub(super) fn pause(&mut self, key: Key, settings: &FetcherSettings) -> u32 {
        let failures = self.partitions.count_failure(key);
        self.partitions.pause(key, self.env.now() + pause_after(failures, settings, &self.env));
        failures
    }

    /// Backs off if the request failed. Returns whether the fetcher keeps running.
    async fn judge(&mut self, failed: Option<String>, settings: &FetcherSettings) -> bool {
        let leader = self.id.leader;
        let Some(reason) = failed else {
            if self.failures > 0 {
                self.losses.found(leader);
            }
            if self.failures > 1 {
                tracing::info!("resumed fetching from broker {leader}");
            }
            self.failures = 0;
            return true;
        };
        self.session.reset();
        self.failures = self.failures.saturating_add(1);
        // A request to a silent host times out long after its partitions have moved. No client
        // waits for a successor then, and none must be sent to that host.
        if self.failures == 1 && !self.partitions.is_empty() {
            self.losses.lost(leader, self.env.now());
        }
        if self.failures == 2 {
            tracing::warn!("cannot fetch from broker {leader}: {reason}");
        }
        let until = self.env.now() + pause_after(self.failures, settings, &self.env);
        while self.env.now() < until {
            if !self.wait_until(Some(until)).await {
                return false;
            }
        }
        true
    }

    /// As [`news`](Self::news), but returns at `until` at the latest.
    async fn wait_until(&mut self, until: Option<Instant>) -> bool {
        let env = self.env.clone();
        let Some(until) = until else { return self.news().await };
        tokio::select! {
            biased;
            goes_on = self.news() => goes_on,
            () = env.sleep_until(until) => true,
        }
    }

    /// Handles the next command or finished disk I/O. Returns whether the fetcher keeps running.
    async fn news(&mut self) -> bool {
        let awaits_disk = !self.disk_waits.is_empty();
        tokio::select! {
            biased;
            order = self.orders.recv() => match order {
                Some(Order::Follow(key, following)) => self.partitions.follow(key, following),
                Some(Order::Leave(key)) => self.partitions.leave(key),
                None => return false,
            },
            // The fetcher holds a sender itself, so this channel never closes.
            Some(done) = self.cuts.recv() => self.on_cut(done),
            Some(event) = self.disk_waits.next(), if awaits_disk => self.on_disk_event(event),
        }
        true
    }
}

fn arrived_ms(data: &PartitionData) -> Option<i64> {
    let mut tags = data.unknown_tagged_fields.as_slice().iter();
    let (_, value) = tags.find(|(tag, _)| *tag == wire::extension::tag::ARRIVED)?;
    value[..].try_into().ok().map(i64::from_be_bytes)
}

fn pause_after(failures: u32, settings: &FetcherSettings, env: &Env) -> Duration {
    Backoff::delay(BACKOFF, settings.backoff_max, failures.saturating_sub(1), env.random())
}

/// The range of a leader's log.
pub(super) fn range(log_start_offset: i64, log_end_offset: i64) -> LogOffsets {
    LogOffsets { log_start_offset, log_end_offset, committable_offset: log_end_offset }
}
