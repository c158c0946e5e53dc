//! `ottla cluster replace`: another node takes the place of one whose host or disk is lost.
//!
//! The steps are: wait for a new node if the others are too few, copy the lost node's replicas, hand
//! over its vote, and unregister it. The command stores nothing, and derives the next step from the
//! cluster's metadata. The registration goes last, so a run that was interrupted can be repeated.
//!
//! A voter of `controller.quorum.voters` cannot be removed. Its replacement has the same ID and
//! copies its replicas by itself, so the command only waits for that.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use client_core::{Admin, Quorum};
use kafka_tools::error::Error;
use reassignment::{Broker, Drained, Layout, Move, Survey, Voter};
use wire::{Str, Uuid};

use super::super::show::counted;
use super::super::{Context, Format, client_file};
use super::drain::{self, Drain};
use super::shortage::{Shortage, VOTERS};
use super::{Speed, cost_of, listed, nodes, patiently, print, quorum_of};

/// The pause between two surveys while the command waits for a node.
const SURVEY_PAUSE: Duration = Duration::from_secs(2);
/// An observer adds itself to the voters within seconds of a vacancy.
const VOTE_TIMEOUT: Duration = Duration::from_mins(1);
/// Well above the default of `broker.session.timeout.ms`.
const FENCING_TIMEOUT: Duration = Duration::from_mins(1);
/// Stands in a plan for the node that has not joined yet.
const NEW_NODE: i32 = i32::MAX;
const DRY_RUN: &str = "Dry run: nothing was changed. Add --execute to apply this plan.";

/// The options of `ottla cluster replace`.
#[derive(Debug, Args)]
pub struct Replace {
    /// The ID of the lost node.
    node: i32,
    /// Removes the node even if it has the only up-to-date replica of some partitions, or the
    /// Iceberg tables. The partitions get an unclean leader election, which loses records.
    #[arg(long)]
    accept_data_loss: bool,
    /// Removes the node even if its data directory has the Iceberg tables, which are lost with it.
    #[arg(long)]
    discard_tables: bool,
    #[command(flatten)]
    pub(super) speed: Speed,
}

/// The cluster at one moment, with the lost node in it.
struct State {
    survey: Survey,
    /// `None` for servers before Kafka 3.3.
    quorum: Option<Quorum>,
    /// If the lost node votes: the running brokers that have no controller role.
    broker_only: Vec<i32>,
    lost: Broker,
    host: String,
}

/// Voters have the role, and are not asked.
async fn brokers_without_controller_role(
    admin: &Admin,
    layout: &Layout,
    voters: &[i32],
) -> Result<Vec<i32>, client_core::Error> {
    const BROKER_RESOURCE: i8 = 4;
    let (keys, mut found) = ([Str::from_static("process.roles")], Vec::new());
    for Broker { id, .. } in layout.brokers().filter(|it| it.is_up && !voters.contains(&it.id)) {
        let names = [Str::from(id.to_string())];
        for (_, entries) in
            admin.describe_named_configs(Some(*id), BROKER_RESOURCE, &names, &keys).await?
        {
            // Without the permission, the wait for the vote at the end notices the shortage.
            let entries = client_core::unless_withheld(entries)?.unwrap_or_default();
            let roles = entries.first().and_then(|it| it.value.as_deref());
            found.extend(roles.is_some_and(|it| !it.contains("controller")).then_some(*id));
        }
    }
    Ok(found)
}

impl State {
    async fn of(context: &Context<'_>, node: i32) -> Result<Self, Error> {
        let admin = &context.admin;
        // This also waits until the controller has fenced a node that has only just failed.
        let survey = patiently(&context.env, async || Survey::of(admin).await).await;
        if survey.is_err() {
            // The quorum may have been lost meanwhile, which says more than a timeout.
            nodes::require_quorum(context).await?;
        }
        let survey = survey?;
        let quorum = patiently(&context.env, async || quorum_of(admin).await).await?;
        let lost = survey.layout.brokers().find(|it| it.id == node).cloned();
        let host = survey.brokers.iter().find(|it| it.broker_id == node);
        let Some((lost, host)) = lost.zip(host.map(|it| it.host.to_string())) else {
            return Err(Error::Refused(format!(
                "broker {node} does not exist, or has been replaced already; list the brokers with \
                 `ottla cluster`"
            )));
        };
        let mut state = Self { survey, quorum, broker_only: Vec::new(), lost, host };
        let voters = state.voters();
        if voters.contains(&node) {
            let layout = &state.survey.layout;
            let roles = async || brokers_without_controller_role(admin, layout, &voters).await;
            state.broker_only = patiently(&context.env, roles).await?;
        }
        Ok(state)
    }

    fn voters(&self) -> Vec<i32> {
        let voters = self.quorum.iter().flat_map(|it| &it.state.current_voters);
        voters.map(|it| it.replica_id).collect()
    }

    /// Only the voters of a dynamic quorum have a directory ID.
    fn is_static_voter(&self) -> bool {
        let mut voters = self.quorum.iter().flat_map(|it| &it.state.current_voters);
        voters.any(|it| it.replica_id == self.lost.id && it.replica_directory_id == Uuid::ZERO)
    }

