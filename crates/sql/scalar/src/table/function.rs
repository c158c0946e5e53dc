//! One overload of a function, operator or aggregate.

use std::fmt;
use std::sync::Arc;

use super::signature::Signature;
use crate::aggregates::Method;
use crate::stored::Recipe;
use crate::{Comparison, Env, Error, Kind, Result, Scalar, SmolStr, Type, Value};

/// What a result depends on besides the arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Volatility {
    Immutable,
    /// The time zone.
    Zoned,
    /// The statement's time, the session or the catalog.
    Stable,
    /// Each call may differ.
    Volatile,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FunctionKind {
    Scalar,
    Set,
    Aggregate,
    /// An aggregate that needs `WITHIN GROUP`.
    OrderedSet,
}

/// The call that an implementation is evaluating.
pub struct Call<'a> {
    pub env: &'a Env,
    pub args: &'a [Scalar],
    /// The type of the result.
    pub ty: &'a Type,
}

pub type Closure = Arc<dyn Fn(&[Value], &Call<'_>) -> Result<Value> + Send + Sync>;
pub type Rows = Box<dyn Iterator<Item = Result<Vec<Value>>> + Send>;

#[derive(Clone)]
pub(crate) enum Body {
    /// Is not called if an argument is NULL: the result is NULL.
    Strict(fn(&[Value], &Call<'_>) -> Result<Value>),
    Lenient(fn(&[Value], &Call<'_>) -> Result<Value>),
    /// Is not called if an argument is NULL: there are no rows.
    Set(fn(&[Value], &Call<'_>) -> Result<Rows>),
    /// Builds the expression by type rules of its own.
    Special(fn(Vec<Scalar>) -> Result<Scalar>),
    Compare(Comparison),
    Aggregate(Method),
    External {
        closure: Closure,
        is_strict: bool,
        recipe: Arc<Recipe>,
    },
}

/// Functions are equal if their names and signatures are. Cloning is cheap.
#[derive(Clone)]
pub struct Function(Arc<Definition>);

struct Definition {
    name: SmolStr,
    signature: Signature,
    body: Body,
}

impl Function {
    pub(crate) fn new(name: &str, signature: Signature, body: Body) -> Self {
        Function(Arc::new(Definition { name: name.into(), signature, body }))
    }

    /// Defines a function by a signature such as `(relation oid, pretty bool?) -> text stable`.
    pub fn external(name: &str, signature: &str, is_strict: bool, body: Closure) -> Result<Self> {
        let body = Body::External { closure: body, is_strict, recipe: Arc::default() };
        Ok(Function::new(name, Signature::parse(signature)?, body))
    }

    pub fn typed(
        name: &str,
        parameters: Vec<Type>,
        result: Type,
        volatility: Volatility,
        is_strict: bool,
        body: Closure,
    ) -> Self {
        let signature = Signature { volatility, ..Signature::of(parameters, result) };
        let body = Body::External { closure: body, is_strict, recipe: Arc::default() };
        Function::new(name, signature, body)
    }

    /// Sets what a stored plan keeps of a function that is not built in.
    pub fn with_recipe(self, new: Recipe) -> Self {
        let mut body = self.body().clone();
        if let Body::External { recipe, .. } = &mut body {
            *recipe = Arc::new(new);
        }
        Function::new(self.name(), self.signature().clone(), body)
    }

    pub fn name(&self) -> &str {
        &self.0.name
    }

    pub(crate) fn signature(&self) -> &Signature {
        &self.0.signature
    }

    #[inline]
    pub(crate) fn body(&self) -> &Body {
        &self.0.body
    }

    pub(crate) fn kind(&self) -> FunctionKind {
        match self.body() {
            Body::Set(_) => FunctionKind::Set,
            Body::Aggregate(Method::OrderedSet(_)) => FunctionKind::OrderedSet,
            Body::Aggregate(_) => FunctionKind::Aggregate,
            _ => FunctionKind::Scalar,
        }
    }

    pub(crate) fn is_strict(&self) -> bool {
        matches!(self.body(), Body::Strict(_) | Body::External { is_strict: true, .. })
    }

    /// Builds a call with arguments that have the right types.
    pub(crate) fn of(&self, args: Vec<Scalar>, ty: Type) -> Scalar {
        Scalar { ty, kind: Kind::Call { function: self.clone(), args } }
    }

    #[inline]
    pub(crate) fn apply(&self, args: &[Value], call: &Call<'_>) -> Result<Value> {
        match self.body() {
            _ if self.is_strict() && args.iter().any(Value::is_null) => Ok(Value::Null),
            Body::Strict(body) | Body::Lenient(body) => body(args, call),
            Body::External { closure, .. } => closure(args, call),
            _ => Err(Error::internal("not a scalar function")),
        }
    }
}

impl PartialEq for Function {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
            || (self.name() == other.name() && self.signature() == other.signature())
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
