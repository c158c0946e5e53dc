//! The group coordinator of one partition of `__consumer_offsets`.

use coordinator::{Error as WriteError, Outcome, Token};
use wire::Str;

use crate::classic::request::{
    DescribeGroups, Heartbeat, JoinGroup, JoinRefused, LeaveGroup, Leaving, Left, SyncGroup,
};
use crate::classic::{AfterWrite, ClassicGroup};
use crate::cluster::{ClusterChanged, ClusterView};
use crate::consumer::request::{ConsumerBeat, ConsumerHeartbeat, DescribeConsumerGroups};
use crate::consumer::{ConsumerGroup, ResolveRegexes, TopicHashes};
use crate::context::Context;
use crate::error::Error;
use crate::feed::ReadFeed;
use crate::groups::{DeleteGroups, DeletedGroup, Group, ListGroups};
use crate::offsets::FormerIds;
use crate::offsets::serve::{commit, delete_offsets, fetch, topics_deleted, txn_commit};
use crate::readers::CheckCommits;
use crate::record::Record;
use crate::request::{Request, Response};
use crate::settings::Settings;
use crate::share::serve;
use crate::state::State;
use crate::streams;
use crate::timer::Timer;

/// Makes a [`Context`] without borrowing the shard's state.
macro_rules! ctx {
    ($shard:ident, $now_ms:ident, $out:expr) => {
        Context {
            settings: &$shard.settings,
            cluster: &$shard.cluster,
            newest_topic_version: $shard.newest_topic_version,
            now_ms: $now_ms,
            out: $out,
        }
    };
}

/// The internal topic of group coordinators.
pub const GROUP_TOPIC: &str = system_topics::CONSUMER_OFFSETS;

/// The group coordinator of one partition of `__consumer_offsets`: its groups and their offsets.
///
/// Members of classic groups are soft state and change while a request is handled; when their
/// record cannot be written, `written` reverts the change.
#[derive(Debug)]
pub struct Shard {
    settings: Settings,
    cluster: ClusterView,
    /// The version of the cluster in which the newest topic appeared.
    newest_topic_version: i64,
    hashes: TopicHashes,
    state: State,
}

impl coordinator::Shard for Shard {
    const TOPIC: &'static str = GROUP_TOPIC;
    type Settings = Settings;
    type Cluster = ClusterView;
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Timer = Timer;
    type AfterWrite = AfterWrite;
    type Effect = ResolveRegexes;

    fn new(settings: Settings, cluster: ClusterView) -> Self {
        Self {
            settings,
            newest_topic_version: cluster.version(),
            cluster,
            hashes: TopicHashes::default(),
            state: State::default(),
        }
    }

    fn set_cluster(&mut self, cluster: ClusterView) {
        self.newest_topic_version = cluster.version();
        self.cluster = cluster;
    }

    fn refusal(request: &Request, settings: &Settings) -> Option<Response> {
        request.refusal(settings)
    }

    fn is_quick(&self, request: &Request) -> bool {
        request.is_quick(&self.state)
    }

    fn replay(&mut self, offset: i64, producer_id: Option<i64>, record: Record, now_ms: i64) {
        self.state.replay(offset, producer_id, record, now_ms);
    }

    fn replay_marker(&mut self, offset: i64, producer_id: i64, commits: bool) {
        self.state.replay_marker(offset, producer_id, commits);
    }

    fn committed(&mut self, high_watermark: i64) {
        self.state.uncommitted.commit(high_watermark);
    }

    fn revert(&mut self, offset: i64) {
        self.state.revert(offset);
    }

