//! The context that a handler receives with a request message.

use std::ops::Deref;
use std::sync::{Arc, LazyLock};

use metadata::Image;
use net::Connection;
use requests::{Operation, RequestContext, Resource};

use crate::Broker;
use crate::connection::ConnectionState;
use crate::schemas::ProduceOrder;
use crate::telemetry::Session;

/// A request's context plus broker state. A handler uses one metadata snapshot throughout.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub broker: Arc<Broker>,
    /// The metadata image at the time the request was received.
    pub image: Arc<Image>,
    /// Version, principal, client.
    pub context: RequestContext,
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

    /// Whether the client has completed SASL authentication, or needs none.
    pub(crate) fn is_authenticated(&self) -> bool {
        self.connection
            .state::<ConnectionState>()
            .is_none_or(|state| state.client.current().is_known())
    }

    /// Multiplexes the connection, or takes the ping of one that is. Returns whether it is.
    pub(crate) fn multiplex(&self) -> bool {
        let Some(state) = self.connection.state::<ConnectionState>() else { return false };
        if !self.is_authenticated()
            || !self.broker.shares.sessions().multiplex(self.connection.id())
        {
            return false;
        }
        let groups = state.multiplexed.get_or_init(|| self.groups.clone().into());
        if std::mem::replace(&mut *groups.lock(), self.groups.clone()) != self.groups {
            self.broker.shares.waiting.interrupt_unlimited(None);
        }
        true
    }

    /// Makes the connection a tunnel if its client is a node. Returns whether it will be one.
    pub(crate) fn become_tunnel(&self) -> bool {
        self.is_authenticated()
            && self.may_unlogged(Operation::ClusterAction, Resource::Cluster)
            && self.connection.become_tunnel()
    }

    pub(crate) fn is_multiplexed(&self) -> bool {
        self.connection.state::<ConnectionState>().is_some_and(|it| it.multiplexed.get().is_some())
    }

    /// Whether the client says that it is Ottla's own.
    pub(crate) fn is_of_ottla(&self) -> bool {
        let (name, _) = self.session().software();
        name == "ottla"
    }

    /// The connection's telemetry state.
    pub(crate) fn session(&self) -> &Session {
        static NONE: LazyLock<Session> = LazyLock::new(Session::default);
        self.connection.state::<ConnectionState>().map_or(&NONE, |state| &state.telemetry)
    }
}
