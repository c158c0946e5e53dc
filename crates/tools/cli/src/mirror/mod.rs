//! `ottla mirror`: its commands, and those that define a link.

mod replay;
mod replayed;
mod reverse;
mod saved;
mod saved_lines;
mod status;
mod switch;
mod verify;

use std::time::Duration;

use clap::{Args, Subcommand};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use mirror::{Command, Filter, LinkOptions, Links, Phase, Source};
use sorting::CollectMap as _;

use self::saved::Saved;
pub(crate) use self::switch::{Prepared, Saving};
use super::Context;
use super::backup::{note, patient};
use super::units::size;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long `create` waits for the brokers' first report.
const FIRST_REPORT_MAX: Duration = Duration::from_secs(30);

/// The commands for mirror links.
#[derive(Debug, Subcommand)]
pub enum MirrorCommand {
    /// Lists the links with their lag.
    List,
    /// Starts to mirror a cluster: records with their offsets, settings, group offsets, ACLs, quotas
    /// and schemas; from Ottla also users, tenants, queues, connectors and SQL.
    ///
    /// The mirror topics are read-only until the link is promoted or failed over.
    Create {
        /// A name for the link.
        name: String,
        #[command(flatten)]
        from: From,
        #[command(flatten)]
        options: Options,
    },
    /// Changes a link's address, credentials, filters or throttle. What is not given stays.
    Update {
        /// The link.
        name: String,
        #[command(flatten)]
        from: From,
        #[command(flatten)]
        options: Options,
    },
    /// Shows a link's lag in records and seconds, its problems, and what it does not copy.
    Status {
        /// The link; without it, all are listed.
        name: Option<String>,
    },
    /// Stops copying. The topics stay read-only.
    Pause {
        /// The link.
        name: String,
    },
    /// Continues after a pause, or cancels a promotion that is still waiting.
    Resume {
        /// The link.
        name: String,
    },
    /// Compares the records of both clusters. The exit code is 1 if they differ.
    Verify {
        /// The link.
        name: String,
        /// Verifies only this topic. Can be repeated.
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        #[command(flatten)]
        from: From,
    },
    /// Switches over without loss: waits until the source is idle and all is copied, then opens the
    /// topics to producers.
    ///
    /// Without `--execute` it only shows the plan. The brokers go on if this command is interrupted.
    /// Beside a source that runs, it needs `--fence` or `--no-fence`.
    Promote(switch::Switch),
    /// Opens the topics to producers at once, without the source, and reports what may be missing.
    ///
    /// SQL queries and transactions go back to the last exact cut. Without `--execute` it only shows the
    /// plan. Beside a source that runs, it needs `--fence` or `--no-fence`.
    Failover(switch::Failover),
    /// After a promotion or failover, makes the old source a mirror of this cluster. It must be Ottla.
    ///
    /// Without `--execute` it only shows the plan.
    Reverse(reverse::Reverse),
    /// Writes the committed records that `reverse` or `failover` has saved to their topics.
    ///
    /// Without `--execute` it only shows the plan. Another run writes only the rest, since the topic or
    /// FILE.replayed notes what is written.
    Replay(replay::Replay),
    /// Deletes a link that is paused or has ended. No topic is deleted.
    Delete {
        /// The link.
        name: String,
    },
}

/// How to reach the source.
#[derive(Debug, Args)]
pub struct From {
    /// The source's bootstrap servers. The default is those in `--from-config`.
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<String>,
    /// A client properties file for the source. Keystores that it names must be on every broker too.
    #[arg(long, value_name = "FILE")]
    from_config: Option<String>,
}

#[derive(Debug, Args)]
pub struct Options {
    /// Mirrors only topics that match this regular expression. Can be repeated.
    #[arg(long, visible_alias = "topic", value_name = "REGEX")]
    topics: Vec<String>,
    /// Leaves out the topics that match. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    exclude_topics: Vec<String>,
    /// Copies only the offsets of groups that match. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    groups: Vec<String>,
    /// Leaves out the groups that match. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    exclude_groups: Vec<String>,
    /// Limits the bytes per second, such as 50MB; `off` removes the limit.
    #[arg(long, value_name = "RATE", value_parser = throttle)]
    throttle: Option<Throttle>,
    /// The replication factor of new mirror topics. The default is that of each source topic, at
    /// most the number of brokers.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Whether to copy ACLs. The default is true.
    #[arg(long, value_name = "BOOLEAN")]
    acls: Option<bool>,
    /// Whether to copy quotas. The default is true.
    #[arg(long, value_name = "BOOLEAN")]
    quotas: Option<bool>,
    /// Whether to copy the schemas in the source's `_schemas` topic. The default is true.
    #[arg(long, value_name = "BOOLEAN")]
    schemas: Option<bool>,
    /// Whether to copy the users and tenants of an Ottla source. The default is true.
    #[arg(long, value_name = "BOOLEAN")]
    users: Option<bool>,
    /// Whether to copy the queues, push subscriptions, connectors, SQL and AMQP definitions of an Ottla
    /// source. They stay inactive until the promotion. The default is true.
    #[arg(long, value_name = "BOOLEAN")]
    services: Option<bool>,
    /// Whether a topic that is deleted in the source goes to the trash here. The default is false, which
    /// follows only what copied SQL statements drop.
    #[arg(long, value_name = "BOOLEAN")]
    deletions: Option<bool>,
    /// Copies all ACLs of the principals that match, such as `User:shop-.*`, in place of the ACLs of the
    /// selected topics. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    acl_principals: Vec<String>,
    /// Leaves out the users and ALLOW ACLs of the principals that match. Can be repeated.
    #[arg(long, value_name = "REGEX")]
    exclude_acl_principals: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
struct Throttle(Option<u64>);

fn throttle(text: &str) -> Result<Throttle, String> {
    Ok(Throttle(if text == "off" { None } else { Some(size(text)?) }))
}

impl Options {
    fn apply(self, before: LinkOptions) -> LinkOptions {
        let or = |given: Vec<String>, before| if given.is_empty() { before } else { given };
        let filter = |include, exclude, before: Filter| Filter {
            include: or(include, before.include),
            exclude: or(exclude, before.exclude),
        };
        LinkOptions {
            topics: filter(self.topics, self.exclude_topics, before.topics),
            groups: filter(self.groups, self.exclude_groups, before.groups),
            users: self.users.unwrap_or(before.users),
            services: self.services.unwrap_or(before.services),
            deletions: self.deletions.unwrap_or(before.deletions),
            acl_principals: filter(
                self.acl_principals,
                self.exclude_acl_principals,
                before.acl_principals,
            ),
            acls: self.acls.unwrap_or(before.acls),
            quotas: self.quotas.unwrap_or(before.quotas),
            schemas: self.schemas.unwrap_or(before.schemas),
            throttle: self.throttle.map_or(before.throttle, |throttle| throttle.0),
            replication_factor: self.replication_factor.or(before.replication_factor),
        }
    }
}

impl From {
    fn is_given(&self) -> bool {
        self.from.is_some() || self.from_config.is_some()
    }

