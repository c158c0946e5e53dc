//! PostgreSQL's wire protocol, version 3.0, on its own port and in a `tunnel` through the HTTP port.
//!
//! A connection is a [`Session`](crate::session::Session) with a `state` of its own. `connection`
//! answers its messages, `prepared` turns SQL into portals, and `execution` runs those.
//! `administration` runs the statements that PostgreSQL has no grammar for.

mod administration;
mod client;
mod columns;
mod connection;
mod copy;
mod entities;
mod error;
mod execution;
mod portal;
mod prepared;
mod settings;
mod show;
mod socket;
mod startup;
mod state;
mod temporary;
mod transaction;
mod tunnel;

use std::collections::BTreeMap;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use env::{ListenOptions, Listener, Task};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use web::audit::Trail;

pub(crate) use self::tunnel::upgrade;
use crate::config::STANDARD_LISTENER;
use crate::error::StartError;
use crate::server::{Server, SqlServer};

/// How long nothing is accepted after the system refused a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Connections beyond the limit that may still cancel a query, or learn why they are refused.
const SPARE_CONNECTIONS: usize = 16;

/// What the connections of a listener share.
struct Frontend {
    server: Arc<Server>,
    tls: Option<Arc<tls::Acceptor>>,
    requires_tls: bool,
    /// The sessions by the secret key with which their statements are cancelled.
    sessions: Mutex<BTreeMap<u64, Arc<Notify>>>,
}

/// A session's entry in [`Frontend::sessions`].
struct Registration {
    frontend: Arc<Frontend>,
    key: u64,
    cancelled: Arc<Notify>,
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.frontend.sessions.lock().remove(&self.key);
    }
}

impl SqlServer {
    /// The `host:port` that the settings give for PostgreSQL's protocol.
    pub fn postgres_listener(&self) -> Option<&str> {
        Some(self.0.config.text(STANDARD_LISTENER)).filter(|address| !address.is_empty())
    }

    /// Serves PostgreSQL's protocol until the task is aborted. With `tls`, clients can use TLS.
    /// Also returns the address that it has bound.
    ///
    /// # Errors
    /// The address cannot be listened on.
    pub async fn serve_postgres(
        &self,
        address: SocketAddr,
        tls: Option<Arc<tls::Acceptor>>,
        requires_tls: bool,
        trail: Trail,
    ) -> Result<(Task<()>, SocketAddr), StartError> {
        let setting = STANDARD_LISTENER.name;
        let failed = |error: &dyn Error| StartError::Invalid(format!("{setting}: {error}"));
        let env = &self.0.env;
        let port = env
            .network()
            .bind(address, &ListenOptions::default())
            .map_err(|error| failed(&error))?;
        let bound = port.address();
        // It has to listen on the threads that serve.
        let listening = env.spawn("postgres", async move { port.listen() }).await;
        let listener =
            listening.map_err(|error| failed(&error))?.map_err(|error| failed(&error))?;
        let server = Arc::clone(&self.0);
        let frontend = Frontend { server, tls, requires_tls, sessions: Mutex::default() };
        Ok((env.spawn("postgres", accept(Arc::new(frontend), listener, trail)), bound))
    }
}

async fn accept(frontend: Arc<Frontend>, listener: Listener, trail: Trail) {
    let Server { env, config, .. } = &*frontend.server;
    let room =
        Arc::new(Semaphore::new(config.postgres_connections_max as usize + SPARE_CONNECTIONS));
    loop {
        let Ok((socket, peer)) = listener.accept().await else {
            env.sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let Ok(permit) = Arc::clone(&room).try_acquire_owned() else { continue };
        let serving = trail.scope(
            peer.ip(),
            Box::pin(connection::serve(Arc::clone(&frontend), socket, peer.ip())),
        );
        drop(env.spawn("postgres connection", async move {
            if let Err(error) = serving.await {
                tracing::debug!("the PostgreSQL connection of {peer} ended: {error}");
            }
            drop(permit);
        }));
    }
}
