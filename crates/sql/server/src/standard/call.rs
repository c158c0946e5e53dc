//! Binds a statement to the catalog, as far as its user may see that.

use std::collections::BTreeMap;
use std::sync::Arc;

use budget::{Account, Service};
use client_core::BoxFuture;
use security::Operation;
use sql::standard::{Bound, Request};
use sql::{Facts, Plan, Planner};
use sql_binder::{Parameters, Parsed, Statement};
use sql_scalar::{Env, Type, Value};
use sql_system::{Objects, System};

use super::reads::set_compaction_lag;
use crate::commands::Snapshot;
use crate::error::{ApiError, Cause, Code, Result};
use crate::facts;
use crate::hidden_topics::NameUse;
use crate::memory::metered;
use crate::session::Session;

/// A statement, and what its meaning depends on besides the catalog.
#[derive(Clone)]
pub(crate) struct Call {
    pub(crate) parsed: Parsed,
    pub(crate) values: Vec<(Type, Value)>,
    /// If present, the parameters have these types or inferred ones, and the statement must not run.
    pub(crate) declared: Option<Vec<Option<Type>>>,
    pub(crate) env: Env,
    pub(crate) system: Arc<System>,
    /// The topic config that the table which it creates inherits from the source of its rows.
    pub(super) encryption: Option<(String, String)>,
    /// For all its memory but that of a running query.
    pub(crate) account: Account,
    pub(super) zone: String,
    /// Whether its names mean the same in every session of its database.
    pub(super) is_sessionless: bool,
}

pub(crate) struct Planned {
    pub(crate) call: Call,
    pub(crate) bound: Bound,
    pub(super) snapshot: Arc<Snapshot>,
}

impl Call {
    pub(super) fn request(&self) -> Request<'_> {
        let parameters = match &self.declared {
            Some(types) => Parameters::Infer(types),
            None if self.values.is_empty() => Parameters::None,
            None => Parameters::Values(&self.values),
        };
        let Self { parsed, env, system, zone, .. } = self;
        Request { parsed, parameters, env, zone, system: Some(system) }
    }
}

impl Session {
    /// `now_ms` is the value of `now()`.
    pub(crate) async fn call(
        &self,
        parsed: Parsed,
        identity: sql_system::Session,
        (now_ms, zone): (i64, &str),
    ) -> Result<Call> {
        let parsed = self.without_database(parsed, &identity.database).await?;
        let reads_objects = self.may_read_objects(parsed.text());
        let is_sessionless = !reads_objects && identity.temporary.is_empty();
        let objects = if reads_objects {
            let path = identity.settings.iter().find(|it| it.0 == "search_path");
            Box::pin(self.objects(parsed.text(), path.map(|it| it.1.as_str()))).await?
        } else {
            Objects::default()
        };
        let system = System::new(identity, Box::new(move || objects.clone()));
        let env = Env::new(now_ms.saturating_mul(1_000), self.server.env.random().u64());
        let env = env.with_zone(zone)?.with_catalog(Arc::clone(&system) as _);
        let account = self.server.env.memory_pool().account(Service::Sql, "a statement");
        let env = env.with_account(account.clone());
        Ok(Call {
            parsed,
            values: Vec::new(),
            declared: None,
            env,
            system,
            encryption: None,
            account,
            zone: zone.to_owned(),
            is_sessionless,
        })
    }

    /// Reads `database.schema.relation` as `schema.relation`, unless a topic or a relation has the
    /// whole name, as the topics of CDC do.
    async fn without_database(&self, parsed: Parsed, database: &str) -> Result<Parsed> {
        let names = parsed.full_names(database)?;
        if names.is_empty() {
            return Ok(parsed);
        }
        let snapshot = self.latest().await?;
        let (catalog, mut local) = (&snapshot.catalog, Vec::new());
        let mut taken = BTreeMap::<String, bool>::new();
        for name in names {
            if name.schema != "public" && !catalog.schemas().contains_key(&name.schema) {
                continue;
            }
            let whole = format!("{database}.{}.{}", name.schema, name.relation);
            let is_taken = match taken.get(&whole).copied() {
                Some(is_taken) => is_taken,
                None if catalog.has_relation(&whole) => true,
                None => match Box::pin(facts::layout(&self.server.own.cluster, &whole)).await {
                    // A standalone server may have permissions only on the topics that it uses.
                    Err(error) if error.code == Code::KafkaAccess => false,
                    layout => layout?.is_some(),
                },
            };
            taken.insert(whole, is_taken);
            if !is_taken {
                local.push(name);
            }
        }
        Ok(if local.is_empty() { parsed } else { parsed.without_database(&local)? })
    }

