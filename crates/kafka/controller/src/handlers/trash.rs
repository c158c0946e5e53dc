//! The extensions of CreateTopics and DeleteTopics for topics in the trash.

use metadata::TransactionOutcome;
use metadata::controller::{CreatedTopic, Error, Reason, RestoreStep, RestoreTopic, not_in_trash};
use requests::Operation::{ClusterAction, Delete, Describe, Read, Write};
use requests::{RequestContext, Resource, error_map};
use wire::extension::{Extension as _, RESTORE_TOPIC_ID};
use wire::extensions::{StoreOutcomeRequest, StoreOutcomeResponse};
use wire::messages::{CreateTopicsRequest, DeleteTopicsResponse};
use wire::{Str, Uuid};

use crate::handle::Handle;

/// The ID and the new name, if the request restores a topic. In any other request, the
/// pseudo-configuration is rejected as unknown.
pub(super) fn to_restore(request: &CreateTopicsRequest) -> Option<(Uuid, Str)> {
    let [topic] = &request.topics[..] else { return None };
    let [config] = &topic.configs[..] else { return None };
    let id = config.value.as_ref().filter(|_| config.name == RESTORE_TOPIC_ID)?;
    Some((id.parse().ok()?, topic.name.detach()))
}

/// Such a request is not rejected, because Apache Kafka accepts it.
pub(super) fn warn_of_excess(change: &str, topics: usize) {
    if topics > 0 {
        tracing::warn!("a {change} is too large for the trash, and is final for {topics} topics");
    }
}

impl Handle {
    /// The caller has checked that the client may create `name`.
    pub(super) async fn restore_topic(
        &self,
        context: &RequestContext,
        id: Uuid,
        name: Str,
        validate_only: bool,
    ) -> Result<CreatedTopic, Error> {
        let (context, now_ms) = (context.clone(), self.env().clock().wall_ms());
        let by = super::change_topic::renamer(&context);
        let request = RestoreTopic { id, name: name.clone(), by, validate_only, now_ms };
        let step = self.ask(None, move |ctx| {
            ctx.machine.restore_topic(
                &request,
                &|old| authorize(&context, old, &request.name),
                &mut ctx.random,
            )
        });
        let RestoreStep { result, overdue_brokers } = step.await?;
        if !overdue_brokers.is_empty() {
            tracing::warn!(
                "the restore of topic {name} timed out waiting for brokers {overdue_brokers:?} to \
                 report their copies, and goes on without them"
            );
        }
        result.map(|()| CreatedTopic { id, description: None })
    }

    pub(super) async fn store_outcome(
        &self,
        context: &RequestContext,
        request: StoreOutcomeRequest,
    ) -> DeleteTopicsResponse {
        let outcome = TransactionOutcome {
            producer_epoch: request.producer_epoch,
            committed: request.committed,
            coordinator_epoch: request.coordinator_epoch,
            transaction_version: request.transaction_version,
        };
        let result = if context.may(ClusterAction, Resource::Cluster) {
            self.ask(None, move |ctx| {
                ctx.machine.store_outcome(&request.topic_ids, request.producer_id, outcome)
            })
            .await
        } else {
            Err(Error::standard(Reason::ClusterAuthorizationFailed))
        };
        let (error_code, _) = error_map::result_to_wire(&result);
        let response = StoreOutcomeResponse { error_code, ..StoreOutcomeResponse::default() };
        let unknown_tagged_fields = response.to_tags().unwrap_or_default();
        DeleteTopicsResponse { unknown_tagged_fields, ..DeleteTopicsResponse::default() }
    }
}

/// Under another name, a restore amounts to copying the topic and erasing the original.
fn authorize(context: &RequestContext, old: &str, new: &str) -> Result<(), Error> {
    let may = |operation, name: &str| context.may(operation, Resource::Topic(name));
    if !may(Describe, old) {
        return Err(not_in_trash());
    }
    if may(Read, old) && (old == new || (may(Delete, old) && may(Write, new))) {
        return Ok(());
    }
    let text = "A restore needs Read on the deleted topic. Under another name, it also needs \
                Delete on the old name and Write on the new one.";
    Err(Error::new(Reason::TopicAuthorizationFailed, text))
}
