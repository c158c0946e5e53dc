//! Membership with the consumer protocol (KIP-848): the coordinator sends a target assignment, and
//! the consumer revokes and adds only the partitions that differ.

use std::collections::BTreeSet;

use wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use wire::{Str, Uuid};

use super::offsets::{GroupMetadata, TopicPartition};
use super::partition::PartitionState;
use super::rebalance::GroupState;
use super::{Consumer, Rebalance};
use crate::error::{Error, check};
use crate::group_session::{Beat, GroupSession, JOINING, Protocol};

type Partitions = BTreeSet<(Uuid, i32)>;

/// The state that a member and the coordinator have exchanged in heartbeats.
#[derive(Default)]
pub(super) struct ConsumerHeartbeats {
    rebalance_timeout_ms: i32,
    assignor: Option<Str>,
    topics: Vec<Str>,
    target: Partitions,
    owned: Partitions,
}

impl ConsumerHeartbeats {
    /// Returns whether the member has partitions to revoke.
    pub(super) fn is_revoking(&self) -> bool {
        !self.owned.is_subset(&self.target)
    }
}

impl Protocol for ConsumerHeartbeats {
    type Request = ConsumerGroupHeartbeatRequest;

    fn request(&self, member: &GroupMetadata) -> Self::Request {
        let mut owned: Vec<TopicPartitions> = Vec::new();
        for &(topic_id, partition) in self.owned.iter().filter(|_| member.epoch != JOINING) {
            match owned.last_mut() {
                Some(topic) if topic.topic_id == topic_id => topic.partitions.push(partition),
                _ => owned.push(TopicPartitions {
                    topic_id,
                    partitions: vec![partition],
                    ..Default::default()
                }),
            }
        }
        ConsumerGroupHeartbeatRequest {
            group_id: member.group_id.clone(),
            member_id: member.member_id.clone(),
            member_epoch: member.epoch,
            instance_id: member.instance_id.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            subscribed_topic_names: Some(self.topics.clone()),
            server_assignor: self.assignor.clone(),
            topic_partitions: Some(owned),
            ..Default::default()
        }
    }

    fn apply(&mut self, response: ConsumerGroupHeartbeatResponse) -> Result<Beat, Error> {
        check(response.error_code, response.error_message.as_deref())?;
        let mut has_news = false;
        if let Some(assignment) = response.assignment {
            let target = assignment.topic_partitions.into_iter().flat_map(|topic| {
                topic.partitions.into_iter().map(move |partition| (topic.topic_id, partition))
            });
            has_news = std::mem::replace(&mut self.target, target.collect()) != self.target;
        }
        let interval_ms = response.heartbeat_interval_ms;
        Ok(Beat { epoch: response.member_epoch, interval_ms, has_news })
    }

    fn forget(&mut self) {
        self.target.clear();
        self.owned.clear();
    }
}

impl Consumer {
    /// Joins the group if necessary, and moves the assignment to the target.
    pub(super) async fn reconcile(&mut self, group_id: Str, announces: bool) -> Result<(), Error> {
        let topics = self.subscribed_topics();
        let GroupState::Reconciling(session) = &self.group_state else {
            let timeout = self.config.poll_interval_max;
            let heartbeats = ConsumerHeartbeats {
                rebalance_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
                assignor: self.config.remote_assignor.clone(),
                topics,
                ..ConsumerHeartbeats::default()
            };
            let instance_id = self.config.group_instance_id.clone();
            let member = GroupMetadata { instance_id, ..GroupMetadata::without_member(group_id) };
            let session = GroupSession::join(&self.cluster, member, timeout, heartbeats);
            self.group_state = GroupState::Reconciling(session);
            return Ok(());
        };
        session.report(|sent| std::mem::replace(&mut sent.topics, topics) != sent.topics);
        let (mut target, is_lost) = {
            let mut state = session.poll()?;
            state.has_news = false;
            (state.protocol.target.clone(), state.is_lost)
        };
        if is_lost {
            session.rejoin();
            let lost = std::mem::take(&mut self.assigned);
            if !lost.is_empty() {
                self.notify(Rebalance::Lost(lost.into_keys().collect()));
            }
            return Ok(());
        }
        let (count, mut wanted) = (target.len(), BTreeSet::new());
        target.retain(|&(id, partition)| {
            self.topics.name_of(id).is_some_and(|name| wanted.insert((name.clone(), partition)))
        });
        if target.len() < count || wanted.iter().any(|at| self.topics.leader(at).is_none()) {
            // The coordinator knows topics or partitions that are newer than the metadata.
            self.topics.stale(self.cluster.env().now() + self.config.retry_backoff);
        }
        // An announced revocation takes place even if the target has the partition again.
        let revoked = self.assigned.iter().filter(|(at, it)| it.is_revoking || !wanted.remove(*at));
        let revoked: Vec<_> = revoked.map(|(at, _)| at.clone()).collect();
        if announces && self.announce(&revoked) {
            return Ok(());
        }
        self.reassign(revoked, wanted).await;
        if let GroupState::Reconciling(session) = &self.group_state {
            session.report(|sent| std::mem::replace(&mut sent.owned, target) != sent.owned);
        }
        Ok(())
    }

    async fn reassign(&mut self, revoked: Vec<TopicPartition>, wanted: BTreeSet<TopicPartition>) {
        if !revoked.is_empty() {
            self.commit_or_warn().await;
            revoked.iter().for_each(|at| self.release(at));
            self.notify(Rebalance::Revoked(revoked));
        }
        if !wanted.is_empty() {
            self.assigned.extend(wanted.iter().map(|at| (at.clone(), PartitionState::default())));
            self.notify(Rebalance::Assigned(wanted.into_iter().collect()));
        }
    }
}
