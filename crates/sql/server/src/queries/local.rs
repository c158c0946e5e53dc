//! Push queries, and pull queries on streams. They run on this server alone, with the user's own
//! connections, and have no group and no internal topics.

use std::time::Duration;

use client_core::{Cluster, Isolation};
use env::Env;
use security::Operation;
use sql::{Event, LocalPlan, LocalQuery, ResultRow, RunError};

use super::QueryThread;
use super::application::{CACHE_BYTES, COMMIT_INTERVAL_MS, limit_event_time, property};
use super::feed::{Feed, Listing, Start};
use super::hooks::hooks;
use super::rows::{BATCH_BYTES, Batches, BoxedWork, Ending, Rows, RowsKind};
use super::transient::{PREFIX, SCALABLE_PREFIX};
use crate::commands::Snapshot;
use crate::error::{ApiError, Result};
use crate::limits::Admission;
use crate::processing_log::QueryLog;
use crate::session::Session;

/// Records between two sends, at which other queries get the thread.
const BATCH_RECORDS: usize = 512;
/// A batch is sent once it has this many rows.
const BATCH_ROWS: usize = 256;
/// How often an idle query looks at the clock.
const TICK: Duration = Duration::from_millis(500);

/// Aborted records are left out unless `isolation.level` asks for them.
pub(super) fn isolation(session: &Session, snapshot: &Snapshot) -> Result<Isolation> {
    let properties = session.settings(snapshot)?.streams_properties();
    let level =
        properties.get("consumer.isolation.level").or_else(|| properties.get("isolation.level"));
    Ok(match level.map(String::as_str) {
        Some("read_uncommitted") => Isolation::ReadUncommitted,
        _ => Isolation::ReadCommitted,
    })
}

pub(super) async fn start(
    session: &Session,
    snapshot: &Snapshot,
    text: &str,
    plan: LocalPlan,
) -> Result<Rows> {
    let Session { server, user, .. } = session;
    for input in &plan.inputs {
        user.require(Operation::Read, &input.topic).await?;
    }
    for name in &plan.sources {
        if let Some(source) = snapshot.catalog.source(name) {
            Box::pin(server.load_read_rules(&source.topic)).await;
        }
        if let Some(source) = snapshot.catalog.source(name)
            && plan.bounded
            && source.is_materialized_view()
        {
            Box::pin(session.prepare_view(source)).await?;
        }
    }
    let admission = match (plan.bounded, plan.scalable) {
        (true, _) => server.limits.admit_pull()?,
        (false, true) => server.limits.admit_scalable_push()?,
        (false, false) => Admission::default(),
    };
    let prefix = if plan.scalable { SCALABLE_PREFIX } else { PREFIX };
    let sources = plan.sources.iter().map(ToString::to_string).collect();
    let registration = session.register((prefix, text), plan.columns.clone(), sources)?;
    let env = server.workers().await?.env.clone();
    let start =
        |input: &sql::Input| if input.from_beginning { Start::Beginning } else { Start::End };
    let topics: Vec<_> = plan.inputs.iter().map(|input| (&*input.topic, start(input))).collect();
    let cluster = Cluster::new(&env, user.cluster.config().clone());
    let how = (plan.bounded, isolation(session, snapshot)?);
    let mut feed = Feed::open(&cluster, &topics, how, &registration.query.account).await?;
    let log = QueryLog::new(&server.log, &registration.query.id);
    let mut hooks = hooks(server, user, &log);
    hooks.memory = registration.query.account.clone();
    if !plan.bounded && (plan.is_ordered() || plan.has_idle_timeout()) {
        feed.listing =
            if plan.has_idle_timeout() { Listing::Always } else { Listing::AfterRecords };
        limit_event_time(server, &plan.inputs[0].topic, &mut hooks).await?;
    }
    let properties = session.settings(snapshot)?.streams_properties();
    let cache_bytes =
        property(&properties, &["statestore.cache.max.bytes", "cache.max.bytes.buffering"]);
    let interval = property(&properties, &["commit.interval.ms"]).unwrap_or(COMMIT_INTERVAL_MS);
    let query = plan.start(&hooks, cache_bytes.unwrap_or(CACHE_BYTES), env.clock().wall_ms())?;
    let query = (query, plan.bounded, Duration::from_millis(interval));
    let kind = if plan.bounded { RowsKind::Stream } else { RowsKind::Push };
    let thread = QueryThread::new(env.clone(), true);
    let work: BoxedWork = Box::new(move |batches| Box::pin(run(env, query, feed, batches)));
    Ok(Rows::start(session, (kind, registration, admission), &thread, work).await)
}

/// The merged updates are sent when the input is read to its end, or else after `flush_interval`.
async fn run(
    env: Env,
    (mut query, is_bounded, flush_interval): (LocalQuery, bool, Duration),
    mut feed: Feed<Event>,
    batches: Batches,
) -> Result<Ending> {
    let mut flushed = env.now();
    loop {
        let mut rows = Vec::new();
        let fed = process(&mut query, &mut feed, &mut rows).map_err(ApiError::server)?;
        let is_complete = is_bounded && feed.is_caught_up() && !query.limit_reached();
        if is_complete {
            query.finish(&mut rows).map_err(ApiError::server)?;
        } else if feed.is_caught_up() {
            query.tick(feed.listed_ms, &mut rows).map_err(ApiError::server)?;
            flushed = env.now();
        } else if env.now().saturating_duration_since(flushed) >= flush_interval {
            query.flush(&mut rows).map_err(ApiError::server)?;
            flushed = env.now();
        }
        if !rows.is_empty() && batches.send(rows).await.is_err() {
            return Ok(Ending::Completed);
        }
        match (query.limit_reached(), is_complete, fed) {
            (true, ..) => return Ok(Ending::LimitReached),
            (_, true, _) => return Ok(Ending::Completed),
            (.., 0) => feed.fill(TICK).await?,
            _ => tokio::task::yield_now().await,
        }
    }
}

/// Processes the records of one batch, and returns their number.
fn process(
    query: &mut LocalQuery,
    feed: &mut Feed<Event>,
    rows: &mut Vec<ResultRow>,
) -> Result<usize, RunError> {
    let (mut fed, mut bytes) = (0, 0);
    while fed < BATCH_RECORDS
        && rows.len() < BATCH_ROWS
        && bytes < BATCH_BYTES
        && !query.limit_reached()
    {
        let decode = |record| query.decode(record).map(|it| it.map(|event| (event.order(), event)));
        let Some(event) = feed.pop_decoded(decode)? else { break };
        let before = rows.len();
        query.process(event, rows)?;
        bytes += rows[before..].iter().map(ResultRow::bytes).sum::<usize>();
        fed += 1;
    }
    Ok(fed)
}
