//! Rejects a change of settings that would compact a topic whose records have no keys.
//!
//! The controller cannot see records, so the broker that forwards the change asks the leaders. Each
//! reads a bounded sample. What a sample misses is not lost, since compaction keeps records without
//! a key. So a leader that does not respond, or runs other software, blocks no change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use config::{Change, Operation};
use metadata::{ResourceType, Topic};
use peers::Purpose;
use records::BatchView;
use replication::{Partition, ReadAsk, Visibility};
use requests::Operation::AlterConfigs;
use requests::config_resource;
use wire::extension::Extension as _;
use wire::extension::trashed_records::FIND_KEYLESS;
use wire::extensions::trashed_records_request::TrashAction;
use wire::extensions::trashed_records_response::TrashedRange;
use wire::extensions::{TrashedRecordsRequest, TrashedRecordsResponse};
use wire::messages::DescribeClusterRequest;
use wire::{ErrorCode, Response, Str, Uuid};

use crate::broker_settings::Refused;
use crate::other_brokers::{RemoteRequest, Waiting};
use crate::request::Request;
use crate::state::Broker;

const TOPIC_POLICY: &str = "cleanup.policy";
const DEFAULT_POLICY: &str = "log.cleanup.policy";
const TIMEOUT: Duration = Duration::from_secs(5);
/// What a leader reads or decompresses for one request.
const SAMPLE_BYTES: usize = 64 << 20;
const READ_BYTES: u32 = 256 << 10;

/// The changes of one resource in a request.
pub(crate) struct Alteration<'a> {
    pub(crate) resource_type: i8,
    pub(crate) name: &'a Str,
    pub(crate) changes: Vec<Change<'a>>,
    /// The settings that `changes` do not name are deleted.
    pub(crate) replaces_all: bool,
}

/// The messages for the rejected resources, by type and name.
#[derive(Default)]
pub(crate) struct Rejections(BTreeMap<(i8, Str), String>);

impl Rejections {
    pub(crate) fn check(&self, resource_type: i8, name: &Str) -> Result<(), Refused> {
        let message = self.0.get(&(resource_type, name.clone()));
        message.map_or(Ok(()), |text| Err((ErrorCode::PolicyViolation, text.clone())))
    }
}

pub(crate) async fn find_rejected(
    request: &Request,
    alterations: Vec<Alteration<'_>>,
) -> Rejections {
    let mut switched = BTreeMap::<Uuid, &Alteration<'_>>::new();
    let mut by_leader = BTreeMap::<i32, BTreeSet<Uuid>>::new();
    for alteration in &alterations {
        for topic in alteration.switched_topics(request) {
            switched.insert(topic.id, alteration);
            for (_, partition) in topic.partitions().filter(|(_, it)| it.has_leader()) {
                by_leader.entry(partition.leader).or_default().insert(topic.id);
            }
        }
    }
    let mut rejections = Rejections::default();
    for found in ask_leaders(&request.broker, by_leader).await {
        if let Some(alteration) = switched.get(&found.topic_id) {
            let topic = request.local_name(&found.topic).unwrap_or_default();
            let text = format!(
                "Topic {topic} cannot be compacted: the record at offset {} of partition {} has no \
                 key. Give all new records a key, and delete the others with `ottla topic trim`.",
                found.start_offset, found.partition
            );
            rejections.0.insert((alteration.resource_type, alteration.name.clone()), text);
        }
    }
    rejections
}

impl Alteration<'_> {
    /// The topics that may have compaction turned on. None if the controller will deny the change.
    fn switched_topics<'a>(&self, request: &'a Request) -> Vec<&'a Topic> {
        let image = &request.image;
        let config = request.broker.config();
        let own_policy = |name: &str| image.configs.value(ResourceType::Topic, name, TOPIC_POLICY);
        let of_cluster = image.configs.value(ResourceType::Broker, "", DEFAULT_POLICY);
        let of_file = config.static_config().get(DEFAULT_POLICY);
        let default = of_cluster.map(Str::as_str).or(of_file);
        let is_allowed =
            |kind| request.may_unlogged(AlterConfigs, config_resource(kind, self.name));
        let mut topics: Vec<&Topic> = match ResourceType::from_code(self.resource_type) {
            Some(kind @ ResourceType::Topic)
                if self.compacts(TOPIC_POLICY, default) && is_allowed(kind) =>
            {
                let policy = own_policy(self.name).map(Str::as_str).or(default);
                let topic = image.topics.by_name(self.name).filter(|_| !has_compact(policy));
                topic.map(|it| &**it).into_iter().collect()
            }
            Some(kind @ ResourceType::Broker)
                if self.compacts(DEFAULT_POLICY, of_file)
                    && !has_compact(default)
                    && is_allowed(kind) =>
            {
                image
                    .topics
                    .iter()
                    .filter(|it| own_policy(&it.name).is_none())
                    .map(|it| &**it)
                    .collect()
            }
            _ => Vec::new(),
        };
        // A mirror or a restore must get the policy of its source.
        topics.retain(|it| !image.configs.is_being_copied(&it.name));
        topics
    }

    /// Whether the changes make the setting `key` compact. Without a value, it is `inherited`.
    fn compacts(&self, key: &str, inherited: Option<&str>) -> bool {
        match self.changes.iter().find(|it| it.name == key) {
            Some(Change { operation: Operation::Set | Operation::Append, value, .. }) => {
                has_compact(*value)
            }
            Some(Change { operation: Operation::Delete, .. }) => has_compact(inherited),
            Some(_) => false,
            None => self.replaces_all && has_compact(inherited),
        }
    }
}

fn has_compact(policy: Option<&str>) -> bool {
    policy.is_some_and(|it| it.contains("compact"))
}

