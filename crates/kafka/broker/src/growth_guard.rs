//! Rejects more partitions for a topic whose keys must stay where they are: a compacted one with records,
//! or one that a queue reads in key order.
//!
//! The controller sees neither records nor the state of queues, so the broker that forwards the request
//! decides. What it cannot find out is a rejection too.

use std::sync::Arc;
use std::time::Duration;

use ::share::ShareKey;
use ::share::coordinator::{ReadSummary, SHARE_TOPIC};
use env::Instant;
use metadata::features::KEY_GUARDS;
use metadata::protection::Protection;
use metadata::{Image, ResourceType, Topic};
use requests::Operation::{Alter, Describe};
use requests::Resource;
use wire::extension::tag::MIRROR_LINK;
use wire::messages::CreatePartitionsRequest;
use wire::messages::create_partitions_request::CreatePartitionsTopic;
use wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use wire::topic_change::tag::FOLLOWS_SOURCE;
use wire::{ErrorCode, Str};

use crate::request::Request;
use crate::share::{Attempts, ask_coordinators, queues_with_key_order};
use crate::state::Broker;

const ALLOWED_BY: &str = "key.remapping.enable";
/// For all topics of a request. It outlasts the first election of a new topic's leaders.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Removes the rejected topics from the request, and returns their results.
pub(crate) async fn take_rejected(
    request: &Request,
    growth: &mut CreatePartitionsRequest,
) -> Vec<CreatePartitionsTopicResult> {
    let mut tags = growth.unknown_tagged_fields.as_slice().iter();
    let is_of_copy = tags.any(|(tag, _)| [FOLLOWS_SOURCE, MIRROR_LINK].contains(tag));
    if is_of_copy || !knows_setting(&request.image) {
        return Vec::new();
    }
    let deadline = request.broker.env.now() + TIMEOUT;
    let mut wanted = growth.topics.clone();
    crate::once::each_once(&mut wanted, |it| it.name.clone());
    let mut rejected = Vec::new();
    for wanted in wanted {
        let Some(topic) = guarded(request, &wanted) else { continue };
        let Some(reason) = find_reason(request, topic, deadline).await else { continue };
        let name = request.local_name(&topic.name).unwrap_or_default();
        let text = format!(
            "Topic {name} cannot get more partitions: {reason}. Use `ottla topic repartition {name} \
             --partitions {}`, which keeps each key's records together. To add them anyway, run \
             `ottla config set topic {name} {ALLOWED_BY}=true`",
            wanted.count
        );
        growth.topics.retain(|it| it.name != wanted.name);
        rejected.push(CreatePartitionsTopicResult {
            name: wanted.name,
            error_code: ErrorCode::PolicyViolation.code(),
            error_message: Some(Str::from(text)),
            ..CreatePartitionsTopicResult::default()
        });
    }
    rejected
}

/// Apache Kafka and older releases reject the setting, which would leave no way out.
fn knows_setting(image: &Image) -> bool {
    let cluster = &image.cluster;
    // A controller stays registered when it leaves the quorum, so one that knows it has to do.
    let has_controller = cluster.controllers.is_empty()
        || cluster.controllers.values().any(|it| it.features.contains_key(KEY_GUARDS));
    has_controller && cluster.brokers.values().all(|it| it.features.contains_key(KEY_GUARDS))
}

/// `None` if the topic's setting allows the change, or the controller has its own reason to reject it.
fn guarded<'a>(request: &'a Request, wanted: &CreatePartitionsTopic) -> Option<&'a Topic> {
    let image = &request.image;
    let name = wanted.name.as_str();
    let topic = image.topics.by_name(name)?;
    let setting = image.configs.value(ResourceType::Topic, name, ALLOWED_BY);
    let protection = Protection::of(image, &request.broker.config(), name);
    let is_guarded = usize::try_from(wanted.count).is_ok_and(|it| it > topic.partition_count())
        && !setting.is_some_and(|it| it.trim().eq_ignore_ascii_case("true"))
        && !matches!(protection, Some(Protection::Service(_)))
        && image.configs.mirror_link(name).is_none()
        && request.may_unlogged(Alter, Resource::Topic(name));
    is_guarded.then_some(&**topic)
}

async fn find_reason(request: &Request, topic: &Topic, deadline: Instant) -> Option<String> {
    if let Some(reason) = find_queue(request, topic).await {
        return Some(reason);
    }
    if !is_compacted(request, topic) {
        return None;
    }
    let reason = tokio::select! {
        biased;
        has_records = has_records(&request.broker, topic) => has_records.then_some(
            "it is compacted and has records, so a key would keep its old value in another partition",
        ),
        () = request.broker.env.sleep_until(deadline) => {
            Some("it is compacted, and a partition that may have records is unavailable")
        }
    };
    reason.map(str::to_owned)
}

fn is_compacted(request: &Request, topic: &Topic) -> bool {
    let own = request.image.configs.of(ResourceType::Topic, &topic.name);
    let own = own.into_iter().flat_map(|it| it.iter());
    let own = own.map(|(name, value)| (name.as_str(), value.as_str()));
    let (config, _) = request.broker.config().topic_defaults.log_config_of_stored(own);
    config.cleanup_policy.compact
}

/// Looks for a queue with key order that names the topic, or whose consumers have subscribed to it.
async fn find_queue(request: &Request, topic: &Topic) -> Option<String> {
    let describe = |group_id: &Str| match request.local_name(group_id) {
        Some(name) if request.may_unlogged(Describe, Resource::Group(group_id)) => {
            format!("queue {name}")
        }
        _ => "a queue".to_owned(),
    };
    let reads =
        |group_id: &Str| format!("{} reads it in key order, which would break", describe(group_id));
    let mut keys = Vec::new();
    for (group_id, topics) in queues_with_key_order(&request.image) {
        if topics.contains(&topic.name) {
            return Some(reads(&group_id));
        }
        keys.push(ShareKey { group_id, topic_id: topic.id, partition: 0 });
    }
    request.image.topics.id(SHARE_TOPIC)?;
    let read = |key: &ShareKey| ReadSummary { key: key.clone(), exists: true };
    let summaries = ask_coordinators(&request.broker, keys, read, Attempts::SHORT).await;
    summaries.into_iter().find_map(|(key, summary)| match summary {
        Ok(summary) => (summary.state_epoch > 0).then(|| reads(&key.group_id)),
        // The coordinator does not know the topic yet, so no queue has state in it.
        Err((ErrorCode::UnknownTopicOrPartition, _)) => None,
        Err(_) => Some(format!(
            "{} may read it in key order, and its coordinator is unavailable",
            describe(&key.group_id)
        )),
    })
}

/// Asks until one partition has records, or all leaders have responded.
async fn has_records(broker: &Arc<Broker>, topic: &Topic) -> bool {
    let name = &topic.name;
    let mut unknown = Vec::from_iter(topic.partitions().map(|(index, _)| index));
    loop {
        let image = broker.image();
        // Without a leader, the offsets would be those of a local follower.
        let is_led = |index: &mut i32| {
            image.topics.partition(name, *index).is_some_and(|it| it.has_leader())
        };
        let ask = |index| (index, broker.start_offset(name, index), broker.end_offset(name, index));
        let asked = Vec::from_iter(unknown.extract_if(.., is_led).map(ask));
        for (index, start, end) in asked {
            match (start.await, end.await) {
                (Ok(start), Ok(end)) if start < end => return true,
                (Ok(_), Ok(_)) => {}
                _ => unknown.push(index),
            }
        }
        if unknown.is_empty() {
            return false;
        }
        broker.env.sleep(RETRY_BACKOFF).await;
    }
}
