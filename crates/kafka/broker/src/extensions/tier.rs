//! CheckRemoteLog: verifies the remote log of a partition, or rebuilds its metadata.

use replication::{AppendError, CheckOptions};
use requests::{Operation, Resource};
use wire::ErrorCode;
use wire::extensions::{CheckRemoteLogRequest, CheckRemoteLogResponse};

use super::Refused;
use crate::request::Request;

pub(super) async fn handle(
    request: &Request,
    message: CheckRemoteLogRequest,
) -> Result<CheckRemoteLogResponse, Refused> {
    let CheckRemoteLogRequest { check_id, topic, partition, read_data, rebuild, .. } = message;
    // The response has the location of the store.
    if request.access.tenant().is_some() {
        return Err(ErrorCode::ClusterAuthorizationFailed.into());
    }
    if (read_data || rebuild) && !request.may(Operation::Alter, Resource::Cluster) {
        let text = "this needs the permission Alter on the cluster".to_owned();
        return Err(Refused(ErrorCode::ClusterAuthorizationFailed, Some(text)));
    }
    if !request.may(Operation::Describe, Resource::Topic(&topic)) {
        return Err(ErrorCode::TopicAuthorizationFailed.into());
    }
    let replicas = &request.broker.replicas;
    let partition = replicas.get(&topic, partition).map_err(AppendError::from)?;
    let Some(tiering) = replicas.tiering().filter(|_| partition.is_tiered()) else {
        let text = format!("topic {topic} does not have remote.storage.enable=true");
        return Err(Refused(ErrorCode::InvalidRequest, Some(text)));
    };
    let result = tiering.poll_check(partition, check_id, CheckOptions { read_data, rebuild }).await;
    result.map_err(|(code, text)| Refused(code, Some(text)))
}
