//! SCRAM with SHA-256 and SHA-512 (RFC 5802, 7677), both sides of it.

use std::num::NonZeroU32;
use std::sync::{Arc, OnceLock};

use aws_lc_rs::{digest, hmac, pbkdf2};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use subtle::ConstantTimeEq;

use crate::sasl::{Proven, SaslError, Secret, Users};
use crate::source::Source;

/// The fewest iterations that either side accepts.
pub const ITERATIONS_MIN: i32 = 4_096;

/// What a server needs to check a password. It has no `Debug`, because the keys are secret.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Bytes,
    pub stored_key: Bytes,
    pub server_key: Bytes,
    pub iterations: i32,
}

/// The hash of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScramHash {
    Sha256,
    Sha512,
}

impl ScramHash {
    /// The code of the mechanism in requests and records.
    pub fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    /// The mechanism with that code.
    pub fn from_code(code: i8) -> Option<Self> {
        [Self::Sha256, Self::Sha512].into_iter().find(|hash| hash.code() == code)
    }

    /// Identifies the credential with this stored key.
    pub fn secret(self, stored_key: &[u8]) -> Secret {
        Secret::Password(self, self.hash(stored_key).as_ref().to_vec())
    }

    fn digest(self) -> &'static digest::Algorithm {
        match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        }
    }

    fn hmac(self, key: &[u8], parts: &[&[u8]]) -> hmac::Tag {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        let mut context = hmac::Context::with_key(&hmac::Key::new(algorithm, key));
        parts.iter().for_each(|part| context.update(part));
        context.sign()
    }

    fn hash(self, bytes: &[u8]) -> digest::Digest {
        digest::digest(self.digest(), bytes)
    }

    /// Hashes a password as often as `iterations` says; less than one counts as one.
    pub fn salted(self, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let iterations = u32::try_from(iterations).ok().and_then(NonZeroU32::new);
        let mut salted = vec![0; self.digest().output_len()];
        let iterations = iterations.unwrap_or(NonZeroU32::MIN);
        pbkdf2::derive(algorithm, iterations, salt, password.as_bytes(), &mut salted);
        salted
    }

    /// What a server keeps of a salted password.
    pub fn credential(self, salted: &[u8], salt: &[u8], iterations: i32) -> ScramCredential {
        let client_key = self.hmac(salted, &[b"Client Key"]);
        ScramCredential {
            salt: Bytes::copy_from_slice(salt),
            stored_key: Bytes::copy_from_slice(self.hash(client_key.as_ref()).as_ref()),
            server_key: Bytes::copy_from_slice(self.hmac(salted, &[b"Server Key"]).as_ref()),
            iterations,
        }
    }
}

/// The server's side of an exchange that has begun.
pub(crate) struct ServerExchange {
    hash: ScramHash,
    pub(crate) proven: Proven,
    credential: ScramCredential,
    nonce: String,
    /// The client's first message without its head, a comma, and the server's first message.
    said: String,
}

impl ServerExchange {
    /// Takes the client's first message; returns the answer to it.
    ///
    /// # Errors
    /// The message is invalid, or there is no such user.
    pub(crate) fn begin(
        hash: ScramHash,
        message: &[u8],
        nonce: &str,
        users: &dyn Users,
    ) -> Result<(Self, Vec<u8>), SaslError> {
        let first = ClientFirst::parse(message)
            .ok_or_else(|| SaslError::untold("Invalid SCRAM client first message format"))?;
        let (credential, proven) = if first.is_token {
            let token = users.delegation_token(hash, &first.user);
            token.ok_or_else(|| SaslError::untold("unknown delegation token"))?
        } else {
            let credential = users.scram(hash, &first.user).ok_or_else(|| {
                SaslError::untold("Authentication failed: Invalid user credentials")
            })?;
            let secret = Some(hash.secret(&credential.stored_key));
            (credential, Proven { secret, ..Proven::user(first.user.clone()) })
        };
        if !first.asked_for.is_empty() && first.asked_for != first.user {
            return Err(SaslError::Told(
                "Authentication failed: Client requested an authorization id that is different \
                 from username"
                    .to_owned(),
            ));
        }
        if credential.iterations < ITERATIONS_MIN {
            return Err(SaslError::untold("the credential has too few iterations"));
        }
        let nonce = format!("{}{nonce}", first.nonce);
        let salt = BASE64.encode(&credential.salt);
        let answer = format!("r={nonce},s={salt},i={}", credential.iterations);
        let said = format!("{},{answer}", first.bare);
        Ok((Self { hash, proven, credential, nonce, said }, answer.into_bytes()))
    }

