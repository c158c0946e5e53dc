//! Pull queries on tables. Each partition is read in chunks, here or on the server that has it.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_streams::{KafkaStreams, QueryError};
use security::Operation;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use sorting::SharedSort as _;
use sql::{IndexLookup, Merger, PullPlan, ResultRow};
use sql_scalar::{Error, code};
use sql_syntax::{Position, parse_statement};
use sql_types::Value;

use super::chunks::{Chunk, Cursor, Part, read_here};
use super::placement::{OBSERVED_AGE_MAX, SUSPECT_AGE_MAX};
use super::row_codec;
use super::rows::Rows;
use crate::commands::Snapshot;
use crate::error::{ApiError, Code, Result};
use crate::http::PULL_PATH;
use crate::peers::Address;
use crate::server::Server;
use crate::session::Session;
use crate::visibility::REDACTED;

/// The pause before a partition without an available copy is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// How often the wait for a partition starts over because it has moved. A server's restart moves it
/// away and back, each time with a gap.
const MOVES_MAX: usize = 4;

/// What another server needs to make the same plan from the same catalog.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Subject {
    /// The text of one of ksqlDB's pull queries.
    Sql(String),
    /// The rows of a materialized view: all, or those with these keys. An older server ignores
    /// the index, and scans.
    View { keys: Option<Vec<Vec<Json>>>, index: Option<IndexLookup> },
    /// How many rows of a query fail, or their errors in one stage. The query feeds the view `under`,
    /// which the user reads, or is replacing it.
    FailedRows { under: String, stage: Option<usize> },
}

impl Subject {
    pub(crate) fn view(keys: Option<&[Vec<Value>]>, index: Option<&IndexLookup>) -> Self {
        Self::View { keys: keys.map(row_codec::encode_rows), index: index.cloned() }
    }

    /// Returns the plan, if the user may read what it reads.
    async fn plan(&self, session: &Session, query_id: &str) -> Result<PullPlan> {
        let (snapshot, user) = (session.server.commands.snapshot(), &session.user);
        let (catalog, changed) =
            (&snapshot.catalog, || ApiError::statement("The table has changed"));
        let (view, plan) = match self {
            Self::Sql(text) => {
                // Variables were replaced already, and their values may look like variables.
                let plan = match session.plan_pull(&snapshot, text) {
                    Some(plan) if plan.query_id == query_id => {
                        user.require(Operation::Read, &plan.topic).await.map(|()| plan)
                    }
                    _ => Err(changed()),
                };
                if plan.is_err() {
                    let statement =
                        parse_statement(text, Position::START, &|it| catalog.custom_type(it))?;
                    user.check_names(&snapshot, &statement).await?;
                }
                return plan;
            }
            Self::View { keys, index } => {
                let invalid = || ApiError::request("Invalid keys");
                let keys = keys.as_deref().map(|it| row_codec::decode_rows(it).ok_or_else(invalid));
                let (keys, settings) = (keys.transpose()?, session.settings(&snapshot)?);
                let view = catalog.query(query_id).and_then(|query| query.result());
                let plan = catalog.pull_view(query_id, keys.as_deref(), &settings);
                (view, plan.map(|plan| plan.with_index(index.clone())))
            }
            Self::FailedRows { under, stage } => {
                // An error can quote records.
                if let Some(query) = catalog.query(query_id).filter(|_| stage.is_some())
                    && !Box::pin(user.may_read_sources(query)).await
                {
                    return Err(ApiError::statement(REDACTED));
                }
                let view = catalog.source(under).filter(|it| {
                    catalog.replacement_of(under) == Some(query_id)
                        || catalog.upstream(it).iter().any(|it| it.id == query_id)
                });
                (view, catalog.pull_errors(query_id, *stage, &snapshot.settings))
            }
        };
        let view = view.ok_or_else(changed)?;
        if let Err(denied) = user.require(Operation::Read, &view.topic).await {
            return user.require_visible(catalog, &[&view.name]).await.and(Err(denied));
        }
        Ok(plan?)
    }
}

