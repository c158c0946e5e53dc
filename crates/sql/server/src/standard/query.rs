//! Starts ad hoc queries and subscriptions: permissions, limits, and where each input comes from.

use std::collections::BTreeSet;
use std::sync::Arc;

use client_core::{BoxFuture, Cluster, Isolation};
use security::Operation;
use sorting::SharedSort as _;
use sql::ResultColumn;
use sql::standard::{QueryPlan, Scope};
use sql::table::{Shape, ksql_type};
use sql_algebra::Query;
use sql_binder::Statement as S;
use sql_scalar::{Env, Error, Type, Value, code};

use super::captured::LOAD_WAIT;
use super::reads::{self, OnCompaction, Origin, Purpose, Timeline};
use super::runner::{Reader, Runner};
use super::{Planned, columns};
use crate::error::Result;
use crate::limits::Admission;
use crate::queries::{Feed, PREFIX, Rows, RowsKind, Start, Transient};
use crate::session::Session;
use crate::staleness::Asked;

impl Session {
    /// Starts a query or a subscription.
    pub(crate) fn open(&self, planned: Box<Planned>) -> BoxFuture<'_, Result<Rows>> {
        Box::pin(async move {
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
            let admission = if plan.is_subscription || plan.inputs.is_empty() {
                Admission::default()
            } else {
                self.server.limits.admit_pull()?
            };
            let listed = self.transient((PREFIX, call.parsed.text()), columns, names(&plan));
            let mut rows = self.start(plan, (listed, admission), Purpose::Read).await?;
            rows.standard_types = Some(typed.into_iter().map(|(_, ty)| ty).collect());
            Ok(rows)
        })
    }

    /// Runs the query of a write to its end.
    pub(crate) async fn collect(
        &self,
        scope: &Scope,
        query: Query,
        env: &Env,
    ) -> Result<Vec<Vec<Value>>> {
        let plan = scope.query(query, env)?;
        let (mut room, mut all) = (plan.bytes_max, Vec::new());
        let listed = self.transient((PREFIX, "(the query of a write)"), Vec::new(), names(&plan));
        let mut rows = self.start(plan, (listed, Admission::default()), Purpose::Write).await?;
        while let Some(batch) = rows.next().await? {
            for row in batch {
                let message = "the statement's rows exceed ksql.query.transient.state.max.bytes";
                let rest = room.checked_sub(row.bytes());
                room = rest.ok_or_else(|| Error::new(code::OUT_OF_MEMORY, message))?;
                all.push(row.values);
            }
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
            let env = workers.env.clone();
            let transients = &self.server.queries.transient;
            let scans = plan.inputs.iter().any(|it| it.pull.is_none() && it.keys.is_none());
            let registration = if scans || plan.is_subscription {
                transients.register(listed)?
            } else {
                transients.unlisted(listed)
            };
            let mut readers = if plan.is_subscription {
                Box::pin(self.followed_inputs(&env, &plan)).await?
            } else {
                Box::pin(self.inputs_between_loads(&env, &mut plan, purpose)).await?
            };
            let runner = Runner::new(self, &plan)?.spilling(&workers.spill, plan.bytes_max);
            // A join need not keep the rows of the input that comes last.
            readers.shared_sort_by_key(Reader::size);
            let kind = if plan.is_subscription { RowsKind::Push } else { RowsKind::Stream };
            let mut rows = Rows::task(self, (kind, registration, admission), |batches| {
                self.spawn(&env, Box::pin(runner.run(readers, batches)))
            });
            rows.is_standard = true;
            Ok(rows)
        })
    }

    /// Fixes the rows of each input at a time at which no source was loading one of them.
    async fn inputs_between_loads(
        &self,
        env: &env::Env,
        plan: &mut QueryPlan,
        purpose: Purpose,
    ) -> Result<Vec<Reader>> {
        let server = &self.server;
        let sources = Vec::from_iter(plan.inputs.iter().map(|it| Arc::clone(&it.source)));
        let deadline = server.env.now() + LOAD_WAIT;
        let bytes_max = plan.bytes_max;
        loop {
            let before = Box::pin(server.captured_tables(&sources, Asked::Lately)).await.versions;
            let readers = Box::pin(self.inputs(env, plan, purpose)).await?;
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
    async fn inputs(
        &self,
        env: &env::Env,
        plan: &mut QueryPlan,
        purpose: Purpose,
    ) -> Result<Vec<Reader>> {
        let is_repeated = self.snapshot.as_ref().is_some_and(|it| it.get().is_some());
        let (origins, room) = reads::open(self, plan, purpose).await?;
        plan.bytes_max = room;
        let (mut readers, mut cluster) = (Vec::new(), None);
        for (index, origin) in origins.into_iter().enumerate() {
            let reader = match origin {
                Origin::Store(rows) => Reader::Store(index, rows),
                Origin::Records(records) => Reader::Records(index, records),
                Origin::Topic(bound) => {
                    let cluster = cluster.get_or_insert_with(|| {
                        Cluster::new(env, self.user.cluster.config().clone())
                    });
                    let (input, how) = (&plan.inputs[index], (true, Isolation::ReadCommitted));
                    let starts = [(&*input.source.topic, Start::Beginning)];
                    let mut feed: Box<Feed> =
                        Box::new(Box::pin(Feed::open(cluster, &starts, how)).await?);
                    if let Some(bound) = &bound {
                        Box::pin(feed.set_bound(&input.source.topic, bound)).await?;
                    }
                    // Without a key, a compacted record is simply no row any more.
                    let is_keyed = Shape::of(&input.source).key.is_some();
                    let policy =
                        if bound.is_some() { OnCompaction::Fail } else { OnCompaction::ReadOn };
                    feed.compacted =
                        (is_keyed || is_repeated && bound.is_some()).then(BTreeSet::new);
                    if let Some(filter) = &input.filter {
                        Box::pin(feed.narrow(filter)).await?;
                    }
                    if let Some(keys) = &input.record_keys {
                        feed.search(keys);
                    }
                    Reader::Scan(index, feed, policy)
                }
            };
            readers.push(reader);
        }
        Ok(readers)
    }

    /// A subscription reads all its topics at once.
    async fn followed_inputs(&self, env: &env::Env, plan: &QueryPlan) -> Result<Vec<Reader>> {
        if plan.inputs.is_empty() {
            return Ok(Vec::new());
        }
        let cluster = Cluster::new(env, self.user.cluster.config().clone());
        let topics: BTreeSet<_> = plan.inputs.iter().map(|it| &*it.source.topic).collect();
        let starts: Vec<_> = topics.into_iter().map(|it| (it, Start::Beginning)).collect();
        let feed: Feed =
            Box::pin(Feed::open(&cluster, &starts, (false, Isolation::ReadCommitted))).await?;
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
