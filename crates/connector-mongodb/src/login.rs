//! Logins with SCRAM.

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bson::spec::BinarySubtype;
use bson::{Binary, Bson, Document, doc};
use md5::{Digest, Md5};
use subtle::ConstantTimeEq as _;

use crate::wire::{Connection, command_error, whole};

/// More rounds would only keep this machine busy.
const ROUNDS_MAX: u32 = 1_000_000;

/// Which hash is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Sha1,
    Sha256,
}

impl Mechanism {
    fn name(self) -> &'static str {
        match self {
            Mechanism::Sha1 => "SCRAM-SHA-1",
            Mechanism::Sha256 => "SCRAM-SHA-256",
        }
    }

    fn hmac(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Mechanism::Sha1 => hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            Mechanism::Sha256 => hmac::HMAC_SHA256,
        };
        hmac::sign(&hmac::Key::new(algorithm, key), text).as_ref().to_vec()
    }

    fn hash(self, text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Mechanism::Sha1 => &digest::SHA1_FOR_LEGACY_USE_ONLY,
            Mechanism::Sha256 => &digest::SHA256,
        };
        digest::digest(algorithm, text).as_ref().to_vec()
    }

    fn salted(self, password: &[u8], salt: &[u8], rounds: std::num::NonZeroU32) -> Vec<u8> {
        let (algorithm, length) = match self {
            Mechanism::Sha1 => (pbkdf2::PBKDF2_HMAC_SHA1, 20),
            Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
        };
        let mut salted = vec![0; length];
        pbkdf2::derive(algorithm, rounds, salt, password, &mut salted);
        salted
    }

    /// SHA-1 is used on an older hash of the password.
    fn password(self, user: &str, password: &str) -> Vec<u8> {
        match self {
            Mechanism::Sha256 => password.as_bytes().to_vec(),
            Mechanism::Sha1 => {
                let hash = Md5::digest(format!("{user}:mongo:{password}"));
                hash.iter().flat_map(|byte| format!("{byte:02x}").into_bytes()).collect()
            }
        }
    }
}

/// What the client says last, and what the server has to say then.
#[derive(Debug)]
struct ScramProof {
    message: String,
    server: Vec<u8>,
}

/// Logs in. `Err` says why it did not work; the first part whether the server refused.
pub(crate) async fn login(
    wire: &mut Connection,
    mechanism: Mechanism,
    (user, password): (&str, &str),
    database: &str,
    nonce: &[u8],
) -> Result<(), (bool, String)> {
    let nonce = BASE64_STANDARD.encode(nonce);
    let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
    let start = doc! {
        "saslStart": 1,
        "mechanism": mechanism.name(),
        "payload": binary(format!("n,,{bare}")),
        "options": { "skipEmptyExchange": true },
        "$db": database,
    };
    let response = request(wire, &start).await?;
    let conversation = response.get("conversationId").cloned().unwrap_or(Bson::Int32(1));
    let first = payload(&response);
    let proof = prove(mechanism, (user, password), &nonce, &bare, &first).map_err(|e| (true, e))?;
    let mut next = doc! {
        "saslContinue": 1,
        "conversationId": conversation.clone(),
        "payload": binary(proof.message),
        "$db": database,
    };
    let mut response = request(wire, &next).await?;
    let said = payload(&response);
    let signature = said.strip_prefix("v=").and_then(|text| BASE64_STANDARD.decode(text).ok());
    let signature = signature.unwrap_or_default();
    if !bool::from(signature.ct_eq(&proof.server)) {
        return Err((
            true,
            "the server's SCRAM signature is invalid, so it does not know the password".to_owned(),
        ));
    }
    // Old servers want an empty message at the end.
    for _ in 0..2 {
        if whole(&response, "done") == Some(1) {
            return Ok(());
        }
        next.insert("payload", binary(String::new()));
        response = request(wire, &next).await?;
    }
    Err((true, "the SCRAM exchange did not complete".to_owned()))
}

async fn request(wire: &mut Connection, command: &Document) -> Result<Document, (bool, String)> {
    let response = wire.request(command, None).await.map_err(|error| (false, error))?;
    match command_error(&response) {
        Some(command_error) => Err((true, command_error.text)),
        None => Ok(response),
    }
}

fn binary(text: String) -> Binary {
    Binary { subtype: BinarySubtype::Generic, bytes: text.into_bytes() }
}

fn payload(response: &Document) -> String {
    let bytes = response.get_binary_generic("payload").map_or(&[][..], |bytes| bytes.as_slice());
    String::from_utf8_lossy(bytes).into_owned()
}

fn prove(
    mechanism: Mechanism,
    (user, password): (&str, &str),
    nonce: &str,
    bare: &str,
    first: &str,
) -> Result<ScramProof, String> {
    let part = |name: &str| first.split(',').find_map(|part| part.strip_prefix(name));
    let wrong = || "the server sent an invalid SCRAM response".to_owned();
    let both = part("r=").filter(|both| both.starts_with(nonce)).ok_or_else(wrong)?;
    let salt = part("s=").and_then(|salt| BASE64_STANDARD.decode(salt).ok()).ok_or_else(wrong)?;
    let rounds: std::num::NonZeroU32 =
        part("i=").and_then(|rounds| rounds.parse().ok()).ok_or_else(wrong)?;
    if rounds.get() > ROUNDS_MAX {
        return Err(format!(
            "the server requests an unsupported SCRAM iteration count of {rounds}"
        ));
    }
    let salted = mechanism.salted(&mechanism.password(user, password), &salt, rounds);
    let without_proof = format!("c=biws,r={both}");
    let signed = format!("{bare},{first},{without_proof}");
    let key = mechanism.hmac(&salted, b"Client Key");
    let signature = mechanism.hmac(&mechanism.hash(&key), signed.as_bytes());
    let proof: Vec<u8> = key.iter().zip(&signature).map(|(key, sign)| key ^ sign).collect();
    let server = mechanism.hmac(&mechanism.hmac(&salted, b"Server Key"), signed.as_bytes());
    let message = format!("{without_proof},p={}", BASE64_STANDARD.encode(proof));
    Ok(ScramProof { message, server })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The exchange of RFC 7677, section 3.
    #[test]
    fn the_proof_is_that_of_the_standard() {
        let first = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,\
                     i=4096";
        let nonce = "rOprNGfwEbeRWgbNEkqO";
        let bare = format!("n=user,r={nonce}");
        let proof = prove(Mechanism::Sha256, ("user", "pencil"), nonce, &bare, first);
        let proof = proof.expect("a proof");
        assert!(proof.message.ends_with("p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        let server = BASE64_STANDARD.encode(proof.server);
        assert_eq!(server, "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        let endless = first.replace("4096", "4000000000");
        assert!(prove(Mechanism::Sha256, ("user", "pencil"), nonce, &bare, &endless).is_err());
    }
}
