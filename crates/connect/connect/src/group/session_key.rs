//! The secret with which workers sign what they send each other. The leader makes it and stores it
//! with the settings, so only who can read that topic has it.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde::{Deserialize, Serialize};

pub(crate) const SIGNATURE_HEADER: &str = "x-connect-authorization";
pub(crate) const ALGORITHM_HEADER: &str = "x-connect-request-signature-algorithm";
pub(crate) const ALGORITHM: &str = "HmacSHA256";
const KEY_BYTES: usize = 32;

/// The secret as it is stored.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SessionKey {
    key: String,
    algorithm: String,
    /// Milliseconds since 1970.
    #[serde(rename = "creation-timestamp")]
    pub(crate) created_at: i64,
}

impl std::fmt::Debug for SessionKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SessionKey").field("created_at", &self.created_at).finish_non_exhaustive()
    }
}

impl SessionKey {
    pub(crate) fn generate(env: &env::Env) -> Self {
        let mut key = [0; KEY_BYTES];
        env.random().fill(&mut key);
        SessionKey {
            key: BASE64_STANDARD.encode(key),
            algorithm: ALGORITHM.to_owned(),
            created_at: env.clock().wall_ms(),
        }
    }

    fn hmac(&self) -> Option<hmac::Key> {
        let key = BASE64_STANDARD.decode(&self.key).ok()?;
        (self.algorithm == ALGORITHM).then(|| hmac::Key::new(hmac::HMAC_SHA256, &key))
    }

    /// Signs a body, for [`SIGNATURE_HEADER`].
    pub(crate) fn sign(&self, body: &[u8]) -> Option<String> {
        Some(BASE64_STANDARD.encode(hmac::sign(&self.hmac()?, body)))
    }

    /// Tells whether a worker of the group has signed the body.
    pub(crate) fn verifies(&self, body: &[u8], signature: &str) -> bool {
        let signature = BASE64_STANDARD.decode(signature);
        let both = signature.ok().zip(self.hmac());
        both.is_some_and(|(signature, key)| hmac::verify(&key, body, &signature).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use super::SessionKey;

    #[test]
    fn only_the_same_key_and_body_verify() {
        let env = env::Env::sim(1);
        let (one, other) = (SessionKey::generate(&env), SessionKey::generate(&env));
        let signature = one.sign(b"[]").expect("the algorithm is known");
        assert!(one.verifies(b"[]", &signature));
        assert!(!one.verifies(b"[{}]", &signature));
        assert!(!other.verifies(b"[]", &signature));
        assert!(!one.verifies(b"[]", "?"));
        assert!(!format!("{one:?}").contains(&one.key));
    }
}
