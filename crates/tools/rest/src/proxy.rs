//! The proxy as a handler of HTTP requests.

use std::sync::Arc;
use std::time::Duration;

use client_core::{Admin, Cluster, Producer, ProducerConfig};
use schema_client::{Registry, SchemaRegistry};
use tokio::sync::OnceCell;
use web::api::{Found, Route, describe, find};
use web::url::{self, Query};
use web::{Answering, Handler, Request, Response};

use crate::answer::JSON;
use crate::call::{Action, Call, Context};
use crate::error::Error;
use crate::v2::{self, Consumers};
use crate::v3;

/// How a proxy works.
#[derive(Clone, Debug)]
pub struct Settings {
    pub schema_registry: SchemaRegistry,
}

/// Kafka over HTTP. It connects to its cluster with the first request.
#[derive(Clone)]
pub struct Proxy(Arc<Inner>, Consumers);

struct Inner {
    cluster: Cluster,
    cluster_id: OnceCell<String>,
    producer: Producer,
    registry: Registry,
    /// Tells it from the proxies that share its consumers.
    id: u64,
}

/// A request of a hundred ordinary records is one batch, and its Produce request stays small enough
/// to be served on the proxy's own thread.
const BATCH_BYTES: usize = 60 << 10;
/// How long a record may wait for its topic and for room.
const BLOCK_MAX: Duration = Duration::from_secs(10);
const DELIVERY_MAX: Duration = Duration::from_secs(30);

impl Proxy {
    pub fn new(cluster: &Cluster, settings: Settings) -> Self {
        let config = ProducerConfig {
            linger: Duration::ZERO,
            batch_size: BATCH_BYTES,
            block_max: BLOCK_MAX,
            delivery_timeout: DELIVERY_MAX,
            ..ProducerConfig::default()
        };
        Self(
            Arc::new(Inner {
                cluster: cluster.clone(),
                cluster_id: OnceCell::new(),
                producer: Producer::new(cluster, config),
                registry: Registry::new(cluster.env(), settings.schema_registry),
                id: cluster.env().random().u64(),
            }),
            Consumers::default(),
        )
    }

    /// Uses the consumer instances of the same user's proxy for another client address.
    pub fn share_consumers(&mut self, other: &Self) {
        self.1 = other.1.clone();
    }

    pub(crate) fn id(&self) -> u64 {
        self.0.id
    }

    pub(crate) fn cluster(&self) -> &Cluster {
        &self.0.cluster
    }

    pub(crate) fn admin(&self) -> Admin {
        Admin::new(&self.0.cluster)
    }

    pub(crate) fn producer(&self) -> &Producer {
        &self.0.producer
    }

    pub(crate) fn registry(&self) -> &Registry {
        &self.0.registry
    }

    pub(crate) fn consumers(&self) -> &Consumers {
        &self.1
    }

    pub(crate) async fn cluster_id(&self) -> Result<&str, Error> {
        let ask = || async {
            let metadata = self.0.cluster.metadata(Some(&[])).await?;
            Ok::<_, Error>(metadata.cluster_id.unwrap_or_default().to_string())
        };
        self.0.cluster_id.get_or_try_init(ask).await.map(String::as_str)
    }

    async fn serve(self, request: Request) -> Result<Response, Error> {
        let cannot_decode = || Error::bad_request("the URL is not valid UTF-8");
        let mut path = url::segments(&request.path).ok_or_else(cannot_decode)?;
        let query = Query::read(&request.query).ok_or_else(cannot_decode)?;
        // Confluent's server has the proxy below /kafka.
        if path.first().is_some_and(|first| first == "kafka") {
            path.remove(0);
        }
        if path == ["openapi.json"] {
            let text = describe("Kafka REST Proxy", JSON, v3::ROUTES, v3::schemas());
            return Ok(Response::new(200, JSON, text));
        }
        let routes: &[Route<Action>] = match path.first().map(String::as_str) {
            Some("v3") => v3::ROUTES,
            _ => v2::ROUTES,
        };
        let (action, arguments) = match find(routes, &request.method, &path) {
            Found::Route(route, arguments) => (route.action, arguments),
            Found::OtherMethods(_) => {
                return Err(Error::new(405, "HTTP 405 Method Not Allowed"));
            }
            Found::Nothing => return Err(Error::no_path()),
        };
        let header = |name: &str| request.header(name).unwrap_or_default().to_owned();
        // Whoever takes TLS off before the proxy says so.
        let scheme = match &*header("x-forwarded-proto") {
            "https" => "https",
            _ => "http",
        };
        let context = Context {
            proxy: self,
            base: format!("{scheme}://{}", header("host")),
            content_type: header("content-type"),
            accept: header("accept"),
            is_stream: request.header("transfer-encoding").is_some(),
        };
        action(Call { context, arguments, query, body: request.body }).await
    }
}

impl Handler for Proxy {
    fn answer(&self, request: Request) -> Answering {
        let proxy = self.clone();
        Box::pin(async move {
            proxy.serve(request).await.unwrap_or_else(|error| {
                if error.code >= 50000 {
                    tracing::warn!("request failed: {error}");
                }
                Response::error(error.code, &error.message)
            })
        })
    }
}
