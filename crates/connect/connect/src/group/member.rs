//! This worker as a member of its group: it joins, runs what it is given, and decides if it leads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Cluster, Error, GroupChange, GroupConfig, GroupProtocol, JoinedMembers, Membership,
    node_of_classic_member,
};
use env::Env;
use parking_lot::{Mutex, MutexGuard};
use sorting::CollectMap as _;
use wire::{ErrorCode, Str};

use super::assignor::{Assignor, Round};
use super::protocol::{Assignment, PROTOCOLS, Units, WorkerState};
use super::{Group, MemberStatus, Owners, Phase};
use crate::herder::Herder;

pub(crate) const PROTOCOL_TYPE: Str = Str::from_static("connect");
/// The pause after an error.
const PAUSE: Duration = Duration::from_secs(1);

/// How a worker takes part.
#[derive(Clone, Debug)]
pub(crate) struct MemberSettings {
    pub(crate) config: GroupConfig,
    /// `scheduled.rebalance.max.delay.ms`
    pub(crate) delay_max: i32,
    /// The highest version that `connect.protocol` allows.
    pub(crate) version_max: i16,
    /// The address of this worker's REST interface.
    pub(crate) url: String,
}

impl MemberSettings {
    pub(crate) fn group(
        id: &str,
        (session, heartbeat, rebalance): (Duration, Duration, Duration),
    ) -> GroupConfig {
        GroupConfig {
            group_id: Str::copy_from(id),
            instance_id: None,
            protocol_type: PROTOCOL_TYPE,
            session_timeout: session,
            heartbeat_interval: heartbeat,
            rebalance_timeout: rebalance,
            poll_interval_max: None,
            retry_backoff: Duration::from_millis(100),
        }
    }
}

/// What the member and the leader in it remember.
struct Protocol {
    herder: Herder,
    settings: MemberSettings,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    current: Assignment,
    units: Units,
    assignor: Assignor,
    owners: Arc<Owners>,
}

/// Takes part in the group until the worker leaves it.
pub(crate) async fn take_part(
    herder: Herder,
    group: Group,
    cluster: Cluster,
    settings: MemberSettings,
) {
    let mut membership = Membership::new(&cluster, settings.config.clone());
    let protocol = Protocol { herder, settings, state: Mutex::default() };
    tokio::select! {
        biased;
        () = group.reached(Phase::Leaving) => {}
        () = follow_assignments(cluster.env(), &protocol, &group, &mut membership) => {}
    }
    if let Err(error) = membership.leave("the worker is stopping").await {
        tracing::debug!("cannot leave group {}: {error}", membership.group_id());
    }
    group.phase.send_replace(Phase::Left);
}

async fn follow_assignments(
    env: &Env,
    protocol: &Protocol,
    group: &Group,
    membership: &mut Membership,
) {
    loop {
        let has_units = !protocol.state().units.is_empty();
        let config = &protocol.settings.config;
        // A join sends no heartbeats and retries without end, so the group may go on unnoticed.
        let joined = tokio::select! {
            biased;
            joined = membership.join_unless_lost(protocol) => joined.transpose(),
            () = env.sleep(config.rebalance_timeout + config.session_timeout), if has_units => None,
        };
        let Some(joined) = joined else {
            if has_units {
                let id = &config.group_id;
                tracing::warn!("lost group {id} during a rebalance; stopping all tasks");
            }
            protocol.give_up(group).await;
            continue;
        };
        let assignment = match joined {
            Ok(assignment) => assignment,
            Err(error) => {
                tracing::warn!("cannot join group {}: {error}", membership.group_id());
                protocol.give_up(group).await;
                env.sleep(PAUSE * 5).await;
                continue;
            }
        };
        let decoded = Assignment::decode(assignment.bytes);
        let decoded = match decoded {
            Ok(decoded) => decoded,
            Err(error) => {
                tracing::warn!("cannot parse the leader's assignment: {error}");
                env.sleep(PAUSE).await;
                continue;
            }
        };
        let is_eager = &*assignment.protocol == "default";
        let delay = match protocol.apply(group, membership, decoded, is_eager).await {
            After::JoinAgain => {
                if may_be_replaced(membership.state()) {
                    protocol.give_up(group).await;
                }
                continue;
            }
            After::Stay(delay) => delay,
        };
        let scheduled = async {
            match delay {
                Some(delay) => env.sleep(delay).await,
                None => std::future::pending().await,
            }
        };
        let change = tokio::select! {
            biased;
            change = membership.changed() => change,
            () = group.rejoin.notified() => GroupChange::Rejoin,
            () = scheduled => GroupChange::Rejoin,
        };
        if is_eager || may_be_replaced(change) {
            protocol.give_up(group).await;
        }
    }
}

/// Returns whether other workers may have been given this worker's tasks.
fn may_be_replaced(change: GroupChange) -> bool {
    matches!(change, GroupChange::Lost | GroupChange::Unconfirmed)
}

enum After {
    JoinAgain,
    Stay(Option<Duration>),
}

impl Protocol {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Stops everything, as somebody who is no member.
    async fn give_up(&self, group: &Group) {
        {
            let mut state = self.state();
            state.current = Assignment::default();
            state.units.clear();
        }
        group.standing.send_replace(Arc::default());
        self.herder.reconcile().await;
    }

