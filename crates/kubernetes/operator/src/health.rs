//! Serves `/live`, `/ready` and `/metrics`.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use env::{Env, ListenError, ListenOptions};
use operator_core::{CONTROLLERS, Dependency};
use web::{Answering, Handler, Request, Response};

use crate::api::Api;
use crate::state::{Shared, State};

type Samples = Vec<(String, u64)>;

/// The name after `ottla_operator_`, the help text and the samples. Counters end in `_total`.
type Metric = (&'static str, &'static str, fn(&Routes, &State) -> Samples);

const METRICS: &[Metric] = &[
    ("leader", "1 if this operator holds the lease.", |_, state| one(state.is_leader.into())),
    (
        "namespaces_unlisted",
        "Watched namespaces that are skipped, since they cannot be listed.",
        |_, state| one(state.unlisted.len() as u64),
    ),
    ("queue_depth", "Resources that are due or being reconciled.", |_, state| {
        one(state.queue.depth() as u64)
    }),
    (
        "api_requests_total",
        "Requests to the API server, without watches and the lease.",
        |routes, _| one(routes.api.requests.load(Ordering::Relaxed)),
    ),
    ("calls_total", "Calls to Kafka, Kafka Connect and the key generator.", |_, state| {
        one(state.calls)
    }),
    ("reconciliations_total", "Reconciliations by kind and result.", |_, state| {
        let sample = |(&(kind, has_failed), count): (&(&str, bool), &u64)| {
            let result = if has_failed { "failure" } else { "success" };
            (format!("{{kind=\"{kind}\",result=\"{result}\"}}"), *count)
        };
        state.passes.iter().map(sample).collect()
    }),
    ("resources", "Custom resources by kind, and whether they are not ready.", |_, state| {
        let mut samples = Samples::new();
        for kind in CONTROLLERS.iter().map(|controller| controller.kind) {
            let all = state.store.select(&Dependency::Kind(kind));
            let failing = all.iter().filter(|it| it.condition("NotReady").is_some()).count();
            for (is_ready, count) in [(true, all.len() - failing), (false, failing)] {
                let labels = format!("{{kind=\"{}\",ready=\"{is_ready}\"}}", kind.name);
                samples.push((labels, count as u64));
            }
        }
        samples
    }),
];

fn one(value: u64) -> Samples {
    vec![(String::new(), value)]
}

struct Routes {
    shared: Arc<Shared>,
    api: Arc<Api>,
}

pub(crate) fn serve(
    env: &Env,
    address: SocketAddr,
    shared: &Arc<Shared>,
    api: &Arc<Api>,
) -> Result<(), ListenError> {
    let listener = env.network().bind(address, &ListenOptions::default())?.listen()?;
    let routes = Arc::new(Routes { shared: Arc::clone(shared), api: Arc::clone(api) });
    env.spawn("health", web::serve(env.clone(), listener, web::Options::default(), routes));
    Ok(())
}

impl Routes {
    fn metrics(&self) -> String {
        let (state, mut text) = (self.shared.lock(), String::new());
        for (name, help, samples) in METRICS {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let name = format!("ottla_operator_{name}");
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for (labels, value) in samples(self, &state) {
                let _ = writeln!(text, "{name}{labels} {value}");
            }
        }
        text
    }
}

impl Handler for Routes {
    fn answer(&self, request: Request) -> Answering {
        web::ready(match request.path.as_str() {
            "/live" => Response::text(200, "live"),
            "/ready" => match self.shared.lock().starting {
                0 => Response::text(200, "ready"),
                count => Response::text(503, format!("{count} watches have not started")),
            },
            "/metrics" => Response::new(200, "text/plain; version=0.0.4", self.metrics()),
            _ => Response::text(404, "not found; try /live, /ready or /metrics"),
        })
    }
}
