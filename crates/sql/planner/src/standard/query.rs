//! Plans the queries and the targets of a bound statement.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_algebra::{Query, Scan};
use sql_binder::{Dialect, Name, SubscribeOptions, Table};
use sql_scalar::{Env, Type, Volatility, code};
use sql_types::Value;

use super::materialized::check_deterministic;
use super::resolver::Resolved;
use crate::error::{Result, fail};
use crate::planner::Context;
use crate::settings::{FAIL_ON_DESERIALIZATION, PULL_QUERIES, STREAM_PULL_QUERIES, TABLE_SCAN};
use crate::table::{RecordFilter, Shape, Shortcut, ordered_enums, record_keys};
use crate::{Catalog, PullPlan, Setting, Settings, Source};

/// What the names of a statement stand for.
#[derive(Clone)]
pub struct Scope {
    catalog: Catalog,
    settings: Settings,
    /// The statement has passed the checks of the server that first planned it.
    is_stored: bool,
    pub(super) dialect: Dialect,
    pub(super) resolved: Resolved,
    /// The catalog's names of the relations in the statement's own text.
    pub(super) named: Vec<String>,
}

/// An ad hoc query or a subscription.
pub struct QueryPlan {
    /// It is optimized.
    pub query: Query,
    /// One for each relation, however often it is scanned.
    pub inputs: Vec<QueryInput>,
    pub is_subscription: bool,
    pub options: SubscribeOptions,
    /// Whether a record that cannot be read is left out. Otherwise it fails the query.
    pub skips_unreadable: bool,
    /// The limit of its memory.
    pub bytes_max: usize,
    pub env: Env,
    /// The enums on whose order its result depends.
    pub ordered_enums: Vec<Type>,
}

pub struct QueryInput {
    /// The [`sql_algebra::Relation::id`].
    pub id: u64,
    pub source: Arc<Source>,
    /// If set, no scan needs the rows of other keys.
    pub keys: Option<Vec<Vec<Value>>>,
    /// If set, no scan needs the records that it excludes.
    pub filter: Option<RecordFilter>,
    pub shortcut: Option<Shortcut>,
    /// If set, no scan needs the records whose key has other bytes.
    pub record_keys: Option<Vec<Bytes>>,
    /// A temporal join needs every record, not only the current rows.
    pub needs_history: bool,
    /// Reads whole rows from the store of a materialized view. Without it, the topic is read.
    pub pull: Option<PullPlan>,
}

impl Scope {
    pub(super) fn new(
        context: &Context<'_>,
        dialect: Dialect,
        resolved: Resolved,
        named: &[Name],
    ) -> Self {
        Scope {
            catalog: context.catalog.clone(),
            settings: context.settings.clone(),
            is_stored: context.command.is_some(),
            dialect,
            resolved,
            named: named.iter().filter_map(|name| context.catalog.find(name, dialect)).collect(),
        }
    }

    /// Returns the sources that the statement uses, also through views, by their relations' ids.
    pub fn sources(&self) -> &[Arc<Source>] {
        &self.resolved.sources
    }

    /// Returns the catalog's name of the first declared relation in the statement's own text.
    pub fn first_named(&self) -> Option<&str> {
        self.named.first().map(String::as_str)
    }

    /// Returns the catalog's names of the sources and views that the statement uses.
    pub fn declared(&self) -> Vec<&str> {
        self.resolved.declared.iter().map(String::as_str).collect()
    }

    pub(super) fn source(&self, id: u64) -> Result<Arc<Source>> {
        match usize::try_from(id).ok().and_then(|id| self.sources().get(id)) {
            Some(source) => Ok(Arc::clone(source)),
            None => fail!(code::INTERNAL_ERROR, "relation {id} is of another statement"),
        }
    }

    /// Returns a source to read. The versions in its history have the times of their records.
    pub(super) fn input(&self, id: u64, needs_history: bool) -> Result<Arc<Source>> {
        let source = self.source(id)?;
        if needs_history && source.timestamp.is_some() {
            fail!(
                code::FEATURE_NOT_SUPPORTED,
                "FOR SYSTEM_TIME is not supported on {}, which has the property TIMESTAMP",
                self.catalog.label(&source.name)
            );
        }
        if needs_history && !self.is_stored && self.catalog.has_batch_times(&source) {
            fail!(
                code::FEATURE_NOT_SUPPORTED,
                "FOR SYSTEM_TIME is not supported on {}, whose topic does not have every version",
                self.catalog.label(&source.name);
                "Join with the table that the view reads."
            );
        }
        Ok(source)
    }

    pub(super) fn require(&self, switch: &Setting) -> Result<()> {
        if !self.settings.is_on(switch) {
            fail!(
                code::INSUFFICIENT_PRIVILEGE,
                "the statement is disabled by {}=false",
                switch.name
            );
        }
        Ok(())
    }

    /// Returns the target of a write.
    ///
    /// # Errors
    /// It is read-only, or the result of a query.
    pub fn writable(&self, table: &Table) -> Result<Arc<Source>> {
        let (source, name) = (self.source(table.relation.id)?, &table.relation.name);
        if source.is_materialized_view() {
            fail!(code::WRONG_OBJECT_TYPE, "cannot change materialized view \"{name}\"");
        }
        if source.read_only || source.window.is_some() || self.catalog.creator(&source).is_some() {
            fail!(
                code::WRONG_OBJECT_TYPE, "cannot change relation \"{name}\"";
                "Only declared tables and streams that no query maintains can be written."
            );
        }
        Ok(source)
    }

