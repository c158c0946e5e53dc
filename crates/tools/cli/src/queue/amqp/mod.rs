//! `ottla queue amqp`: the commands that use the AMQP server's management API.

mod api;
mod change;
mod list;

use clap::{Args, Subcommand, ValueEnum};
use kafka_tools::error::Error;
use serde_json::Value;
use web::Method;

use crate::Context;
use crate::backup::{note, warn};
use api::Api;

#[derive(Debug, Args)]
pub struct Amqp {
    #[command(subcommand)]
    command: Command,
    /// The management API. The default is port 15672 of the bootstrap server, or 15671 with TLS.
    #[arg(long, global = true)]
    url: Option<String>,
    /// The virtual host. The default is `/`, or all for list, export and import.
    #[arg(long, global = true)]
    vhost: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Lists objects of the whole cluster.
    List {
        /// What to list.
        what: list::Listed,
    },
    /// Declares a durable queue or exchange, or a virtual host.
    Declare(Declaration),
    /// Binds a queue or an exchange to an exchange.
    Bind(Binding),
    /// Removes a binding.
    Unbind(Binding),
    /// Creates or replaces a policy, which changes the existing queues too.
    SetPolicy(Policy),
    /// Deletes an object, or closes a connection.
    ///
    /// Without `--execute` it only shows the plan.
    Delete {
        /// What to delete.
        #[arg(value_parser = ["queue", "exchange", "policy", "vhost", "connection"])]
        what: String,
        /// Its name.
        name: String,
        /// Applies the plan.
        #[arg(long)]
        execute: bool,
    },
    /// Prints the definitions in RabbitMQ's format.
    Export,
    /// Declares what a definitions file lists.
    Import {
        /// The file, as RabbitMQ or `export` writes it.
        file: String,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Declared {
    Queue,
    Exchange,
    Vhost,
}

#[derive(Debug, Args)]
struct Declaration {
    /// What to declare.
    what: Declared,
    /// Its name.
    name: String,
    /// The type of an exchange (by default direct) or a queue, or a vhost's default queue type.
    #[arg(long = "type", value_name = "TYPE")]
    kind: Option<String>,
    /// Arguments, such as x-message-ttl=60000. A value is JSON or plain text.
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    arguments: Vec<(String, Value)>,
}

#[derive(Debug, Args)]
struct Binding {
    /// The exchange that routes.
    source: String,
    /// The queue that gets the messages.
    destination: String,
    /// The destination is an exchange.
    #[arg(long)]
    to_exchange: bool,
    /// The binding's key or pattern.
    #[arg(long, value_name = "KEY")]
    routing_key: Option<String>,
    /// The arguments for a headers exchange.
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    arguments: Vec<(String, Value)>,
}

#[derive(Debug, Args)]
struct Policy {
    /// The policy.
    name: String,
    /// A regular expression for the names that it applies to.
    pattern: String,
    /// Its keys, such as message-ttl=60000.
    #[arg(value_name = "KEY=VALUE", value_parser = pair, required = true)]
    definition: Vec<(String, Value)>,
    /// One of queues, classic_queues, quorum_queues, exchanges and all.
    #[arg(long, value_name = "KIND", default_value = "all")]
    apply_to: String,
    /// Of the policies that match, the one with the highest priority applies.
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    priority: i64,
}

fn pair(text: &str) -> Result<(String, Value), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), serde_json::from_str(value).unwrap_or_else(|_| value.into())))
}

pub(super) async fn run(amqp: Amqp, context: &mut Context<'_>) -> Result<(), Error> {
    let (api, chosen) = (Api::open(context, amqp.url.as_deref()).await?, amqp.vhost.as_deref());
    let vhost = chosen.unwrap_or("/");
    let definitions = Vec::from_iter(["definitions"].into_iter().chain(chosen));
    let done = match amqp.command {
        Command::List { what } => return list::run(context, &api, what, chosen).await,
        Command::Declare(declaration) => change::declare(&api, vhost, declaration).await?,
        Command::Bind(binding) => change::bind(&api, vhost, &binding).await?,
        Command::Unbind(binding) => change::unbind(&api, vhost, &binding).await?,
        Command::SetPolicy(policy) => change::set_policy(&api, vhost, policy).await?,
        Command::Delete { what, name, execute } => {
            return change::delete(context, &api, [&what, vhost, &name], execute).await;
        }
        Command::Export => {
            let all = api.get(&definitions).await?;
            return Ok(context.terminal.print(format!("{all:#}"))?);
        }
        Command::Import { file } => {
            let bytes = context.env.files().read(&file);
            let bytes =
                bytes.map_err(|error| Error::Refused(format!("cannot read {file}: {error}")))?;
            let result = api.call(Method::POST, &definitions, bytes).await?;
            let skipped = result["skipped"].as_array().into_iter().flatten();
            skipped.filter_map(Value::as_str).for_each(|text| warn(context, text));
            format!("imported {file}")
        }
    };
    note(context, &done)
}
