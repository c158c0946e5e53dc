//! Compiled code, and the state of one evaluation.

use std::borrow::Cow;
use std::sync::Arc;

use sql_types::{SqlType, Value};

use crate::EvalError;
use crate::cast::cast;
use crate::values::Outcome;

/// The limit on the bytes that one evaluation makes, temporary values included. It also bounds the
/// time, since each call of a lambda is charged.
const WORK_BYTES_MAX: usize = 256 << 20;

/// The state of evaluating one expression for one row.
pub(crate) struct Frame<'a> {
    row: &'a [Value],
    /// The arguments of the enclosing lambdas, outermost first.
    pub(crate) locals: Vec<Value>,
    errors: &'a mut Vec<EvalError>,
    work_bytes: usize,
    /// Whether a null operand is no error: arithmetic then gives null, and a condition is false.
    pub(crate) allows_null: bool,
}

impl<'a> Frame<'a> {
    pub(crate) fn new(row: &'a [Value], errors: &'a mut Vec<EvalError>) -> Self {
        Frame { row, locals: Vec::new(), errors, work_bytes: 0, allows_null: false }
    }

    pub(crate) fn charge(&mut self, bytes: usize) -> Result<(), EvalError> {
        self.work_bytes = self.work_bytes.saturating_add(bytes);
        if self.work_bytes > WORK_BYTES_MAX {
            let limit = WORK_BYTES_MAX >> 20;
            return Err(EvalError::new(format!("The expression makes over {limit} MiB of values")));
        }
        Ok(())
    }

    /// Turns a failure into null, and reports it.
    pub(crate) fn or_null(&mut self, outcome: Outcome) -> Value {
        /// A lambda may fail for each of a million elements.
        const ERRORS_MAX: usize = 1000;
        outcome.unwrap_or_else(|error| {
            let has_room = self.locals.is_empty() || self.errors.len() < ERRORS_MAX;
            let has_failed = || self.errors.last().is_some_and(|it| !it.means_null());
            if has_room || !(error.means_null() || has_failed()) {
                self.errors.push(error);
            }
            Value::Null
        })
    }

    /// Evaluates code whose failures, also those inside it, mean NULL.
    pub(crate) fn tolerating(&mut self, code: &Code) -> Value {
        let before = self.errors.len();
        let value = code.eval_or_null(self);
        for error in &mut self.errors[before..] {
            *error = error.clone().into_null();
        }
        value
    }
}

type Closure = dyn Fn(&mut Frame<'_>) -> Outcome + Send + Sync;

/// Computes a value from a row. Constants and columns are read without a call or a copy.
#[derive(Clone)]
pub(crate) enum Code {
    Constant(Value),
    Column(usize),
    Closure(Arc<Closure>),
}

impl Code {
    pub(crate) fn new(run: impl Fn(&mut Frame<'_>) -> Outcome + Send + Sync + 'static) -> Code {
        Code::Closure(Arc::new(run))
    }

    #[inline]
    pub(crate) fn get<'s, 'f: 's>(
        &'s self,
        frame: &mut Frame<'f>,
    ) -> Result<Cow<'s, Value>, EvalError> {
        match self {
            Code::Constant(value) => Ok(Cow::Borrowed(value)),
            Code::Column(index) => {
                Ok(frame.row.get(*index).map_or(Cow::Owned(Value::Null), Cow::Borrowed))
            }
            Code::Closure(run) => run(frame).map(Cow::Owned),
        }
    }

    #[inline]
    pub(crate) fn eval(&self, frame: &mut Frame<'_>) -> Outcome {
        match self {
            Code::Closure(run) => run(frame),
            _ => self.get(frame).map(Cow::into_owned),
        }
    }

    pub(crate) fn eval_or_null(&self, frame: &mut Frame<'_>) -> Value {
        let outcome = self.eval(frame);
        frame.or_null(outcome)
    }

    /// Evaluates the body of a lambda.
    pub(crate) fn apply(&self, frame: &mut Frame<'_>, arguments: &[&Value]) -> Outcome {
        frame.charge(size_of::<Value>())?;
        let depth = frame.locals.len();
        frame.locals.extend(arguments.iter().copied().cloned());
        let outcome = self.eval(frame);
        frame.locals.truncate(depth);
        outcome
    }

    pub(crate) fn constant(&self) -> Option<&Value> {
        match self {
            Code::Constant(value) => Some(value),
            _ => None,
        }
    }

    /// Replaces code that reads nothing with its value. Code that fails stays, to fail for each row.
    pub(crate) fn folded(self) -> Code {
        let mut errors = Vec::new();
        match self.eval(&mut Frame::new(&[], &mut errors)) {
            Ok(value) if errors.is_empty() => Code::Constant(value),
            _ => self,
        }
    }
}

/// Code with its type, which is `None` for an untyped NULL.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) ty: Option<SqlType>,
    pub(crate) code: Code,
}

impl Node {
    pub(crate) fn new(ty: SqlType, code: Code) -> Node {
        Node { ty: Some(ty), code }
    }

    /// Returns code for the value as another type. The caller has checked that the cast exists.
    pub(crate) fn converted(self, to: &SqlType) -> Code {
        let (Some(from), code) = (self.ty, self.code) else { return Code::Constant(Value::Null) };
        if from == *to {
            return code;
        }
        let (is_constant, to) = (code.constant().is_some(), to.clone());
        let code = Code::new(move |frame| cast(&*code.get(frame)?, &from, &to));
        if is_constant { code.folded() } else { code }
    }

    /// The type as messages name it.
    pub(crate) fn type_name(&self) -> String {
        self.ty.as_ref().map_or_else(|| "null".to_owned(), SqlType::to_string)
    }
}
