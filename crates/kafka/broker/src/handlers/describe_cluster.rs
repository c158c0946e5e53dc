//! DescribeCluster: cluster id, brokers, a node to send controller requests to (kafka-semantics
//! 241).

use requests::Resource;
use wire::extension::tag::{PRINCIPAL, TENANT};
use wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse,
    describe_cluster_response::DescribeClusterBroker,
};
use wire::{ErrorCode, Str};

use super::metadata::cluster_operations;
use crate::connection::ConnectionState;
use crate::request::Request;

/// `EndpointType`: brokers.
const BROKERS: i8 = 1;
/// `EndpointType`: controllers.
const CONTROLLERS: i8 = 2;

pub(crate) async fn handle(
    request: Request,
    message: DescribeClusterRequest,
) -> DescribeClusterResponse {
    if let Some((error, text)) = refuse(request.version, message.endpoint_type) {
        return DescribeClusterResponse {
            error_code: error.code(),
            error_message: Some(Str::from(text)),
            ..DescribeClusterResponse::default()
        };
    }
    let cluster = &request.image.cluster;
    let shown = cluster
        .brokers
        .values()
        .filter(|broker| message.include_fenced_brokers || !broker.fenced)
        .filter_map(|broker| {
            let endpoint = broker.endpoint(&request.listener)?;
            Some(DescribeClusterBroker {
                broker_id: broker.id,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
                is_fenced: broker.fenced && request.version >= 2,
                ..DescribeClusterBroker::default()
            })
        });
    let brokers: Vec<_> = shown.collect();
    let alive: Vec<i32> = cluster.unfenced().map(|broker| broker.id).collect();
    let controller_id = match alive.len() {
        0 => -1,
        count => alive[request.broker.env.random().below(count as u64) as usize],
    };
    let mut response = DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: request.broker.cluster_id.clone(),
        controller_id,
        brokers,
        cluster_authorized_operations: if message.include_cluster_authorized_operations {
            cluster_operations(&request)
        } else {
            i32::MIN
        },
        ..DescribeClusterResponse::default()
    };
    add_tenant(&request, &message, &mut response);
    match tagged(&message, PRINCIPAL).map(|wanted| principal(&request, wanted)) {
        None => {}
        Some(Ok(name)) => response.unknown_tagged_fields.push(PRINCIPAL, name.into_bytes()),
        Some(Err(reason)) => {
            response.error_code = ErrorCode::SaslAuthenticationFailed.code();
            response.error_message = Some(Str::from(reason));
        }
    }
    response
}

fn tagged(message: &DescribeClusterRequest, tag: u32) -> Option<&[u8]> {
    let mut tags = message.unknown_tagged_fields.as_slice().iter();
    tags.find(|(asked, _)| *asked == tag).map(|(_, value)| &value[..])
}

/// Returns the connection's principal name, after impersonating `wanted` if that is not empty.
fn principal(request: &Request, wanted: &[u8]) -> Result<Str, String> {
    if wanted.is_empty() {
        return Ok(request.principal.name.clone());
    }
    let user = str::from_utf8(wanted).map_err(|_| "the user name is not valid UTF-8")?;
    let state = request.connection.state::<ConnectionState>().ok_or("unknown connection")?;
    state.client.impersonate(request, (&request.image, &request.broker.logins), user)?;
    Ok(Str::copy_from(user))
}

/// Only a client that requests its tenant gets its tenant-scoped authorized operations. Other
/// clients would mistake them for cluster-wide operations.
fn add_tenant(
    request: &Request,
    message: &DescribeClusterRequest,
    response: &mut DescribeClusterResponse,
) {
    let asks = tagged(message, TENANT).is_some();
    let Some(tenant) = request.access.tenant().filter(|_| asks) else { return };
    response.unknown_tagged_fields.push(TENANT, tenant.name.clone().into_bytes());
    if message.include_cluster_authorized_operations {
        let operations = Resource::Cluster.operations().iter();
        let allowed = operations.filter(|it| request.may_on_own_cluster_unlogged(**it));
        response.cluster_authorized_operations =
            allowed.fold(0, |bits, it| bits | (1 << it.code()));
    }
}

fn refuse(version: i16, endpoint_type: i8) -> Option<(ErrorCode, String)> {
    let (error, text) = match endpoint_type {
        BROKERS => return None,
        _ if version == 0 => {
            (ErrorCode::InvalidRequest, "version 0 can only describe brokers".to_owned())
        }
        CONTROLLERS => (
            ErrorCode::MismatchedEndpointType,
            "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of \
             type CONTROLLER"
                .to_owned(),
        ),
        other => (ErrorCode::UnsupportedEndpointType, format!("Unsupported endpoint type {other}")),
    };
    Some((error, text))
}
