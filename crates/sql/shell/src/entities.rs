//! Shows the results of statements, which ksqlDB calls entities, as tables.

use serde_json::Value;
use sql_client::{items, type_name};

use crate::output::{printable, table};

/// The heading of a column or a line, and a JSON pointer to its value.
type Columns = &'static [(&'static str, &'static str)];

const SOURCE: Columns = &[
    ("Name", "/name"),
    ("Kafka Topic", "/topic"),
    ("Key Format", "/keyFormat"),
    ("Value Format", "/valueFormat"),
    ("Windowed", "/isWindowed"),
];
const QUERY: Columns = &[
    ("Query ID", "/id"),
    ("Query Type", "/queryType"),
    ("Status", "/state"),
    ("Sink Name", "/sinks"),
    ("Sink Kafka Topic", "/sinkKafkaTopics"),
    ("Query String", "/queryString"),
];
const TOPIC: Columns = &[
    ("Kafka Topic", "/name"),
    ("Replicas by Partition", "/replicaInfo"),
    ("Consumers", "/consumerCount"),
    ("Consumer Groups", "/consumerGroupCount"),
];

/// The entities that are lists: their type, the member with the list, and its columns.
const LISTS: &[(&str, &str, Columns)] = &[
    ("streams", "streams", SOURCE),
    ("tables", "tables", SOURCE),
    ("views", "views", &[("Name", "/name"), ("Type", "/type"), ("Definition", "/definition")]),
    ("kafka_topics", "topics", TOPIC.split_at(2).0),
    ("kafka_topics_extended", "topics", TOPIC),
    (
        "properties",
        "properties",
        &[("Property", "/name"), ("Scope", "/scope"), ("Value", "/value")],
    ),
    ("variables", "variables", &[("Variable Name", "/name"), ("Value", "/value")]),
    (
        "function_names",
        "functions",
        &[("Function Name", "/name"), ("Category", "/category"), ("Type", "/type")],
    ),
    (
        "connector_list",
        "connectors",
        &[
            ("Connector Name", "/name"),
            ("Type", "/type"),
            ("Class", "/className"),
            ("Status", "/state"),
        ],
    ),
    (
        "connector_plugins_list",
        "connectorsPlugins",
        &[("Class", "/className"), ("Type", "/type"), ("Version", "/version")],
    ),
];

const SOURCE_DETAILS: Columns = &[
    ("Type", "/type"),
    ("Kafka topic", "/topic"),
    ("Partitions", "/partitions"),
    ("Replication factor", "/replication"),
    ("Key format", "/keyFormat"),
    ("Value format", "/valueFormat"),
    ("Window type", "/windowType"),
    ("Timestamp column", "/timestamp"),
    ("Statement", "/statement"),
    ("Statistics", "/statistics"),
];
const QUERY_DETAILS: Columns = &[
    ("ID", "/id"),
    ("Query type", "/queryType"),
    ("Status", "/state"),
    ("Consumer group", "/consumerGroupId"),
    ("Lag", "/lag"),
    ("Record errors", "/recordErrors"),
    ("Late records", "/lateRecords"),
    ("Watermark", "/watermark"),
    ("Waiting", "/waitingFor"),
    ("Warnings", "/keyWarnings"),
    ("Result warnings", "/resultWarnings"),
    ("Reads", "/sources"),
    ("Writes", "/sinks"),
    ("SQL", "/statementText"),
];

/// Returns the text of an entity. One that the shell does not know is shown as JSON.
pub(crate) fn render(entity: &Value) -> String {
    let kind = entity["@type"].as_str().unwrap_or_default();
    let message = |text: String| {
        table(&["Message"], &text.lines().map(|line| vec![line.to_owned()]).collect::<Vec<_>>())
    };
    let body = match kind {
        "currentStatus" => message(text(&entity["commandStatus"]["message"])),
        "warning_entity" => message(text(&entity["message"])),
        "connector_info" => message(format!("Created connector {}", text(&entity["info"]["name"]))),
        "drop_connector" => {
            message(format!("Dropped connector {}", text(&entity["connectorName"])))
        }
        "sourceDescription" => source(&entity["sourceDescription"]),
        "source_descriptions" => items(&entity["sourceDescriptions"]).map(source).collect(),
        "queryDescription" => query(&entity["queryDescription"]),
        "query_descriptions" => items(&entity["queryDescriptions"]).map(query).collect(),
        "queries" => queries(&entity["queries"]),
        "describe_function" => function(entity),
        "rows" => {
            let columns: Vec<_> = items(&entity["columns"]).filter_map(Value::as_str).collect();
            let rows: Vec<Vec<_>> =
                items(&entity["rows"]).map(|row| items(row).map(text).collect()).collect();
            table(&columns, &rows)
        }
        "type_list" => {
            let types = entity["types"].as_object().into_iter().flatten();
            table(
                &["Type Name", "Schema"],
                &types.map(|(name, ty)| vec![name.clone(), type_name(ty)]).collect::<Vec<_>>(),
            )
        }
        _ => match LISTS.iter().find(|(known, ..)| *known == kind) {
            Some((_, member, columns)) => list(&entity[*member], columns),
            None => lines(&format!("{entity:#}")),
        },
    };
    let warnings = items(&entity["warnings"])
        .map(|warning| lines(&format!("Warning: {}", text(&warning["message"]))));
    body + &warnings.collect::<String>()
}

