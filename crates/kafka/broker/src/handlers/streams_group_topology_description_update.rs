//! StreamsGroupTopologyDescriptionUpdate (KIP-1331, kafka-semantics 175).

use group::{NodeKind, StreamsRefused, TopologyDescription, TopologyNode, UpdateDescription};
use wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
    streams_group_topology_description_update_request as sent,
};
use wire::topology_description::{PROCESSOR, SINK, SOURCE};
use wire::{ErrorCode, Str};

use crate::error_map;
use crate::groups::serves_streams;
use crate::request::Request;

/// Hands a member's description to the coordinator of its group.
pub(crate) async fn handle(
    request: Request,
    message: StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let response =
        |code: ErrorCode, text: Option<String>| StreamsGroupTopologyDescriptionUpdateResponse {
            error_code: code.code(),
            error_message: text.map(Str::from),
            ..Default::default()
        };
    let rejected = |it: StreamsRefused| response(error_map::streams(&it), Some(it.to_string()));
    if !serves_streams(&request) {
        return response(ErrorCode::UnsupportedVersion, None);
    }
    let description = match from_wire(message.topology_description) {
        Ok(description) => description,
        Err(error) => return rejected(error),
    };
    let update = UpdateDescription {
        group_id: message.group_id.clone(),
        member_id: message.member_id,
        topology_epoch: message.topology_epoch,
        description,
    };
    match request.broker.groups.call(&message.group_id, update).await {
        Ok(Ok(())) => response(ErrorCode::None, None),
        Ok(Err(error)) => rejected(error),
        Err(error) => response(error_map::coordination(error), None),
    }
}

fn from_wire(sent: sent::TopologyDescription) -> Result<TopologyDescription, StreamsRefused> {
    let mut description = TopologyDescription::default();
    for part in sent.subtopologies {
        let nodes = part.nodes.into_iter().map(node).collect::<Result<_, _>>()?;
        description.subtopologies.push((part.subtopology_id, nodes));
    }
    for store in sent.global_stores {
        description.global_stores.push([node(store.source)?, node(store.processor)?]);
    }
    Ok(description)
}

fn node(sent: sent::TopologyDescriptionNode) -> Result<TopologyNode, StreamsRefused> {
    let kind = match sent.node_type {
        SOURCE => NodeKind::Source { topics: sent.source_topics },
        PROCESSOR => NodeKind::Processor { stores: sent.stores },
        SINK => NodeKind::Sink { topic: sent.sink_topic },
        other => {
            let text = format!("Unknown topology node type: {other}");
            return Err(StreamsRefused::InvalidRequest(text));
        }
    };
    Ok(TopologyNode { name: sent.name, kind, successors: sent.successors })
}
