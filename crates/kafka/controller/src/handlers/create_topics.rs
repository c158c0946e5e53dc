//! CreateTopics.

use std::collections::HashMap;

use metadata::controller::{
    CreateTopics, CreatedTopic, Error, NewTopic, Reason, ReplicaAssignment, TopicDescription,
};
use metadata::{ConfigResource, Image, ResourceType};
use requests::Operation::{Create, DescribeConfigs};
use requests::{RequestContext, Resource, check_setting, error_map};
use system_topics::settings::{MIRROR_LINK, restore_gate};
use wire::extension::tag::{CREATED_FOR_CLIENT, GROWS};
use wire::messages::create_topics_request::CreatableTopic;
use wire::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use wire::messages::{CreateTopicsRequest, CreateTopicsResponse};
use wire::{ErrorCode, Str};

use super::job_owner;
use crate::handle::Handle;

/// The first version that supports THROTTLING_QUOTA_EXCEEDED (kafka-apis 29).
const QUOTA_ERRORS: i16 = 6;

impl Handle {
    /// Creates topics (kafka-semantics 197, 198).
    pub async fn create_topics(
        &self,
        context: &RequestContext,
        mut request: CreateTopicsRequest,
    ) -> CreateTopicsResponse {
        let mut denied = take_denied(context, &mut request.topics);
        if let Some((id, name)) = super::trash::to_restore(&request) {
            let step = self.restore_topic(context, id, name.clone(), request.validate_only);
            let topics = [to_wire(name, Box::pin(step).await)].into_iter().chain(denied).collect();
            return CreateTopicsResponse { topics, ..CreateTopicsResponse::default() };
        }
        if let Some((change, name)) = super::change_topic::requested(&request) {
            let step = self.change_topic(context, change, name.clone(), request.validate_only);
            let topics = [to_wire(name, Box::pin(step).await)].into_iter().chain(denied).collect();
            return CreateTopicsResponse { topics, ..CreateTopicsResponse::default() };
        }
        let mut topics = Vec::new();
        request.topics.retain(|topic| {
            let checked = check_for_tenant(context, topic).and_then(|()| {
                let mut new = new_topic(context, &self.metadata().image(), topic);
                let resource = ConfigResource::topic(new.name.clone());
                job_owner::stamp_all(
                    (context, &self.metadata().image()),
                    &resource,
                    None,
                    &mut new.configs,
                )?;
                topics.push(new);
                Ok(())
            });
            checked.map_err(|error| denied.push(to_wire(topic.name.clone(), Err(error)))).is_ok()
        });
        let wanted = CreateTopics {
            topics,
            validate_only: request.validate_only,
            is_forwarded: context.is_forwarded,
        };
        let quota = self.mutation_quota(context, QUOTA_ERRORS);
        let counted = quota.clone();
        let created = self
            .ask(Some(request.timeout_ms), move |ctx| {
                let quota = |partitions| counted.take(partitions);
                ctx.machine.create_topics(&wanted, &mut ctx.random, &quota)
            })
            .await;
        let mut topics: Vec<CreatableTopicResult> = match created {
            Ok(topics) => topics.into_iter().map(|(name, result)| to_wire(name, result)).collect(),
            Err(error) => {
                let names = request.topics.iter().map(|topic| topic.name.clone());
                names.map(|name| to_wire(name, Err(error.clone()))).collect()
            }
        };
        topics.extend(denied);
        let throttle_time_ms = quota.throttle_time_ms();
        CreateTopicsResponse { throttle_time_ms, topics, ..CreateTopicsResponse::default() }
    }
}

/// Removes the topics that the client may not create, and returns their results. Duplicate names
/// stay, because they get a different error.
fn take_denied(
    context: &RequestContext,
    topics: &mut Vec<CreatableTopic>,
) -> Vec<CreatableTopicResult> {
    if context.may_on_own_cluster_unlogged(Create) {
        for topic in topics {
            context.access.audit_by_cluster(context, Create, Resource::Topic(&topic.name));
        }
        return Vec::new();
    }
    let mut counts = HashMap::<Str, usize>::new();
    topics.iter().for_each(|topic| *counts.entry(topic.name.clone()).or_default() += 1);
    let is_denied = |topic: &mut CreatableTopic| {
        counts.get(&topic.name) == Some(&1) && !context.may(Create, Resource::Topic(&topic.name))
    };
    let denied = topics.extract_if(.., is_denied).map(|topic| {
        let error = Error::new(Reason::TopicAuthorizationFailed, "Authorization failed.");
        to_wire(topic.name, Err(error))
    });
    denied.collect()
}

