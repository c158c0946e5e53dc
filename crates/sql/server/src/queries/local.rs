//! Push queries, and pull queries on streams. They run on this server alone, with the user's own
//! connections, and have no group and no internal topics.

use std::time::Duration;

use client_core::{Cluster, Isolation};
use env::Env;
use security::Operation;
use sql::{LocalPlan, LocalQuery, RunError};

use super::feed::{Feed, Start};
use super::hooks::hooks;
use super::rows::{Batches, Ending, Rows, RowsKind};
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
    let feed = Feed::open(&cluster, &topics, (plan.bounded, isolation(session, snapshot)?)).await?;
    let log = QueryLog::new(&server.log, &registration.query.id);
    let query = plan.start(&hooks(server, user, &log), env.clock().wall_ms())?;
    let kind = if plan.bounded { RowsKind::Stream } else { RowsKind::Push };
    Ok(Rows::task(session, (kind, registration, admission), |batches| {
        session.spawn(&env, Box::pin(run(env.clone(), (query, plan.bounded), feed, batches)))
    }))
}

async fn run(
    env: Env,
    (mut query, is_bounded): (LocalQuery, bool),
    mut feed: Feed,
    batches: Batches,
) -> Result<Ending> {
    let failed = |error: RunError| ApiError::server(error);
    loop {
        let (mut rows, mut fed) = (Vec::new(), 0);
        while fed < BATCH_RECORDS
            && rows.len() < BATCH_ROWS
            && !query.limit_reached()
            && let Some(record) = feed.pop()
        {
            query.feed(&record, &mut rows).map_err(failed)?;
            fed += 1;
        }
        let is_complete = is_bounded && feed.is_caught_up() && !query.limit_reached();
        if is_complete {
            query.finish(&mut rows).map_err(failed)?;
        } else if feed.is_caught_up() {
            query.tick(env.clock().wall_ms(), &mut rows).map_err(failed)?;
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
