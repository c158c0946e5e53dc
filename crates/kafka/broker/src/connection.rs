//! The broker's listeners.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use net::{Call, Connection, Handler, Reply};
use parking_lot::Mutex;
use requests::{ClientConnection, Groups};
use wire::ApiKey;

use crate::address::ClientLocation;
use crate::dispatch;
use crate::fetch_session::LastFetch;
use crate::request::Request;
use crate::running_producers::ConnectionWrites;
use crate::schemas::ProduceOrder;
use crate::state::Broker;
use crate::succession::LastAsked;
use crate::telemetry::Session;
use crate::transactions::stalled_offsets::OffsetsWatch;

/// Handles the requests on a broker's listeners.
#[derive(Debug)]
pub struct BrokerHandler {
    broker: Arc<Broker>,
    /// `unstable.api.versions.enable`, which does not change while the broker runs.
    unstable_versions: bool,
}

#[derive(Debug)]
pub(crate) struct ConnectionState {
    pub(crate) client: ClientConnection,
    pub(crate) telemetry: Session,
    pub(crate) last_asked: LastAsked,
    /// Initialized only on connections that produce to topics with schemas.
    pub(crate) produce_order: OnceLock<ProduceOrder>,
    /// Set on a multiplexed connection: the groups of its user at the last ping.
    pub(crate) multiplexed: OnceLock<Mutex<Groups>>,
    /// Initialized by the first response that has the address of a cluster's only broker.
    pub(crate) location: OnceLock<ClientLocation>,
    pub(crate) last_fetch: Mutex<Option<Box<LastFetch>>>,
    /// Initialized by the first valid batch.
    pub(crate) writes: OnceLock<Arc<ConnectionWrites>>,
    pub(crate) offsets_watch: OffsetsWatch,
}

impl BrokerHandler {
    pub fn new(broker: Arc<Broker>) -> Self {
        let unstable_versions = broker.config().node.unstable_api_versions_enable;
        Self { broker, unstable_versions }
    }
}

impl Request {
    /// Protects the sender of a request that only nodes send from being disabled.
    pub(crate) fn note_node(&self) {
        if let Some(state) = self.connection.state::<ConnectionState>() {
            state.client.current().note_node(self);
        }
    }
}

/// Drops the response to a request during which the session was revoked. Otherwise a fetch with a long
/// wait could return records that were produced after its user's deletion.
fn unless_revoked(call: Call, connection: &Arc<Connection>) -> Call {
    let connection = Arc::clone(connection);
    let checked = |waiting| async move {
        let reply: Reply = waiting.await;
        let state = connection.state::<ConnectionState>();
        state.and_then(|it| it.client.current().check_session().err()).unwrap_or(reply)
    };
    match call {
        Call::Pending(waiting) => Call::pending(checked(waiting)),
        Call::Exclusive(waiting) => Call::exclusive(checked(waiting)),
        Call::Unordered(waiting) => Call::Unordered(Box::pin(checked(waiting))),
        ready @ Call::Ready(_) => ready,
    }
}

impl Handler for BrokerHandler {
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call {
        let broker = &self.broker;
        let Some(state) = connection.state::<ConnectionState>() else {
            return Reply::close("the connection belongs to another server").into();
        };
        let client = state.client.current();
        let received = match client.receive(connection, frame, self.unstable_versions) {
            Ok(received) => received,
            Err(answer) => return answer,
        };
        let (image, mut context) = (broker.image(), client.context(&received));
        if let Err(reply) = client.confine(&received, &broker.quotas, &image, &mut context) {
            return reply.into();
        }
        context.limits = client.limits(&broker.quotas, &image, &context);
        if let Some(limits) = &context.limits {
            limits.count_transfers(connection);
        }
        let request = Request {
            broker: Arc::clone(broker),
            image,
            context,
            connection: Arc::clone(connection),
        };
        let is_long_poll = matches!(received.api(), ApiKey::Fetch | ApiKey::ShareFetch);
        let call = dispatch::serve(received, request);
        if is_long_poll && client.is_revocable() { unless_revoked(call, connection) } else { call }
    }

    fn connected(&self, client: SocketAddr, listener: &str) -> Box<dyn Any + Send + Sync> {
        let client =
            ClientConnection::new(client, listener, &self.broker.access, &self.broker.logins);
        Box::new(ConnectionState {
            client,
            telemetry: Session::default(),
            last_asked: LastAsked::new(self.broker.env.now()),
            produce_order: OnceLock::new(),
            multiplexed: OnceLock::new(),
            location: OnceLock::new(),
            last_fetch: Mutex::default(),
            writes: OnceLock::new(),
            offsets_watch: OffsetsWatch::default(),
        })
    }

    fn request_bytes_max(&self, connection: &Connection, api_key: i16) -> usize {
        let state = connection.state::<ConnectionState>();
        state.map_or(0, |state| state.client.current().request_bytes_max(api_key))
    }

    fn is_known(&self, connection: &Connection) -> bool {
        connection.state::<ConnectionState>().is_some_and(|state| state.client.is_known())
    }

    fn estimate(&self, api_key: i16, _api_version: i16, length: usize) -> usize {
        requests::request_estimate(api_key, length)
    }

    fn is_brief(&self, api_key: i16) -> bool {
        ApiKey::try_from(api_key).is_ok_and(dispatch::is_brief)
    }

    fn disconnected(&self, connection: &Connection) {
        let state = connection.state::<ConnectionState>();
        if let Some(id) = state.and_then(|state| state.telemetry.client_instance()) {
            self.broker.telemetry.disconnected(id);
        }
        if let Some(state) = state {
            self.broker.running_producers.disconnected(connection.id(), state);
        }
        self.broker.share_connection_closed(connection.id());
    }
}
