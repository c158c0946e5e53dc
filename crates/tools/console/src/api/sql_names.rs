//! The names that the SQL editor lists and completes, besides those of streams and tables.

use serde_json::{Value, json};
use sql_client::items;
use sql_syntax::{KEYWORDS, RESERVED, quote_name};
use web::Response;

use super::sql::{columns, describe};
use crate::call::{Call, json as respond};
use crate::error::Error;

pub(crate) async fn list(call: Call) -> Result<Response, Error> {
    let entities = describe(&call.console, "SHOW FUNCTIONS; SHOW TOPICS;").await?;
    let names = |list: &Value| items(list).map(|item| item["name"].clone()).collect::<Value>();
    respond(&json!({
        "keywords": KEYWORDS.split_whitespace().collect::<Value>(),
        "reserved": RESERVED,
        "functions": names(&entities[0]["functions"]),
        "topics": names(&entities[1]["topics"]),
    }))
}

/// The SQL server infers the columns, so they are those that a query of the topic has.
pub(crate) async fn topic(call: Call) -> Result<Response, Error> {
    let statement = format!("EXPLAIN SELECT * FROM {};", quote_name(call.argument(0)));
    let entities = describe(&call.console, &statement).await?;
    let source = &entities[0]["queryDescription"]["undeclaredSource"];
    if source.is_null() {
        return Err(Error::new(409, "a stream or table has this name"));
    }
    respond(&json!({"columns": columns(source), "declaration": source["statement"]}))
}
