//! The tables of `ottla queue amqp list`.

use clap::ValueEnum;
use kafka_tools::error::Error;
use serde_json::Value;

use super::api::Api;
use crate::backup::warn;
use crate::show::{Cell, table};
use crate::{Context, Format};

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Listed {
    Vhosts,
    Queues,
    Exchanges,
    Bindings,
    Policies,
    Connections,
    Channels,
    Consumers,
}

impl Listed {
    /// The section of the API, and the columns as `FIELD` or `TITLE=PATH`.
    fn layout(self) -> (&'static str, &'static str) {
        match self {
            Self::Vhosts => ("vhosts", "name default_queue_type messages description"),
            Self::Queues => (
                "queues",
                "vhost name type ready=messages_ready unacked=messages_unacknowledged \
                 delayed=messages_delayed dead_letters=messages_dlx consumers policy",
            ),
            Self::Exchanges => {
                ("exchanges", "vhost name type delayed=messages_delayed policy arguments")
            }
            Self::Bindings => {
                ("bindings", "vhost source destination type=destination_type routing_key arguments")
            }
            Self::Policies => ("policies", "vhost name pattern apply-to priority definition"),
            Self::Connections => {
                ("connections", "vhost name user channels client=client_properties.product")
            }
            Self::Channels => (
                "channels",
                "vhost name user consumers=consumer_count unacked=messages_unacknowledged",
            ),
            Self::Consumers => (
                "consumers",
                "vhost=queue.vhost queue=queue.name tag=consumer_tag channel=channel_details.name \
                 prefetch=prefetch_count active",
            ),
        }
    }
}

fn cell(row: &Value, path: &str) -> Cell {
    match path.split('.').fold(row, |json, name| &json[name]) {
        Value::Null => Cell::Unknown,
        Value::String(text) => Cell::from(&**text),
        other => other.as_i64().map_or_else(|| Cell::Text(other.to_string()), Cell::Number),
    }
}

pub(super) async fn run(
    context: &mut Context<'_>,
    api: &Api,
    what: Listed,
    vhost: Option<&str>,
) -> Result<(), Error> {
    let (section, columns) = what.layout();
    let path = match (what, vhost) {
        (Listed::Vhosts, _) | (_, None) => vec![section],
        (Listed::Connections | Listed::Channels, Some(vhost)) => vec!["vhosts", vhost, section],
        (_, Some(vhost)) => vec![section, vhost],
    };
    let found = api.get(&path).await?;
    if context.format == Format::Json {
        return Ok(context.terminal.print(format!("{found:#}"))?);
    }
    let columns = columns.split(' ').map(|it| it.split_once('=').unwrap_or((it, it)));
    let titles: Vec<String> = columns.clone().map(|it| it.0.replace(['_', '-'], " ")).collect();
    let rows = found.as_array().into_iter().flatten();
    let cells = rows.clone().map(|row| columns.clone().map(|it| cell(row, it.1)).collect());
    table(context, &Vec::from_iter(titles.iter().map(String::as_str)), cells.collect())?;
    for row in rows {
        if let Some(error) = row["kafka_error"].as_str() {
            warn(context, &format!("exchange {}: {error}", row["name"]));
        }
    }
    Ok(())
}