    /// Takes the client's last message; returns the answer that proves the server.
    ///
    /// # Errors
    /// The message is invalid, or the password is wrong.
    pub(crate) fn finish(&self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        let invalid = || SaslError::untold("Invalid SCRAM client final message format");
        let message = std::str::from_utf8(message).map_err(|_| invalid())?;
        let (without_proof, proof) = message.rsplit_once(",p=").ok_or_else(invalid)?;
        let mut parts = without_proof.split(',');
        let binding = parts.next().and_then(|part| part.strip_prefix("c=")).ok_or_else(invalid)?;
        let nonce = parts.next().and_then(|part| part.strip_prefix("r=")).ok_or_else(invalid)?;
        let proof = BASE64.decode(proof).map_err(|_| invalid())?;
        BASE64.decode(binding).map_err(|_| invalid())?;
        // librdkafka before 2.6.1 repeats its own nonce in front. The proof covers all of it.
        if !nonce.strip_suffix(&self.nonce).is_some_and(|front| self.nonce.starts_with(front)) {
            return Err(SaslError::untold("Invalid client nonce in the final client message."));
        }
        let said = [self.said.as_bytes(), b",", without_proof.as_bytes()];
        let signature = self.hash.hmac(&self.credential.stored_key, &said);
        let key = xor(signature.as_ref(), &proof).ok_or_else(invalid)?;
        let is_right = self.hash.hash(&key).as_ref().ct_eq(&self.credential.stored_key);
        if !bool::from(is_right) {
            return Err(SaslError::untold("Invalid client credentials"));
        }
        let signature = self.hash.hmac(&self.credential.server_key, &said);
        Ok(format!("v={}", BASE64.encode(signature)).into_bytes())
    }
}

/// The client's first message.
struct ClientFirst {
    asked_for: String,
    user: String,
    nonce: String,
    /// Whether the user is a delegation token.
    is_token: bool,
    bare: String,
}

impl ClientFirst {
    fn parse(message: &[u8]) -> Option<Self> {
        let message = std::str::from_utf8(message).ok()?;
        let (asked_for, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let asked_for = match asked_for {
            "" => String::new(),
            name => user_name(name.strip_prefix("a=")?)?,
        };
        let mut parts = bare.split(',').peekable();
        parts.next_if(|part| part.starts_with("m="));
        let user = user_name(parts.next()?.strip_prefix("n=")?)?;
        let nonce = parts.next()?.strip_prefix("r=").filter(|nonce| is_printable(nonce))?;
        let mut is_token = false;
        for extension in parts {
            let (name, value) = extension.split_once('=')?;
            let is_word = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic());
            (is_word && !value.is_empty()).then_some(())?;
            is_token |= name == "tokenauth" && value.eq_ignore_ascii_case("true");
        }
        let (nonce, bare) = (nonce.to_owned(), bare.to_owned());
        Some(Self { asked_for, user, nonce, is_token, bare })
    }
}

/// Whether a client's first message may be about a delegation token, whose credential is hashed
/// when it is first used.
pub(crate) fn names_token(message: &[u8]) -> bool {
    const EXTENSION: &[u8] = b",tokenauth=";
    message.windows(EXTENSION.len()).any(|part| part == EXTENSION)
}

/// The user or the delegation token that a client's first message names.
pub(crate) fn attempted(message: &[u8]) -> Option<(String, Source)> {
    let first = ClientFirst::parse(message)?;
    Some((first.user, if first.is_token { Source::DelegationToken } else { Source::Local }))
}

fn is_printable(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Reads a name in which `,` and `=` are escaped.
fn user_name(escaped: &str) -> Option<String> {
    let is_allowed = |byte: u8| (1..=0x7f).contains(&byte);
    if escaped.is_empty() || !escaped.bytes().all(is_allowed) {
        return None;
    }
    let mut parts = escaped.split('=');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (sign, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (None, Some(rest)) => ('=', rest),
            (None, None) => return None,
        };
        name.push(sign);
        name.push_str(rest);
    }
    Some(name)
}

/// `None` if they differ in length.
fn xor(one: &[u8], other: &[u8]) -> Option<Vec<u8>> {
    (one.len() == other.len()).then(|| one.iter().zip(other).map(|(a, b)| a ^ b).collect())
}

/// The hashed password of a client's first exchange. Later ones reuse it (RFC 5802), since hashing
/// takes milliseconds and the rest of an exchange microseconds. Clones share it.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct SaltedPassword(Arc<OnceLock<Salted>>);

#[derive(PartialEq, Eq)]
struct Salted {
    salt: Vec<u8>,
    iterations: i32,
    password: Vec<u8>,
}

impl SaltedPassword {
    /// All calls must have the same `hash` and `password`.
    fn get(&self, hash: ScramHash, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
        let known = self.0.get().filter(|it| it.salt == salt && it.iterations == iterations);
        if let Some(known) = known {
            return known.password.clone();
        }
        let password = hash.salted(password, salt, iterations);
        _ = self.0.set(Salted { salt: salt.to_vec(), iterations, password: password.clone() });
        password
    }
}

