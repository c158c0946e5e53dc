//! `kafka-reassign-partitions`: moves replicas between brokers and between log directories.

mod cancel;
mod execute;
mod generate;
mod moves;
mod options;
mod plan;
mod throttle;
mod verify;

use std::collections::BTreeMap;

use client_core::{Admin, Error as ClientError, Partitions};
use env::Env;
use wire::{ErrorCode, Str};

use crate::connect::admin_with;
use crate::error::Error;
use crate::json::read_text;
use crate::options::Given;
use crate::properties::Properties;
use crate::terminal::Terminal;

pub(crate) use options::OPTIONS;

/// The data that all actions need.
struct Context<'a> {
    env: &'a Env,
    admin: Admin,
    given: &'a Given,
    terminal: &'a mut Terminal,
}

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = options::check(given)?;
    let mut properties = Properties::of(env.files(), given.one("command-config")?, &[])?;
    properties.set_default("client.id", "reassign-partitions-tool");
    let admin = admin_with(env, given, terminal, &properties).await?;
    let mut context = Context { env, admin, given, terminal };
    let result = match action {
        "verify" => Box::pin(verify::run(&mut context)).await,
        "generate" => generate::run(&mut context).await,
        "execute" => Box::pin(execute::run(&mut context)).await,
        "cancel" => Box::pin(cancel::run(&mut context)).await,
        _ => list(&mut context).await,
    };
    match result {
        Err(error @ (Error::Refused(_) | Error::Client(_) | Error::Usage(_))) => {
            terminal.print(format!("Error: {error}"))?;
            Err(Error::AlreadyReported)
        }
        other => other,
    }
}

impl Context<'_> {
    /// Reads the file in an option.
    fn file(&self, option: &str) -> Result<String, Error> {
        let path = self.given.one(option)?.unwrap_or_default();
        read_text(self.env.files(), path)
    }

    /// Prints why the tool ends. This is not an error.
    fn end(&mut self, text: impl AsRef<str>) -> Result<(), Error> {
        self.terminal.print(text)?;
        Err(Error::AlreadyReported)
    }

    /// Returns the replicas of all partitions of these topics.
    async fn assignment(&self, topics: &[Str]) -> Result<Partitions<Vec<i32>>, Error> {
        let mut found = Partitions::new();
        if topics.is_empty() {
            return Ok(found);
        }
        for topic in self.admin.cluster().metadata(Some(topics)).await?.topics {
            let name = topic.name.unwrap_or_default();
            let code = ErrorCode::from_code(topic.error_code);
            if code == Some(ErrorCode::UnknownTopicOrPartition) {
                let problem = format!("Topic {name} not found.");
                return Err(ClientError::refused(topic.error_code, Some(&problem)).into());
            }
            client_core::check(topic.error_code, None)?;
            for partition in topic.partitions {
                found.insert((name.clone(), partition.partition_index), partition.replica_nodes);
            }
        }
        Ok(found)
    }

    /// Formats an assignment as JSON, with the log directories of its replicas.
    async fn shown(&self, assignment: &Partitions<Vec<i32>>) -> String {
        let replicas: Vec<Replica> = assignment
            .iter()
            .flat_map(|((topic, partition), replicas)| {
                replicas.iter().map(|broker| (topic.clone(), *partition, *broker))
            })
            .collect();
        // If a broker does not answer, the log directories of its replicas are unknown.
        let places = self.log_dirs(replicas.iter()).await.unwrap_or_default();
        plan::shown(assignment, &places)
    }

    /// Returns the log directories of replicas, and those that they are moving to.
    async fn log_dirs(
        &self,
        replicas: impl Iterator<Item = &Replica>,
    ) -> Result<BTreeMap<Replica, Place>, Error> {
        let mut asked: BTreeMap<i32, Vec<(Str, i32)>> = BTreeMap::new();
        for (topic, partition, broker) in replicas {
            asked.entry(*broker).or_default().push((topic.clone(), *partition));
        }
        let mut places: BTreeMap<Replica, Place> = BTreeMap::new();
        for (broker, partitions) in asked {
            for dir in self.admin.describe_log_dirs(broker, Some(partitions)).await? {
                for topic in dir.topics {
                    for at in topic.partitions {
                        let key = (topic.name.clone(), at.partition_index, broker);
                        let place = places.entry(key).or_default();
                        let side =
                            if at.is_future_key { &mut place.future } else { &mut place.current };
                        *side = Some(dir.log_dir.clone());
                    }
                }
            }
        }
        Ok(places)
    }
}

/// Topic, partition and broker.
type Replica = (Str, i32, i32);

/// The log directories of a replica.
#[derive(Debug, Clone, Default)]
struct Place {
    current: Option<Str>,
    future: Option<Str>,
}

fn joined(ids: &[i32]) -> String {
    ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",")
}

fn names<'a>(partitions: impl Iterator<Item = &'a (Str, i32)>) -> String {
    partitions.map(|(topic, at)| format!("{topic}-{at}")).collect::<Vec<_>>().join(",")
}

fn plural(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Shows the running reassignments.
async fn list(context: &mut Context<'_>) -> Result<(), Error> {
    let moves = context.admin.list_reassignments().await?;
    if moves.is_empty() {
        context.terminal.print("No partition reassignments found.")?;
        return Ok(());
    }
    context.terminal.print("Current partition reassignments:")?;
    for ((topic, partition), moved) in &moves {
        let mut line = format!("{topic}-{partition}: replicas: {}.", joined(&moved.replicas));
        if !moved.adding_replicas.is_empty() {
            line += &format!(" adding: {}.", joined(&moved.adding_replicas));
        }
        if !moved.removing_replicas.is_empty() {
            line += &format!(" removing: {}.", joined(&moved.removing_replicas));
        }
        context.terminal.print(line)?;
    }
    Ok(())
}
