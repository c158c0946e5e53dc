//! One statement's write to one table: its permissions, and its way to the commit.
//!
//! A statement that reads rows does so with the table's lock, and starts over if another server takes
//! that. Appended and copied rows depend on no others, so they are decided first, however long their
//! input takes, and committed as a transaction block is.

use std::sync::Arc;

use budget::Account;
use client_core::ProducerRecord;
use security::Operation;
use sql::Planner;
use sql::standard::Scope;
use sql::table::WritePlan;
use sql_binder::{CopyFrom, Insert, Modify, OnConflict, Table};
use sql_scalar::{Env, Error, code};

use super::changes::unique_violation;
use super::decision::{Decided, decide};
use super::lookup::Lookup;
use super::outgoing::Outgoing;
use super::pending::{self, Pending};
use super::send::Records;
use super::writer::{Attempts, Writer, publish};
use super::{Copied, Row, commit};
use crate::error::Result;
use crate::facts;
use crate::schema_rules::RecordRules;
use crate::session::Session;
use crate::standard::{Call, uncommitted};
use crate::statements::register;

pub(super) enum Action {
    Insert(Insert),
    Copy(CopyFrom),
    Update(Modify),
    Delete(Modify),
    Truncate(Table),
}

impl Action {
    /// See [`Insert::default_counts`].
    pub(super) fn default_counts(&self) -> Vec<usize> {
        match self {
            Action::Insert(insert) => insert.default_counts.clone(),
            Action::Copy(copy) => (0..copy.row.len())
                .map(|at| if copy.columns.contains(&at) { 0 } else { usize::MAX })
                .collect(),
            _ => Vec::new(),
        }
    }
}

pub(super) struct Write {
    pub(super) session: Session,
    pub(super) scope: Scope,
    pub(super) env: Env,
    pub(super) account: Account,
    pub(super) action: Action,
    pub(super) plan: WritePlan,
    pub(super) rules: RecordRules,
    pub(super) lookup: Lookup,
    /// Present if only the commit will create the table's topic.
    pub(super) new_partitions: Option<i32>,
}

/// Returns the rules of the schemas. They do not apply to tombstones.
async fn register_schemas(
    session: &Session,
    action: &Action,
    plan: &mut WritePlan,
) -> Result<RecordRules> {
    let writes = !matches!(action, Action::Delete(_) | Action::Truncate(_));
    for registration in std::mem::take(&mut plan.register) {
        plan.set_schema_id(&registration.subject, register(session, &registration, writes).await?);
    }
    facts::check_rules(session, if writes { plan.schema_ids() } else { [None; 2] }).await
}

impl Write {
    pub(super) async fn prepare(
        session: &Session,
        call: &Call,
        scope: &Scope,
        action: Action,
    ) -> Result<Self> {
        let Session { server, user, .. } = session;
        let (table, verb) = match &action {
            Action::Insert(Insert { target, .. }) | Action::Copy(CopyFrom { target, .. }) => {
                (&target.table, None)
            }
            Action::Update(update) => (&update.target.table, Some("update")),
            Action::Delete(delete) => (&delete.target.table, Some("delete from")),
            Action::Truncate(table) => (table, Some("truncate")),
        };
        let source = scope.writable(table)?;
        server.check_writable(verb.unwrap_or("insert into"), &source.topic)?;
        let draft =
            |it: &Pending| (it.draft.new_partitions(&source.topic), it.draft.reshapes(&source));
        let (new_partitions, is_reshaped) =
            session.pending.as_ref().map(|it| draft(&it.lock())).unwrap_or_default();
        if new_partitions.is_some() {
            user.require_by_name(Operation::Write, &source.topic).await?;
        } else {
            user.require(Operation::Write, &source.topic).await?;
        }
        let is_upsert = matches!(
            action,
            Action::Insert(Insert { on_conflict: Some(OnConflict::Update { .. }), .. })
        );
        if (is_upsert || verb.is_some()) && new_partitions.is_none() {
            user.require(Operation::Read, &source.topic).await?;
        }
        let lookup = Lookup::new(server, &source).await?;
        if let Some(verb) = verb.filter(|_| lookup.shape.key.is_none()) {
            let message =
                format!("cannot {verb} \"{}\" because it has no primary key", table.relation.name);
            let error = Error::new(code::FEATURE_NOT_SUPPORTED, message);
            let hint = "Create it with a primary key, or WITH (append_only = false).";
            return Err(error.with_detail("The table is append-only.").with_hint(hint).into());
        }
        let snapshot = session.drafted().unwrap_or_else(|| server.commands.snapshot());
        let (settings, mut facts) = (session.settings(&snapshot)?, facts::empty(user));
        let plan = |planner: &Planner<'_>| WritePlan::new(planner, &source);
        let mut plan = session.plan((&snapshot.catalog, &settings), &mut facts, plan).await?;
        if is_reshaped && (!plan.register.is_empty() || plan.schema_ids() != [None; 2]) {
            let name = &table.relation.name;
            return Err(uncommitted(format!("only COMMIT will register the schema of \"{name}\"")));
        }
        let rules = Box::pin(register_schemas(session, &action, &mut plan)).await?;
        Ok(Write {
            session: session.clone(),
            scope: scope.clone(),
            env: call.env.clone(),
            account: call.account.clone(),
            action,
            plan,
            rules,
            lookup,
            new_partitions,
        })
    }

