//! CreatePartitions.

use std::collections::BTreeSet;

use metadata::controller::{CreatePartitions, GrowTopic};
use requests::{Operation, RequestContext, Resource, error_map};
use wire::extension::tag::MIRROR_LINK;
use wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use wire::messages::{CreatePartitionsRequest, CreatePartitionsResponse};
use wire::{ErrorCode, Str};

use super::create_topics::no_manual_assignment;
use crate::handle::Handle;

/// The first version that supports THROTTLING_QUOTA_EXCEEDED (kafka-apis 29).
const QUOTA_ERRORS: i16 = 3;

impl Handle {
    /// Adds partitions to topics (kafka-semantics 201).
    pub async fn create_partitions(
        &self,
        context: &RequestContext,
        mut request: CreatePartitionsRequest,
    ) -> CreatePartitionsResponse {
        let may_not = |name: &Str| !context.may(Operation::Alter, Resource::Topic(name));
        let denied = request.topics.extract_if(.., |topic| may_not(&topic.name));
        let denied: BTreeSet<Str> = denied.map(|topic| topic.name).collect();
        let is_tenant = context.access.tenant().is_some();
        let manual = request.topics.extract_if(.., |it| is_tenant && it.assignments.is_some());
        let manual: Vec<_> =
            manual.map(|topic| (topic.name, Err(no_manual_assignment()))).collect();
        let topics = request.topics.iter().map(|topic| GrowTopic {
            name: topic.name.detach(),
            count: topic.count,
            assignments: topic
                .assignments
                .as_ref()
                .map(|assignments| assignments.iter().map(|a| a.broker_ids.clone()).collect()),
        });
        let mut tags = request.unknown_tagged_fields.as_slice().iter();
        let is_of_link = !is_tenant && tags.any(|(tag, _)| *tag == MIRROR_LINK);
        let wanted = CreatePartitions {
            topics: topics.collect(),
            validate_only: request.validate_only,
            is_of_link,
        };
        let timeout_ms = Some(request.timeout_ms);
        let quota = self.mutation_quota(context, QUOTA_ERRORS);
        let counted = quota.clone();
        let grown = self
            .ask(timeout_ms, move |ctx| {
                let quota = |partitions| counted.take(partitions);
                ctx.machine.create_partitions(&wanted, &mut ctx.random, &quota)
            })
            .await;
        let grown = grown.unwrap_or_else(|error| {
            let names = request.topics.iter().map(|topic| topic.name.clone());
            names.map(|name| (name, Err(error.clone()))).collect()
        });
        let results = grown.into_iter().chain(manual).map(|(name, result)| {
            let (error_code, error_message) = error_map::result_to_wire(&result);
            CreatePartitionsTopicResult {
                name,
                error_code,
                error_message,
                ..CreatePartitionsTopicResult::default()
            }
        });
        let denied = denied.into_iter().map(|name| CreatePartitionsTopicResult {
            name,
            error_code: ErrorCode::TopicAuthorizationFailed.code(),
            ..CreatePartitionsTopicResult::default()
        });
        CreatePartitionsResponse {
            throttle_time_ms: quota.throttle_time_ms(),
            results: results.chain(denied).collect(),
            ..CreatePartitionsResponse::default()
        }
    }
}
