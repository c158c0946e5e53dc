//! The entities of the REST API as rows of text.

use std::collections::VecDeque;

use serde_json::Value as Json;
use sql_types::Value;

use super::columns::Columns;

/// A result that is complete.
pub(super) struct Table {
    pub(super) columns: Columns,
    pub(super) rows: VecDeque<Vec<Value>>,
}

/// The name of a column, and the JSON pointer to its value in an element.
type Column = (&'static str, &'static str);

const NAME: Column = ("name", "/name");
const SOURCE: &[Column] = &[
    NAME,
    ("topic", "/topic"),
    ("key_format", "/keyFormat"),
    ("value_format", "/valueFormat"),
    ("windowed", "/isWindowed"),
];

/// For an entity's type: the pointer to its list, and the columns.
const LISTS: &[(&str, &str, &[Column])] = &[
    ("streams", "/streams", SOURCE),
    (
        "queries",
        "/queries",
        &[
            ("id", "/id"),
            ("type", "/queryType"),
            ("state", "/state"),
            ("query", "/queryString"),
            ("error", "/error"),
        ],
    ),
    ("kafka_topics", "/topics", &[NAME, ("replicas", "/replicaInfo")]),
    (
        "kafka_topics_extended",
        "/topics",
        &[
            NAME,
            ("replicas", "/replicaInfo"),
            ("consumers", "/consumerCount"),
            ("groups", "/consumerGroupCount"),
        ],
    ),
    ("properties", "/properties", &[NAME, ("value", "/value")]),
    ("variables", "/variables", &[NAME, ("value", "/value")]),
    (
        "sourceDescription",
        "/sourceDescription/fields",
        &[NAME, ("type", "/schema/type"), ("role", "/type")],
    ),
];

fn cell(json: Option<&Json>) -> Value {
    match json {
        None | Some(Json::Null) => Value::Null,
        Some(Json::String(text)) => Value::string(text),
        Some(other) => Value::string(other.to_string()),
    }
}

fn elements(list: &Json) -> impl Iterator<Item = &Json> {
    list.as_array().into_iter().flatten()
}

/// An entity that is not a known list is one row with its JSON.
pub(super) fn table(entity: &Json) -> Table {
    if entity["@type"] == "rows" {
        let names = elements(&entity["columns"]).filter_map(Json::as_str);
        return Table {
            columns: Columns::of_text(&Vec::from_iter(names)),
            rows: elements(&entity["rows"])
                .map(|row| elements(row).map(Some).map(cell).collect())
                .collect(),
        };
    }
    let (items, columns) = match LISTS.iter().find(|(kind, ..)| entity["@type"] == *kind) {
        Some((_, list, columns)) => {
            (entity.pointer(list).and_then(Json::as_array).map_or(&[][..], Vec::as_slice), *columns)
        }
        None => (std::slice::from_ref(entity), &[("result", "")][..]),
    };
    let row =
        |item: &Json| columns.iter().map(|(_, pointer)| cell(item.pointer(pointer))).collect();
    Table {
        columns: Columns::of_text(&Vec::from_iter(columns.iter().map(|(name, _)| *name))),
        rows: items.iter().map(row).collect(),
    }
}

/// What a command or a warning says.
pub(super) fn message(entity: &Json) -> Option<String> {
    let message = ["/commandStatus/message", "/message"].iter().find_map(|it| entity.pointer(it));
    Some(message?.as_str()?.to_owned())
}
