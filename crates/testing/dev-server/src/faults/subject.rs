//! The groups and partitions that a request names.

use metadata::Image;
use wire::messages::MetadataRequest;
use wire::{ApiKey, Request, Str, Uuid};

/// FindCoordinator's key type for groups.
const GROUP_KEY: i8 = 0;

#[derive(Debug, Default)]
pub(super) struct Subject {
    pub(super) groups: Vec<Str>,
    /// `None` stands for a topic as a whole.
    pub(super) partitions: Vec<(Str, Option<i32>)>,
}

impl Subject {
    pub(super) fn of(request: &Request, version: i16, image: &Image) -> Self {
        Self { groups: groups(request), partitions: partitions(request, version, image) }
    }
}

/// Newer versions of a request have the ID of a topic instead of its name.
pub(super) fn topic_name(image: &Image, name: &Str, id: Uuid) -> Str {
    image.topics.by_id(id).map_or(name, |topic| &topic.name).clone()
}

macro_rules! groups {
    ($($plain:ident),*; $($api:ident($request:ident) => $groups:expr,)*) => {
        /// The APIs that a fault can match by group.
        pub(super) const WITH_GROUP: &[ApiKey] = &[$(ApiKey::$plain,)* $(ApiKey::$api,)*];

        fn groups(request: &Request) -> Vec<Str> {
            match request {
                $(Request::$plain(request) => vec![request.group_id.clone()],)*
                $(Request::$api($request) => $groups.cloned().collect(),)*
                _ => Vec::new(),
            }
        }
    };
}

groups! {
    JoinGroup, SyncGroup, LeaveGroup, Heartbeat, ConsumerGroupHeartbeat, ShareGroupHeartbeat,
    StreamsGroupHeartbeat, OffsetCommit, AddOffsetsToTxn, TxnOffsetCommit;
    OffsetFetch(r) => r.groups.iter().map(|group| &group.group_id).chain([&r.group_id]),
    FindCoordinator(r) =>
        r.coordinator_keys.iter().chain([&r.key]).filter(|_| r.key_type == GROUP_KEY),
    ShareFetch(r) => r.group_id.iter(),
    ShareAcknowledge(r) => r.group_id.iter(),
}

macro_rules! partitions {
    ($($api:ident: $topics:ident, |$topic:ident| $names:expr, $list:ident, $index:ident;)*) => {
        /// The APIs that a fault can match by topic and partition.
        pub(super) const WITH_PARTITIONS: &[ApiKey] = &[$(ApiKey::$api,)* ApiKey::Metadata];

        fn partitions(request: &Request, version: i16, image: &Image) -> Vec<(Str, Option<i32>)> {
            match request {
                $(Request::$api(request) => request.$topics.iter().flat_map(|$topic| {
                    let (name, id) = $names;
                    let name = topic_name(image, name, id);
                    $topic.$list.iter().map(move |it| (name.clone(), Some(it.$index)))
                }).collect(),)*
                Request::Metadata(request) => described(request, version, image),
                _ => Vec::new(),
            }
        }
    };
}

partitions! {
    Produce: topic_data, |t| (&t.name, t.topic_id), partition_data, index;
    Fetch: topics, |t| (&t.topic, t.topic_id), partitions, partition;
    ListOffsets: topics, |t| (&t.name, Uuid::ZERO), partitions, partition_index;
    OffsetCommit: topics, |t| (&t.name, t.topic_id), partitions, partition_index;
    TxnOffsetCommit: topics, |t| (&t.name, t.topic_id), partitions, partition_index;
}

/// The topics and partitions that the response to a Metadata request will have.
fn described(request: &MetadataRequest, version: i16, image: &Image) -> Vec<(Str, Option<i32>)> {
    // In version 0, an empty list asks for all topics.
    let names: Vec<Str> = match request.topics.as_ref().filter(|it| version > 0 || !it.is_empty()) {
        Some(topics) => topics
            .iter()
            .map(|it| topic_name(image, &it.name.clone().unwrap_or_default(), it.topic_id))
            .collect(),
        None => image.topics.iter().map(|topic| topic.name.clone()).collect(),
    };
    let mut all = Vec::new();
    for name in names {
        let partitions = image.topics.by_name(&name).into_iter().flat_map(|it| it.partitions());
        all.extend(partitions.map(|(index, _)| (name.clone(), Some(index))));
        all.push((name, None));
    }
    all
}
