//! `SHOW`, `DESCRIBE` and `EXPLAIN` as rows, which is how PostgreSQL's dialect answers them.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};
use sql_scalar::{Error, FunctionKind, code};

use super::entity;
use crate::error::Result;
use crate::session::Session;

/// The name of a column, and the JSON pointer to its value.
type Column = (&'static str, &'static str);

const CONNECTOR: &[Column] =
    &[("name", "/name"), ("type", "/type"), ("class", "/className"), ("state", "/state")];
const PLUGIN: &[Column] = &[("class", "/className"), ("type", "/type"), ("version", "/version")];
const QUERY: &[Column] = &[
    ("id", "/id"),
    ("state", "/state"),
    ("lag", "/lag"),
    ("watermark", "/watermark"),
    ("waiting_for", "/waitingFor"),
    ("record_errors", "/recordErrors"),
    ("errors", "/queryErrors"),
    ("plan", "/executionPlan"),
];

/// Each row is an array with a value for each column.
pub(crate) fn rows(columns: &[&str], rows: Vec<Json>) -> Json {
    entity("rows", json!({"columns": columns, "rows": Json::Array(rows)}))
}

fn items(list: &Json) -> &[Json] {
    list.as_array().map_or(&[][..], Vec::as_slice)
}

fn select(items: &[Json], columns: &[Column]) -> Json {
    let row =
        |item: &Json| -> Json { columns.iter().map(|it| json!(item.pointer(it.1))).collect() };
    rows(&Vec::from_iter(columns.iter().map(|it| it.0)), items.iter().map(row).collect())
}

/// Turns those of ksqlDB's entities into rows that would otherwise be one cell of JSON.
pub(super) fn of_entity(entity: Json) -> Json {
    match entity["@type"].as_str().unwrap_or_default() {
        "connector_list" => select(items(&entity["connectors"]), CONNECTOR),
        "connector_plugins_list" => select(items(&entity["connectorsPlugins"]), PLUGIN),
        "queryDescription" => select(std::slice::from_ref(&entity["queryDescription"]), QUERY),
        "connector_description" => {
            let (status, class, topics) =
                (&entity["status"], &entity["connectorClass"], &entity["topics"]);
            let parts = std::iter::once(&status["connector"]).chain(items(&status["tasks"]));
            let row = |it: &Json| {
                json!([class, it["id"], it["state"], it["worker_id"], topics, it["trace"]])
            };
            rows(&["class", "task", "state", "worker", "topics", "error"], parts.map(row).collect())
        }
        _ => entity,
    }
}

/// The functions of PostgreSQL's dialect, or those of one name.
pub(super) fn functions(session: &Session, name: Option<&str>) -> Json {
    let mut all = BTreeSet::new();
    all.extend(sql_scalar::function_list());
    for routine in sql::standard::routines(&session.server.host.functions) {
        let arguments = Vec::from_iter(routine.arguments.iter().map(ToString::to_string));
        let signature = format!("({}) -> {}", arguments.join(", "), routine.result);
        all.insert([routine.name, signature, "User-defined.".to_owned()]);
    }
    let named = all.iter().filter(|it| name.is_none_or(|name| name.eq_ignore_ascii_case(&it[0])));
    let row = |it: &[String; 3]| {
        let kind = match sql_scalar::function_kind(&it[0]) {
            Some(FunctionKind::Aggregate | FunctionKind::OrderedSet) => "AGGREGATE",
            Some(FunctionKind::Set) => "TABLE",
            Some(FunctionKind::Scalar) | None => "SCALAR",
        };
        json!([it[0], kind, "OTHER", it[1], it[2]])
    };
    // The first three are ksqlDB's columns.
    rows(&["name", "type", "category", "signature", "description"], named.map(row).collect())
}

pub(super) async fn describe(session: &Session, relation: &str) -> Result<Json> {
    let found = session.relation(relation).await?;
    let row = |at: usize| {
        let (name, ty) = &found.columns[at];
        json!([name, ty.to_string(), found.key.contains(&at)])
    };
    Ok(rows(&["name", "type", "key"], (0..found.columns.len()).map(row).collect()))
}

pub(super) async fn show_create(session: &Session, relation: &str) -> Result<Json> {
    let Some(statement) = session.relation(relation).await?.statement else {
        let message = format!("{relation} was not created by a statement");
        return Err(Error::new(code::WRONG_OBJECT_TYPE, message).with_hint("Use DESCRIBE.").into());
    };
    Ok(rows(&["statement"], vec![json!([statement])]))
}
