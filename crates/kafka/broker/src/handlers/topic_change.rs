//! A broker's part in renaming and repartitioning a topic ([`wire::topic_change`]).

use client_core::Partitioner;
use coordination::Error;
use group::{FetchOffsets, GROUP_TOPIC, GroupType, ListGroups, ListStates, ListedGroup};
use metadata::Topic;
use records::{BatchView, StampedBatch};
use replication::Partition;
use requests::{Operation, Resource};
use wire::topic_change::{
    HiddenGroups, KEY_GUARD_MS, KeyHash, LAST_BATCHES_MAX, Replaced, Status, tag,
};
use wire::{Bytes, ErrorCode, Str, TaggedFields, Uuid};

use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, table};
use crate::error_map;
use crate::request::Request;
use crate::transactions::producing::BatchError;

/// Asks for the [`Status`] of a topic.
pub(crate) struct TopicStatus {
    id: Uuid,
    /// For so many partitions, the status has the last batches.
    kept_partitions: usize,
    counts_hidden_groups: bool,
}

impl Command for TopicStatus {
    type Request = Self;
    /// With an error, the status lacks the hidden groups.
    type Response = (Status, Option<ErrorCode>);

    const ROW: &'static Row = table::TOPIC_STATUS;

    fn decode(bytes: &Bytes) -> Result<Self, Malformed> {
        let missing = || Malformed("the topic ID is missing".to_owned());
        let (id, rest) = bytes.split_first_chunk().ok_or_else(missing)?;
        Ok(Self {
            id: Uuid(*id),
            kept_partitions: rest.first_chunk().map_or(0, |it| u32::from_be_bytes(*it) as usize),
            counts_hidden_groups: rest.get(size_of::<u32>()) == Some(&1),
        })
    }

    fn encode(response: Self::Response) -> Reply {
        let (status, error) = response;
        Reply { value: Some(status.encode().into()), error: error.map(Refused::from) }
    }

    fn reject(rejection: Rejection) -> Reply {
        Refused::from(rejection).into()
    }
}

/// The status of an unknown topic is empty.
pub(crate) async fn status(request: &Request, asked: TopicStatus) -> (Status, Option<ErrorCode>) {
    let TopicStatus { id, kept_partitions, counts_hidden_groups } = asked;
    let mut status = Status::default();
    if let Some(topic) = request.image.topics.by_id(id)
        && request.may_unlogged(Operation::Describe, Resource::Topic(&topic.name))
    {
        // The group coordinators get an image before requests do, so they know of this seal too.
        status.mark = request.image.topic_mark(topic.id);
        let mut kept = Vec::new();
        for (index, _) in topic.partitions().filter(|it| it.1.leader == request.broker.node_id) {
            if let Ok(replica) = request.broker.replicas.get(&topic.name, index)
                && replica.topic_id() == topic.id
                && let Some(end) = replica.drained_end()
            {
                status.drained.push((index, end));
                kept.extend(((index as usize) < kept_partitions).then_some(replica));
            }
        }
        // A fingerprint tells something about the records.
        if !kept.is_empty() && request.may_unlogged(Operation::Read, Resource::Topic(&topic.name)) {
            let share = LAST_BATCHES_MAX / kept_partitions;
            let read = move || Vec::from_iter(kept.iter().flat_map(|it| it.last_batches(share)));
            status.last_batches.0.extend(request.broker.env.blocking(read).await);
        }
        // The controller rejects either change without this permission.
        if counts_hidden_groups
            && request.may_unlogged(Operation::Delete, Resource::Topic(&topic.name))
        {
            match count_hidden_groups(request, topic).await {
                Ok(hidden) => status.hidden_groups = hidden,
                Err(error) => return (status, Some(error)),
            }
        }
    }
    (status, None)
}

/// Fails if a group cannot be read, since the client would take a lower count for permission to switch.
async fn count_hidden_groups(request: &Request, topic: &Topic) -> Result<HiddenGroups, ErrorCode> {
    let shards = request.image.topics.by_name(GROUP_TOPIC).map_or(0, |it| it.partition_count());
    let mut hidden = HiddenGroups::default();
    for shard in 0..shards as i32 {
        let listed = match list_with_expired(request, shard).await {
            Err(Error::NotCoordinator) => {
                hidden.skipped_shards.insert(shard);
                continue;
            }
            listed => listed.map_err(error_map::coordination)?,
        };
        for group in listed {
            if !request.may_unlogged(Operation::Describe, Resource::Group(&group.group_id))
                && has_place(request, shard, &group, topic).await?
            {
                hidden.count += 1;
                hidden.share_groups += usize::from(group.group_type == GroupType::Share);
            }
        }
    }
    Ok(hidden)
}

