//! Membership in a streams group (KIP-1071): the member sends its topology and the tasks that it
//! runs, and the coordinator responds with the tasks that it should run.

mod protocol;

use std::collections::BTreeSet;
use std::time::Duration;

use wire::Str;
use wire::messages::StreamsGroupHeartbeatRequest;

use crate::CallFuture;
use crate::cluster::Cluster;
use crate::consumer::{
    CommittedOffsets, GroupMetadata, TopicPartition, commit_offsets, committed_offsets,
};
use crate::error::{Error, check};
use crate::group_session::{GroupSession, LEAVING, is_loss};
use crate::lease::LEASE_MIN;
use crate::producer::Producer;
use crate::producer::ProducerConfig;
use protocol::StreamsProtocol;

/// The settings of a member.
#[derive(Debug, Clone, Default)]
pub struct StreamsMemberConfig {
    /// `application.id`.
    pub group_id: Str,
    /// Kept when the member rejoins. Empty for a random one.
    pub member_id: Str,
    /// The same for all members that share a state directory.
    pub process_id: Str,
    /// `max.poll.interval.ms`: the limit for revoking tasks, and for the time between two polls.
    pub rebalance_timeout: Duration,
    /// `application.server`.
    pub endpoint: Option<Endpoint>,
    pub rack_id: Option<Str>,
    pub client_tags: Vec<(Str, Str)>,
    pub topology_epoch: i32,
    pub subtopologies: Vec<Subtopology>,
}

/// The topics of a connected part of a topology.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subtopology {
    pub id: Str,
    /// Without repartition topics.
    pub source_topics: Vec<Str>,
    pub repartition_sink_topics: Vec<Str>,
    pub repartition_source_topics: Vec<InternalTopic>,
    pub changelog_topics: Vec<InternalTopic>,
    /// Sets of source and repartition source topics that need equal partition counts.
    pub copartition_groups: Vec<Vec<Str>>,
}

/// A topic that the coordinator creates for the application.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: Str,
    /// 0 lets the coordinator derive the count, and is required for changelogs.
    pub partitions: i32,
    /// 0 means the broker's default.
    pub replication_factor: i16,
    pub configs: Vec<(Str, Str)>,
}

/// The address at which an instance serves interactive queries.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Endpoint {
    pub host: Str,
    pub port: u16,
}

/// The source partitions of the tasks that run at an endpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EndpointPartitions {
    pub endpoint: Endpoint,
    pub active: Vec<TopicPartition>,
    pub standby: Vec<TopicPartition>,
}

/// Tasks, each as the id of its subtopology and its partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsTasks {
    pub active: BTreeSet<(Str, i32)>,
    pub standby: BTreeSet<(Str, i32)>,
    pub warmup: BTreeSet<(Str, i32)>,
}

/// A condition of the group that the coordinator reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamsStatus {
    StaleTopology,
    MissingSourceTopics,
    IncorrectlyPartitionedTopics,
    MissingInternalTopics,
    ShutdownApplication,
    AssignmentDelayed,
    MissingClientTags,
    Unknown(i8),
}

/// The last assignment that a member received from the coordinator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StreamsAssignment {
    /// The tasks that the member should run.
    pub target: StreamsTasks,
    /// The group's statuses, each with the coordinator's explanation.
    pub statuses: Vec<(StreamsStatus, String)>,
    pub endpoints: Vec<EndpointPartitions>,
    /// The group has removed this member: drop all tasks without a commit, then call
    /// [`StreamsMember::rejoin`].
    pub is_lost: bool,
}

/// A member of a streams group. Its heartbeats have their own task and connection. Dropping it stops
/// them without leaving the group.
pub struct StreamsMember(GroupSession<StreamsProtocol>);

impl StreamsMember {
    /// Starts to join the group.
    pub fn join(cluster: &Cluster, config: StreamsMemberConfig) -> Self {
        let (member_id, timeout) = (config.member_id.clone(), config.rebalance_timeout);
        let member =
            GroupMetadata { member_id, ..GroupMetadata::without_member(config.group_id.clone()) };
        Self(GroupSession::join(cluster, member, timeout, StreamsProtocol::new(config)))
    }

    /// Creates a producer with its own connections for the member's tasks. In a broker, one without
    /// transactions writes only while heartbeats succeed, and fails once the member has lost its
    /// membership.
    pub fn producer(&self, cluster: &Cluster, config: ProducerConfig) -> Producer {
        let lease = self.0.lease().filter(|_| config.transactional_id.is_none());
        let cluster = match lease {
            Some(_) => {
                Cluster::with_silence_max(cluster.env(), cluster.config().clone(), Some(LEASE_MIN))
            }
            None => cluster.separate(),
        };
        Producer::with_lease(&cluster, config, lease)
    }

