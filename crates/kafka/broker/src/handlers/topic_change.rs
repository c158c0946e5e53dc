//! A broker's part in renaming and repartitioning a topic ([`wire::topic_change`]).

use std::time::Duration;

use client_core::Partitioner;
use coordination::Error;
use group::{FetchOffsets, GROUP_TOPIC, GroupType, ListGroups, ListStates, ListedGroup};
use metadata::{Image, Topic};
use records::{BatchView, StampedBatch};
use replication::Partition;
use requests::{Operation, Resource};
use wire::messages::metadata_request::MetadataRequestTopic;
use wire::topic_change::{
    HiddenGroups, KEY_GUARD_MS, KeyHash, LAST_BATCHES_MAX, Replaced, Status, tag,
};
use wire::{Bytes, ErrorCode, Str, TaggedFields, Uuid};

use crate::commands::{Command, Malformed, Refused, Rejection, Reply, Row, table};
use crate::error_map;
use crate::request::Request;
use crate::running_producers::Write;
use crate::transactions::producing::BatchError;

/// The longest that a Metadata response waits for a switch.
const SWITCH_MAX: Duration = Duration::from_secs(1);

/// Asks for the [`Status`] of a topic.
pub(crate) struct TopicStatus {
    id: Uuid,
    /// For so many partitions, the status has the last batches.
    kept_partitions: usize,
    counts_hidden_groups: bool,
    names_producers: bool,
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
            names_producers: rest.get(size_of::<u32>()) == Some(&2),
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
    let TopicStatus { id, kept_partitions, counts_hidden_groups, names_producers } = asked;
    let mut status = Status { producers: names_producers.then(Vec::new), ..Status::default() };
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
        let may_change = request.may_unlogged(Operation::Delete, Resource::Topic(&topic.name));
        if names_producers && may_change {
            let now_ms = request.broker.env.clock().wall_ms();
            status.producers = Some(request.broker.running_producers.of_topic(topic.id, now_ms));
        }
        if counts_hidden_groups && may_change {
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

/// Delays the metadata of a sealed topic until the switch. A producer that got the old partitions again
/// would back off, and choose among them for that much longer. The command itself must not wait.
pub(super) async fn await_switch(request: &mut Request, asked: &[MetadataRequestTopic]) {
    let is_open = |image: &Image| {
        let mut topics = asked.iter().filter_map(|it| super::metadata::find(image, it));
        topics.all(|topic| image.topic_mark(topic.id).seal.is_none())
    };
    if is_open(&request.image) || request.is_of_ottla() {
        return;
    }
    tokio::select! {
        biased;
        () = request.broker.published_image.until(is_open) => {}
        () = request.broker.env.sleep(SWITCH_MAX) => {}
    }
    request.image = request.broker.image();
}

/// Whether a rejected producer needs all metadata of the topic. Given the leader of its partition,
/// librdkafka requests none, and keeps the old number of partitions.
pub(super) fn needs_refresh(request: &Request, topic: &str) -> bool {
    let image = request.broker.published_image.committed();
    let mark = image.topics.id(topic).map(|id| image.topic_mark(id)).unwrap_or_default();
    let is_recent = |it: Replaced| is_guarded(&it, request.broker.env.clock().wall_ms());
    mark.seal.is_some() || mark.replaced.is_some_and(is_recent)
}

fn is_guarded(replaced: &Replaced, now_ms: i64) -> bool {
    now_ms.saturating_sub(replaced.time_ms) < KEY_GUARD_MS
}

/// Notes the producer of a valid batch. If the topic has `replaced` another, it checks the batch, since
/// the producer may not know that yet.
/// `sent` has the bytes of the request, and `batch` what would be stored.
pub(super) fn admit(
    request: &Request,
    replica: &Partition,
    replaced: Option<Replaced>,
    sent: &[u8],
    batch: &StampedBatch,
    write: &Write<'_>,
) -> Result<(), BatchError> {
    let writes = request.writes();
    if let Some(writes) = writes {
        writes.note(write);
    }
    let Some(replaced) = replaced.filter(|it| is_guarded(it, write.now_ms)) else { return Ok(()) };
    let (image, counts) = (&request.image, &request.broker.repartitions);
    let id = replica.topic_id();
    if image.topic_mark(id).replaced != Some(replaced) {
        // The request has arrived before the switch, so its image lacks the last batches.
        replica.note_rejected(&batch.header());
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
    let violated =
        replaced.hash.filter(|hash| !has_grown && !has_own_keys(replica, sent, *hash, count));
    // A client that names the new topic's ID has its metadata already, and would only back off.
    let writes = writes.filter(|_| request.version < super::produce::TOPIC_IDS);
    // No client refreshes its metadata after INVALID_RECORD. KafkaJS partitions a whole send again, and
    // skips the brokers that have acknowledged their part, so a batch that fits is rejected too.
    if writes.is_some_and(|it| it.is_stale(write, replaced.topic_id, violated.is_some())) {
        replica.note_rejected(&batch.header());
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    let Some(hash) = violated else { return Ok(()) };
    replica.note_rejected(&batch.header());
    counts.rejected_batches.add(1);
    let message = format!(
        "the topic was repartitioned, and {} puts a key of this batch in another of its {count} \
         partitions; send the records again, and if that fails too, give the producer that partitioner",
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
