//! Describes changes of connectors for the change history.
//!
//! An undo needs the old config with its passwords. So the history gets it sealed with a key that is
//! only in the config topic, and a request hands it back as the setting [`SEALED_CONFIG`].

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use change_history::{Change, HIDDEN, Inverse};
use env::Random;
use serde::{Deserialize, Serialize};
use serde_json::json;
use web::url::encode;

use super::Target;
use crate::Properties;
use crate::api::audit::PUBLIC;

pub(crate) const SEALED_CONFIG: &str = "ottla.sealed.config";
/// The key of the record with the [`SealKey`]. Kafka Connect logs it and skips it. By its prefix,
/// mirror links of earlier releases also know that it is not a connector.
pub(super) const SEAL_KEY: &str = "session-key-ottla-history";

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SealKey {
    key: String,
}

impl fmt::Debug for SealKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SealKey").finish_non_exhaustive()
    }
}

impl SealKey {
    pub(crate) fn new(random: &Random) -> Self {
        let mut key = [0; 32];
        random.fill(&mut key);
        Self { key: BASE64_STANDARD.encode(key) }
    }

    fn cipher(&self) -> Option<LessSafeKey> {
        let key = BASE64_STANDARD.decode(&self.key).ok()?;
        UnboundKey::new(&AES_256_GCM, &key).ok().map(LessSafeKey::new)
    }

    /// The result opens only for a connector of this name, to which the permissions belong.
    pub(crate) fn seal(&self, random: &Random, name: &str, config: &Properties) -> Option<String> {
        let (mut head, mut text) = ([0; NONCE_LEN], serde_json::to_vec(config).ok()?);
        random.fill(&mut head);
        let (nonce, aad) = (Nonce::assume_unique_for_key(head), Aad::from(name.as_bytes()));
        self.cipher()?.seal_in_place_append_tag(nonce, aad, &mut text).ok()?;
        Some(BASE64_STANDARD.encode([&head[..], &text[..]].concat()))
    }

    pub(crate) fn open(&self, name: &str, sealed: &str) -> Option<Properties> {
        let mut bytes = BASE64_STANDARD.decode(sealed).ok()?;
        let (head, text) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let (nonce, aad) = (Nonce::assume_unique_for_key(*head), Aad::from(name.as_bytes()));
        let plain = self.cipher()?.open_in_place(nonce, aad, text).ok()?;
        serde_json::from_slice(plain).ok()
    }
}

fn part_of(name: &str, part: &str) -> change_history::Target {
    change_history::Target::Connector { name: name.to_owned(), part: part.to_owned() }
}

/// The name of a state, and the request that leads to it.
fn words(target: Target) -> (&'static str, &'static str) {
    match target {
        Target::Started => ("RUNNING", "resume"),
        Target::Paused => ("PAUSED", "pause"),
        Target::Stopped => ("STOPPED", "stop"),
    }
}

/// The settings that `other` does not have like this.
fn difference(config: &Properties, other: Option<&Properties>) -> String {
    let differing = config.iter().filter(|it| other.and_then(|all| all.get(it.0)) != Some(it.1));
    let shown = differing.map(|(name, value)| {
        format!("{name}={}", if PUBLIC.contains(&name.as_str()) { value.as_str() } else { HIDDEN })
    });
    shown.collect::<Vec<_>>().join(", ")
}

/// `state` is the one before, and `sealed` is `old`.
pub(crate) fn config_change(
    name: &str,
    old: Option<&Properties>,
    new: Option<&Properties>,
    state: Target,
    sealed: Option<String>,
) -> Change {
    let path = format!("/connectors/{}", encode(name));
    let config = sealed.map(|sealed| json!({SEALED_CONFIG: sealed}));
    let inverse = match (old, new) {
        (None, _) => Some(Inverse::request("DELETE", path, String::new())),
        (_, Some(_)) => config.map(|it| Inverse::request("PUT", path + "/config", it.to_string())),
        (_, None) => config.map(|config| {
            let body = json!({"name": name, "config": config, "initial_state": words(state).0});
            Inverse::request("POST", "/connectors".to_owned(), body.to_string())
        }),
    };
    let (old, new) = (old.map(|it| difference(it, new)), new.map(|it| difference(it, old)));
    Change {
        target: part_of(name, "config"),
        old,
        new,
        is_masked: true,
        is_restore: false,
        skipped_to: None,
        inverse,
    }
}

pub(crate) fn state_change(name: &str, old: Target, new: Target) -> Change {
    let path = format!("/connectors/{}/{}", encode(name), words(old).1);
    let [old, new] = [old, new].map(|it| Some(words(it).0.to_owned()));
    let inverse = Some(Inverse::request("PUT", path, String::new()));
    Change { inverse, ..Change::new(part_of(name, "state"), old, new) }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_key_does_not_keep_a_cluster_from_becoming_a_standby() {
        let topic = system_topics::find(system_topics::CONNECT_CONFIGS).unwrap();
        assert!(topic.bookkeeping.iter().any(|prefix| super::SEAL_KEY.starts_with(*prefix)));
    }
}
