//! Writes events as JSON, one per line, like Kafka's verifiable clients.

use serde_json::Value;

use crate::error::Error;
use crate::terminal::Terminal;

/// Formats an object whose fields keep their order.
pub(crate) fn object(fields: &[(&str, Value)]) -> String {
    let fields = fields.iter().map(|(name, value)| format!("\"{name}\":{value}"));
    format!("{{{}}}", fields.collect::<Vec<_>>().join(","))
}

/// Prints an event.
///
/// # Errors
/// The output is closed.
pub(crate) fn event(
    terminal: &mut Terminal,
    now_ms: i64,
    name: &str,
    fields: &[(&str, Value)],
) -> Result<(), Error> {
    let head = [("timestamp", Value::from(now_ms)), ("name", Value::from(name))];
    let all: Vec<(&str, Value)> = head.into_iter().chain(fields.iter().cloned()).collect();
    terminal.print(object(&all))?;
    Ok(())
}
