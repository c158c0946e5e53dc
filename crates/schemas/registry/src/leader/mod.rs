//! Which of several registries writes: the group protocol `sr`, in which Confluent's registry can
//! be a member, too.
//!
//! A node's registry is eligible only while no registry of another product is. That one would forward
//! its clients' writes to a leader with other settings, and which it may not be able to reach.

mod identity;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client_core::{
    Admin, Cluster, Error, GroupConfig, GroupProtocol, JoinedMembers, Membership,
    node_of_classic_member,
};
use env::Task;
use sorting::CollectMap as _;
use tokio::sync::{Mutex, Notify, RwLock, watch};
use wire::{ErrorCode, Str};

pub(crate) use identity::Identity;
use identity::{Assignment, elect};

use crate::relay;

const PROTOCOL_TYPE: Str = Str::from_static("sr");
const PROTOCOL: Str = Str::from_static("v0");
/// `kafkagroup.session.timeout.ms`
const SESSION: Duration = Duration::from_secs(10);
/// `kafkagroup.heartbeat.interval.ms`
const HEARTBEAT: Duration = Duration::from_secs(3);
/// The registries beside brokers join with their first request, which waits until the other members
/// notice the rebalance. So does a write after the leader's broker was fenced.
const EMBEDDED_HEARTBEAT: Duration = Duration::from_millis(500);
/// `kafkagroup.rebalance.timeout.ms`
const REBALANCE: Duration = Duration::from_mins(5);
const DESCRIBE_WAIT_MAX: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(200);

/// Who writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    /// That is being decided.
    Unknown,
    /// This registry. The number grows each time it becomes the leader.
    This(u64),
    Other(OtherLeader),
    /// No member may be one.
    None,
}

/// Another registry that writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OtherLeader {
    pub(crate) identity: Identity,
    /// Its id in the group.
    pub(crate) member_id: Str,
}

/// A registry that joins the group.
pub(crate) struct Candidate {
    pub(crate) identity: Identity,
    /// Set if it receives forwarded requests over the relay topic.
    pub(crate) relay_client_id: Option<String>,
    /// Shared by its writes in flight.
    pub(crate) writes: Arc<RwLock<()>>,
    /// Called each time it becomes the leader.
    pub(crate) elected: Box<dyn Fn() + Send + Sync>,
}

/// The membership in the group; it ends when this is dropped.
pub(crate) struct Election {
    cluster: Cluster,
    group_id: Str,
    leader: watch::Receiver<Leader>,
    /// Lets this registry join again at once.
    again: Arc<Notify>,
    /// Held while a registry is taken out.
    removing: Mutex<()>,
    task: Task<()>,
}

impl Drop for Election {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Election {
    /// Joins the group.
    pub(crate) fn start(cluster: &Cluster, group_id: &str, candidate: Candidate) -> Self {
        let Candidate { identity, relay_client_id, writes, elected } = candidate;
        let (sender, leader) = watch::channel(Leader::Unknown);
        let (group_id, again) = (Str::copy_from(group_id), Arc::new(Notify::new()));
        let config = GroupConfig {
            group_id: group_id.clone(),
            instance_id: None,
            protocol_type: PROTOCOL_TYPE,
            session_timeout: SESSION,
            heartbeat_interval: if relay_client_id.is_some() || cluster.config().node_id.is_some() {
                EMBEDDED_HEARTBEAT
            } else {
                HEARTBEAT
            },
            rebalance_timeout: REBALANCE,
            poll_interval_max: None,
            retry_backoff: PAUSE,
        };
        // A join waits for other members, and answers come in order: no other request may wait
        // behind it.
        let mut client = cluster.config().clone();
        let product = client.node_id.map(|_| client.client_id.clone());
        client.client_id = relay_client_id.unwrap_or(client.client_id);
        let cluster = Cluster::new(cluster.env(), client);
        let member = Member {
            membership: Membership::new(&cluster, config),
            cluster: cluster.clone(),
            identity,
            product,
            leader: sender,
            again: Arc::clone(&again),
            writes,
            elected,
            terms: 0,
        };
        let task = cluster.env().spawn("elect a registry", member.run());
        Self { cluster, group_id, leader, again, removing: Mutex::default(), task }
    }

    /// Takes a registry out of the group whose process has ended, so that the others need not wait
    /// until its session does. If it lives after all, it learns that with its next heartbeat, and
    /// joins again.
    pub(crate) async fn remove(&self, gone: &OtherLeader) {
        // Several requests may notice it.
        let _removing = self.removing.lock().await;
        let gone_leads = Leader::Other(gone.clone());
        if self.now() != gone_leads {
            return;
        }
        tracing::warn!(
            "the leader at {} refuses connections; electing another one",
            gone.identity.url()
        );
        let reason = "nothing listens at its address";
        let member_id = gone.member_id.clone();
        let removed = client_core::remove_member(&self.cluster, &self.group_id, member_id, reason);
        if let Err(error) = removed.await {
            tracing::debug!("cannot remove a member from the group: {error}");
        }
        self.again.notify_waiters();
        let mut leader = self.leader.clone();
        let noticed = leader.wait_for(|leader| *leader != gone_leads);
        _ = tokio::time::timeout(SESSION, noticed).await;
    }

    /// Waits until somebody may write, for at most `limit`.
    pub(crate) async fn leader(&self, limit: Duration) -> Leader {
        let mut leader = self.leader.clone();
        let known = leader.wait_for(|leader| *leader != Leader::Unknown);
        match tokio::time::timeout(limit, known).await {
            Ok(Ok(leader)) => leader.clone(),
            _ => Leader::Unknown,
        }
    }

