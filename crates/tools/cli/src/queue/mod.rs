//! `ottla queue`: its commands, and those that define a queue.

mod amqp;
mod change;
mod offline;
mod options;
mod push;
mod status;

use std::time::Duration;

use clap::{Args, Subcommand};
use client_core::{Admin, ClientConfig, Cluster};
use kafka_tools::error::Error;
use queue_admin::{NewQueue, Queue, Source};

use super::Context;
use super::backup::{note, warn};
use options::Options;

/// Enough for the first use of share groups, which creates their internal topics.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A broker learns of a change shortly after the response to it.
const PROPAGATION: Duration = Duration::from_millis(100);

/// The commands for queues.
#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// Lists the queues with their depth, oldest age and dead letters. This is the default command.
    List,
    /// Shows a queue's depth by partition, its settings and its push subscription.
    #[command(visible_alias = "describe")]
    Show {
        /// The queue.
        name: String,
    },
    /// Creates a queue: a topic and a share group with this name, and the dead letter topic dlq.NAME.
    Create(Box<Create>),
    /// Changes the settings of a queue. What is not given stays.
    Update {
        /// The queue.
        name: String,
        #[command(flatten)]
        options: Box<Options>,
    },
    /// Shows the oldest unfinished records without acquiring them.
    Peek {
        /// The queue.
        name: String,
        /// Shows its dead letters instead.
        #[arg(long)]
        dead_letters: bool,
        /// The maximum number of records.
        #[arg(long, value_name = "COUNT", default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
        max: u16,
        #[command(flatten)]
        registry: crate::record::schemas::RegistryOption,
    },
    /// Moves dead letters back into the queue, where their attempts start again.
    ///
    /// Without `--execute` it only shows the plan.
    Redrive {
        /// The queue.
        name: String,
        /// Moves at most this many, the oldest first.
        #[arg(long, value_name = "COUNT")]
        max: Option<u32>,
        /// Moves only this dead letter, as `peek --dead-letters` lists it. Can be repeated.
        #[arg(long, value_name = "PARTITION:OFFSET", conflicts_with = "max", value_parser = change::parse_position)]
        only: Vec<(i32, i64)>,
        /// Applies the plan.
        #[arg(long)]
        execute: bool,
    },
    /// Discards all unfinished records.
    ///
    /// Without `--execute` it only shows the plan.
    Purge {
        /// The queue.
        name: String,
        /// Deletes its dead letters instead.
        #[arg(long)]
        dead_letters: bool,
        /// Bypasses the trash. This cannot be undone.
        #[arg(long)]
        erase: bool,
        /// Applies the plan.
        #[arg(long)]
        execute: bool,
    },
    /// Deletes a queue, and the topics that only it uses.
    ///
    /// Without `--execute` it only shows the plan.
    Delete {
        /// The queue.
        name: String,
        /// Bypasses the trash. This cannot be undone.
        #[arg(long)]
        erase: bool,
        /// Applies the plan.
        #[arg(long)]
        execute: bool,
    },
    /// Has the brokers POST a queue's records to a URL.
    #[command(subcommand)]
    Push(push::PushCommand),
    /// Manages the AMQP server: queues, exchanges, bindings, policies, virtual hosts and connections.
    Amqp(Box<amqp::Amqp>),
}

#[derive(Debug, Args)]
pub struct Create {
    /// The name of the queue, which consumers use as their group.id.
    name: String,
    /// The number of partitions. The default is `num.partitions` of the broker.
    #[arg(long, value_name = "COUNT")]
    partitions: Option<i32>,
    /// The replication factor. By default, one replica per broker, up to three.
    #[arg(long, value_name = "COUNT")]
    replicas: Option<i16>,
    /// Keeps records this long, finished or not, so that others can read or replay them. By default
    /// a record is kept until the queue has finished it.
    #[arg(long, value_name = "DURATION", value_parser = crate::units::duration)]
    retention: Option<i64>,
    /// Reads this existing topic, from its current end. Each queue on a topic gets all its records.
    #[arg(long, conflicts_with_all = ["partitions", "retention"])]
    topic: Option<String>,
    /// Also delivers the records that this topic already has.
    #[arg(long, requires = "topic")]
    from_beginning: bool,
    /// Drops the records that fail or expire, instead of keeping them as dead letters.
    #[arg(long)]
    no_dead_letters: bool,
    #[command(flatten)]
    options: Options,
    /// POSTs the records to this URL, and prints the secret that signs the requests.
    #[arg(long = "push", value_name = "URL", id = "url")]
    push: Option<String>,
    #[command(flatten)]
    push_options: push::Options,
}

