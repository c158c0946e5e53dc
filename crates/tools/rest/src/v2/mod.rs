//! Version 2: topics, lists of records, and consumers that live here between requests.

mod consumers;
mod instance;
mod media;
mod produce;
mod routes;
mod topics;

pub(crate) use consumers::Consumers;
pub(crate) use routes::ROUTES;

/// The type of answers about topics and consumers.
const JSON: &str = "application/vnd.kafka.v2+json";

/// An answer of this version.
fn json(value: &serde_json::Value) -> web::Response {
    web::Response::new(200, JSON, value.to_string())
}