#[derive(Serialize, Deserialize)]
struct ChunkRequest {
    #[serde(flatten)]
    subject: Subject,
    properties: BTreeMap<String, String>,
    version: i64,
    query_id: String,
    part: Part,
    /// If present, a standby may answer that is at most this far behind.
    standby_lag_max: Option<i64>,
    /// The scan has ended early, so its snapshot is no longer needed.
    #[serde(default)]
    is_abandoned: bool,
}

#[derive(Default, Serialize, Deserialize)]
struct ChunkResponse {
    rows: Vec<Vec<Json>>,
    cursor: Option<Cursor>,
    epoch: Option<i64>,
    #[serde(default)]
    lacks_snapshot: bool,
}

pub(crate) struct Pull {
    plan: PullPlan,
    subject: Subject,
    version: i64,
    /// `None` before the first read.
    parts: Option<VecDeque<Part>>,
    /// The rows from the keys' expected partitions; `None` once the others are being read.
    found: Option<usize>,
    /// `None` after the last row.
    merger: Option<Merger>,
    /// That of its rows, once it has read a chunk of a view with epochs.
    pub(crate) epoch: Option<i64>,
    /// Present while a server has a snapshot for it, with the address if that is another.
    holder: Option<Box<(Session, Option<Address>)>>,
}

impl Drop for Pull {
    fn drop(&mut self) {
        let Some((session, address)) = self.holder.take().map(|it| *it) else { return };
        let Some(part) = self.parts.as_ref().and_then(VecDeque::front) else { return };
        let (env, scans) = (session.server.env.clone(), &session.server.queries.scans);
        drop(part.scan.and_then(|id| scans.take(&self.plan.query_id, id)));
        let Some(address) = address else { return };
        let request = ChunkRequest { is_abandoned: true, ..self.request(&session, part) };
        drop(env.spawn("sql end of scan", async move {
            if let Err(error) = Box::pin(request.send(&session, &address)).await {
                tracing::debug!("the snapshot of a scan is left to expire: {}", error.message);
            }
        }));
    }
}

impl ChunkRequest {
    async fn send(&self, session: &Session, address: &Address) -> Result<ChunkResponse> {
        let body = serde_json::to_vec(self).map_err(ApiError::server)?;
        session.server.peers.post((address, PULL_PATH), &session.user, body.into()).await
    }
}

pub(super) fn unavailable(reason: impl ToString) -> ApiError {
    ApiError::new(Code::NotReady, reason)
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        unavailable(error)
    }
}

async fn application(session: &Session, plan: &PullPlan) -> Result<std::sync::Arc<KafkaStreams>> {
    let query = session.server.queries.get(&plan.query_id);
    if let Some(query) = &query
        && let Some(application) = query.located(&session.server, OBSERVED_AGE_MAX).await
    {
        return Ok(application);
    }
    Err(not_running(session, plan, query.and_then(|query| query.last_error())).await)
}

async fn not_running(session: &Session, plan: &PullPlan, cause: Option<String>) -> ApiError {
    let mut message = format!("query {} is not running", plan.query_id);
    if let Some(cause) = cause
        && let Some(query) = session.server.commands.snapshot().catalog.query(&plan.query_id)
        && Box::pin(session.user.may_read_sources(query)).await
    {
        message = format!("{message}: {cause}");
    }
    unavailable(message)
}

impl Pull {
    pub(super) async fn start(
        session: &Session,
        snapshot: &Snapshot,
        text: String,
        plan: PullPlan,
    ) -> Result<Rows> {
        session.user.require(Operation::Read, &plan.topic).await?;
        session.warn_if_stale(&plan.topic, &[]).await;
        Box::pin(session.server.load_read_rules(&plan.topic)).await;
        session.server.check_state_is_readable(&plan.topic)?;
        let admission = session.server.limits.admit_pull()?;
        let columns = plan.columns.clone();
        let text = plan.peer_text.clone().unwrap_or(text);
        let pull = Self::new(snapshot, Subject::Sql(text), plan);
        Ok(Rows::pull(session, (columns, admission), pull))
    }