async fn ask_leaders(
    broker: &Arc<Broker>,
    mut by_leader: BTreeMap<i32, BTreeSet<Uuid>>,
) -> Vec<TrashedRange> {
    let deadline = broker.env.now() + TIMEOUT;
    let own = by_leader.remove(&broker.node_id);
    let ask = |(leader, ids)| broker.ask_broker(leader, KeylessSearch(ids));
    let responses: Vec<_> = by_leader.into_iter().map(ask).collect();
    let mut found = match own {
        Some(ids) => find_keyless(broker, ids).await,
        None => Vec::new(),
    };
    for response in responses {
        tokio::select! {
            biased;
            response = response => found.extend(response.into_iter().flatten()),
            () = broker.env.sleep_until(deadline) => {}
        }
    }
    found
}

/// The IDs of the topics in which a leader looks for records without a key.
#[derive(Debug)]
pub(crate) struct KeylessSearch(BTreeSet<Uuid>);

impl RemoteRequest for KeylessSearch {
    type Answer = Vec<TrashedRange>;

    // Like a forwarded request, it may be slow.
    const PURPOSE: Purpose = Purpose::Forwarding;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.keyless_searches
    }

    fn fits(&self, others: &[Self]) -> bool {
        others.is_empty()
    }

    fn request(searches: &[Self]) -> wire::Request {
        let ids = searches.iter().flat_map(|Self(ids)| ids);
        let partitions =
            ids.map(|id| TrashAction { topic_id: *id, ..Default::default() }).collect();
        let message =
            TrashedRecordsRequest { action: FIND_KEYLESS, partitions, ..Default::default() };
        let unknown_tagged_fields = message.to_tags().unwrap_or_default();
        DescribeClusterRequest { unknown_tagged_fields, ..Default::default() }.into()
    }

    fn answers(_: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::DescribeCluster(response) = response else { return Vec::new() };
        let message = TrashedRecordsResponse::from_tags(&response.unknown_tagged_fields);
        vec![message.and_then(Result::ok).map(|it| it.partitions)]
    }
}

/// A record without a key for each partition of these topics that this broker leads, and in whose sample
/// there is one. The sample is the oldest records, and the newest batch.
pub(crate) async fn find_keyless(broker: &Broker, topic_ids: BTreeSet<Uuid>) -> Vec<TrashedRange> {
    let image = broker.image();
    let mut replicas = Vec::new();
    for topic in topic_ids.iter().filter_map(|id| image.topics.by_id(*id)) {
        let local = topic
            .partitions()
            .filter_map(|(index, _)| broker.replicas.get(&topic.name, index).ok());
        replicas.extend(
            local.filter(|it| it.is_leader() && it.high_watermark() > it.log_start_offset()),
        );
    }
    let search = move || {
        let mut bytes_read = 0;
        let mut found = Vec::new();
        let share = SAMPLE_BYTES / replicas.len().max(1);
        for replica in replicas {
            if bytes_read >= SAMPLE_BYTES {
                break;
            }
            let mut sample = Sample { replica: &replica, bytes_read: 0 };
            let start = replica.local_log_start_offset().max(replica.log_start_offset());
            let offset =
                sample.find(start, share).or_else(|| sample.find(replica.high_watermark() - 1, 0));
            bytes_read += sample.bytes_read;
            found.extend(offset.map(|start_offset| TrashedRange {
                topic: replica.topic().clone(),
                topic_id: replica.topic_id(),
                partition: replica.index(),
                start_offset,
                ..TrashedRange::default()
            }));
        }
        found
    };
    broker.env.blocking(search).await
}

struct Sample<'a> {
    replica: &'a Partition,
    bytes_read: usize,
}

impl Sample<'_> {
    /// The first committed record without a key from `offset` on. It reads at least one batch, and ends at
    /// `bytes_max` or at anything that it cannot read. Blocks on disk I/O.
    fn find(&mut self, mut offset: i64, bytes_max: usize) -> Option<i64> {
        loop {
            let ask = ReadAsk {
                offset,
                max_bytes: READ_BYTES,
                at_least_one_batch: true,
                visibility: Visibility::LastStable,
                current_leader_epoch: None,
                last_fetched_epoch: None,
                follower: None,
                from_any_replica: false,
            };
            let outcome = self.replica.read(&ask).ok()?;
            let range = outcome.range?;
            let aborted = outcome.aborted_transactions.unwrap_or_default();
            let mut bytes = vec![0; usize::try_from(range.len).ok()?];
            range.source.read_range(range.offset, &mut bytes).ok()?;
            self.bytes_read += bytes.len();
            for batch in records::batches(&bytes).map_while(Result::ok) {
                let is_aborted = batch.is_transactional()
                    && aborted.iter().any(|it| {
                        it.producer_id == batch.producer_id()
                            && (it.first_offset..=it.last_offset).contains(&batch.last_offset())
                    });
                if !is_aborted
                    && !batch.is_control()
                    && let Some(found) = self.in_batch(&batch, offset)
                {
                    return Some(found);
                }
                offset = offset.max(batch.next_offset());
                if self.bytes_read >= bytes_max {
                    return None;
                }
            }
            if offset == ask.offset {
                return None;
            }
        }
    }

    fn in_batch(&mut self, batch: &BatchView<'_>, from: i64) -> Option<i64> {
        let records = batch.records(self.replica.produce_rules().max_decompressed_bytes).ok()?;
        self.bytes_read += records.uncompressed_size().saturating_sub(batch.size());
        let mut all = (&records).into_iter().map_while(Result::ok);
        all.find(|record| record.key.is_none() && record.offset >= from).map(|it| it.offset)
    }
}
