//! Vault's transit secrets engine: `datakey/plaintext`, `decrypt` and `rewrap`.
//!
//! `encrypt` is never called, because it creates a key that is missing.

use std::fmt;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use config::{EncryptionConfig, Password};
use env::Env;
use serde_json::{Value, json};
use tls::Connector;
use tokio::sync::Mutex;
use web::client::{Client, ClientRequest, ClientResponse, Target};
use web::header::HeaderValue;
use web::{HeaderMap, Method};

use crate::KeyError;
use crate::key::{KEY_BYTES, WrappedKey};

const TIMEOUT: Duration = Duration::from_secs(5);
const SHOWN_CHARS_MAX: usize = 200;

/// What Vault says, with status 400, if a key or its version no longer exists. Other errors, such as
/// an expired token or a sealed Vault, destroy no key.
const GONE: [&str; 4] = [
    "encryption key not found",
    "disallowed by policy (too old)",
    "version is too new",
    "message authentication failed",
];

pub(super) struct Vault {
    env: Env,
    /// Up to the mount, such as `/v1/transit`.
    path: String,
    token: Token,
    client: Mutex<Client>,
}

enum Token {
    Fixed(Password),
    File(String),
}

impl Vault {
    pub(super) fn new(env: &Env, config: &EncryptionConfig) -> Result<Self, String> {
        let target = Target::parse(&config.vault_url).filter(|it| !it.path.contains('?'));
        let target = target.ok_or("encryption.vault.url must be an http:// or https:// URL")?;
        let mount = config.vault_mount.trim_matches('/');
        if mount.split('/').any(|part| config::check_key_name("", part).is_err()) {
            return Err("encryption.vault.mount is not a valid path".to_owned());
        }
        let fixed = config.vault_token.clone().filter(|token| !token.reveal().is_empty());
        let token = match (fixed, config.vault_token_file.as_str()) {
            (Some(token), "") => Token::Fixed(token),
            (None, path) if !path.is_empty() => Token::File(path.to_owned()),
            _ => {
                return Err("encryption.vault.url needs either encryption.vault.token or \
                            encryption.vault.token.file"
                    .to_owned());
            }
        };
        let trust = |name: &str| {
            (name == "ssl.truststore.location").then(|| config.vault_truststore.clone())
        };
        let tls = target.is_tls.then(|| Connector::checked(env.files(), tls::Settings::new(trust)));
        let tls = tls.transpose().map_err(|error| format!("TLS to Vault: {error}"))?;
        // A proxy would see keys and the token, unless it only tunnels.
        let client = Client::new(env.clone(), &target.host, target.port, tls, TIMEOUT);
        let client = Mutex::new(if target.is_tls { client } else { client.direct() });
        let path = format!("{}/v1/{mount}", target.path.trim_end_matches('/'));
        Ok(Self { env: env.clone(), path, token, client })
    }

    pub(super) async fn generate(&self, name: &str) -> Result<([u8; KEY_BYTES], String), KeyError> {
        let data = self.post("datakey/plaintext", name, json!({ "bits": 8 * KEY_BYTES })).await?;
        Ok((plaintext(name, &data)?, ciphertext(name, &data)?))
    }

    pub(super) async fn unwrap_key(
        &self,
        wrapped: &WrappedKey,
    ) -> Result<[u8; KEY_BYTES], KeyError> {
        let WrappedKey { name, text } = wrapped;
        plaintext(name, &self.post("decrypt", name, json!({ "ciphertext": text })).await?)
    }

    pub(super) async fn rewrap(&self, wrapped: &WrappedKey) -> Result<String, KeyError> {
        let WrappedKey { name, text } = wrapped;
        ciphertext(name, &self.post("rewrap", name, json!({ "ciphertext": text })).await?)
    }

    /// Returns the `data` of the response.
    async fn post(&self, operation: &str, name: &str, body: Value) -> Result<Value, KeyError> {
        let mut headers = HeaderMap::new();
        headers.insert("x-vault-token", self.token().await.map_err(KeyError::Unreachable)?);
        let target = format!("{}/{operation}/{name}", self.path);
        let request =
            ClientRequest { method: Method::POST, target, headers, body: body.to_string().into() };
        let response = Box::pin(self.client.lock().await.send(&request)).await;
        data_of(name, &response.map_err(|error| KeyError::Unreachable(format!("Vault: {error}")))?)
    }

    async fn token(&self) -> Result<HeaderValue, String> {
        let token = match &self.token {
            Token::Fixed(token) => token.reveal().as_bytes().to_vec(),
            Token::File(path) => {
                let (files, owned) = (self.env.files().clone(), path.clone());
                let read = self.env.blocking(move || files.read(owned)).await;
                read.map_err(|error| format!("cannot read the token for Vault, {path}: {error}"))?
            }
        };
        let mut value = HeaderValue::from_bytes(token.trim_ascii())
            .map_err(|_| "the token for Vault is not valid in an HTTP header")?;
        value.set_sensitive(true);
        Ok(value)
    }
}

fn data_of(name: &str, response: &ClientResponse) -> Result<Value, KeyError> {
    let mut body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    if response.is_success() {
        return Ok(body.get_mut("data").map(Value::take).unwrap_or_default());
    }
    let errors = body["errors"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let words: Vec<&str> = errors.flat_map(str::split_whitespace).collect();
    let said: String = words.join(" ").chars().take(SHOWN_CHARS_MAX).collect();
    let (name, reason) = (name.to_owned(), format!("Vault answered {} {said}", response.status));
    Err(match response.status {
        400 if GONE.iter().any(|gone| said.contains(gone)) => KeyError::Gone { name, reason },
        429 | 502.. => KeyError::Unreachable(reason),
        _ => KeyError::Refused { name, reason },
    })
}

fn plaintext(name: &str, data: &Value) -> Result<[u8; KEY_BYTES], KeyError> {
    let bytes = data["plaintext"].as_str().and_then(|text| BASE64_STANDARD.decode(text).ok());
    bytes.and_then(|bytes| bytes.try_into().ok()).ok_or_else(|| lacks(name, "plaintext"))
}

/// It becomes one line of a file.
fn ciphertext(name: &str, data: &Value) -> Result<String, KeyError> {
    let is_valid = |text: &&str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_graphic());
    let text = data["ciphertext"].as_str().filter(is_valid);
    text.map(str::to_owned).ok_or_else(|| lacks(name, "ciphertext"))
}

fn lacks(name: &str, field: &str) -> KeyError {
    let reason = format!("Vault's response has no valid {field}");
    KeyError::Refused { name: name.to_owned(), reason }
}

impl fmt::Debug for Vault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Vault").field("path", &self.path).finish_non_exhaustive()
    }
}
