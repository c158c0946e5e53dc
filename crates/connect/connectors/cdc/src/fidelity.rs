//! Keeps values from changing their meaning in Debezium's types: what the source of a database copy
//! adds to the events, and what any source does with a value that does not fit.

use connector::fidelity::{
    DECIMAL_PRECISION, DECIMAL_SCALE, ENUM_LABELS, EXACT_VALUES, FORMAT, SCALE_SETTING,
};
use connector::{Data, Header, Kind, Schema, SettingError, Settings, Value};

use crate::warning_log::WarningLog;

/// With `warn`, a value that does not fit is published as Debezium does it.
const FAILURE_HANDLING: &str = "event.converting.failure.handling.mode";
/// The parameter with which a schema chooses its field number, also in Confluent's converter.
const PROTOBUF_TAG: &str = "io.confluent.connect.protobuf.Tag";
/// Above the positions of all other fields, and below the numbers that Protobuf reserves.
const UNMAPPED_TAG_FIRST: usize = 10_001;

/// A value that would mean something else in the type of its field.
pub(crate) struct Misfit<'a> {
    pub(crate) table: &'a str,
    pub(crate) column: &'a str,
    /// What the value is, without quoting it, since the column may be masked.
    pub(crate) what: &'a str,
    /// What it would be published as.
    pub(crate) becomes: &'a str,
    /// How to get it right.
    pub(crate) remedy: &'a str,
}

/// Why a [`Misfit`] is not published, and the ways out.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Unfit(String);

impl Misfit<'_> {
    /// Counts the value if the settings allow the change.
    ///
    /// # Errors
    /// They do not.
    pub(crate) fn check(&self, is_allowed: bool, log: &WarningLog) -> Result<(), Unfit> {
        let Misfit { table, column, what, becomes, remedy } = self;
        if !is_allowed {
            return Err(Unfit(format!(
                "{table} has {what} in column {column}, which would be published {becomes}; \
                 {remedy}. To publish it like that, set {FAILURE_HANDLING}=warn"
            )));
        }
        let warning = format!(
            "{table} has {what} in column {column}, which is published {becomes}; {remedy}"
        );
        let key = format!("value {column} {table}");
        log.status().set_lasting(&key, &warning);
        log.status().count(&key);
        log.once(warning);
        Ok(())
    }
}

/// Whether the config asks for Debezium's handling of a [`Misfit`].
pub(crate) fn allows_misfits(settings: &Settings) -> bool {
    settings.given(FAILURE_HANDLING).is_some_and(|it| it.trim().eq_ignore_ascii_case("warn"))
}

/// How PostgreSQL's values are published.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fidelity {
    /// Whether a type without a mapping is a string, and not the bytes of its text.
    pub(crate) has_unknown_as_text: bool,
    /// Whether an element of an enum array is optional. Debezium's schema rejects a NULL there.
    pub(crate) has_null_in_enum_arrays: bool,
    /// Whether events have PostgreSQL's types, and the text of the values that they change.
    pub(crate) keeps_types: bool,
    /// Whether a target takes that text, so that it gets the value anyway.
    pub(crate) has_exact_target: bool,
    /// Whether a column without a mapping is an optional string, since the config says nothing of them.
    pub(crate) adds_unknown_types: bool,
    pub(crate) allows_misfits: bool,
    /// Whether the config has chosen how intervals are published, and so what a month is.
    pub(crate) has_interval_mode: bool,
    decimal_scale: Option<u8>,
}

impl Fidelity {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let scale = |text: &str| {
            let scale = text.trim().parse().ok().filter(|it| *it <= DECIMAL_PRECISION);
            let reason = format!("is {text:?}; expected a number from 0 to {DECIMAL_PRECISION}");
            scale.ok_or_else(|| SettingError::new(SCALE_SETTING, reason))
        };
        let decimal_scale = settings.given(SCALE_SETTING).map(scale).transpose()?;
        let is_current = settings.given(FORMAT).is_some();
        // Only a target without PostgreSQL's types needs a scale.
        let keeps_types = is_current && decimal_scale.is_none();
        Ok(Fidelity {
            has_unknown_as_text: is_current,
            has_null_in_enum_arrays: is_current,
            keeps_types,
            has_exact_target: keeps_types && settings.given("ottla.copy.target") != Some("none"),
            adds_unknown_types: settings.given("include.unknown.datatypes").is_none(),
            allows_misfits: allows_misfits(settings),
            has_interval_mode: settings.given("interval.handling.mode").is_some(),
            decimal_scale,
        })
    }

    /// Gives the schema of a decimal without a fixed scale the one that the copy has chosen.
    pub(crate) fn with_scale(self, schema: Schema) -> Schema {
        match self.decimal_scale {
            Some(scale) => schema.parameter(DECIMAL_SCALE, scale.to_string()),
            None => schema,
        }
    }
}

/// The schema of a column without a mapping, which follows `earlier` such columns in its table.
///
/// Protobuf numbers fields by position, but skips those that have a number of their own. So all other
/// fields have the same numbers with and without this one.
pub(crate) fn unmapped_schema(earlier: usize) -> Schema {
    Schema::new(Kind::String).parameter(PROTOBUF_TAG, (UNMAPPED_TAG_FIRST + earlier).to_string())
}

/// Adds the labels of an enum if Debezium's list of them cannot be split.
pub(crate) fn with_labels(schema: Schema, labels: &[String]) -> Schema {
    if labels.iter().any(|it| it.contains([',', '\\'])) {
        return schema.parameter(ENUM_LABELS, serde_json::json!(labels).to_string());
    }
    schema
}

/// The header for the texts of some fields; `None` without any.
pub(crate) fn exact_header(texts: serde_json::Map<String, serde_json::Value>) -> Option<Header> {
    (!texts.is_empty()).then(|| {
        let text = Value::text(serde_json::Value::Object(texts).to_string());
        Header {
            name: EXACT_VALUES.into(),
            data: Data::new(Schema::new(Kind::String).into(), text),
        }
    })
}
