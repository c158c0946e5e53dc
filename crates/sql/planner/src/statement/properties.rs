//! The WITH clause.

use std::collections::BTreeMap;

use sql_format::FormatKind;
use sql_syntax::{Position, Property, parse_duration};
use sql_types::Value;

use crate::error::{Result, reject, suggestion};
use crate::format::{self, FormatOptions, Part};
use crate::source::TimestampColumn;
use crate::{WindowInfo, WindowType};

/// Of every statement that creates a stream or table.
const CREATE: &[&str] = &[
    "KAFKA_TOPIC",
    "PARTITIONS",
    "REPLICAS",
    "RETENTION_MS",
    "FORMAT",
    "KEY_FORMAT",
    "VALUE_FORMAT",
    "KEY_DELIMITER",
    "VALUE_DELIMITER",
    "KEY_SCHEMA_ID",
    "VALUE_SCHEMA_ID",
    "KEY_SCHEMA_FULL_NAME",
    "VALUE_SCHEMA_FULL_NAME",
    "VALUE_AVRO_SCHEMA_FULL_NAME",
    "KEY_PROTOBUF_NULLABLE_REPRESENTATION",
    "VALUE_PROTOBUF_NULLABLE_REPRESENTATION",
    "WRAP_SINGLE_VALUE",
    "TIMESTAMP",
    "TIMESTAMP_FORMAT",
    "TTL",
];

