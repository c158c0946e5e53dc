//! Gives the binder the relations of the catalog, and then the topics.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use sql_algebra::Relation;
use sql_binder::{Call, Check, Dialect, Name, Table};
use sql_scalar::{Scalar, code};

use crate::command::PLAN_VERSION;
use crate::error::{Error, Result, fail};
use crate::names::{self, local_name, to_standard};
use crate::planner::Context;
use crate::table::{self, Collations, Shape};
use crate::{Need, Source};

/// All that a statement reads or writes, also through views.
#[derive(Clone, Default)]
pub(super) struct Resolved {
    /// By [`Relation::id`].
    pub(super) sources: Vec<Arc<Source>>,
    /// The catalog's names of sources and views.
    pub(super) declared: BTreeSet<String>,
    pub(super) undeclared: BTreeSet<String>,
    /// Of the result of the statement's query.
    pub(super) collations: Collations,
}

pub(super) struct Resolver<'a> {
    context: &'a Context<'a>,
    resolved: RefCell<Resolved>,
    /// What ended the binding. The binder's errors cannot carry it.
    need: RefCell<Option<Need>>,
}

impl<'a> Resolver<'a> {
    pub(super) fn new(context: &'a Context<'a>) -> Self {
        Resolver { context, resolved: RefCell::default(), need: RefCell::default() }
    }

    /// Returns the binder's result, unless a fact was missing.
    pub(super) fn checked<T>(&self, result: sql_scalar::Result<T>) -> Result<T> {
        self.need.take().map_or_else(|| Ok(result?), |need| Err(Error::Needs(need)))
    }

    pub(super) fn take(&self) -> Resolved {
        self.resolved.take()
    }

    /// Returns the id of a source.
    pub(super) fn add(&self, source: &Arc<Source>) -> usize {
        let sources = &mut self.resolved.borrow_mut().sources;
        let known =
            sources.iter().position(|it| it.name == source.name && it.topic == source.topic);
        known.unwrap_or_else(|| {
            sources.push(Arc::clone(source));
            sources.len() - 1
        })
    }

    fn resolve(&self, name: &Name, dialect: Dialect) -> Result<Option<sql_binder::Source>> {
        let catalog = self.context.catalog;
        let Some(found) = catalog.find(name, dialect) else { return self.topic(name, dialect) };
        self.resolved.borrow_mut().declared.insert(found.clone());
        let declaration = catalog.declaration(&found);
        let Some(source) = catalog.source(&found) else {
            return Ok(declaration.and_then(|it| it.view(dialect)).map(sql_binder::Source::View));
        };
        catalog.check_columns(&found)?;
        if source.ttl_ms.is_some() {
            fail!(
                code::FEATURE_NOT_SUPPORTED,
                "table \"{name}\" has a TTL, which standard SQL does not support"
            );
        }
        let mut table = self.table(source, local_name(name), dialect);
        table.primary_key_name = declaration.and_then(|it| it.key_name.clone());
        Ok(Some(sql_binder::Source::Table(table)))
    }

    fn topic(&self, name: &Name, dialect: Dialect) -> Result<Option<sql_binder::Source>> {
        let schema = name.0.iter().rev().nth(1).map(|it| to_standard(it));
        if sql_system::is_catalog(schema.as_deref(), &to_standard(name.last())) {
            fail!(code::FEATURE_NOT_SUPPORTED, "the system catalog \"{name}\" cannot be read here");
        }
        let local = local_name(name);
        for topic in [names::from_dialect(&local, dialect), local, name.to_string()] {
            if let Some(source) = table::topic(self.context, &topic)? {
                self.resolved.borrow_mut().undeclared.insert(topic.clone());
                let mut table = self.table(&Arc::new(source), topic, dialect);
                // ksqlDB's dialect has all inferred names in upper case.
                let names = &mut table.relation.column_names;
                let upper: Vec<_> = names.iter().map(|name| name.to_uppercase()).collect();
                if dialect == Dialect::Ksql && BTreeSet::from_iter(&upper).len() == names.len() {
                    *names = upper;
                }
                return Ok(Some(sql_binder::Source::Table(table)));
            }
        }
        Ok(None)
    }

    fn table(&self, source: &Arc<Source>, name: String, dialect: Dialect) -> Table {
        let extended = self.context.reads_headers.get().then(|| table::with_headers(source));
        let source = extended.as_ref().unwrap_or(source);
        let shape = Shape::of(source);
        let columns = || shape.columns.iter().enumerate();
        let column_name = |name: &str| {
            // A name that ksqlDB's dialect has in lower case stays so.
            let is_own = source.columns.iter().any(|column| column.name == name);
            if is_own { name.to_owned() } else { names::to_dialect(name, dialect) }
        };
        let relation = Relation {
            id: self.add(source) as u64,
            name,
            column_names: columns().map(|(_, it)| column_name(&it.name)).collect(),
            types: columns().map(|(_, it)| it.ty.clone()).collect(),
            unique_key: shape.key.clone(),
            append_only: shape.is_append_only(),
            watermark: shape.watermark(),
        };
        let identities = shape.observed.source_columns.iter();
        let identities =
            identities.filter_map(|(name, it)| Some((column_name(name), it.identity(name)?)));
        Table {
            identities: identities.collect(),
            hidden: columns().filter(|(_, it)| it.is_hidden).map(|(index, _)| index).collect(),
            defaults: columns().filter_map(|(at, it)| Some((at, it.default.clone()?))).collect(),
            checks: shape.checks.iter().cloned().map(|(name, text)| Check { name, text }).collect(),
            ..Table::new(relation)
        }
    }
}

impl sql_binder::Resolver for Resolver<'_> {
    fn relation(
        &self,
        name: &Name,
        dialect: Dialect,
    ) -> sql_scalar::Result<Option<sql_binder::Source>> {
        self.resolve(name, dialect).map_err(|error| {
            if let Error::Needs(need) = &error {
                self.need.replace(Some(need.clone()));
            }
            error.into_sql()
        })
    }

    fn check_constants(&self, name: &str, args: &[Scalar]) -> sql_scalar::Result<()> {
        if self.context.command.is_some() {
            return Ok(());
        }
        super::functions::check_constants(&self.context.compiler, name, args)
    }

    fn marks_collations(&self) -> bool {
        self.context.marks_collations.get()
    }

    fn keeps_old_results(&self) -> bool {
        !self.context.uses_version(PLAN_VERSION)
    }

    fn function(
        &self,
        name: &str,
        args: &[Scalar],
        dialect: Dialect,
    ) -> sql_scalar::Result<Option<Call>> {
        Ok(super::functions::call(&self.context.compiler, name, args, dialect)?.map(Call::Scalar))
    }
}
