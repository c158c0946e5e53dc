//! A materialized view from its optimized plan on. Its command stores that plan, so a server starts
//! the view without binder and optimizer.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_algebra::Rel;
use sql_dataflow::{Input, Output, Plan};
use sql_scalar::stored::{self, Externals};
use sql_scalar::{Env, code};

use super::Maintenance;
use crate::catalog::Change;
use crate::command::{StoredQuery, StoredSource};
use crate::error::{Result, fail};
use crate::planner::Context;
use crate::run::Dataflow;
use crate::statement::Outcome;
use crate::table::{self, Defined};
use crate::{PersistentQuery, Source};

/// With the copies of the longest statement, a command stays within a record of 1 MiB.
const PLAN_BYTES_MAX: usize = 384 << 10;

pub(super) struct ViewPlan {
    pub(super) rel: Rel,
    pub(super) output: Output,
    pub(super) options: RunOptions,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct RunOptions {
    pub(super) parallelism: u32,
    pub(super) zone: String,
    pub(super) dead_letter_topic: Option<String>,
}

/// The texts are in the form of [`stored`], so an unknown operator fails only its own view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct StoredPlan {
    rel: String,
    output: String,
    pub(super) options: RunOptions,
}

impl StoredPlan {
    pub(super) fn load(&self, context: &Context<'_>) -> Result<ViewPlan> {
        let externals: Externals<'_> =
            &|name, ty, recipe| super::functions::remake(&context.compiler, name, ty, recipe);
        Ok(ViewPlan {
            rel: Rel::from_stored(&self.rel, externals)?,
            output: stored::load(&self.output, externals)?,
            options: self.options.clone(),
        })
    }
}

/// Returns the source of the input with this position.
pub(super) type Sources<'a> = &'a dyn Fn(usize, &Input) -> Result<Arc<Source>>;

impl ViewPlan {
    /// Returns `None` if it is too large, or would not load as it is.
    pub(super) fn store(&self, context: &Context<'_>) -> Option<StoredPlan> {
        let plan = StoredPlan {
            rel: self.rel.to_stored(),
            output: stored::store(&self.output),
            options: self.options.clone(),
        };
        let fits = plan.rel.len() <= PLAN_BYTES_MAX;
        (fits && plan.load(context).is_ok_and(|it| it.rel == self.rel)).then_some(plan)
    }

    pub(super) fn lower(&self) -> Result<Plan> {
        Ok(Plan::view(&self.rel, self.output.clone(), self.options.parallelism)?)
    }

    /// Returns the query of the sink's ID. This runs at each start, so it must not read the catalog.
    pub(super) fn assemble(
        &self,
        context: &Context<'_>,
        source_of: Sources<'_>,
        sink: Defined,
        mut maintenance: Maintenance,
    ) -> Result<PersistentQuery> {
        let (plan, id) = (self.lower()?, sink.source.query_id.clone().unwrap_or_default());
        let plan = if maintenance.has_epochs { plan.in_epochs()? } else { plan };
        let dead_letter_topic = self.options.dead_letter_topic.clone();
        let plan = if dead_letter_topic.is_some() { plan.skipping() } else { plan };
        maintenance.fingerprint = plan.fingerprint();
        let sources = plan.inputs().iter().enumerate().map(|(at, input)| source_of(at, input));
        let sources: Vec<_> = sources.collect::<Result<_>>()?;
        let dataflow = Dataflow {
            new_feature: super::upgrade::new_feature(&self.rel, &sources, plan.inputs()),
            sources,
            plan: Arc::new(plan),
            sink: Arc::new(sink.source),
            encoder: sink.encoder,
            ordered_enums: table::ordered_enums(&self.rel, &[]),
            env: Env::default().with_zone(&self.options.zone)?,
            dead_letter_topic: dead_letter_topic.clone(),
        };
        PersistentQuery::of_view(context, id, (dataflow, maintenance), dead_letter_topic)
    }
}

pub(super) fn nth(sources: &[Arc<Source>], at: usize) -> Result<Arc<Source>> {
    match sources.get(at) {
        Some(source) => Ok(Arc::clone(source)),
        None => fail!(code::INTERNAL_ERROR, "the stored plan has more inputs than its command"),
    }
}

/// Returns the outcome that starts a stored query, unless that has no stored plan.
pub(crate) fn load(
    context: &Context<'_>,
    query: &StoredQuery,
    statement: &str,
) -> Result<Option<Outcome>> {
    let (Some(maintenance), Some(sink)) = (&query.maintenance, &query.sink) else {
        return Ok(None);
    };
    let Some(plan) = &maintenance.plan else { return Ok(None) };
    let sources: Vec<_> = query.sources.iter().map(StoredSource::load).collect();
    let sink = Source { statement: statement.to_owned(), ..Arc::unwrap_or_clone(sink.load()) };
    let (plan, sink) = (plan.load(context)?, table::finish(context, sink, None)?);
    let source_of = |at: usize, input: &Input| -> Result<Arc<Source>> {
        Ok(super::upgrade::input(context, &sources, nth(&sources, at)?, &input.columns))
    };
    let query = plan.assemble(context, &source_of, sink, maintenance.clone())?;
    Ok(Some(Outcome { changes: vec![Change::Start(Arc::new(query))], ..Outcome::default() }))
}
