//! Metadata: the brokers of the cluster and the leaders of partitions (kafka-apis 32–34,
//! kafka-semantics 83–87).

use std::time::Duration;

use ::metadata::{Image, Partition, Topic};
use requests::Operation::{Create, Describe};
use requests::{RequestContext, Resource};
use wire::extension::Extension;
use wire::extensions::PermissionsRequest;
use wire::messages::{
    MetadataRequest, MetadataResponse,
    metadata_request::MetadataRequestTopic,
    metadata_response::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic},
};
use wire::{ErrorCode, Str, Uuid};

use crate::address;
use crate::auto_create::AutoCreation;
use crate::once::each_once;
use crate::request::Request;
use crate::succession::await_successors;
use crate::topic_name;

/// The first version that supports lookup by topic ID, although older ones have the field.
const TOPIC_IDS: i16 = 12;
/// How long a request waits for topic auto-creation; about the same as clients' retry backoff.
const CREATION_MAX: Duration = Duration::from_millis(100);

/// Responds from the image. Missing topics are auto-created if allowed, and reported as unknown if
/// creation takes too long.
pub(crate) async fn handle(mut request: Request, message: MetadataRequest) -> MetadataResponse {
    if request.version < TOPIC_IDS && message.topics.iter().flatten().any(is_by_id) {
        return refused(message.topics.unwrap_or_default());
    }
    let named = message.topics.as_deref().unwrap_or_default();
    super::topic_change::await_switch(&mut request, named).await;
    let lost = await_successors(&mut request, named).await;
    // If one response both replaces a leader and omits its broker, librdkafka often leaves the
    // partitions without a broker until its next topic scan, for up to a second: the old leader's
    // exiting thread undoes the move. Its consumers, which create no topics, must still see the
    // broker removed, or they keep reconnecting and are up to 10 s late when it returns.
    let still_shown = if message.allow_auto_topic_creation { &lost[..] } else { &[] };
    let mut response = MetadataResponse {
        cluster_id: Some(request.broker.cluster_id.clone()),
        brokers: brokers(&request, still_shown),
        controller_id: controller_id(&request),
        ..MetadataResponse::default()
    };
    if message.include_cluster_authorized_operations {
        response.cluster_authorized_operations = cluster_operations(&request);
    }
    let with_operations = message.include_topic_authorized_operations;
    response.topics = topics(&mut request, message).await;
    if with_operations {
        add_operations(&request, &mut response.topics);
    }
    response
}

/// The client's authorized operations on the cluster; none without the Describe permission.
pub(super) fn cluster_operations(context: &RequestContext) -> i32 {
    if context.access.tenant().is_none() && context.may_unlogged(Describe, Resource::Cluster) {
        context.authorized_operations(Resource::Cluster)
    } else {
        0
    }
}

/// Describes the requested topics, subject to authorization.
async fn topics(request: &mut Request, message: MetadataRequest) -> Vec<MetadataResponseTopic> {
    let Some(asked) = asked(request.version, message.topics) else {
        let topics = request.image.topics.sorted_by_name().into_iter();
        let visible = topics.filter(|topic| {
            request.may_unlogged(Describe, Resource::Topic(&topic.name))
                && is_listed(request, topic)
        });
        return visible.map(|topic| describe(request, topic)).collect();
    };
    // A service that filters a list of its own learns no more than from the list of all topics.
    let is_filter = PermissionsRequest::from_tags(&message.unknown_tagged_fields).is_some();
    let may = if is_filter { RequestContext::may_unlogged } else { RequestContext::may };
    let (mut topics, mut missing) = (Vec::new(), Vec::new());
    for asked in asked {
        let found = find(&request.image, &asked);
        let name = found.map(|topic| &topic.name).or(asked.name.as_ref());
        if name.is_some_and(|name| !may(request, Describe, Resource::Topic(name))) {
            topics.push(denied(asked));
            continue;
        }
        match found {
            Some(topic) => topics.push(describe(request, topic)),
            None if asked.topic_id.is_zero() => {
                let name = asked.name.unwrap_or_default();
                missing.push(name);
            }
            None => topics.push(unknown_id(asked.topic_id)),
        }
    }
    let may_create = message.allow_auto_topic_creation || request.version < 4;
    if may_create && request.broker.config().node.auto_create_topics_enable {
        topics.extend(take_not_creatable(request, &mut missing));
    }
    if create_absent(request, &missing, may_create).await {
        request.image = request.broker.image();
    }
    let found = missing.into_iter().map(|name| match request.image.topics.by_name(&name) {
        Some(topic) => describe(request, topic),
        None => absent(name),
    });
    topics.extend(found);
    topics
}