    /// Members keep their state, and their session timers restart (kafka-semantics 110).
    fn loaded(&mut self, now_ms: i64) -> Outcome<Self> {
        self.state.is_live = true;
        let mut out = Outcome::default();
        out.schedule(Timer::Retention, self.settings.offsets_retention_check_interval_ms);
        let mut ctx = ctx!(self, now_ms, &mut out);
        for group in self.state.groups.values_mut() {
            match group {
                Group::Classic(group) => group.loaded(&mut ctx),
                Group::Consumer(group) => group.loaded(&mut ctx),
                Group::Streams(group) => group.loaded(&mut ctx),
                Group::Share(group) => group.loaded(&mut ctx),
                Group::Other(_) => {}
            }
        }
        self.state.find_expired(&ctx);
        self.state.reconcile_all(&mut ctx);
        out
    }

    fn handle(&mut self, request: Request, token: Token, now_ms: i64) -> Outcome<Self> {
        let mut out = Outcome::default();
        if let Some(response) = request.refusal(&self.settings) {
            out.answer(response);
            return out;
        }
        if let Request::TrackOffsets(inner) = request {
            let out = self.handle(*inner.0, token, now_ms);
            return self.state.track(out);
        }
        if let Request::ClusterChanged(changed) = request {
            self.cluster_changed(changed, now_ms, &mut out);
            out.answer(Response::ClusterChanged(()));
            return out;
        }
        if let Some(group_id) = request.rebalanced_group()
            && self.state.groups.contains_key(group_id)
        {
            self.state.feed.note_group(group_id);
        }
        let mut ctx = ctx!(self, now_ms, &mut out);
        let (state, hashes) = (&mut self.state, &mut self.hashes);
        match request {
            Request::JoinGroup(request) => join(state, request, token, hashes, &mut ctx),
            Request::SyncGroup(request) => sync(state, request, token, &mut ctx),
            Request::Heartbeat(request) => heartbeat(state, &request, &mut ctx),
            Request::LeaveGroup(request) => leave(state, request, hashes, &mut ctx),
            Request::DescribeGroups(request) => describe(state, &request, &mut ctx),
            Request::ListGroups(request) => list(state, &request, &mut ctx),
            Request::DeleteGroups(request) => delete(state, request, &mut ctx),
            Request::CommitOffsets(request) => commit(state, request, &mut ctx),
            Request::TxnCommitOffsets(request) => txn_commit(state, request.0, &mut ctx),
            Request::RestoreOffsets(request) => request.commit(state, &mut ctx),
            Request::DeleteOffsets(request) => delete_offsets(state, request, &mut ctx),
            Request::FetchOffsets(request) => fetch(state, &request, &mut ctx),
            Request::TopicsDeleted(request) => topics_deleted(state, &request, &mut ctx),
            Request::ConsumerHeartbeat(request) => {
                consumer_heartbeat(state, &request, hashes, &mut ctx);
            }
            Request::DescribeConsumerGroups(it) => describe_consumers(state, &it, &mut ctx),
            Request::RegexesResolved(request) => {
                if let Some(Group::Consumer(group)) = state.groups.get_mut(&request.group_id) {
                    group.regexes_resolved(request.resolved, hashes, &mut ctx);
                }
                ctx.out.answer(Response::RegexesResolved(()));
            }
            Request::StreamsHeartbeat(request) => {
                streams::heartbeat(state, request, hashes, &mut ctx);
            }
            Request::DescribeStreamsGroups(request) => streams::describe(state, &request, &mut ctx),
            Request::UpdateDescription(request) => {
                streams::update_description(state, &request, &mut ctx);
            }
            Request::ShareHeartbeat(request) => serve::heartbeat(state, &request, hashes, &mut ctx),
            Request::DescribeShareGroups(request) => serve::describe(state, &request, &mut ctx),
            Request::StatesBegun(request) => serve::states_begun(state, &request, &mut ctx),
            Request::KeepStates(request) => serve::keep_states(state, &request, &mut ctx),
            Request::ListStates(request) => serve::list_states(state, &request, &mut ctx),
            Request::AlterStates(request) => serve::alter_states(state, &request, &mut ctx),
            Request::DeleteStates(request) => serve::delete_states(state, &request, &mut ctx),
            Request::StatesDeleted(request) => serve::states_deleted(state, &request, &mut ctx),
            Request::CheckCommits(request) => check_commits(state, &request, &mut ctx),
            Request::Survey(request) => ctx.out.answer(Response::Survey(state.survey(&request))),
            Request::ReadFeed(request) => read_feed(state, &request, &mut ctx),
            Request::ClusterChanged(_) | Request::TrackOffsets(_) => {}
        }
        out
    }