/// The client's side of an exchange.
pub(crate) struct ClientExchange {
    pub(crate) salted: SaltedPassword,
    hash: ScramHash,
    nonce: String,
    bare: String,
    /// What the server has to prove in the end.
    expected: Option<String>,
}

impl ClientExchange {
    /// Begins with a nonce that nobody can guess; returns the first message as well. The user can be
    /// the id of a delegation token.
    pub(crate) fn begin(
        hash: ScramHash,
        user: &str,
        is_token: bool,
        nonce: &str,
    ) -> (Self, Vec<u8>) {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let extension = if is_token { ",tokenauth=true" } else { "" };
        let bare = format!("n={user},r={nonce}{extension}");
        let message = format!("n,,{bare}").into_bytes();
        let salted = SaltedPassword::default();
        (Self { salted, hash, nonce: nonce.to_owned(), bare, expected: None }, message)
    }

    /// Takes a message of the server; returns the next one, or `None` when the server has proved
    /// that it knows the password as well.
    ///
    /// # Errors
    /// The server does not keep to the protocol, or does not know the password.
    pub(crate) fn answer(
        &mut self,
        message: &[u8],
        password: &str,
    ) -> Result<Option<Vec<u8>>, SaslError> {
        let invalid = || SaslError::untold("the server sent an invalid SCRAM message");
        let message = std::str::from_utf8(message).map_err(|_| invalid())?;
        if let Some(expected) = &self.expected {
            return if bool::from(message.as_bytes().ct_eq(expected.as_bytes())) {
                Ok(None)
            } else {
                Err(SaslError::untold("the server's SCRAM signature is invalid"))
            };
        }
        let mut parts = message.split(',');
        let mut part = |name| parts.next().and_then(|part: &str| part.strip_prefix(name));
        let (nonce, salt, iterations) = (part("r="), part("s="), part("i="));
        let nonce = nonce.filter(|it| it.starts_with(&self.nonce)).ok_or_else(invalid)?;
        let salt = salt.and_then(|salt| BASE64.decode(salt).ok()).ok_or_else(invalid)?;
        let iterations: i32 = iterations.and_then(|it| it.parse().ok()).ok_or_else(invalid)?;
        if !(ITERATIONS_MIN..=ITERATIONS_ACCEPTED_MAX).contains(&iterations) {
            return Err(SaslError::untold("the server's SCRAM iteration count is out of range"));
        }
        let salted = self.salted.get(self.hash, password, &salt, iterations);
        let client_key = self.hash.hmac(&salted, &[b"Client Key"]);
        let stored_key = self.hash.hash(client_key.as_ref());
        let without_proof = format!("c=biws,r={nonce}");
        let said = format!("{},{message},{without_proof}", self.bare);
        let signature = self.hash.hmac(stored_key.as_ref(), &[said.as_bytes()]);
        let proof = xor(client_key.as_ref(), signature.as_ref()).ok_or_else(invalid)?;
        let server_key = self.hash.hmac(&salted, &[b"Server Key"]);
        let signature = self.hash.hmac(server_key.as_ref(), &[said.as_bytes()]);
        self.expected = Some(format!("v={}", BASE64.encode(signature)));
        Ok(Some(format!("{without_proof},p={}", BASE64.encode(proof)).into_bytes()))
    }
}

