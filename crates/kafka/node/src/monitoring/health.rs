//! Whether a node lives, and whether it serves.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use env::Env;
use web::Response;

use super::phase::State;
use super::restart;
use super::sources::Sources;

/// A thread that does nothing else for this long does not live.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(5);

/// Tells whether a node lives.
#[derive(Clone)]
pub struct Life {
    pub(crate) env: Env,
    pub(crate) sources: Arc<ArcSwapOption<Sources>>,
}

impl Life {
    /// The number of a data thread that does not do anything; that this is answered says of the
    /// control runtime that it lives.
    pub async fn stuck_thread(&self) -> Option<usize> {
        let sources = self.sources.load_full();
        let threads = sources.as_ref().map_or(&[][..], |sources| &sources.parts.executors);
        let signs: Vec<_> =
            threads.iter().map(|thread| thread.spawn("sign of life", async {})).collect();
        let deadline = self.env.now() + LIVENESS_TIMEOUT;
        for (number, sign) in signs.into_iter().enumerate() {
            tokio::select! {
                biased;
                // A thread that ends with its process is no reason to kill it.
                _ = sign => {}
                () = self.env.sleep_until(deadline) => return Some(number),
            }
        }
        // A spare thread answers in place of one that is stuck in a request.
        threads.iter().position(|thread| thread.stalled_for() >= LIVENESS_TIMEOUT)
    }

    /// Waits.
    pub async fn pause(&self, duration: Duration) {
        self.env.sleep(duration).await;
    }
}

/// Whether all data threads do something.
pub(crate) async fn live(life: Life) -> Response {
    match life.stuck_thread().await {
        Some(number) => json(503, "stuck", &format!("data thread {number} is not responding")),
        None => json(200, "live", ""),
    }
}

/// Whether clients are served: the node has started, and the controller lets the broker take part.
/// In a cluster the answer also says whether the next node may be stopped; with `asks_for_restart`
/// its status does. `waiting` is the step of a start that has not ended.
pub(crate) async fn ready(
    env: Env,
    state: State,
    waiting: Option<String>,
    sources: Option<Arc<Sources>>,
    asks_for_restart: bool,
) -> Response {
    if state != State::Running {
        let reason = waiting.as_deref().unwrap_or("the node is not serving requests");
        return json(503, state.name(), reason);
    }
    let waiting = waiting.unwrap_or_default();
    // A node that is only a controller must be reachable before its quorum can form.
    let Some(sources) = sources else { return json(200, "ready", &waiting) };
    let broker = &sources.parts.broker;
    let image = broker.image();
    if !image.cluster.is_active(broker.node_id()) {
        return json(503, "fenced", "this broker is fenced or in controlled shutdown");
    }
    if broker.replicas().dirs().dirs().iter().all(log::LogDir::is_offline) {
        return json(503, "offline", "all log directories have failed");
    }
    if let Some(missing) = broker.identity.missing() {
        return json(503, State::Starting.name(), &format!("waiting for {missing}"));
    }
    if image.cluster.brokers.len() < 2 {
        return json(200, "ready", &waiting);
    }
    let status = |is_safe: bool| if is_safe || !asks_for_restart { 200 } else { 503 };
    let (word, reason) = match restart::obstacle(&env, &sources).await {
        None => ("safe", reason_field(&waiting)),
        Some(obstacle) => ("wait", reason_field(&obstacle)),
    };
    let text = format!("{{\"status\":\"ready\",\"restart\":\"{word}\"{reason}}}\n");
    Response::new(status(word == "safe"), "application/json", text)
}

fn json(status: u16, word: &str, reason: &str) -> Response {
    let text = format!("{{\"status\":\"{word}\"{}}}\n", reason_field(reason));
    Response::new(status, "application/json", text)
}

fn reason_field(reason: &str) -> String {
    match reason {
        "" => String::new(),
        reason => format!(",\"reason\":{}", serde_json::Value::from(reason)),
    }
}