    fn expire(&mut self, timer: &Timer, now_ms: i64) -> Outcome<Self> {
        let mut out = Outcome::default();
        let mut ctx = ctx!(self, now_ms, &mut out);
        let group_id = match timer {
            Timer::Session { group_id, .. }
            | Timer::Revocation { group_id, .. }
            | Timer::MemberJoin { group_id, .. }
            | Timer::MemberSync { group_id, .. }
            | Timer::Join { group_id }
            | Timer::Sync { group_id } => group_id,
            Timer::InitialDelay { group_id } => {
                streams::expire_initial_delay(&mut self.state, group_id, &mut ctx);
                return out;
            }
            Timer::Trash => {
                self.state.reconcile(&FormerIds::new(), &mut ctx);
                return out;
            }
            Timer::Retention => {
                self.state.reconcile_all(&mut ctx);
                if ctx.out.records.is_empty() {
                    ctx.out.records = self.state.expire(&ctx);
                }
                out.divisible = true;
                out.schedule(Timer::Retention, self.settings.offsets_retention_check_interval_ms);
                return out;
            }
        };
        self.state.feed.note_group(group_id);
        let hashes = &mut self.hashes;
        match self.state.groups.get_mut(group_id) {
            Some(Group::Classic(group)) => match timer {
                Timer::Session { member_id, .. } => group.expire_session(member_id, &mut ctx),
                Timer::Join { .. } => group.expire_join(&mut ctx),
                Timer::Sync { .. } => group.expire_sync(&mut ctx),
                Timer::Revocation { .. }
                | Timer::MemberJoin { .. }
                | Timer::MemberSync { .. }
                | Timer::InitialDelay { .. }
                | Timer::Trash
                | Timer::Retention => {}
            },
            Some(Group::Consumer(group)) => match timer {
                Timer::Session { member_id, .. }
                | Timer::MemberJoin { member_id, .. }
                | Timer::MemberSync { member_id, .. } => {
                    group.fence(std::slice::from_ref(member_id), hashes, &mut ctx);
                }
                Timer::Revocation { member_id, .. } => {
                    group.expire_revocation(member_id, hashes, &mut ctx);
                }
                Timer::Join { .. }
                | Timer::Sync { .. }
                | Timer::InitialDelay { .. }
                | Timer::Trash
                | Timer::Retention => {}
            },
            Some(Group::Streams(group)) => group.expire(timer, &mut ctx),
            Some(Group::Share(group)) => {
                if let Timer::Session { member_id, .. } = timer {
                    group.expire_session(member_id, hashes, &mut ctx);
                }
            }
            Some(Group::Other(_)) | None => {}
        }
        out
    }

    fn written(
        &mut self,
        mut after: AfterWrite,
        result: Result<(), WriteError>,
        now_ms: i64,
    ) -> Outcome<Self> {
        let mut out = Outcome::default();
        let mut ctx = ctx!(self, now_ms, &mut out);
        let group_id = after.group_id.clone();
        self.state.feed.note_group(&group_id);
        if let Some(replaced) = after.creates_group() {
            self.state.group_written(&group_id);
            if let Err(error) = result {
                if let Some(Group::Classic(mut group)) = self.state.groups.remove(&group_id) {
                    group.abandon(error, &mut ctx);
                }
                self.state.groups.extend(replaced.map(|group| (group_id, group)));
            }
        } else if let Some(group) = classic_mut(&mut self.state, &group_id) {
            group.written(after, result, &mut ctx);
        }
        out
    }
}

