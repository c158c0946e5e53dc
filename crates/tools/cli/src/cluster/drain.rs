//! `ottla cluster drain`: a node leaves the cluster for good.

use clap::Args;
use client_core::{Admin, ConfigEntry, Partitions};
use kafka_tools::error::Error;
use kafka_tools::terminal::Terminal;
use reassignment::{DrainError, Drained, Layout, Move, Partition, Survey, throttle, topics_of};
use sorting::SharedSort as _;
use system_topics::settings::WAREHOUSE_BROKER;
use wire::{ErrorCode, Str, Uuid};

use super::super::Context;
use super::super::discovery::broker_settings;
use super::super::show::{Cell, counted, titled_table};
use super::demote::BROKER_RESOURCE;
use super::moving::carry_out_while_led;
use super::{PAUSE, Speed, cost_of, listed, patiently, print, quorum_of, size};

const NEW_VOTER_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// The options of `ottla cluster drain`.
#[derive(Debug, Args)]
pub struct Drain {
    /// The ID of the node to remove.
    pub(super) node: i32,
    /// Removes the node even if it is down and holds the only up-to-date replica of some
    /// partitions. These get an unclean leader election, which loses records.
    #[arg(long)]
    pub(super) accept_data_loss: bool,
    /// Removes the node even if its data directory has the Iceberg tables, which are lost with it.
    #[arg(long)]
    pub(super) discard_tables: bool,
    /// Lowers the replication factor of the topics for which too few brokers remain.
    #[arg(long)]
    pub(super) reduce_replicas: bool,
    #[command(flatten)]
    pub(super) speed: Speed,
    /// Whether this is a step of `ottla cluster replace`.
    #[arg(skip)]
    pub(super) is_replacement: bool,
}

