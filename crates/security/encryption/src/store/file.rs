//! Keys in a file, one per line as `NAME:VERSION=BASE64`. They wrap with AES-256-GCM.

use std::collections::BTreeMap;
use std::io;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use env::Env;

use crate::KeyError;
use crate::key::{KEY_BYTES, WrappedKey};

/// About 60,000 keys.
const FILE_BYTES_MAX: u64 = 4 << 20;

type Versions = BTreeMap<u32, LessSafeKey>;

#[derive(Debug)]
pub(super) struct KeyFile {
    env: Env,
    path: String,
}

impl KeyFile {
    pub(super) fn new(env: &Env, path: &str) -> Self {
        Self { env: env.clone(), path: path.to_owned() }
    }

    pub(super) async fn generate(&self, name: &str) -> Result<([u8; KEY_BYTES], String), KeyError> {
        let mut bytes = [0; KEY_BYTES];
        self.env.random().fill(&mut bytes);
        Ok((bytes, self.seal(&self.read(name).await?, name, &bytes)?))
    }

    pub(super) async fn unwrap_key(
        &self,
        wrapped: &WrappedKey,
    ) -> Result<[u8; KEY_BYTES], KeyError> {
        self.unseal(&self.read(&wrapped.name).await?, wrapped)
    }

    pub(super) async fn rewrap(&self, wrapped: &WrappedKey) -> Result<String, KeyError> {
        let versions = self.read(&wrapped.name).await?;
        self.seal(&versions, &wrapped.name, &self.unseal(&versions, wrapped)?)
    }

    /// A file that is missing or malformed destroys no key.
    async fn read(&self, name: &str) -> Result<Versions, KeyError> {
        let (files, path, name) = (self.env.files().clone(), self.path.clone(), name.to_owned());
        let read = move || match files.metadata(&path)?.len {
            ..=FILE_BYTES_MAX => parse(&files.read(&path)?, &name).map_err(io::Error::other),
            _ => Err(io::Error::other(format!("it is larger than {FILE_BYTES_MAX} bytes"))),
        };
        let versions = self.env.blocking(read).await;
        versions.map_err(|error| KeyError::Unreachable(format!("{}: {error}", self.path)))
    }

    /// Returns `file:vVERSION:` and, in Base64, a random nonce, the ciphertext and the tag.
    fn seal(&self, versions: &Versions, name: &str, bytes: &[u8]) -> Result<String, KeyError> {
        let (version, key) =
            versions.last_key_value().ok_or_else(|| self.gone(name, "has no line for it"))?;
        let (mut nonce, mut sealed) = ([0; NONCE_LEN], bytes.to_vec());
        self.env.random().fill(&mut nonce);
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(name),
            &mut sealed,
        )
        .map_err(|_| KeyError::Unreachable("the cryptographic library failed".to_owned()))?;
        Ok(format!("file:v{version}:{}", BASE64_STANDARD.encode([&nonce[..], &sealed].concat())))
    }

    fn unseal(
        &self,
        versions: &Versions,
        wrapped: &WrappedKey,
    ) -> Result<[u8; KEY_BYTES], KeyError> {
        let name = &wrapped.name;
        let sealed = wrapped.text.strip_prefix("file:").and_then(|rest| rest.split_once(':'));
        let sealed = sealed.and_then(|(_, sealed)| BASE64_STANDARD.decode(sealed).ok());
        let Some((version, mut sealed)) = wrapped.version().zip(sealed) else {
            let reason = "the data key was not wrapped with a key file".to_owned();
            return Err(KeyError::Refused { name: name.clone(), reason });
        };
        let key = versions.get(&version);
        let key = key.ok_or_else(|| self.gone(name, &format!("has no version {version} of it")))?;
        let opened = sealed.split_first_chunk_mut::<NONCE_LEN>().and_then(|(nonce, sealed)| {
            let nonce = Nonce::assume_unique_for_key(*nonce);
            (&*key.open_in_place(nonce, Aad::from(name), sealed).ok()?).try_into().ok()
        });
        opened.ok_or_else(|| self.gone(name, &format!("has another key as its version {version}")))
    }

    fn gone(&self, name: &str, reason: &str) -> KeyError {
        KeyError::Gone { name: name.to_owned(), reason: format!("{} {reason}", self.path) }
    }
}

/// Checks all lines, and returns the versions of one key. No error quotes a line.
fn parse(content: &[u8], wanted: &str) -> Result<Versions, String> {
    let mut versions = Versions::new();
    let text = String::from_utf8_lossy(content);
    for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, version, bytes) = parse_line(line).ok_or_else(|| {
            format!("line {number} is not NAME:VERSION=KEY with a key of 32 bytes in Base64")
        })?;
        if name == wanted
            && let Ok(key) = UnboundKey::new(&AES_256_GCM, &bytes)
            && versions.insert(version, LessSafeKey::new(key)).is_some()
        {
            return Err(format!("line {number} repeats version {version} of key {name}"));
        }
    }
    Ok(versions)
}

fn parse_line(line: &str) -> Option<(&str, u32, [u8; KEY_BYTES])> {
    let (label, key) = line.split_once('=')?;
    let (name, version) = label.split_once(':')?;
    let bytes = BASE64_STANDARD.decode(key.trim()).ok()?.try_into().ok()?;
    Some((name.trim(), version.trim().parse().ok()?, bytes))
}
