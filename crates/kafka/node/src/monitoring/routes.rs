//! What is answered to whom watches.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};

use arc_swap::ArcSwapOption;
use env::Env;
use parking_lot::Mutex;
use web::{Answering, BodyStream, Handler, Request, Response, ready as now};

use super::control::Control;
use super::health::Life;
use super::jmx::Rules;
use super::names::VisibleNames;
use super::page::Page;
use super::phase::Phase;
use super::phase::State;
use super::services::{self, PendingMetrics};
use super::sources::Sources;
use super::{
    cluster, groups, gzip, health, logs, network, partitions, process, quorum, quotas, requests,
    tenants, tiered, topics,
};
use crate::progress::Progress;

/// The pages of a node.
#[derive(Clone)]
pub struct MetricsPort {
    /// `metrics.anonymous.names`.
    pub(crate) shows_all_names: bool,
    pub(crate) logins: Arc<Mutex<Option<Arc<dyn Handler>>>>,
    pub(crate) env: Env,
    pub(crate) phase: Arc<Phase>,
    pub(crate) progress: Progress,
    pub(crate) sources: Arc<ArcSwapOption<Sources>>,
    pub(super) control: Arc<ArcSwapOption<Control>>,
    pub(super) services: Arc<Mutex<Vec<services::Source>>>,
    /// By listener.
    pub(super) acceptors: Arc<Mutex<BTreeMap<String, Weak<tls::Acceptor>>>>,
    /// `None` without generated keys.
    pub(super) rotation_step: Arc<Mutex<Option<&'static str>>>,
    pub(crate) growth_failure: crate::growth::Failure,
    pub(super) rules: Option<Rules>,
}

/// The exposition format of Prometheus.
const EXPOSITION: &str = "text/plain; version=0.0.4; charset=utf-8";

const INDEX: &str = "Ottla: /metrics for Prometheus, /live and /ready for probes";

impl MetricsPort {
    /// Whether names are only for users who log in.
    pub fn needs_logins(&self) -> bool {
        !self.shows_all_names
    }

    /// Sets what answers the requests for `/metrics` that have credentials. Until then, they are anonymous.
    pub fn set_logins(&self, handler: Arc<dyn Handler>) {
        *self.logins.lock() = Some(handler);
    }

    /// Adds the instances of a service to each scrape. `source` must not block.
    pub fn add_source(&self, source: impl Fn() -> Vec<PendingMetrics> + Send + Sync + 'static) {
        self.services.lock().push(Box::new(source));
    }

    /// The metrics for a client that may see these names.
    pub fn page(&self, names: VisibleNames) -> Response {
        let (port, rules) = (self.clone(), self.rules.clone());
        let names = self.needs_logins().then_some(names);
        let make = move |sender| write(port, Page::new(sender, names, rules));
        Response::new(200, EXPOSITION, BodyStream::made_by(make))
    }

    fn answer_with_login(&self, client: SocketAddr, request: Request) -> Answering {
        let logs_in = request.method == web::Method::GET
            && request.path == "/metrics"
            && request.headers.contains_key(web::header::AUTHORIZATION);
        let logins = self.logins.lock().clone().filter(|_| logs_in);
        match logins {
            Some(logins) => logins.answer_from(client, request),
            None => self.answer(request),
        }
    }
}

impl Handler for MetricsPort {
    fn answer_from(&self, client: SocketAddr, request: Request) -> Answering {
        let accepts_gzip = gzip::is_accepted(&request.headers);
        let answering = self.answer_with_login(client, request);
        if accepts_gzip { Box::pin(async { gzip::compress(answering.await) }) } else { answering }
    }

    fn answer(&self, request: Request) -> Answering {
        let sources = self.sources.load_full();
        let (env, state) = (self.env.clone(), self.phase.get());
        if !matches!(request.method.as_str(), "GET" | "HEAD") {
            return now(Response::text(405, "method not allowed; use GET or HEAD"));
        }
        match request.path.as_str() {
            "/metrics" => now(self.page(VisibleNames::default())),
            "/live" => {
                let life = Life { env, sources: Arc::clone(&self.sources) };
                Box::pin(health::live(life))
            }
            "/ready" => {
                let asks_for_restart = request.query.split('&').any(|word| word == "restart");
                let waiting = self.progress.describe();
                let is_held = state == State::Running && self.progress.is_held();
                let state = if is_held { State::Starting } else { state };
                Box::pin(health::ready(env, state, waiting, sources, asks_for_restart))
            }
            "/" => now(Response::text(200, INDEX)),
            _ => now(Response::text(404, INDEX)),
        }
    }
}

/// Writes the page of metrics.
async fn write(port: MetricsPort, mut page: Page) {
    let (state, sources) = (port.phase.get(), port.sources.load_full());
    process::write(&port.env, &mut page.text).await;
    super::certificates::write(&port, &mut page.text);
    cluster::write_state(state, &mut page.text);
    let Some(control) = port.control.load_full() else { return page.finish().await };
    quorum::write(&control, &mut page.text);
    cluster::write(&control, &mut page).await;
    if let Some(sources) = sources {
        let collecting = services::begin(&sources, &port.services.lock());
        network::write(&sources, &mut page.text);
        requests::write(&sources, &mut page).await;
        quotas::write(&sources, &mut page).await;
        tenants::write(&sources, &mut page).await;
        logs::write(&sources, &mut page.text).await;
        super::encryption::write(&sources, &mut page.text).await;
        tiered::write(&sources, &mut page).await;
        sources.parts.broker.identity.write_metrics(&sources.parts.broker.image(), &mut page.text);
        cluster::write_broker(&control, &sources.parts.broker.image(), &mut page.text);
        let mut left_out = partitions::LeftOut::default();
        topics::write(&sources, &mut page, &mut left_out).await;
        partitions::write(&sources, &mut page, &mut left_out).await;
        groups::write(&sources, &mut page, &mut left_out).await;
        left_out.write(&mut page.text);
        services::write(&sources, collecting, &mut page.text).await;
    }
    page.finish().await;
}