    fn shortage(&self) -> Option<Shortage> {
        // Partitions without a leader move too, once their loss is accepted.
        let layout = &self.survey.layout;
        let partitions = layout.partitions().iter().chain(&self.survey.leaderless);
        let all = Layout::new(layout.brokers().cloned().collect(), partitions.cloned().collect());
        Shortage::of(&all, &self.voters(), &self.broker_only, self.lost.id)
    }

    /// Returns the moves, as they will be after a new node has joined if one has to.
    fn moves(&self) -> Drained {
        let layout = &self.survey.layout;
        let mut brokers: Vec<Broker> = layout.brokers().cloned().collect();
        if self.shortage().is_some() {
            let rack = self.lost.rack.clone();
            brokers.push(Broker { id: NEW_NODE, rack, is_up: true, is_cordoned: false });
        }
        reassignment::drain(&Layout::new(brokers, layout.partitions().to_vec()), self.lost.id)
    }

    /// Says how to start the new node.
    fn join_instruction(&self, is_secure: bool) -> String {
        let mut options = String::new();
        if let Some(rack) = &self.lost.rack {
            options += &format!(" --override broker.rack={rack}");
        }
        let voters = self.voters();
        if voters.len() > VOTERS && voters.contains(&self.lost.id) {
            options += " --override controller.quorum.auto.join.enable=true";
        }
        let member = self.survey.brokers.iter().find(|it| !it.is_fenced);
        let (host, port) = member.map_or(("HOST", 9092), |it| (it.host.as_str(), it.port));
        if is_secure {
            format!(
                "Copy node.properties from the data directory on {host} to the new host, and start \
                 Ottla there with `--join node.properties{options}`"
            )
        } else {
            format!("Start Ottla on the new host with `--join {host}:{port} --insecure{options}`")
        }
    }

    /// Names the brokers that run, but cannot take the lost node's replicas.
    fn cordoned(&self) -> Vec<String> {
        let brokers = self.survey.layout.brokers().filter(|it| it.is_up && it.is_cordoned);
        let notice = |it: &Broker| {
            format!("Broker {} takes no new replicas; `ottla doctor` may say why.", it.id)
        };
        brokers.map(notice).collect()
    }

    /// Counts the partitions with a leader in which the node is not in sync.
    fn lagging(&self) -> usize {
        let node = self.lost.id;
        let partitions = self.survey.topics.iter().flat_map(|it| &it.partitions);
        let own = partitions.filter(|it| it.leader_id >= 0 && it.replica_nodes.contains(&node));
        own.filter(|it| !it.isr_nodes.contains(&node)).count()
    }

    fn is_voting(&self) -> bool {
        let mut voters = self.quorum.iter().flat_map(|it| Voter::all(&it.state));
        voters.any(|it| it.id == self.lost.id && it.is_caught_up)
    }

    fn reject_running(&self) -> Result<(), Error> {
        if !self.lost.is_up {
            return Ok(());
        }
        let node = self.lost.id;
        Err(Error::Refused(format!(
            "node {node} is running, so it is not lost; to decommission it, use `ottla cluster \
             drain {node}`"
        )))
    }
}

