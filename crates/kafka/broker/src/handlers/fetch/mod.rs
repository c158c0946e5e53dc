//! Fetch: file ranges for consumers and followers (kafka-semantics F, kafka-apis 35–43).

mod ask;
mod plan;
mod respond;
mod search;

use std::sync::Arc;
use std::time::Duration;

use env::{Instant, watch};
use net::Connection;
use replication::{Changes, Parked, Visibility};
use requests::{Handled, Reply};
use tier::read_failure;
use wire::ErrorCode;
use wire::messages::{FetchRequest, FetchResponse};

use crate::connection::ConnectionState;
use crate::fetch_session::{FetchContext, LastFetch, NO_SESSION, TRACKED_PARTITIONS_MIN};
use crate::request::Request;
use crate::state::Broker;
use crate::{deleted_fetches, isolation};

use plan::{Outcome, Plan};
use search::Search;

/// `isolation_level` of a consumer that sees records of open transactions.
const READ_UNCOMMITTED: i8 = 0;
/// `isolation_level` of a consumer that reads only up to the last stable offset.
const READ_COMMITTED: i8 = 1;

/// The maximum fetch wait of a follower that may not have seen a leadership change yet. Until it
/// fetches a new partition, no `acks=all` write to that partition can complete.
const WAIT_OF_UNAWARE: Duration = Duration::from_millis(20);
/// How long after a leadership change followers may still have stale metadata.
const UNAWARE: Duration = Duration::from_secs(1);

/// Reads the available records, and waits if they total less than `min_bytes`.
pub(crate) fn handle(
    request: Request,
    message: FetchRequest,
) -> Handled<FetchResponse, impl Future<Output = Reply<FetchResponse>> + Send> {
    let follower = follower(request.version, &message);
    let (visibility, search) = match validate(&message, follower.is_some()) {
        Ok(valid) => valid,
        Err(error) => {
            return Handled::Done(Reply::Send(respond::refused(request.version, message, error)));
        }
    };
    if let Some((broker_id, _)) = follower {
        request.broker.replicas.heard_follower(broker_id);
        request.note_node();
    }
    let limits = Limits::new(&request, &message, follower.is_some());
    let wait = Wait::new(&request, message.max_wait_ms, follower.is_some());
    let rack = plan::rack(&request, &message.rack_id);
    let explains = read_failure::from_tags(&message.unknown_tagged_fields).is_some();
    let replica_ids = [message.replica_id, message.replica_state.replica_id];
    let skips_missing = replica_ids.contains(&wire::offset_spec::DEBUGGING_CONSUMER);
    let ask = ask::from_wire(request.version, message, follower.is_some());
    let now_ms = request.broker.env.clock().wall_ms();
    let context = match request.broker.fetch_sessions.begin(ask, now_ms) {
        Ok(context) => context,
        Err(error) => {
            let error_code = error.code();
            let refused = FetchResponse { error_code, ..FetchResponse::default() };
            return Handled::Done(Reply::Send(refused));
        }
    };
    let mut fetch = Fetch { request, context, limits, wait, explains, last: None, search };
    let is_tracked = follower.is_some() || rack.is_none() && fetch.may_skip_idle_partitions();
    let permissions = || crate::feed::permission_stamp(&fetch.request);
    let changes = fetch.context.track(is_tracked.then_some(visibility), &permissions, now_ms);
    let (mut plan, mut outcomes) = match &changes {
        Some(_) => fetch.read_changes(visibility, follower),
        None => {
            let mut plan = Plan::new(&fetch.request, &fetch.context, visibility, follower);
            plan.skips_missing = skips_missing;
            plan.is_search = fetch.search.is_some();
            let plan = plan.prefer(rack);
            fetch.last = fetch.take_last(&plan, now_ms);
            let outcomes = match &mut fetch.last {
                Some(last) => plan.read_after(last, fetch.limits.max_bytes),
                None => plan.read(fetch.limits.max_bytes),
            };
            (plan, outcomes)
        }
    };
    let has_no_replica = plan.replicas().next().is_none()
        && (changes.is_none() || follower.is_none() && plan.len() == fetch.context.partitions());
    let is_over = fetch.is_over(&outcomes) || has_no_replica;
    let is_ready = is_over && fetch.search.is_none();
    if is_ready && plan.deleted_fetches(&fetch.request, &outcomes).is_empty() {
        return Handled::Done(fetch.reply(plan, outcomes));
    }
    Handled::Waits(async move {
        match changes {
            _ if is_over => {}
            Some(changes) => {
                (plan, outcomes) = fetch.await_changes(&changes, &plan, &outcomes).await
            }
            None => outcomes = fetch.await_records(&plan, outcomes).await,
        }
        announce_deleted(&fetch.request, plan.deleted_fetches(&fetch.request, &outcomes)).await;
        fetch.run_search(&plan, &mut outcomes).await;
        fetch.reply(plan, outcomes)
    })
}

