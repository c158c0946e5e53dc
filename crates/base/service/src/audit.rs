//! Records the requests to an HTTP service in the audit log.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use node::BrokerView;
use requests::{AuditLog, History, HttpExchange};
use web::audit::{self, Outcome};
use web::{Answering, Handler, Request, Response};

use crate::relaying::vouched_address;

const LOGGER: &str = "requests::audit::http";

/// A service with the log that its requests go to.
#[derive(Clone, Default)]
pub(crate) struct HttpAudit {
    pub(crate) service: &'static str,
    pub(crate) log: AuditLog,
    pub(crate) history: History,
    /// `None` outside a node.
    pub(crate) view: Option<BrokerView>,
}

impl HttpAudit {
    pub(crate) fn trail(&self) -> audit::Trail {
        self.history.extend_trail(self.log.trail(self.service), self.service)
    }

    /// The REST proxy changes things only through the Kafka port, and is on the path of records.
    fn may_change(&self, request: &Request) -> bool {
        request.method != web::Method::GET && self.service != system_topics::REST.name
    }

    fn may_record_change(&self, request: &Request) -> bool {
        self.history.is_enabled() && self.may_change(request)
    }
}

#[derive(Clone)]
pub(crate) struct Audited {
    pub(crate) audit: HttpAudit,
    pub(crate) handler: Arc<dyn Handler>,
}

/// A request in progress. It is recorded when this is dropped, so also if its client hangs up.
struct Exchange {
    audit: HttpAudit,
    host: IpAddr,
    method: web::Method,
    path: String,
    user: Option<String>,
    source: Option<String>,
    /// `None` if there is nothing to record.
    status: Option<u16>,
}

/// The status of a request that its client has abandoned, as in nginx.
const ABANDONED: u16 = 499;

impl Handler for Audited {
    fn answer(&self, request: Request) -> Answering {
        self.handler.answer(request)
    }

    fn answer_from(&self, client: SocketAddr, request: Request) -> Answering {
        if !self.audit.log.is_behind() || !self.audit.may_change(&request) {
            return self.record(client, request);
        }
        let service = self.clone();
        Box::pin(async move {
            if !service.audit.log.catch_up(AuditLog::DELAY_MAX).await {
                return Response::text(503, AuditLog::BEHIND);
            }
            service.record(client, request).await
        })
    }
}

impl Audited {
    fn record(&self, client: SocketAddr, request: Request) -> Answering {
        if !self.audit.log.is_enabled()
            && !self.audit.may_record_change(&request)
            && !tracing::enabled!(target: LOGGER, tracing::Level::DEBUG)
        {
            return self.handler.answer_from(client, request);
        }
        // Another service passes a request on with the voucher for its own client.
        let voucher = request.header(web::VOUCHER.as_str()).zip(self.audit.view.as_ref());
        let host = voucher
            .and_then(|(voucher, view)| vouched_address(view, voucher))
            .unwrap_or_else(|| client.ip());
        let is_attempt = request.headers.contains_key(web::header::AUTHORIZATION)
            || request.path.starts_with("/auth/");
        let exchange = Exchange {
            audit: self.audit.clone(),
            host,
            method: request.method.clone(),
            path: request.path.clone(),
            user: None,
            source: None,
            status: Some(ABANDONED),
        };
        let answering = self.handler.answer_from(client, request);
        Box::pin(self.audit.trail().scope(host, async move {
            let mut exchange = exchange;
            let response = answering.await;
            audit::finish(Outcome::of_status(response.status));
            exchange.user = response.user();
            exchange.source = audit::user().and_then(|user| user.source);
            // The challenge to a client that has not tried to log in is no denial.
            exchange.status = Some(response.status).filter(|status| *status != 401 || is_attempt);
            response
        }))
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        let Some(status) = self.status else { return };
        let (service, host, user) = (self.audit.service, self.host, self.user.as_deref());
        let (method, path) = (self.method.as_str(), self.path.as_str());
        tracing::debug!(target: LOGGER, service, user, %host, method, path, status);
        let source = self.source.as_deref();
        self.audit.log.http(&HttpExchange { service, host, user, source, method, path, status });
    }
}