impl Replace {
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        nodes::require_quorum(context).await?;
        wait_for_distinct_addresses(context).await?;
        let state = State::of(context, self.node).await?;
        if state.is_static_voter() {
            return Box::pin(self.wait_for_same_id(context, state)).await;
        }
        state.reject_running()?;
        let drain = Drain {
            node: self.node,
            accept_data_loss: self.accept_data_loss,
            discard_tables: self.discard_tables,
            speed: self.speed,
            reduce_replicas: false,
            is_replacement: true,
        };
        self.show_plan(context, &state, &drain)?;
        drain.check_warehouse(context, &state.survey).await?;
        if !self.speed.execute {
            return print(context, DRY_RUN);
        }
        context.terminal.flush()?;
        let planned = state.survey.layout.clone();
        Box::pin(self.wait_for_new_node(context, state)).await?;
        Box::pin(drain.empty(context, &planned)).await?;
        Box::pin(self.hand_over_vote(context)).await?;
        Box::pin(drain.remove(context)).await
    }

    fn show_plan(
        &self,
        context: &mut Context<'_>,
        state: &State,
        drain: &Drain,
    ) -> Result<(), Error> {
        let (node, drained) = (self.node, state.moves());
        drain::show(context, &drained)?;
        let mut steps = Vec::new();
        if let Some(shortage) = state.shortage() {
            let how = state.join_instruction(client_file::has_tls(&context.properties));
            steps.push(format!("Wait for a new node, because {shortage}. {how}."));
        }
        let cost = cost_of(&drained.moves, self.speed.throttle);
        if !drained.moves.is_empty() {
            steps.push(format!("Move its replicas to {}. {cost}", receivers(&drained)));
        }
        let begun = state.survey.begun().len();
        if begun > 0 {
            steps.push(format!(
                "Finish the reassignment of {}.",
                counted(begun as i64, "partition")
            ));
        }
        if state.voters().contains(&node) {
            steps.push("Give its vote in the controller quorum to another node.".to_owned());
        }
        steps.push("Remove it from the cluster.".to_owned());
        print(context, &format!("To replace node {node} ({}):", state.host))?;
        for (number, step) in (1..).zip(steps) {
            print(context, &format!("{number}. {step}"))?;
        }
        for notice in state.cordoned() {
            print(context, &notice)?;
        }
        for other in state.survey.layout.brokers().filter(|it| !it.is_up && it.id != node) {
            print(context, &format!("Broker {} is down too, and keeps its replicas.", other.id))?;
        }
        match drain.describe_loss(&state.survey) {
            Some(loss) => print(context, &loss),
            None => print(context, "No records are lost: its partitions have other leaders."),
        }
    }

    async fn wait_for_new_node(
        &self,
        context: &mut Context<'_>,
        mut state: State,
    ) -> Result<(), Error> {
        let mut told = BTreeSet::from_iter(state.cordoned());
        while let Some(shortage) = state.shortage() {
            let waiting = format!(
                "waiting for a new node: {shortage}. To go on without one, use `ottla cluster \
                 drain {}`",
                self.node
            );
            for notice in state.cordoned().into_iter().chain([waiting]) {
                if told.insert(notice.clone()) {
                    context.terminal.print_error(notice);
                }
            }
            context.env.sleep(SURVEY_PAUSE).await;
            state = State::of(context, self.node).await?;
            state.reject_running()?;
        }
        Ok(())
    }

    /// Removes the lost voter, and waits for its successor. Two voters do not survive the loss of
    /// either, so until then the node stays registered, and the command can be run again.
    async fn hand_over_vote(&self, context: &Context<'_>) -> Result<(), Error> {
        let admin = &context.admin;
        drain::remove_voter(admin, self.node).await?;
        let deadline = context.env.now() + VOTE_TIMEOUT;
        loop {
            let quorum = patiently(&context.env, async || quorum_of(admin).await).await?;
            if quorum.is_none_or(|it| it.state.current_voters.len() != VOTERS - 1) {
                return Ok(());
            }
            if context.env.now() >= deadline {
                return Err(Error::Refused(format!(
                    "the replicas of node {} have moved, but no node has taken its vote; add a third \
                     voter with `kafka-metadata-quorum add-controller`, and run the command again",
                    self.node
                )));
            }
            context.env.sleep(super::PAUSE).await;
        }
    }

    async fn wait_for_same_id(
        &self,
        context: &mut Context<'_>,
        mut state: State,
    ) -> Result<(), Error> {
        let (node, host) = (self.node, state.host.clone());
        if context.format == Format::Json {
            drain::show(context, &Drained::default())?;
        }
        let plan = format!(
            "Node {node} is in controller.quorum.voters, so its replacement keeps its ID:\n\
             1. Start the new node with the host name and the file of {host}, and an empty disk.\n\
             2. Wait until it has copied its replicas, and votes again."
        );
        print(context, &plan)?;
        if !self.speed.execute {
            return print(context, DRY_RUN);
        }
        context.terminal.flush()?;
        let mut told = String::new();
        loop {
            let awaited = match state.lagging() {
                _ if !state.lost.is_up => "to start".to_owned(),
                0 if state.is_voting() => break,
                0 => "to vote".to_owned(),
                count => format!("to copy {}", counted(count as i64, "partition")),
            };
            if awaited != told {
                context.terminal.print_error(format!("waiting for node {node} {awaited}"));
                told = awaited;
            }
            context.env.sleep(SURVEY_PAUSE).await;
            state = State::of(context, node).await?;
        }
        let mut lost = state.survey.leaderless;
        lost.retain(|it| it.replicas.contains(&node));
        if !lost.is_empty() {
            return Err(Error::Refused(format!(
                "node {node} has caught up, but its old disk had the only up-to-date replica of {}. \
                 If that disk cannot return, run the `lost.log.dirs` command in the node's log",
                listed(&lost)
            )));
        }
        context.terminal.print_error(format!("node {node} is in sync, and votes"));
        Ok(())
    }
}

/// A new node on the lost one's host responds at its address, so the lost one seems to run until the
/// controller has fenced it.
async fn wait_for_distinct_addresses(context: &Context<'_>) -> Result<(), Error> {
    let deadline = context.env.now() + FENCING_TIMEOUT;
    while context.env.now() < deadline {
        let describe = async || context.admin.describe_cluster(false).await;
        let brokers = patiently(&context.env, describe).await?.brokers;
        let addresses = BTreeSet::from_iter(brokers.iter().map(|it| (it.host.as_str(), it.port)));
        if addresses.len() == brokers.len() {
            break;
        }
        context.env.sleep(super::PAUSE).await;
    }
    Ok(())
}

/// Names the nodes that get replicas.
fn receivers(drained: &Drained) -> String {
    let ids: BTreeSet<i32> = drained.moves.iter().flat_map(Move::added).collect();
    let name = |id| if id == NEW_NODE { "the new node".to_owned() } else { format!("node {id}") };
    ids.into_iter().map(name).collect::<Vec<_>>().join(", ")
}
