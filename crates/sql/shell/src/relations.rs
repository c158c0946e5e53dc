//! The commands of psql that list and describe relations, such as `\dt`.

use serde_json::{Value, json};
use sql_client::items;

use crate::Error;
use crate::arguments::OutputFormat;
use crate::session::Session;
use crate::standard::Table;

/// Each command, and the statements whose rows it lists.
const LISTINGS: [(&str, &[&str]); 4] = [
    (r"\d", &["SHOW TABLES", "SHOW VIEWS"]),
    (r"\dt", &["SHOW TABLES"]),
    (r"\dv", &["SHOW VIEWS"]),
    (r"\dm", &["SHOW MATERIALIZED VIEWS"]),
];

/// Runs a line that begins with a backslash. The names are those of standard SQL in any dialect.
pub(crate) fn run(session: &mut Session, line: &str) -> Result<(), Error> {
    let (command, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let command = command.trim_end_matches('+');
    let argument = argument.trim();
    let Some((_, statements)) = LISTINGS.iter().find(|(known, _)| *known == command) else {
        return Err(Error::Usage(format!("invalid command: {command}; type help")));
    };
    if command == r"\d" && !argument.is_empty() && !argument.ends_with('*') {
        // As in psql, a hyphen needs no quotes here.
        let needs_quotes = argument.contains('-') && !argument.contains('"');
        let name = if needs_quotes { format!("\"{argument}\"") } else { argument.to_owned() };
        let entity = ask(session, &format!("DESCRIBE {name}"))?;
        return show(session, &entity);
    }
    let mut rows = Vec::new();
    for statement in *statements {
        let entity = ask(session, statement)?;
        let is_wanted = |row: &&Value| row[0].as_str().is_some_and(|it| is_match(argument, it));
        rows.extend(items(&entity["rows"]).filter(is_wanted).cloned());
    }
    show(session, &json!({"@type": "rows", "columns": ["name", "type"], "rows": rows}))
}

fn show(session: &mut Session, entity: &Value) -> Result<(), Error> {
    if session.output.format == OutputFormat::Json {
        return session.show_entity(entity);
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut table = Table::new(items(&entity["columns"]).map(|name| (text(name), false)));
    let rows: String = items(&entity["rows"]).map(|row| table.add(items(row).map(text))).collect();
    session.output.write(&(rows + &table.end()))
}

fn ask(session: &mut Session, statement: &str) -> Result<Value, Error> {
    let request = json!({
        "ksql": statement,
        "dialect": "postgres",
        "commandSequenceNumber": session.client.sequence_number,
    });
    let entities = session.env.block_on(session.client.server.call("/ksql", Some(&request)))?;
    let entity = items(&entities).find(|entity| entity["@type"] == "rows").cloned();
    entity.ok_or_else(|| Error::Usage("this server has no standard SQL; use SHOW".to_owned()))
}

/// A pattern is empty, a name, or the start of a name with `*`.
fn is_match(pattern: &str, name: &str) -> bool {
    let pattern = pattern.replace('"', "").to_lowercase();
    match pattern.strip_suffix('*') {
        Some(start) => name.to_lowercase().starts_with(start),
        None => pattern.is_empty() || name.to_lowercase() == pattern,
    }
}
