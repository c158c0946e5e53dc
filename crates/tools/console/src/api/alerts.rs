//! Shows and changes who is told of problems.

use serde_json::json;
use web::Response;

use super::authorization::{Right, has, need};
use crate::alerts::{Part, Receiver, Settings, shown};
use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    need(&call, Right::DescribeConfigs).await?;
    let may_change = has(&call, Right::AlterConfigs).await?;
    let keeper = call.console.keeper();
    let alerts = keeper.alerts().await;
    let settings = alerts.settings();
    let list = call.console.problems().await;
    let failures = settings.receivers.iter().filter_map(|receiver| {
        Some(json!({"id": receiver.id, "reason": alerts.failure(receiver.id)?}))
    });
    answer(&json!({
        "settings": shown(&settings),
        "failures": failures.collect::<Vec<_>>(),
        "may_change": may_change,
        "is_lasting": keeper.is_lasting(),
        "problems": list.raised().collect::<Vec<_>>(),
        "rules": alerts.rules(),
    }))
}

pub(crate) async fn change(mut call: Call) -> Result<Response, Error> {
    let settings: Settings = call.json().await?;
    need(&call, Right::AlterConfigs).await?;
    let keeper = call.console.keeper();
    keeper.alerts().await.change(settings)?;
    keeper.save_alerts(Part::Settings).await.map_err(|error| Error::new(500, error))?;
    Ok(Response::empty())
}

pub(crate) async fn test(mut call: Call) -> Result<Response, Error> {
    let receiver: Receiver = call.json().await?;
    need(&call, Right::AlterConfigs).await?;
    call.console.keeper().alerts().await.test(&call.console, receiver).await?;
    Ok(Response::empty())
}
