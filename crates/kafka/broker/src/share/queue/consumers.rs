//! Protects the state of a queue under AMQP consumers. They are not members of its group, so only
//! the leaders know of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::ResourceType;
use peers::Purpose;
use sorting::CollectMap as _;
use wire::extension::Extension;
use wire::extensions::{QueueStats, QueueStatsRequest};
use wire::messages::DescribeShareGroupOffsetsRequest;
use wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use wire::{ErrorCode, Request, Response, Str, queue};

use crate::other_brokers::{RemoteRequest, Waiting};
use crate::share::state::StateRefusal;
use crate::state::Broker;

const IS_CONSUMED: &str = "The queue has AMQP consumers, or had some in the last 10 seconds.";

/// Asks the leader of a partition whether the queue has consumers there.
#[derive(Debug)]
pub(crate) struct RemoteConsumers {
    /// The name of both the group and the topic.
    queue: Str,
    partition: i32,
}

impl RemoteRequest for RemoteConsumers {
    type Answer = Result<bool, ErrorCode>;

    const PURPOSE: Purpose = Purpose::EndOffsets;

    fn waiting(broker: &Broker) -> &Waiting<Self> {
        &broker.remote_requests.consumers
    }

    fn fits(&self, others: &[Self]) -> bool {
        others.iter().all(|it| it.queue != self.queue)
    }

    fn request(questions: &[Self]) -> Request {
        let group = |it: &Self| DescribeShareGroupOffsetsRequestGroup {
            group_id: it.queue.clone(),
            topics: Some(vec![DescribeShareGroupOffsetsRequestTopic {
                topic_name: it.queue.clone(),
                partitions: vec![it.partition],
                ..Default::default()
            }]),
            ..Default::default()
        };
        DescribeShareGroupOffsetsRequest {
            groups: questions.iter().map(group).collect(),
            unknown_tagged_fields: QueueStatsRequest::default().to_tags().unwrap_or_default(),
        }
        .into()
    }

    fn answers(questions: &[Self], response: Response) -> Vec<Option<Self::Answer>> {
        let Response::DescribeShareGroupOffsets(response) = response else { return Vec::new() };
        let answer = |question: &Self| {
            let group = response.groups.iter().find(|it| it.group_id == question.queue)?;
            let partitions = group.topics.iter().flat_map(|it| &it.partitions);
            let mut codes = partitions.clone().map(|it| it.error_code).chain([group.error_code]);
            if let Some(code) = codes.find(|code| *code != 0) {
                return ErrorCode::from_code(code).map(Err);
            }
            let mut stats =
                partitions.filter_map(|it| QueueStats::from_tags(&it.unknown_tagged_fields)?.ok());
            Some(Ok(stats.any(|it| it.has_consumers)))
        };
        questions.iter().map(answer).collect()
    }
}

impl Broker {
    /// Fails as for a group with members if the group is that of an AMQP queue with consumers.
    pub(crate) async fn check_unconsumed(
        self: &Arc<Self>,
        group_id: &Str,
    ) -> Result<(), StateRefusal> {
        for (leader, partition) in self.leaders_of_amqp_queue(group_id) {
            let has_consumers = if leader == self.node_id {
                self.shares.sessions().has_multiplexed(group_id)
            } else {
                let question = RemoteConsumers { queue: group_id.clone(), partition };
                self.ask_broker(leader, question).await.flatten().map_err(|error| {
                    let text = format!("Cannot ask the queue's leader for AMQP consumers: {error}");
                    (ErrorCode::CoordinatorNotAvailable, Str::from(text))
                })?
            };
            if has_consumers {
                return Err((ErrorCode::NonEmptyGroup, IS_CONSUMED.into()));
            }
        }
        Ok(())
    }

    /// Each leader with one of its partitions. None for other groups, and for a standby's copy.
    /// An offline partition has the leader -1, which cannot be asked: its consumers are waiting.
    fn leaders_of_amqp_queue(&self, name: &Str) -> BTreeMap<i32, i32> {
        let image = self.image();
        let is_served = system_topics::jobs::is_of_amqp(name)
            && image.configs.value(ResourceType::Group, name, queue::TOPICS).is_some()
            && !image.configs.is_being_copied(name);
        let topic = image.topics.by_name(name).filter(|_| is_served);
        let leader = |index| Some((topic?.partition(index)?.leader, index));
        (0..topic.map_or(0, |it| it.partition_count() as i32)).filter_map(leader).collect_map()
    }
}