impl Drain {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let (node, Speed { execute, throttle }) = (self.node, self.speed);
        let survey = Survey::of(&context.admin).await?;
        if !survey.brokers.iter().any(|broker| broker.broker_id == node) {
            return Err(Error::Refused(format!(
                "broker {node} does not exist; list the brokers with `ottla cluster`"
            )));
        }
        let voters = quorum_of(&context.admin).await?.map(|quorum| quorum.state.current_voters);
        if voters.is_some_and(|voters| voters.iter().all(|voter| voter.replica_id == node)) {
            return Err(Error::Refused(format!(
                "node {node} is the only voter of the controller quorum; add another voter first \
                 with `kafka-metadata-quorum add-controller`"
            )));
        }
        let drained = reassignment::drain(&survey.layout, node);
        show(context, &drained)?;
        if !drained.reduced.is_empty() || !drained.stuck.is_empty() {
            super::stall::check_usable(&context.admin, &survey, node).await?;
        }
        self.check(&survey.layout, &drained)?;
        print(context, &cost_of(&drained.moves, throttle))?;
        if !drained.reduced.is_empty() {
            let topics = counted(drained.reduced.len() as i64, "topic");
            print(
                context,
                &format!("Too few brokers remain: {topics} will have a lower replication factor."),
            )?;
        }
        if let Some(loss) = self.describe_loss(&survey) {
            print(context, &loss)?;
        }
        self.check_warehouse(context, &survey).await?;
        if !execute {
            return print(
                context,
                "Dry run: nothing was changed. Add --execute to apply this plan.",
            );
        }
        context.terminal.flush()?;
        cordon(&context.admin, node, context.terminal).await;
        self.empty(context, &survey.layout).await?;
        self.remove(context).await
    }

    /// A drain moves only replicas, so the tables of the default warehouse would be lost with the disk.
    pub(super) async fn check_warehouse(
        &self,
        context: &mut Context<'_>,
        survey: &Survey,
    ) -> Result<(), Error> {
        let node = self.node;
        let admin = &context.admin;
        let found =
            patiently(&context.env, async || has_warehouse(admin, survey, node).await).await;
        let problem = match found {
            Ok(false) => return Ok(()),
            Ok(true) => format!(
                "node {node} has the Iceberg tables in its data directory, and a drain does not \
                 move them. First set iceberg.warehouse.url on all brokers, and run \
                 `ottla table move` while the node is running"
            ),
            Err(error) => format!("it is unknown whether node {node} has Iceberg tables: {error}"),
        };
        // With a node that is gone for good, the tables are a part of the accepted loss.
        let is_down = survey.brokers.iter().all(|it| it.broker_id != node || it.is_fenced);
        let is_accepted = self.discard_tables || (self.accept_data_loss && is_down);
        if self.speed.execute && !is_accepted {
            let text = format!("{problem}; to give the tables up, add --discard-tables");
            return Err(Error::Refused(text));
        }
        context.terminal.print_error(problem);
        Ok(())
    }

    /// Moves partitions until the node has none and is down. Each round begins with
    /// a look at the cluster, since somebody may have made topics meanwhile. `planned` is the cluster
    /// in the plan that was printed.
    pub(super) async fn empty(
        &self,
        context: &mut Context<'_>,
        planned: &Layout,
    ) -> Result<(), Error> {
        let (env, admin, node) = (context.env.clone(), context.admin.clone(), self.node);
        let mut has_given_up = false;
        loop {
            let survey = patiently(&env, async || Survey::of(&admin).await).await?;
            let broker = survey.brokers.iter().find(|broker| broker.broker_id == node);
            let Some(broker) = broker else { return Ok(()) };
            let drained = reassignment::drain(&survey.layout, node);
            self.check(&survey.layout, &drained)?;
            let begun = survey.begun();
            let leaves = |change: &Move| change.from.contains(&node) || change.to.contains(&node);
            if !drained.moves.is_empty() || begun.values().any(leaves) {
                carry_out_while_led(context, &survey, drained.moves, self.speed.throttle).await?;
                continue;
            }
            if !broker.is_fenced {
                patiently(&env, async || throttle::lift(&admin).await).await?;
                remove_voter(&admin, node).await?;
                context.terminal.print_error(format!(
                    "node {node} is drained. Stop it now, and this command will remove it from \
                     the cluster (or run the command again later)"
                ));
                self.wait_until_down(context).await;
                continue;
            }
            let lost = self.lost(&survey);
            if lost.is_empty() || has_given_up {
                self.erase_inbox(context, &survey).await;
                return Ok(());
            }
            self.check_loss(&survey, &lost, planned)?;
            let moves = give_up(&admin, &survey, lost, node).await?;
            // This repeats the request. Only then does the controller see that the new replicas are
            // in sync.
            carry_out_while_led(context, &survey, moves, self.speed.throttle).await?;
            has_given_up = true;
        }
    }

    fn check(&self, layout: &Layout, drained: &Drained) -> Result<(), Error> {
        let node = self.node;
        let Err(error) = drained.check(layout, node, self.reduce_replicas) else { return Ok(()) };
        let cordoned = layout.brokers().find(|it| it.is_cordoned && it.id != node);
        let remedy = match (&error, cordoned) {
            (DrainError::OnlyReplica { .. } | DrainError::BrokerDown(_), _) => {
                return Err(Error::Refused(error.to_string()));
            }
            _ if self.is_replacement => {
                let text = format!("{error}; start the new node, and run the command again");
                return Err(Error::Refused(text));
            }
            (_, Some(broker)) => format!(
                "broker {0} is cordoned, so use it with `ottla config unset broker {0} \
                 cordoned.log.dirs`",
                broker.id
            ),
            _ if layout.brokers().any(|it| it.id == node && !it.is_up) => {
                format!("put a new node in its place with `ottla cluster replace {node}`")
            }
            _ => "add a broker first".to_owned(),
        };
        Err(Error::Refused(format!(
            "{error}; {remedy}, or accept fewer replicas with --reduce-replicas"
        )))
    }

    /// The flag accepts the loss in the plan, not that of a broker which has gone down since.
    fn check_loss(
        &self,
        survey: &Survey,
        lost: &[Partition],
        planned: &Layout,
    ) -> Result<(), Error> {
        let (node, names) = (self.node, listed(lost));
        let is_accepted = |id: &i32| {
            self.accept_data_loss && planned.brokers().any(|it| it.id == *id && !it.is_up)
        };
        if let Some(other) =
            self.other_holders(survey, lost).into_iter().find(|it| !is_accepted(it))
        {
            return Err(Error::Refused(format!(
                "no leader for {names}: broker {other} is down too, and may have the records. Start it, \
                 and run the command again; only if both it and node {node} are permanently lost, \
                 run it with --accept-data-loss"
            )));
        }
        if self.accept_data_loss {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "node {node} is down and has the only up-to-date replica of {names}. Start it and run \
             the command again; if it is permanently lost, add --accept-data-loss"
        )))
    }

    /// Says what `--accept-data-loss` would give up.
    pub(super) fn describe_loss(&self, survey: &Survey) -> Option<String> {
        let lost = Some(self.lost(survey)).filter(|it| !it.is_empty())?;
        let (node, names) = (self.node, listed(&lost));
        Some(match self.other_holders(survey, &lost).first() {
            None => format!("Node {node} has the only up-to-date replica of: {names}."),
            Some(other) => format!(
                "These partitions have no leader: {names}. Broker {other} may have their records, so \
                 start it first if you can."
            ),
        })
    }

    /// Returns the other brokers that are down, and have replicas of these partitions.
    fn other_holders(&self, survey: &Survey, lost: &[Partition]) -> Vec<i32> {
        let down = survey.layout.brokers().filter(|it| !it.is_up && it.id != self.node);
        down.map(|it| it.id).filter(|id| lost.iter().any(|it| it.replicas.contains(id))).collect()
    }

    /// Returns the partitions of this node that have no leader.
    fn lost(&self, survey: &Survey) -> Vec<Partition> {
        let inbox = self.inbox();
        let leaderless = survey.leaderless.iter().filter(|partition| partition.topic != inbox);
        leaderless.filter(|partition| partition.replicas.contains(&self.node)).cloned().collect()
    }

    /// The topic of the AMQP queues in the node's memory. They have ended with the node.
    fn inbox(&self) -> Str {
        system_topics::AMQP_INBOX.replace('*', &self.node.to_string()).into()
    }

    async fn erase_inbox(&self, context: &mut Context<'_>, survey: &Survey) {
        let inbox = self.inbox();
        if !reassignment::names(&survey.topics).contains(&inbox) {
            return;
        }
        let results = context.admin.erase_topics(std::slice::from_ref(&inbox)).await;
        let erased = results.and_then(|all| all.into_iter().try_for_each(|(_, result)| result));
        if let Err(error) = erased {
            context.terminal.print_error(format!(
                "could not delete topic {inbox}, which only node {} has used: {error}",
                self.node
            ));
        }
    }

    /// Waits until the node does not send heartbeats any more, or is removed by somebody else.
    async fn wait_until_down(&self, context: &Context<'_>) {
        loop {
            // While the node stops, requests may fail.
            if let Ok(cluster) = context.admin.describe_cluster(true).await {
                let mut brokers = cluster.brokers.into_iter();
                if !brokers.any(|broker| broker.broker_id == self.node && !broker.is_fenced) {
                    return;
                }
            }
            context.env.sleep(PAUSE).await;
        }
    }

    /// Removes the node from the voters and from the brokers.
    pub(super) async fn remove(&self, context: &mut Context<'_>) -> Result<(), Error> {
        let (node, admin) = (self.node, context.admin.clone());
        // It may have become a voter again by itself.
        if !remove_voter(&admin, node).await? {
            context.terminal.print_error(format!(
                "node {node} is still a voter because the quorum is static: remove it from \
                 controller.quorum.voters on all nodes"
            ));
        }
        uncordon(&admin, node, context.terminal).await;
        match admin.unregister_broker(node).await {
            // Somebody else has removed it.
            Err(client_core::Error::Refused { code: ErrorCode::BrokerIdNotRegistered, .. }) => {}
            unregistered => unregistered?,
        }
        admin.unregister_controller_if_any(node).await?;
        wait_for_voters(context).await;
        context.terminal.print_error(format!("node {node} was removed from the cluster"));
        Ok(())
    }
}

