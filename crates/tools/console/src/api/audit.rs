//! Finds the audit topic, which the page searches like any other.

use serde_json::json;
use web::Response;
use wire::extension::report;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    if call.console.is_of_tenant() {
        return Err(Error::closed_to_tenants("The audit log"));
    }
    let settings = call.console.settings();
    let mut topic = settings.audit_topic.clone();
    if settings.node_id.is_none()
        && let Some(broker) = call.console.survey().latest().await?.snapshot.brokers.first()
    {
        let entries = call.admin().report(broker.id, report::SERVICES).await?;
        topic = entries.iter().find(|it| it.0 == "audit.log.topic").map(|it| it.1.to_string());
    }
    answer(&json!({"topic": topic.filter(|topic| !topic.is_empty())}))
}
