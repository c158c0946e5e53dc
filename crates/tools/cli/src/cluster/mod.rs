//! `ottla cluster`: shows the nodes, and moves partitions between them. Except for `demote`,
//! `promote` and `verify`, it also serves clusters of Apache Kafka.

mod balance;
mod balancer;
mod demote;
mod drain;
mod ending;
mod grow;
mod inflow;
mod moving;
mod nodes;
mod replace;
mod restart_safe;
mod rotate;
mod shortage;
mod stall;
mod verify;

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use client_core::{Admin, Quorum};
use env::Env;
use kafka_tools::error::Error;
use reassignment::{Cost, Move, Survey, throttle};

use super::show::{bytes, counted};
use super::{Context, Format};

/// For so long the cluster may fail to answer, such as when a node restarts.
const RETRY_TIMEOUT: Duration = Duration::from_mins(2);
/// Pause between two such questions.
const PAUSE: Duration = Duration::from_millis(500);

/// The commands for the nodes of a cluster.
#[derive(Debug, Subcommand)]
pub enum NodesCommand {
    /// Lists the nodes with their state, quorum role, leader count and lagging replicas. This is
    /// the default command.
    ///
    /// The exit code is 1 if the cluster has no quorum.
    #[command(aliases = ["info", "metadata"])]
    List,
    /// Checks which nodes can be stopped now without affecting clients, for a rolling restart.
    ///
    /// The exit code is 1 if NODE (or, without NODE, any node) is not safe to stop.
    ///
    /// Example: ottla cluster restart-safe
    RestartSafe {
        /// The ID of the node to check.
        node: Option<i32>,
    },
    /// Raises the replication factor of topics.
    ///
    /// A topic that Ottla has created without a replication factor grows by itself. Internal topics (names that start with _) are always included. Without `--execute` it only
    /// shows the plan. Once all replicas of a topic are in sync, its min.insync.replicas is raised.
    /// If interrupted, run it again to resume.
    ///
    /// Example: ottla cluster grow --all --replicas 3
    Grow(grow::Grow),
    /// Decommissions a node: reassigns all its partitions, then removes it from the cluster.
    ///
    /// It stops if too few brokers remain to keep a topic's replication factor. Without `--execute`
    /// it only shows the plan. If interrupted, run it again to resume.
    Drain(drain::Drain),
    /// Replaces a node whose host or disk is lost: moves its replicas and its vote to a new node,
    /// then removes it from the cluster.
    ///
    /// If the other brokers are too few to keep the replication factor, the racks and the voters,
    /// it prints how to join a new node, and waits for one. Without `--execute` it only shows the
    /// plan. If interrupted, run it again to resume.
    ///
    /// Example: ottla cluster replace 1
    Replace(replace::Replace),
    /// Balances leaders, replicas and disk usage across brokers and racks.
    ///
    /// Without `--execute` it only shows the plan. If interrupted, run it again to plan the
    /// remaining moves.
    ///
    /// Example: ottla cluster balance
    Balance(balance::Balance),
    /// Shows self-balancing: the load of each broker, each move with its reason, and what the
    /// balancer cannot solve.
    ///
    /// Example: ottla cluster balancer
    Balancer,
    /// Moves the leaderships of a broker to other in-sync replicas, until it is promoted.
    ///
    /// The broker keeps its replicas. The command waits until the leaders have moved, and names the
    /// partitions that no other replica can lead.
    Demote {
        /// The ID of the broker.
        broker: i32,
        /// The reason, which `ottla cluster` and the console show.
        #[arg(long, value_name = "TEXT", default_value = "requested by an operator")]
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        reason: String,
    },
    /// Lets a demoted or degraded broker lead partitions again.
    ///
    /// Its leaderships return by themselves if auto.leader.rebalance.enable is on.
    Promote {
        /// The ID of the broker.
        broker: i32,
    },
    /// Compares the replicas of each partition without copying them, and verifies their checksums.
    ///
    /// The exit code is 1 if replicas differ, and 3 if none does but some could not be compared.
    ///
    /// Example: ottla cluster verify
    Verify(verify::Verify),
    /// Replaces the nodes' password and the generated CA of a `--secure` cluster, without a restart.
    ///
    /// Without `--execute` it only shows the plan. The old CA stays in use until `--drop-old-ca`, so
    /// that clients can be given the new one first. All nodes must be running.
    ///
    /// Example: ottla cluster rotate
    Rotate(rotate::Rotate),
}

/// The options of a partition reassignment.
#[derive(Debug, Clone, Copy, Args)]
struct Speed {
    /// Applies the plan.
    #[arg(long)]
    execute: bool,
    /// The replication throttle per broker, in bytes per second. It is lowered while a broker's
    /// latency is four times its earlier value (and above 20 ms), or while the ISR of other
    /// partitions shrinks. If producer traffic uses more than half of it, it is raised so that half
    /// remains for copying.
    #[arg(long, value_name = "BYTES", default_value = "50MB", value_parser = crate::units::size)]
    throttle: u64,
}

impl NodesCommand {
    /// Tells whether the command moves replicas, and so sets a throttle.
    fn is_executed(&self) -> bool {
        match self {
            Self::List
            | Self::Balancer
            | Self::RestartSafe { .. }
            | Self::Demote { .. }
            | Self::Promote { .. }
            | Self::Rotate(_)
            | Self::Verify(_) => false,
            Self::Grow(grow::Grow { speed, .. })
            | Self::Drain(drain::Drain { speed, .. })
            | Self::Replace(replace::Replace { speed, .. })
            | Self::Balance(balance::Balance { speed }) => speed.execute,
        }
    }

