//! A connection for many share sessions, whose responses come in any order.

use std::time::Duration;

use wire::extension::tag::MULTIPLEX;

use super::{AbortOnDrop, Connection, within};
use crate::error::Error;

/// With each ping the broker also checks that the authentication is still valid.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// One task watches the broker for all requests, so that they need no timeout of their own.
#[derive(Debug)]
pub(crate) struct Multiplexed {
    pub(crate) connection: Connection,
    _keepalive: AbortOnDrop,
}

impl Multiplexed {
    /// Multiplexes an unused connection. Returns `None` if the broker lacks the extension.
    pub(crate) async fn negotiate(connection: &Connection) -> Result<Option<Self>, Error> {
        if !connection.echoes(MULTIPLEX).await? {
            return Ok(None);
        }
        connection.shared.transport.multiplex();
        let keepalive = Box::pin(keep_alive(connection.clone()));
        let task = connection.shared.env.spawn("connection keepalive", keepalive);
        Ok(Some(Self { connection: connection.clone(), _keepalive: AbortOnDrop(task) }))
    }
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
            None => connection.echoes(MULTIPLEX).await.err(),
            fenced => fenced,
        };
        if let Some(error) = failure {
            tracing::info!("closing the connection of share sessions: {error}");
            break;
        }
    }
    shared.close();
}
