//! CREATE MATERIALIZED VIEW: a source, and the persistent query that maintains it.

use serde::{Deserialize, Serialize};
use sql_algebra::Rel;
use sql_binder::{CreateView, Options};
use sql_dataflow::{Input, Output};
use sql_scalar::{Env, Scalar, Type, Volatility, code};

use super::create::{check_name, created, declare_view};
use super::replace::{self, Replaced};
use super::stored::{RunOptions, StoredPlan, ViewPlan};
use super::{Request, Scope};
use crate::catalog::{Declaration, Kind};
use crate::command::{PLAN_VERSION, StoredSource};
use crate::error::{Error, Result, fail};
use crate::planner::Context;
use crate::settings::TOPIC_PREFIX;
use crate::statement::{Outcome, add_query, check_new_id, is_valid_topic, query_name};
use crate::table::{self, Attribute, Definition};
use crate::{Source, SourceKind};

const PARALLELISM_MAX: u32 = 256;

/// What a command stores so that every server runs the same view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Maintenance {
    /// Of the layout of its state.
    pub(crate) fingerprint: String,
    /// The part of the catalog that the text uses, as it was then.
    pub(crate) sources: Vec<StoredSource>,
    pub(crate) declarations: Vec<Declaration>,
    /// Without it, and on older servers, the view is planned from its text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) plan: Option<StoredPlan>,
    /// Whether it changes only at the commits of its inputs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_epochs: bool,
}

pub(super) fn plan(
    context: &Context<'_>,
    scope: &Scope,
    mut create: CreateView,
    request: &Request<'_>,
) -> Result<Outcome> {
    let text = request.parsed.text();
    let (catalog, mut options) = (context.catalog, std::mem::take(&mut create.options));
    let ignores_expired = replace::ignores_expired(&mut options)?;
    let or_replace = create.or_replace && context.uses_version(PLAN_VERSION);
    let mut new = declare_view(Kind::MaterializedView, scope, &create, text)?;
    let old = catalog.find(&create.name, scope.dialect).filter(|_| or_replace);
    let old = old.map(|name| Replaced::new(context, &name, ignores_expired)).transpose()?;
    if old.is_none()
        && let Some(outcome) = check_name(context, &new, create.if_not_exists, None)?
    {
        return Ok(outcome);
    }
    let types = create.query.types();
    let mut plan = optimized(create, &mut options, request.zone)?;
    // An older server knows neither watermarks nor the clock.
    if knows_time(&plan) {
        context.uses_version(PLAN_VERSION);
    }
    let source_of = |_: usize, it: &Input| scope.input(it.scan.relation.id, it.has_versions);
    let mut is_same = false;
    if let Some(old) = &old {
        let kept = old.unchanged_output(&new, &plan, &source_of)?;
        is_same = kept.is_some();
        plan.output = kept.map_or_else(|| old.output(&plan, &new), Ok)?;
        new.name = old.source.name.to_string();
        table::inherit_options(old.source, &mut options);
    }
    let definition = sink(context, &new, types, plan.output.clone(), options)?;
    let mut defined = table::define(context, definition)?;
    if is_same && old.as_ref().is_some_and(|it| table::has_same_records(it.source, &defined.source))
    {
        return Ok(replace::unchanged(&new));
    }
    if defined.topic.is_none() && old.is_none() {
        fail!(
            code::DUPLICATE_OBJECT, "topic \"{}\" already exists", defined.source.topic;
            "A materialized view needs a topic of its own. Name one with WITH (topic = '...')."
        );
    }
    let id = new_id(context, &new.name)?;
    defined.source.query_id = Some(id.clone());
    defined.collate(&scope.resolved.collations);
    let mut outcome = match &old {
        Some(old) => old.begin(new, &defined, "create")?,
        None => created(context, new, &defined)?,
    };
    outcome.message = format!("Created query with ID {id}");
    let mut maintenance = maintenance(context, scope, &plan, &id);
    if maintenance.plan.is_none() {
        let notice = "the view's plan is too large or complex to be stored, so each start plans \
                      its text again, which may fail after an upgrade; split it into smaller \
                      materialized views";
        outcome.notices.push(notice.to_owned());
    }
    maintenance.has_epochs = super::epochs::has_epochs(context, &plan, &source_of, &defined)?;
    let query = plan.assemble(context, &source_of, defined, maintenance)?;
    old.map_or(Ok(()), |old| old.check(&query))?;
    outcome.notices.extend(query.sources.iter().filter_map(|it| only_inserts_notice(it)));
    add_query(context, query, plan.options.dead_letter_topic, &mut outcome)?;
    Ok(outcome)
}

fn knows_time(plan: &ViewPlan) -> bool {
    plan.output == Output::Closed
        || plan.rel.operators().any(Rel::reads_clock)
        || plan.rel.scans().iter().any(|it| it.relation.watermark.is_some())
}

fn only_inserts_notice(input: &Source) -> Option<String> {
    input.shape.as_ref().filter(|it| it.is_captured() && it.is_append_only())?;
    Some(format!(
        "the view reads only the inserts of topic \"{}\", whose table has no key; an update or a \
         delete stops it. To follow them, set message.key.columns in the connector",
        input.topic
    ))
}

pub(super) fn new_id(context: &Context<'_>, view: &str) -> Result<String> {
    let id = format!("MV_{}_{}", query_name(view), context.sequence());
    check_new_id(context, &id)?;
    Ok(id)
}

