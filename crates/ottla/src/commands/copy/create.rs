//! Creates or alters a copy, and follows its snapshot until the target has it.

use std::time::Duration;

use clap::Args;
use connect_client::{CopiedState, CopiedTable, CopyChange, CopyStatus, TableStatus};
use serde_json::{Value, json};
use web::Method;

use super::{Client, CopyError, lines, path_of, printable, status};
use crate::commands::connector::table;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// For so many polls, a failure may be a rebalance, or the state from before the change.
const FAILED_POLLS_MAX: u32 = 10;

#[derive(Debug, Args)]
pub(super) struct CreateArguments {
    /// The prefix of the copy's connectors and topics.
    name: String,
    /// `postgres://USER@HOST:PORT/DATABASE`, or the same with `mysql` or `mariadb`. The password is
    /// read from OTTLA_SOURCE_PASSWORD.
    source_url: String,
    /// `iceberg`, or such a URL with `postgres` or `clickhouse`. The password is read from
    /// OTTLA_TARGET_PASSWORD. Without a target, the tables are only in topics and in SQL.
    target: Option<String>,
    /// A publication that an administrator has created, so that the user need not own the tables.
    #[arg(long, value_name = "NAME")]
    publication: Option<String>,
    /// The PostgreSQL schema or Iceberg namespace for all tables in the target.
    #[arg(long, value_name = "NAME")]
    schema: Option<String>,
    /// The decimal places of a `numeric` without a precision in ClickHouse or Iceberg, out of 38
    /// digits. The default is 20.
    #[arg(long, value_name = "DIGITS")]
    decimal_scale: Option<u8>,
    /// The format of the change events in the topics. The default is avro if the worker has a Schema
    /// Registry.
    #[arg(long, value_name = "FORMAT", value_parser = ["avro", "json"])]
    event_format: Option<String>,
    /// The service account that the connectors run as.
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    #[command(flatten)]
    rule: RuleArguments,
}

#[derive(Debug, Args)]
pub(super) struct AlterArguments {
    name: String,
    #[command(flatten)]
    rule: RuleArguments,
    /// Takes a pattern of any of these options out of the rule. Repeatable.
    #[arg(long, value_name = "PATTERN", value_delimiter = ',')]
    forget: Vec<String>,
}

#[derive(Debug, Args)]
struct RuleArguments {
    /// A table to copy: `TABLE` or `SCHEMA.TABLE`, where `*` stands for any characters. Repeatable.
    /// Without it, `create` copies all tables, also later ones.
    #[arg(long = "table", value_name = "TABLE", value_delimiter = ',')]
    tables: Vec<String>,
    /// A table to leave out, in the same form. Repeatable.
    #[arg(long = "exclude-table", value_name = "TABLE", value_delimiter = ',')]
    exclude_tables: Vec<String>,
    /// A column to copy: `TABLE.COLUMN` or `SCHEMA.TABLE.COLUMN`. Its table gets no others. Repeatable.
    #[arg(long = "column", value_name = "COLUMN", value_delimiter = ',')]
    columns: Vec<String>,
    /// A column that never reaches a topic, such as `users.password` or `*.*_token`. Repeatable.
    #[arg(long = "exclude-column", value_name = "COLUMN", value_delimiter = ',')]
    exclude_columns: Vec<String>,
    /// Deletes the topics and target tables of what leaves the rule, or no longer exists in the source.
    #[arg(long)]
    delete_data: bool,
    /// Checks both ends and shows the plan, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Returns without waiting for the snapshot.
    #[arg(long)]
    no_wait: bool,
}

pub(super) async fn run(client: &Client, arguments: &CreateArguments) -> Result<bool, CopyError> {
    let password = |name: &str| std::env::var(name).ok().filter(|it| !it.is_empty());
    let request = json!({
        "source": arguments.source_url,
        "source_password": password("OTTLA_SOURCE_PASSWORD"),
        "target": arguments.target,
        "target_password": password("OTTLA_TARGET_PASSWORD"),
        "publication": arguments.publication,
        "schema": arguments.schema,
        "decimal_scale": arguments.decimal_scale,
        "event_format": arguments.event_format,
        "owner": arguments.owner,
    });
    change(client, Method::PUT, &arguments.name, request, &arguments.rule).await
}

pub(super) async fn alter(client: &Client, arguments: &AlterArguments) -> Result<bool, CopyError> {
    let request = json!({"forget": arguments.forget});
    change(client, Method::PATCH, &arguments.name, request, &arguments.rule).await
}

async fn change(
    client: &Client,
    method: Method,
    name: &str,
    mut request: Value,
    rule: &RuleArguments,
) -> Result<bool, CopyError> {
    let path = path_of(name)?;
    request["tables"] = json!(rule.tables);
    request["exclude_tables"] = json!(rule.exclude_tables);
    request["columns"] = json!(rule.columns);
    request["exclude_columns"] = json!(rule.exclude_columns);
    request["delete_data"] = rule.delete_data.into();
    request["dry_run"] = rule.dry_run.into();
    // A worker of an earlier release rejects the fields that it does not know.
    if let Some(fields) = request.as_object_mut() {
        fields.retain(|_, it| ![Value::Null, json!(false), json!([])].contains(it));
    }
    let reply = client.ask(method, path.clone(), Some(request)).await?;
    let change: CopyChange = client.parse(&reply)?;
    client.print(&reply.body, &described(&change, rule.dry_run));
    if rule.dry_run || rule.no_wait {
        return Ok(true);
    }
    eprintln!("waiting for the snapshot; the copy continues if you interrupt this");
    wait(client, &path, &change.added).await
}

