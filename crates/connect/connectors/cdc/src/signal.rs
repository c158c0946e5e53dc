//! Rows of the signal table, and the JSON in their `data` column.

use connector::SettingError;
use serde_json::Value as Json;

use crate::filter::Names;

/// The columns of the signal table.
pub(crate) const COLUMNS: [&str; 3] = ["id", "type", "data"];
const TABLES: &str = "data-collections";

/// A row of the signal table.
#[derive(Debug, Default)]
pub(crate) struct Signal {
    pub(crate) id: String,
    pub(crate) kind: String,
    pub(crate) data: String,
}

/// What `execute-snapshot` asks for.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct SnapshotRequest {
    pub(crate) is_blocking: bool,
    pub(crate) surrogate_key: Option<String>,
    /// Tables with their filters.
    pub(crate) tables: Vec<([String; 2], Option<String>)>,
}

impl Signal {
    /// Reads a row of the signal table from its columns and their texts.
    pub(crate) fn read<'a>(columns: impl Iterator<Item = (&'a str, Option<String>)>) -> Self {
        let mut signal = Signal::default();
        for (name, text) in columns {
            let place = match COLUMNS.iter().position(|known| name.eq_ignore_ascii_case(known)) {
                Some(0) => &mut signal.id,
                Some(1) => &mut signal.kind,
                Some(2) => &mut signal.data,
                _ => continue,
            };
            *place = text.unwrap_or_default();
        }
        signal
    }

    /// Reads `execute-snapshot`. An error names the field of `data` that is invalid.
    pub(crate) fn snapshot_request(
        &self,
        captured: &[[String; 2]],
    ) -> Result<SnapshotRequest, SettingError> {
        let data = self.json()?;
        let kind = data["type"].as_str().unwrap_or("incremental").to_ascii_lowercase();
        if !["incremental", "blocking"].contains(&kind.as_str()) {
            return Err(SettingError::new("type", "must be incremental or blocking"));
        }
        let mut tables = Vec::new();
        for pattern in data[TABLES].as_array().into_iter().flatten() {
            let found = matching(pattern, captured)?;
            if found.is_empty() {
                tracing::warn!("signal {}: no captured table matches {pattern}", self.id);
            }
            for path in found {
                tables.push((path.clone(), condition(&data, path)?));
            }
        }
        let key = data["surrogate-key"].as_str().map(|name| name.trim().replace(['"', '`'], ""));
        let surrogate_key = key.filter(|name| !name.is_empty());
        Ok(SnapshotRequest { is_blocking: kind == "blocking", surrogate_key, tables })
    }

    /// Reads `stop-snapshot`: the tables that it names, or all if it names none.
    pub(crate) fn tables_to_stop(
        &self,
        pending: Vec<[String; 2]>,
    ) -> Result<Vec<[String; 2]>, SettingError> {
        let data = self.json()?;
        let Some(patterns) = data[TABLES].as_array().filter(|list| !list.is_empty()) else {
            return Ok(pending);
        };
        let mut named = Vec::new();
        for pattern in patterns {
            named.extend(matching(pattern, &pending)?.into_iter().cloned());
        }
        Ok(named)
    }

    fn json(&self) -> Result<Json, SettingError> {
        if self.data.trim().is_empty() {
            return Ok(Json::Null);
        }
        let invalid = |error| SettingError::new("data", format!("is not valid JSON: {error}"));
        serde_json::from_str(&self.data).map_err(invalid)
    }
}

fn matching<'a>(
    pattern: &Json,
    tables: &'a [[String; 2]],
) -> Result<Vec<&'a [String; 2]>, SettingError> {
    // The parts of a table name may be quoted.
    let pattern = pattern.as_str().unwrap_or_default().replace(['"', '`'], "");
    let names = Names::new(TABLES, &[pattern])?;
    let mut found = Vec::new();
    for path in tables {
        if names.matches(&path.join("."))? {
            found.push(path);
        }
    }
    Ok(found)
}

/// Finds the filter that a signal has for a table.
fn condition(data: &Json, table: &[String; 2]) -> Result<Option<String>, SettingError> {
    for condition in data["additional-conditions"].as_array().into_iter().flatten() {
        if !matching(&condition["data-collection"], std::slice::from_ref(table))?.is_empty() {
            return Ok(condition["filter"].as_str().map(str::to_owned));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_signal_neither_drops_its_filter_nor_stops_every_snapshot() {
        let tables = [["shop", "orders"].map(str::to_owned)];
        let signal = |data: &str| Signal { data: data.to_owned(), ..Signal::default() };
        let request = r#"{"data-collections": ["shop.orders"],
            "additional-conditions": [{"data-collection": "shop.(", "filter": "id < 5"}]}"#;
        assert!(signal(request).snapshot_request(&tables).is_err());
        for data in [r#"{"data-collections": ["shop.("]}"#, r#"{"data-collections": ["#] {
            assert!(signal(data).tables_to_stop(tables.to_vec()).is_err());
        }
    }
}
