//! Opens connections: reaches the server, requests its API versions, and logs in.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use env::{Env, Executor};
use pipe::Halves;
use pipe::in_process::{Caller, listener_at};
use tokio::sync::mpsc;
use wire::Str;
use wire::messages::ApiVersionsResponse;

use super::{AbortOnDrop, Connection, Outgoing, Shared, Transport, within};
use crate::CallFuture;
use crate::cluster::OwnBroker;
use crate::error::Error;
use crate::security::Security;
use crate::traffic::Traffic;

/// The maximum number of requests that wait to be written.
const IN_FLIGHT_MAX: usize = 64;
/// The fraction of a SASL session's lifetime in which new requests begin.
const SESSION_USED: f64 = 0.8;

/// How connections are made.
#[derive(Clone, Debug)]
pub struct Dialing {
    /// Network, clock and tasks.
    pub env: Env,
    /// The thread on which the connection lives. It must be the caller's. Without one it lives on
    /// the control runtime.
    pub thread: Option<Executor>,
    /// The TLS and SASL settings.
    pub security: Security,
    /// `client.id`.
    pub client_id: Str,
    /// The timeout for connecting, and for each response.
    pub timeout: Duration,
    /// The connection fails, now or later, once the other host cannot be reached for so long.
    pub silence_max: Option<Duration>,
}

impl Dialing {
    /// Connects and requests the server's supported API versions.
    ///
    /// # Errors
    /// The server cannot be reached, does not use Kafka's protocol, or rejects the authentication.
    pub fn open<'a>(&'a self, host: &'a str, port: u16) -> CallFuture<'a, Connection> {
        self.open_counted(host, port, None, None)
    }

