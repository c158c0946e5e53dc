//! Group coordinators as pure machines: classic, consumer, streams and share groups, and committed
//! offsets.
//!
//! [`Shard`] is the machine, [`Request`] lists its requests, [`Record`] is what it stores.

mod bounded;
mod classic;
mod cluster;
mod consumer;
mod context;
mod embedded;
mod epoch;
mod error;
mod feed;
mod groups;
mod limits;
mod members;
mod offsets;
mod other;
mod pace;
mod part;
mod readers;
mod record;
mod request;
mod settings;
mod shard;
mod share;
mod state;
mod streams;
mod survey;
mod timer;
mod uncommitted;

pub use bounded::Bounded;
pub use classic::AfterWrite;
pub use classic::request::{
    Client, DescribeGroups, DescribedGroup, DescribedMember, Heartbeat, JoinAbilities, JoinGroup,
    JoinRefused, Joined, JoinedMember, LeaveGroup, Leaving, Left, Protocol, SyncGroup, Synced,
};
pub use cluster::{Cluster, ClusterChanged, ClusterView, Topic, TrashStatus};
pub use consumer::request::{
    ConsumerBeat, ConsumerHeartbeat, DescribeConsumerGroups, DescribedConsumer,
    DescribedConsumerGroup,
};
pub use consumer::{
    Assignor, Current, EpochPartitions, MemberState, Part as ConsumerPart, PatternReader,
    RegexesResolved, ResolveRegexes, Resolved, Subscription,
};
pub use epoch::{Epoch, Partitions, TargetEpoch};
pub use error::Error;
pub use feed::{ChangedGroup, ChangedOffsets, FeedPage, NoPage, ReadFeed};
pub use groups::{DeleteGroups, DeletedGroup, GroupType, ListGroups, ListedGroup};
pub use limits::{
    NEW_MEMBER_JOIN_TIMEOUT_MS, PENDING_MEMBERS_MAX, STREAMS_TASKS_MAX, SUBTOPOLOGIES_MAX,
    TOPOLOGY_ITEMS_MAX,
};
pub use offsets::CommittedOffset;
pub use offsets::expired::EXPIRED_STATE;
pub use offsets::request::{
    CommitOffsets, CommitPartition, CommitTopic, CommittedTopic, DeleteOffsets, DeletedTopic,
    FetchOffsets, FetchTopic, FetchedTopic, RestoreOffsets, TopicsDeleted, TxnCommitOffsets,
};
pub use offsets::track::{OffsetChange, TrackOffsets, TrackedOffsets};
pub use offsets::trash::TrashKey;
pub use part::Part;
pub use readers::{CheckCommits, CheckedCommits, CheckedOffset, CommitStatus};
pub use record::Record;
pub use request::{Request, Response};
pub use settings::{ConsumerSettings, Settings, ShareSettings};
pub use shard::{GROUP_TOPIC, Shard};
pub use share::request::{
    AlterStates, Altered, AlteredTopic, BeginStates, DeleteStates, DescribeShareGroups,
    DescribedShareGroup, DescribedShareMember, EndStates, KeepStates, ListStates, NotDeleted,
    ShareBeat, ShareHeartbeat, StatesBegun, StatesDeleted,
};
pub use share::{
    Current as ShareCurrent, Part as SharePart, States as ShareStates,
    Subscription as ShareSubscription, Tracked,
};
pub use streams::{
    ActiveTasks, AssignedTasks, CopartitionGroup, CurrentAssignment, DescribeStreamsGroups,
    DescribedStreamsGroup, DescribedStreamsMember, DescribedSubtopology, Endpoint,
    EndpointPartitions, GroupHead, InternalTopic, MemberMetadata,
    MemberState as StreamsMemberState, NodeKind, OffsetList, OffsetSums, Part as StreamsPart,
    StreamsBeat, StreamsHeartbeat, StreamsRefused, StreamsSettings, StreamsStatus, Subtopology,
    TaskList, TaskOffsets, TaskSets, Tasks, Topology, TopologyDescription, TopologyError,
    TopologyNode, TopologyTopic, UpdateDescription,
};
pub use survey::{Survey, SurveyPage, SurveyedGroup};
pub use timer::Timer;
