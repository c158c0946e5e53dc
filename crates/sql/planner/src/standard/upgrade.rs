//! Gives the inputs of a view what earlier releases did not store, and tells what those cannot run.

use std::sync::Arc;

use sql_algebra::Rel;
use sql_binder::{Dialect, Parameters};
use sql_dataflow::Input;
use sql_scalar::{Env, Kind};

use super::rebind::reads_further_member;
use super::{Request, bind_once};
use crate::planner::Context;
use crate::table::Shape;
use crate::{Command, Source};

/// How the names of the functions of collations begin.
const COLLATION_FUNCTIONS: [&str; 4] = ["collation_", "icu_", "ascii_", "enum_position"];

/// A node of 0.3.0 would read `_rest` as NULL, and lacks the functions of collations.
pub(super) fn new_feature(
    rel: &Rel,
    sources: &[Arc<Source>],
    inputs: &[Input],
) -> Option<&'static str> {
    for (source, input) in sources.iter().zip(inputs) {
        if Shape::of(source).rest_column().is_some_and(|at| input.columns.contains(&at)) {
            return Some("the column _rest");
        }
    }
    let mut has_collation = false;
    for scalar in rel.operators().flat_map(Rel::scalars) {
        scalar.walk(&mut |node| {
            if let Kind::Call { function, .. } = &node.kind {
                has_collation |=
                    COLLATION_FUNCTIONS.iter().any(|it| function.name().starts_with(it));
            }
        });
    }
    has_collation.then_some("a collation")
}

/// Earlier releases did not note whether a view wants all members of plain JSON. `source` is one of
/// the view's `inputs`, and `read` has the columns that its stored plan reads of that.
pub(super) fn input(
    context: &Context<'_>,
    inputs: &[Arc<Source>],
    source: Arc<Source>,
    read: &[usize],
) -> Arc<Source> {
    let shape = Shape::of(&source);
    let reads_all = |guessed: Vec<usize>| guessed.iter().all(|it| read.contains(it));
    if shape.rest_column().is_some()
        || shape.observed.wants_all_members
        || !shape.guessed_columns().is_some_and(reads_all)
        || wants_all_members(context, inputs, &source) != Some(true)
    {
        return source;
    }
    let mut shape = Arc::unwrap_or_clone(shape);
    shape.observed.wants_all_members = true;
    Arc::new(Source { shape: Some(Arc::new(shape)), ..Source::clone(&source) })
}

/// Binds the view's definition as a new one is bound. Returns `None` if that is no longer possible.
fn wants_all_members(
    context: &Context<'_>,
    inputs: &[Arc<Source>],
    source: &Source,
) -> Option<bool> {
    let (text, dialect) = definition(context.command?)?;
    let parsed = &sql_binder::parse(text, dialect).ok()??;
    let env = &Env::default();
    let request = Request { parsed, parameters: Parameters::None, env, zone: "UTC", system: None };
    let shapes = inputs.iter().map(|it| (it.topic.clone(), Shape::clone(&Shape::of(it))));
    context.shapes.replace(shapes.collect());
    let shape = Shape::clone(&Shape::of(source));
    let wants = bind_once(context, &request)
        .is_ok()
        .then(|| reads_further_member(context, &request, &source.topic, shape));
    context.shapes.borrow_mut().clear();
    wants
}

/// The command of an ALTER has the CREATE only in the declaration of its replacement.
fn definition(command: &Command) -> Option<(&str, Dialect)> {
    let declarations = command.effect.iter().flat_map(|it| &it.declarations);
    let mut replacements = declarations.filter_map(|(_, it)| it.as_ref()?.replacement.as_ref());
    match replacements.next() {
        Some(it) => Some((&it.new.statement, it.new.query.as_ref()?.dialect.into())),
        None => Some((command.text(), command.syntax()?.0)),
    }
}
