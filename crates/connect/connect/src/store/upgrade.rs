//! What the stores write for the nodes of 0.3.0, during a rolling upgrade.

use connector::JsonObject;

/// The fields of a connector's record beside `properties`. Without this one, a node of 0.3.0 lets the
/// connector write what it knows to be wrong. Nothing here reads it.
pub(super) fn connector_fields() -> JsonObject {
    JsonObject::from_iter([("ottla.distortions".to_owned(), true.into())])
}