/// [`ViewPlan::assemble`] sets the fingerprint.
fn maintenance(context: &Context<'_>, scope: &Scope, plan: &ViewPlan, id: &str) -> Maintenance {
    let (catalog, names) = (context.catalog, || scope.resolved.declared.iter());
    let sources = names().filter_map(|it| catalog.source(it));
    let declarations = names().filter_map(|it| catalog.declaration(it));
    Maintenance {
        fingerprint: String::new(),
        sources: sources.map(|it| StoredSource::brief(it, id)).collect(),
        declarations: declarations.map(|it| it.brief()).collect(),
        plan: plan.store(context),
        has_epochs: false,
    }
}

pub(super) fn explain(mut create: CreateView, zone: &str) -> Result<Vec<String>> {
    let mut options = std::mem::take(&mut create.options);
    Ok(optimized(create, &mut options, zone)?.lower()?.explain())
}

pub(super) fn take(options: &mut Options, name: &str) -> Option<String> {
    let index = options.iter().position(|(other, _)| other == name)?;
    Some(options.remove(index).1)
}

pub(super) fn parallelism(options: &mut Options) -> Result<u32> {
    let parallelism = take(options, "parallelism").map_or(Ok(1), |text| text.parse());
    let Ok(parallelism @ 1..=PARALLELISM_MAX) = parallelism else {
        fail!(code::INVALID_PARAMETER_VALUE, "parallelism must be from 1 to {PARALLELISM_MAX}");
    };
    Ok(parallelism)
}

pub(super) fn dead_letter_topic(options: &mut Options) -> Result<Option<String>> {
    let found = take(options, "dead_letter_topic");
    if let Some(topic) = found.as_ref().filter(|topic| !is_valid_topic(topic)) {
        fail!(code::INVALID_PARAMETER_VALUE, "\"{topic}\" is not a valid topic name");
    }
    Ok(found)
}

/// Takes the options that do not concern the view's topic.
fn optimized(create: CreateView, options: &mut Options, zone: &str) -> Result<ViewPlan> {
    let dead_letter_topic = dead_letter_topic(options)?;
    let options =
        RunOptions { parallelism: parallelism(options)?, zone: zone.to_owned(), dead_letter_topic };
    let rel = create.query.into_rel();
    check_deterministic(&rel, "a materialized view")?;
    let rel = sql_algebra::optimize_rel(rel, &Env::default().with_zone(zone)?)?;
    let output = if create.emits_on_close { Output::Closed } else { Output::of(&rel) };
    Ok(ViewPlan { output, rel, options })
}

fn sink(
    context: &Context<'_>,
    view: &Declaration,
    types: Vec<Type>,
    output: Output,
    mut options: Options,
) -> Result<Definition> {
    let columns = view.columns().iter().zip(types);
    let mut columns: Vec<_> =
        columns.map(|((name, _), ty)| Attribute::new(name.clone(), ty)).collect();
    let key = match output {
        Output::Append | Output::Closed => None,
        Output::Keyed(key) => Some(key),
        Output::Numbered => {
            for (name, ty) in [("_row", Type::Text), ("_copy", Type::Int8)] {
                let mut column = Attribute::new(name.to_owned(), ty);
                while columns.iter().any(|other| other.name == column.name) {
                    column.name.push('_');
                }
                column.is_hidden = true;
                columns.push(column);
            }
            Some(vec![columns.len() - 2, columns.len() - 1])
        }
    };
    let written_as = super::ksql_only::created_kind(&view.statement);
    if written_as == Some(SourceKind::Stream) && key.is_some() {
        fail!(code::WRONG_OBJECT_TYPE, "the query produces a table"; "Use CREATE TABLE AS SELECT.");
    }
    if written_as == Some(SourceKind::Table) && key.is_none() && context.command.is_none() {
        fail!(code::WRONG_OBJECT_TYPE, "the query produces a stream"; "Use CREATE STREAM AS SELECT.");
    }
    for (ksql, standard) in [("kafka_topic", "topic"), ("value_format", "format")] {
        if options.iter().all(|(name, _)| name != standard) {
            let value = take(&mut options, ksql);
            options.extend(value.map(|value| (standard.to_owned(), value)));
        }
    }
    let prefix = context.settings.text(&TOPIC_PREFIX).unwrap_or_default();
    let topic = if written_as.is_some() { &view.name } else { &view.standard_name };
    Ok(Definition {
        name: view.name.as_str().into(),
        topic: format!("{prefix}{topic}"),
        columns,
        key,
        checks: Vec::new(),
        options,
        is_view: true,
        statement: view.statement.clone(),
    })
}

/// A row is retracted by computing it again, which must give the same values. The operators follow
/// the clock, and reject those of its uses that they cannot.
pub(super) fn check_deterministic(rel: &Rel, what: &str) -> Result<()> {
    let changes = |scalar: &&Scalar| {
        let mut rest = Scalar::clone(scalar);
        rest.walk_mut(&mut |part| {
            if sql_algebra::is_clock(part) {
                *part = Scalar::column(0, part.ty.clone());
            }
        });
        rest.volatility() > Volatility::Zoned
    };
    let Some(mut scalar) = rel.operators().flat_map(Rel::scalars).find(changes) else {
        return Ok(());
    };
    while let Some(child) = scalar.children().into_iter().find(changes) {
        scalar = child;
    }
    let call = scalar.show(&|_| "...".to_owned());
    fail!(
        code::FEATURE_NOT_SUPPORTED, "{call} is not supported in {what}, because its value changes";
        "Use it in a SELECT that reads the result, or in a plain view on top."
    )
}

/// Explains a function that exists only in a session.
pub(super) fn sessionless(error: Error) -> Error {
    match error {
        Error::Sql(error) if error.code == code::UNDEFINED_FUNCTION => {
            let message = format!("{} in a materialized view", error.message);
            let hint = "It depends on the session. Use it in the query that reads the view.";
            sql_scalar::Error::new(code::FEATURE_NOT_SUPPORTED, message).with_hint(hint).into()
        }
        other => other,
    }
}