impl Shard {
    fn cluster_changed(&mut self, changed: ClusterChanged, now_ms: i64, out: &mut Outcome<Self>) {
        let ClusterChanged { cluster, topics, has_new_topics } = changed;
        if has_new_topics {
            self.newest_topic_version = cluster.version();
        }
        let (mut former, mut is_any_restored) = (FormerIds::new(), false);
        for name in &topics {
            let [old, new] = [&self.cluster, &cluster].map(|it| Some(it.topic(name)?.id));
            if old != new {
                former.extend(old.map(|id| (name.clone(), id)));
                let restored = new.filter(|id| {
                    self.cluster.trash_status(*id).is_some() || cluster.trash_status(*id).is_some()
                });
                is_any_restored |= restored.is_some();
                if old.is_some() || restored.is_some() {
                    let unchecked = &mut self.state.trash.unchecked;
                    unchecked.add_name(name);
                    old.into_iter().chain(restored).for_each(|id| unchecked.add_id(id));
                }
            }
        }
        self.cluster = cluster;
        if is_any_restored || !former.is_empty() {
            self.state.reconcile(&former, &mut ctx!(self, now_ms, out));
        }
        self.hashes.forget(&topics);
        for (group_id, topics) in self.state.groups_of(&topics) {
            let Some(group) = self.state.groups.get_mut(&group_id) else { continue };
            match group {
                Group::Consumer(group) => {
                    if topics.iter().any(|topic| group.is_subscribed_to(topic)) {
                        group.topics_changed();
                    }
                }
                Group::Share(group) => {
                    if topics.iter().any(|topic| group.is_subscribed_to(topic)) {
                        group.topics_changed();
                    }
                }
                Group::Streams(group) => group.topics_changed(topics.into_iter()),
                Group::Classic(_) | Group::Other(_) => {}
            }
        }
    }
}

fn classic_mut<'a>(state: &'a mut State, group_id: &Str) -> Option<&'a mut ClassicGroup> {
    match state.groups.get_mut(group_id) {
        Some(Group::Classic(group)) => Some(group),
        _ => None,
    }
}

fn join(
    state: &mut State,
    request: JoinGroup,
    token: Token,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) {
    let group_id = request.group_id.clone();
    if let Some(Group::Consumer(group)) = state.groups.get_mut(&group_id)
        && !group.is_empty()
    {
        let mut records = Vec::new();
        let result = group.classic_join(&request, hashes, &mut records, ctx);
        if result.is_ok() {
            ctx.out.records.extend(records);
        }
        ctx.out.answer_committed(Response::JoinGroup(result));
        return;
    }
    let refused = match state.groups.get(&group_id) {
        Some(Group::Share(_) | Group::Other(_)) => {
            Some((Str::new(), Error::InconsistentGroupProtocol))
        }
        Some(Group::Streams(group)) if !group.is_empty() => {
            Some((Str::new(), Error::InconsistentGroupProtocol))
        }
        Some(Group::Classic(_)) => None,
        _ if request.member_id.is_empty() => None,
        _ => Some((request.member_id.clone(), Error::UnknownMemberId)),
    };
    if let Some((member_id, error)) = refused {
        ctx.out.answer(Response::JoinGroup(Err(JoinRefused { member_id, error })));
        return;
    }
    let is_new = classic_mut(state, &group_id).is_none();
    if is_new {
        create_group(state, &group_id, ctx);
    }
    if let Some(group) = classic_mut(state, &group_id) {
        group.join(request, token, ctx);
    }
}

/// Cancels the initial rebalance delay of a group that is removed.
fn end_delay(state: &mut State, group_id: &Str, ctx: &mut Context<'_>) {
    if state.delayed_groups.remove(group_id) {
        ctx.out.cancel(Timer::InitialDelay { group_id: group_id.clone() });
    }
}

