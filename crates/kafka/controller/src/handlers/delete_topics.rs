//! DeleteTopics.

use metadata::controller::{Error, Reason, TopicReference, TopicRights, not_in_trash};
use requests::Operation::{Delete, Describe};
use requests::{RequestContext, Resource, error_map};
use wire::extension::{Extension as _, tag};
use wire::extensions::{StoreOutcomeRequest, TrashedRecordsRequest};
use wire::messages::delete_topics_response::DeletableTopicResult;
use wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use wire::{Str, Uuid};

use crate::handle::Handle;

/// The first version that supports TOPIC_DELETION_DISABLED.
const DELETION_DISABLED: i16 = 3;
/// The first version that supports THROTTLING_QUOTA_EXCEEDED (kafka-apis 29).
const QUOTA_ERRORS: i16 = 5;

impl Handle {
    /// Deletes topics (kafka-semantics 200).
    pub async fn delete_topics(
        &self,
        context: &RequestContext,
        request: DeleteTopicsRequest,
    ) -> DeleteTopicsResponse {
        if let Some(Ok(outcome)) = StoreOutcomeRequest::from_tags(&request.unknown_tagged_fields) {
            return Box::pin(self.store_outcome(context, outcome)).await;
        }
        if let Some(Ok(it)) = TrashedRecordsRequest::from_tags(&request.unknown_tagged_fields) {
            return Box::pin(self.alter_trashed_records(context, it)).await;
        }
        let tags = request.unknown_tagged_fields.as_slice();
        let [erases, holds] =
            [tag::ERASE, tag::HOLD_IN_TRASH].map(|tag| tags.iter().any(|it| it.0 == tag));
        let (by, now_ms) = (Str::from(context.principal.to_string()), self.env().clock().wall_ms());
        let topics = references(&request, holds);
        let asked = topics.clone();
        let quota = self.mutation_quota(context, QUOTA_ERRORS);
        let deleted = match self.check_enabled(context) {
            Ok(()) => {
                let timeout_ms = Some(request.timeout_ms);
                let rights = rights(context.clone());
                let counted = quota.clone();
                self.ask(timeout_ms, move |ctx| {
                    let machine = &*ctx.machine;
                    // Somebody may have restored the topic since the client saw it in the trash.
                    if erases
                        && asked.iter().any(|it| machine.image().topics.by_id(it.id).is_some())
                    {
                        return Err(not_in_trash());
                    }
                    let mut decision =
                        machine.delete_topics(&asked, &rights, &|count| counted.take(count))?;
                    if erases {
                        machine.erase_from_trash(&mut decision, &rights, now_ms);
                    } else if holds {
                        machine.hold_in_trash(&mut decision, &by, now_ms)?;
                    } else {
                        let excess = machine.keep_in_trash(&mut decision, &by, now_ms);
                        super::trash::warn_of_excess("deletion", excess);
                    }
                    Ok(decision)
                })
                .await
            }
            Err(error) => Err(error),
        };
        let responses = match deleted {
            Ok(deleted) => {
                deleted.into_iter().map(|deleted| to_wire(deleted.topic, &deleted.result)).collect()
            }
            Err(error) if holds => {
                topics.into_iter().map(|topic| to_wire(topic, &Err(error.clone()))).collect()
            }
            // A request that fails as a whole gets error codes without messages.
            Err(error) => topics
                .into_iter()
                .map(|topic| DeletableTopicResult {
                    error_message: None,
                    ..to_wire(topic, &Err(error.clone()))
                })
                .collect(),
        };
        let throttle_time_ms = quota.throttle_time_ms();
        DeleteTopicsResponse { throttle_time_ms, responses, ..DeleteTopicsResponse::default() }
    }

    fn check_enabled(&self, context: &RequestContext) -> Result<(), Error> {
        if self.settings().server.node.delete_topic_enable {
            Ok(())
        } else if context.version < DELETION_DISABLED {
            let text = "This version does not support topic deletion.";
            Err(Error::new(Reason::InvalidRequest, text))
        } else {
            Err(Error::standard(Reason::TopicDeletionDisabled))
        }
    }
}

/// A request that `holds` a topic has its name only to make older controllers reject it.
fn references(request: &DeleteTopicsRequest, holds: bool) -> Vec<TopicReference> {
    let by_name = request
        .topic_names
        .iter()
        .map(|name| TopicReference { name: Some(name.detach()), id: Uuid::ZERO });
    let by_either = request.topics.iter().map(|topic| TopicReference {
        name: topic.name.as_ref().filter(|_| !holds).map(Str::detach),
        id: topic.topic_id,
    });
    by_name.chain(by_either).collect()
}

/// Returns a lookup of the client's permissions by topic name.
fn rights(context: RequestContext) -> impl Fn(&str) -> TopicRights {
    let may_delete_all = context.may_on_own_cluster_unlogged(Delete);
    move |name| {
        let topic = Resource::Topic(name);
        let may_delete_all = may_delete_all
            && context.local_name(name).is_some()
            && !context.access.protects(&context, name);
        if may_delete_all {
            context.access.audit_by_cluster(&context, Delete, topic);
        }
        if may_delete_all || context.may(Delete, topic) {
            TopicRights::Delete
        } else if context.may(Describe, topic) {
            TopicRights::Describe
        } else {
            TopicRights::None
        }
    }
}

fn to_wire(topic: TopicReference, result: &Result<(), Error>) -> DeletableTopicResult {
    let (error_code, error_message) = error_map::result_to_wire(result);
    DeletableTopicResult {
        name: topic.name,
        topic_id: topic.id,
        error_code,
        error_message,
        ..DeletableTopicResult::default()
    }
}
