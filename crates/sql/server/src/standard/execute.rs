//! Carries out the statements that are not queries.

use client_core::BoxFuture;
use security::Operation;
use sql::standard::is_command;
use sql::{Planner, local_name};
use sql_binder::{
    AlterAction, Commented, IndexCommand, ObjectCommand, RelationKind, Statement as S, Target,
};
use sql_scalar::{Error, Type, Value};

use super::Planned;
use super::transaction::Deferred;
use crate::commands::Accepted;
use crate::error::Result;
use crate::facts;
use crate::http::Kind;
use crate::session::Session;
use crate::statements::audit;
use crate::tables::{self, Copied, Written};

pub(crate) type Columns = Vec<(String, Type)>;

/// The result of a statement that has ended.
#[derive(Default)]
pub(crate) struct Done {
    /// The rows that it has written.
    pub(crate) count: u64,
    pub(crate) rows: Vec<Vec<Value>>,
    /// Its command, if it has changed the catalog.
    pub(crate) accepted: Option<Accepted>,
    /// Whether the commit will change the catalog.
    pub(super) is_deferred: bool,
}

fn target(statement: &S) -> Option<&Target> {
    match statement {
        S::Insert(insert) => Some(&insert.target),
        S::Update(modify) | S::Delete(modify) => Some(&modify.target),
        S::CopyFrom(copy) => Some(&copy.target),
        _ => None,
    }
}

/// Whether a statement changes the catalog.
pub(crate) fn is_definition(statement: &S) -> bool {
    is_command(statement) || matches!(statement, S::CreateTableAs(_))
}

/// Whether a statement writes rows or changes the catalog.
pub(crate) fn is_change(statement: &S) -> bool {
    is_definition(statement) || target(statement).is_some() || matches!(statement, S::Truncate(_))
}

/// `None` for a statement that returns no rows.
pub(crate) fn columns(statement: &S) -> Option<Columns> {
    match statement {
        S::Subscribe(query, options) if options.has_progress => {
            let first = [
                ("mz_timestamp", Type::Int8),
                ("mz_progressed", Type::Bool),
                ("mz_diff", Type::Int8),
            ];
            let first = first.into_iter().map(|(name, ty)| (name.to_owned(), ty));
            Some(first.chain(query.names.iter().cloned().zip(query.types())).collect())
        }
        S::Query(query) | S::Subscribe(query, _) => {
            let diff = matches!(statement, S::Subscribe(..)).then(|| ("diff".into(), Type::Int8));
            Some(query.names.iter().cloned().zip(query.types()).chain(diff).collect())
        }
        S::Explain(_) | S::ExplainView(_) => Some(vec![("QUERY PLAN".into(), Type::Text)]),
        _ => {
            let returning = &target(statement).filter(|it| !it.returning.is_empty())?.returning;
            Some(returning.iter().map(|(name, it)| (name.clone(), it.ty.clone())).collect())
        }
    }
}

/// PostgreSQL's command tag. A count of rows follows one that ends in a space.
pub(crate) fn tag(statement: &S) -> &'static str {
    match statement {
        S::Query(_) | S::Subscribe(..) | S::Execute { .. } | S::Session(_) => "SELECT ",
        S::Explain(_) | S::ExplainView(_) => "EXPLAIN",
        S::CreateTable(_) => "CREATE TABLE",
        S::CreateTableAs(_) => "SELECT ",
        S::Object(ObjectCommand::CreateSchema { .. }) => "CREATE SCHEMA",
        S::Object(ObjectCommand::DropSchemas { .. }) => "DROP SCHEMA",
        S::Object(ObjectCommand::Comment { .. }) => "COMMENT",
        S::CreateView(_) => "CREATE VIEW",
        S::CreateMaterializedView(_) => "CREATE MATERIALIZED VIEW",
        S::AddColumn(_) => "ALTER TABLE",
        S::Alter(alter) => match alter.kind {
            RelationKind::Table => "ALTER TABLE",
            RelationKind::View => "ALTER VIEW",
            RelationKind::MaterializedView => "ALTER MATERIALIZED VIEW",
        },
        S::Drop(drop) => match drop.kind {
            RelationKind::Table => "DROP TABLE",
            RelationKind::View => "DROP VIEW",
            RelationKind::MaterializedView => "DROP MATERIALIZED VIEW",
        },
        S::Index(IndexCommand::Create(_)) => "CREATE INDEX",
        S::Index(IndexCommand::Drop { .. }) => "DROP INDEX",
        S::Refresh(_) => "REFRESH MATERIALIZED VIEW",
        S::Insert(_) => "INSERT 0 ",
        S::Update(_) => "UPDATE ",
        S::Delete(_) => "DELETE ",
        S::Truncate(_) => "TRUNCATE TABLE",
        S::CopyFrom(_) | S::CopyTo(..) => "COPY ",
        S::Declare { .. } => "DECLARE CURSOR",
    }
}