/// Returns how far the sender may read, and what it searches for.
fn validate(
    message: &FetchRequest,
    is_follower: bool,
) -> Result<(Visibility, Option<Box<Search>>), ErrorCode> {
    let visibility = match message.isolation_level {
        _ if is_follower => Visibility::LogEnd,
        READ_COMMITTED => Visibility::LastStable,
        READ_UNCOMMITTED => Visibility::HighWatermark,
        _ => return Err(ErrorCode::UnknownServerError),
    };
    Ok((visibility, Search::of(message, is_follower)?.map(Box::new)))
}

/// The group coordinators must know of a fetch of deleted records before its consumer commits.
async fn announce_deleted(request: &Request, fetches: Vec<deleted_fetches::DeletedFetch>) {
    if !fetches.is_empty() {
        Box::pin(deleted_fetches::announce(request, fetches)).await;
    }
}

/// The size bounds of a response.
struct Limits {
    min_bytes: i64,
    /// If negative, nothing can be read.
    max_bytes: i32,
}

impl Limits {
    fn new(request: &Request, message: &FetchRequest, is_of_follower: bool) -> Self {
        let server_max = request.broker.config().fetch.fetch_max_bytes;
        let limits = request.limits.as_ref().filter(|_| !is_of_follower);
        let quota_max = limits.map_or(i32::MAX, |limits| limits.fetch_bytes_max());
        let max_bytes = message.max_bytes.min(server_max).min(quota_max);
        Self { min_bytes: i64::from(message.min_bytes.min(max_bytes)), max_bytes }
    }
}

/// The follower's node id and broker epoch; `None` for consumers (kafka-apis 42).
fn follower(version: i16, message: &FetchRequest) -> Option<(i32, i64)> {
    let state = &message.replica_state;
    let (id, epoch) = match version {
        15.. => (state.replica_id, state.replica_epoch),
        _ => (message.replica_id, -1),
    };
    (id >= 0).then_some((id, epoch))
}

/// How long a fetch may wait for records.
struct Wait {
    began: Instant,
    longest: Duration,
    /// For follower fetches: the time of this broker's last leadership change.
    led_since: Option<watch::Receiver<Option<Instant>>>,
}

impl Wait {
    fn new(request: &Request, max_wait_ms: i32, is_of_follower: bool) -> Self {
        let Broker { env, replicas, .. } = &*request.broker;
        Self {
            began: env.now(),
            longest: Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0)),
            led_since: is_of_follower.then(|| replicas.led_since()),
        }
    }

    fn deadline(&mut self) -> Instant {
        let changed_at = self.led_since.as_mut().and_then(|since| *since.borrow_and_update());
        match changed_at {
            Some(changed_at) if self.began < changed_at + UNAWARE => {
                self.began + self.longest.min(WAIT_OF_UNAWARE)
            }
            _ => self.began + self.longest,
        }
    }

    /// Waits until the deadline, or until a leadership change may have moved it.
    async fn over(&mut self, connection: &Connection, deadline: Instant) {
        let changed = async {
            match &mut self.led_since {
                // The sender lives as long as the broker.
                Some(since) => _ = since.changed().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = changed => {}
            () = connection.reached(deadline) => {}
        }
    }
}

/// A fetch with resolved partitions. It reads until there are enough bytes, a partition's result
/// must be returned immediately, or the wait times out (kafka-semantics 75).
struct Fetch {
    request: Request,
    context: FetchContext,
    limits: Limits,
    wait: Wait,
    /// Whether the client requested the cause of remote read failures.
    explains: bool,
    /// Has a position for each partition of the plan. The reply returns it to the connection.
    last: Option<Box<LastFetch>>,
    search: Option<Box<Search>>,
}

