//! CREATE TABLE, ALTER TABLE and CREATE VIEW.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_algebra::Rel;
use sql_binder::{AddColumn, CreateTable, CreateView, Dialect, Name, Parsed};
use sql_scalar::{Datum as _, Env, Type, code, from_text};

use super::Scope;
use super::resolver::Resolver;
use crate::catalog::{Change, Declaration, Kind, ViewQuery};
use crate::error::{Result, fail};
use crate::names::{from_dialect, local_name, to_ksql};
use crate::planner::Context;
use crate::settings::CREATE_OR_REPLACE;
use crate::statement::{Outcome, is_valid_topic};
use crate::table::{self, Attribute, Defined, Definition, Shape};

/// Returns a relation that has only its names.
pub(super) fn declare(
    kind: Kind,
    name: &Name,
    dialect: Dialect,
    text: &str,
) -> Result<Declaration> {
    let last = local_name(name);
    let standard_name = from_dialect(&last, dialect);
    if sql_system::is_catalog(None, &standard_name) {
        fail!(code::DUPLICATE_TABLE, "relation \"{last}\" already exists in pg_catalog");
    }
    let name = if dialect == Dialect::Ksql { last } else { to_ksql(&last) };
    Ok(Declaration {
        name,
        standard_name,
        kind,
        statement: text.to_owned(),
        ..Declaration::default()
    })
}

/// Returns an outcome if the name is taken and the statement then has nothing to do. A topic takes
/// its name too, unless the statement adopts it.
pub(super) fn check_name(
    context: &Context<'_>,
    new: &Declaration,
    if_not_exists: bool,
    adopted: Option<&str>,
) -> Result<Option<Outcome>> {
    let (catalog, name) = (context.catalog, &new.standard_name);
    if [&new.name, name, &to_ksql(name)].into_iter().any(|name| catalog.contains(name)) {
        if if_not_exists {
            return Ok(Some(Outcome::unchanged(format!(
                "relation \"{name}\" already exists, skipping"
            ))));
        }
        fail!(code::DUPLICATE_TABLE, "relation \"{name}\" already exists");
    }
    if adopted != Some(name)
        && !catalog.is_former_name(name)
        && is_valid_topic(name)
        && context.facts.topic(name)?.is_some()
    {
        fail!(
            code::DUPLICATE_TABLE, "relation \"{name}\" already exists as a topic";
            "Choose another name, or delete the topic. CREATE TABLE ... WITH (topic = '{name}') declares it."
        );
    }
    if let Some(view) = catalog.view_of_topic(&new.name) {
        let view = &view.standard_name;
        fail!(
            code::DEPENDENT_OBJECTS_STILL_EXIST,
            "view {view} reads the topic that \"{name}\" would hide"
        );
    }
    Ok(None)
}

/// Returns the outcome that adds a source, and notes what its DROP has to delete.
pub(super) fn created(
    context: &Context<'_>,
    mut new: Declaration,
    defined: &Defined,
) -> Result<Outcome> {
    let topic = &defined.source.topic;
    if let Some(other) =
        context.catalog.sources().find(|it| it.topic == *topic && it.shape.is_some())
    {
        let other = context.catalog.standard_name(&other.name);
        fail!(code::DUPLICATE_OBJECT, "topic \"{topic}\" belongs to relation \"{other}\"");
    }
    new.owns_topic = defined.topic.is_some();
    // The records of an adopted topic outlive the table, and need their schemas.
    for registration in defined.register.iter().filter(|_| defined.topic.is_some()) {
        if context.facts.subject(&registration.subject)?.is_none() {
            new.subjects.push(registration.subject.clone());
        }
    }
    let mut outcome = declared(new, "create");
    outcome.changes.push(Change::PutSource(Arc::new(defined.source.clone())));
    outcome.create_topics.extend(defined.topic.clone());
    outcome.register.clone_from(&defined.register);
    Ok(outcome)
}

fn declared(new: Declaration, action: &str) -> Outcome {
    let mut outcome = new.kind.outcome(&new.name, action);
    outcome.reads.clone_from(&new.topics);
    outcome.declarations.push((new.name.clone(), Some(new)));
    outcome
}

fn attribute(column: sql_binder::Column, dialect: Dialect) -> Attribute {
    let mut attribute = Attribute::new(from_dialect(&column.name, dialect), column.ty);
    (attribute.not_null, attribute.default) = (column.not_null, column.default);
    attribute
}

/// Takes the option `append_only`. Released statements, which have neither a schema of their own nor
/// a database, keep giving an append-only table.
fn needs_row_ids(create: &mut CreateTable, parsed: &Parsed) -> Result<bool> {
    let has_key = !create.primary_key.is_empty();
    let Some(at) = create.options.iter().position(|it| it.0 == "append_only") else {
        let is_qualified = parsed.had_database() || local_name(&create.name) != create.name.last();
        let is_log = create.watermark.is_some()
            || create
                .options
                .iter()
                .any(|it| matches!(it.0.as_str(), "topic" | "kafka_topic" | "retention_ms"));
        return Ok(is_qualified && !has_key && !is_log);
    };
    let is_on = from_text(&create.options.remove(at).1, &Type::Bool, &Env::default())?.bool();
    if is_on && has_key {
        fail!(code::INVALID_TABLE_DEFINITION, "an append-only table cannot have a primary key");
    }
    Ok(!is_on && !has_key)
}

