//! Starts ad hoc queries and subscriptions: permissions, limits, and where each input comes from.

use std::collections::BTreeSet;
use std::sync::Arc;

use budget::{Account, Reservation};
use client_core::{BoxFuture, Cluster, Isolation};
use security::Operation;
use sorting::SharedSort as _;
use sql::standard::{QueryPlan, Scope};
use sql::table::{Shape, ksql_type};
use sql::{ResultColumn, ResultRow};
use sql_algebra::Query;
use sql_binder::Statement as S;
use sql_dataflow::Executor;
use sql_scalar::{Env, Error, Type, Value, code};

use super::captured::LOAD_WAIT;
use super::reads::{self, OnCompaction, Origin, Purpose, Timeline};
use super::runner::{Reader, Runner};
use super::{Planned, columns};
use crate::error::Result;
use crate::limits::Admission;
use crate::memory::metered;
use crate::queries::{BoxedWork, Feed, PREFIX, QueryThread, Rows, RowsKind, Start, Transient};
use crate::scan::{SCAN_BYTES, Scan};
use crate::session::Session;
use crate::staleness::Asked;

impl Session {
    /// Starts a query or a subscription.
    pub(crate) fn open(&self, planned: Box<Planned>) -> BoxFuture<'_, Result<Rows>> {
        let account = planned.call.account.clone();
        let opening = Box::pin(async move {
            let Planned { call, bound, .. } = *planned;
            let typed = columns(&bound.statement).unwrap_or_default();
            let columns = result_columns(&typed);
            let plan = match bound.statement {
                S::Query(query) => bound.scope.query(query, &call.env)?,
                S::Subscribe(query, options) => {
                    QueryPlan { options, ..bound.scope.subscription(query, &call.env)? }
                }
                _ => return Err(crate::queries::not_a_query()),
            };
            call.env.check_memory()?;
            let admission = if plan.is_subscription || plan.inputs.is_empty() {
                Admission::default()
            } else {
                self.server.limits.admit_pull()?
            };
            let listed = self.transient((PREFIX, call.parsed.text()), columns, names(&plan));
            let mut rows = self.start(plan, (listed, admission), Purpose::Read).await?;
            rows.standard_types = Some(typed.into_iter().map(|(_, ty)| ty).collect());
            Ok(rows)
        });
        metered(&self.server.env, account, opening)
    }

    /// Starts the query of a write.
    pub(crate) async fn rows_of_write(
        &self,
        scope: &Scope,
        query: Query,
        env: &Env,
    ) -> Result<Rows> {
        let (plan, listed) = self.plan_of_write(scope, query, env)?;
        self.start(plan, (listed, Admission::default()), Purpose::Write).await
    }

    fn plan_of_write(
        &self,
        scope: &Scope,
        query: Query,
        env: &Env,
    ) -> Result<(QueryPlan, Transient)> {
        let plan = scope.query(query, env)?;
        env.check_memory()?;
        let listed = self.transient((PREFIX, "(the query of a write)"), Vec::new(), names(&plan));
        Ok((plan, listed))
    }

    /// Runs the query of a write to its end, and keeps its rows in memory.
    pub(crate) async fn collect(
        &self,
        scope: &Scope,
        query: Query,
        env: &Env,
    ) -> Result<Vec<Vec<Value>>> {
        let (plan, listed) = self.plan_of_write(scope, query, env)?;
        let bytes_max = plan.bytes_max;
        let mut all = Vec::new();
        let mut memory = listed.account.reservation();
        let mut rows = self.start(plan, (listed, Admission::default()), Purpose::Write).await?;
        while let Some(batch) = rows.next().await? {
            let bytes = memory.bytes() + batch.iter().map(ResultRow::bytes).sum::<usize>();
            if bytes > bytes_max {
                let message = "the statement's rows exceed ksql.query.transient.state.max.bytes";
                return Err(Error::new(code::OUT_OF_MEMORY, message).into());
            }
            memory.try_resize(bytes)?;
            all.extend(batch.into_iter().map(|row| row.values));
        }
        Ok(all)
    }

    fn start(
        &self,
        mut plan: QueryPlan,
        (listed, admission): (Transient, Admission),
        purpose: Purpose,
    ) -> BoxFuture<'_, Result<Rows>> {
        Box::pin(async move {
            for input in &plan.inputs {
                let source = &input.source;
                if source.is_materialized_view() {
                    self.check_undrafted(source)?;
                }
                if !self.is_uncreated(&source.topic) {
                    self.user.require(Operation::Read, &source.topic).await?;
                } else if plan.is_subscription {
                    let message = "a subscription cannot read a table that only COMMIT will create";
                    return Err(super::uncommitted(message.to_owned()));
                }
            }
            for input in &plan.inputs {
                if input.source.is_materialized_view() {
                    Box::pin(self.prepare_view(&input.source)).await?;
                } else if input.source.read_only {
                    Box::pin(self.check_table(&input.source, input.keys.is_none())).await?;
                }
                Box::pin(self.server.load_read_rules(&input.source.topic)).await;
                if input.pull.is_some() {
                    self.server.check_state_is_readable(&input.source.topic)?;
                }
            }
            let workers = self.server.workers().await?;
            let account = listed.account.clone();
            let transients = &self.server.queries.transient;
            let scans = plan.inputs.iter().any(|it| it.pull.is_none() && it.keys.is_none());
            let registration = if scans || plan.is_subscription {
                transients.register(listed)?
            } else {
                transients.unlisted(listed)
            };
            let memory = Box::pin(self.memory_to_begin(&plan, &account)).await?;
            let mut readers = if plan.is_subscription {
                Box::pin(self.followed_inputs(&workers.env, &plan, &account)).await?
            } else {
                Box::pin(self.inputs_between_loads(&mut plan, purpose)).await?
            };
            let thread = QueryThread::new(workers.env.clone(), plan.is_subscription);
            let runner = Runner::new(self, &plan, thread.clone(), memory)?.spilling(&workers.spill);
            // A join need not keep the rows of the input that comes last.
            readers.shared_sort_by_key(Reader::size);
            let kind = if plan.is_subscription { RowsKind::Push } else { RowsKind::Stream };
            let work: BoxedWork = Box::new(move |batches| Box::pin(runner.run(readers, batches)));
            let mut rows = Rows::start(self, (kind, registration, admission), &thread, work).await;
            rows.is_standard = true;
            Ok(rows)
        })
    }

    /// Waits for the memory with which a query can always go on. A look-up by key needs none.
    async fn memory_to_begin(&self, plan: &QueryPlan, account: &Account) -> Result<Reservation> {
        // In a tiny pool, the whole minimum would not fit beside what idle holders keep.
        let operators = Executor::MEMORY_MIN.min(self.server.env.memory_pool().limit() / 4);
        if plan.is_subscription {
            self.reserve(account, operators).await
        } else if plan.inputs.iter().any(|it| it.keys.is_none()) {
            self.reserve(account, operators + SCAN_BYTES).await
        } else {
            Ok(account.reservation())
        }
    }

    /// Fixes the rows of each input at a time at which no source was loading one of them.
    async fn inputs_between_loads(
        &self,
        plan: &mut QueryPlan,
        purpose: Purpose,
    ) -> Result<Vec<Reader>> {
        let server = &self.server;
        let sources = Vec::from_iter(plan.inputs.iter().map(|it| Arc::clone(&it.source)));
        let deadline = server.env.now() + LOAD_WAIT;
        let bytes_max = plan.bytes_max;
        loop {
            let before = Box::pin(server.captured_tables(&sources, Asked::Lately)).await.versions;
            let readers = Box::pin(self.inputs(plan, purpose)).await?;
            let tables = Box::pin(self.current_tables(&sources)).await?;
            let block = self.snapshot.as_ref().and_then(|it| it.get());
            if tables.are_current_since(block.map_or(&before, |it| &it.table_versions)) {
                Box::pin(self.check_paused_inputs(&sources)).await?;
                return Ok(readers);
            }
            if block.is_some() || server.env.now() >= deadline {
                let message = "could not serialize access, because a source has loaded a table";
                let error = Error::new(code::SERIALIZATION_FAILURE, message);
                return Err(error.with_hint("The transaction might succeed if retried.").into());
            }
            drop(readers);
            plan.bytes_max = bytes_max;
            for source in &sources {
                Box::pin(self.await_table(source, Some(LOAD_WAIT))).await?;
            }
        }
    }

    /// Fixes the rows of each input of a query.
    async fn inputs(&self, plan: &mut QueryPlan, purpose: Purpose) -> Result<Vec<Reader>> {
        let is_repeated = self.snapshot.as_ref().is_some_and(|it| it.get().is_some());
        let (origins, room) = reads::open(self, plan, purpose).await?;
        plan.bytes_max = room;
        let mut readers = Vec::new();
        for (index, origin) in origins.into_iter().enumerate() {
            let reader = match origin {
                Origin::Store(rows) => Reader::Store(index, rows),
                Origin::Table(rows) => Reader::Table(index, rows),
                Origin::Topic(bound) => {
                    let input = &plan.inputs[index];
                    // Without a key, a compacted record is simply no row any more.
                    let is_keyed = Shape::of(&input.source).key.is_some();
                    let notices_compaction = is_keyed || is_repeated && bound.is_some();
                    let policy =
                        if bound.is_some() { OnCompaction::Fail } else { OnCompaction::ReadOn };
                    let opening =
                        Scan::open(&self.user.cluster, input, bound.as_ref(), notices_compaction);
                    Reader::Scan(index, Box::pin(opening).await?, policy)
                }
            };
            readers.push(reader);
        }
        Ok(readers)
    }

    /// A subscription reads all its topics at once.
    async fn followed_inputs(
        &self,
        env: &env::Env,
        plan: &QueryPlan,
        account: &Account,
    ) -> Result<Vec<Reader>> {
        if plan.inputs.is_empty() {
            return Ok(Vec::new());
        }
        let cluster = Cluster::new(env, self.user.cluster.config().clone());
        let topics: BTreeSet<_> = plan.inputs.iter().map(|it| &*it.source.topic).collect();
        let starts: Vec<_> = topics.into_iter().map(|it| (it, Start::Beginning)).collect();
        let feed: Feed =
            Box::pin(Feed::open(&cluster, &starts, (false, Isolation::ReadCommitted), account))
                .await?;
        let timeline = Box::pin(Timeline::open(self, plan)).await?;
        Ok(vec![Reader::Topics((0..plan.inputs.len()).collect(), Box::new(feed), timeline)])
    }
}

/// The columns in ksqlDB's types.
fn result_columns(columns: &[(String, Type)]) -> Vec<ResultColumn> {
    let column = |(name, ty): &(String, Type)| ResultColumn {
        name: name.clone(),
        sql_type: ksql_type(ty),
        is_key: false,
    };
    columns.iter().map(column).collect()
}

fn names(plan: &QueryPlan) -> Vec<String> {
    plan.inputs.iter().map(|input| input.source.name.to_string()).collect()
}
