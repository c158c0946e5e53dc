//! Shows the memory pool of each broker, by service and job.

use health::MemoryReport;
use serde_json::json;
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let brokers = call.cluster().snapshot(Some(&[])).await?.broker_ids();
    let admin = call.admin();
    let (reports, gaps) = MemoryReport::read(&admin, &brokers).await.into_parts();
    let mut shown = Vec::new();
    for (broker, report) in reports {
        shown.extend(report.map(|memory| json!({"broker": broker, "memory": memory})));
    }
    let missing = Vec::from_iter(gaps.iter().map(|gap| format!("the memory of {gap}")));
    answer(&json!({"brokers": shown, "missing": missing}))
}
