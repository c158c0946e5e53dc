//! Signs requests by the Standard Webhooks specification, with HMAC-SHA256.

use aws_lc_rs::hmac::{Context, HMAC_SHA256, Key};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use config::PUSH_SECRET_PREFIX;

/// The keys of `push.secret`. It has no `Debug`, so it cannot be logged.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secrets(Vec<Vec<u8>>);

impl Secrets {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let key = |text: &str| BASE64_STANDARD.decode(text.strip_prefix(PUSH_SECRET_PREFIX)?).ok();
        let keys: Vec<_> = text.split_whitespace().map(key).collect::<Option<_>>()?;
        (!keys.is_empty()).then_some(Secrets(keys))
    }

    /// The value of `webhook-signature`: one signature for each key.
    pub(crate) fn sign(&self, id: &str, seconds: i64, body: &[u8]) -> String {
        let signature = |key: &Vec<u8>| {
            let mut context = Context::with_key(&Key::new(HMAC_SHA256, key));
            context.update(format!("{id}.{seconds}.").as_bytes());
            context.update(body);
            format!("v1,{}", BASE64_STANDARD.encode(context.sign()))
        };
        self.0.iter().map(signature).collect::<Vec<_>>().join(" ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_equal_those_of_the_reference_library() {
        // From `Webhook(secret).sign(...)` of the Python package standardwebhooks.
        let secret = format!("whsec_{}", "abcd".repeat(8));
        let sign = |text: &str| Secrets::parse(text).unwrap().sign("id-0-7", 1_700_000_000, b"{}");
        let expected = "v1,hejAATIB+oCmTyksBYwwE6D8TXbslVXFEY57X8BCAvk=";
        assert_eq!(sign(&secret), expected);
        assert_eq!(sign(&format!("{secret} {secret}")), format!("{expected} {expected}"));
    }
}