/// Rejects what only the operator of the cluster may choose.
fn check_for_tenant(context: &RequestContext, topic: &CreatableTopic) -> Result<(), Error> {
    if context.access.tenant().is_none() {
        return Ok(());
    }
    if context.local_name(&topic.name) == Some(system_topics::MIRROR_LINKS) {
        // No service would run the mirror links in a tenant's topic.
        return Err(Error::new(
            Reason::PolicyViolation,
            "Mirror links are not available to tenants.",
        ));
    }
    if !topic.assignments.is_empty() {
        return Err(no_manual_assignment());
    }
    // A tenant may name the encryption key that its topic gets anyway; the state machine checks it.
    let mut configs = topic.configs.iter().filter(|it| *it.name != *config::ENCRYPTION_KEY);
    configs.try_for_each(|config| check_setting(context, ResourceType::Topic, &config.name))
}

pub(super) fn no_manual_assignment() -> Error {
    Error::new(Reason::PolicyViolation, "Manual replica assignment is not available to tenants.")
}

fn has_tag(topic: &CreatableTopic, tag: u32) -> bool {
    topic.unknown_tagged_fields.as_slice().iter().any(|it| it.0 == tag)
}

/// Whether the topic gets the exemptions that go with its name.
fn is_of_service(context: &RequestContext, image: &Image, topic: &CreatableTopic) -> bool {
    if has_tag(topic, CREATED_FOR_CLIENT) {
        return false;
    }
    let setting = |name: &str| topic.configs.iter().find(|it| *it.name == *name)?.value.as_deref();
    let is_restore = !restore_gate(setting).is_empty();
    (is_restore && system_topics::appending::restored_name(&topic.name).is_some())
        || context.is_service_of(image, &topic.name, is_restore || setting(MIRROR_LINK).is_some())
}

fn new_topic(context: &RequestContext, image: &Image, topic: &CreatableTopic) -> NewTopic {
    let assignments = topic.assignments.iter().map(|assignment| ReplicaAssignment {
        index: assignment.partition_index,
        brokers: assignment.broker_ids.clone(),
    });
    let configs = topic.configs.iter();
    NewTopic {
        name: topic.name.detach(),
        partition_count: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments: assignments.collect(),
        configs: configs.map(|c| (c.name.detach(), c.value.as_ref().map(Str::detach))).collect(),
        may_describe_configs: context.may_unlogged(DescribeConfigs, Resource::Topic(&topic.name)),
        is_of_service: is_of_service(context, image, topic),
        grows: has_tag(topic, GROWS),
    }
}

fn to_wire(name: Str, result: Result<CreatedTopic, Error>) -> CreatableTopicResult {
    match result {
        Err(error) => {
            let (error_code, error_message) = error_map::to_wire(&error);
            CreatableTopicResult {
                name,
                error_code,
                error_message,
                ..CreatableTopicResult::default()
            }
        }
        Ok(CreatedTopic { id, description }) => {
            let created = CreatableTopicResult {
                name,
                topic_id: id,
                error_message: None,
                ..CreatableTopicResult::default()
            };
            match description {
                Some(description) => described(created, description),
                None => CreatableTopicResult {
                    topic_config_error_code: ErrorCode::TopicAuthorizationFailed.code(),
                    ..created
                },
            }
        }
    }
}

fn described(created: CreatableTopicResult, topic: TopicDescription) -> CreatableTopicResult {
    let configs = topic.configs.into_iter().map(|config| CreatableTopicConfigs {
        name: Str::from(config.name),
        value: config.value.filter(|_| !config.is_sensitive),
        read_only: false,
        config_source: config.source.code(),
        is_sensitive: config.is_sensitive,
        ..CreatableTopicConfigs::default()
    });
    CreatableTopicResult {
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        configs: Some(configs.collect()),
        ..created
    }
}