    async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        match self {
            Self::List => nodes::run(context).await,
            Self::Balancer => balancer::run(context).await,
            Self::RestartSafe { node } => restart_safe::run(node, context).await,
            Self::Grow(grow) => grow.run(context).await,
            Self::Drain(drain) => drain.run(context).await,
            Self::Replace(replace) => Box::pin(replace.run(context)).await,
            Self::Balance(balance) => balance.run(context).await,
            Self::Demote { broker, reason } => {
                super::reject_tenant(context, "`ottla cluster demote`").await?;
                Box::pin(demote::demote(broker, &reason, context)).await
            }
            Self::Promote { broker } => {
                super::reject_tenant(context, "`ottla cluster promote`").await?;
                Box::pin(demote::promote(broker, context)).await
            }
            Self::Rotate(rotate) => Box::pin(rotate.run(context)).await,
            Self::Verify(verify) => {
                super::reject_tenant(context, "`ottla cluster verify`").await?;
                Box::pin(verify.run(context)).await
            }
        }
    }
}

pub(super) async fn run(
    command: Option<NodesCommand>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let command = command.unwrap_or(NodesCommand::List);
    if !command.is_executed() {
        return command.run(context).await;
    }
    let (env, admin) = (context.env.clone(), context.admin.clone());
    let work = async {
        let done = command.run(context).await;
        (done, patiently(&env, async || throttle::lift(&admin).await).await)
    };
    let (done, lifted) = tokio::select! {
        biased;
        (done, lifted) = work => (Some(done), lifted),
        signal = env.termination() => {
            signal?;
            (None, throttle::lift(&admin).await)
        }
    };
    let interrupted = |rest: &str| Err(Error::Refused(format!("interrupted; {rest}")));
    match (done, lifted) {
        (Some(done), Ok(_)) => done,
        (None, Ok(0)) => interrupted("run the command again to resume"),
        (None, Ok(moving)) => interrupted(&format!(
            "the throttled reassignment of {} continues; run the command again to resume and to \
             remove the throttle",
            counted(moving as i64, "partition")
        )),
        (done, Err(error)) => {
            context.terminal.print_error(format!(
                "could not remove the replication throttle: {error}. The next grow, drain or \
                 balance with --execute removes it"
            ));
            done.unwrap_or_else(|| interrupted("run the command again to resume"))
        }
    }
}

/// Asks again while the cluster fails to answer.
async fn patiently<T>(
    env: &Env,
    ask: impl AsyncFn() -> Result<T, client_core::Error>,
) -> Result<T, client_core::Error> {
    let began = env.now();
    loop {
        match ask().await {
            Err(error) if error.may_pass() && env.now() - began < RETRY_TIMEOUT => {
                tracing::debug!("retrying: {error}");
                env.sleep(PAUSE).await;
            }
            answer => return answer,
        }
    }
}

/// Returns the quorum that keeps the metadata; `None` for servers before Kafka 3.3, which cannot tell.
async fn quorum_of(admin: &Admin) -> Result<Option<Quorum>, client_core::Error> {
    match admin.describe_quorum().await {
        Ok(quorum) => Ok(Some(quorum)),
        Err(client_core::Error::Unsupported(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Names partitions, but not hundreds of them.
fn listed(partitions: &[reassignment::Partition]) -> String {
    let name =
        |partition: &reassignment::Partition| format!("{}-{}", partition.topic, partition.index);
    abridged(&Vec::from_iter(partitions.iter().map(name)))
}

fn abridged(partitions: &[String]) -> String {
    const NAMED_MAX: usize = 5;
    let mut names: Vec<String> = partitions.iter().take(NAMED_MAX).cloned().collect();
    if partitions.len() > NAMED_MAX {
        names.push(format!("and {} more", partitions.len() - NAMED_MAX));
    }
    names.join(", ")
}

/// Tells which partitions no plan can move.
fn tell_leaderless(context: &mut Context<'_>, survey: &Survey) -> Result<(), Error> {
    if survey.leaderless.is_empty() {
        return Ok(());
    }
    let names = listed(&survey.leaderless);
    print(context, &format!("Skipping partitions without a leader: {names}."))
}

/// Prints a line of text after a table. With JSON it goes to standard error.
fn print(context: &mut Context<'_>, line: &str) -> Result<(), Error> {
    match context.format {
        Format::Json => context.terminal.print_error(line),
        Format::Table => context.terminal.print(line)?,
    }
    Ok(())
}

/// Tells what moves cost.
fn cost_of(moves: &[Move], throttle: u64) -> String {
    let Cost { bytes: copied, time } = Cost::of(moves, throttle);
    let partitions = moves.iter().filter(|change| change.copies_records()).count();
    if partitions == 0 {
        return "No data needs to be copied.".to_owned();
    }
    let copied = size(copied);
    let partitions = match partitions {
        1 => "1 partition gets".to_owned(),
        count => format!("{count} partitions get"),
    };
    let (rate, time) = (size(throttle), span(time.as_secs()));
    format!("{partitions} new replicas: {copied} to copy, at least {time} at {rate}/s.")
}

fn size(count: u64) -> String {
    bytes(i64::try_from(count).unwrap_or(i64::MAX))
}

/// Formats seconds for people.
fn span(seconds: u64) -> String {
    match seconds {
        ..=119 => format!("{seconds} s"),
        120..=7_199 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{:.1} h", seconds as f64 / 3_600.0),
    }
}