/// Only Ottla's clients find the copy of a repartition in the list of all topics. The patterns of other
/// clients may match internal topics too, and their consumers would read each record again.
fn is_listed(request: &Request, topic: &Topic) -> bool {
    request.image.topic_mark(topic.id).copy.is_none() || request.is_of_ottla()
}

/// Removes the topics that the client may not create from `missing`, and returns their errors.
fn take_not_creatable(
    context: &RequestContext,
    missing: &mut Vec<Str>,
) -> Vec<MetadataResponseTopic> {
    if missing.is_empty() || context.may_on_own_cluster_unlogged(Create) {
        return Vec::new();
    }
    let may_not = |name: &mut Str| !context.may(Create, Resource::Topic(name));
    let topics = missing.extract_if(.., may_not).map(|name| MetadataResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        is_internal: topic_name::is_internal(&name),
        name: Some(name),
        ..MetadataResponseTopic::default()
    });
    topics.collect()
}

/// The result for a topic that the client may not describe, whether or not it exists.
fn denied(asked: MetadataRequestTopic) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: asked.name.filter(|_| asked.topic_id.is_zero()),
        topic_id: asked.topic_id,
        ..MetadataResponseTopic::default()
    }
}

/// Adds the authorized operations of each topic that the client may describe, existing or not.
fn add_operations(context: &RequestContext, topics: &mut [MetadataResponseTopic]) {
    let denied = ErrorCode::TopicAuthorizationFailed.code();
    for topic in topics.iter_mut().filter(|topic| topic.error_code != denied) {
        if let Some(name) = &topic.name {
            topic.topic_authorized_operations =
                context.authorized_operations(Resource::Topic(name));
        }
    }
}

/// The topics of the request, each once; `None` stands for all topics (kafka-apis 32). If some are
/// named by id, those named by name are ignored.
fn asked(
    version: i16,
    topics: Option<Vec<MetadataRequestTopic>>,
) -> Option<Vec<MetadataRequestTopic>> {
    let mut topics = topics.filter(|topics| version > 0 || !topics.is_empty())?;
    if topics.iter().any(|topic| !topic.topic_id.is_zero()) {
        topics.retain(|topic| !topic.topic_id.is_zero());
    }
    each_once(&mut topics, |topic| (topic.topic_id, topic.name.clone()));
    Some(topics)
}

pub(crate) fn find<'a>(image: &'a Image, asked: &MetadataRequestTopic) -> Option<&'a Topic> {
    let topic = if asked.topic_id.is_zero() {
        image.topics.by_name(asked.name.as_deref()?)
    } else {
        image.topics.by_id(asked.topic_id)
    };
    topic.map(AsRef::as_ref)
}

/// The brokers that clients of this listener can reach; of the fenced ones only `still_shown`.
fn brokers(request: &Request, still_shown: &[i32]) -> Vec<MetadataResponseBroker> {
    let registered = request.image.cluster.brokers.values();
    let shown = registered.filter(|broker| !broker.fenced || still_shown.contains(&broker.id));
    let reachable = shown.filter_map(|broker| {
        let (host, port) = address::of(broker, request)?;
        Some(MetadataResponseBroker {
            node_id: broker.id,
            host,
            port,
            rack: broker.rack.clone(),
            ..MetadataResponseBroker::default()
        })
    });
    reachable.collect()
}

