//! The statements that change a materialized view, most by a [replacement](crate::Phase).

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_binder::{Call, Dialect, Name, Options};
use sql_dataflow::Output;
use sql_scalar::{Datum as _, Env, Scalar, Type, code};

use super::materialized::{dead_letter_topic, new_id, parallelism, take};
use super::resolver::Resolver;
use super::stored::{Sources, ViewPlan, nth};
use crate::catalog::{Change, Declaration, Kind, Phase, Replacement};
use crate::command::PLAN_VERSION;
use crate::error::{Result, fail, list};
use crate::planner::Context;
use crate::settings::CREATE_OR_REPLACE;
use crate::statement::{Outcome, add_query};
use crate::table::{self, Attribute, Defined, Shape};
use crate::{Catalog, PersistentQuery, Source};

const IGNORE_EXPIRED: &str = "ignore_expired_input";
const REMEDY: &str = "Create a view with another name, move the readers to it, and drop this one. \
                      RENAME TO then gives it the old name.";

/// The materialized view that a statement replaces.
pub(super) struct Replaced<'a> {
    context: &'a Context<'a>,
    view: &'a Declaration,
    pub(super) source: &'a Source,
    ignores_expired: bool,
}

/// Takes the option that accepts the loss of rows.
pub(super) fn ignores_expired(options: &mut Options) -> Result<bool> {
    let Some(text) = take(options, IGNORE_EXPIRED) else { return Ok(false) };
    Ok(sql_scalar::from_text(&text, &Type::Bool, &Env::default())?.bool())
}

/// Returns the outcome of a `CREATE OR REPLACE` that would change nothing.
pub(super) fn unchanged(view: &Declaration) -> Outcome {
    let Declaration { kind, standard_name, .. } = view;
    Outcome::unchanged(format!("{kind} \"{standard_name}\" already has this definition, skipping"))
}

/// Returns the outcome that ends a view's replacement, if it has one.
pub(super) fn cancel(view: &Declaration, action: &str) -> Result<Outcome> {
    let mut outcome = view.kind.outcome(&view.name, action);
    let Some(pending) = &view.replacement else { return Ok(outcome) };
    if pending.phase == Phase::Writing {
        fail!(
            code::OBJECT_NOT_IN_PREREQUISITE_STATE,
            "the replacement of \"{}\" may already have changed its topic", view.standard_name;
            "Wait for its end with REFRESH MATERIALIZED VIEW, and replace the view again."
        );
    }
    outcome.notices.push(format!("the replacement by query {} is cancelled", pending.query_id));
    outcome.changes.push(Change::Terminate(pending.query_id.clone()));
    let rest = Declaration { replacement: None, ..view.clone() };
    outcome.declarations.push((view.name.clone(), Some(rest)));
    Ok(outcome)
}

impl<'a> Replaced<'a> {
    pub(super) fn new(context: &'a Context<'a>, name: &str, ignores_expired: bool) -> Result<Self> {
        let catalog = context.catalog;
        let view = catalog.declaration(name).filter(|it| it.kind == Kind::MaterializedView);
        let Some((view, source)) = view.zip(catalog.source(name)) else {
            let name = catalog.standard_name(name);
            fail!(code::WRONG_OBJECT_TYPE, "\"{name}\" is not a materialized view");
        };
        let (name, topic) = (&view.standard_name, &source.topic);
        if !context.settings.is_on(&CREATE_OR_REPLACE) {
            let setting = CREATE_OR_REPLACE.name;
            fail!(code::INSUFFICIENT_PRIVILEGE, "the statement is disabled by {setting}=false");
        }
        let is_foreign = view.origin.as_ref().is_some_and(|it| it.is_replaced);
        if is_foreign || context.facts.topic(topic)?.is_none() {
            fail!(
                code::OBJECT_NOT_IN_PREREQUISITE_STATE, "the topic of \"{name}\" was deleted";
                "Restore it with `ottla trash restore {topic}`, or drop the view."
            );
        }
        context.uses_version(PLAN_VERSION);
        Ok(Self { context, view, source, ignores_expired })
    }