/// Lists queries, and then why some have failed.
fn queries(all: &Value) -> String {
    let cause = |query: &Value| {
        Some(lines(&format!("{}: {}", text(&query["id"]), query["error"].as_str()?)))
    };
    list(all, QUERY) + &items(all).filter_map(cause).collect::<String>()
}

fn source(description: &Value) -> String {
    let mut out =
        format!("\n{}{}", details(description, &[("Name", "/name")]), fields(description));
    if description["extended"] == true {
        out += &details(description, SOURCE_DETAILS);
        out += &section("Queries that write to it", &description["writeQueries"], QUERY);
        out += &section("Queries that read it", &description["readQueries"], QUERY);
        let offsets: Columns = &[
            ("Partition", "/partition"),
            ("Start Offset", "/logStartOffset"),
            ("End Offset", "/logEndOffset"),
            ("Committed Offset", "/consumerOffset"),
        ];
        for group in items(&description["queryOffsetSummaries"]) {
            for topic in items(&group["topicSummaries"]) {
                let title = format!(
                    "Group {} on topic {}",
                    text(&group["groupId"]),
                    text(&topic["kafkaTopic"])
                );
                out += &section(&title, &topic["offsets"], offsets);
            }
        }
    }
    out
}

fn query(description: &Value) -> String {
    let errors: Columns = &[("Time", "/timestamp"), ("Type", "/type"), ("Error", "/errorMessage")];
    let plans = [("Execution plan", "executionPlan"), ("Processing topology", "topology")].map(
        |(title, member)| {
            Some(text(&description[member]))
                .filter(|plan| !plan.is_empty())
                .map(|plan| lines(&format!("\n{title}\n{plan}")))
        },
    );
    let head = format!("\n{}{}", details(description, QUERY_DETAILS), fields(description));
    head + &plans.into_iter().flatten().collect::<String>()
        + &section("Errors", &description["queryErrors"], errors)
}

fn function(entity: &Value) -> String {
    let variation = |variation: &Value| {
        let arguments = items(&variation["arguments"]).map(|argument| {
            let repeats = if argument["isVariadic"] == true { "..." } else { "" };
            format!("{} {}{repeats}", text(&argument["name"]), text(&argument["type"]))
                .trim()
                .to_owned()
        });
        let call =
            format!("{}({})", text(&entity["name"]), arguments.collect::<Vec<_>>().join(", "));
        vec![call, text(&variation["returnType"])]
    };
    details(entity, &[("Name", "/name"), ("Type", "/type"), ("Description", "/description")])
        + &table(
            &["Signature", "Returns"],
            &items(&entity["functions"]).map(variation).collect::<Vec<_>>(),
        )
}

fn fields(description: &Value) -> String {
    let row = |field: &Value| {
        let role = match field["type"].as_str() {
            Some("KEY") if description["type"] == "TABLE" => " (primary key)",
            Some("KEY") => " (key)",
            Some("HEADER") => " (header)",
            _ => "",
        };
        vec![text(&field["name"]), type_name(&field["schema"]) + role]
    };
    table(&["Field", "Type"], &items(&description["fields"]).map(row).collect::<Vec<_>>())
}

fn section(title: &str, rows: &Value, columns: Columns) -> String {
    items(rows)
        .next()
        .map(|_| format!("\n{}{}", printable(title), list(rows, columns)))
        .unwrap_or_default()
}

fn list(rows: &Value, columns: Columns) -> String {
    let row = |item: &Value| columns.iter().map(|(_, pointer)| one_line(item, pointer)).collect();
    table(
        &columns.iter().map(|(name, _)| *name).collect::<Vec<_>>(),
        &items(rows).map(row).collect::<Vec<_>>(),
    )
}

fn details(item: &Value, columns: Columns) -> String {
    let all = columns.iter().map(|(name, pointer)| (name, one_line(item, pointer)));
    all.filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| lines(&format!("{name:<20} : {value}")))
        .collect()
}

fn one_line(item: &Value, pointer: &str) -> String {
    item.pointer(pointer)
        .map(text)
        .unwrap_or_default()
        .lines()
        .map(str::trim)
        .collect::<Vec<_>>()
        .join(" ")
}

fn lines(text: &str) -> String {
    text.lines().map(|line| printable(line) + "\n").collect()
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(all) => all.iter().map(text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_list_of_queries_ends_with_the_causes_of_their_errors() {
        let queries = json!([{"id": "A", "error": "no topic"}, {"id": "B", "error": null}]);
        let shown = render(&json!({"@type": "queries", "queries": queries}));
        assert!(shown.ends_with("-\nA: no topic\n"), "{shown}");
    }

    #[test]
    fn a_description_shows_nested_types_and_keys() {
        let money = json!({"type": "DECIMAL", "parameters": {"precision": 4, "scale": 2}});
        let fields = json!([
            {"name": "ID", "type": "KEY", "schema": {"type": "BIGINT"}},
            {"name": "P\u{1b}", "schema": {"type": "ARRAY", "memberSchema": money}},
        ]);
        let entity = json!({"@type": "sourceDescription", "sourceDescription": {"name": "T", "type": "TABLE", "fields": fields}});
        let shown = render(&entity);
        let lines: Vec<_> = shown.lines().filter(|line| line.contains('|')).collect();
        assert_eq!(
            lines,
            [
                " Field   | Type",
                " ID      | BIGINT (primary key)",
                " P\\u{1b} | ARRAY<DECIMAL(4, 2)>"
            ]
        );
    }
}
