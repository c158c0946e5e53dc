//! What the registry tells of itself.

use web::Response;

use super::{MEDIA_TYPE, json};
use crate::error::Error;
use crate::registry::Registry;

pub(super) fn root() -> Response {
    Response::new(200, MEDIA_TYPE, "{}".to_owned())
}

pub(super) fn version() -> Response {
    let version = env!("CARGO_PKG_VERSION");
    json(&serde_json::json!({"version": version, "commitId": "ottla"}))
}

pub(super) fn deployment() -> Response {
    json(&serde_json::json!({"attributes": []}))
}

pub(super) async fn cluster_id(registry: &Registry) -> Result<Response, Error> {
    let cluster = registry.rights().map_or_else(|| registry.cluster(), |rights| rights.cluster());
    let metadata = cluster.metadata(Some(&[])).await.map_err(|source| Error::Store {
        what: "the Kafka cluster is unavailable",
        source: source.into(),
    })?;
    let clusters = serde_json::json!({
        "kafka-cluster": metadata.cluster_id.unwrap_or_default().to_string(),
        "schema-registry-cluster": registry.settings().group_id,
    });
    Ok(json(&serde_json::json!({"id": "", "scope": {"path": [], "clusters": clusters}})))
}
