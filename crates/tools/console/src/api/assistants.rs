//! Shows and changes what assistants may do.

use serde::Deserialize;
use serde_json::json;
use web::Response;

use super::authorization::{Right, has, need};
use crate::call::{Call, json as answer};
use crate::chat::ChatEndpoint;
use crate::error::Error;

pub(crate) async fn show(call: Call) -> Result<Response, Error> {
    let is_writable = !call.console.settings().is_read_only;
    answer(&json!({
        "may_change": is_writable && call.console.keeper().may_assistants_change().await,
        "may_decide": is_writable && has(&call, Right::AlterConfigs).await?,
        "chat": call.console.settings().chat.as_ref().map(ChatEndpoint::describe),
    }))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Decision {
    may_change: bool,
}

pub(crate) async fn decide(mut call: Call) -> Result<Response, Error> {
    let Decision { may_change } = call.json().await?;
    need(&call, Right::AlterConfigs).await?;
    let decided = call.console.keeper().let_assistants_change(may_change).await;
    decided.map_err(|error| Error::new(500, error))?;
    Ok(Response::empty())
}