fn described(change: &CopyChange, is_dry_run: bool) -> String {
    let mut out = String::new();
    if !change.added.is_empty() {
        let rows = change.added.iter().cloned().map(|it| [it.source, it.topic, it.target]);
        out = table(["TABLE", "TOPIC", "TARGET"], rows);
    }
    out += &lines(if is_dry_run { "would delete" } else { "deleted" }, &change.deleted);
    out += &lines("warning:", &change.warnings);
    let verb = if is_dry_run { "would save connector" } else { "saved connector" };
    let saved = lines(verb, &change.connectors);
    out.push_str(if saved.is_empty() && change.deleted.is_empty() {
        "the copy is unchanged\n"
    } else {
        &saved
    });
    out
}

async fn wait(client: &Client, path: &str, added: &[CopiedTable]) -> Result<bool, CopyError> {
    let (mut ends, mut shown, mut failures) = (None, String::new(), 0);
    let mut failed_before = 0;
    loop {
        let reply = client.ask(Method::GET, path.to_owned(), None).await;
        let copy = reply.and_then(|it| client.parse::<CopyStatus>(&it));
        let is_alive = copy.as_ref().is_ok_and(|it| !it.is_halted());
        let is_stuck = copy.as_ref().is_ok_and(|it| waits_only_for_failed(it, ends.as_deref()));
        failures = if is_alive && !is_stuck { 0 } else { failures + 1 };
        if failures >= FAILED_POLLS_MAX {
            eprint!("{}", printable(&status::details(&copy?)));
            return Ok(false);
        }
        if let Ok(copy) = copy {
            let line = progress(&copy);
            if line != shown {
                eprint!("{}", printable(&line));
                shown = line;
            }
            ends = ends.or_else(|| snapshot_ends(&copy, added));
            // A table that has come back has a later end.
            let failed = copy.count_tables(CopiedState::Failed);
            if failed < std::mem::replace(&mut failed_before, failed) {
                ends = None;
            }
            let is_whole = is_alive && copy.count_tables(CopiedState::Failed) == 0;
            if is_whole && ends.as_deref().is_some_and(|ends| has_reached(&copy, ends)) {
                eprintln!("the target has the snapshot, and changes follow");
                return Ok(true);
            }
        }
        client.env.sleep(POLL_INTERVAL).await;
    }
}

fn progress(copy: &CopyStatus) -> String {
    let read: i64 = copy.tables.iter().filter_map(|it| it.records).sum();
    let done: i64 = copy.tables.iter().filter_map(TableStatus::written).sum();
    let problems = lines("problem:", &copy.problems);
    format!("{}: {read} records read, {done} written\n{problems}", status::state(copy))
}

/// The ends of the topics once they have the snapshot. A busy copy never has a lag of zero.
fn snapshot_ends(copy: &CopyStatus, added: &[CopiedTable]) -> Option<Vec<i64>> {
    let is_read = |new: &CopiedTable| {
        copy.tables.iter().any(|it| it.names.source == new.source && it.is_captured)
    };
    let is_loading = copy.snapshot.is_some() || copy.count_tables(CopiedState::Loading) > 0;
    if is_loading || !added.iter().all(is_read) {
        return None;
    }
    copy.tables.iter().map(|it| it.records).collect()
}

fn has_reached(copy: &CopyStatus, ends: &[i64]) -> bool {
    let mut tables = copy.tables.iter().zip(ends);
    tables.all(|(table, end)| table.state == CopiedState::Failed || table.written() >= Some(*end))
}

/// A failed table does not end the wait for the others.
fn waits_only_for_failed(copy: &CopyStatus, ends: Option<&[i64]>) -> bool {
    copy.count_tables(CopiedState::Failed) > 0 && ends.is_some_and(|it| has_reached(copy, it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_with_the_snapshot_although_changes_go_on() {
        let added = [CopiedTable { source: "t".to_owned(), ..CopiedTable::default() }];
        let copy = |is_captured: bool, records: i64, lag: Option<i64>| {
            let names = added[0].clone();
            let table = TableStatus {
                names,
                is_captured,
                records: Some(records),
                lag,
                ..TableStatus::default()
            };
            CopyStatus { tables: vec![table], ..CopyStatus::default() }
        };
        assert_eq!(snapshot_ends(&copy(false, 0, Some(0)), &added), None);
        assert_eq!(snapshot_ends(&copy(true, 9, Some(9)), &added), Some(vec![9]));
        let reached = [None, Some(12), Some(11)].map(|it| has_reached(&copy(true, 20, it), &[9]));
        assert_eq!(reached, [false, false, true]);
    }
}