/// The action and the resource of a statement that the audit log records.
fn audited(statement: &S) -> Option<(&'static str, String)> {
    let list = |names: &mut dyn Iterator<Item = String>| names.collect::<Vec<_>>().join(",");
    Some(match statement {
        S::CreateTable(it) => ("CREATE", format!("Table:{}", local_name(&it.name))),
        S::CreateTableAs(it) => ("CREATE", format!("Table:{}", local_name(&it.name))),
        S::Object(ObjectCommand::CreateSchema { name, .. }) => ("CREATE", format!("Schema:{name}")),
        S::Object(ObjectCommand::DropSchemas { names, .. }) => {
            ("DROP", format!("Schema:{}", names.join(",")))
        }
        S::Object(ObjectCommand::Comment { target, .. }) => match target {
            Commented::Schema(name) => ("ALTER", format!("Schema:{name}")),
            Commented::Relation(name, kind) => ("ALTER", format!("{kind:?}:{}", local_name(name))),
            Commented::Column(name, _) => ("ALTER", format!("Table:{}", local_name(name))),
        },
        S::CreateView(it) => ("CREATE", format!("View:{}", local_name(&it.name))),
        S::CreateMaterializedView(it) => {
            ("CREATE", format!("MaterializedView:{}", local_name(&it.name)))
        }
        S::AddColumn(it) => ("ALTER", format!("Table:{}", local_name(&it.table))),
        S::Alter(it) => ("ALTER", format!("{:?}:{}", it.kind, local_name(&it.name))),
        S::Drop(it) => {
            ("DROP", format!("{:?}:{}", it.kind, list(&mut it.names.iter().map(local_name))))
        }
        S::Index(IndexCommand::Create(it)) => (
            "CREATE",
            format!("Index:{}", it.name.as_deref().unwrap_or_else(|| it.relation.last())),
        ),
        S::Index(IndexCommand::Drop { names, .. }) => {
            ("DROP", format!("Index:{}", list(&mut names.iter().map(local_name))))
        }
        S::Truncate(all) => (
            "TRUNCATE",
            format!("Table:{}", list(&mut all.iter().map(|it| it.relation.name.clone()))),
        ),
        _ => return None,
    })
}

impl Session {
    /// `copied` has the rows of `COPY FROM`. A write is not dropped when its account is stopped, since
    /// its outcome would be unknown: it checks the account itself.
    pub(crate) fn execute(
        &self,
        planned: Box<Planned>,
        copied: Option<Copied>,
    ) -> BoxFuture<'_, Result<Done>> {
        let account = planned.call.account.clone();
        Box::pin(self.server.env.metered(&account, async move {
            let statement = &planned.bound.statement;
            let mut entry = audited(statement);
            let parsed = planned.call.parsed.clone();
            if let Some((action, resource)) = entry.take_if(|_| !self.defers(&planned)) {
                audit::begin_standard(action, resource, parsed.text());
            }
            let kind = if is_command(statement) { Kind::Command } else { Kind::Other };
            let result = if is_command(statement) {
                self.change_catalog(planned).await
            } else if let S::CreateTableAs(create) = statement {
                Box::pin(self.create_table_as(&planned, create)).await
            } else if is_change(statement) {
                Box::pin(self.write(planned, copied)).await
            } else {
                Box::pin(self.inquire(&planned)).await
            };
            // The commit records a deferred definition, unless that is rejected here.
            if let Some((action, resource)) = entry.filter(|_| result.is_err()) {
                audit::begin_standard(action, resource, parsed.text());
            }
            audit::finish(&result);
            self.server.counters.count(kind, result.is_ok());
            result
        }))
    }

    pub(super) async fn change_catalog(&self, planned: Box<Planned>) -> Result<Done> {
        Box::pin(self.check_new_view(&planned)).await?;
        let catalog = &planned.snapshot.catalog;
        let own = match &planned.bound.statement {
            statement @ S::Alter(alter) if matches!(alter.action, AlterAction::Set(_)) => catalog
                .named_by(statement)
                .first()
                .and_then(|it| self.for_view(&planned.snapshot, it)),
            _ => None,
        };
        let session = own.as_ref().unwrap_or(self);
        if self.defers(&planned) {
            let audited = audited(&planned.bound.statement);
            let mut session = session.clone();
            session.pending = None;
            let definition = Deferred { session, call: planned.call, audited };
            return Ok(Done {
                is_deferred: Box::pin(self.defer(definition)).await?,
                ..Done::default()
            });
        }
        let accepted = Box::pin(session.define_now(planned)).await?;
        if let Some(Accepted { query_id: Some(id), .. }) = &accepted {
            Box::pin(self.await_replacement(id)).await?;
        }
        Ok(Done { accepted, ..Done::default() })
    }

    pub(super) async fn write(
        &self,
        planned: Box<Planned>,
        copied: Option<Copied>,
    ) -> Result<Done> {
        let Planned { call, bound, .. } = *planned;
        let Written { count, rows, topics } = match bound.statement {
            S::CopyFrom(copy) => tables::copy(self, &call, &bound.scope, copy, copied).await?,
            statement => tables::write(self, &call, &bound.scope, statement).await?,
        };
        topics.iter().for_each(|topic| self.writes.lock().note(topic));
        Ok(Done { count, rows, ..Done::default() })
    }

    async fn inquire(&self, Planned { call, bound, snapshot }: &Planned) -> Result<Done> {
        let lines = match &bound.statement {
            S::Refresh(name) => {
                let view = bound.scope.refreshed(name)?;
                let upstream = snapshot.catalog.upstream(&view);
                if self.check_undrafted(&view).is_ok() && self.check_committed(&upstream).is_ok() {
                    self.refresh(&snapshot.catalog, &view).await?;
                } else {
                    self.user.require_by_name(Operation::Read, &view.topic).await?;
                    self.defer_refresh(&view);
                }
                Vec::new()
            }
            S::Explain(_) | S::ExplainView(_) => {
                let (settings, mut facts) = (self.settings(snapshot)?, facts::empty(&self.user));
                let visible = self.user.visible(&snapshot.catalog).await?;
                let explain = |planner: &Planner<'_>| planner.explain_standard(&call.request());
                self.plan((&visible, &settings), &mut facts, explain).await?
            }
            _ => return Err(Error::internal("the statement belongs to a connection").into()),
        };
        let rows = lines.into_iter().map(|line| vec![Value::string(line)]).collect();
        Ok(Done { rows, ..Done::default() })
    }
}