/// Creates a classic group. Like Kafka, it writes the group even if the join fails. The group
/// replaces an empty group of another type.
fn create_group(state: &mut State, group_id: &Str, ctx: &mut Context<'_>) {
    let replaced = state.groups.remove(group_id);
    if let Some(replaced) = &replaced {
        replaced.add_tombstones(&mut ctx.out.records);
        end_delay(state, group_id, ctx);
    }
    let group = ClassicGroup::new(group_id.detach(), ctx.now_ms);
    let value = Some(Box::new(group.stored_empty()));
    ctx.out.records.push(Record::Group { group_id: group.id.clone(), value });
    ctx.out.after_write = Some(AfterWrite::new_group(group.id.clone(), replaced));
    state.create_group(group);
}

fn sync(state: &mut State, request: SyncGroup, token: Token, ctx: &mut Context<'_>) {
    match state.groups.get_mut(&request.group_id) {
        Some(Group::Classic(group)) => group.sync(request, token, ctx),
        Some(Group::Consumer(group)) => {
            let synced = group.classic_sync(&request, ctx);
            ctx.out.answer_committed(Response::SyncGroup(synced));
        }
        Some(Group::Share(_) | Group::Streams(_) | Group::Other(_)) | None => {
            ctx.out.answer(Response::SyncGroup(Err(Error::UnknownMemberId)));
        }
    }
}

fn heartbeat(state: &mut State, request: &Heartbeat, ctx: &mut Context<'_>) {
    match state.groups.get_mut(&request.group_id) {
        Some(Group::Classic(group)) => group.heartbeat(request, ctx),
        Some(Group::Consumer(group)) => {
            let result = group.classic_heartbeat(request, ctx);
            ctx.out.answer_committed(Response::Heartbeat(result));
        }
        Some(Group::Share(_) | Group::Streams(_) | Group::Other(_)) | None => {
            ctx.out.answer(Response::Heartbeat(Err(Error::UnknownMemberId)));
        }
    }
}

fn leave(state: &mut State, request: LeaveGroup, hashes: &mut TopicHashes, ctx: &mut Context<'_>) {
    match state.groups.get_mut(&request.group_id) {
        Some(Group::Classic(group)) => group.leave(request.members, ctx),
        Some(Group::Consumer(group)) => {
            let left = group.classic_leave(request.members, hashes, ctx);
            ctx.out.answer_committed(Response::LeaveGroup(Ok(left)));
        }
        Some(Group::Share(_) | Group::Streams(_) | Group::Other(_)) | None => {
            let unknown = |member: Leaving| Left { member, result: Err(Error::UnknownMemberId) };
            let left = request.members.into_iter().map(unknown).collect();
            ctx.out.answer(Response::LeaveGroup(Ok(left)));
        }
    }
}

fn describe(state: &State, request: &DescribeGroups, ctx: &mut Context<'_>) {
    let described =
        request.group_ids.iter().map(|group_id| match state.described_group(group_id) {
            Some(group) => match group.as_classic() {
                Some(group) => Ok(group.describe()),
                None => Err(Error::NotClassicGroup(group_id.clone())),
            },
            None => Err(Error::GroupIdNotFound(group_id.clone())),
        });
    ctx.out.answer(Response::DescribeGroups(described.collect()));
}

fn list(state: &State, request: &ListGroups, ctx: &mut Context<'_>) {
    let listed = state.committed_groups().map(|group| state.listed(&group));
    let selected = listed.filter(|group| request.selects(group)).collect();
    ctx.out.answer(Response::ListGroups(selected));
}

fn check_commits(state: &mut State, request: &CheckCommits, ctx: &mut Context<'_>) {
    let checked = state.check_commits(request, &**ctx.cluster);
    ctx.out.answer(Response::CheckCommits(checked));
}

fn read_feed(state: &mut State, request: &ReadFeed, ctx: &mut Context<'_>) {
    let page = state.read_feed(request, ctx);
    ctx.out.answer(Response::ReadFeed(page));
}