    /// Returns the number of rows, and those of `RETURNING`. In a transaction block it writes nothing.
    pub(super) async fn run(self: Arc<Self>, copied: Option<Copied>) -> Result<(u64, Vec<Row>)> {
        let Session { server, pending, .. } = &self.session;
        let is_copy = matches!(self.action, Action::Copy(_));
        let mut decided;
        if pending.is_none() && self.lookup.shape.key.is_some() && !is_copy {
            decided = Box::pin(self.transact()).await?;
        } else {
            decided = Box::pin(decide(&self, copied)).await?;
            match (decided.table.take(), pending) {
                (None, _) => {}
                (Some(table), Some(all)) => {
                    Box::pin(pending::add(all, table, decided.positions)).await?
                }
                (Some(table), None)
                    if self.lookup.shape.key.is_none() && decided.positions == 1 =>
                {
                    Box::pin(self.append(table)).await?;
                }
                (Some(table), None) => {
                    Box::pin(commit::run(server, vec![table], &self.conflict())).await?
                }
            }
        }
        if is_copy || matches!(self.action, Action::Insert(_)) {
            server.counters.rows_inserted.add(decided.count);
        }
        Ok((decided.count, decided.returned))
    }

    /// The error of a row that has changed before the commit. For COPY, it can only have been inserted.
    fn conflict(&self) -> Error {
        let Action::Copy(copy) = &self.action else { return commit::conflict() };
        unique_violation(&copy.target.table).with_detail("Another statement has inserted the key.")
    }

    /// Writes the only record of an append-only table without a transaction: it is atomic by itself.
    async fn append(&self, table: pending::Table) -> Result<()> {
        let Session { server, user, .. } = &self.session;
        let outgoing = Outgoing::survey(server, vec![table.clone()]).await?;
        let mut records: Vec<ProducerRecord> = Vec::new();
        if let Records::Few(few) = outgoing.records(server, vec![None]).await? {
            records = few;
        }
        let Some(record) = records.pop() else {
            return Box::pin(commit::run(server, vec![table], &self.conflict())).await;
        };
        let delivery = match user.producer().send(record).await {
            // The producer remembers the partitions of an older topic.
            Err(client_core::Error::NoSuchPartition { .. }) => {
                return Box::pin(commit::run(server, vec![table], &self.conflict())).await;
            }
            delivery => delivery?,
        };
        let delivered = delivery.settled().await.map_err(Arc::unwrap_or_clone)?;
        let end = delivered.offset.map(|offset| (delivered.partition, offset + 1));
        publish(&self.lookup.log, end.into_iter().collect()).await;
        Ok(())
    }

    async fn transact(self: &Arc<Self>) -> Result<Decided> {
        let Lookup { server, log, source, .. } = &self.lookup;
        let mut writer = Writer::lock(server, log, source).await;
        let mut attempts = Attempts::new(&writer);
        loop {
            attempts.begin(&mut writer).await?;
            let mut decided = Box::pin(decide(self, None)).await?;
            let Some(table) = decided.table.take() else { return Ok(decided) };
            let outgoing = Box::pin(Outgoing::survey(server, vec![table])).await?;
            let records = Box::pin(outgoing.records(server, vec![None])).await?;
            drop(outgoing);
            let Some(fenced) = attempts.commit(writer, records, decided.seen.take()).await? else {
                return Ok(decided);
            };
            writer = fenced;
        }
    }
}