/// Adds a hidden key, by which rows can be updated and deleted.
fn add_row_id(definition: &mut Definition) {
    let mut id = Attribute::new("_row", Type::Uuid);
    while definition.columns.iter().any(|it| it.name == id.name) {
        id.name.insert(0, '_');
    }
    (id.is_hidden, id.default) = (true, Some("gen_random_uuid()".to_owned()));
    definition.key = Some(vec![definition.columns.len()]);
    definition.columns.push(id);
}

pub(super) fn table(
    context: &Context<'_>,
    scope: &Scope,
    mut create: CreateTable,
    parsed: &Parsed,
) -> Result<Outcome> {
    let (text, has_row_ids) = (parsed.text(), needs_row_ids(&mut create, parsed)?);
    let mut new = declare(Kind::Table, &create.name, scope.dialect, text)?;
    let adopted =
        create.options.iter().find(|(name, _)| name == "topic").map(|(_, topic)| &**topic);
    if let Some(outcome) = check_name(context, &new, create.if_not_exists, adopted)? {
        return Ok(outcome);
    }
    new.key_name = Some(create.primary_key_name);
    new.serials.extend(create.serials.iter().map(|it| (from_dialect(it, scope.dialect), 0)));
    let mut definition = Definition {
        name: new.name.as_str().into(),
        topic: new.standard_name.clone(),
        columns: create.columns.into_iter().map(|it| attribute(it, scope.dialect)).collect(),
        key: Some(create.primary_key).filter(|key| !key.is_empty()),
        checks: create.checks.into_iter().map(|check| (check.name, check.text)).collect(),
        options: create.options,
        is_view: false,
        statement: text.to_owned(),
    };
    if has_row_ids {
        add_row_id(&mut definition);
    }
    let mut defined = table::define(context, definition)?;
    if let Some((column, delay_micros)) = create.watermark {
        defined.set_watermark(from_dialect(&column, scope.dialect), delay_micros)?;
    }
    let notices = defined.require_columns(context, None)?;
    let mut outcome = created(context, new, &defined)?;
    outcome.notices.extend(notices);
    outcome.reads.push(defined.source.topic);
    Ok(outcome)
}

pub(super) fn add_column(context: &Context<'_>, scope: &Scope, add: AddColumn) -> Result<Outcome> {
    let (catalog, name) = (context.catalog, &add.table);
    let Some(found) = catalog.find(name, scope.dialect) else {
        if add.if_exists {
            return Ok(Outcome::unchanged(format!("relation \"{name}\" does not exist, skipping")));
        }
        fail!(code::UNDEFINED_TABLE, "relation \"{name}\" does not exist");
    };
    let table = catalog.declaration(&found).filter(|it| it.kind == Kind::Table);
    let Some((table, source)) = table.zip(catalog.source(&found)) else {
        fail!(code::WRONG_OBJECT_TYPE, "\"{name}\" is not a table of standard SQL");
    };
    let column = attribute(add.column, scope.dialect);
    if Shape::of(source).columns.iter().any(|it| it.name == column.name) {
        let message = format!("column \"{}\" of relation \"{name}\" already exists", column.name);
        if add.if_not_exists {
            return Ok(Outcome::unchanged(format!("{message}, skipping")));
        }
        fail!(code::DUPLICATE_COLUMN, "{message}");
    }
    let added = column.name.clone();
    let mut defined = table::add_column(context, source, column)?;
    let mut outcome = declared(Declaration::clone(table), "alter");
    outcome.notices.extend(defined.require_columns(context, Some(&added))?);
    outcome.changes.push(Change::PutSource(Arc::new(defined.source)));
    outcome.register = defined.register;
    Ok(outcome)
}

/// Returns a view or a materialized view with its query and all that it depends on.
pub(super) fn declare_view(
    kind: Kind,
    scope: &Scope,
    create: &CreateView,
    text: &str,
) -> Result<Declaration> {
    let names = create.query.names.iter().map(|name| from_dialect(name, scope.dialect));
    let query = ViewQuery {
        text: create.view.text.clone(),
        dialect: scope.dialect.into(),
        names: create.view.columns.clone(),
        columns: names.zip(create.query.types().iter().map(ToString::to_string)).collect(),
        inputs: create.view.inputs.clone(),
        identities: create.view.identities.clone(),
        revision: Some(create.view.revision),
    };
    Ok(Declaration {
        query: Some(query),
        uses: scope.named.clone(),
        undeclared: scope.resolved.undeclared.clone(),
        topics: scope.sources().iter().map(|source| source.topic.clone()).collect(),
        ..declare(kind, &create.name, scope.dialect, text)?
    })
}