/// A random live broker, which forwards clients' controller requests (kafka-apis 33).
fn controller_id(request: &Request) -> i32 {
    let alive: Vec<i32> = request.image.cluster.unfenced().map(|broker| broker.id).collect();
    match alive.len() {
        0 => -1,
        count => alive[request.broker.env.random().below(count as u64) as usize],
    }
}

fn describe(request: &Request, topic: &Topic) -> MetadataResponseTopic {
    let partitions = topic.partitions();
    MetadataResponseTopic {
        error_code: ErrorCode::None.code(),
        name: Some(topic.name.clone()),
        topic_id: topic.id,
        // Keeps the copy of a repartition out of the subscriptions by pattern.
        is_internal: topic_name::is_internal(&topic.name)
            || request.image.topic_mark(topic.id).copy.is_some(),
        partitions: partitions
            .map(|(index, partition)| describe_partition(request, index, partition))
            .collect(),
        ..MetadataResponseTopic::default()
    }
}

fn describe_partition(
    request: &Request,
    index: i32,
    partition: &Partition,
) -> MetadataResponsePartition {
    let image = &request.image;
    let reachable = |id: i32| {
        let broker = image.cluster.broker(id).filter(|broker| !broker.fenced)?;
        broker.endpoint(&request.listener)
    };
    let offline: Vec<i32> = partition
        .replicas
        .iter()
        .copied()
        .filter(|id| reachable(*id).is_none() || !is_directory_online(image, partition, *id))
        .collect();
    let leader_online = partition.has_leader() && reachable(partition.leader).is_some();
    let error = if leader_online {
        let unavailable = !offline.is_empty() && request.version == 0;
        if unavailable { ErrorCode::ReplicaNotAvailable } else { ErrorCode::None }
    } else if partition.has_leader() && request.version >= 6 && is_alive(image, partition.leader) {
        ErrorCode::ListenerNotFound
    } else {
        ErrorCode::LeaderNotAvailable
    };
    let shown = |ids: &[i32]| -> Vec<i32> {
        // Version 0 clients cannot cope with replicas whose broker is not in the response.
        ids.iter().copied().filter(|id| request.version > 0 || reachable(*id).is_some()).collect()
    };
    MetadataResponsePartition {
        error_code: error.code(),
        partition_index: index,
        leader_id: if leader_online { partition.leader } else { -1 },
        leader_epoch: partition.leader_epoch,
        replica_nodes: shown(&partition.replicas),
        isr_nodes: shown(&partition.isr),
        offline_replicas: offline,
        ..MetadataResponsePartition::default()
    }
}

fn is_alive(image: &Image, broker: i32) -> bool {
    image.cluster.broker(broker).is_some_and(|broker| !broker.fenced)
}

fn is_directory_online(image: &Image, partition: &Partition, broker: i32) -> bool {
    let registration = image.cluster.broker(broker);
    let directory = partition.directory(broker);
    match (registration, directory) {
        (Some(registration), Some(directory)) => registration.has_online_directory(directory),
        (registration, _) => registration.is_some(),
    }
}

fn is_by_id(asked: &MetadataRequestTopic) -> bool {
    !asked.topic_id.is_zero() || asked.name.is_none()
}

/// Fails every topic of a request that uses topic IDs in a version that does not support them.
fn refused(topics: Vec<MetadataRequestTopic>) -> MetadataResponse {
    let refused = topics.into_iter().map(|asked| MetadataResponseTopic {
        error_code: ErrorCode::InvalidRequest.code(),
        name: Some(asked.name.unwrap_or_default()),
        topic_id: asked.topic_id,
        ..MetadataResponseTopic::default()
    });
    MetadataResponse { topics: refused.collect(), ..MetadataResponse::default() }
}