    /// Returns the view's output if the new plan computes the same from the same columns. A view that
    /// has failed is built again even then, since that repairs it.
    pub(super) fn unchanged_output(
        &self,
        new: &Declaration,
        plan: &ViewPlan,
        source_of: Sources<'_>,
    ) -> Result<Option<Output>> {
        let context = self.context;
        let is_settled = context.command.is_none() && self.view.replacement.is_none();
        let query = context.catalog.creator(self.source).filter(|_| is_settled);
        let Some(query) = query.and_then(|it| it.plan().ok()) else { return Ok(None) };
        let stored = query.maintenance().and_then(|it| it.plan.as_ref());
        let Some((stored, dataflow)) = stored.zip(query.dataflow()) else { return Ok(None) };
        let mut old = stored.load(context)?;
        // The definition that is applied again does not have what an ALTER has added to it.
        if plan.options.dead_letter_topic.is_none()
            && !self.view.statement.to_lowercase().contains("dead_letter_topic")
        {
            old.options.dead_letter_topic = None;
        }
        // The plan of the same text changes with the optimizer, and with columns that it does not read.
        let is_same = (old.rel == plan.rel || self.view.has_query_of(new))
            && self.view.columns() == new.columns()
            && old.options == plan.options
            && (old.output == Output::Closed) == (plan.output == Output::Closed);
        if !is_same {
            return Ok(None);
        }
        let mut inputs = BTreeSet::new();
        for (at, input) in plan.lower()?.inputs().iter().enumerate() {
            inputs.insert(source_of(at, input)?.signature(&input.columns));
        }
        let old_inputs = dataflow.sources.iter().zip(dataflow.plan.inputs());
        let old_inputs: BTreeSet<_> =
            old_inputs.map(|(source, input)| source.signature(&input.columns)).collect();
        Ok((inputs == old_inputs && !context.facts.has_failed(&query.id)?).then_some(old.output))
    }

    fn check_keyed(&self) -> Result<()> {
        if Shape::of(self.source).key.is_none() {
            fail!(
                code::FEATURE_NOT_SUPPORTED,
                "cannot replace \"{}\", because its append-only topic cannot retract rows",
                self.view.standard_name;
                "{REMEDY}"
            );
        }
        Ok(())
    }

    /// Returns the old key among the new columns.
    pub(super) fn output(&self, plan: &ViewPlan, new: &Declaration) -> Result<Output> {
        self.check_keyed()?;
        if plan.output == Output::Closed {
            fail!(code::FEATURE_NOT_SUPPORTED, "a replacement cannot have EMIT ON WINDOW CLOSE");
        }
        let shape = Shape::of(self.source);
        let key: Vec<_> = shape.key.iter().flatten().map(|at| &shape.columns[*at]).collect();
        if key.iter().any(|it| it.is_hidden) {
            return Ok(Output::Numbered);
        }
        let find = |old: &&Attribute| {
            let wanted = (old.name.clone(), old.ty.to_string());
            new.columns().iter().position(|it| *it == wanted)
        };
        match key.iter().map(find).collect::<Option<Vec<_>>>() {
            Some(columns) if plan.rel.is_unique_in(&columns) => Ok(Output::Keyed(columns)),
            _ => fail!(
                code::INVALID_TABLE_DEFINITION, "cannot change the key ({}) of \"{}\"",
                list(key.iter().map(|it| format!("{} {}", it.name, it.ty))), self.view.standard_name;
                "Keep these columns, and at most one row for each key. Otherwise: {REMEDY}"
            ),
        }
    }

