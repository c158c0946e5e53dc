//! Counts the HTTP requests of a service for the node's metrics.

use std::net::SocketAddr;
use std::sync::Arc;

use env::Env;
use metrics::table::services as table;
use metrics::{Counter, Text};
use web::{Answering, Handler, Request};

const CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

#[derive(Default)]
pub(crate) struct RequestCounts {
    responses: [Counter; CLASSES.len()],
    micros: Counter,
}

impl RequestCounts {
    pub(crate) fn write(&self, service: &str, text: &mut Text) {
        let mut family = text.family(&table::HTTP_REQUESTS);
        for (class, count) in CLASSES.into_iter().zip(&self.responses) {
            family.sample([service, class], count.get());
        }
        text.one(&table::HTTP_SECONDS, [service], self.micros.get() as f64 / 1e6);
    }
}

pub(crate) struct Counted {
    pub(crate) env: Env,
    pub(crate) counts: Arc<RequestCounts>,
    pub(crate) handler: Arc<dyn Handler>,
}

impl Handler for Counted {
    fn answer(&self, request: Request) -> Answering {
        self.handler.answer(request)
    }

    fn answer_from(&self, client: SocketAddr, request: Request) -> Answering {
        let (env, counts, began) = (self.env.clone(), Arc::clone(&self.counts), self.env.now());
        let answering = self.handler.answer_from(client, request);
        Box::pin(async move {
            let response = answering.await;
            let took = env.now().saturating_duration_since(began);
            counts.responses[usize::from(response.status / 100).clamp(2, 5) - 2].add(1);
            counts.micros.add(u64::try_from(took.as_micros()).unwrap_or(0));
            response
        })
    }
}
