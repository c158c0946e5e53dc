//! `ottla history` and `ottla undo`.

use std::time::Duration;

use clap::Args;
use client_core::{Admin, BoxFuture};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use serde_json::json;
use undo::{Options, Plan, Services, ShownEntry};
use web::client::{ClientRequest, ClientResponse};

use crate::backup::warn;
use crate::discovery::Service;
use crate::show::{Cell, age, duration, printable, table};
use crate::{Context, Format};

/// Kafka Connect validates a config against its database.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Debug, Args)]
pub struct HistoryArguments {
    /// Part of the name of a resource or user; or the ID of a change, to show all of its values.
    search: Option<String>,
    /// Also lists what programs have changed in their normal operation.
    #[arg(long)]
    all: bool,
    /// The most changes to list.
    #[arg(long, default_value_t = 50, value_name = "COUNT")]
    limit: usize,
}

#[derive(Debug, Args)]
pub struct UndoArguments {
    /// The ID from `ottla history`. The default is your last change.
    id: Option<String>,
    /// Executes the plan.
    #[arg(long)]
    execute: bool,
    /// Overwrites later changes, and skips what cannot be undone.
    #[arg(long)]
    force: bool,
    /// Restores a deleted topic under another name.
    #[arg(long = "as", value_name = "NAME", conflicts_with = "append")]
    new_name: Option<String>,
    /// If a deleted topic's name is in use, appends the new topic's records to the old ones.
    #[arg(long)]
    append: bool,
}

fn failed(error: undo::Error) -> Error {
    match error {
        undo::Error::Client(error) => error.into(),
        error => Error::Refused(error.to_string()),
    }
}

pub(super) async fn list(
    arguments: HistoryArguments,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let listing = undo::list(&context.admin).await.map_err(failed)?;
    for warning in &listing.warnings {
        warn(context, warning);
    }
    let unrestorable = undo::Unrestorable::read(&context.admin, &listing.entries).await;
    let search = arguments.search.unwrap_or_default();
    let entries = listing.entries.iter().rev();
    let entries = entries.filter(|it| arguments.all || !it.is_automatic || it.id == search);
    let entries: Vec<_> = entries
        .map(|it| unrestorable.show(it))
        .filter(|it| it.mentions(&search))
        .take(arguments.limit)
        .collect();
    if context.format == Format::Json {
        return Ok(context.terminal.print(format!("{:#}", json!(entries)))?);
    }
    if let Some(entry) = entries.iter().find(|it| it.id == search) {
        print_heading(entry, context)?;
        let cell = |value: Option<&str>| value.map_or(Cell::Unknown, Cell::from);
        let rows = entry.changes.iter().map(|it| {
            vec![
                Cell::from(&*it.what),
                cell(it.old.as_deref()),
                cell(it.new.as_deref().or(it.unrestorable)),
            ]
        });
        return table(context, &["what", "old", "new"], rows.collect());
    }
    let now_ms = context.env.clock().wall_ms();
    let rows = entries.iter().map(|it| {
        let since = age(Some((now_ms - it.time_ms).max(0)));
        vec![Cell::from(&*it.id), since, Cell::from(&*it.user), Cell::from(&*it.summary)]
    });
    table(context, &["id", "age", "user", "change"], rows.collect())
}

fn print_heading(entry: &ShownEntry, context: &mut Context<'_>) -> Result<(), Error> {
    let ShownEntry { id, user, host, summary, .. } = entry;
    let ago = duration((context.env.clock().wall_ms() - entry.time_ms).max(0));
    let from = if host.is_empty() { String::new() } else { format!(" at {host}") };
    Ok(context
        .terminal
        .print(printable(&format!("Change {id}, {ago} ago: {user}{from} {summary}")))?)
}

pub(super) async fn undo(arguments: UndoArguments, context: &mut Context<'_>) -> Result<(), Error> {
    let UndoArguments { id, execute, force, new_name, append } = arguments;
    let options = Options { id, new_name, append, force };
    let plan = undo::plan(&context.admin, &options).await.map_err(failed)?;
    if context.format == Format::Json {
        context.terminal.print(format!("{:#}", json!(plan)))?;
    } else {
        print_plan(&plan, execute, force, context)?;
    }
    if execute {
        context.terminal.flush()?;
        let services = Discovered { admin: &context.admin, properties: &context.properties };
        plan.execute(&context.admin, &services).await.map_err(failed)?;
        if context.format == Format::Table && !plan.steps.is_empty() {
            context.terminal.print("The change is undone.")?;
        }
    }
    Ok(())
}

fn print_plan(
    plan: &Plan,
    execute: bool,
    force: bool,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    print_heading(&plan.change, context)?;
    for (label, lines) in
        [("plan", &plan.steps), ("note", &plan.notes), ("conflict", &plan.conflicts)]
    {
        for line in lines {
            context.terminal.print(printable(&format!("  {label}: {line}")))?;
        }
    }
    let advice = match (plan.steps.is_empty(), plan.conflicts.is_empty()) {
        _ if plan.is_name_in_use => {
            "Choose another name with --as NAME, or add the new records to the old with --append."
        }
        (true, true) => "There is nothing to undo.",
        (true, false) => "The change cannot be undone.",
        (false, false) if !force => "To go on despite the conflicts, add --force --execute.",
        _ if !execute => "Nothing was changed. To undo it, add --execute.",
        _ => return Ok(()),
    };
    Ok(context.terminal.print(advice)?)
}

/// The services that the brokers' settings name.
struct Discovered<'a> {
    admin: &'a Admin,
    properties: &'a Properties,
}

impl Services for Discovered<'_> {
    fn send(
        &self,
        to: undo::Service,
        request: ClientRequest,
    ) -> BoxFuture<'_, Result<ClientResponse, undo::Error>> {
        Box::pin(async move {
            let declaration = match to {
                undo::Service::Registry => system_topics::REGISTRY,
                undo::Service::Connect => system_topics::CONNECT,
                undo::Service::Sql => system_topics::SQL,
            };
            let failed = |reason: &str| {
                let name = declaration.name;
                undo::Error::Rejected(format!(
                    "cannot reach the service {name}: {reason}; try the console's History page"
                ))
            };
            let service = Service::find(self.admin, self.properties, &declaration, None).await;
            let service = service.map_err(|it| failed(&it.to_string()))?;
            let service = service.ok_or_else(|| failed("no broker shows you its listener"))?;
            let sent = service.send(self.admin.cluster().env(), request, SERVICE_TIMEOUT).await;
            sent.map_err(|it| failed(&it.to_string()))
        })
    }
}