/// Of every statement that starts a query.
const QUERY: &[&str] = &["DEAD_LETTER_TOPIC"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Clause {
    Create,
    CreateSourceTable,
    CreateAs,
    InsertInto,
}

/// The properties of one statement, by upper-cased name.
pub(super) struct Properties(BTreeMap<String, (String, Position)>);

impl Properties {
    pub(super) fn new(properties: &[Property], clause: Clause) -> Result<Self> {
        const WINDOW: &[&str] = &["WINDOW_TYPE", "WINDOW_SIZE"];
        let groups: &[&[&str]] = match clause {
            Clause::Create => &[CREATE, WINDOW],
            Clause::CreateSourceTable => &[CREATE, WINDOW, QUERY],
            Clause::CreateAs => &[CREATE, QUERY],
            Clause::InsertInto => &[&["QUERY_ID"], QUERY],
        };
        let known = || groups.iter().flat_map(|group| group.iter().copied());
        let mut values = BTreeMap::new();
        for Property { name, value, position } in properties {
            let name = name.to_uppercase();
            if name == "CLEANUP_POLICY" {
                reject!(
                    at * position,
                    "Invalid config variable in the WITH clause: CLEANUP_POLICY. The CLEANUP_POLICY config \
                     is automatically inferred based on the type of source (STREAM or TABLE)."
                );
            }
            if !known().any(|known| known == name) {
                let hint = suggestion(&name, known());
                reject!(
                    at * position,
                    "Invalid config variable(s) in the WITH clause: {name}.{hint}"
                );
            }
            let text = match value {
                Value::String(text) => text.to_string(),
                Value::Boolean(value) => value.to_string(),
                Value::Integer(value) => value.to_string(),
                Value::Bigint(value) => value.to_string(),
                _ => reject!(at * position, "{name} must be a string, an integer or a boolean."),
            };
            if values.insert(name.clone(), (text, *position)).is_some() {
                reject!(at * position, "{name} is set more than once in the WITH clause.");
            }
        }
        Ok(Properties(values))
    }

    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|(text, _)| text.as_str())
    }

    /// Parses a value, or says what was expected.
    fn parsed<T>(
        &self,
        name: &str,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>> {
        let Some((text, position)) = self.0.get(name) else { return Ok(None) };
        match parse(text.trim()) {
            None => reject!(
                at * position,
                "Invalid value {text} for property {name}: expected {expected}."
            ),
            value => Ok(value),
        }
    }

    pub(super) fn integer<T: TryFrom<i64>>(&self, name: &str, least: i64) -> Result<Option<T>> {
        let parse = |text: &str| text.parse::<i64>().ok().filter(|n| *n >= least)?.try_into().ok();
        self.parsed(name, &format!("an integer of at least {least}"), parse)
    }

    pub(super) fn duration_ms(&self, name: &str) -> Result<Option<i64>> {
        let parse = |text: &str| Some(parse_duration(text).ok()?.millis()).filter(|ms| *ms > 0);
        self.parsed(name, "a duration such as '10 SECONDS'", parse)
    }

    pub(super) fn topic(&self, name: &str) -> Result<Option<String>> {
        let parse = |text: &str| super::topic::is_valid_name(text).then(|| text.to_owned());
        self.parsed(name, super::topic::VALID_NAME, parse)
    }

    /// Returns what the clause says about the format of keys or values.
    pub(super) fn format(&self, part: Part) -> Result<FormatOptions> {
        let name = |suffix: &str| format!("{}_{suffix}", part.prefix());
        let (own, both) = (self.text(&name("FORMAT")), self.text("FORMAT"));
        if own.is_some() && both.is_some() {
            reject!(
                "Cannot supply both '{}' and 'FORMAT' properties, as 'FORMAT' sets both key and value \
                 formats. Either use just 'FORMAT', or use 'KEY_FORMAT' and 'VALUE_FORMAT'.",
                name("FORMAT")
            );
        }
        let is_value = part == Part::Value;
        let full_name = self.text(&name("SCHEMA_FULL_NAME"));
        let avro_name = self.text("VALUE_AVRO_SCHEMA_FULL_NAME").filter(|_| is_value);
        if full_name.is_some() && avro_name.is_some() {
            reject!(
                "Cannot supply both 'VALUE_AVRO_SCHEMA_FULL_NAME' and 'VALUE_SCHEMA_FULL_NAME' properties. \
                 Please only set 'VALUE_SCHEMA_FULL_NAME'."
            );
        }
        let delimiter = name("DELIMITER");
        let boolean = |text: &str| text.to_ascii_lowercase().parse::<bool>().ok();
        Ok(FormatOptions {
            format: own.or(both).map(FormatKind::parse).transpose()?,
            delimiter: self
                .text(&delimiter)
                .map(|text| format::delimiter(&delimiter, text))
                .transpose()?,
            full_name: full_name.or(avro_name).map(str::to_owned),
            nulls: self.parsed(
                &name("PROTOBUF_NULLABLE_REPRESENTATION"),
                "OPTIONAL or WRAPPER",
                format::nulls,
            )?,
            schema_id: self.integer(&name("SCHEMA_ID"), 0)?,
            wrap: self.parsed("WRAP_SINGLE_VALUE", "true or false", boolean)?.filter(|_| is_value),
        })
    }

    pub(super) fn timestamp(&self) -> Result<Option<TimestampColumn>> {
        let pattern = self.text("TIMESTAMP_FORMAT").map(str::to_owned);
        let Some(text) = self.text("TIMESTAMP").map(str::trim) else {
            if pattern.is_some() {
                reject!("TIMESTAMP_FORMAT can only be used together with TIMESTAMP.");
            }
            return Ok(None);
        };
        let unquoted =
            ['`', '"'].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote));
        let name = unquoted.map_or_else(|| text.to_uppercase(), str::to_owned).into();
        Ok(Some(TimestampColumn { name, pattern }))
    }

    pub(super) fn window(&self) -> Result<Option<WindowInfo>> {
        let kinds = [WindowType::Tumbling, WindowType::Hopping, WindowType::Session];
        let parse =
            |text: &str| kinds.into_iter().find(|kind| kind.to_string().eq_ignore_ascii_case(text));
        let kind = self.parsed("WINDOW_TYPE", "SESSION, HOPPING or TUMBLING", parse)?;
        match (kind, self.duration_ms("WINDOW_SIZE")?) {
            (None, None) => Ok(None),
            (None, Some(_)) => {
                reject!("'WINDOW_SIZE' can only be used together with 'WINDOW_TYPE'.")
            }
            (Some(WindowType::Session), Some(_)) => {
                reject!("'WINDOW_SIZE' should not be set for SESSION windows.")
            }
            (Some(kind), None) if kind != WindowType::Session => reject!(
                "{kind} windows require 'WINDOW_SIZE' to be provided in the WITH clause. For example: \
                 'WINDOW_SIZE'='10 SECONDS'"
            ),
            (Some(kind), size_ms) => Ok(Some(WindowInfo { kind, size_ms })),
        }
    }
}
