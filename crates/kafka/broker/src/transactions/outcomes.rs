//! Stores the outcome of a transaction with the deleted topics in which it may be open. After a
//! restore, their leaders write the markers.

use std::collections::BTreeSet;

use metadata::Image;
use replica::TransactionEnd;
use requests::RequestContext;
use txn::TopicPartition;
use wire::extension::Extension as _;
use wire::extensions::{StoreOutcomeRequest, StoreOutcomeResponse};
use wire::messages::DeleteTopicsRequest;
use wire::{Response, Str, Uuid};

use crate::state::Broker;

const DELETE_TOPICS_VERSION: i16 = 6;

impl Broker {
    /// The deleted topics that need the outcome of this producer's transaction.
    pub(super) fn topics_without_outcome(
        &self,
        image: &Image,
        partitions: &BTreeSet<TopicPartition>,
        producer_id: i64,
    ) -> Vec<Uuid> {
        let (mut ids, mut previous) = (Vec::new(), None);
        for TopicPartition { topic, .. } in partitions {
            if previous.replace(topic) == Some(topic) {
                continue;
            }
            for entry in image.trash.without_outcome(topic, producer_id) {
                // Long after the deletion, a transaction can only mean the new topic of that name.
                let age_ms = self.env.clock().wall_ms().saturating_sub(entry.deleted_ms);
                let is_recent = age_ms / 2 < i64::from(self.config().transaction.max_timeout_ms);
                if image.topics.id(topic).is_none_or(|id| id != entry.id && is_recent) {
                    ids.push(entry.id);
                }
            }
        }
        ids
    }

    /// Call after a marker was written to `topic`. Its coordinator may not have seen that the name
    /// has passed to a new topic. Returns false if the marker must be sent again.
    pub(crate) async fn store_missed_outcome(&self, topic: &Str, end: TransactionEnd) -> bool {
        let image = self.image();
        if image.trash.without_outcome(topic, end.producer_id).next().is_none() {
            return true;
        }
        let partitions = BTreeSet::from([TopicPartition { topic: topic.clone(), partition: 0 }]);
        let deleted = self.topics_without_outcome(&image, &partitions, end.producer_id);
        deleted.is_empty() || Box::pin(self.store_outcome(deleted, end)).await
    }

    /// Returns false if it must be tried again.
    pub(super) async fn store_outcome(&self, topic_ids: Vec<Uuid>, end: TransactionEnd) -> bool {
        let outcome = StoreOutcomeRequest {
            topic_ids,
            producer_id: end.producer_id,
            producer_epoch: end.producer_epoch,
            committed: end.marker.committed,
            coordinator_epoch: end.marker.coordinator_epoch,
            transaction_version: end.transaction_version,
            ..StoreOutcomeRequest::default()
        };
        let unknown_tagged_fields = outcome.to_tags().unwrap_or_default();
        let request = DeleteTopicsRequest { unknown_tagged_fields, ..Default::default() };
        let context = RequestContext::of_this_node(DELETE_TOPICS_VERSION);
        let response = self.ask_controller(request.into(), context).await;
        let Ok(Response::DeleteTopics(response)) = response else { return false };
        // A controller without a trash must not hold up transactions.
        StoreOutcomeResponse::from_tags(&response.unknown_tagged_fields)
            .is_none_or(|stored| stored.is_ok_and(|it| it.error_code == 0))
    }
}
