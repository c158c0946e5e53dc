//! The entry points, and the state of binding one text.

use std::collections::BTreeMap;

use sql_algebra::{MAX_DEPTH, Query, Rel};
use sql_scalar::{Env, Error, Parameter, Result, Scalar, Type, code};
use sql_types::Value;
use sqlparser::ast::Ident;

use crate::limits::{
    BIND_DEPTH_MAX, NODE_BYTES, OPERATOR_SIZE, SIZE_MAX, SYNTAX_DEPTH_MAX, too_deep, too_many,
};
use crate::plan::Slots;
use crate::query::Cte;
use crate::scope::Scopes;
use crate::{Bound, Dialect, Identities, Name, Parsed, Resolver, ShortNames, View, syntax};

/// The [`View::revision`] of new statements.
const REVISION: u32 = 2;

/// What `$1`, `$2` and so on stand for.
#[derive(Clone, Copy)]
pub enum Parameters<'a> {
    None,
    /// Infers the types that are not given. The result describes the statement, but cannot be run.
    Infer(&'a [Option<Type>]),
    Values(&'a [(Type, Value)]),
}

pub fn bind(
    parsed: &Parsed,
    resolver: &dyn Resolver,
    parameters: Parameters<'_>,
    env: &Env,
) -> Result<Bound> {
    let mut binder = Binder::new(resolver, env, parsed.dialect());
    binder.positions = &parsed.0.positions;
    binder.short_names = parsed.1.as_deref();
    let mut types = Vec::new();
    match parameters {
        Parameters::None => {}
        Parameters::Values(values) => {
            binder.values = values;
            types.extend(values.iter().map(|it| it.0.clone()));
        }
        Parameters::Infer(declared) => {
            let count = declared.len().max(parsed.parameter_count());
            binder.inferred = (1..=count).map(Parameter::new).collect();
            for (parameter, ty) in binder.inferred.iter().zip(declared) {
                if let Some(ty) = ty.as_ref().filter(|it| **it != Type::Unknown) {
                    sql_scalar::cast(parameter.scalar(), ty, sql_scalar::CastContext::Implicit)?;
                }
            }
        }
    }
    let statement = binder.statement(&parsed.0.tree)?;
    for (number, parameter) in (1..).zip(&binder.inferred) {
        types.push(parameter.ty().ok_or_else(|| {
            let message = format!("could not determine data type of parameter ${number}");
            Error::new(code::INDETERMINATE_DATATYPE, message)
        })?);
    }
    let relations = binder.inputs.into_iter().map(|it| it.0).collect();
    Ok(Bound { statement, parameters: types, relations, qualifiers: binder.qualifiers })
}

/// The query of a stored view.
pub fn bind_view(view: &View, resolver: &dyn Resolver, env: &Env) -> Result<Query> {
    Binder::new(resolver, env, view.dialect).view(view)
}

/// The stored default of a column of this type.
pub fn bind_default(text: &str, ty: &Type, resolver: &dyn Resolver, env: &Env) -> Result<Scalar> {
    let mut binder = Binder::new(resolver, env, Dialect::Postgres);
    binder.default_value(&syntax::parse_expression(text)?, "", ty).map_err(without_position)
}

/// For errors in a stored text, which the client does not have.
pub(crate) fn without_position(mut error: Error) -> Error {
    error.position = None;
    error
}

/// An error at a position, where 0 stands for none.
pub(crate) fn error(code: &'static str, at: usize, message: impl Into<String>) -> Error {
    located(Error::new(code, message), at)
}

pub(crate) fn unsupported(at: usize, what: &str) -> Error {
    located(Error::unsupported(what), at)
}

pub(crate) fn located(error: Error, at: usize) -> Error {
    if at == 0 { error } else { error.at(at) }
}

/// Rejects the first clause that is present.
pub(crate) fn reject(at: usize, clauses: &[(bool, &str)]) -> Result<()> {
    clauses.iter().find(|it| it.0).map_or(Ok(()), |it| Err(unsupported(at, it.1)))
}

/// After an error its state is not restored, and it is not used again.
pub(crate) struct Binder<'a> {
    pub(crate) resolver: &'a dyn Resolver,
    pub(crate) env: &'a Env,
    pub(crate) dialect: Dialect,
    /// See [`View::revision`].
    pub(crate) revision: u32,
    pub(crate) positions: &'a [usize],
    pub(crate) values: &'a [(Type, Value)],
    pub(crate) inferred: Vec<Parameter>,
    /// [`View::inputs`], if the text is a view's.
    pub(crate) pinned: &'a [(String, Vec<String>)],
    /// [`View::identities`], likewise. Otherwise those of the relations named so far.
    pub(crate) identities: BTreeMap<String, Identities>,
    /// [`View::renamed`], likewise.
    pub(crate) renamed: &'a [(String, String)],
    pub(crate) short_names: Option<&'a ShortNames>,
    /// See [`Bound::qualifiers`].
    pub(crate) qualifiers: BTreeMap<usize, Name>,
    /// The relations named so far, with their columns.
    pub(crate) inputs: Vec<(Name, Vec<String>)>,
    pub(crate) ctes: Vec<Cte>,
    /// The column name of the latest scalar subquery.
    pub(crate) subquery_label: String,
    pub(crate) scopes: Scopes,
    pub(crate) slots: Slots,
    pub(crate) budget: Budget,
}

