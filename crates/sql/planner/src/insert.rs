//! INSERT INTO ... VALUES, and rows from a client.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_syntax::{Expr, ExprKind, Name, SourceKind, Target};
use sql_types::{SqlType, Value};

use crate::error::{Error, Result, list, reject, suggestion};
use crate::format::Writer;
use crate::planner::Context;
use crate::schemas::{self, WriterSchema};
use crate::settings::INSERT_VALUES;
use crate::source::{ROWTIME, is_system_column, noun};
use crate::{Column, Registration, Role, Source};

/// Serializes rows for a stream or table. Register the schemas first, and set their ids.
pub struct InsertPlan {
    pub topic: String,
    pub register: Vec<Registration>,
    source: Arc<Source>,
    schemas: [WriterSchema; 2],
    writers: OnceLock<Result<[Writer; 2]>>,
    /// The row of an INSERT statement.
    row: Vec<(Name, Value)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRecord {
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    /// ROWTIME, if it was given.
    pub timestamp: Option<i64>,
}

impl InsertPlan {
    pub(crate) fn new(context: &Context<'_>, name: &str) -> Result<Self> {
        let Some(source) = context.catalog.source(name) else {
            reject!(
                "Cannot insert values into an unknown stream/table: `{name}`{}",
                context.catalog.hint(name)
            );
        };
        check_enabled(context)?;
        if source.shape.is_some() {
            reject!("{name} was defined in standard SQL, so only that can write to it.");
        }
        Self::of_source(context, source)
    }

    pub(crate) fn of_source(context: &Context<'_>, source: &Arc<Source>) -> Result<Self> {
        let name = &source.name;
        if source.read_only {
            reject!("Cannot insert values into read-only {}: {name}", noun(source.kind));
        }
        if source.window.is_some() {
            reject!("Cannot insert values into windowed stream/table!");
        }
        context.source_topic(source)?;
        let mut register = Vec::new();
        let schemas = [
            schemas::for_existing(context, &source.key, source, &mut register)?,
            schemas::for_existing(context, &source.value, source, &mut register)?,
        ];
        let (topic, source) = (source.topic.clone(), Arc::clone(source));
        Ok(InsertPlan {
            topic,
            register,
            source,
            schemas,
            writers: OnceLock::new(),
            row: Vec::new(),
        })
    }

    pub(crate) fn of_values(
        context: &Context<'_>,
        target: &Target,
        names: &[Name],
        values: &[Expr],
    ) -> Result<Self> {
        let mut plan = Self::new(context, &target.name)?;
        let all = || plan.columns().iter().map(|column| column.name.clone()).collect();
        let names: Vec<Name> = if names.is_empty() { all() } else { names.to_vec() };
        if names.len() != values.len() {
            reject!(
                "Failed to prepare statement: Expected number columns and values to match: {}, {}",
                names.len(),
                values.len()
            );
        }
        for (name, expr) in names.into_iter().zip(values) {
            check_no_columns(expr)?;
            let sql_type = plan.column_type(&name)?;
            let value = context.compiler.constant(expr, &sql_type).map_err(|error| {
                let target = &target.name;
                Error::at(
                    expr.position,
                    format_args!("Failed to insert values into '{target}'. Column {name}: {error}"),
                )
            })?;
            plan.row.push((name, value));
        }
        Ok(plan)
    }

    pub fn columns(&self) -> &[Column] {
        &self.source.columns
    }

    /// Returns the type of a column that can be written, which includes ROWTIME.
    ///
    /// # Errors
    /// There is no such column, or it is read-only.
    pub fn column_type(&self, name: &str) -> Result<SqlType> {
        self.position(name)
            .map(|at| at.map_or(SqlType::Bigint, |at| self.columns()[at].sql_type.clone()))
    }

    /// Returns `None` for ROWTIME.
    fn position(&self, name: &str) -> Result<Option<usize>> {
        match self.columns().iter().position(|column| column.name == name) {
            Some(at) => check_no_headers(&self.columns()[at..=at]).map(|()| Some(at)),
            None if name == ROWTIME => Ok(None),
            None if is_system_column(name) => {
                reject!("Inserting into column `{name}` is not allowed.")
            }
            None => {
                let hint =
                    suggestion(name, self.columns().iter().map(|column| column.name.as_str()));
                reject!("Column name `{name}` does not exist.{hint}")
            }
        }
    }