async fn list_with_expired(request: &Request, shard: i32) -> Result<Vec<ListedGroup>, Error> {
    let mut listed = Vec::new();
    for states in [Vec::new(), vec![Str::from_static(group::EXPIRED_STATE)]] {
        let list = ListGroups { states, types: Vec::new() };
        listed.extend(request.broker.groups.call_shard(shard, list).await?);
    }
    Ok(listed)
}

/// Whether a group has offsets or share state in the topic. Having none is not an error.
async fn has_place(
    request: &Request,
    shard: i32,
    group: &ListedGroup,
    topic: &Topic,
) -> Result<bool, ErrorCode> {
    let groups = &request.broker.groups;
    let group_id = group.group_id.clone();
    let found = if group.group_type == GroupType::Share {
        let list = ListStates { group_id };
        let states = groups.call_shard(shard, list).await.map_err(error_map::coordination)?;
        states.map(|states| states.contains_key(&topic.id))
    } else {
        let fetch =
            FetchOffsets { group_id, topics: None, member: (None, -1), require_stable: false };
        let fetched = groups.call_shard(shard, fetch).await.map_err(error_map::coordination)?;
        fetched.map(|topics| topics.iter().any(|it| it.name == topic.name))
    };
    found.map_err(|error| error_map::group(&error))
}

/// The log end offset at which a repartition wants its batch.
pub(super) fn expected_end(tags: &TaggedFields) -> Option<i64> {
    let (_, value) = tags.as_slice().iter().find(|it| it.0 == tag::EXPECTED_END)?;
    value.first_chunk().map(|bytes| i64::from_be_bytes(*bytes))
}

/// Checks a valid batch for a topic that has replaced another, since its producer may not know that yet.
/// `sent` has the bytes of the request, and `batch` what would be stored.
pub(super) fn check_after_switch(
    request: &Request,
    replica: &Partition,
    replaced: &Replaced,
    sent: &[u8],
    batch: &StampedBatch,
    now_ms: i64,
) -> Result<(), BatchError> {
    if now_ms.saturating_sub(replaced.time_ms) >= KEY_GUARD_MS {
        return Ok(());
    }
    let (image, counts) = (&request.image, &request.broker.repartitions);
    let id = replica.topic_id();
    if image.topic_mark(id).replaced != Some(*replaced) {
        // The request has arrived before the switch, so its image lacks the last batches.
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    if let Some(last) = image.marks.last_batches.get(&id)
        && let Some(fingerprint) = log::fingerprint(replica.index(), &batch.header(), batch.body())
        && last.0.contains(&fingerprint)
    {
        counts.duplicate_batches.add(1);
        // Clients take this code for an acknowledgement without an offset.
        return Err(ErrorCode::DuplicateSequenceNumber.into());
    }
    let count = replaced.partitions as usize;
    // Whoever has added partitions since has given up the order of keys.
    let has_grown = image.topics.by_id(id).is_some_and(|it| it.partition_count() != count);
    let Some(hash) = replaced.hash.filter(|_| !has_grown) else { return Ok(()) };
    if has_own_keys(replica, sent, hash, count) {
        return Ok(());
    }
    counts.rejected_batches.add(1);
    let message = format!(
        "the topic was repartitioned, and {} puts a key of this batch in another of its {count} \
         partitions; restart the producer, or give it that partitioner, and send the records again",
        hash.name()
    );
    Err(BatchError { code: ErrorCode::InvalidRecord, message: Some(Str::from(message)) })
}

/// Whether each key of the batch belongs in this one of `count` partitions.
fn has_own_keys(replica: &Partition, batch: &[u8], hash: KeyHash, count: usize) -> bool {
    let partitioner = match hash {
        KeyHash::Murmur2 => Partitioner::Murmur2,
        KeyHash::Crc32 => Partitioner::Crc32,
        KeyHash::Fnv1a => Partitioner::Fnv1a,
    };
    let Ok(Some(batch)) = BatchView::first(batch) else { return true };
    let Ok(records) = batch.records(replica.produce_rules().max_decompressed_bytes) else {
        return true;
    };
    // librdkafka sends empty keys to any partition.
    let mut keys = records.iter().filter_map(|it| it.ok()?.key).filter(|key| !key.is_empty());
    keys.all(|key| partitioner.partition_for_key(key, count) == replica.index() as usize)
}