impl<'a> Binder<'a> {
    pub(crate) fn new(resolver: &'a dyn Resolver, env: &'a Env, dialect: Dialect) -> Self {
        Self {
            resolver,
            env,
            dialect,
            revision: REVISION,
            positions: &[],
            values: &[],
            inferred: vec![],
            pinned: &[],
            identities: BTreeMap::new(),
            renamed: &[],
            short_names: None,
            qualifiers: BTreeMap::new(),
            inputs: vec![],
            ctes: vec![],
            subquery_label: String::new(),
            scopes: Scopes::new(),
            slots: Slots::default(),
            budget: Budget::default(),
        }
    }

    pub(crate) fn name(&self, ident: &Ident) -> String {
        self.dialect.name(ident)
    }

    /// The position of the token before this position, not counting `(`.
    pub(crate) fn before(&self, at: usize) -> usize {
        let earlier = self.positions.partition_point(|it| *it < at);
        self.positions[..earlier].last().copied().unwrap_or(0)
    }

    pub(crate) fn view(&mut self, view: &View) -> Result<Query> {
        // The parser shares the stack with the queries around the view.
        let depth = SYNTAX_DEPTH_MAX - SYNTAX_DEPTH_MAX * self.budget.depth / BIND_DEPTH_MAX;
        let mut inner = Binder::new(self.resolver, self.env, view.dialect);
        (inner.pinned, inner.budget) = (&view.inputs[..], self.budget);
        inner.revision = view.revision;
        inner.renamed = &view.renamed;
        inner.identities.clone_from(&view.identities);
        inner.budget.spend(view.text.len() / 16)?;
        let tree = syntax::parse_query(&view.text, view.dialect, depth);
        let mut query = tree.and_then(|tree| inner.query(&tree)).map_err(without_position)?;
        self.budget = inner.budget;
        if query.names.len() != view.columns.len() {
            let message = "a column that the view reads no longer exists";
            return Err(Error::new(code::UNDEFINED_COLUMN, message));
        }
        query.names.clone_from(&view.columns);
        Ok(query)
    }
}

/// How much of its limits a statement has used.
#[derive(Clone, Copy, Default)]
pub(crate) struct Budget {
    depth: usize,
    size: usize,
    /// The operators that were copied for further uses of CTEs. It only grows.
    pub(crate) repeated: usize,
    /// Whether each use of a CTE has to be a copy, since the layout of stored state depends on that.
    pub(crate) expands_ctes: bool,
}

impl Budget {
    pub(crate) fn descend(&mut self, levels: usize) -> Result<()> {
        self.depth += levels;
        if self.depth > BIND_DEPTH_MAX { Err(too_deep()) } else { self.spend(1) }
    }

    pub(crate) fn ascend(&mut self, levels: usize) {
        self.depth -= levels;
    }

    pub(crate) fn spend(&mut self, size: usize) -> Result<()> {
        self.size += size;
        if self.size > SIZE_MAX {
            return Err(too_many(SIZE_MAX, "nodes after expanding views and CTEs"));
        }
        Ok(())
    }

    pub(crate) fn spend_on(&mut self, scalar: &Scalar) -> Result<()> {
        let mut size = 0;
        scalar.walk(&mut |it| {
            size += 1 + it.as_constant().map_or(0, Value::memory_bytes) / NODE_BYTES
        });
        self.spend(size)
    }

    /// Counts an expression that was bound since `before`, with the copies that `sql_scalar` made.
    pub(crate) fn cover(&mut self, scalar: &Scalar, mut before: Self) -> Result<()> {
        before.spend_on(scalar)?;
        self.size = self.size.max(before.size);
        if scalar.depth() > sql_scalar::DEPTH_MAX { Err(too_deep()) } else { Ok(()) }
    }

    /// Copies are counted because nested ones grow exponentially.
    pub(crate) fn copy(&mut self, scalar: &Scalar) -> Result<Scalar> {
        self.spend_on(scalar).map(|()| scalar.clone())
    }

    pub(crate) fn spend_on_copy(&mut self, rel: &Rel) -> Result<()> {
        self.spend(OPERATOR_SIZE + if let Rel::Scan(scan) = rel { scan.columns.len() } else { 0 })?;
        rel.scalars().into_iter().try_for_each(|it| self.spend_on(it))?;
        rel.inputs().into_iter().try_for_each(|it| self.spend_on_copy(it))
    }

    /// Counts the new operator at the top of a plan.
    pub(crate) fn admit(&mut self, rel: &Rel) -> Result<()> {
        let mut pending = vec![(rel, 1)];
        while let Some((rel, depth)) = pending.pop() {
            if depth > MAX_DEPTH {
                return Err(too_many(MAX_DEPTH, "nested operators"));
            }
            pending.extend(rel.inputs().into_iter().map(|it| (it, depth + 1)));
        }
        self.spend(OPERATOR_SIZE)
    }
}
