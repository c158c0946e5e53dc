//! The inputs, expressions and columns of each operator.

use sql_scalar::{Env, Kind, Scalar, Type, Volatility};

use crate::expression::is_exact;
use crate::{ApplyKind, FrameBound, JoinKind, Rel, Scan, SetCall, VERSION_COLUMNS};

/// Defines the accessors once for shared and for mutable references.
macro_rules! accessors {
    ($inputs:ident, $scalars:ident, $iter:ident $(, $mut:tt)?) => {
        pub fn $inputs(&$($mut)? self) -> Vec<&$($mut)? Self> {
            match self {
                Self::Scan(_) | Self::Values { .. } | Self::Shared { .. } => Vec::new(),
                Self::Filter { input, .. }
                | Self::Project { input, .. }
                | Self::FlatMap { input, .. }
                | Self::Aggregate { input, .. }
                | Self::TopN { input, .. }
                | Self::Window { input, .. }
                | Self::Session { input, .. } => vec![input],
                Self::Join(join) | Self::TemporalJoin { join, .. } => {
                    vec![&$($mut)? join.left, &$($mut)? join.right]
                }
                Self::Union(inputs) => inputs.$iter().collect(),
                Self::Apply { input, subquery, .. } => vec![input, subquery],
                Self::With { body, shared, .. } => vec![body, shared],
            }
        }

        /// The expressions of this operator, without those of its inputs.
        pub fn $scalars(&$($mut)? self) -> Vec<&$($mut)? Scalar> {
            let (mut all, mut sort_keys, mut joined) = (Vec::new(), Vec::new(), None);
            match self {
                Self::Filter { predicate, .. }
                | Self::Apply { kind: ApplyKind::Any(predicate), .. } => all.push(predicate),
                Self::Scan(_)
                | Self::Union(_)
                | Self::Apply { .. }
                | Self::With { .. }
                | Self::Shared { .. } => {}
                Self::Values { rows, .. } => all.extend(rows.$iter().flatten()),
                Self::Project { columns, .. } => all.extend(columns),
                Self::FlatMap { calls, .. } => {
                    for call in calls {
                        match call {
                            SetCall::Function(call) => all.extend(call.args.$iter()),
                            SetCall::Hop { time, .. } => all.push(time),
                        }
                    }
                }
                Self::Join(join) => joined = Some(join),
                Self::TemporalJoin { join, time } => {
                    joined = Some(join);
                    all.push(time);
                }
                Self::Aggregate { group, calls, .. } => {
                    all.extend(group);
                    for call in calls {
                        all.extend(call.args.$iter().chain(call.filter.$iter()));
                        sort_keys.extend(call.order.$iter());
                    }
                }
                Self::TopN { top, .. } => {
                    all.extend(top.partition.$iter());
                    sort_keys.extend(top.order.$iter());
                }
                Self::Window { partition, order, calls, .. } => {
                    all.extend(partition);
                    sort_keys.extend(order);
                    for call in calls {
                        all.extend(call.args.$iter().chain(call.filter.$iter()));
                        for bound in [&$($mut)? call.frame.start, &$($mut)? call.frame.end] {
                            if let FrameBound::Value(value) = bound {
                                all.push(value);
                            }
                        }
                    }
                }
                Self::Session { partition, time, .. } => all.extend(partition.$iter().chain([time])),
            }
            if let Some(join) = joined {
                for key in &$($mut)? join.keys {
                    all.extend([&$($mut)? key.left, &$($mut)? key.right]);
                }
                all.extend(join.residual.$iter());
            }
            all.extend(sort_keys.into_iter().map(|key| &$($mut)? key.value));
            all
        }
    };
}

impl Rel {
    accessors!(inputs, scalars, iter);
    accessors!(inputs_mut, scalars_mut, iter_mut, mut);