    /// Waits until an election has ended with another result than `old`.
    pub(crate) async fn replaced(&self, old: &OtherLeader) {
        let mut leader = self.leader.clone();
        let is_replaced = |leader: &Leader| match leader {
            Leader::Unknown => false,
            Leader::Other(other) => other != old,
            Leader::This(_) | Leader::None => true,
        };
        _ = leader.wait_for(is_replaced).await;
    }

    /// Leaves the group for good.
    pub(crate) async fn resign(&self) {
        self.task.abort();
        _ = self.leader.clone().wait_for(|leader| *leader == Leader::Unknown).await;
    }

    /// Who writes at this moment.
    pub(crate) fn now(&self) -> Leader {
        self.leader.borrow().clone()
    }
}

struct Member {
    cluster: Cluster,
    membership: Membership,
    identity: Identity,
    /// In a node, the client ID that Ottla's standalone registries have too.
    product: Option<String>,
    leader: watch::Sender<Leader>,
    again: Arc<Notify>,
    writes: Arc<RwLock<()>>,
    elected: Box<dyn Fn() + Send + Sync>,
    terms: u64,
}

impl Member {
    async fn run(mut self) {
        loop {
            match self.join().await {
                Ok(assignment) => {
                    let leader = self.leader_of(&assignment);
                    let writes = matches!(leader, Leader::This(_));
                    self.leader.send_replace(leader);
                    if writes {
                        (self.elected)();
                    }
                    // Any change means that the others may have chosen somebody else by now.
                    tokio::select! {
                        biased;
                        _ = self.membership.changed() => {}
                        () = self.again.notified() => {}
                    }
                    self.leader.send_replace(Leader::Unknown);
                    // The group elects nobody before this member has rejoined.
                    drop(self.writes.write().await);
                }
                Err(error) => {
                    let group = self.membership.group_id();
                    tracing::warn!("cannot join group {group}: {error}");
                    self.cluster.env().sleep(PAUSE * 5).await;
                }
            }
        }
    }

    /// Takes part in elections until one stands, and returns its result.
    async fn join(&mut self) -> Result<Bytes, Error> {
        // This only saves a round, so a coordinator that hangs must not delay a failover.
        let before = tokio::time::timeout(DESCRIBE_WAIT_MAX, self.has_other_product()).await;
        if !matches!(before, Ok(Ok(true))) {
            let assignment = self.membership.join(&self.identity).await?.bytes;
            // The other registry may have joined in the same round.
            let is_elected = Assignment::leader_in(&assignment).as_deref()
                == Some(self.membership.member_id().as_str());
            if !is_elected || !self.has_other_product().await? {
                return Ok(assignment);
            }
        }
        let assignment = self.membership.join(&self.identity.ineligible()).await?.bytes;
        if Assignment::leader_in(&assignment).is_some() {
            return Ok(assignment);
        }
        // The others have left, or are not eligible themselves.
        Ok(self.membership.join(&self.identity).await?.bytes)
    }

    /// Whether this registry is in a node, and its group has a member that is not Ottla's.
    async fn has_other_product(&self) -> Result<bool, Error> {
        let Some(product) = &self.product else { return Ok(false) };
        let admin = Admin::new(&self.cluster);
        let members = match admin.describe_classic_group(self.membership.group_id()).await {
            Err(Error::Refused { code: ErrorCode::GroupIdNotFound, .. }) => return Ok(false),
            described => described?.members,
        };
        Ok(members.iter().any(|member| {
            node_of_classic_member(&member.member_id).is_none()
                && !relay::is_used_by(&member.member_id)
                && *member.client_id != **product
        }))
    }

    fn leader_of(&mut self, assignment: &[u8]) -> Leader {
        let assignment: Assignment = match serde_json::from_slice(assignment) {
            Ok(assignment) => assignment,
            Err(error) => {
                tracing::error!("cannot parse the group's assignment: {error}");
                return Leader::None;
            }
        };
        if assignment.error != 0 {
            tracing::error!(
                "several Schema Registry instances in group {} have the same URL; writes are \
                 disabled until each has its own host.name",
                self.membership.group_id()
            );
            return Leader::None;
        }
        let is_this = assignment.master.as_deref() == Some(self.membership.member_id().as_str());
        match assignment.master_identity {
            Some(_) if is_this => {
                self.terms += 1;
                tracing::info!("this schema registry is the leader");
                Leader::This(self.terms)
            }
            Some(identity) => {
                tracing::info!("the schema registry at {} is the leader", identity.url());
                let member_id = Str::copy_from(assignment.master.as_deref().unwrap_or_default());
                Leader::Other(OtherLeader { identity, member_id })
            }
            None => Leader::None,
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.leader.send_replace(Leader::Unknown);
        self.membership.leave_in_background("the registry is shutting down");
    }
}

impl GroupProtocol for Identity {
    fn offers(&self) -> Result<Vec<(Str, Bytes)>, Error> {
        Ok(vec![(PROTOCOL, serde_json::to_vec(self).unwrap_or_default().into())])
    }

    /// Decides who writes.
    async fn assign(&self, joined: JoinedMembers) -> Result<BTreeMap<Str, Bytes>, Error> {
        let members = joined.members.iter().filter_map(|member| {
            let identity = serde_json::from_slice::<Identity>(&member.metadata);
            identity.ok().map(|identity| (member.id.to_string(), identity))
        });
        let assignment = elect(&members.collect::<Vec<_>>());
        let assignment = Bytes::from(serde_json::to_vec(&assignment).unwrap_or_default());
        Ok(joined.members.into_iter().map(|member| (member.id, assignment.clone())).collect_map())
    }
}