    /// Returns the assignment if it has changed since the last call. A member that calls neither
    /// this nor [`changed`](Self::changed) within the rebalance timeout leaves the group.
    ///
    /// # Errors
    /// The group rejects the member permanently: an invalid topology, a missing ACL, or a broker
    /// without streams groups.
    pub fn poll(&self) -> Result<Option<StreamsAssignment>, Error> {
        let mut state = self.0.poll()?;
        let has_news = std::mem::take(&mut state.has_news);
        let is_lost = state.is_lost;
        if has_news {
            let protocol = &mut state.protocol;
            protocol.owned.active.extend(protocol.assignment.target.active.iter().cloned());
        }
        Ok(has_news.then(|| StreamsAssignment { is_lost, ..state.protocol.assignment.clone() }))
    }

    /// Waits until [`poll`](Self::poll) has something to return. Cancel safe.
    pub async fn changed(&self) {
        self.0.changed().await;
    }

    /// Reports the tasks that the member runs. An active task that [`poll`](Self::poll) has returned
    /// goes to another member only after it is missing here.
    pub fn set_owned(&self, tasks: StreamsTasks) {
        self.0.report(|protocol| std::mem::replace(&mut protocol.owned, tasks) != protocol.owned);
    }

    /// Rejoins after [`StreamsAssignment::is_lost`]. Until then, commits are rejected.
    pub fn rejoin(&self) {
        self.0.rejoin();
    }

    /// Requests a shutdown of all members of the group.
    pub fn request_shutdown(&self) {
        self.0.report(|protocol| !std::mem::replace(&mut protocol.requests_shutdown, true));
    }

    pub fn group_metadata(&self) -> GroupMetadata {
        self.0.member()
    }

    /// Returns the group's offsets, after pending transactions have ended. Omits partitions without
    /// one.
    ///
    /// # Errors
    /// The coordinator rejects the request, or does not respond within `default.api.timeout.ms`.
    pub fn committed<'a>(
        &'a self,
        partitions: &'a [TopicPartition],
    ) -> CallFuture<'a, CommittedOffsets> {
        Box::pin(async move {
            committed_offsets(self.0.cluster(), &self.0.member().group_id, partitions).await
        })
    }

    /// Commits offsets outside of a transaction.
    ///
    /// # Errors
    /// As [`committed`](Self::committed); see also [`Error::is_fenced`].
    pub fn commit<'a>(&'a self, offsets: &'a CommittedOffsets) -> CallFuture<'a, ()> {
        let cluster = self.0.cluster();
        Box::pin(self.0.as_member(move |member| async move {
            commit_offsets(cluster, &member, offsets).await
        }))
    }

    /// Adds offsets to the open transaction of a producer.
    ///
    /// # Errors
    /// As [`Producer::send_offsets_to_transaction`].
    pub fn send_offsets<'a>(
        &'a self,
        producer: &'a Producer,
        offsets: &'a CommittedOffsets,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let send = |member| async move { producer.try_send_offsets(offsets, &member).await };
            self.0.as_member(send).await.inspect_err(|error| producer.fail_transaction(error))
        })
    }

    /// Leaves the group, so that the other members get its tasks at once.
    ///
    /// # Errors
    /// The coordinator cannot be reached.
    pub fn leave(self) -> CallFuture<'static, ()> {
        Box::pin(self.0.leave())
    }
}

/// Removes a member, such as that of a killed process, from a streams group if it is in it.
///
/// # Errors
/// The coordinator rejects the request or cannot be reached.
pub fn remove_streams_member<'a>(
    cluster: &'a Cluster,
    group_id: &'a Str,
    member_id: Str,
) -> CallFuture<'a, ()> {
    Box::pin(async move {
        let request = StreamsGroupHeartbeatRequest {
            group_id: group_id.clone(),
            member_id,
            member_epoch: LEAVING,
            ..StreamsGroupHeartbeatRequest::default()
        };
        let leave = || async {
            let response = cluster.coordinator(group_id).await?.call(&request).await?;
            check(response.error_code, response.error_message.as_deref())
        };
        cluster.retrying(leave).await.or_else(|error| is_loss(&error).then_some(()).ok_or(error))
    })
}
