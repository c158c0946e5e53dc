//! An expression over records. It is compiled for each combination of types that its paths have.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::Arc;

use connector::{Data, Record, Schema, SettingError};
use convert::TransformError;
use sql_expr::{Compiled, Compiler, FixedContext, Functions, Options, Slot};
use sql_syntax::{Expr, ExprKind, parse_expression};
use sql_types::SqlType;

use crate::path::Path;
use crate::values;

const COMPILED_MAX: usize = 256;
/// Without arguments, they would give another result when a record is read again.
const NONDETERMINISTIC: [&str; 4] = ["RANDOM", "UUID", "UNIX_TIMESTAMP", "UNIX_DATE"];

/// The type of each path. A null without a schema has none.
type Types = Vec<Option<SqlType>>;

pub(crate) struct Expression {
    setting: String,
    syntax: Expr,
    paths: Vec<Path>,
    compiler: Compiler,
    /// Each with the schema of its result.
    compiled: HashMap<Types, (Compiled, Option<Arc<Schema>>)>,
}

/// Returns the longest paths in an expression, each once.
fn paths_in(expr: &Expr) -> Vec<Path> {
    if let Some(path) = Path::of(expr) {
        return vec![path];
    }
    let mut paths = Vec::new();
    for path in expr.children().into_iter().flat_map(paths_in) {
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
}

impl Expression {
    pub(crate) fn parse(setting: &str, text: &str) -> Result<Self, SettingError> {
        let syntax =
            parse_expression(text).map_err(|it| SettingError::new(setting, it.to_string()))?;
        let (functions, mut rejection) = (Functions::builtin(), None);
        syntax.walk(&mut |expr| {
            if let ExprKind::Column { name, .. } = &expr.kind
                && ["ROWPARTITION", "ROWOFFSET"].contains(&name.as_str())
            {
                rejection =
                    Some(format!("names {name}, which is not available; add it with InsertField"));
            }
            let ExprKind::Call { name, arguments } = &expr.kind else { return };
            if functions.get(name).is_none() {
                rejection = Some(format!("calls the unknown function {name}"));
            } else if arguments.is_empty() && NONDETERMINISTIC.contains(&&*name.to_uppercase()) {
                rejection = Some(format!("calls {name}(), which is not deterministic"));
            }
        });
        if let Some(reason) = rejection {
            return Err(SettingError::new(setting, reason));
        }
        let compiler = Compiler::new(
            Arc::new(functions),
            Arc::new(FixedContext::new(0, 0)),
            Options::default(),
        );
        let (setting, paths) = (setting.to_owned(), paths_in(&syntax));
        Ok(Expression { setting, syntax, paths, compiler, compiled: HashMap::new() })
    }

    pub(crate) fn reads_fields(&self) -> bool {
        self.paths.iter().any(Path::is_field)
    }

    pub(crate) fn error(&self, reason: impl Display) -> TransformError {
        TransformError(format!("the SQL expression of {}: {reason}", self.setting))
    }

    pub(crate) fn evaluate(&mut self, record: &Record) -> Result<Data, TransformError> {
        let read: Result<(Types, Vec<_>), String> =
            self.paths.iter().map(|path| path.read(record)).collect();
        let (types, row) =
            read.map_err(|reason| self.error(format!("{reason} (topic {})", record.topic)))?;
        if !self.compiled.contains_key(&types) {
            // Without a schema, a misspelled name is no error.
            for (path, _) in self
                .paths
                .iter()
                .zip(&types)
                .filter(|it| it.1.is_none() && self.compiled.is_empty())
            {
                tracing::warn!(
                    "the SQL expression of {}: the first record has no {path}",
                    self.setting
                );
            }
            let mut assumed: Vec<_> =
                types.iter().map(|it| it.clone().unwrap_or(SqlType::String)).collect();
            self.infer(&self.syntax, &types, &mut assumed);
            let compiled = self.compile(&self.syntax, &assumed).map_err(|it| self.error(it))?;
            let schema = compiled
                .sql_type()
                .map(values::schema_of)
                .transpose()
                .map_err(|it| self.error(it))?;
            if self.compiled.len() >= COMPILED_MAX {
                self.compiled.clear();
            }
            self.compiled.insert(types.clone(), (compiled, schema));
        }
        let ((compiled, schema), mut errors) = (&self.compiled[&types], Vec::new());
        let value = values::from_sql(&compiled.eval_allowing_null(&row, &mut errors));
        match errors.first() {
            Some(error) => Err(self.error(error)),
            None => Ok(Data { schema: schema.clone(), value }),
        }
    }

    fn compile(&self, expr: &Expr, types: &[SqlType]) -> Result<Compiled, sql_expr::Error> {
        let scope = |expr: &Expr| {
            let index =
                Path::of(expr).and_then(|path| self.paths.iter().position(|it| *it == path));
            Ok(index.map(|index| Slot { index, sql_type: types[index].clone() }))
        };
        self.compiler.compile(expr, &scope)
    }

    /// Chooses types for the nulls that have none, from the innermost operation outwards.
    fn infer(&self, expr: &Expr, known: &Types, assumed: &mut Vec<SqlType>) {
        if Path::of(expr).is_some() || !known.contains(&None) {
            return;
        }
        expr.children().into_iter().for_each(|child| self.infer(child, known, assumed));
        if self.compile(expr, assumed).is_ok() {
            return;
        }
        let scalars =
            [SqlType::Bigint, SqlType::Boolean, SqlType::Double, SqlType::Integer, SqlType::String];
        for paths in expr.children().into_iter().chain([expr]).map(paths_in) {
            for candidate in scalars.iter().cloned().chain(scalars.clone().map(SqlType::array)) {
                let mut tried = assumed.clone();
                for index in (0..known.len())
                    .filter(|at| known[*at].is_none() && paths.contains(&self.paths[*at]))
                {
                    tried[index] = candidate.clone();
                }
                if self.compile(expr, &tried).is_ok() {
                    *assumed = tried;
                    return;
                }
            }
        }
    }
}
