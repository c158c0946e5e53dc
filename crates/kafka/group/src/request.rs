//! The table of requests.

use wire::Str;

use crate::classic::request::{
    DescribeGroups, DescribedGroup, Heartbeat, JoinGroup, JoinRefused, Joined, LeaveGroup, Left,
    SyncGroup, Synced,
};
use crate::cluster::ClusterChanged;
use crate::consumer::RegexesResolved;
use crate::consumer::request::{
    ConsumerBeat, ConsumerHeartbeat, DescribeConsumerGroups, DescribedConsumerGroup,
};
use crate::epoch::Partitions;
use crate::error::Error;
use crate::feed::{FeedPage, NoPage, ReadFeed};
use crate::groups::{DeleteGroups, DeletedGroup, Group, ListGroups, ListedGroup};
use crate::offsets::request::{
    CommitOffsets, CommittedTopic, DeleteOffsets, DeletedTopic, FetchOffsets, FetchedTopic,
    RestoreOffsets, TopicsDeleted, TxnCommitOffsets,
};
use crate::offsets::track::{TrackOffsets, TrackedOffsets, tracked};
use crate::readers::{CheckCommits, CheckedCommits};
use crate::settings::Settings;
use crate::shard::Shard;
use crate::share::request::{
    AlterStates, Altered, BeginStates, DeleteStates, DescribeShareGroups, DescribedShareGroup,
    EndStates, KeepStates, ListStates, ShareBeat, ShareHeartbeat, StatesBegun, StatesDeleted,
};
use crate::state::State;
use crate::streams::{
    DescribeStreamsGroups, DescribedStreamsGroup, StreamsBeat, StreamsHeartbeat, StreamsRefused,
    UpdateDescription,
};
use crate::survey::{Survey, SurveyPage};

coordinator::requests! {
    Shard:
    JoinGroup(JoinGroup) -> Result<Joined, JoinRefused>;
    SyncGroup(SyncGroup) -> Result<Synced, Error>;
    Heartbeat(Heartbeat) -> Result<(), Error>;
    LeaveGroup(LeaveGroup) -> Result<Vec<Left>, Error>;
    DescribeGroups(DescribeGroups) -> Vec<Result<DescribedGroup, Error>>;
    ListGroups(ListGroups) -> Vec<ListedGroup>;
    DeleteGroups(DeleteGroups) -> Vec<DeletedGroup>;
    CommitOffsets(CommitOffsets) -> Result<Vec<CommittedTopic>, Error>;
    TxnCommitOffsets(TxnCommitOffsets) -> Result<Vec<CommittedTopic>, Error>;
    RestoreOffsets(RestoreOffsets) -> Result<Vec<CommittedTopic>, Error>;
    FetchOffsets(FetchOffsets) -> Result<Vec<FetchedTopic>, Error>;
    DeleteOffsets(DeleteOffsets) -> Result<Vec<DeletedTopic>, Error>;
    TopicsDeleted(TopicsDeleted) -> ();
    ClusterChanged(ClusterChanged) -> ();
    ConsumerHeartbeat(ConsumerHeartbeat) -> Result<ConsumerBeat, Error>;
    DescribeConsumerGroups(DescribeConsumerGroups) -> Vec<Result<DescribedConsumerGroup, Error>>;
    RegexesResolved(RegexesResolved) -> ();
    StreamsHeartbeat(StreamsHeartbeat) -> Result<StreamsBeat, StreamsRefused>;
    DescribeStreamsGroups(DescribeStreamsGroups) -> Vec<Result<DescribedStreamsGroup, Error>>;
    UpdateDescription(UpdateDescription) -> Result<(), StreamsRefused>;
    ShareHeartbeat(ShareHeartbeat) -> Result<ShareBeat, Error>;
    DescribeShareGroups(DescribeShareGroups) -> Vec<Result<DescribedShareGroup, Error>>;
    StatesBegun(StatesBegun) -> ();
    KeepStates(KeepStates) -> Result<Option<BeginStates>, Error>;
    ListStates(ListStates) -> Result<Partitions, Error>;
    AlterStates(AlterStates) -> Altered;
    DeleteStates(DeleteStates) -> Result<EndStates, Error>;
    StatesDeleted(StatesDeleted) -> ();
    TrackOffsets(TrackOffsets) -> TrackedOffsets;
    CheckCommits(CheckCommits) -> CheckedCommits;
    Survey(Survey) -> SurveyPage;
    ReadFeed(ReadFeed) -> Result<FeedPage, NoPage>;
}

