//! Serves this node's part of the bundle for a bug report: its recent log and its metrics.

use std::sync::Arc;

use diagnostics::{NodeReport, ReportRequest};
use node::{BrokerView, VisibleNames};
use service::{Host, Running};
use web::{Body, LazyThread};

use super::commands::Diagnose;
use crate::launch::logging::recent;

struct Reporter {
    view: BrokerView,
    /// Encoding some megabytes must not hold up a data thread.
    thread: LazyThread,
}

pub(super) fn serve(host: Host<'_>, running: &mut Running) {
    let thread = LazyThread::new(host.env, "diagnostics");
    let reporter = Arc::new(Reporter { view: host.view.clone(), thread });
    // The broker keeps its handlers, but the thread ends with the service.
    let served = Arc::downgrade(&reporter);
    running.on_stop(|| async move { drop(reporter) });
    host.view.add_command::<Diagnose>(Box::new(move |_, request| {
        let Some(reporter) = served.upgrade() else { return Box::pin(async { None }) };
        let reporting = report(reporter.view.clone(), request);
        let task = reporter.thread.env().spawn("diagnostics", reporting);
        Box::pin(async move { task.await.ok().flatten() })
    }));
}

/// `None` once the node has stopped.
async fn report(view: BrokerView, request: ReportRequest) -> Option<Vec<u8>> {
    let image = view.image()?;
    let is_topic = |name: &str| image.topics.by_name(name).is_some();
    let log = recent::log().map(|it| it.lines(&is_topic)).unwrap_or_default();
    // Whoever may alter the cluster can grant itself the permission to describe any topic.
    let topics = image.topics.iter().map(|it| it.name.to_string()).collect();
    let names = VisibleNames { topics, of_cluster: true, ..VisibleNames::default() };
    let (mut page, mut is_cut) = (Vec::new(), false);
    match view.metrics.page(names).body {
        Body::Full(bytes) => page.extend_from_slice(&bytes),
        Body::Stream(mut stream) => {
            while !is_cut && let Some(piece) = stream.next().await {
                is_cut = page.len() > request.bytes_max();
                page.extend_from_slice(&piece);
            }
        }
    }
    serde_json::to_vec(&NodeReport::new(request, log, &String::from_utf8_lossy(&page), is_cut)).ok()
}
