//! DescribeCluster: cluster id, brokers, a node to send controller requests to (kafka-semantics
//! 241).

use requests::Resource;
use wire::extension::tag::TENANT;
use wire::messages::{
    DescribeClusterRequest, DescribeClusterResponse,
    describe_cluster_response::DescribeClusterBroker,
};
use wire::{ApiKey, ErrorCode, Str};

use super::metadata::cluster_operations;
use crate::commands::Refused;
use crate::request::Request;
use crate::{address, extensions, feed};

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
    let tags = &message.unknown_tagged_fields;
    let mut response = if feed::is_requested(tags) {
        let cluster_id = request.broker.cluster_id.clone();
        DescribeClusterResponse { cluster_id, ..DescribeClusterResponse::default() }
    } else {
        describe(&request, &message)
    };
    let replies = &mut response.unknown_tagged_fields;
    let answering = Box::pin(extensions::answer(&request, ApiKey::DescribeCluster, tags, replies));
    if let Some(Refused(code, text)) = answering.await {
        response.error_code = code.code();
        response.error_message = text.map(Str::from);
    }
    response
}

fn describe(request: &Request, message: &DescribeClusterRequest) -> DescribeClusterResponse {
    let cluster = &request.image.cluster;
    let brokers: Vec<_> = cluster
        .brokers
        .values()
        .filter(|broker| message.include_fenced_brokers || !broker.fenced)
        .filter_map(|broker| {
            let (host, port) = address::of(broker, request)?;
            Some(DescribeClusterBroker {
                broker_id: broker.id,
                host,
                port,
                rack: broker.rack.clone(),
                is_fenced: broker.fenced && request.version >= 2,
                ..DescribeClusterBroker::default()
            })
        })
        .collect();
    let controller_id = any_live_broker(request);
    let mut response = DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: request.broker.cluster_id.clone(),
        controller_id,
        brokers,
        cluster_authorized_operations: if message.include_cluster_authorized_operations {
            cluster_operations(request)
        } else {
            i32::MIN
        },
        ..DescribeClusterResponse::default()
    };
    add_tenant(request, message, &mut response);
    response
}

/// A random one, or -1 if there is none.
fn any_live_broker(request: &Request) -> i32 {
    let alive: Vec<i32> = request.image.cluster.unfenced().map(|broker| broker.id).collect();
    match alive.len() {
        0 => -1,
        count => alive[request.broker.env.random().below(count as u64) as usize],
    }
}

/// Only a client that requests its tenant gets its tenant-scoped authorized operations. Other
/// clients would mistake them for cluster-wide operations.
fn add_tenant(
    request: &Request,
    message: &DescribeClusterRequest,
    response: &mut DescribeClusterResponse,
) {
    let asks = message.unknown_tagged_fields.has(TENANT);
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
