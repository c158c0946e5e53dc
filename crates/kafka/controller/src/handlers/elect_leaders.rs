//! ElectLeaders.

use metadata::controller::{ElectLeaders, ElectLeadersResult, ElectionType, Error, Reason};
use requests::{RequestContext, error_map};
use wire::ErrorCode;
use wire::extension::tag::NEW_LEADER_EPOCH;
use wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use wire::messages::{ElectLeadersRequest, ElectLeadersResponse};

use crate::handle::Handle;

impl Handle {
    /// Elects partition leaders (kafka-semantics 60).
    pub async fn elect_leaders(
        &self,
        context: &RequestContext,
        request: ElectLeadersRequest,
    ) -> ElectLeadersResponse {
        if request.topic_partitions.as_ref().is_some_and(Vec::is_empty) {
            return ElectLeadersResponse::default();
        }
        let elected = match from_wire(&request) {
            Ok(wanted) => {
                let timeout_ms = Some(request.timeout_ms);
                self.ask(timeout_ms, move |ctx| ctx.machine.elect_leaders(&wanted)).await
            }
            Err(error) => Err(error),
        };
        match elected {
            Ok(elected) => response(ErrorCode::None.code(), &elected),
            Err(error) => elect_leaders_error(context.version, &request, &error),
        }
    }
}

fn from_wire(request: &ElectLeadersRequest) -> Result<ElectLeaders, Error> {
    let mut tags = request.unknown_tagged_fields.as_slice().iter();
    let keeps_leaders = tags.any(|(tag, _)| *tag == NEW_LEADER_EPOCH);
    let election_type = match request.election_type {
        0 if keeps_leaders => ElectionType::NewEpoch,
        0 => ElectionType::Preferred,
        1 => ElectionType::Unclean,
        other => {
            let text = format!("Unknown election type {other}");
            return Err(Error::new(Reason::InvalidRequest, text));
        }
    };
    let partitions = request.topic_partitions.as_ref().map(|topics| {
        topics.iter().map(|topic| (topic.topic.detach(), topic.partitions.clone())).collect()
    });
    Ok(ElectLeaders { election_type, partitions })
}

/// Builds the response to a failed `ElectLeaders` request. The error is set on each partition and,
/// from version 1 on, at the top level.
pub fn elect_leaders_error(
    version: i16,
    request: &ElectLeadersRequest,
    error: &Error,
) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten();
    let failed = topics.map(|topic| {
        let results = topic.partitions.iter().map(|index| (*index, Err(error.clone())));
        (topic.topic.clone(), results.collect())
    });
    let code = if version > 0 { error_map::code(error.reason) } else { ErrorCode::None };
    response(code.code(), &failed.collect())
}

fn response(error_code: i16, elected: &ElectLeadersResult) -> ElectLeadersResponse {
    let topics = elected.iter().map(|(topic, results)| ReplicaElectionResult {
        topic: topic.clone(),
        partition_result: results
            .iter()
            .map(|(index, result)| {
                let (error_code, error_message) = error_map::result_to_wire(result);
                PartitionResult {
                    partition_id: *index,
                    error_code,
                    error_message,
                    ..PartitionResult::default()
                }
            })
            .collect(),
        ..ReplicaElectionResult::default()
    });
    ElectLeadersResponse {
        error_code,
        replica_election_results: topics.collect(),
        ..ElectLeadersResponse::default()
    }
}
