//! The request handler that applies faults in front of a broker's own handler.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use broker::{Broker, BrokerHandler};
use env::Env;
use net::{Call, Connection, Handler, Reply};
use node::HandlerFactory;
use wire::messages::FetchResponse;
use wire::{ApiKey, Bytes, ErrorCode, ErrorResponse, Reader, Request, RequestHeader};

use super::exchange::{Exchange, reply_of};
use super::fault::{Action, Fault, Sender};
use super::subject::Subject;
use super::{Faults, errors};

/// The session epoch of a Fetch request that wants no session.
const SESSIONLESS: i32 = -1;

#[derive(Clone)]
pub(crate) struct Injector {
    env: Env,
    broker: Arc<Broker>,
    handler: Arc<BrokerHandler>,
    faults: Arc<Faults>,
    /// The listener of the cluster's own clients, which faults spare.
    internal: Arc<str>,
}

impl Injector {
    pub(crate) fn factory(env: &Env, faults: &Arc<Faults>) -> HandlerFactory {
        let (env, faults) = (env.clone(), Arc::clone(faults));
        Box::new(move |broker| {
            let handler = Arc::new(BrokerHandler::new(Arc::clone(&broker)));
            let internal = Arc::from(broker.config().listeners.inter_broker.as_str());
            let injector = Arc::new(Self { env: env.clone(), broker, handler, faults, internal });
            let weak = Arc::downgrade(&injector);
            drop(env.spawn("fault injector", async move {
                let _until_the_node_ends = injector;
                std::future::pending::<()>().await;
            }));
            Arc::new(WeakInjector(weak))
        })
    }

    /// Returns `None` to leave the request to the broker, which also rejects malformed ones.
    fn intercept(
        &self,
        connection: &Arc<Connection>,
        frame: &Bytes,
        seen_by: Option<u64>,
    ) -> Option<Call> {
        let mut reader = Reader::new(frame.clone());
        let header = RequestHeader::read(&mut reader).ok()?;
        let (api, version) = (header.api_key().ok()?, header.request_api_version);
        let client_id = header.client_id.clone().unwrap_or_default();
        let sender = Sender { api, client_id: &client_id, node: self.broker.node_id(), seen_by };
        let may_leave_gap = api == ApiKey::Produce && !self.faults.first_batches.lock().is_empty();
        if !may_leave_gap && !self.faults.any(sender, |_| true) {
            return None;
        }
        let mut request = Request::decode(api, &mut reader, version).ok()?;
        let (handler, connection) = (Arc::clone(&self.handler), Arc::clone(connection));
        let exchange = Exchange { handler, connection, api, header, frame: frame.clone() };
        // An incremental fetch does not list its partitions. So the client loses its session, as
        // when the broker's cache is full, and gets a new one when the fault is over.
        if let Request::Fetch(fetch) = &mut request {
            // Nor can it be served twice.
            let needs_full = seen_by.is_some() || self.faults.any(sender, Fault::needs_partitions);
            if fetch.session_epoch > 0 && needs_full {
                let evicted = FetchResponse::of_error(ErrorCode::FetchSessionIdNotFound);
                return Some(exchange.respond(&evicted).into());
            }
            if fetch.session_epoch == 0 {
                fetch.session_epoch = SESSIONLESS;
            }
        }
        let subject = Subject::of(&request, version, &self.broker.image());
        Some(match self.faults.fire(sender, &subject) {
            Some(fault) => self.apply(fault, exchange, request),
            None => self.serve(exchange, request, None),
        })
    }

    /// The calls that wait are exclusive, so that no later request of the connection overtakes them.
    fn apply(&self, fault: Fault, exchange: Exchange, request: Request) -> Call {
        let close = Reply::close(format!("injected fault {}", fault.id));
        match fault.action {
            Action::Error(error) => self.serve(exchange, request, Some((fault, error))),
            Action::RegistryError(_) => exchange.pass(),
            Action::Disconnect => close.into(),
            Action::Delay(delay) => {
                let injector = self.clone();
                Call::exclusive(async move {
                    injector.env.sleep(delay).await;
                    reply_of(injector.serve(exchange, request, None)).await
                })
            }
            // Responses are in request order, so a connection cannot go on without one.
            Action::DropResponse => {
                let call = self.serve(exchange, request, None);
                Call::exclusive(async move {
                    reply_of(call).await;
                    close
                })
            }
        }
    }