pub(super) fn view(
    context: &Context<'_>,
    scope: &Scope,
    create: &CreateView,
    text: &str,
) -> Result<Outcome> {
    if let Some((name, _)) = create.options.first() {
        fail!(code::INVALID_PARAMETER_VALUE, "unrecognized parameter \"{name}\"");
    }
    let mut new = declare_view(Kind::View, scope, create, text)?;
    new.read_columns = columns_by_topic(scope, create.query.clone().into_rel());
    match context.catalog.find(&create.name, scope.dialect).filter(|_| create.or_replace) {
        Some(found) => {
            scope.require(&CREATE_OR_REPLACE)?;
            new.comments =
                context.catalog.view(&found).map(|it| it.comments.clone()).unwrap_or_default();
            new.name = found;
            if context.command.is_none() && is_unchanged(context, &new, create)? {
                return Ok(super::replace::unchanged(&new));
            }
            check_replacement(context, scope, &new)?;
        }
        None => {
            if let Some(outcome) = check_name(context, &new, create.if_not_exists, None)? {
                return Ok(outcome);
            }
        }
    }
    if context.command.is_none() {
        super::replace::check_new_view(context, &new)?;
    }
    Ok(declared(new, "create"))
}

/// Whether a plain view already has this query, with the same meaning of `*` and of each column name.
fn is_unchanged(context: &Context<'_>, new: &Declaration, create: &CreateView) -> Result<bool> {
    let old = context.catalog.view(&new.name).filter(|it| it.has_query_of(new));
    let Some(old) = old.and_then(|it| it.view(create.view.dialect)) else { return Ok(false) };
    if old.inputs == create.view.inputs && old.identities == create.view.identities {
        return Ok(true);
    }
    // An input has other columns now, which matters only if the query would read other ones.
    let resolver = Resolver::new(context);
    let bound = sql_binder::bind_view(&old, &resolver, &Env::default());
    let Ok(query) = resolver.checked(Ok(bound))? else { return Ok(false) };
    let read = read_columns(query.into_rel());
    Ok(read.is_some() && read == read_columns(create.query.clone().into_rel()))
}

/// Returns the names of the columns that a query reads. It is empty if the query cannot be optimized.
fn columns_by_topic(scope: &Scope, rel: Rel) -> BTreeMap<String, Vec<String>> {
    let mut all = BTreeMap::<String, Vec<String>>::new();
    let Ok(rel) = sql_algebra::optimize_rel(rel, &Env::default()) else { return all };
    for scan in rel.scans() {
        let Some(source) = scope.sources().get(scan.relation.id as usize) else { continue };
        let names = scan.columns.iter().map(|at| scan.relation.column_names[*at].clone());
        all.entry(source.topic.clone()).or_default().extend(names);
    }
    all
}

/// Returns the relation and the columns of each scan, unless the query cannot be optimized.
fn read_columns(rel: Rel) -> Option<Vec<(String, Vec<usize>)>> {
    let rel = sql_algebra::optimize_rel(rel, &Env::default()).ok()?;
    Some(rel.scans().iter().map(|it| (it.relation.name.clone(), it.columns.clone())).collect())
}

/// As in PostgreSQL, a view can only gain columns at its end.
fn check_replacement(context: &Context<'_>, scope: &Scope, new: &Declaration) -> Result<()> {
    let (catalog, name) = (context.catalog, &new.standard_name);
    let Some(old) = catalog.view(&new.name) else {
        fail!(code::WRONG_OBJECT_TYPE, "\"{name}\" is not a view");
    };
    if scope.resolved.declared.contains(&new.name) {
        fail!(code::INVALID_OBJECT_DEFINITION, "view \"{name}\" would depend on itself");
    }
    if new.columns().len() < old.columns().len() {
        fail!(code::INVALID_TABLE_DEFINITION, "cannot drop columns from view");
    }
    for ((old, old_type), (new, new_type)) in old.columns().iter().zip(new.columns()) {
        if old != new {
            fail!(
                code::INVALID_TABLE_DEFINITION,
                "cannot change name of view column \"{old}\" to \"{new}\""
            );
        }
        if old_type != new_type {
            fail!(
                code::INVALID_TABLE_DEFINITION,
                "cannot change data type of view column \"{old}\" from {old_type} to {new_type}"
            );
        }
    }
    let dependents = catalog.dependents(std::slice::from_ref(&new.name));
    if let Some((other, _)) = dependents.iter().find(|(other, _)| catalog.source(other).is_some()) {
        fail!(
            code::DEPENDENT_OBJECTS_STILL_EXIST,
            "cannot replace view {name} because {} depends on it", catalog.label(other);
            "Create the view with another name, and move its dependents to that with CREATE OR \
             REPLACE. Then drop the old view, and rename the new one."
        );
    }
    Ok(())
}