    /// Returns the outcome that begins the replacement, still without its query.
    pub(super) fn begin(&self, new: Declaration, sink: &Defined, action: &str) -> Result<Outcome> {
        self.check_keyed()?;
        if !table::has_same_records(self.source, &sink.source) {
            fail!(
                code::INVALID_TABLE_DEFINITION,
                "cannot change the topic or the formats of \"{}\"", self.view.standard_name;
                "{REMEDY}"
            );
        }
        self.check_views(&sink.source)?;
        let mut outcome = cancel(self.view, action)?;
        for index in self.view.indexes.iter().filter(|it| !new.has_columns_of(it)) {
            let name = &index.name;
            outcome.notices.push(format!("the replacement drops index \"{name}\" with its column"));
        }
        outcome.reads.clone_from(&new.topics);
        outcome.register.clone_from(&sink.register);
        let query_id = sink.source.query_id.clone().unwrap_or_default();
        let replacement = Some(Box::new(Replacement { query_id, phase: Phase::Building, new }));
        let view = Declaration { replacement, ..self.view.clone() };
        outcome.declarations = vec![(view.name.clone(), Some(view))];
        Ok(outcome)
    }

    pub(super) fn check(&self, query: &PersistentQuery) -> Result<()> {
        let catalog = self.context.catalog;
        if query.maintenance().is_none_or(|it| it.plan.is_none()) {
            return too_large();
        }
        if let Some(sink) = &query.sink {
            catalog.check_replacement(self.source, sink, &query.sources)?;
        }
        for topic in query.sources.iter().map(|it| &it.topic).filter(|_| !self.ignores_expired) {
            if self.view.topics.contains(topic) && self.context.facts.is_trimmed(topic)? {
                fail!(
                    code::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    "records of topic \"{topic}\" have expired, so \"{}\" would lose their rows",
                    self.view.standard_name;
                    "To compute it from the remaining records, add the option {IGNORE_EXPIRED} = true."
                );
            }
        }
        Ok(())
    }

    /// Fails if a plain view needs a column that would be dropped or get another type.
    fn check_views(&self, new: &Source) -> Result<()> {
        let (catalog, lost) = (self.context.catalog, self.source.columns_lost_in(new));
        if lost.is_empty() {
            return Ok(());
        }
        for user in catalog.users(&self.view.name, None).filter_map(|it| catalog.view(it)) {
            if needs(self.context, user, &self.view.name, &lost)? {
                return catalog.column_in_use(self.source, &lost, &catalog.label(&user.name));
            }
        }
        Ok(())
    }

    /// Runs the view's own plan with another option. Another parallelism needs a replacement, and
    /// with a dead letter topic the query keeps its state.
    pub(super) fn set(&self, mut options: Options) -> Result<Outcome> {
        let context = self.context;
        let name = match options.as_slice() {
            [(name, _)] if name == "parallelism" || name == "dead_letter_topic" => name.clone(),
            _ => fail!(
                code::INVALID_PARAMETER_VALUE,
                "SET changes only the parallelism or the dead_letter_topic of a view, one at a time";
                "Use CREATE OR REPLACE MATERIALIZED VIEW."
            ),
        };
        super::alter::check_settled(self.view)?;
        let Some(old) = context.catalog.creator(self.source) else {
            fail!(code::INTERNAL_ERROR, "the view has no query");
        };
        let Some(mut maintenance) = old.plan()?.maintenance().cloned() else { return too_large() };
        let Some(stored) = &maintenance.plan else {
            fail!(
                code::PROGRAM_LIMIT_EXCEEDED, "the view's plan is too large to be stored";
                "Drop the view, and create it again with this option."
            );
        };
        let mut plan = stored.load(context)?;
        let before = plan.options.clone();
        let is_replacement = name == "parallelism";
        let value = if is_replacement {
            plan.options.parallelism = parallelism(&mut options)?;
            plan.options.parallelism.to_string()
        } else {
            plan.options.dead_letter_topic = dead_letter_topic(&mut options)?;
            let topic = plan.options.dead_letter_topic.clone().unwrap_or_default();
            check_unowned(context.catalog, &topic)?;
            topic
        };
        if plan.options == before {
            return Ok(Outcome::unchanged(format!("the {name} is already {value}, skipping")));
        }
        maintenance.plan = plan.store(context);
        let id = if is_replacement { new_id(context, &self.view.name)? } else { old.id.clone() };
        let sink = Source { query_id: Some(id), ..self.source.clone() };
        let sink = table::finish(context, sink, None)?;
        let mut outcome = if is_replacement {
            self.begin(self.view.clone(), &sink, "alter")?
        } else {
            let register = sink.register.clone();
            Outcome { register, ..self.view.kind.outcome(&self.view.name, "alter") }
        };
        // Those of the plan have been upgraded.
        let sources: &[Arc<Source>] = &old.plan()?.sources;
        let query = plan.assemble(context, &|at, _| nth(sources, at), sink, maintenance)?;
        if is_replacement {
            self.check(&query)?;
        }
        add_query(context, query, plan.options.dead_letter_topic, &mut outcome)?;
        Ok(outcome)
    }
}