    fn serve(
        &self,
        exchange: Exchange,
        request: Request,
        error: Option<(Fault, ErrorCode)>,
    ) -> Call {
        let image = &self.broker.image();
        match (request, error) {
            (Request::Produce(request), error) => {
                errors::produce(exchange, request, image, |(topic, index), records| {
                    let error = error.as_ref().filter(|(it, _)| it.covers(topic, Some(index)));
                    let injected = error.map(|(_, error)| *error);
                    self.faults.first_batches.lock().check((topic, index), records, injected)
                })
            }
            (Request::Fetch(request), Some(error)) => {
                errors::fetch(exchange, request, image, error)
            }
            (Request::Fetch(request), None) => exchange.forward(&request),
            (Request::Metadata(request), Some((fault, error))) => {
                errors::metadata(exchange, request, fault, error)
            }
            (Request::OffsetCommit(request), Some(error)) => {
                errors::offset_commit(exchange, request, image, error)
            }
            (Request::TxnOffsetCommit(request), Some(error)) => {
                errors::txn_commit(exchange, request, image, error)
            }
            (Request::ListOffsets(request), Some(error)) => {
                errors::list_offsets(exchange, request, image, error)
            }
            (request, Some((_, error))) => errors::whole(exchange, request, error),
            (_, None) => exchange.pass(),
        }
    }

    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call {
        if connection.listener() == &*self.internal {
            return self.handler.call(connection, frame);
        }
        let seen_by = Some(self.faults.table.lock().last_id);
        let call = self.intercept(connection, &frame, None);
        match call.unwrap_or_else(|| self.handler.call(connection, frame.clone())) {
            // A fetch that waits must not deliver records past a fault that is added meanwhile.
            Call::Pending(waiting) if frame.starts_with(&ApiKey::Fetch.code().to_be_bytes()) => {
                let (injector, connection) = (self.clone(), Arc::clone(connection));
                Call::pending(async move {
                    let served = Call::Ready(waiting.await);
                    reply_of(injector.intercept(&connection, &frame, seen_by).unwrap_or(served))
                        .await
                })
            }
            call => call,
        }
    }
}

/// The server's reference to the injector. The broker holds its server's meter, and so its handler:
/// a strong reference would keep the files of every stopped node open.
struct WeakInjector(Weak<Injector>);

impl Handler for WeakInjector {
    fn call(&self, connection: &Arc<Connection>, frame: Bytes) -> Call {
        let stopped = || Reply::close("the node has stopped").into();
        self.0.upgrade().map_or_else(stopped, |it| it.call(connection, frame))
    }

    fn connected(&self, peer: SocketAddr, listener: &str) -> Box<dyn Any + Send + Sync> {
        let Some(injector) = self.0.upgrade() else { return Box::new(()) };
        injector.handler.connected(peer, listener)
    }

    fn disconnected(&self, connection: &Connection) {
        if let Some(injector) = self.0.upgrade() {
            injector.handler.disconnected(connection);
        }
    }

    fn request_bytes_max(&self, connection: &Connection, api_key: i16) -> usize {
        self.0.upgrade().map_or(0, |it| it.handler.request_bytes_max(connection, api_key))
    }

    fn is_known(&self, connection: &Connection) -> bool {
        self.0.upgrade().is_some_and(|it| it.handler.is_known(connection))
    }

    fn is_brief(&self, api_key: i16) -> bool {
        self.0.upgrade().is_some_and(|it| it.handler.is_brief(api_key))
    }

    fn estimate(&self, api_key: i16, api_version: i16, length: usize) -> usize {
        self.0.upgrade().map_or(0, |it| it.handler.estimate(api_key, api_version, length))
    }
}
