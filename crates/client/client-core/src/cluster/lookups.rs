//! The Metadata and FindCoordinator requests, in the version that a connection supports.

use wire::messages::metadata_request::MetadataRequestTopic;
use wire::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use wire::{ApiKey, ErrorCode, Str};

use super::servers::Address;
use crate::connection::Connection;
use crate::error::{Error, check};

/// What a coordinator is responsible for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CoordinatorKey {
    Group(Str),
    Transaction(Str),
}

/// Requests the brokers and these topics; all topics for `None`.
pub(super) async fn metadata(
    connection: &Connection,
    topics: Option<&[Str]>,
    may_create: bool,
) -> Result<MetadataResponse, Error> {
    let version = connection.version(ApiKey::Metadata, i16::MAX)?;
    let named = |name: &Str| MetadataRequestTopic {
        name: Some(name.clone()),
        ..MetadataRequestTopic::default()
    };
    let request = MetadataRequest {
        topics: topics.map(|topics| topics.iter().map(named).collect()),
        allow_auto_topic_creation: may_create || version < 4,
        ..MetadataRequest::default()
    };
    connection.call(&request).await
}

/// Returns the id and the address of a coordinator. The inner error is the one in the response.
pub(super) async fn coordinator(
    connection: &Connection,
    key: &CoordinatorKey,
) -> Result<Result<(i32, Address), Error>, Error> {
    let (key_type, key) = match key {
        CoordinatorKey::Group(id) => (0, id.clone()),
        CoordinatorKey::Transaction(id) => (1, id.clone()),
    };
    let mut request = FindCoordinatorRequest { key_type, ..FindCoordinatorRequest::default() };
    match connection.version(ApiKey::FindCoordinator, i16::MAX)? {
        ..4 => request.key = key,
        _ => request.coordinator_keys = vec![key],
    }
    let response = connection.call(&request).await?;
    let (checked, broker, host, port) = match response.coordinators.into_iter().next() {
        Some(it) => {
            (check(it.error_code, it.error_message.as_deref()), it.node_id, it.host, it.port)
        }
        None => {
            let checked = check(response.error_code, response.error_message.as_deref());
            (checked, response.node_id, response.host, response.port)
        }
    };
    let port = u16::try_from(port)
        .map_err(|_| Error::refused(ErrorCode::CoordinatorNotAvailable.code(), None));
    Ok(checked.and(port).map(|port| (broker, (host.to_string(), port))))
}
