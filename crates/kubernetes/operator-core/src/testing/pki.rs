//! Answers the calls for keys and random text with readable stand-ins.

use base64::Engine as _;
use serde_json::{Value, json};

use crate::Failure;
use crate::json::text;
use crate::pki::DAY_MS;

/// A certificate is one line of JSON that names its own key and the key that has signed it.
pub(super) fn certificate(subject: &Value, key: &str, signer: &str, not_after_ms: i64) -> String {
    format!(
        "{}\n",
        json!({"subject": subject, "key": key, "signer": signer, "until": not_after_ms})
    )
}

fn read(certificate: &Value) -> Option<Value> {
    serde_json::from_str(text(certificate).lines().next()?).ok()
}

/// Returns `None` for other calls. `serial` differs for each call.
pub(super) fn answer(
    name: &str,
    call: &Value,
    now_ms: i64,
    serial: u64,
) -> Option<Result<Value, Failure>> {
    let new_key = format!("key-{serial}");
    let until = now_ms + call["days"].as_i64().unwrap_or(0) * DAY_MS;
    let identity = |key: &str, signer: &str| json!({"certificate": certificate(&call["subject"], key, signer, until), "key": key});
    Some(Ok(match name {
        "random" => {
            let length = call["length"].as_u64()? as usize;
            format!("{serial:A>length$}").into()
        }
        "pki.authority" => {
            let key = call["key"].as_str().unwrap_or(&new_key);
            identity(key, call["signer"]["key"].as_str().unwrap_or(key))
        }
        "pki.issue" => identity(&new_key, text(&call["authority"]["key"])),
        "pki.pkcs12" => {
            base64::engine::general_purpose::STANDARD.encode(format!("p12-{serial}")).into()
        }
        "pki.inspect" => {
            let Some(found) = read(&call["certificate"]) else {
                return Some(Err(Failure::new("InvalidCertificate", "no certificate in PEM")));
            };
            let is_signed = read(&call["authority"]).is_some_and(|ca| ca["key"] == found["signer"]);
            json!({
                "subject": found["subject"],
                "not_after_ms": found["until"],
                "is_signed_by_authority": is_signed,
            })
        }
        _ => return None,
    }))
}