/// Whether the default warehouse is in use, and on this node.
async fn has_warehouse(
    admin: &Admin,
    survey: &Survey,
    node: i32,
) -> Result<bool, client_core::Error> {
    let mut settings = admin.describe_config_synonyms(BROKER_RESOURCE, &Str::new()).await?;
    // Only a broker's own settings have a warehouse that is set in its configuration file.
    if warehouse_broker(&settings) == Some(node)
        && let Some(live) = survey.brokers.iter().find(|it| !it.is_fenced)
    {
        settings.extend(broker_settings(admin, live.broker_id).await?);
    }
    Ok(warehouse_broker(&settings) == Some(node))
}

/// The broker stays recorded after the tables have moved to a shared warehouse.
fn warehouse_broker(settings: &[ConfigEntry]) -> Option<i32> {
    let find = |name: &str| settings.iter().find(|it| it.name.as_str() == name);
    let is_set = |name: &str| find(name).is_some_and(|it| it.value.as_deref() != Some(""));
    if is_set("iceberg.warehouse.url") || is_set("iceberg.catalog.uri") {
        return None;
    }
    find(WAREHOUSE_BROKER)?.value.as_deref()?.parse().ok()
}

/// Waits until an observer has taken the vote of the removed node, which a node that was started
/// with `--join` does by itself. Two voters do not survive the loss of either.
async fn wait_for_voters(context: &mut Context<'_>) {
    let deadline = context.env.now() + NEW_VOTER_TIMEOUT;
    loop {
        let quorum = match quorum_of(&context.admin).await {
            Ok(Some(quorum)) => quorum,
            Ok(None) => return,
            Err(error) => {
                let text = format!("the number of voters is unknown: {error}");
                return context.terminal.print_error(text);
            }
        };
        if quorum.state.current_voters.len() != 2 {
            return;
        }
        let has_observer = !quorum.state.observers.is_empty();
        if !has_observer || context.env.now() >= deadline {
            return context.terminal.print_error(
                "the quorum has two voters now, and needs both: add a node before you stop another",
            );
        }
        context.env.sleep(PAUSE).await;
    }
}

