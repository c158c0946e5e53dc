//! The metrics of the node's services and coordinators. One that hangs does not fail the scrape.

use std::sync::Arc;
use std::time::Duration;

use client_core::BoxFuture;
use env::Task;
use metrics::Text;
use metrics::table::services as table;

use super::sources::Sources;

const TIMEOUT: Duration = Duration::from_secs(2);

/// The metrics of one instance of a service.
pub struct PendingMetrics {
    /// Becomes the label `tenant`.
    pub tenant: Option<String>,
    /// Gives what a `metrics::Text` has written.
    pub page: BoxFuture<'static, Vec<u8>>,
}

pub(super) type Source = Box<dyn Fn() -> Vec<PendingMetrics> + Send + Sync>;
type Collecting = Task<Option<(Option<String>, Vec<u8>)>>;

/// Starts to collect all pages at once.
pub(super) fn begin(sources: &Sources, services: &[Source]) -> Vec<Collecting> {
    let broker = Arc::clone(&sources.parts.broker);
    let page = Box::pin(async move { broker.state_metrics().await });
    let all =
        services.iter().flat_map(|source| source()).chain([PendingMetrics { tenant: None, page }]);
    let collect = |pending: PendingMetrics| {
        let (env, PendingMetrics { tenant, page }) = (sources.env.clone(), pending);
        sources.env.spawn("service metrics", async move {
            tokio::select! {
                biased;
                page = page => Some((tenant, page)),
                () = env.sleep(TIMEOUT) => None,
            }
        })
    };
    all.map(collect).collect()
}

pub(super) async fn write(sources: &Sources, collecting: Vec<Collecting>, text: &mut Text) {
    let mut immediate = Text::default();
    sources.parts.broker.services.write_metrics(&mut immediate);
    let (mut pages, mut unanswered) = (vec![(None, immediate.take())], 0_usize);
    for task in collecting {
        match task.await {
            Ok(Some(page)) => pages.push(page),
            _ => unanswered += 1,
        }
    }
    text.merge(&pages);
    text.one(&table::UNANSWERED, [], unanswered);
}
