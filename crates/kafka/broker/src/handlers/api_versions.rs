//! ApiVersions: the APIs and features that this broker supports (kafka-apis 17–25).

use requests::advertised;
use wire::extension::tag::{MULTIPLEX, TUNNEL};
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{ApiKey, Bytes, ErrorCode, ErrorResponse};

use crate::dispatch::SERVED;
use crate::request::Request;

const TELEMETRY: [ApiKey; 2] = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];

/// Builds the response from the table of served APIs and the image's feature levels.
pub(crate) async fn handle(request: Request, message: ApiVersionsRequest) -> ApiVersionsResponse {
    let unstable = request.broker.config().node.unstable_api_versions_enable;
    // The telemetry APIs are advertised only if there is a receiver.
    let has_receiver = request.broker.telemetry.has_receiver();
    let served = SERVED.iter().filter(|api| has_receiver || !TELEMETRY.contains(api));
    let served = served.map(|api| advertised(*api, unstable)).collect();
    let kraft_version = (request.broker.kraft_version.0)();
    let image = &request.image;
    let mut response = requests::api_versions(&request, &message, served, image, kraft_version);
    // Before SASL authentication the tenant is unknown, and so is its cluster ID. As with Apache
    // Kafka, the check applies to the request that Java clients send afterwards.
    if response.error_code == 0
        && request.is_authenticated()
        && requests::is_misrouted(
            &request,
            &message,
            &request.broker.cluster_id,
            request.broker.node_id,
        )
    {
        return ApiVersionsResponse::of_error(ErrorCode::RebootstrapRequired);
    }
    if response.error_code == 0 && !message.client_software_name.is_empty() {
        let (name, version) = (&message.client_software_name, &message.client_software_version);
        request.session().set_software(name, version);
        request.connection.set_software(name, version);
    }
    if message.unknown_tagged_fields.has(MULTIPLEX) && request.multiplex() {
        response.unknown_tagged_fields.push(MULTIPLEX, Bytes::new());
    }
    if message.unknown_tagged_fields.has(TUNNEL) && request.become_tunnel() {
        response.unknown_tagged_fields.push(TUNNEL, Bytes::new());
    }
    response
}
