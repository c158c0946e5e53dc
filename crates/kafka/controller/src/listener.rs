//! The controller's listeners.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use net::{Call, Connection, Handler, Reply};
use requests::{Access, AuditDelay, AuditLog, ClientConnection, Identity, Logins};
use wire::ApiKey;

use crate::handle::Handle;
use crate::liveness::Liveness;

/// Handles the requests of controller listeners.
pub struct ControllerHandler {
    controller: Handle,
    liveness: Liveness,
    access: Access,
    logins: Logins,
    audit: AuditLog,
}

impl ControllerHandler {
    pub fn new(controller: Handle, liveness: Liveness, identity: &Identity) -> Self {
        let (config, image) = (&controller.settings().server, controller.metadata().cell());
        let access = Access::new(config, Arc::clone(&image), &identity.audit);
        let logins = Logins::new(controller.env(), config, &image, identity);
        Self { controller, liveness, access, logins, audit: identity.audit.clone() }
    }
}

impl Handler for ControllerHandler {
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call {
        let Some(client) = connection.state::<ClientConnection>() else {
            return Reply::close("the connection belongs to another server").into();
        };
        let received = match client.receive(connection, frame, false) {
            Ok(received) => received,
            Err(answer) => return answer,
        };
        let (controller, context) = (self.controller.clone(), client.context(&received));
        if controller.metadata().load().tenants.of_user(&context.principal.name).is_some() {
            return Reply::close("controller listeners are not available to tenants").into();
        }
        // A controller that has never been a candidate only fetches from the active one.
        if matches!(
            received.api(),
            ApiKey::BrokerHeartbeat | ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::Fetch
        ) {
            client.note_node(&context);
        }
        let liveness = client.is_known().then(|| self.liveness.clone());
        let received = received.audited(&self.audit, &controller.metadata().image());
        let delay = AuditDelay::of(&self.audit, received.api(), &context);
        let serve = move || {
            Call::pending(received.pass_on(context, async move |context, request| {
                if let Some(response) = liveness.and_then(|it| it.answer(&context, &request)) {
                    return Ok(Some(response));
                }
                Ok(controller.handle(&context, request).await)
            }))
        };
        match delay {
            Some(delay) => delay.before(serve),
            None => serve(),
        }
    }

    fn connected(&self, client: SocketAddr, listener: &str) -> Box<dyn Any + Send + Sync> {
        Box::new(ClientConnection::new(client, listener, &self.access, &self.logins))
    }

    fn request_bytes_max(&self, connection: &Connection, api_key: i16) -> usize {
        let client = connection.state::<ClientConnection>();
        client.map_or(0, |client| client.request_bytes_max(api_key))
    }

    fn is_known(&self, connection: &Connection) -> bool {
        connection.state::<ClientConnection>().is_some_and(ClientConnection::is_known)
    }

    fn estimate(&self, api_key: i16, _api_version: i16, length: usize) -> usize {
        requests::request_estimate(api_key, length)
    }
}