impl Fetch {
    /// Whether a consumer may read only changed partitions. Every change then wakes the
    /// fetch, so one byte must complete it. An isolated broker judges by all partitions' errors.
    fn may_skip_idle_partitions(&self) -> bool {
        self.limits.min_bytes == 1 && !self.request.broker.replicas.are_isolated()
    }

    /// Takes the connection's last fetch, if this one has no session and may skip idle partitions.
    fn take_last(&self, plan: &Plan, now_ms: i64) -> Option<Box<LastFetch>> {
        let is_eligible = self.context.is_sessionless()
            && plan.len() >= TRACKED_PARTITIONS_MIN
            && !self.wait.longest.is_zero()
            && self.may_skip_idle_partitions();
        if !is_eligible {
            return None;
        }
        let reader = plan.plain_reader()?;
        let last = self.request.connection.state::<ConnectionState>()?.last_fetch.lock().take();
        let mut last = last
            .filter(|last| last.reader() == reader)
            .unwrap_or_else(|| self.request.broker.fetch_sessions.new_last_fetch(reader));
        last.begin(plan.replicas(), now_ms).then_some(last)
    }

    /// Whether the fetch completes with these outcomes.
    fn is_over(&mut self, outcomes: &[Outcome]) -> bool {
        if is_enough(outcomes, &self.limits) {
            return true;
        }
        let broker = &self.request.broker;
        if broker.replicas.tiering().is_some() && outcomes.iter().any(Outcome::is_loading) {
            let wait_ms = broker.config().remote_log.fetch_max_wait_ms.unsigned_abs();
            self.wait.longest = self.wait.longest.max(Duration::from_millis(wait_ms.into()));
        }
        self.wait.longest.is_zero() || broker.env.now() >= self.wait.deadline()
    }

    /// Waits for records of the plan, whose last read had these outcomes.
    async fn await_records(&mut self, plan: &Plan, mut outcomes: Vec<Outcome>) -> Vec<Outcome> {
        let broker = Arc::clone(&self.request.broker);
        let _waiting = broker.waiting_fetches.enter();
        loop {
            let registered = match &mut self.last {
                Some(last) => Registered::Subscribed(last.watch(plan.replicas())),
                None => Registered::park(plan, self.limits.min_bytes),
            };
            // Read again, or a change between the last read and registration would be missed.
            plan.read_again(&mut outcomes, self.limits.max_bytes);
            if self.is_over(&outcomes) {
                return outcomes;
            }
            let deadline = self.wait.deadline();
            let is_woken = tokio::select! {
                biased;
                () = registered.woken(&outcomes) => true,
                () = self.wait.over(&self.request.connection, deadline) => false,
            };
            drop(registered);
            if is_woken {
                plan.read_again(&mut outcomes, self.limits.max_bytes);
            } else {
                // On timeout, reread every partition to catch changes that raised no event.
                outcomes = plan.read(self.limits.max_bytes);
            }
            if self.is_over(&outcomes) {
                return outcomes;
            }
        }
    }

    /// Like `await_records`, for a session that reads only changed partitions.
    async fn await_changes(
        &mut self,
        changes: &Changes,
        first_plan: &Plan,
        first_outcomes: &[Outcome],
    ) -> (Plan, Vec<Outcome>) {
        let broker = Arc::clone(&self.request.broker);
        let _waiting = broker.waiting_fetches.enter();
        loop {
            let deadline = self.wait.deadline();
            tokio::select! {
                biased;
                () = changes.woken() => {}
                () = self.wait.over(&self.request.connection, deadline) => {}
            }
            let (plan, outcomes) =
                self.read_changes(first_plan.visibility(), first_plan.follower());
            // A partition that was deleted during the wait is reported at once.
            if self.is_over(&outcomes) || unknown(&outcomes) > unknown(first_outcomes) {
                return (plan, outcomes);
            }
        }
    }

    fn read_changes(
        &self,
        visibility: Visibility,
        follower: Option<(i32, i64)>,
    ) -> (Plan, Vec<Outcome>) {
        let plan = Plan::new(&self.request, &self.context, visibility, follower);
        // Subscribe first, so that later changes are recorded whether or not the read sees them.
        self.context.watch(plan.watched());
        let outcomes = plan.read(self.limits.max_bytes);
        (plan, outcomes)
    }