    async fn apply(
        &self,
        group: &Group,
        membership: &Membership,
        assignment: Assignment,
        is_eager: bool,
    ) -> After {
        let worker = self.herder.worker();
        // As in Kafka, a rebalance is timed from the assignment.
        let began = worker.env().now();
        // After this time, the heartbeats tell whether the worker has lost its group.
        let config = &self.settings.config;
        let limit = config.session_timeout + 2 * config.heartbeat_interval;
        let Ok(read) = tokio::time::timeout(limit, self.herder.worker().configs().catch_up()).await
        else {
            tracing::warn!("cannot read connector configs within {limit:?}");
            return After::JoinAgain;
        };
        if let Err(error) = read {
            tracing::warn!("cannot read connector configs: {error}");
            tokio::time::sleep(PAUSE).await;
            return After::JoinAgain;
        }
        if assignment.is_behind {
            return After::JoinAgain;
        }
        if let Some(support) = &worker.settings().transaction_support {
            support.set_has_only_nodes(assignment.has_only_nodes);
        }
        let has_revoked = !assignment.revoked.is_empty();
        let delay = u64::try_from(assignment.delay).ok().filter(|delay| *delay > 0);
        let standing = {
            let mut state = self.state();
            if is_eager {
                state.units.clear();
            }
            let revoked = &assignment.revoked;
            state.units.retain(|unit| !revoked.contains(unit));
            state.units.extend(assignment.assigned.iter().cloned());
            let is_leader = assignment.leader == membership.member_id().as_str();
            let standing = MemberStatus {
                is_member: true,
                is_leader,
                leader_url: assignment.leader_url.clone(),
                leader_node: node_of_classic_member(&assignment.leader),
                generation: membership.generation_id(),
                units: state.units.clone(),
                owners: if is_leader { Arc::clone(&state.owners) } else { Arc::default() },
            };
            state.current = assignment;
            standing
        };
        tracing::info!(
            units = standing.units.len(),
            leader = standing.leader_url,
            "joined the worker group"
        );
        group.standing.send_replace(Arc::new(standing));
        self.herder.renew_session_key().await;
        self.herder.reconcile().await;
        worker.meter().rebalanced(worker.env().now() - began, worker.env().clock().wall_ms());
        // What was taken away here is given to others in the next round.
        if has_revoked { After::JoinAgain } else { After::Stay(delay.map(Duration::from_millis)) }
    }
}

impl GroupProtocol for Protocol {
    fn offers(&self) -> Result<Vec<(Str, Bytes)>, Error> {
        let state = self.state();
        let worker = WorkerState {
            url: self.settings.url.clone(),
            offset: self.herder.worker().configs().state().offset,
            units: state.units.clone(),
        };
        let allowed =
            PROTOCOLS.into_iter().filter(|(_, version)| *version <= self.settings.version_max);
        allowed
            .map(|(name, version)| {
                Ok((Str::from_static(name), worker.encode(version, &state.current)?))
            })
            .collect()
    }

    async fn assign(&self, members: JoinedMembers) -> Result<BTreeMap<Str, Bytes>, Error> {
        let mut workers: BTreeMap<String, WorkerState> = BTreeMap::new();
        for member in members.members {
            workers.insert(member.id.to_string(), WorkerState::decode(member.metadata)?);
        }
        let known = PROTOCOLS.into_iter().find(|(name, _)| *name == &*members.protocol);
        let unknown = || Error::refused(ErrorCode::InconsistentGroupProtocol.code(), None);
        let (_, version) = known.ok_or_else(unknown)?;
        let offset = workers.values().map(|worker| worker.offset).max().unwrap_or_default();
        let configs = self.herder.worker().configs();
        let is_behind = configs.state().offset < offset && {
            let caught_up = configs.catch_up().await.is_ok();
            !caught_up || configs.state().offset < offset
        };
        let leader = members.leader.to_string();
        let leader_url = workers.get(&leader).map(|leader| leader.url.clone()).unwrap_or_default();
        let mut base =
            Assignment { is_behind, leader, leader_url, offset, ..Assignment::default() };
        base.has_only_nodes = workers.keys().all(|id| node_of_classic_member(id).is_some());
        let mut state = self.state();
        let round = if is_behind {
            Round::default()
        } else {
            let offset = configs.state().offset;
            tracing::debug!(workers = workers.len(), offset, "this worker is the group leader");
            let configured = configs.state().units();
            let mut running: BTreeMap<String, Units> =
                workers.iter().map(|(id, worker)| (id.clone(), worker.units.clone())).collect_map();
            if version == 0 {
                // In this version everything has been stopped before.
                running.values_mut().for_each(Units::clear);
                state.assignor = Assignor::default();
            }
            let now = self.herder.worker().env().clock().wall_ms();
            let delay_max = if version == 0 { 0 } else { self.settings.delay_max };
            let round = state.assignor.assign(&configured, &running, (now, delay_max));
            state.owners = Arc::new(owners(&workers, &running, &round));
            round
        };
        let assignments = workers.keys().map(|id| {
            let change = round.changes.get(id).cloned().unwrap_or_default();
            let assignment = Assignment {
                assigned: change.assigned,
                revoked: change.revoked,
                delay: round.delay,
                ..base.clone()
            };
            Ok((Str::copy_from(id), assignment.encode(version)?))
        });
        assignments.collect()
    }
}

/// The addresses of the workers that run something after a round.
fn owners(
    workers: &BTreeMap<String, WorkerState>,
    running: &BTreeMap<String, Units>,
    round: &Round,
) -> Owners {
    let mut owners = Vec::new();
    for (id, worker) in workers {
        let url: Arc<str> = worker.url.as_str().into();
        let change = round.changes.get(id).cloned().unwrap_or_default();
        let stays =
            running.get(id).into_iter().flatten().filter(|unit| !change.revoked.contains(unit));
        for unit in stays.chain(&change.assigned) {
            owners.push((unit.clone(), Arc::clone(&url)));
        }
    }
    Owners::from_iter(owners)
}
