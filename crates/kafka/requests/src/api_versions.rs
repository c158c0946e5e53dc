//! ApiVersions: the APIs and features that a listener supports (kafka-apis 17–25).

use metadata::{Image, features};
use wire::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use wire::{ApiKey, ErrorCode, ErrorResponse, Str};

use crate::context::RequestContext;
use crate::tenant::Names;

/// From this version on the client's name and version are in the request and checked.
const NAMED_CLIENT: i16 = 3;
/// Before this version, older Java clients fail on a supported feature that starts at 0.
const ZERO_FEATURES: i16 = 4;
/// The node ID of a request that does not say which node it is for.
const NO_NODE: i32 = -1;

/// Whether the client meant to connect to another broker (KIP-1242). A tenant's users know the
/// cluster by the tenant's cluster ID.
pub fn is_misrouted(
    context: &RequestContext,
    request: &ApiVersionsRequest,
    cluster_id: &Str,
    node_id: i32,
) -> bool {
    let Some(expected) = &request.cluster_id else { return false };
    let mut visible = cluster_id.clone();
    if let Some(tenant) = context.access.tenant() {
        Names::of_response(tenant).cluster_id(&mut visible);
    }
    *expected != visible || request.node_id != node_id
}

/// Builds the response from `api_keys` and the cluster's features. `kraft_version` is not in the
/// image; 0 omits it.
pub fn api_versions(
    context: &RequestContext,
    request: &ApiVersionsRequest,
    api_keys: Vec<ApiVersion>,
    image: &Image,
    kraft_version: i16,
) -> ApiVersionsResponse {
    let named = [&request.client_software_name, &request.client_software_version];
    let is_misnamed =
        context.version >= NAMED_CLIENT && !named.into_iter().all(|text| is_software_word(text));
    if is_misnamed || request.cluster_id.is_some() != (request.node_id != NO_NODE) {
        return ApiVersionsResponse::of_error(ErrorCode::InvalidRequest);
    }
    let levels = image.features.levels().chain([(features::KRAFT_VERSION, kraft_version)]);
    ApiVersionsResponse {
        api_keys,
        supported_features: supported_features(context.version),
        finalized_features_epoch: image.provenance.last_contained_offset,
        finalized_features: levels
            .filter(|(_, level)| *level > 0)
            .map(|(name, level)| FinalizedFeatureKey {
                name: Str::copy_from(name),
                max_version_level: level,
                min_version_level: level,
                ..FinalizedFeatureKey::default()
            })
            .collect(),
        ..ApiVersionsResponse::default()
    }
}

/// The lowest and highest version served of an API.
pub(crate) fn versions(api: ApiKey, unstable_versions: bool) -> (i16, i16) {
    let spec = api.spec();
    let max = if unstable_versions { spec.max_version } else { spec.stable_max_version() };
    (spec.min_version, max)
}

/// The version range of an API that is advertised to clients.
pub fn advertised(api: ApiKey, unstable_versions: bool) -> ApiVersion {
    let (min, max) = versions(api, unstable_versions);
    // Released versions of librdkafka compress only if Produce v0 is advertised. So Apache Kafka
    // advertises v0 although it rejects it (kafka-apis 21).
    let min = if api == ApiKey::Produce { 0 } else { min };
    ApiVersion { api_key: api.code(), min_version: min, max_version: max, ..ApiVersion::default() }
}

/// The response to an unsupported version, with the range to retry in (kafka-apis 17).
pub(crate) fn unsupported_version() -> ApiVersionsResponse {
    ApiVersionsResponse {
        api_keys: vec![advertised(ApiKey::ApiVersions, false)],
        ..ApiVersionsResponse::of_error(ErrorCode::UnsupportedVersion)
    }
}

fn supported_features(version: i16) -> Vec<SupportedFeatureKey> {
    features::supported()
        .filter(|(_, range)| version >= ZERO_FEATURES || range.min > 0)
        .map(|(name, range)| SupportedFeatureKey {
            name: Str::copy_from(name),
            min_version: range.min,
            max_version: range.max,
            ..SupportedFeatureKey::default()
        })
        .collect()
}

/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?` (kafka-apis 19).
fn is_software_word(text: &str) -> bool {
    let is_inner = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.');
    let ends = [text.bytes().next(), text.bytes().next_back()];
    ends.into_iter().all(|end| end.is_some_and(|byte| byte.is_ascii_alphanumeric()))
        && text.bytes().all(is_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_names_are_checked() {
        // kafka-apis 19
        for good in ["a", "apache-kafka-java", "2.0.1", "a.b-c"] {
            assert!(is_software_word(good), "{good}");
        }
        for bad in ["", "-a", "a-", "a b", "ä"] {
            assert!(!is_software_word(bad), "{bad}");
        }
    }

    #[test]
    fn a_version_too_high_learns_the_range() {
        // kafka-apis 17
        let response = unsupported_version();
        assert_eq!(response.error_code, ErrorCode::UnsupportedVersion.code());
        let keys: Vec<_> = response.api_keys.iter().map(|key| key.api_key).collect();
        assert_eq!(keys, [ApiKey::ApiVersions.code()]);
    }
}
