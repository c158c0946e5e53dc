//! The state of a consumer in its group, and its changes.

use sorting::CollectMap as _;
use wire::Str;

use super::config::ConsumerProtocol;
use super::group::{self, Joined};
use super::joining::Joining;
use super::offsets::{GroupMetadata, TopicPartition};
use super::partition::PartitionState;
use super::reconcile::ConsumerHeartbeats;
use super::topics::PartitionCounts;
use super::{Consumer, Rebalance};
use crate::error::Error;
use crate::group_session::GroupSession;
use crate::membership::{AssignmentLease, GroupChange, Membership};

/// The relation between a consumer and its group.
#[derive(Default)]
pub(super) enum GroupState {
    #[default]
    Outside,
    /// The consumer is joining.
    Joining(Joining),
    /// The consumer is a member with assigned partitions.
    Member {
        membership: Box<Membership>,
        /// The number of partitions of each topic at the time of the assignment.
        counts: PartitionCounts,
    },
    /// The consumer uses the consumer protocol, which has no rounds of joins.
    Reconciling(GroupSession<ConsumerHeartbeats>),
}

impl GroupState {
    pub(super) fn metadata(&self, group_id: Str) -> GroupMetadata {
        match self {
            Self::Member { membership, .. } => GroupMetadata {
                group_id,
                member_id: membership.member_id().clone(),
                epoch: membership.generation_id(),
                instance_id: membership.instance_id().cloned(),
            },
            Self::Reconciling(session) => session.member(),
            Self::Outside | Self::Joining(_) => GroupMetadata::without_member(group_id),
        }
    }

    fn into_membership(self) -> Option<Membership> {
        match self {
            Self::Member { membership, .. } => Some(*membership),
            _ => None,
        }
    }

    /// Makes a member with the classic protocol rejoin, even with the same topics.
    pub(super) fn forget_subscription(&mut self) {
        match self {
            Self::Member { counts, .. } => counts.clear(),
            Self::Joining(_) => *self = Self::Outside,
            Self::Outside | Self::Reconciling(_) => {}
        }
    }

    /// Returns whether a member has to rejoin.
    pub(super) fn is_changing(&self, topics: &PartitionCounts) -> bool {
        match self {
            Self::Member { membership, counts } => {
                !matches!(membership.state(), GroupChange::Steady | GroupChange::Unconfirmed)
                    || counts != topics
            }
            Self::Reconciling(session) => session.state().protocol.is_revoking(),
            _ => false,
        }
    }

    /// Waits for a change: returns the result of a join that has ended, or `None` if the heartbeats
    /// report a change. Outside of a group it waits forever.
    pub(super) async fn changed(&mut self) -> Option<Result<Joined, Error>> {
        match self {
            Self::Outside => std::future::pending().await,
            Self::Joining(joining) => Some(joining.result().await),
            Self::Member { membership, .. } => {
                membership.changed().await;
                None
            }
            Self::Reconciling(session) => {
                session.changed().await;
                None
            }
        }
    }
}

impl Consumer {
    /// Returns the lease on the current assignment. Only the classic protocol has one.
    pub fn lease(&self) -> Option<AssignmentLease> {
        match &self.group_state {
            GroupState::Member { membership, .. } => membership.lease(),
            _ => None,
        }
    }

    /// Returns the names of the subscribed topics, as far as they are known.
    pub(super) fn subscribed_topics(&self) -> Vec<Str> {
        self.subscription.topics().unwrap_or_else(|| self.topics.counts().into_keys().collect())
    }

    /// Joins the group if necessary. With `announces`, a revocation takes two calls; see
    /// [`announce`](Self::announce).
    pub(super) async fn keep_membership(&mut self, announces: bool) -> Result<(), Error> {
        if !self.subscription.is_shared() {
            // The session of a former subscription would keep partitions that no member reads.
            if matches!(self.group_state, GroupState::Reconciling(_)) {
                self.group_state = GroupState::Outside;
            }
            return Ok(());
        }
        let Some(group_id) = self.config.group_id.clone() else { return Err(Error::NoGroup) };
        if self.config.group_protocol == ConsumerProtocol::Consumer {
            return Box::pin(self.reconcile(group_id, announces)).await;
        }
        let now = self.cluster.env().now();
        let is_member = match &self.group_state {
            GroupState::Joining(_) => return Ok(()),
            GroupState::Outside | GroupState::Reconciling(_) => false,
            GroupState::Member { membership, counts } => {
                membership.polled(now);
                match membership.state() {
                    GroupChange::Steady | GroupChange::Unconfirmed
                        if *counts == self.topics.counts()
                            && !self.assigned.values().any(|state| state.is_revoking) =>
                    {
                        return Ok(());
                    }
                    GroupChange::Steady | GroupChange::Unconfirmed | GroupChange::Rejoin => true,
                    GroupChange::Lost => false,
                    GroupChange::Fenced => {
                        let code = wire::ErrorCode::FencedInstanceId.code();
                        return Err(Error::refused(code, None));
                    }
                }
            }
        };
        let given_back = self.assignment();
        if is_member {
            if announces && self.announce(&given_back) {
                return Ok(());
            }
            // The member revokes its partitions, so it commits what it has read.
            self.commit_or_warn().await;
        }
        self.assigned.clear();
        if is_member {
            self.notify(Rebalance::Revoked(given_back));
        } else if !given_back.is_empty() {
            self.notify(Rebalance::Lost(given_back));
        }
        let topics = self.subscribed_topics();
        let membership = std::mem::take(&mut self.group_state).into_membership();
        let membership =
            membership.unwrap_or_else(|| group::member(&self.cluster, &self.config, group_id));
        let joining = Joining::start(&self.cluster, membership, topics, self.topics.counts());
        self.group_state = GroupState::Joining(joining);
        Ok(())
    }

    /// Marks partitions for revocation by the next poll. Returns false if all are marked already.
    pub(super) fn announce(&mut self, partitions: &[TopicPartition]) -> bool {
        for at in partitions {
            if let Some(state) = self.assigned.get_mut(at).filter(|state| !state.is_revoking) {
                state.is_revoking = true;
                self.revoking.push(at.clone());
            }
        }
        !self.revoking.is_empty()
    }

    /// Applies the assignment from a join.
    pub(super) fn apply_assignment(&mut self, joined: Result<Joined, Error>) -> Result<(), Error> {
        let joined = match joined {
            Ok(joined) => joined,
            Err(error) => {
                self.group_state = GroupState::Outside;
                return Err(error);
            }
        };
        self.assigned =
            joined.partitions.into_iter().map(|at| (at, PartitionState::default())).collect_map();
        self.notify(Rebalance::Assigned(self.assigned.keys().cloned().collect()));
        tracing::debug!(partitions = self.assigned.len(), "joined group");
        let counts = joined.counts;
        if counts != self.topics.counts() {
            // Either may be the older one.
            self.topics.stale(self.cluster.env().now());
        }
        self.group_state = GroupState::Member { membership: Box::new(joined.membership), counts };
        Ok(())
    }
}
