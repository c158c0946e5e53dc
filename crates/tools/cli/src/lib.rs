//! The commands of `ottla`, such as `ottla topic`. They show the most important facts as a table,
//! or as JSON for programs.

mod advice;
mod authorization;
mod availability;
mod backup;
mod client_config;
pub mod client_file;
mod cluster;
mod cluster_config;
mod config;
mod dependents;
pub mod discovery;
pub mod doctor;
mod fence_flags;
mod group;
mod history;
mod job;
mod job_owners;
mod lag;
mod mirror;
pub mod options;
mod outcomes;
mod profile;
mod queue;
mod reach;
mod record;
mod risk;
mod role;
mod schema;
mod seek;
mod show;
pub mod spelling;
mod table;
mod take_over;
mod tenant;
mod tier;
mod top;
mod topic;
mod topic_change;
mod trash;
mod trim;
pub mod units;
mod user;
mod whoami;

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use client_core::Admin;
use env::{Env, OsOptions};
use kafka_tools::error::Error;
use kafka_tools::properties::Properties;
use kafka_tools::terminal::Terminal;
pub use options::{ClusterOptions, Format};

/// The commands.
#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// Shows whether the cluster is healthy, and lists its problems. The exit code is 1 if any of them
    /// is an error, such as a failed job.
    ///
    /// Example: ottla status
    Status {
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, shows, creates, changes, trims, branches and deletes topics.
    ///
    /// Example: ottla topic create invoices --partitions 6
    Topic {
        /// The command.
        #[command(subcommand)]
        command: Option<topic::TopicCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, restores and erases deleted topics and removed records.
    ///
    /// Example: ottla trash list
    Trash {
        /// The command.
        #[command(subcommand)]
        command: Option<trash::TrashCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, shows, seeks and deletes consumer, share and streams groups, with their lag.
    ///
    /// Example: ottla group show billing
    Group {
        /// The command.
        #[command(subcommand)]
        command: Option<group::GroupCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Creates and inspects queues, redrives their dead letters, and pushes their records to a URL.
    ///
    /// Example: ottla queue create jobs --max-attempts 3
    Queue {
        /// The command.
        #[command(subcommand)]
        command: Option<queue::QueueCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Shows, resumes, rebuilds and drops the Iceberg tables of topics.
    ///
    /// Example: ottla table status
    Table {
        /// The command.
        #[command(subcommand)]
        command: Option<table::TableCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists all jobs: connectors, queries, views, tables, subscriptions, links and backups.
    ///
    /// Example: ottla job list
    Job {
        /// The command.
        #[command(subcommand)]
        command: Option<job::JobCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists and dismisses risks: what is about to fail, or was never set up.
    ///
    /// Example: ottla risk list
    Risk {
        /// The command.
        #[command(subcommand)]
        command: Option<risk::RiskCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists administrative changes: who changed what and when, with old and new values.
    ///
    /// Example: ottla history orders
    History {
        /// The options.
        #[command(flatten)]
        arguments: history::HistoryArguments,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Takes back your last change or another one, such as a deleted topic or an offset reset.
    ///
    /// Example: ottla undo
    Undo {
        /// The options.
        #[command(flatten)]
        arguments: history::UndoArguments,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Consumes and produces records.
    ///
    /// Example: ottla record read orders --follow
    Record {
        /// The command.
        #[command(subcommand)]
        command: record::RecordCommand,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, shows, registers, checks and deletes the schemas of Schema Registry.
    ///
    /// Example: ottla schema list --schema-registry http://localhost:8081
    #[command(alias = "subject")]
    #[allow(rustdoc::bare_urls, reason = "the comment is the help text")]
    Schema {
        /// The command.
        #[command(flatten)]
        arguments: schema::SchemaArguments,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Saves the addresses and credentials of several clusters, and switches between them.
    ///
    /// Example: ottla profile list
    Profile {
        /// The command.
        #[command(subcommand)]
        command: Option<profile::ProfileCommand>,
        /// The cluster of a new profile.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Shows and changes the settings of topics, brokers and groups.
    ///
    /// Example: ottla config set topic orders retention.ms=7d
    Config {
        /// The command.
        #[command(subcommand)]
        command: Option<config::ConfigCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, creates and deletes users with their SCRAM credentials, ACLs and quotas.
    ///
    /// Example: ottla user create billing --prefix billing.
    User {
        /// The command.
        #[command(subcommand)]
        command: Option<user::UserCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists and creates the service accounts as which queries, connectors and subscriptions run.
    ///
    /// Example: ottla service-account list
    ServiceAccount {
        /// The command.
        #[command(subcommand)]
        command: Option<user::service_account::ServiceAccountCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, grants and revokes the roles of users and groups.
    ///
    /// Example: ottla role predefined
    Role {
        /// The command.
        #[command(subcommand)]
        command: Option<role::RoleCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists, creates and deletes tenants: virtual clusters with their own names, users and limits.
    ///
    /// Example: ottla tenant create acme --partitions 500
    Tenant {
        /// The command.
        #[command(subcommand)]
        command: Option<tenant::TenantCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Writes the CA and your settings for psql, curl, AMQP clients, Prometheus and Kafbat UI.
    ///
    /// Example: ottla client-config clients --config ann.properties
    ClientConfig {
        /// The directory for the files. None of them may exist yet.
        dir: std::path::PathBuf,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Shows who the brokers take you for: principal, source, tenant and groups.
    ///
    /// Example: ottla whoami
    Whoami {
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Lists the principals that are authorized for an operation, and the ACL that allows it.
    ///
    /// Example: ottla who-can write orders
    WhoCan {
        /// The operation and the resource.
        #[command(flatten)]
        question: authorization::Question,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Explains why a user is denied an operation, and which ACL would allow it.
    ///
    /// Example: ottla why-denied ann read group:billing
    WhyDenied {
        /// The user, the operation and the resource.
        #[command(flatten)]
        denied: authorization::Denial,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Shows live topic throughput, consumer lag and connections.
    ///
    /// Example: ottla top --once
    Top {
        /// The options.
        #[command(flatten)]
        arguments: top::TopArguments,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Shows the nodes of the cluster and reassigns partitions between them.
    ///
    /// Example: ottla cluster --format json
    Cluster {
        /// The command.
        #[command(subcommand)]
        command: Option<cluster::NodesCommand>,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Creates, lists, verifies, prunes and restores backups of a running cluster.
    ///
    /// Example: ottla backup create s3://backups/kafka
    Backup {
        /// The command.
        #[command(subcommand)]
        command: backup::BackupCommand,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Recovers a cluster from a backup or a standby: restores with all jobs held, verifies, activates.
    ///
    /// With a URL or `--link`, it only shows the plan until you add `--execute`. `--activate` alone acts
    /// at once. With a URL and without `--activate` it is a drill, which can run beside production.
    ///
    /// Example: ottla recover s3://backups/kafka --execute
    Recover {
        /// The options.
        #[command(flatten)]
        arguments: Box<backup::recover::Recover>,
        /// The new cluster, or the standby.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Verifies tiered storage, and rebuilds its metadata from the object store.
    ///
    /// Example: ottla tier verify
    Tier {
        /// The command.
        #[command(subcommand)]
        command: tier::TierCommand,
        /// The cluster.
        #[command(flatten)]
        to: ClusterOptions,
    },
    /// Mirrors another Kafka cluster with its offsets, for disaster recovery or a migration.
    ///
    /// Example: ottla mirror create dr --from kafka:9092
    Mirror {
        /// The command.
        #[command(subcommand)]
        command: Option<mirror::MirrorCommand>,
        /// The cluster that has the mirror.
        #[command(flatten)]
        to: ClusterOptions,
    },
}

impl ClusterCommand {
    fn to(&self) -> &ClusterOptions {
        match self {
            Self::Topic { to, .. }
            | Self::Trash { to, .. }
            | Self::Group { to, .. }
            | Self::Queue { to, .. }
            | Self::Table { to, .. }
            | Self::Job { to, .. }
            | Self::Risk { to, .. }
            | Self::History { to, .. }
            | Self::Undo { to, .. }
            | Self::Record { to, .. }
            | Self::Schema { to, .. }
            | Self::Profile { to, .. }
            | Self::Config { to, .. }
            | Self::User { to, .. }
            | Self::Role { to, .. }
            | Self::ServiceAccount { to, .. }
            | Self::Tenant { to, .. }
            | Self::ClientConfig { to, .. }
            | Self::Whoami { to }
            | Self::Status { to }
            | Self::WhoCan { to, .. }
            | Self::WhyDenied { to, .. }
            | Self::Top { to, .. }
            | Self::Backup { to, .. }
            | Self::Recover { to, .. }
            | Self::Tier { to, .. }
            | Self::Mirror { to, .. }
            | Self::Cluster { to, .. } => to,
        }
    }
}

/// The data that all commands need.
struct Context<'a> {
    env: Env,
    /// How this command connects.
    properties: Properties,
    /// The file that the properties were read from.
    properties_path: Option<String>,
    admin: Admin,
    terminal: &'a mut Terminal,
    format: Format,
}

/// The timeout of a call with all its retries. It is short because a user is waiting.
const TIMEOUT: Duration = Duration::from_secs(5);

pub fn run(command: ClusterCommand) -> ExitCode {
    let mut terminal = Terminal::process();
    let env = match Env::os(&OsOptions::default()) {
        Ok(env) => env,
        Err(error) => {
            terminal.print_error(format!("ottla: {error}"));
            return ExitCode::FAILURE;
        }
    };
    let code = env.block_on(run_on(&env, command, &mut terminal));
    env.shutdown(Duration::ZERO);
    ExitCode::from(code)
}

/// Runs a command in any environment, such as a simulation, and writes to `out` and `err`. Returns the
/// exit code.
pub async fn run_in(
    env: &Env,
    command: ClusterCommand,
    out: Box<dyn Write + Send>,
    err: Box<dyn Write + Send>,
) -> u8 {
    run_on(env, command, &mut Terminal::new(out, err)).await
}

async fn run_on(env: &Env, command: ClusterCommand, terminal: &mut Terminal) -> u8 {
    let result = serve(env, command, terminal).await.and_then(|()| Ok(terminal.flush()?));
    match result {
        Ok(()) => 0,
        // The program that reads our output has ended, which is not an error.
        Err(Error::Io(error)) if error.kind() == std::io::ErrorKind::BrokenPipe => 0,
        Err(Error::Ended(code)) => {
            let _ = terminal.flush();
            code
        }
        Err(error) => {
            terminal.print_error(format!("ottla: {}", advice::shown(&error)));
            1
        }
    }
}

async fn serve(env: &Env, command: ClusterCommand, terminal: &mut Terminal) -> Result<(), Error> {
    let to = &command.to().resolved();
    // A broken profile must not stop the command that replaces it.
    let is_profile = matches!(command, ClusterCommand::Profile { .. });
    let properties_path = if is_profile { None } else { client_file::path(env, to)? };
    let properties = client_file::with_login(env, to, properties_path.as_deref())?;
    let config = client_file::connection(to, &properties)?;
    let format = to.format;
    let cluster = match &command {
        ClusterCommand::Backup { command, .. } if !command.needs_cluster() => {
            Ok(client_core::Cluster::new(env, config))
        }
        _ if is_profile => Ok(client_core::Cluster::new(env, config)),
        _ => reach::connect(env, config, &properties).await,
    };
    let admin = Admin::new(&cluster.map_err(|error| advice::on_connect(error, &properties))?);
    let context =
        Context { env: env.clone(), properties, properties_path, admin, terminal, format };
    match &command {
        ClusterCommand::Backup { command, .. } if command.needs_cluster() => {
            reject_tenant(&context, "`ottla backup`").await?;
        }
        ClusterCommand::Mirror { .. } => reject_tenant(&context, "`ottla mirror`").await?,
        ClusterCommand::Tier { .. } => reject_tenant(&context, "`ottla tier`").await?,
        _ => {}
    }
    Box::pin(dispatch(command, context)).await
}

async fn dispatch(command: ClusterCommand, mut context: Context<'_>) -> Result<(), Error> {
    match command {
        ClusterCommand::Topic { command, .. } => {
            topic::run(command.unwrap_or(topic::TopicCommand::List { all: false }), &mut context)
                .await
        }
        ClusterCommand::Group { command, .. } => {
            group::run(command.unwrap_or(group::GroupCommand::List { all: false }), &mut context)
                .await
        }
        ClusterCommand::Queue { command, .. } => {
            queue::run(command.unwrap_or(queue::QueueCommand::List), &mut context).await
        }
        ClusterCommand::Trash { command, .. } => trash::run(command, &mut context).await,
        ClusterCommand::Table { command, .. } => table::run(command, &mut context).await,
        ClusterCommand::Job { command, .. } => job::run(command, &mut context).await,
        ClusterCommand::Risk { command, .. } => risk::run(command, &mut context).await,
        ClusterCommand::History { arguments, .. } => history::list(arguments, &mut context).await,
        ClusterCommand::Undo { arguments, .. } => history::undo(arguments, &mut context).await,
        ClusterCommand::Record { command, .. } => record::run(command, &mut context).await,
        ClusterCommand::Schema { arguments, .. } => {
            Box::pin(schema::run(arguments, &mut context)).await
        }
        ClusterCommand::Profile { command, to } => {
            profile::run(command, &to.resolved(), &mut context)
        }
        ClusterCommand::Config { command, .. } => {
            config::run(command.unwrap_or(config::ConfigCommand::List), &mut context).await
        }
        ClusterCommand::User { command, .. } => {
            user::run(command.unwrap_or(user::UserCommand::List), &mut context).await
        }
        ClusterCommand::ServiceAccount { command, .. } => {
            user::service_account::run(command, &mut context).await
        }
        ClusterCommand::Role { command, .. } => {
            role::run(command.unwrap_or(role::RoleCommand::List), &mut context).await
        }
        ClusterCommand::Tenant { command, .. } => {
            tenant::run(command.unwrap_or(tenant::TenantCommand::List), &mut context).await
        }
        ClusterCommand::ClientConfig { dir, .. } => client_config::run(&dir, &mut context).await,
        ClusterCommand::Status { .. } => Box::pin(doctor::status(&mut context)).await,
        ClusterCommand::Whoami { .. } => whoami::run(&mut context).await,
        ClusterCommand::WhoCan { question, .. } => {
            authorization::who_can(&question, &mut context).await
        }
        ClusterCommand::WhyDenied { denied, .. } => denied.run(&mut context).await,
        ClusterCommand::Backup { command, .. } => backup::run(command, &mut context).await,
        ClusterCommand::Mirror { command, .. } => {
            mirror::run(command.unwrap_or(mirror::MirrorCommand::List), &mut context).await
        }
        ClusterCommand::Recover { arguments, .. } => Box::pin(arguments.run(&mut context)).await,
        ClusterCommand::Tier { command, .. } => tier::run(command, &mut context).await,
        ClusterCommand::Top { arguments, .. } => top::run(arguments, &mut context).await,
        ClusterCommand::Cluster { command, .. } => cluster::run(command, &mut context).await,
    }
}

/// Fails for the user of a tenant, before a command does half of its work.
async fn reject_tenant(context: &Context<'_>, what: &str) -> Result<(), Error> {
    match context.admin.cluster().tenant().await? {
        None => Ok(()),
        Some(tenant) => Err(Error::Refused(format!(
            "{what} is not available to the users of tenant {tenant}; ask the cluster's operator"
        ))),
    }
}