    pub(crate) fn new(snapshot: &Snapshot, subject: Subject, plan: PullPlan) -> Self {
        let merger = Some(plan.merger());
        Self {
            plan,
            subject,
            version: snapshot.version,
            parts: None,
            found: Some(0),
            merger,
            epoch: None,
            holder: None,
        }
    }

    pub(super) fn is_finished(&self) -> bool {
        self.merger.is_none()
    }

    pub(crate) async fn next(&mut self, session: &Session) -> Result<Option<Vec<ResultRow>>> {
        let env = &session.server.env;
        let (mut out, mut deadline) = (Vec::new(), None);
        let mut owners = Vec::new();
        // A look-up of one key goes on after its row, so that its response can be made at once.
        let held_max = usize::from(self.plan.keys.as_ref().is_some_and(|keys| keys.len() == 1));
        while !self.is_finished() && out.len() <= held_max {
            match self.step(session, &mut out).await {
                Ok(()) => (deadline, owners) = (None, Vec::new()),
                // The next call repeats the step.
                Err(_) if !out.is_empty() => break,
                Err(error) if error.code == Code::NotReady => {
                    let owner = self.owner(&session.server).await;
                    if owners.len() <= MOVES_MAX && owners.last() != Some(&owner) {
                        owners.push(owner);
                        deadline = None;
                    }
                    let timeout = session.server.config.pull_timeout;
                    if env.now() >= *deadline.get_or_insert_with(|| env.now() + timeout) {
                        return Err(Box::pin(self.explain(session, error)).await);
                    }
                    env.sleep(RETRY_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Some(out).filter(|out| !out.is_empty()))
    }

    /// Returns the error of a read that has timed out. If the query has failed on other servers, the
    /// attempts have only found no owner.
    async fn explain(&self, session: &Session, mut error: ApiError) -> ApiError {
        if let Some(cause) = session.failure(&self.plan.query_id).await {
            error = not_running(session, &self.plan, Some(cause)).await;
        }
        error.context("Unable to execute pull query")
    }

    /// The server with the active task of the partition that could not be read.
    async fn owner(&self, server: &Server) -> Option<Address> {
        let query = server.queries.get(&self.plan.query_id)?;
        let application = query.located(server, SUSPECT_AGE_MAX).await?;
        let partition = self.parts.as_ref()?.front()?.partition;
        let active = application.store_hosts(&self.plan.store, partition).ok()?.active?;
        Some((active.host, active.port))
    }

    /// Reads one chunk, or finishes.
    async fn step(&mut self, session: &Session, out: &mut Vec<ResultRow>) -> Result<()> {
        // After its last chunk, the read of a view does not depend on the view's query.
        if matches!(self.subject, Subject::View { .. })
            && self.parts.as_ref().is_some_and(VecDeque::is_empty)
            && let Some(mut merger) = self.merger.take()
        {
            merger.finish(out);
            return Ok(());
        }
        let application = application(session, &self.plan).await?;
        let count = || application.store_partition_count(&self.plan.store);
        if self.parts.is_none() {
            let mut parts = self.route(if self.plan.has_epochs() { 1 } else { count()? }, true);
            if matches!(self.subject, Subject::View { keys: None, .. }) {
                parts.iter_mut().for_each(|it| it.scan = Some(session.server.env.random().u64()));
            }
            self.parts = Some(parts);
        }
        if self.parts.as_ref().is_some_and(VecDeque::is_empty)
            && self.found.is_some_and(|rows| self.plan.may_have_missed(rows))
        {
            (self.parts, self.found) = (Some(self.route(count()?, false)), None);
        }
        let is_done = self.merger.as_ref().is_none_or(Merger::is_done);
        let Some(part) = self.parts.as_ref().and_then(VecDeque::front).filter(|_| !is_done) else {
            if let Some(mut merger) = self.merger.take() {
                merger.finish(out);
            }
            return Ok(());
        };
        let (chunk, address) =
            match read_here(&session.server, &application, (&self.subject, &self.plan, part), None)
                .await
            {
                Err(error) if error.code == Code::NotReady => {
                    Box::pin(self.read_elsewhere(session, &application, part, error)).await?
                }
                chunk => (chunk?, None),
            };
        let is_held = part.scan.is_some() && chunk.cursor.is_some();
        self.holder = is_held.then(|| Box::new((session.clone(), address)));
        self.check_continuity(&chunk)?;
        let Chunk { rows, cursor, .. } = chunk;
        self.found = self.found.map(|found| found + rows.len());
        if cursor.is_some() {
            tokio::task::yield_now().await;
        }
        if let (Some(parts), Some(merger)) = (&mut self.parts, &mut self.merger) {
            rows.into_iter().for_each(|row| merger.push(row, out));
            if merger.needs_account() {
                let pool = session.server.env.memory_pool();
                merger.set_account(&pool.account(budget::Service::Sql, "pull query"));
            }
            merger.check_memory(0).map_err(ApiError::server)?;
            match (cursor, parts.front_mut()) {
                (Some(cursor), Some(part)) => part.cursor = cursor,
                _ => drop(parts.pop_front()),
            }
        }
        Ok(())
    }

    /// A scan that has lost its snapshot can go on if the view has not changed since.
    fn check_continuity(&mut self, chunk: &Chunk) -> Result<()> {
        let has_changed = self.epoch.is_some() && self.epoch != chunk.epoch;
        // A view without epochs cannot tell.
        if has_changed || chunk.lacks_snapshot && chunk.epoch.is_none() {
            let message = "the scan has lost its snapshot: the view has moved to another server, \
                           or has changed too much since";
            let error = Error::new(code::SERIALIZATION_FAILURE, message);
            return Err(error.with_hint("Run the query again.").into());
        }
        self.epoch = chunk.epoch;
        Ok(())
    }

    fn request(&self, session: &Session, part: &Part) -> ChunkRequest {
        ChunkRequest {
            subject: self.subject.clone(),
            properties: session.properties().clone(),
            version: self.version,
            query_id: self.plan.query_id.clone(),
            part: part.clone(),
            standby_lag_max: None,
            is_abandoned: false,
        }
    }

    /// The partitions to read, in ascending order: those where each key is expected, or the others.
    fn route(&self, count: i32, expected: bool) -> VecDeque<Part> {
        let part =
            |partition, keys| Part { partition, keys, cursor: Cursor::default(), scan: None };
        let Some(keys) = &self.plan.keys else {
            return (0..count).map(|it| part(it, None)).collect();
        };
        let mut routes = BTreeMap::<i32, Vec<usize>>::new();
        for (index, key) in keys.iter().enumerate() {
            let owner = key
                .routing
                .as_ref()
                .map(|it| client_core::partition_of_key(it, count.max(1).unsigned_abs() as usize));
            let is_chosen = |it: &i32| owner.is_none_or(|owner| owner == *it) == expected;
            for partition in (0..count).filter(is_chosen) {
                routes.entry(partition).or_default().push(index);
            }
        }
        routes.into_iter().map(|(partition, keys)| part(partition, Some(keys))).collect()
    }

    /// Tries the active task's server, then the standbys. Servers that just failed come last.
    async fn read_elsewhere(
        &self,
        session: &Session,
        application: &KafkaStreams,
        part: &Part,
        mut last: ApiError,
    ) -> Result<(Chunk, Option<Address>)> {
        let server = &session.server;
        let hosts = application.store_hosts(&self.plan.store, part.partition)?;
        let lag_max = session.standby_lag_max();
        let standbys = hosts.standbys.into_iter().filter(|_| lag_max.is_some());
        let candidates = hosts
            .active
            .map(|host| (host, None))
            .into_iter()
            .chain(standbys.map(|host| (host, lag_max)));
        let mut candidates: Vec<_> =
            candidates.map(|(host, lag_max)| ((host.host, host.port), lag_max)).collect();
        candidates.shared_sort_by_key(|(address, _)| server.peers.is_suspect(address));
        for (address, standby_lag_max) in candidates {
            let is_own = Some(&address) == server.peers.own();
            let chunk = if is_own {
                read_here(server, application, (&self.subject, &self.plan, part), standby_lag_max)
                    .await
            } else {
                let request = ChunkRequest { standby_lag_max, ..self.request(session, part) };
                server.counters.pull_forwarded.add(1);
                tokio::select! {
                    biased;
                    response = request.send(session, &address) => {
                        response.and_then(|it| self.decode(it))
                    }
                    error = self.reassigned(session, application, part, &address) => Err(error),
                }
            };
            match chunk {
                Err(error) if error.code == Code::NotReady => last = error,
                chunk => return Ok((chunk?, (!is_own).then_some(address))),
            }
        }
        Err(last.context(&format!("no server can read partition {}", part.partition)))
    }

    /// Waits until a server no longer has a partition, as after its host has hung.
    async fn reassigned(
        &self,
        session: &Session,
        application: &KafkaStreams,
        part: &Part,
        (host, port): &Address,
    ) -> ApiError {
        loop {
            session.server.env.sleep(RETRY_INTERVAL).await;
            if let Some(query) = session.server.queries.get(&self.plan.query_id) {
                query.located(&session.server, OBSERVED_AGE_MAX).await;
            }
            let Ok(hosts) = application.store_hosts(&self.plan.store, part.partition) else {
                continue;
            };
            let mut all = hosts.active.iter().chain(&hosts.standbys);
            if !all.any(|it| it.host == *host && it.port == *port) {
                return unavailable(format!("{host}:{port} no longer has the partition"));
            }
        }
    }

    fn decode(&self, response: ChunkResponse) -> Result<Chunk> {
        let rows = row_codec::decode_rows(&response.rows);
        let rows = rows.filter(|rows| rows.iter().all(|row| row.len() >= self.plan.columns.len()));
        let rows = rows.ok_or_else(|| ApiError::server("Another server sent invalid rows"))?;
        let ChunkResponse { cursor, epoch, lacks_snapshot, .. } = response;
        Ok(Chunk { rows, cursor, epoch, lacks_snapshot })
    }
}

/// Answers another server's request for a chunk.
pub(crate) async fn serve_chunk(mut session: Session, body: &[u8]) -> Result<String> {
    let request: ChunkRequest = serde_json::from_slice(body).map_err(ApiError::request)?;
    for (name, value) in &request.properties {
        session.set(name, value).map_err(ApiError::request)?;
    }
    let server = &session.server;
    server.commands.reach(request.version.saturating_sub(1), server.config.command_timeout).await?;
    let plan = request.subject.plan(&session, &request.query_id).await?;
    if request.is_abandoned {
        drop(request.part.scan.and_then(|id| server.queries.scans.take(&plan.query_id, id)));
        return serde_json::to_string(&ChunkResponse::default()).map_err(ApiError::server);
    }
    let keys = plan.keys.as_ref().map_or(0, Vec::len);
    if request.part.keys.is_some() != plan.keys.is_some()
        || request.part.keys.iter().flatten().any(|it| *it >= keys)
    {
        return Err(ApiError::request("The keys are not those of the statement"));
    }
    let Chunk { rows, cursor, epoch, lacks_snapshot } = read_here(
        server,
        &*application(&session, &plan).await?,
        (&request.subject, &plan, &request.part),
        request.standby_lag_max,
    )
    .await?;
    let rows = row_codec::encode_rows(&rows);
    serde_json::to_string(&ChunkResponse { rows, cursor, epoch, lacks_snapshot })
        .map_err(ApiError::server)
}
