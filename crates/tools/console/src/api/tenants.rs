//! Lists the tenants of a cluster, with their limits.

use serde_json::json;
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    if call.console.is_of_tenant() {
        return Err(Error::closed_to_tenants("The list of tenants"));
    }
    let tenants = call.admin().describe_tenants().await?;
    let tenants = tenants.iter().filter(|tenant| tenant.state != "deleted").map(|tenant| {
        json!({
            "name": tenant.name,
            "state": tenant.state,
            "topics": tenant.topics,
            "partitions": tenant.partitions,
            "settings": tenant.settings,
        })
    });
    answer(&json!({"tenants": tenants.collect::<Vec<_>>()}))
}