    pub(crate) fn bind(&self, call: Call) -> BoxFuture<'_, Result<Box<Planned>>> {
        metered(&self.server.env, call.account.clone(), Box::pin(self.bind_in_database(call)))
    }

    /// A query of materialized views asks no broker whether the catalog is the newest.
    pub(super) fn bind_to_latest(&self, call: Call) -> BoxFuture<'_, Result<Box<Planned>>> {
        Box::pin(async move {
            if let Some(draft) = self.drafted() {
                return self.bind_to(&draft, &call, &mut facts::empty(&self.user)).await;
            }
            let commands = &self.server.commands;
            let (known, mut facts) = (commands.snapshot(), facts::empty(&self.user));
            let is_replayed = commands.is_replayed();
            let planned = self.bind_to(&known, &call, &mut facts).await;
            let is_look_up = planned.as_ref().is_ok_and(|it| {
                matches!(it.bound.statement, Statement::Query(_))
                    && it.bound.scope.sources().iter().all(|it| it.is_materialized_view())
            });
            let names_nothing = planned.as_ref().is_ok_and(|it| it.bound.relations.is_empty());
            if is_look_up && (is_replayed || names_nothing) {
                return planned;
            }
            let latest = commands.latest().await?;
            if Arc::ptr_eq(&known, &latest) {
                return planned;
            }
            self.bind_to(&latest, &call, &mut facts::empty(&self.user)).await
        })
    }

    pub(super) async fn bind_to(
        &self,
        snapshot: &Arc<Snapshot>,
        call: &Call,
        facts: &mut Facts,
    ) -> Result<Box<Planned>> {
        let bound = self.bind_or_reuse(snapshot, call, facts).await?;
        let planned =
            Box::new(Planned { call: call.clone(), bound, snapshot: Arc::clone(snapshot) });
        if self.user.credentials.is_some() {
            Box::pin(self.require_visible(&planned)).await?;
        }
        if !matches!(planned.bound.statement, Statement::Drop(_)) {
            let usage = match planned.bound.statement {
                Statement::Query(_)
                | Statement::Subscribe(..)
                | Statement::Explain(_)
                | Statement::ExplainView(_)
                | Statement::Declare { .. } => NameUse::Read,
                _ => NameUse::Change,
            };
            self.check_used_names(snapshot, &planned.bound.scope.declared(), usage).await?;
        }
        Ok(planned)
    }

    /// The error names no topic, since one under a view may be unknown to the user.
    async fn require_visible(&self, Planned { bound, snapshot, .. }: &Planned) -> Result<()> {
        let user = &self.user;
        let message = "Authorization denied to Describe on a topic of the statement's relations";
        for source in bound.scope.sources() {
            if user.require(Operation::Describe, &source.topic).await.is_err()
                && !user.hidden([source.topic.clone()].into()).await?.is_empty()
            {
                return Err(ApiError::new(Code::KafkaAccess, message));
            }
        }
        let named = snapshot.catalog.named_by(&bound.statement);
        let is_foreign = |name: &&str| !snapshot.sources.get(*name).is_some_and(|it| user.owns(it));
        let foreign: Vec<_> = named.iter().map(String::as_str).filter(is_foreign).collect();
        if let Err(denied) = user.require_visible(&snapshot.catalog, &foreign).await {
            user.require_administrator("").await.map_err(|_| denied)?;
        }
        Ok(())
    }

    /// Plans CREATE, ALTER or DROP.
    pub(crate) async fn plan_command(
        &self,
        snapshot: &Snapshot,
        call: &Call,
        facts: &mut Facts,
    ) -> Result<Plan> {
        let plan = |planner: &Planner<'_>| planner.plan_command(&call.request());
        let mut planned =
            self.plan((&snapshot.catalog, &self.settings(snapshot)?), facts, plan).await;
        if let Ok(Plan::Command(command)) = &mut planned {
            for topic in &mut command.create_topics {
                topic.configs.extend(call.encryption.clone());
            }
            Box::pin(set_compaction_lag(&self.server, &mut command.create_topics)).await?;
        }
        planned.map_err(|mut error| {
            // The statement's inputs were authorized when it was bound.
            if error.cause == Some(Cause::HiddenTopic) {
                error.message += ". Tables and views share their names with topics: if your topics \
                                  have a prefix, add it and quote the name, as in \"team.totals\"";
            }
            error
        })
    }
}
