//! The columns that a source's `MaskField` and `ReplaceField` transforms are to hide.
//!
//! A transform sees one table at a time, so only the source can tell that a name is in none.

use connector::debezium::Adjustment;
use connector::{Distortion, SettingError, Settings};

use super::Expression;
use crate::settings::FIELD_NAMES;

/// The transforms after which each field is a column, has a name from their settings, or begins with `__`.
const KEEPS_COLUMNS: [&str; 15] = [
    "AddOpFieldForDebeziumRecord",
    "ByLogicalTableRouter",
    "Cast",
    "DropHeaders",
    "ExtractNewRecordState",
    "Filter",
    "HeaderFrom",
    "InsertField",
    "InsertHeader",
    "MaskField",
    "RegexRouter",
    "ReplaceField",
    "SetSchemaMetadata",
    "TimestampConverter",
    "TimestampRouter",
];
const ENVELOPE: [&str; 8] =
    ["before", "after", "source", "transaction", "op", "ts_ms", "ts_us", "ts_ns"];

#[derive(Clone, Debug)]
pub(crate) struct TransformFields {
    fields: Vec<HiddenField>,
    adjustment: Adjustment,
    /// Whether any transform may take a column out of the record key.
    changes_key: bool,
}

#[derive(Clone, Debug)]
struct HiddenField {
    setting: String,
    name: String,
    /// What it means if the record key has the field; `None` if a predicate may spare the table.
    in_key: Option<Distortion>,
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|it| !it.is_empty())
}

impl TransformFields {
    pub(crate) fn read(settings: &Settings) -> Result<Self, SettingError> {
        let mut fields = Vec::new();
        let mut added: Vec<String> = Vec::new();
        let mut prefixes = vec!["__".to_owned()];
        let mut changes_key = false;
        for alias in items(settings.given("transforms").unwrap_or_default()) {
            let own = settings.below(&format!("transforms.{alias}."));
            let class = own.given("type").unwrap_or_default().trim();
            let class = class.rsplit('.').next().unwrap_or(class);
            let (class, part) = class.split_once('$').unwrap_or((class, ""));
            let setting = match class {
                "MaskField" => "fields",
                "ReplaceField" if own.given("exclude").is_none() => "blacklist",
                "ReplaceField" => "exclude",
                _ => "",
            };
            for name in items(own.given(setting).unwrap_or_default()) {
                let is_added = added.iter().any(|it| it == name)
                    || prefixes.iter().any(|it| name.starts_with(it));
                if !is_added && !ENVELOPE.contains(&name) {
                    let setting = format!("transforms.{alias}.{setting}");
                    let in_key = match class {
                        _ if own.given("predicate").is_some() => None,
                        "MaskField" => Some(Distortion::MaskedKey),
                        _ => Some(Distortion::ExcludedKey),
                    };
                    fields.push(HiddenField { setting, name: name.to_owned(), in_key });
                }
            }
            let changes_only_key = part == "Key" || class == "ValueToKey";
            changes_key |= changes_only_key;
            if !KEEPS_COLUMNS.contains(&class) && !changes_only_key {
                // This transform or a later one may do so.
                changes_key = true;
                break;
            }
            for (_, value) in own.values().iter().filter(|(name, _)| *name != setting) {
                let words = value.split([',', ':', '!', '?']);
                added.extend(words.map(|it| it.trim().to_owned()));
            }
            if own.given("add.fields").is_some() {
                prefixes.extend(own.given("add.fields.prefix").map(str::to_owned));
            }
        }
        let adjustment = Adjustment::parse(settings.required(&FIELD_NAMES)?);
        Ok(TransformFields { fields, adjustment, changes_key })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// The name of the field for `schema.table.column`.
    fn field_name(&self, column: &str) -> String {
        self.adjustment.field_name(column.splitn(3, '.').last().unwrap_or(column))
    }

    /// Returns the setting that hides `schema.table.column`.
    pub(crate) fn setting_for(&self, column: &str) -> Option<&str> {
        if self.is_empty() {
            return None;
        }
        let name = self.field_name(column);
        self.fields.iter().find(|it| it.name == name).map(|it| it.setting.as_str())
    }

    /// Returns the distortion if `schema.table.column` is hidden in the value, while the key stays as
    /// it is.
    pub(crate) fn hides_only_value(&self, column: &str) -> Option<Distortion> {
        let mut own = self.fields.iter().filter(|it| it.name == self.field_name(column));
        own.find_map(|it| it.in_key).filter(|_| !self.changes_key)
    }

    pub(crate) fn expressions(&self, columns: &[String]) -> impl Iterator<Item = Expression> {
        self.fields.iter().map(move |field| Expression {
            setting: field.setting.clone(),
            text: field.name.clone(),
            has_match: columns.iter().any(|it| self.field_name(it) == field.name),
            advice: "give the column's name without its table, in its own letter case",
        })
    }
}