fn unknown_id(id: Uuid) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::UnknownTopicId.code(),
        name: None,
        topic_id: id,
        ..MetadataResponseTopic::default()
    }
}

/// Creates topics that do not exist, where that is allowed. Returns whether some may exist now.
async fn create_absent(request: &Request, names: &[Str], may_create: bool) -> bool {
    if !may_create || !request.broker.config().node.auto_create_topics_enable {
        return false;
    }
    let mut valid: Vec<_> =
        names.iter().filter(|name| topic_name::is_valid(name)).cloned().collect();
    valid.retain(|name| {
        !metadata::protection::is_created_by_service(&request.broker.config(), name)
    });
    let Some(creation) = AutoCreation::start(&request.broker, &valid) else {
        return false;
    };
    valid.iter().for_each(|name| request.broker.identity.audit.auto_creation(request, name));
    tokio::select! {
        biased;
        _ = creation => true,
        () = request.broker.env.sleep(CREATION_MAX) => true,
    }
}

/// The result for a missing topic. Clients retry while it is being created (kafka-semantics 83).
fn absent(name: Str) -> MetadataResponseTopic {
    let error = if topic_name::is_valid(&name) {
        ErrorCode::UnknownTopicOrPartition
    } else {
        ErrorCode::InvalidTopicException
    };
    MetadataResponseTopic {
        error_code: error.code(),
        is_internal: topic_name::is_internal(&name),
        name: Some(name),
        ..MetadataResponseTopic::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(id: u64, name: Option<&'static str>) -> MetadataRequestTopic {
        MetadataRequestTopic {
            topic_id: Uuid::from_halves(0, id),
            name: name.map(Str::from_static),
            ..MetadataRequestTopic::default()
        }
    }

    #[test]
    fn operations_are_told_of_topics_that_do_not_exist_too() {
        let context = RequestContext::of_this_node(8);
        for (name, error) in [
            ("t", ErrorCode::UnknownTopicOrPartition),
            ("no name!", ErrorCode::InvalidTopicException),
        ] {
            let mut topic = [absent(Str::from_static(name))];
            assert_eq!(topic[0].topic_authorized_operations, i32::MIN);
            add_operations(&context, &mut topic);
            let [topic] = topic;
            assert_eq!((topic.error_code, topic.topic_authorized_operations), (error.code(), 3576));
        }
    }

    #[test]
    fn versions_without_topic_ids_are_told_so_for_each_topic() {
        assert!(is_by_id(&topic(0, None)) && is_by_id(&topic(1, Some("a"))));
        assert!(!is_by_id(&topic(0, Some("a"))));
        let response = refused(vec![topic(7, None)]);
        let [told] = response.topics.as_slice() else { panic!("{response:?}") };
        assert_eq!((told.error_code, told.name.as_deref()), (42, Some("")));
        let mut writer = wire::Writer::new();
        assert!(response.encode(&mut writer, 10).is_ok(), "the version can say it");
    }

    #[test]
    fn each_topic_is_answered_once() {
        let twice = vec![topic(0, Some("a")), topic(0, Some("b")), topic(0, Some("a"))];
        let once = vec![topic(0, Some("a")), topic(0, Some("b"))];
        assert_eq!(asked(13, Some(twice)), Some(once));
    }

    #[test]
    fn names_beside_ids_are_not_looked_at() {
        let both = vec![topic(7, None), topic(0, Some("a"))];
        assert_eq!(asked(13, Some(both)), Some(vec![topic(7, None)]));
    }

    #[test]
    fn no_topic_means_all_of_them_in_version_0() {
        assert_eq!(asked(0, Some(Vec::new())), None);
        assert_eq!(asked(1, Some(Vec::new())), Some(Vec::new()));
        assert_eq!(asked(1, None), None);
    }
}
