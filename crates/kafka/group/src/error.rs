//! Why a group coordinator rejects a request.

use wire::Str;

/// Why a request, or one item of it, is rejected. The broker maps every variant to an error code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The group id is empty (kafka-semantics 89).
    #[error("the group ID is empty")]
    InvalidGroupId,
    /// The session timeout is outside `group.min.session.timeout.ms` and
    /// `group.max.session.timeout.ms` (kafka-semantics 90).
    #[error("the session timeout is outside the range that the broker allows")]
    InvalidSessionTimeout,
    /// The member has to rejoin with the id in the response (kafka-semantics 91).
    #[error("the member must rejoin with its assigned member ID")]
    MemberIdRequired,
    /// No such member, or no such group for a request of a member (kafka-semantics 92).
    #[error("unknown member ID")]
    UnknownMemberId,
    /// Another member took over the group instance id (kafka-semantics 99).
    #[error("another member uses the same group.instance.id")]
    FencedInstanceId,
    /// The generation is not the group's current one (kafka-semantics 102, 104, 112).
    #[error("the generation ID is not the group's current generation")]
    IllegalGeneration,
    /// The group is rebalancing, and the member has to rejoin (kafka-semantics 102, 104, 112).
    #[error("the group is rebalancing")]
    RebalanceInProgress,
    /// The protocol type or the protocols do not match the group's (kafka-semantics 93).
    #[error("the member's protocols are incompatible with those of the group")]
    InconsistentGroupProtocol,
    /// The group has reached `group.max.size` (kafka-semantics 101).
    #[error("the group has reached its maximum size")]
    GroupMaxSizeReached,
    /// No such group (kafka-semantics 112, 120). The text is Apache Kafka's: DescribeGroups
    /// carries it.
    #[error("Group {0} not found.")]
    GroupIdNotFound(Str),
    /// The request is for another type of group. The text is Apache Kafka's: DescribeGroups carries
    /// it.
    #[error("Group {0} is not a classic group.")]
    NotClassicGroup(Str),
    /// The group has members (kafka-semantics 120).
    #[error("the group is not empty")]
    NonEmptyGroup,
    /// A member is subscribed to the topic whose offsets the request deletes (kafka-semantics 120).
    #[error("the group is subscribed to the topic")]
    GroupSubscribedToTopic,
    /// The metadata of a commit is longer than `offset.metadata.max.bytes` (kafka-semantics 114).
    #[error("the offset metadata is too large")]
    OffsetMetadataTooLarge,
    /// A transaction that is still open has a newer offset (kafka-semantics 117).
    #[error("an open transaction has a pending offset commit")]
    UnstableOffsetCommit,
    /// Offsets of the group are moving into or out of the trash. The client has to retry.
    #[error("a topic of the group is being deleted or restored")]
    OffsetsMoving,
    /// No such consumer group (kafka-semantics 124). The texts from here on are Apache Kafka's:
    /// responses carry them.
    #[error("Consumer group {0} not found.")]
    ConsumerGroupNotFound(Str),
    /// The group is of another type (kafka-semantics 124).
    #[error("Group {0} is not a consumer group.")]
    NotConsumerGroup(Str),
    /// The classic group cannot become a consumer group while it has members (kafka-semantics 124).
    #[error("{0}")]
    CannotUpgrade(String),
    /// The group is of another type (kafka-semantics 171).
    #[error("Group {0} is not a streams group.")]
    NotStreamsGroup(Str),
    /// No such member (kafka-semantics 125).
    #[error("Member {member_id} is not a member of group {group_id}.")]
    NotAMember { member_id: Str, group_id: Str },
    /// No member has the instance id (kafka-semantics 126).
    #[error("Instance id {0} is unknown.")]
    UnknownInstanceId(Str),
    /// The member's epoch is not the one that the group knows (kafka-semantics 125).
    #[error("{0}")]
    FencedMemberEpoch(String),
    /// Another member has the instance id (kafka-semantics 126).
    #[error("{0}")]
    FencedStaticMember(String),
    /// Another member has the instance id and did not leave (kafka-semantics 126).
    #[error("{0}")]
    UnreleasedInstanceId(String),
    /// The broker does not have the assignor (kafka-semantics 128).
    #[error("{0}")]
    UnsupportedAssignor(String),
    /// The pattern is not valid, or needs too much memory (kafka-semantics 132).
    #[error("{0}")]
    InvalidRegularExpression(String),
    /// The request contradicts itself (kafka-semantics 123).
    #[error("{0}")]
    InvalidRequest(&'static str),
    /// The group has reached `group.consumer.max.size` (kafka-semantics 134).
    #[error("The consumer group has reached its maximum capacity of {0} members.")]
    ConsumerGroupFull(usize),
    /// No such share group (kafka-semantics 158).
    #[error("Share group {0} not found.")]
    ShareGroupNotFound(Str),
    /// The group is of another type (kafka-semantics 158).
    #[error("Group {0} is not a share group.")]
    NotShareGroup(Str),
    /// The group has reached `group.share.max.size` (kafka-semantics 158).
    #[error("The share group has reached its maximum capacity of {0} members.")]
    ShareGroupFull(usize),
    /// The epoch is not the member's (kafka-semantics 113).
    #[error("the member epoch is stale")]
    StaleMemberEpoch,
    /// A member of a consumer group needs a newer version of the request (kafka-semantics 113).
    #[error(
        "OffsetCommit version 9 or above must be used by members using the consumer group protocol"
    )]
    UnsupportedVersion,
    /// The records of the request could not be written.
    #[error("cannot write the group state: {0}")]
    Write(#[from] coordinator::Error),
}