pub(super) async fn run(command: QueueCommand, context: &mut Context<'_>) -> Result<(), Error> {
    let config = ClientConfig { api_timeout: TIMEOUT, ..context.admin.cluster().config().clone() };
    if !matches!(command, QueueCommand::List | QueueCommand::Show { .. }) {
        context.admin = Admin::new(&Cluster::new(&context.env, config));
    }
    match command {
        QueueCommand::List => status::list(context).await,
        QueueCommand::Show { name } => status::show(context, &name).await,
        QueueCommand::Create(new) => create(context, *new).await,
        QueueCommand::Update { name, options } => {
            let (queue, changes) = (describe(context, &name).await?, options.changes()?);
            if changes.is_empty() {
                return Err(Error::Refused(
                    "nothing to change; see ottla queue update --help".into(),
                ));
            }
            queue_admin::update(&context.admin, &queue, changes).await.map_err(failed)?;
            note(context, &format!("updated queue {name}"))?;
            if queue.is_amqp {
                warn(
                    context,
                    "the AMQP server reverts this at its next start; use `ottla queue amqp set-policy`",
                );
            }
            warn_of(context, &name).await;
            Ok(())
        }
        QueueCommand::Peek { name, dead_letters, max, registry } => {
            Box::pin(status::peek(context, &name, dead_letters, max.into(), &registry)).await
        }
        QueueCommand::Redrive { name, max, only, execute } => {
            change::redrive(context, &name, max, &only, execute).await
        }
        QueueCommand::Purge { name, dead_letters, erase, execute } => {
            change::purge(context, &name, dead_letters, erase, execute).await
        }
        QueueCommand::Delete { name, erase, execute } => {
            change::delete(context, &name, erase, execute).await
        }
        QueueCommand::Amqp(command) => Box::pin(amqp::run(*command, context)).await,
        QueueCommand::Push(command) => push::run(command, context).await,
    }
}

async fn create(context: &mut Context<'_>, create: Create) -> Result<(), Error> {
    let Create { name, partitions, retention, from_beginning, .. } = create;
    let (mut settings, mut secret) = (create.options.changes()?, None);
    if let Some(url) = &create.push {
        secret = create.push_options.add_to(context, &mut settings, url, false)?;
    }
    let new = NewQueue {
        name,
        source: match create.topic {
            Some(topic) => Source::Existing { topic, from_beginning },
            None => Source::NewTopic { partitions, retention_ms: retention },
        },
        replication_factor: create.replicas,
        has_dead_letters: !create.no_dead_letters,
        settings,
    };
    queue_admin::create(&context.admin, &new).await.map_err(failed)?;
    note(context, &format!("created queue {}", new.name))?;
    push::print_secret(context, secret)?;
    warn_of(context, &new.name).await;
    Ok(())
}

/// Warns of a queue that has just been changed. That has succeeded, whatever happens here.
async fn warn_of(context: &mut Context<'_>, name: &str) {
    context.env.sleep(PROPAGATION).await;
    let warnings = describe(context, name).await.map(|queue| queue.warnings);
    warnings.iter().flatten().for_each(|warning| warn(context, warning));
}

async fn describe(context: &mut Context<'_>, name: &str) -> Result<Queue, Error> {
    let mut queue = queue_admin::describe(&context.admin, name).await.map_err(failed)?;
    queue_admin::count_amqp_consumers(&context.admin, std::slice::from_mut(&mut queue)).await;
    Ok(queue)
}

fn failed(error: queue_admin::Error) -> Error {
    match error {
        queue_admin::Error::NotFound(_) => {
            Error::Refused(format!("{error}; list the queues with `ottla queue`"))
        }
        // It names the setting or the permission, which the general advice would replace.
        queue_admin::Error::Cluster(client_core::Error::Refused { message, code })
            if !message.is_empty() && message != code.text() =>
        {
            Error::Refused(message)
        }
        queue_admin::Error::Cluster(error) => Error::Client(error),
        queue_admin::Error::Rejected(text) => Error::Refused(text),
    }
}