    /// Returns the materialized view, or the sink of ksqlDB's, of that name.
    ///
    /// # Errors
    /// There is none.
    pub fn refreshed(&self, name: &Name) -> Result<Arc<Source>> {
        let Some(found) = self.catalog.find(name, self.dialect) else {
            fail!(code::UNDEFINED_TABLE, "relation \"{name}\" does not exist");
        };
        match self.catalog.source(&found).filter(|source| source.query_id.is_some()) {
            Some(source) => Ok(Arc::clone(source)),
            None => fail!(code::WRONG_OBJECT_TYPE, "\"{name}\" is not a materialized view"),
        }
    }

    /// Plans a query that runs to the current end of its inputs.
    ///
    /// # Errors
    /// It is not supported, or a setting disables it.
    pub fn query(&self, mut query: Query, env: &Env) -> Result<QueryPlan> {
        query.rel.fold(env, Volatility::Stable);
        let mut plan = self.plan(query, env)?;
        for input in &mut plan.inputs {
            self.require(&PULL_QUERIES)?;
            // Only decoding tells which records are to be skipped.
            input.shortcut = Shortcut::new(&plan.query, input.id, &Shape::of(&input.source), env)
                .filter(|it| !(plan.skips_unreadable && matches!(it, Shortcut::Count(_))));
            match input.source.kind {
                crate::SourceKind::Stream => self.require(&STREAM_PULL_QUERIES)?,
                crate::SourceKind::Table if input.keys.is_none() => self.require(&TABLE_SCAN)?,
                crate::SourceKind::Table => {}
            }
            if input.source.is_materialized_view()
                && !input.needs_history
                && let Some(query) = self.catalog.creator(&input.source)
                && !self.catalog.is_held(&query.id)
                && query.plan()?.store().is_some()
            {
                // The store of a view without a key of its own cannot look up the hidden one.
                let has_key = Shape::of(&input.source).columns.iter().all(|it| !it.is_hidden);
                let keys = input.keys.as_deref().filter(|_| has_key);
                let index =
                    self.catalog.choose_index(&input.source, &plan.query.rel, input.id, env);
                let pull = self.catalog.pull_view(&query.id, keys, &self.settings)?;
                input.pull = Some(pull.with_index(index.map(|it| it.1)));
            }
        }
        Ok(plan)
    }

    /// Returns a line for each index that [`Self::query`] would use.
    pub(super) fn explain_indexes(&self, mut query: Query, env: &Env) -> Result<Vec<String>> {
        query.rel.fold(env, Volatility::Stable);
        let rel = sql_algebra::optimize(query, env)?.rel;
        let lines = self.sources().iter().zip(0..).filter_map(|(source, id)| {
            let (index, _) = self.catalog.choose_index(source, &rel, id, env)?;
            Some(format!(
                "Index Scan using {index} on {}",
                self.catalog.standard_name(&source.name)
            ))
        });
        Ok(lines.collect())
    }

    /// Plans a query that follows the topics of its inputs.
    ///
    /// # Errors
    /// It is not supported.
    pub fn subscription(&self, query: Query, env: &Env) -> Result<QueryPlan> {
        check_deterministic(&query.clone().into_rel(), "a subscription")?;
        Ok(QueryPlan { is_subscription: true, ..self.plan(query, env)? })
    }

    fn plan(&self, query: Query, env: &Env) -> Result<QueryPlan> {
        let query = sql_algebra::optimize(query, env)?;
        let mut scans = BTreeMap::<u64, Vec<&Scan>>::new();
        for scan in query.rel.scans() {
            scans.entry(scan.relation.id).or_default().push(scan);
        }
        let inputs = scans.into_iter().map(|(id, scans)| {
            let needs_history = scans.iter().any(|scan| scan.versions);
            let source = self.input(id, needs_history)?;
            Ok(QueryInput {
                id,
                filter: RecordFilter::new(&query.rel, id, &Shape::of(&source), env),
                shortcut: None,
                record_keys: record_keys(&query.rel, id, &source),
                source,
                keys: keys(&scans),
                needs_history,
                pull: None,
            })
        });
        Ok(QueryPlan {
            inputs: inputs.collect::<Result<_>>()?,
            ordered_enums: ordered_enums(&query.rel, &query.order),
            query,
            is_subscription: false,
            options: SubscribeOptions::default(),
            skips_unreadable: self.settings.is_overridden(&FAIL_ON_DESERIALIZATION)
                && !self.settings.is_on(&FAIL_ON_DESERIALIZATION),
            bytes_max: self.settings.transient_bytes_max(),
            env: env.clone(),
        })
    }
}

/// Returns the distinct keys of the scans of one relation, if all have keys.
fn keys(scans: &[&Scan]) -> Option<Vec<Vec<Value>>> {
    let mut distinct = BTreeMap::new();
    for Scan { relation, keys, .. } in scans {
        for key in keys.as_ref()? {
            let mut bytes = Vec::new();
            for (value, column) in key.iter().zip(relation.unique_key.as_ref()?) {
                sql_scalar::sort_key(value, &relation.types[*column], false, false, &mut bytes);
            }
            distinct.insert(bytes, key.clone());
        }
    }
    Some(distinct.into_values().collect())
}
