//! Heartbeat (kafka-semantics 104).

use coordination::Error;
use group::{GROUP_TOPIC, Heartbeat};
use wire::ErrorCode;
use wire::messages::{HeartbeatRequest, HeartbeatResponse};

use crate::error_map;
use crate::request::Request;
use crate::state::Broker;

/// Handles the heartbeat of a member of a classic group.
pub(crate) async fn handle(request: Request, message: HeartbeatRequest) -> HeartbeatResponse {
    let group_id = message.group_id.clone();
    // A built-in member takes a success as its permission to write to external systems. It must not
    // get one from a broker that cannot know whether the member was evicted.
    let is_built_in = client_core::node_of_classic_member(&message.member_id).is_some();
    let heartbeat = Heartbeat {
        group_id: message.group_id,
        member_id: message.member_id,
        group_instance_id: message.group_instance_id,
        generation_id: message.generation_id,
    };
    let error = match request.broker.groups.call(&group_id, heartbeat).await {
        Ok(Ok(())) => ErrorCode::None,
        Ok(Err(error)) => error_map::group(&error),
        // Session timeouts restart once the group is loaded.
        Err(Error::CoordinatorLoadInProgress) if !is_built_in => ErrorCode::None,
        Err(error) => error_map::coordination(error),
    };
    let is_unsure = is_built_in && may_be_replaced(&request.broker, &group_id);
    let error = if is_unsure { ErrorCode::NotCoordinator } else { error };
    HeartbeatResponse { error_code: error.code(), ..HeartbeatResponse::default() }
}

/// Whether another broker can have become the group's coordinator without this one knowing.
fn may_be_replaced(broker: &Broker, group_id: &str) -> bool {
    broker.replicas.are_isolated() && {
        let image = broker.image();
        let shard = image.topics.partition(GROUP_TOPIC, broker.groups.partition_for(group_id));
        shard.is_none_or(|shard| shard.replicas.len() > 1)
    }
}
