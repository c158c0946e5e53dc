//! What the events of a database copy say beyond Debezium's form, so that its target can keep the
//! source's types and values.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Kind, Schema};

/// A setting of a copy's source, which copies from before stored format 28 lack. Their records keep
/// the schemas from which their targets have their column types.
pub const FORMAT: &str = "ottla.copy.format";
/// A setting of a copy's source: the value of [`DECIMAL_SCALE`].
pub const SCALE_SETTING: &str = "ottla.copy.decimal.scale";

/// A schema parameter: the column's [`PgType`] as JSON.
pub const TYPE: &str = "__ottla.type";
/// A schema parameter: the labels of an enum as JSON, if those in `allowed` are ambiguous.
pub const ENUM_LABELS: &str = "__ottla.enum.labels";
/// A schema parameter: the collation of a character column. That of a row is the default of its
/// database. MySQL's have their own names, and PostgreSQL's those of [`pg_collation`].
pub const COLLATION: &str = "__ottla.collation";

/// The names of PostgreSQL's collations by what they do, since `en_US` differs between platforms.
pub mod pg_collation {
    /// The order of code points.
    pub const C: &str = "C";
    /// The order of ISO 14651, which most locales have since glibc 2.28.
    pub const GLIBC: &str = "iso14651";
    /// ICU's root order.
    pub const ICU: &str = "und-x-icu";
    /// Precedes the name of any other collation in which only identical texts are equal.
    pub const DETERMINISTIC: &str = "deterministic ";

    /// Follows the name of a collation in which only ASCII letters have a case.
    pub const ASCII_CASE: &str = ", ASCII case";
    /// Follows that of one with ICU's root rules for letter case. [`ICU`] has them without it.
    pub const ICU_CASE: &str = ", ICU case";
    /// Follows that of one with rules of its own, as for Turkish. Without any of the three, each
    /// letter of Unicode maps to one letter.
    pub const OWN_CASE: &str = ", own case";
}

/// A header of the change events of a source that is no copy, whose schemas have to stay Debezium's:
/// [`TableCollations`] as JSON.
pub const COLLATIONS: &str = "__ottla.collations";

/// How a database compares the texts of a table. Collations are named as in [`COLLATION`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TableCollations {
    /// The default of a PostgreSQL database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// By collation, the fields that have their own.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub columns: BTreeMap<String, Vec<String>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub citext: Vec<String>,
    /// The fields that sort by their labels.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub enums: Vec<String>,
    /// The fields of PostgreSQL's `char(n)`, which the schema does not tell from `text`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub padded: Vec<String>,
}

/// A schema parameter of a decimal without a fixed scale: its scale in a target that needs one.
pub const DECIMAL_SCALE: &str = "__ottla.decimal.scale";
/// The precision that goes with [`DECIMAL_SCALE`], which is Iceberg's greatest.
pub const DECIMAL_PRECISION: u8 = 38;

/// A header: a JSON object that has PostgreSQL's text for each field of `after` that lost something.
pub const EXACT_VALUES: &str = "__ottla.exact";

/// The schema and the name of a user-defined type.
pub type TypePath = [String; 2];

/// A type of PostgreSQL, with all that another database needs to create it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PgType {
    /// Its name in `pg_catalog`, and its modifier.
    Builtin(String, i32),
    Extension {
        extension: String,
        name: String,
        modifier: i32,
    },
    Array(Box<PgType>),
    Enum {
        path: TypePath,
        labels: Vec<String>,
    },
    Domain {
        path: TypePath,
        base: Box<PgType>,
    },
    Composite {
        path: TypePath,
        attributes: Vec<PgAttribute>,
    },
    Range {
        path: TypePath,
        subtype: Box<PgType>,
    },
    Multirange {
        path: TypePath,
        range: Box<PgType>,
    },
    /// It means nothing in another database, as a table's row type.
    Local,
}

/// A part of a composite type.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PgAttribute {
    pub name: String,
    pub of: PgType,
}

impl PgType {
    /// Reads the parameter [`TYPE`].
    pub fn of(schema: &Schema) -> Option<Self> {
        serde_json::from_str(schema.parameters.get(TYPE)?).ok()
    }
}

/// Returns the labels of an enum, in their order.
pub fn enum_labels(schema: &Schema) -> Option<Vec<String>> {
    if let Some(json) = schema.parameters.get(ENUM_LABELS) {
        return serde_json::from_str(json).ok();
    }
    let allowed =
        schema.parameters.get("allowed").filter(|_| schema.is("io.debezium.data.Enum"))?;
    // MySQL's connector escapes a comma. No label has a NUL.
    Some(allowed.replace("\\,", "\0").split(',').map(|it| it.replace('\0', ",")).collect())
}

/// Returns the scale that a copy has chosen for a decimal without one.
pub fn decimal_scale(schema: &Schema) -> Option<u8> {
    let scale = schema.parameters.get(DECIMAL_SCALE)?.parse().ok();
    scale.filter(|it| *it <= DECIMAL_PRECISION && matches!(schema.kind, Kind::Struct(_)))
}