    fn source(&self, context: &Context<'_>, default: Option<&str>) -> Result<Source, Error> {
        let properties = Properties::of(context.env.files(), self.from_config.as_deref(), &[])?;
        let servers =
            self.from.as_deref().or_else(|| properties.get("bootstrap.servers")).or(default);
        let missing =
            || Error::Refused("the source's address is missing: give --from HOST:PORT".to_owned());
        Ok(source(servers.ok_or_else(missing)?, &properties))
    }
}

/// The brokers read the files that the properties name, from another working directory.
fn source(servers: &str, properties: &Properties) -> Source {
    let pair = |(name, value): (&str, &str)| {
        let path = std::path::absolute(value.trim()).ok().filter(|_| name.ends_with(".location"));
        (
            name.to_owned(),
            path.map_or_else(|| value.to_owned(), |it| it.to_string_lossy().into_owned()),
        )
    };
    Source { servers: servers.to_owned(), properties: properties.pairs().map(pair).collect_map() }
}

fn failed(error: mirror::Error) -> Error {
    Error::Refused(error.to_string())
}

pub(super) async fn run(command: MirrorCommand, context: &mut Context<'_>) -> Result<(), Error> {
    let cluster = patient(context);
    let mut links = Links::open(&cluster).await.map_err(failed)?;
    match command {
        MirrorCommand::List | MirrorCommand::Status { name: None } => {
            status::list(context, &links.reports())
        }
        MirrorCommand::Status { name: Some(name) } => {
            status::show(context, &links.report(&name).map_err(failed)?)
        }
        MirrorCommand::Create { name, from, options } => {
            let (source, options) =
                (from.source(context, None)?, options.apply(LinkOptions::default()));
            links.create(&name, &source, options).await.map_err(failed)?;
            first_report(context, &links, &name).await
        }
        MirrorCommand::Update { name, from, options } => {
            let report = links.report(&name).map_err(failed)?;
            if report.has_credentials && from.is_given() && from.from_config.is_none() {
                return Err(Error::Refused(
                    "credentials are bound to the address: give --from-config too".to_owned(),
                ));
            }
            let source =
                from.is_given().then(|| from.source(context, Some(&report.source))).transpose()?;
            links
                .update(&name, source.as_ref(), options.apply(report.options))
                .await
                .map_err(failed)?;
            note(context, &format!("updated mirror link {name}"))
        }
        MirrorCommand::Pause { name } => {
            links.command(&name, Command::Pause).await.map_err(failed)?;
            note(context, &format!("paused mirror link {name}"))
        }
        MirrorCommand::Resume { name } => {
            crate::job::end_hold(context.admin.cluster(), "link", &name).await?;
            links.command(&name, Command::Resume).await.map_err(failed)?;
            note(context, &format!("resumed mirror link {name}"))
        }
        MirrorCommand::Delete { name } => {
            let report = links.report(&name).map_err(failed)?;
            let keeps_topics = report.phase == Phase::Paused && !report.topics.is_empty();
            links.delete(&name).await.map_err(failed)?;
            let topics = "; its topics stay read-only, and a new link of this name continues them";
            note(
                context,
                &format!("deleted mirror link {name}{}", if keeps_topics { topics } else { "" }),
            )
        }
        MirrorCommand::Verify { name, topics, from } => {
            verify::run(context, &links, &name, &topics, &from).await
        }
        MirrorCommand::Promote(switch) => {
            Box::pin(switch.run(context, &links, Command::Promote, Saving::default())).await
        }
        MirrorCommand::Failover(failover) => Box::pin(failover.run(context, &links)).await,
        MirrorCommand::Replay(replay) => Box::pin(replay.run(context, &cluster)).await,
        MirrorCommand::Reverse(reverse) => reverse.run(context, &links).await,
    }
}

/// Shows a new link once the brokers have looked at its source.
async fn first_report(context: &mut Context<'_>, links: &Links, name: &str) -> Result<(), Error> {
    let deadline = context.env.now() + FIRST_REPORT_MAX;
    loop {
        let report = links.report(name).map_err(failed)?;
        if report.phase != Phase::Starting || context.env.now() >= deadline {
            return status::show(context, &report);
        }
        context.env.sleep(POLL_INTERVAL).await;
    }
}