    pub(crate) fn open_counted<'a>(
        &'a self,
        host: &'a str,
        port: u16,
        own: Option<&'a OwnBroker>,
        traffic: Option<&'a Arc<Traffic>>,
    ) -> CallFuture<'a, Connection> {
        Box::pin(async move {
            let (mut reader, mut writer) = match own {
                Some(own) => Box::pin(self.reach_from_node(host, port, own)).await?,
                None => self.resolve_and_dial(host, port).await?,
            };
            let (mut shared, outgoing) = self.prepare(host, port, traffic);
            let transport = Arc::clone(&shared.transport);
            let clock = self.env.clock().clone();
            let running =
                async move { transport.run(&clock, &mut reader, &mut writer, outgoing).await };
            shared.task = Some(AbortOnDrop(match &self.thread {
                Some(thread) => thread.spawn("client connection", running),
                None => self.env.spawn("client connection", running),
            }));
            self.introduce(shared, traffic).await
        })
    }

    /// A node's client needs no socket of its own, if the broker supports that.
    async fn reach_from_node(
        &self,
        host: &str,
        port: u16,
        own: &OwnBroker,
    ) -> Result<Halves, Error> {
        // An allow list of hosts checks only sockets.
        let needs_socket = self.env.network().is_restricted();
        if let Some(addresses) = own.addresses_of(&self.env, host, port).await {
            let addresses = addresses.map_err(|source| unresolved(host, port, source))?;
            if !needs_socket && let Some(halves) = self.in_process(host, port, &addresses)? {
                return Ok(halves);
            }
            return self.dial(host, port, &addresses).await;
        }
        if !needs_socket {
            let channel = within(&self.env, self.timeout, self.open_channel(host, port)).await;
            if let Some(halves) = channel.ok_or_else(|| self.timed_out(host, port))?? {
                return Ok(halves);
            }
        }
        self.resolve_and_dial(host, port).await
    }

    /// Returns `None` while the broker accepts no connections.
    fn in_process(
        &self,
        host: &str,
        port: u16,
        addresses: &[SocketAddr],
    ) -> Result<Option<Halves>, Error> {
        let listening = |at: &SocketAddr| Some((*at, listener_at(self.env.network(), *at)?));
        let Some((address, listener)) = addresses.iter().find_map(listening) else {
            return Ok(None);
        };
        let caller = Caller { env: &self.env, host, address, tls: self.security.tls() };
        listener.connect(&caller).map_err(|source| failed(host, port, source))
    }

    pub(super) async fn resolve_and_dial(&self, host: &str, port: u16) -> Result<Halves, Error> {
        let addresses = self.env.network().resolve(host, port).await;
        self.dial(host, port, &addresses.map_err(|source| unresolved(host, port, source))?).await
    }

    async fn dial(&self, host: &str, port: u16, addresses: &[SocketAddr]) -> Result<Halves, Error> {
        let opening = Box::pin(async {
            let socket = connect(&self.env, addresses, self.silence_max).await?;
            self.security.open(&self.env, socket, host).await
        });
        let halves = within(&self.env, self.timeout, opening).await;
        let halves = halves.ok_or_else(|| self.timed_out(host, port))?;
        halves.map_err(|source| failed(host, port, source))
    }

    /// Returns the state of a new connection, and the requests for its [`Transport`].
    pub(super) fn prepare(
        &self,
        host: &str,
        port: u16,
        traffic: Option<&Arc<Traffic>>,
    ) -> (Shared, mpsc::Receiver<Outgoing>) {
        let (requests, outgoing) = mpsc::channel(IN_FLIGHT_MAX);
        let shared = Shared {
            env: self.env.clone(),
            address: format!("{host}:{port}"),
            client_id: self.client_id.clone(),
            requests,
            versions: HashMap::new(),
            api_versions: ApiVersionsResponse::default(),
            timeout: self.timeout,
            transport: Arc::new(Transport::new(self.env.now(), traffic.cloned())),
            ends: OnceLock::new(),
            abandoned: OnceLock::new(),
            task: None,
        };
        (shared, outgoing)
    }

    /// Requests the API versions and logs in, while the connection's transport runs.
    pub(super) async fn introduce(
        &self,
        mut shared: Shared,
        traffic: Option<&Arc<Traffic>>,
    ) -> Result<Connection, Error> {
        shared.api_versions = shared.ask_versions().await?;
        let keys = shared.api_versions.api_keys.iter();
        shared.versions =
            keys.map(|key| (key.api_key, (key.min_version, key.max_version))).collect();
        let connection = Connection { shared: Arc::new(shared), watch: None };
        let begun = self.security.begin(&self.env, &connection).await;
        if let Some(traffic) = traffic.filter(|_| self.security.uses_sasl()) {
            traffic.login_ended(begun.as_ref().err());
        }
        if let Some(lifetime) = begun? {
            // The margin lets the last requests get their responses before the session expires.
            let _ = connection.shared.ends.set(self.env.now() + lifetime.mul_f64(SESSION_USED));
        }
        Ok(connection)
    }

    fn timed_out(&self, host: &str, port: u16) -> Error {
        let timeout_ms = self.timeout.as_millis() as u64;
        Error::TimedOut { address: format!("{host}:{port}"), timeout_ms }
    }
}

fn failed(host: &str, port: u16, source: io::Error) -> Error {
    Error::Connection { address: format!("{host}:{port}"), source: Arc::new(source) }
}

fn unresolved(host: &str, port: u16, source: io::Error) -> Error {
    Error::Unresolved { host: host.into(), port, source: source.into() }
}

async fn connect(
    env: &Env,
    addresses: &[SocketAddr],
    silence_max: Option<Duration>,
) -> io::Result<env::Socket> {
    let mut last = io::Error::from(io::ErrorKind::NotFound);
    for address in addresses {
        let connecting = env.network().connect(*address);
        let connected = match silence_max {
            None => connecting.await,
            Some(max) => match within(env, max, connecting).await {
                Some(connected) => connected.and_then(|mut socket| {
                    socket.give_up_after(max)?;
                    Ok(socket)
                }),
                None => Err(io::ErrorKind::TimedOut.into()),
            },
        };
        match connected {
            Ok(socket) => return Ok(socket),
            Err(error) => last = error,
        }
    }
    Err(last)
}
