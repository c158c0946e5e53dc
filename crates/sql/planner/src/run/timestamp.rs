//! The TIMESTAMP property: a column that holds a record's time.

use std::sync::Arc;

use sql_expr::{Compiler, EvalError};
use sql_syntax::Name;
use sql_types::{SqlType, Value};

use crate::Source;
use crate::error::{Result, reject, suggestion};
use crate::source::TimestampColumn;

/// The default of a topic's `message.timestamp.after.max.ms`.
const AHEAD_MAX_MS: i64 = 3_600_000;

pub(crate) type Clock = Arc<dyn sql_expr::Context>;

type Parser = Arc<dyn Fn(&str) -> Result<i64, EvalError> + Send + Sync>;

#[derive(Clone)]
pub(crate) struct TimestampReader {
    /// The column's index in [`Source::columns`].
    pub(crate) column: usize,
    name: Name,
    parser: Option<Parser>,
    /// If set, a time too far ahead of this clock is invalid.
    pub(super) clock: Option<Clock>,
}

impl TimestampReader {
    pub(crate) fn of(source: &Source, compiler: &Compiler) -> Result<Option<Self>> {
        let Some(timestamp) = &source.timestamp else { return Ok(None) };
        let column = Self::find(timestamp, source.columns.iter().map(|column| &column.name))?;
        let name = timestamp.name.clone();
        let parser: Option<Parser> = match (&source.columns[column].sql_type, &timestamp.pattern) {
            (SqlType::Bigint | SqlType::Timestamp, None) => None,
            (SqlType::String, Some(pattern)) => Some(Arc::new(compiler.timestamp_parser(pattern)?)),
            (SqlType::String, None) => reject!(
                "A String timestamp field has been specified without also specifying the timestamp_format"
            ),
            (SqlType::Bigint | SqlType::Timestamp, Some(_)) => reject!(
                "'TIMESTAMP_FORMAT' set in the WITH clause can only be used when the timestamp column is \
                 of type STRING."
            ),
            _ => reject!(
                "Timestamp column, `{name}`, should be LONG(INT64), TIMESTAMP, or a String with a \
                 timestamp_format specified."
            ),
        };
        Ok(Some(TimestampReader { column, name, parser, clock: None }))
    }

    pub(crate) fn find<'a>(
        column: &TimestampColumn,
        names: impl Iterator<Item = &'a Name> + Clone,
    ) -> Result<usize> {
        match names.clone().position(|name| *name == column.name) {
            Some(index) => Ok(index),
            None => reject!(
                "The TIMESTAMP column set in the WITH clause does not exist in the schema: '{}'.{}",
                column.name,
                suggestion(&column.name, names.map(Name::as_str))
            ),
        }
    }

    pub(super) fn read(&self, value: &Value) -> Result<i64, String> {
        let failure = |reason: &dyn std::fmt::Display| {
            format!("Failed to extract timestamp from column {}: {reason}", self.name)
        };
        let timestamp = match (value, &self.parser) {
            (Value::Bigint(timestamp) | Value::Timestamp(timestamp), _) => *timestamp,
            (Value::String(text), Some(parse)) => parse(text).map_err(|error| failure(&error))?,
            _ => return Err(failure(&"it is null")),
        };
        if self
            .clock
            .as_ref()
            .is_some_and(|clock| timestamp > clock.now_ms().saturating_add(AHEAD_MAX_MS))
        {
            return Err(failure(&"it is more than an hour in the future"));
        }
        if timestamp < 0 { Err(failure(&"it is negative")) } else { Ok(timestamp) }
    }
}