    /// All operators, each before its inputs.
    pub fn operators(&self) -> impl Iterator<Item = &Self> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            let rel = pending.pop()?;
            pending.extend(rel.inputs().into_iter().rev());
            Some(rel)
        })
    }

    pub fn scans(&self) -> Vec<&Scan> {
        let scans = self.operators().filter_map(|rel| match rel {
            Self::Scan(scan) => Some(scan),
            _ => None,
        });
        scans.collect()
    }

    /// Visits the expressions of all operators.
    pub fn for_each_scalar(&mut self, visit: &mut dyn FnMut(&mut Scalar)) {
        let mut pending = vec![self];
        while let Some(rel) = pending.pop() {
            rel.scalars_mut().into_iter().for_each(&mut *visit);
            pending.extend(rel.inputs_mut());
        }
    }

    /// Folds the constants of all operators.
    pub fn fold(&mut self, env: &Env, up_to: Volatility) {
        let computed = &mut 0;
        let mut pending = vec![self];
        while let Some(rel) = pending.pop() {
            let is_temporal = matches!(rel, Self::TemporalJoin { .. });
            for scalar in rel.scalars_mut() {
                match &mut scalar.kind {
                    // A false conjunct must not take the join's key with it.
                    Kind::And(parts) if is_temporal => {
                        parts.iter_mut().for_each(|it| it.fold_counting(env, up_to, computed))
                    }
                    _ => scalar.fold_counting(env, up_to, computed),
                }
            }
            pending.extend(rel.inputs_mut());
        }
    }

    /// The highest volatility of any expression.
    pub fn volatility(&self) -> Volatility {
        let all = self.operators().flat_map(Self::scalars).map(Scalar::volatility);
        all.max().unwrap_or(Volatility::Immutable)
    }

    pub fn types(&self) -> Vec<Type> {
        // A loop, since plans are asked for their types before their depth is checked.
        let (mut parts, mut next) = (Vec::new(), Some(self));
        while let Some(rel) = next {
            parts.push(rel.added_types());
            next = match rel {
                Self::Project { .. } | Self::Aggregate { .. } => None,
                _ => rel.inputs().first().copied(),
            };
        }
        parts.into_iter().rev().flatten().collect()
    }

    /// The types of the columns that are not passed on from the first input.
    fn added_types(&self) -> Vec<Type> {
        let mut types = Vec::new();
        match self {
            Self::Scan(scan) => {
                types.extend(scan.columns.iter().map(|&index| scan.relation.types[index].clone()));
                if scan.versions {
                    types.extend([Type::TIMESTAMPTZ, Type::Int8, Type::Bool]);
                }
            }
            Self::Values { types: own, .. } | Self::Shared { types: own, .. } => {
                types.clone_from(own)
            }
            Self::Project { columns, .. } => types.extend(columns.iter().map(|it| it.ty.clone())),
            Self::FlatMap { calls, ordinality, .. } => {
                types.extend(calls.iter().flat_map(SetCall::types));
                types.extend(ordinality.then_some(Type::Int8));
            }
            Self::Join(join) if join.kind.yields_right() => types = join.right.types(),
            Self::Filter { .. } | Self::Union(_) | Self::Join(_) | Self::With { .. } => {}
            Self::TemporalJoin { join, .. } => {
                types = join.right.types();
                types.truncate(types.len().saturating_sub(VERSION_COLUMNS));
            }
            Self::Aggregate { group, calls, .. } => {
                types.extend(group.iter().map(|value| value.ty.clone()));
                types.extend(calls.iter().map(|call| call.function.ty().clone()));
            }
            Self::TopN { top, .. } => types.extend(top.with_rank.then_some(Type::Int8)),
            Self::Window { calls, .. } => types.extend(calls.iter().map(|call| call.ty.clone())),
            Self::Session { time, .. } => types = vec![time.ty.clone(); 2],
            Self::Apply { kind: ApplyKind::Exists | ApplyKind::Any(_), .. } => {
                types.push(Type::Bool)
            }
            Self::Apply { subquery, .. } => types = subquery.types(),
        }
        types
    }

    pub fn arity(&self) -> usize {
        self.types().len()
    }

    /// A reference to each column.
    pub fn columns(&self) -> Vec<Scalar> {
        self.types().into_iter().enumerate().map(|(index, ty)| Scalar::column(index, ty)).collect()
    }

    /// Whether no row is ever retracted.
    pub fn is_append_only(&self) -> bool {
        self.operators().all(|rel| match rel {
            _ if rel.reads_clock() => false,
            Self::Scan(scan) => scan.relation.append_only || scan.versions,
            Self::Values { .. }
            | Self::Filter { .. }
            | Self::Project { .. }
            | Self::FlatMap { .. }
            | Self::Union(_)
            | Self::With { .. } => true,
            Self::Shared { is_append_only, .. } => *is_append_only,
            Self::Join(join) => matches!(join.kind, JoinKind::Inner | JoinKind::Semi),
            Self::Aggregate { group, calls, .. } => {
                calls.is_empty() && group.iter().all(|value| is_exact(&value.ty))
            }
            _ => false,
        })
    }
}

impl JoinKind {
    /// Whether the output has the right side's columns.
    pub fn yields_right(self) -> bool {
        !matches!(self, Self::Semi | Self::Anti)
    }
}

impl SetCall {
    pub fn types(&self) -> Vec<Type> {
        match self {
            Self::Function(call) => call.columns.iter().map(|field| field.ty.clone()).collect(),
            Self::Hop { time, .. } => vec![time.ty.clone(); 2],
        }
    }
}
