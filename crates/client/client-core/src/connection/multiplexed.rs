//! A connection for many share sessions, whose responses come in any order.

use std::time::Duration;

use bytes::Bytes;
use wire::ApiKey;
use wire::extension::tag::MULTIPLEX;

use super::{AbortOnDrop, Connection, versions_request, within};
use crate::error::Error;

/// With each ping the broker also checks that the authentication is still valid.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// The version of ApiVersions that is sent: the first with tagged fields.
const VERSION: i16 = 3;

/// One task watches the broker for all requests, so that they need no timeout of their own.
#[derive(Debug)]
pub(crate) struct Multiplexed {
    pub(crate) connection: Connection,
    _keepalive: AbortOnDrop,
}

impl Multiplexed {
    /// Multiplexes an unused connection. Returns `None` if the broker lacks the extension.
    pub(crate) async fn negotiate(connection: &Connection) -> Result<Option<Self>, Error> {
        if connection.version(ApiKey::ApiVersions, VERSION)? < VERSION || !ping(connection).await? {
            return Ok(None);
        }
        connection.shared.transport.multiplex();
        let keepalive = Box::pin(keep_alive(connection.clone()));
        let task = connection.shared.env.spawn("connection keepalive", keepalive);
        Ok(Some(Self { connection: connection.clone(), _keepalive: AbortOnDrop(task) }))
    }
}

/// Returns whether the broker multiplexes the connection.
async fn ping(connection: &Connection) -> Result<bool, Error> {
    let mut request = versions_request();
    request.unknown_tagged_fields.push(MULTIPLEX, Bytes::new());
    let response = connection.call_version(&request, VERSION, connection.shared.timeout).await?;
    Ok(response.unknown_tagged_fields.has(MULTIPLEX))
}

/// Closes the connection once its broker is fenced or silent, or its authentication expires.
async fn keep_alive(connection: Connection) {
    let Connection { shared, watch } = &connection;
    while connection.is_open() {
        let fenced = async {
            let Some(watch) = watch else { return std::future::pending().await };
            let failover = watch.failover(shared.env.now() + PING_INTERVAL).await;
            shared.abandon(watch.broker(), failover, false)
        };
        let failure = match within(&shared.env, PING_INTERVAL, fenced).await {
            None => ping(&connection).await.err(),
            fenced => fenced,
        };
        if let Some(error) = failure {
            tracing::info!("closing the connection of share sessions: {error}");
            break;
        }
    }
    shared.task.0.abort();
}
