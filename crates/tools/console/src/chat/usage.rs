//! The assistant's metrics.

use std::sync::Arc;
use std::time::Duration;

use metrics::table::console as table;
use metrics::{Counter, Text};
use web::Response;

use crate::Console;

#[derive(Default)]
pub(crate) struct Usage {
    requests_ok: Counter,
    requests_failed: Counter,
    request_ms: Counter,
    pub(super) prompt_tokens: Counter,
    pub(super) completion_tokens: Counter,
    calls_ok: Counter,
    calls_failed: Counter,
    pub(super) calls_declined: Counter,
}

impl Usage {
    pub(super) fn count_request(&self, is_ok: bool, time: Duration) {
        let counter = if is_ok { &self.requests_ok } else { &self.requests_failed };
        counter.add(1);
        self.request_ms.add(time.as_millis() as u64);
    }

    pub(super) fn count_call<T>(&self, result: Result<T, String>) -> Result<T, String> {
        let counter = if result.is_ok() { &self.calls_ok } else { &self.calls_failed };
        counter.add(1);
        result
    }

    /// The metrics in the Prometheus format.
    pub(crate) fn page(&self) -> Response {
        let mut text = Text::default();
        self.write(&mut text);
        let page = bytes::Bytes::from(text.take());
        Response::new(200, "text/plain; version=0.0.4; charset=utf-8", page)
    }

    fn write(&self, text: &mut Text) {
        let mut write = |metric, samples: &[(&str, &Counter)]| {
            let mut family = text.family::<1>(metric);
            for (label, counter) in samples {
                family.sample([label], counter.get());
            }
        };
        write(
            &table::MODEL_REQUESTS,
            &[("ok", &self.requests_ok), ("error", &self.requests_failed)],
        );
        write(
            &table::TOKENS,
            &[("prompt", &self.prompt_tokens), ("completion", &self.completion_tokens)],
        );
        write(
            &table::TOOL_CALLS,
            &[
                ("ok", &self.calls_ok),
                ("error", &self.calls_failed),
                ("declined", &self.calls_declined),
            ],
        );
        text.one(&table::MODEL_SECONDS, [], self.request_ms.get() as f64 / 1000.0);
    }
}

impl Console {
    /// Returns what writes the assistant's metrics. It does not keep the console alive.
    pub fn assistant_metrics(&self) -> impl Fn(&mut Text) + Send + Sync + use<> {
        let usage = Arc::clone(&self.chats().usage);
        move |text: &mut Text| usage.write(text)
    }
}
