//! The meta-schemas of all drafts, to which any schema may refer.
//!
//! `meta/schemas.jsonl` has the assertions of those that json-schema.org publishes, one on each line.

use std::sync::OnceLock;

use super::documents::{Documents, Found};
use crate::json::Value;
use crate::{Error, ReferencedSchema};

/// Whether a URI is on the host of the meta-schemas.
pub(super) fn is_on_host(address: &str) -> bool {
    path(address).is_some()
}

fn path(address: &str) -> Option<&str> {
    let rest = address.strip_prefix("http://").or_else(|| address.strip_prefix("https://"));
    rest?.strip_prefix("json-schema.org/")
}

/// The meta-schema, or the part of one, at a URI with either scheme.
pub(super) fn find(address: &str) -> Option<Found<'static>> {
    static DOCUMENTS: OnceLock<Result<Documents, Error>> = OnceLock::new();
    let path = path(address)?;
    let documents = DOCUMENTS.get_or_init(|| {
        // Each has its URI in its `$id`.
        let lines = include_str!("meta/schemas.jsonl").lines();
        let all: Vec<_> = lines.map(|schema| ReferencedSchema { name: "meta", schema }).collect();
        Documents::new(Value::Bool(true).into(), &all)
    });
    let address = match path {
        _ if path.starts_with("draft/") => format!("https://json-schema.org/{path}"),
        _ if path.starts_with("schema") => format!("http://json-schema.org/draft-04/{path}"),
        _ => format!("http://json-schema.org/{path}"),
    };
    documents.as_ref().ok()?.find(&address)
}