/// Starts to reassign partitions whose records are lost with a node, and elects unclean leaders.
async fn give_up(
    admin: &Admin,
    survey: &Survey,
    lost: Vec<Partition>,
    node: i32,
) -> Result<Vec<Move>, Error> {
    let layout = Layout::new(survey.layout.brokers().cloned().collect(), lost);
    let mut moves = reassignment::drain(&layout, node).moves;
    for change in &mut moves {
        // The first one that is up will lead, so those that have some records come before new ones.
        change.to.shared_sort_by_key(|id| !change.from.contains(id));
    }
    let targets: Partitions<Option<Vec<i32>>> = (moves.iter())
        .map(|change| ((change.topic.clone(), change.index), Some(change.to.clone())))
        .collect();
    let partitions = targets.keys().cloned().collect();
    let results = admin.alter_partition_reassignments(targets, true).await?;
    results.into_values().collect::<Result<(), client_core::Error>>()?;
    admin.elect_leaders(true, Some(partitions)).await?;
    Ok(moves)
}

pub(super) fn show(context: &mut Context<'_>, drained: &Drained) -> Result<(), Error> {
    let rows = topics_of(&drained.moves).into_iter().map(|topic| {
        let moves = drained.moves.iter().filter(|change| change.topic == *topic);
        let bytes = moves.clone().map(Move::bytes_copied).sum();
        let fewest = moves.clone().map(|change| change.to.len()).min();
        vec![
            Cell::from(topic.as_str()),
            Cell::Number(moves.count() as i64),
            Cell::Number(fewest.unwrap_or(0) as i64),
            Cell::Measure(size(bytes)),
        ]
    });
    let columns = [
        ("topic", "topic"),
        ("partitions", "partitions"),
        ("replicas then", "replicas after"),
        ("to copy", "to copy"),
    ];
    titled_table(context, &columns, rows.collect())
}

/// Has the controller place no new replicas on a node. One that is down gets none anyway. Servers before
/// Kafka 4.3 cannot do that.
async fn cordon(admin: &Admin, node: i32, terminal: &mut Terminal) {
    match reassignment::set_cordon(admin, node, true).await {
        Ok(()) => {}
        Err(client_core::Error::Refused { code: ErrorCode::BrokerNotAvailable, .. }) => {}
        Err(client_core::Error::Refused { message, .. }) => terminal.print_error(format!(
            "could not cordon node {node} (cordoned.log.dirs), so new topics may still get \
             replicas on it: {message}"
        )),
        // It has gone down a moment ago.
        Err(error) => tracing::debug!("could not cordon node {node}: {error}"),
    }
}

/// Removes what [`cordon`] has set, so that a node with this id gets replicas if there is one again.
async fn uncordon(admin: &Admin, node: i32, terminal: &mut Terminal) {
    if let Err(error) = reassignment::uncordon_absent(admin, node).await {
        terminal.print_error(format!(
            "could not uncordon node {node}: {error}. Before you reuse its ID, run `ottla config \
             unset broker {node} cordoned.log.dirs`"
        ));
    }
}

/// Takes the vote from a node that has one. Returns false if it stays a voter, since the voters stand in
/// the configuration files.
///
/// A leader that removes itself resigns, often before it has responded, and its successor accepts no
/// change until it has committed a record. So each attempt reads the voters again.
pub(super) async fn remove_voter(admin: &Admin, node: i32) -> Result<bool, Error> {
    Ok(patiently(admin.cluster().env(), async || remove_voter_once(admin, node).await).await?)
}

async fn remove_voter_once(admin: &Admin, node: i32) -> Result<bool, client_core::Error> {
    let Some(quorum) = quorum_of(admin).await? else { return Ok(true) };
    let voters = &quorum.state.current_voters;
    let Some(voter) = voters.iter().find(|voter| voter.replica_id == node) else { return Ok(true) };
    // Only voters that can be removed have the id of their directory there.
    if voter.replica_directory_id == Uuid::ZERO {
        return Ok(false);
    }
    match admin.remove_voter(node, voter.replica_directory_id).await {
        Err(client_core::Error::Refused { code: ErrorCode::UnsupportedVersion, .. }) => Ok(false),
        // The client has repeated a request that took effect.
        Err(client_core::Error::Refused { code: ErrorCode::VoterNotFound, .. }) => Ok(true),
        done => done.map(|()| true),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_has_the_warehouse_until_a_shared_one_is_set() {
        let entry = |name: &str, value: &str| ConfigEntry {
            name: Str::copy_from(name),
            value: Some(Str::copy_from(value)),
            ..ConfigEntry::default()
        };
        assert_eq!(warehouse_broker(&[]), None);
        for (url, expected) in [("", Some(2)), ("s3://lake", None)] {
            let settings = [entry(WAREHOUSE_BROKER, "2"), entry("iceberg.warehouse.url", url)];
            assert_eq!(warehouse_broker(&settings), expected);
        }
    }
}
