//! Finds the groups that read a topic.

use std::collections::BTreeSet;

use client_core::{Admin, Error as ClientError};
use futures_util::future::join_all;
use wire::consumer_protocol::ConsumerProtocolAssignment;
use wire::messages::list_groups_response::ListedGroup;
use wire::topic_change::HiddenGroups;
use wire::{Bytes, ErrorCode, Reader, Str};

use crate::topic::{Detail, Topic, until_settled};
use crate::{Error, Plan};

const CONCURRENT_GROUPS: usize = 32;
/// The state of the groups that only this filter lists.
const EXPIRED: &str = "Expired";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) id: Str,
    /// By partition index, with 0 where it has none. Empty if it has none at all.
    pub(crate) offsets: Vec<i64>,
    /// Its members have positions, which would belong to other records after a repartition.
    pub(crate) is_running: bool,
    pub(crate) is_streams: bool,
}

/// Those that the client may describe.
#[derive(Debug, Default)]
pub(crate) struct Groups {
    pub(crate) consumers: Vec<Group>,
    share_groups: Vec<Str>,
}

impl Groups {
    pub(crate) async fn read(admin: &Admin, topic: &Topic) -> Result<Self, Error> {
        let mut listed = admin.list_groups(&[], &[]).await?;
        // A group that returns needs its place in the new partitions, too.
        listed.extend(admin.list_groups(&[Str::from_static(EXPIRED)], &[]).await?);
        let mut seen = BTreeSet::new();
        let progress_group = topic.copy_name();
        listed.retain(|it| it.group_id != progress_group && seen.insert(it.group_id.clone()));
        let mut groups = Self::default();
        for chunk in listed.chunks(CONCURRENT_GROUPS) {
            let found = join_all(chunk.iter().map(|it| describe(admin, topic, it))).await;
            for (listed, group) in chunk.iter().zip(found) {
                match group {
                    Ok(Some(group)) if is_share(listed) => groups.share_groups.push(group.id),
                    Ok(group) => groups.consumers.extend(group),
                    Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(groups)
    }

    pub(crate) fn names(&self, selects: fn(&Group) -> bool) -> String {
        let selected = self.consumers.iter().filter(|it| selects(it));
        Vec::from_iter(selected.map(|it| it.id.as_str())).join(", ")
    }

    /// The state of a queue is by record, and cannot be moved.
    pub(crate) fn add_queues(&self, topic: &Topic, plan: &mut Plan) {
        for id in &self.share_groups {
            plan.obstacles.push(format!(
                "queue or share group {id} reads {}; let it finish, and delete it first",
                topic.name
            ));
        }
    }

    /// Adds the groups whose state a repartition would not move.
    pub(crate) fn add_obstacles(&self, topic: &Topic, plan: &mut Plan) {
        self.add_queues(topic, plan);
        for Group { id, .. } in self.consumers.iter().filter(|it| it.is_streams) {
            plan.obstacles.push(format!(
                "streams group {id} keeps state for each partition of {}; reset the application, \
                 and delete the group first",
                topic.name
            ));
        }
    }

    pub(crate) fn ensure_stopped(&self) -> Result<(), Error> {
        match self.names(|it| it.is_running).as_str() {
            "" => Ok(()),
            running => {
                Err(Error::Unsettled(format!("stop these consumer groups first: {running}")))
            }
        }
    }
}

/// Rejects a switch that would take the place of a group which the client cannot see, and so cannot move.
pub(crate) async fn check_hidden(admin: &Admin, topic: &Topic) -> Result<(), Error> {
    let hidden = find_hidden(admin, topic).await?;
    reject_share_groups(&hidden, topic)?;
    if hidden.count == 0 {
        return Ok(());
    }
    Err(Error::Rejected(format!(
        "a group that you may not describe has offsets in {}, and would lose them; run this as a \
         user who may read all groups of the topic",
        topic.name
    )))
}

/// For a rename, in which the brokers move the offsets of all other groups.
pub(crate) async fn check_hidden_share_groups(admin: &Admin, topic: &Topic) -> Result<(), Error> {
    reject_share_groups(&find_hidden(admin, topic).await?, topic)
}

fn reject_share_groups(hidden: &HiddenGroups, topic: &Topic) -> Result<(), Error> {
    if hidden.share_groups == 0 {
        return Ok(());
    }
    Err(Error::Rejected(format!(
        "a queue or share group that you may not describe reads {}; a user who may describe all \
         groups finds its name in this plan, and has to delete it first",
        topic.name
    )))
}

/// Waits for coordinators that are loading or moving.
async fn find_hidden(admin: &Admin, topic: &Topic) -> Result<HiddenGroups, Error> {
    until_settled(admin, || count_hidden(admin, topic)).await
}

/// Adds up the brokers' counts. Fails unless they cover all groups of the cluster.
async fn count_hidden(admin: &Admin, topic: &Topic) -> Result<HiddenGroups, Error> {
    let mut statuses = topic.statuses(admin, Detail::HiddenGroups).await?.into_iter();
    let no_broker = || Error::Unsettled("no broker is available".to_owned());
    let mut total = statuses.next().ok_or_else(no_broker)?.hidden_groups;
    for status in statuses {
        let hidden = status.hidden_groups;
        total.count += hidden.count;
        total.share_groups += hidden.share_groups;
        total.skipped_shards.retain(|shard| hidden.skipped_shards.contains(shard));
    }
    match total.skipped_shards.first() {
        None => Ok(total),
        Some(shard) => Err(Error::Unsettled(format!(
            "cannot tell which groups read {}: partition {shard} of the offsets topic has no \
             coordinator; start its brokers first",
            topic.name
        ))),
    }
}

fn is_share(group: &ListedGroup) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}

/// `None` if the group does not read the topic.
async fn describe(
    admin: &Admin,
    topic: &Topic,
    listed: &ListedGroup,
) -> Result<Option<Group>, ClientError> {
    let id = &listed.group_id;
    let mut group = Group {
        id: id.clone(),
        offsets: Vec::new(),
        is_running: !matches!(listed.group_state.as_str(), "Empty" | EXPIRED),
        is_streams: listed.group_type.eq_ignore_ascii_case("streams"),
    };
    if is_share(listed) {
        let offsets = admin.share_group_offsets(id).await?;
        return Ok(offsets.keys().any(|it| it.0 == topic.name).then_some(group));
    }
    let committed = admin.group_offsets(id, None).await?;
    let offset = |at: &(Str, i32)| committed.get(at).map(|it| it.offset).filter(|it| *it >= 0);
    let offsets: Vec<Option<i64>> = topic.partitions().iter().map(offset).collect();
    if offsets.iter().any(Option::is_some) {
        group.offsets = offsets.into_iter().map(Option::unwrap_or_default).collect();
        return Ok(Some(group));
    }
    let is_reading =
        group.is_running && !group.is_streams && is_assigned(admin, listed, &topic.name).await?;
    Ok(is_reading.then_some(group))
}

/// Finds a group that reads the topic, but has not committed yet.
async fn is_assigned(admin: &Admin, group: &ListedGroup, topic: &Str) -> Result<bool, ClientError> {
    if group.group_type.eq_ignore_ascii_case("consumer") {
        let members = admin.describe_consumer_group(&group.group_id).await?.members;
        let mut assigned = members.iter().flat_map(|it| &it.assignment.topic_partitions);
        return Ok(assigned.any(|it| it.topic_name == *topic));
    }
    if group.protocol_type.as_str() != "consumer" {
        return Ok(false);
    }
    let members = admin.describe_classic_group(&group.group_id).await?.members;
    let assignments = members.iter().filter_map(|it| decode_assignment(&it.member_assignment));
    Ok(assignments.flat_map(|it| it.assigned_partitions).any(|it| it.topic == *topic))
}

fn decode_assignment(bytes: &Bytes) -> Option<ConsumerProtocolAssignment> {
    let mut reader = Reader::new(bytes.clone());
    let version = reader.i16().ok()?.clamp(0, ConsumerProtocolAssignment::MAX_VERSION);
    ConsumerProtocolAssignment::decode(&mut reader, version).ok()
}