/// A server cannot keep its clients busy with more than this.
const ITERATIONS_ACCEPTED_MAX: i32 = 1 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bearer::BadToken;
    use crate::jaas::LoginModule;
    use crate::kerberos::KerberosContext;

    /// One user, who has also made a token.
    struct Only(&'static str, ScramCredential);

    impl Users for Only {
        fn plain(&self) -> Option<&LoginModule> {
            None
        }

        fn scram(&self, _: ScramHash, user: &str) -> Option<ScramCredential> {
            (user == self.0).then(|| self.1.clone())
        }

        fn delegation_token(&self, _: ScramHash, id: &str) -> Option<(ScramCredential, Proven)> {
            let name = self.0.to_owned();
            let secret = Some(Secret::DelegationToken(String::new()));
            let proven = Proven { expires_ms: Some(1), secret, ..Proven::user(name) };
            (id == "token").then(|| (self.1.clone(), proven))
        }

        fn bearer(&self, _: &str) -> Result<Proven, BadToken> {
            Err(BadToken::new("no tokens here"))
        }

        fn kerberos(&self) -> Option<Box<dyn KerberosContext>> {
            None
        }
    }

    /// The example of RFC 7677.
    #[test]
    fn the_exchange_of_the_standard() {
        let hash = ScramHash::Sha256;
        let salt = BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base64");
        let credential = hash.credential(&hash.salted("pencil", &salt, 4_096), &salt, 4_096);
        let first = b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
        let nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let begun = ServerExchange::begin(hash, first, nonce, &Only("user", credential));
        let (server, answer) = begun.expect("an answer");
        assert_eq!(
            String::from_utf8_lossy(&answer),
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
        );
        let last = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                     p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        let proof = server.finish(last).expect("the right password");
        assert_eq!(proof, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        let other = b"c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                      p=eHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
        assert!(server.finish(other).is_err());
    }

    #[test]
    fn client_and_server_agree() {
        for hash in [ScramHash::Sha256, ScramHash::Sha512] {
            let salted = hash.salted("pass,word=", b"salt", ITERATIONS_MIN);
            let credential = hash.credential(&salted, b"salt", ITERATIONS_MIN);
            let users = Only("a=b,c", credential);
            for (password, is_right) in [("pass,word=", true), ("pass", false)] {
                let (mut client, first) = ClientExchange::begin(hash, "a=b,c", false, "client");
                let begun = ServerExchange::begin(hash, &first, "server", &users);
                let (server, answer) = begun.expect("an answer");
                let last = client.answer(&answer, password).expect("an answer").expect("more");
                match server.finish(&last) {
                    Ok(proof) => assert_eq!(client.answer(&proof, password), Ok(None)),
                    Err(error) => assert!(!is_right, "{error:?}"),
                }
            }
        }
    }

    #[test]
    fn a_hashed_password_is_reused_only_for_its_salt_and_iterations() {
        let (hash, salted) = (ScramHash::Sha256, SaltedPassword::default());
        let first = salted.get(hash, "pass", b"salt", 1);
        assert_eq!(salted.get(hash, "not hashed again", b"salt", 1), first);
        assert_eq!(salted.get(hash, "pass", b"other", 1), hash.salted("pass", b"other", 1));
        assert_eq!(salted.get(hash, "pass", b"salt", 2), hash.salted("pass", b"salt", 2));
    }

    #[test]
    fn the_final_nonce_may_repeat_the_clients_part() {
        let hash = ScramHash::Sha256;
        let credential = hash.credential(&hash.salted("pass", b"salt", 4_096), b"salt", 4_096);
        let users = Only("ann", credential);
        let nonces = [("ccss", true), ("ccccss", true), ("xccss", false), ("cccc", false)];
        for (nonce, is_accepted) in nonces {
            let (_, first) = ClientExchange::begin(hash, "ann", false, "cc");
            let (server, _) = ServerExchange::begin(hash, &first, "ss", &users).expect("an answer");
            let without_proof = format!("c=biws,r={nonce}");
            let key = hash.hmac(&hash.salted("pass", b"salt", 4_096), &[b"Client Key"]);
            let said = [server.said.as_bytes(), b",", without_proof.as_bytes()];
            let signature = hash.hmac(&server.credential.stored_key, &said);
            let proof = BASE64.encode(xor(key.as_ref(), signature.as_ref()).expect("one length"));
            let last = format!("{without_proof},p={proof}");
            assert_eq!(server.finish(last.as_bytes()).is_ok(), is_accepted, "{nonce}");
        }
    }

    #[test]
    fn a_delegation_token_stands_for_its_owner() {
        let hash = ScramHash::Sha512;
        let credential = hash.credential(&hash.salted("hmac", b"salt", 4_096), b"salt", 4_096);
        let users = Only("alice", credential);
        let (mut client, first) = ClientExchange::begin(hash, "token", true, "client");
        let (server, answer) =
            ServerExchange::begin(hash, &first, "server", &users).expect("an answer");
        let last = client.answer(&answer, "hmac").expect("an answer").expect("more");
        server.finish(&last).expect("the right secret");
        assert!(
            matches!(server.proven.secret, Some(Secret::DelegationToken(_)))
                && server.proven.name == "alice"
        );
        let (_, first) = ClientExchange::begin(hash, "alice", true, "client");
        assert!(ServerExchange::begin(hash, &first, "server", &users).is_err());
        let (_, first) = ClientExchange::begin(hash, "token", false, "client");
        assert!(ServerExchange::begin(hash, &first, "server", &users).is_err());
    }

    #[test]
    fn what_is_no_first_message_is_refused() {
        for message in
            ["", "n,,", "y,,n=a,r=b", "n,,n=,r=b", "n,,n=a=,r=b", "n,,n=a", "n,x,n=a,r=b"]
        {
            assert!(ClientFirst::parse(message.as_bytes()).is_none(), "{message}");
        }
        let token = ClientFirst::parse(b"n,,n=a,r=b,tokenauth=true").expect("a message");
        assert!(token.is_token);
    }
}