    async fn run_search(&mut self, plan: &Plan, outcomes: &mut [Outcome]) {
        if let Some(search) = &mut self.search {
            Box::pin(search.run(&self.request, plan, outcomes, self.limits.max_bytes)).await;
        }
    }

    fn reply(&mut self, plan: Plan, mut outcomes: Vec<Outcome>) -> Reply<FetchResponse> {
        let (request, context) = (&self.request, &self.context);
        if let Some(mut last) = self.last.take()
            && let Some(state) = request.connection.state::<ConnectionState>()
        {
            plan.remember(&mut last, &outcomes);
            *state.last_fetch.lock() = Some(last);
        }
        plan.count(&request.broker.failures.fetch, &outcomes);
        if plan.is_of_follower() {
            return Reply::Unmetered(respond::to_wire(request, context, plan, outcomes));
        }
        if let Some(reason) =
            isolation::sends_away(request, outcomes.iter().map(Outcome::error_code))
        {
            return Reply::Close(reason);
        }
        if let Some(limits) = request.limits.as_ref().filter(|_| self.search.is_none()) {
            let wait = limits.fetch(outcomes.iter().map(Outcome::bytes).sum());
            if !wait.is_zero() {
                return Reply::Throttled(respond::throttled(context), wait);
            }
        }
        // A probe for time lag does not wait.
        if !self.wait.longest.is_zero() {
            plan.note_served(request, &outcomes);
        }
        plan.retry_at_damage(request, &mut outcomes);
        let failure = self.explains.then(|| plan.remote_read_failure()).flatten();
        let mut response = respond::to_wire(request, context, plan, outcomes);
        if let Some(failure) = failure {
            response.unknown_tagged_fields = read_failure::to_tags(&failure);
        }
        match &self.search {
            Some(search) => search.reply(request, response),
            None => Reply::Send(response),
        }
    }
}

fn is_enough(outcomes: &[Outcome], limits: &Limits) -> bool {
    let bytes = bytes_found(outcomes);
    bytes >= limits.min_bytes && (bytes > 0 || limits.min_bytes <= 0)
        || outcomes.iter().any(Outcome::must_tell)
}

fn unknown(outcomes: &[Outcome]) -> usize {
    outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Unknown(_))).count()
}

fn bytes_found(outcomes: &[Outcome]) -> i64 {
    outcomes.iter().map(Outcome::bytes_found).sum::<u64>() as i64
}

/// A wait that is registered with every partition of the plan.
enum Registered<'a> {
    /// For this wait only: it deregisters on drop.
    Parked { plan: &'a Plan, parked: Arc<Parked> },
    /// Through the subscriptions of the connection's [`LastFetch`].
    Subscribed(Arc<Changes>),
}

impl<'a> Registered<'a> {
    fn park(plan: &'a Plan, min_bytes: i64) -> Self {
        let parked = Parked::new(min_bytes.max(1));
        plan.replicas().for_each(|replica| replica.await_data(plan.visibility(), &parked));
        Self::Parked { plan, parked }
    }

    /// Waits for a change that may complete a fetch with these outcomes so far.
    async fn woken(&self, outcomes: &[Outcome]) {
        match self {
            Self::Parked { parked, .. } => {
                parked.arrived(bytes_found(outcomes));
                parked.woken().await;
            }
            Self::Subscribed(changes) => changes.woken().await,
        }
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        if let Self::Parked { plan, parked } = &*self {
            plan.replicas().for_each(|replica| replica.forget(parked));
        }
    }
}

/// The partitions that the context has chosen for the response.
fn selection(
    request: &Request,
    context: &FetchContext,
    plan: &Plan,
    outcomes: &[Outcome],
) -> Result<(i32, Vec<bool>), ErrorCode> {
    debug_assert_eq!(plan.len(), outcomes.len());
    if context.is_sessionless() {
        return Ok((NO_SESSION, vec![true; outcomes.len()]));
    }
    let answers = outcomes.iter().map(Outcome::session_answer);
    let answers: Vec<_> = plan.keys().cloned().zip(answers).collect();
    let now_ms = request.broker.env.clock().wall_ms();
    context.finish(&request.broker.fetch_sessions, &answers, now_ms)
}
