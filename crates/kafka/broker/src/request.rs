//! What a handler knows of a request besides its message.

use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use metadata::Image;
use net::Connection;
use requests::RequestContext;

use crate::Broker;
use crate::connection::ConnectionState;
use crate::schemas::ProduceOrder;
use crate::telemetry::Session;

/// The context of a request, and what the broker adds to it. A handler looks at one snapshot of the
/// cluster from start to end.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// The broker that serves it.
    pub broker: Arc<Broker>,
    /// The cluster as it was when the request was taken.
    pub image: Arc<Image>,
    /// Version, principal, client.
    pub context: RequestContext,
    /// The connection it came over.
    pub connection: Arc<Connection>,
}

impl Deref for Request {
    type Target = RequestContext;

    fn deref(&self) -> &RequestContext {
        &self.context
    }
}

impl Request {
    /// Keeps the records of the connection in order while their schemas are looked up.
    pub(crate) fn produce_order(&self) -> ProduceOrder {
        let state = self.connection.state::<ConnectionState>();
        state
            .map(|state| state.produce_order.get_or_init(Default::default).clone())
            .unwrap_or_default()
    }

    /// Tells whether the client has completed SASL authentication, or needs none.
    pub(crate) fn is_authenticated(&self) -> bool {
        self.connection.state::<ConnectionState>().is_none_or(|state| state.client.is_known())
    }

    /// What telemetry keeps for the connection.
    pub(crate) fn session(&self) -> &Session {
        static NONE: LazyLock<Session> = LazyLock::new(Session::default);
        self.connection.state::<ConnectionState>().map_or(&NONE, |state| &state.telemetry)
    }
}