impl Request {
    /// Members of classic groups, heartbeats of stable members and commits are quick. New
    /// assignments, and lists and deletions of many groups, may take long.
    pub(crate) fn is_quick(&self, state: &State) -> bool {
        match self {
            Self::JoinGroup(_)
            | Self::SyncGroup(_)
            | Self::Heartbeat(_)
            | Self::CommitOffsets(_)
            | Self::TxnCommitOffsets(_)
            | Self::FetchOffsets(_) => true,
            Self::TrackOffsets(inner) => inner.0.is_quick(state),
            Self::CheckCommits(request) => state.readers.is_quick(request),
            Self::ConsumerHeartbeat(heartbeat) => matches!(
                state.groups.get(&heartbeat.group_id),
                Some(Group::Consumer(group)) if group.only_renews_session(heartbeat)
            ),
            _ => false,
        }
    }

    /// The group whose members the request may change without a record, if that is a classic group.
    pub(crate) fn rebalanced_group(&self) -> Option<&Str> {
        match self {
            Self::JoinGroup(request) => Some(&request.group_id),
            Self::SyncGroup(request) => Some(&request.group_id),
            Self::LeaveGroup(request) => Some(&request.group_id),
            _ => None,
        }
    }

    /// The response to a request that is invalid in any group state (kafka-semantics 89, 90).
    pub(crate) fn refusal(&self, settings: &Settings) -> Option<Response> {
        let no_id = |group_id: &Str| group_id.is_empty().then_some(Error::InvalidGroupId);
        match self {
            Self::JoinGroup(request) => {
                let error = no_id(&request.group_id).or_else(|| request.refusal(settings))?;
                let member_id = request.member_id.clone();
                Some(Response::JoinGroup(Err(JoinRefused { member_id, error })))
            }
            Self::TrackOffsets(inner) => Some(tracked(inner.0.refusal(settings)?, Vec::new())),
            Self::SyncGroup(request) => {
                no_id(&request.group_id).map(|error| Response::SyncGroup(Err(error)))
            }
            Self::Heartbeat(request) => {
                no_id(&request.group_id).map(|error| Response::Heartbeat(Err(error)))
            }
            Self::LeaveGroup(request) => {
                no_id(&request.group_id).map(|error| Response::LeaveGroup(Err(error)))
            }
            Self::DeleteOffsets(request) => {
                no_id(&request.group_id).map(|error| Response::DeleteOffsets(Err(error)))
            }
            Self::TxnCommitOffsets(request) => {
                no_id(&request.0.group_id).map(|error| Response::TxnCommitOffsets(Err(error)))
            }
            Self::StreamsHeartbeat(request) => {
                request.refusal().map(|refused| Response::StreamsHeartbeat(Err(refused)))
            }
            Self::UpdateDescription(request) => {
                request.refusal().map(|refused| Response::UpdateDescription(Err(refused)))
            }
            Self::ConsumerHeartbeat(request) => {
                request.refusal(settings).map(|error| Response::ConsumerHeartbeat(Err(error)))
            }
            Self::ShareHeartbeat(request) => request
                .invalid()
                .map(|what| Response::ShareHeartbeat(Err(Error::InvalidRequest(what)))),
            Self::AlterStates(request) => {
                no_id(&request.group_id).map(|error| Response::AlterStates(Err(error)))
            }
            Self::DeleteStates(request) => {
                no_id(&request.group_id).map(|error| Response::DeleteStates(Err(error)))
            }
            // Old simple consumers use the empty group id.
            Self::CommitOffsets(_)
            | Self::RestoreOffsets(_)
            | Self::FetchOffsets(_)
            | Self::DescribeGroups(_)
            | Self::ListGroups(_)
            | Self::DeleteGroups(_)
            | Self::TopicsDeleted(_)
            | Self::ClusterChanged(_)
            | Self::DescribeConsumerGroups(_)
            | Self::DescribeStreamsGroups(_)
            | Self::RegexesResolved(_)
            | Self::DescribeShareGroups(_)
            | Self::StatesBegun(_)
            | Self::KeepStates(_)
            | Self::ListStates(_)
            | Self::StatesDeleted(_)
            | Self::CheckCommits(_)
            | Self::Survey(_)
            | Self::ReadFeed(_) => None,
        }
    }
}

impl JoinGroup {
    fn refusal(&self, settings: &Settings) -> Option<Error> {
        let allowed = settings.min_session_timeout_ms..=settings.max_session_timeout_ms;
        (!allowed.contains(&self.session_timeout_ms)).then_some(Error::InvalidSessionTimeout)
    }
}