    /// The ids of the key and value schemas of the rows; negative for those still to register.
    pub fn schema_ids(&self) -> [Option<i32>; 2] {
        self.schemas.each_ref().map(|schema| Some(schema.get()?.id))
    }

    /// Records the id that Schema Registry returned for one of [`Self::register`].
    pub fn set_schema_id(&mut self, subject: &str, id: i32) {
        self.schemas.iter_mut().for_each(|schema| schema.set_id(subject, id));
        self.writers = OnceLock::new();
    }

    /// Returns the record of the INSERT statement.
    ///
    /// # Errors
    /// As [`Self::record`].
    pub fn statement_record(&self) -> Result<OutputRecord> {
        self.record(&self.row)
    }

    /// Serializes a row. Each value has its column's type, and columns that are left out are null.
    ///
    /// # Errors
    /// A column is unknown or repeated, a table's key is null, or a value does not fit the schema.
    pub fn record(&self, values: &[(impl AsRef<str>, Value)]) -> Result<OutputRecord> {
        let source = &self.source;
        let (mut row, mut timestamp) = (vec![None; source.columns.len()], None);
        for (name, value) in values {
            let slot = self.position(name.as_ref())?.map_or(&mut timestamp, |at| &mut row[at]);
            if slot.replace(value.clone()).is_some() {
                reject!("Column `{}` is given more than once.", name.as_ref());
            }
        }
        let timestamp = match timestamp {
            Some(Value::Bigint(time)) if time >= 0 => Some(time),
            None | Some(Value::Null) => None,
            Some(_) => reject!("ROWTIME must be a BIGINT that is not negative."),
        };
        let stored = source.columns.iter().zip(row).filter(|(column, _)| !column.is_header());
        let row: Vec<_> = stored.map(|(_, value)| value.unwrap_or_default()).collect();
        let (key, value) = row.split_at(source.key_count());
        if source.kind == SourceKind::Table && key.iter().all(Value::is_null) {
            let keys = source.columns.iter().filter(|column| column.role == Role::Key);
            let keys = list(keys.map(|column| &column.name));
            reject!(
                "Failed to insert values into '{}'. Value for primary key column(s) {keys} is required for tables",
                source.name
            );
        }
        let [keys, values] =
            self.writers.get_or_init(|| self.writers()).as_ref().map_err(Error::clone)?;
        let write = |writer: &Writer, row: &[Value], part: &str| {
            let mut bytes = Vec::new();
            match writer.write(row, &mut bytes) {
                Ok(()) => Ok((!writer.is_null(row)).then(|| Bytes::from(bytes))),
                Err(error) => reject!(
                    "Failed to insert values into '{}'. Could not serialize {part}: {error}",
                    source.name
                ),
            }
        };
        let key = if key.iter().all(Value::is_null) { None } else { write(keys, key, "key")? };
        Ok(OutputRecord { key, value: write(values, value, "value")?, timestamp })
    }

    fn writers(&self) -> Result<[Writer; 2]> {
        self.schemas.iter().try_for_each(WriterSchema::check_id)?;
        let [key, value] = &self.schemas;
        Ok([self.source.key.writer(key.get())?, self.source.value.writer(value.get())?])
    }
}

pub(crate) fn check_enabled(context: &Context<'_>) -> Result<()> {
    if !context.settings.is_on(&INSERT_VALUES) {
        reject!(
            "The server has disabled INSERT INTO ... VALUES functionality with {}.",
            INSERT_VALUES.name
        );
    }
    Ok(())
}

pub(crate) fn check_no_headers(columns: &[Column]) -> Result<()> {
    let headers =
        list(columns.iter().filter(|column| column.is_header()).map(|column| &column.name));
    if !headers.is_empty() {
        reject!("Cannot insert into HEADER columns: {headers}");
    }
    Ok(())
}

fn check_no_columns(expr: &Expr) -> Result<()> {
    match &expr.kind {
        ExprKind::Column { source: Some(source), .. } => {
            reject!(
                "Failed to prepare statement: '{source}' is not a valid stream/table name or alias."
            )
        }
        ExprKind::Column { name, .. } => reject!(
            at expr.position,
            "Unknown column {name}: VALUES cannot refer to columns. Strings are written in single quotes."
        ),
        _ => expr.children().into_iter().try_for_each(check_no_columns),
    }
}
