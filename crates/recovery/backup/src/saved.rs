//! The line of JSON in which a restore, a failover or a failback saves a record for a replay.
//!
//! A record of a *protected* topic, which holds secrets or is encrypted at rest, is never saved in clear.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read};

use client_core::{BoxFuture, Cluster};
use env::{Env, File, OpenOptions};
use serde::{Deserialize, Serialize};
use wire::Str;

use crate::manifest::Secrets;
use crate::metadata::TopicSettings;
use crate::secrets::{Key, Passphrase};
use crate::topic_keys::ENCRYPTION_KEY;
use crate::{Error, topics};

/// The value of an encrypted line. It is not Base64, so no reader takes it for the record's.
const ENCRYPTED: &str = "(encrypted)";

/// Bytes are Base64. Keys and values may be null but not absent, so that a typo makes no tombstone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedLine {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    #[serde(deserialize_with = "Option::deserialize")]
    pub key: Option<String>,
    #[serde(deserialize_with = "Option::deserialize")]
    pub value: Option<String>,
    pub headers: Vec<SavedHeader>,
    /// Older versions did not store it.
    #[serde(default)]
    pub state: SavedState,
    /// Whether an exactly-once application has written it together with its input offsets.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_result: bool,
    /// Of a result: whether that application is known to read its input again. Format 38 has added it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_repeated: bool,
    /// The key, value and headers, if a [`SavedCipher`] has encrypted them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<SavedCiphertext>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SavedCiphertext(Secrets);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedHeader {
    pub key: String,
    #[serde(deserialize_with = "Option::deserialize")]
    pub value: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SavedState {
    Committed,
    Aborted,
    Copied,
    Internal,
    JobOutput,
    /// In the topic of a query, by a producer that the cut does not name.
    OtherProducer,
    SchemaDeleted,
    #[default]
    Unknown,
}

impl SavedLine {
    /// Removes the key, the value and the headers.
    pub fn clear(&mut self) {
        self.key = None;
        self.value = None;
        self.headers = Vec::new();
        self.encrypted = None;
    }
}

/// Encrypts and decrypts lines with a passphrase. The first one blocks while the key is derived.
pub struct SavedCipher {
    env: Env,
    passphrase: Option<Passphrase>,
    key: Option<Key>,
}

impl SavedCipher {
    pub fn new(env: &Env, passphrase: Option<Passphrase>) -> Self {
        SavedCipher { env: env.clone(), passphrase, key: None }
    }

    /// # Errors
    /// There is no passphrase, which the records of this protected topic need.
    pub fn passphrase_for(&self, topic: &str) -> Result<&Passphrase, Error> {
        self.passphrase.as_ref().ok_or_else(|| {
            Error::Rejected(format!(
                "topic {topic} is encrypted or holds secrets, so its saved records need a passphrase: \
                 set OTTLA_BACKUP_PASSPHRASE, or give --passphrase-file"
            ))
        })
    }

    /// Encrypts the line of a protected topic. A service's state is never replayed, so it is left out.
    ///
    /// # Errors
    /// There is no passphrase.
    pub fn protect(&mut self, line: &mut SavedLine) -> Result<(), Error> {
        if line.state == SavedState::Internal {
            line.clear();
            return Ok(());
        }
        let key = match self.key.take() {
            Some(key) => key,
            None => Key::new_blocking(&self.env, self.passphrase_for(&line.topic)?)?,
        };
        let json = serde_json::json!([line.key, line.value, line.headers]).to_string();
        let secrets = self.key.insert(key).secrets(&self.env, json.as_bytes())?;
        line.clear();
        line.value = Some(ENCRYPTED.to_owned());
        line.encrypted = Some(SavedCiphertext(secrets));
        Ok(())
    }

    /// Does nothing with a line that is not encrypted.
    ///
    /// # Errors
    /// The passphrase is missing or wrong.
    pub fn decrypt(&mut self, line: &mut SavedLine) -> Result<(), Error> {
        let Some(SavedCiphertext(secrets)) = line.encrypted.take() else { return Ok(()) };
        if !self.key.as_ref().is_some_and(|key| key.is_of(&secrets)) {
            let passphrase = self.passphrase_for(&line.topic)?;
            self.key = Key::derive_blocking(passphrase, secrets.salt.clone(), secrets.iterations);
        }
        let json = self.key.as_ref().and_then(|key| key.credentials(&secrets));
        let content = json.and_then(|json| serde_json::from_slice(&json).ok());
        (line.key, line.value, line.headers) = content
            .ok_or_else(|| Error::Rejected("this is not the record's passphrase".to_owned()))?;
        Ok(())
    }
}

/// Returns the cluster's protected topics, and those whose settings it does not reveal.
pub fn protected_topics(cluster: &Cluster) -> BoxFuture<'_, Result<BTreeSet<String>, Error>> {
    Box::pin(async move {
        let system = topics::names(cluster).await?;
        let layout = cluster.snapshot(None).await?;
        let names = Vec::from_iter(layout.topics.keys().cloned());
        let mut protected = BTreeSet::from_iter(layout.errors.keys().map(Str::to_string));
        for (name, settings) in TopicSettings::of_each(cluster, None, &names).await? {
            let partitions = layout.topics.get(&name).map_or(0, |it| it.partitions.len());
            let is_ordinary = settings.is_ok_and(|settings| {
                let row = system.classify(&name, settings.is_compacted(), partitions);
                settings.get(ENCRYPTION_KEY).trim().is_empty()
                    && !row.is_some_and(|row| row.holds_secrets)
                    && !system.holds_secrets(&name)
            });
            protected.extend((!is_ordinary).then(|| name.to_string()));
        }
        Ok(protected)
    })
}

/// Returns the lines of a file, as text.
///
/// # Errors
/// It cannot be opened.
pub fn saved_lines(env: &Env, path: &str) -> io::Result<io::Lines<impl BufRead + use<>>> {
    let file = env.files().open(path, OpenOptions::read())?;
    Ok(BufReader::new(Sequential { file, position: 0 }).lines())
}

struct Sequential {
    file: File,
    position: u64,
}

impl Read for Sequential {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buffer, self.position).inspect(|count| self.position += *count as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protected_line_has_its_record_only_under_the_passphrase() {
        let env = Env::sim(1);
        let cipher =
            |text: Option<&str>| SavedCipher::new(&env, text.map(|it| Passphrase(it.to_owned())));
        let marker = || Some("MARKER".to_owned());
        let headers = vec![SavedHeader { key: "MARKER".to_owned(), value: marker() }];
        let plain = SavedLine { key: marker(), value: marker(), headers, ..SavedLine::default() };
        let mut line = plain.clone();
        cipher(None).protect(&mut line).unwrap_err();
        cipher(Some("sesame")).protect(&mut line).unwrap();
        let text = serde_json::to_string(&line).unwrap();
        assert!(!text.contains("MARKER"), "{text}");
        for passphrase in [None, Some("other"), Some("sesame")] {
            let mut line: SavedLine = serde_json::from_str(&text).unwrap();
            let is_open = cipher(passphrase).decrypt(&mut line).is_ok();
            assert_eq!((is_open, line == plain), (passphrase == Some("sesame"), is_open));
        }
        let mut state = SavedLine { state: SavedState::Internal, ..plain };
        cipher(None).protect(&mut state).unwrap();
        assert!(!serde_json::to_string(&state).unwrap().contains("MARKER"));
    }
}