/// Fails if dead letters would go to the topic of a table or a materialized view.
fn check_unowned(catalog: &Catalog, topic: &str) -> Result<()> {
    let relations = catalog.sources().filter(|it| it.topic == topic);
    if relations.filter_map(|it| catalog.declaration(&it.name)).any(|it| it.owns_topic) {
        fail!(
            code::INVALID_PARAMETER_VALUE, "topic \"{topic}\" belongs to a table or a view";
            "Name another topic. It is created if it does not exist."
        );
    }
    Ok(())
}

/// Whether a plain view needs one of these columns of a relation.
fn needs(
    context: &Context<'_>,
    user: &Declaration,
    name: &str,
    lost: &[(usize, String)],
) -> Result<bool> {
    let Some(view) = user.view(Dialect::Postgres) else { return Ok(false) };
    let own = Resolver::new(context);
    let rest = WithoutColumns { own: &own, catalog: context.catalog, name, lost };
    let bound = sql_binder::bind_view(&view, &rest, &Env::default());
    Ok(own.checked(Ok(bound))?.is_err_and(|it| it.code == code::UNDEFINED_COLUMN))
}

/// Fails if a new plain view needs a column that a pending replacement drops or retypes.
pub(super) fn check_new_view(context: &Context<'_>, view: &Declaration) -> Result<()> {
    context.catalog.check_pending(&|old, lost| {
        Ok(view.topics.contains(&old.topic)
            && needs(context, view, &old.name, std::slice::from_ref(lost))?)
    })
}

fn too_large<T>() -> Result<T> {
    fail!(
        code::PROGRAM_LIMIT_EXCEEDED, "the view's plan is too large to be stored";
        "Move a part of its query into another materialized view."
    )
}

/// Resolves names as if one relation lacked some columns.
struct WithoutColumns<'a> {
    own: &'a dyn sql_binder::Resolver,
    catalog: &'a Catalog,
    name: &'a str,
    lost: &'a [(usize, String)],
}

impl sql_binder::Resolver for WithoutColumns<'_> {
    fn relation(
        &self,
        name: &Name,
        dialect: Dialect,
    ) -> sql_scalar::Result<Option<sql_binder::Source>> {
        let mut found = self.own.relation(name, dialect)?;
        if let Some(sql_binder::Source::Table(table)) = &mut found
            && self.catalog.find(name, dialect).is_some_and(|it| it == self.name)
        {
            for (at, _) in self.lost {
                table.relation.column_names[*at].clear();
            }
        }
        Ok(found)
    }

    fn function(
        &self,
        name: &str,
        args: &[Scalar],
        dialect: Dialect,
    ) -> sql_scalar::Result<Option<Call>> {
        self.own.function(name, args, dialect)
    }
}