fn delete(state: &mut State, request: DeleteGroups, ctx: &mut Context<'_>) {
    let delete_one = |state: &mut State, group_id: Str, ctx: &mut Context<'_>| {
        let records = &mut ctx.out.records;
        let result = match state.groups.get(&group_id) {
            None => Err(Error::GroupIdNotFound(group_id.clone())),
            Some(group) if !group.is_empty() => Err(Error::NonEmptyGroup),
            Some(group) => {
                state.add_offset_tombstones(&group_id, records);
                group.add_tombstones(records);
                end_delay(state, &group_id, ctx);
                Ok(())
            }
        };
        DeletedGroup { group_id, result }
    };
    let ids = request.group_ids.into_iter();
    let deleted = ids.map(|group_id| delete_one(state, group_id, ctx)).collect();
    ctx.out.divisible = true;
    ctx.out.answer_committed(Response::DeleteGroups(deleted));
}

fn consumer_heartbeat(
    state: &mut State,
    request: &ConsumerHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) {
    let mut records = Vec::new();
    let result = if request.is_leave() {
        consumer_leave(state, request, hashes, ctx)
    } else {
        consumer_stays(state, request, hashes, &mut records, ctx)
    };
    match result {
        Ok(beat) => {
            ctx.out.records.extend(records);
            ctx.out.answer_committed(Response::ConsumerHeartbeat(Ok(beat)));
        }
        Err(error) => ctx.out.answer(Response::ConsumerHeartbeat(Err(error))),
    }
}

fn consumer_leave(
    state: &State,
    request: &ConsumerHeartbeat,
    hashes: &mut TopicHashes,
    ctx: &mut Context<'_>,
) -> Result<ConsumerBeat, Error> {
    match state.groups.get(&request.group_id) {
        Some(Group::Consumer(group)) => group.leave(request, hashes, ctx),
        Some(_) => Err(Error::NotConsumerGroup(request.group_id.clone())),
        None => Err(Error::GroupIdNotFound(request.group_id.clone())),
    }
}

/// The first member that joins creates the group, which replaces an empty classic group
/// (kafka-semantics 124), or an expired group of any type. The offsets stay.
fn consumer_stays(
    state: &mut State,
    request: &ConsumerHeartbeat,
    hashes: &mut TopicHashes,
    records: &mut Vec<Record>,
    ctx: &mut Context<'_>,
) -> Result<ConsumerBeat, Error> {
    let group_id = &request.group_id;
    let is_expired = state.is_expired_group(group_id);
    match state.groups.get_mut(group_id) {
        Some(group) if request.is_join() && is_expired => group.add_tombstones(records),
        Some(Group::Consumer(group)) => return group.heartbeat(request, hashes, records, ctx),
        Some(group @ Group::Classic(_)) if request.is_join() && group.is_empty() => {
            group.add_tombstones(records);
        }
        Some(Group::Classic(classic)) if request.is_join() => {
            let mut group = ConsumerGroup::upgraded(classic, hashes, records, ctx)?;
            let beat = group.heartbeat(request, hashes, records, ctx)?;
            classic.dismiss_all(ctx);
            return Ok(beat);
        }
        Some(_) => return Err(Error::NotConsumerGroup(group_id.clone())),
        None if request.is_join() => {}
        None => return Err(Error::ConsumerGroupNotFound(group_id.clone())),
    }
    ConsumerGroup::new(group_id.detach()).heartbeat(request, hashes, records, ctx)
}

fn describe_consumers(state: &State, request: &DescribeConsumerGroups, ctx: &mut Context<'_>) {
    let assignor = ctx.settings.consumer.default_assignor();
    let described =
        request.group_ids.iter().map(|group_id| match state.described_group(group_id).as_deref() {
            Some(Group::Consumer(group)) => Ok(group.describe(assignor, &**ctx.cluster)),
            Some(_) => Err(Error::NotConsumerGroup(group_id.clone())),
            None => Err(Error::GroupIdNotFound(group_id.clone())),
        });
    ctx.out.answer(Response::DescribeConsumerGroups(described.collect()));
}
