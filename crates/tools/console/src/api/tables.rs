//! Shows and resumes Iceberg tables.

use serde_json::json;
use table_admin::Request;
use web::Response;

use crate::call::{Call, json as answer};
use crate::error::Error;

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let (tables, warning) = match table_admin::list(call.cluster(), true).await {
        Ok(tables) => (tables, None),
        Err(error) => {
            let warning = format!("Detached tables are not listed: {error}");
            (table_admin::list(call.cluster(), false).await?, Some(warning))
        }
    };
    answer(&json!({"tables": tables, "warning": warning}))
}

pub(crate) async fn resume(mut call: Call) -> Result<Response, Error> {
    let request: Request = call.json().await?;
    let tables = table_admin::list(call.cluster(), false).await?;
    let topic = call.argument(0);
    let table = tables.iter().find(|it| it.topic == topic);
    let table = table.ok_or_else(|| Error::not_found(format!("Topic {topic} has no table")))?;
    answer(&table_admin::restart(call.cluster(), table, request).await?)
}
