//! Compares what headers say of a request with the request, since others may act on them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use web::HeaderMap;

use super::{Failure, HEADER_MISMATCH, LEGACY, Message, UNSUPPORTED_VERSION, versions};

const VERSION: &str = "mcp-protocol-version";

/// Checks the headers of a request.
///
/// # Errors
/// They are missing or say something else than the request.
pub(super) fn check(headers: &HeaderMap, message: &Message) -> Result<(), Failure> {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let version = header(VERSION);
    if !message.is_modern() && version.is_none_or(|version| LEGACY.contains(&version)) {
        return Ok(());
    }
    if !message.is_modern() && version.is_some_and(|version| !versions().contains(&version)) {
        let data = serde_json::json!({"supported": versions(), "requested": version});
        let text = "Unsupported protocol version";
        return Err(Failure { data: Some(data), ..Failure::new(UNSUPPORTED_VERSION, text) });
    }
    let agree = |name: &str, wanted: Option<&str>| {
        let said = header(name).and_then(decode);
        if said.as_deref() == wanted {
            return Ok(());
        }
        let text = format!(
            "Header mismatch: {name} is '{}', but the request says '{}'",
            said.unwrap_or_default(),
            wanted.unwrap_or_default()
        );
        Err(Failure::new(HEADER_MISMATCH, text))
    };
    agree(VERSION, message.version())?;
    agree("mcp-method", Some(&message.method))?;
    if message.method == "tools/call" {
        agree("mcp-name", message.params.get("name").and_then(Value::as_str))?;
    }
    Ok(())
}

/// The value of a header, which may be in base64.
fn decode(value: &str) -> Option<String> {
    let encoded = value.strip_prefix("=?base64?").and_then(|text| text.strip_suffix("?="));
    match encoded {
        Some(text) => String::from_utf8(STANDARD.decode(text).ok()?).ok(),
        None => Some(value.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use web::header::{HeaderName, HeaderValue};

    use super::*;
    use crate::mcp::{MODERN, VERSION_KEY};

    fn code(version: Option<&str>, headers: &[(&'static str, &str)]) -> i32 {
        let mut params = json!({"name": "overview"});
        if let Some(version) = version {
            params["_meta"] = json!({VERSION_KEY: version});
        }
        let params = params.as_object().unwrap().clone();
        let message = Message { id: Some(json!(1)), method: "tools/call".to_owned(), params };
        let headers = headers.iter().map(|(name, value)| {
            (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())
        });
        check(&headers.collect(), &message).map_or_else(|failure| failure.code, |()| 0)
    }

    #[test]
    fn headers_say_what_the_request_says() {
        let version = ("mcp-protocol-version", MODERN);
        let method = ("mcp-method", "tools/call");
        assert_eq!(code(Some(MODERN), &[version, method, ("mcp-name", "overview")]), 0);
        let encoded = ("mcp-name", "=?base64?b3ZlcnZpZXc=?=");
        assert_eq!(code(Some(MODERN), &[version, method, encoded]), 0);
        for wrong in [&[version, method][..], &[version, method, ("mcp-name", "x")], &[]] {
            assert_eq!(code(Some(MODERN), wrong), HEADER_MISMATCH);
        }
        assert_eq!(code(None, &[version, method, encoded]), HEADER_MISMATCH);
        // Older clients send no such headers.
        assert_eq!(code(None, &[]), 0);
        assert_eq!(code(None, &[("mcp-protocol-version", "2025-06-18")]), 0);
        assert_eq!(code(None, &[("mcp-protocol-version", "1999-01-01")]), UNSUPPORTED_VERSION);
    }
}
