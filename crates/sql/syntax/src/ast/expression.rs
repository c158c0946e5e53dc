//! Expressions and type names.

use sql_types::{SqlType, Value};

use super::Name;
use crate::Position;

/// The function that `COUNT(DISTINCT x)` calls. No user-defined function can hide this name.
pub const COUNT_DISTINCT_EXACT: &str = "COUNT(DISTINCT)";

/// An expression. Two are equal if they have the same shape, wherever they stand.
#[derive(Clone, Debug)]
pub struct Expr {
    pub kind: ExprKind,
    pub position: Position,
}

impl PartialEq for Expr {
    fn eq(&self, other: &Self) -> bool {
        self.kind == other.kind
    }
}

/// `a NOT IN`, `NOT LIKE` and `NOT BETWEEN` are [`ExprKind::Not`] around the plain form, `a || b` is
/// a call of `CONCAT`, `COUNT(*)` is a call without arguments, and parentheses leave no node.
#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    /// Null, boolean, integer, bigint, decimal, double or string. A number includes its minus sign.
    Literal(Value),
    /// `column` or `source.column`.
    Column {
        source: Option<Name>,
        name: Name,
    },
    /// A parameter of an enclosing lambda.
    LambdaVariable(Name),
    /// `(x, y) => body`, only as a function's argument.
    Lambda {
        parameters: Vec<Name>,
        body: Box<Expr>,
    },
    /// The unit argument of TIMESTAMPADD and its like, such as `DAYS`.
    Unit(TimeUnit),
    /// The text of `INTERVAL '1 day'`, which is not in ksqlDB.
    Interval(String),
    Call {
        name: Name,
        arguments: Vec<Expr>,
    },
    /// `base->field`.
    Field {
        base: Box<Expr>,
        name: Name,
    },
    /// `base[index]`.
    Subscript {
        base: Box<Expr>,
        index: Box<Expr>,
    },
    /// `-operand` or `+operand`.
    Sign {
        is_minus: bool,
        operand: Box<Expr>,
    },
    Arithmetic {
        operator: Arithmetic,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    Comparison {
        operator: Comparison,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    Logical {
        operator: Logical,
        left: Box<Expr>,
        right: Box<Expr>,
    },
    Not(Box<Expr>),
    IsNull {
        operand: Box<Expr>,
        is_negated: bool,
    },
    Between {
        operand: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
    },
    In {
        operand: Box<Expr>,
        list: Vec<Expr>,
    },
    Like {
        operand: Box<Expr>,
        pattern: Box<Expr>,
        escape: Option<char>,
    },
    /// `CASE [operand] WHEN a THEN b ... [ELSE otherwise] END`.
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<(Expr, Expr)>,
        otherwise: Option<Box<Expr>>,
    },
    /// Types made by CREATE TYPE are already resolved.
    Cast {
        operand: Box<Expr>,
        ty: SqlType,
    },
    Array(Vec<Expr>),
    Map(Vec<(Expr, Expr)>),
    Struct(Vec<(Name, Expr)>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Modulus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    IsDistinctFrom,
    IsNotDistinctFrom,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Logical {
    And,
    Or,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeUnit {
    Milliseconds,
    Seconds,
    Minutes,
    Hours,
    Days,
}

impl TimeUnit {
    pub fn millis(self) -> i64 {
        match self {
            TimeUnit::Milliseconds => 1,
            TimeUnit::Seconds => 1_000,
            TimeUnit::Minutes => 60_000,
            TimeUnit::Hours => 3_600_000,
            TimeUnit::Days => 86_400_000,
        }
    }
}

/// Lists the direct subexpressions of `$kind`, by shared or by mutable reference.
macro_rules! children {
    ($kind:expr, $($mutable:tt)?) => {{
        use ExprKind as K;
        match $kind {
            K::Literal(_) | K::Column { .. } | K::LambdaVariable(_) => Vec::new(),
            K::Unit(_) | K::Interval(_) => Vec::new(),
            K::Lambda { body: one, .. }
            | K::Field { base: one, .. }
            | K::Sign { operand: one, .. }
            | K::Not(one)
            | K::IsNull { operand: one, .. }
            | K::Cast { operand: one, .. } => vec![&$($mutable)? **one],
            K::Subscript { base: left, index: right }
            | K::Arithmetic { left, right, .. }
            | K::Comparison { left, right, .. }
            | K::Logical { left, right, .. }
            | K::Like { operand: left, pattern: right, .. } => {
                vec![&$($mutable)? **left, &$($mutable)? **right]
            }
            K::Between { operand, low, high } => {
                vec![&$($mutable)? **operand, &$($mutable)? **low, &$($mutable)? **high]
            }
            K::Call { arguments: list, .. } | K::Array(list) => list.into_iter().collect(),
            K::In { operand, list } => [&$($mutable)? **operand].into_iter().chain(list).collect(),
            K::Case { operand, branches, otherwise } => (operand.into_iter())
                .map(|operand| &$($mutable)? **operand)
                .chain(branches.into_iter().flat_map(|(when, then)| [when, then]))
                .chain(otherwise.into_iter().map(|otherwise| &$($mutable)? **otherwise))
                .collect(),
            K::Map(entries) => entries.into_iter().flat_map(|(key, value)| [key, value]).collect(),
            K::Struct(fields) => fields.into_iter().map(|(_, value)| value).collect(),
        }
    }};
}

impl Expr {
    pub fn new(kind: ExprKind, position: Position) -> Self {
        Expr { kind, position }
    }

    /// Returns the direct subexpressions, from left to right.
    pub fn children(&self) -> Vec<&Expr> {
        children!(&self.kind,)
    }

    /// Returns the direct subexpressions, from left to right, for rewriting.
    pub fn children_mut(&mut self) -> Vec<&mut Expr> {
        children!(&mut self.kind, mut)
    }

    /// Calls `visit` for this expression and all within it, parents first.
    pub fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Expr)) {
        visit(self);
        self.children().into_iter().for_each(|child| child.walk(visit));
    }
}
