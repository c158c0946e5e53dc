//! A client of ksqlDB's REST API, for the shell and the console.

mod rows;
mod server;
mod session;
mod transaction;

pub use rows::{Event, Row, Rows};
use serde_json::Value;
pub use server::{Server, Upgraded};
pub use session::{Reply, Session};
pub use transaction::{Failure, Outcome, Output};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server's own message, or a syntax error in a statement that the client runs itself.
    #[error("{0}")]
    Rejected(String),
    /// A script was to run as standard SQL. None of it has run.
    #[error("line {line}: {reason}")]
    Ksql { line: u32, reason: String },
    /// The user lacks a permission.
    #[error("{0}")]
    Denied(String),
    #[error("the SQL server requires a valid user name and password")]
    Unauthorized,
    #[error("no response from the SQL server at {address}: {reason}")]
    Unreachable { address: String, reason: String },
    #[error("{0} did not respond like a SQL server; is this the right port?")]
    NotSqlServer(String),
}

/// Returns the items of a JSON array, and none of anything else.
pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Returns the SQL text of a type as DESCRIBE gives it, which is without the key types of maps.
pub fn type_name(schema: &Value) -> String {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let parameter = |name: &str| text(&schema["parameters"][name]);
    match schema["type"].as_str().unwrap_or_default() {
        "ARRAY" => format!("ARRAY<{}>", type_name(&schema["memberSchema"])),
        "MAP" => format!("MAP<STRING, {}>", type_name(&schema["memberSchema"])),
        "DECIMAL" => format!("DECIMAL({}, {})", parameter("precision"), parameter("scale")),
        "STRUCT" => {
            let fields = items(&schema["fields"])
                .map(|field| format!("{} {}", text(&field["name"]), type_name(&field["schema"])));
            format!("STRUCT<{}>", fields.collect::<Vec<_>>().join(", "))
        }
        other => other.to_owned(),
    }
}
