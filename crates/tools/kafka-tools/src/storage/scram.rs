//! `kafka-storage format --add-scram`: users that can log in from the first start on.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use env::Env;
use security::{ITERATIONS_MIN, Mechanism};
use wire::stored::metadata::{MetadataRecord, UserScramCredentialRecord};
use wire::{Bytes, Str};

use crate::error::Error;

/// The length of a new salt.
const SALT_BYTES: usize = 16;
const ITERATIONS_MAX: i32 = 16_384;

fn refuse<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(text.into()))
}

/// Makes the record for an argument such as `SCRAM-SHA-256=[name=alice,password=secret]`.
pub(super) fn record(env: &Env, argument: &str) -> Result<Bytes, Error> {
    let argument = argument.trim();
    let Some((name, options)) = argument.split_once('=') else {
        return refuse(format!("Failed to find equals sign in SCRAM argument '{argument}'"));
    };
    let Ok(Mechanism::Scram(hash)) = name.parse::<Mechanism>() else {
        return refuse(format!("The add-scram mechanism {name} is not supported."));
    };
    let Some(options) = options.strip_prefix('[') else {
        return refuse("Expected configuration string to start with [");
    };
    let Some(options) = options.strip_suffix(']') else {
        return refuse("Expected configuration string to end with ]");
    };
    let mut given = Options::parse(options)?;
    let Some(user) = given.0.remove("name") else {
        return refuse("You must supply 'name' to add-scram");
    };
    let salt = given.decoded("salt", "salt")?;
    let iterations = match given.0.remove("iterations") {
        None => ITERATIONS_MIN,
        Some(text) => match text.parse() {
            Ok(iterations) => iterations,
            Err(_) => return refuse(format!("Failed to parse iterations count: {text}")),
        },
    };
    let salted = given.decoded("saltedpassword", "saltedPassword")?;
    let password = given.0.remove("password");
    if let Some(unknown) = given.unknown() {
        return refuse(format!("Unknown SCRAM configurations: {unknown}"));
    }
    let fresh_salt = || {
        let mut salt = vec![0; SALT_BYTES];
        env.random().fill(&mut salt);
        salt
    };
    let (salt, salted) = match (password, salted, salt) {
        (Some(password), _, salt) => {
            let salt = salt.unwrap_or_else(fresh_salt);
            let salted = hash.salted(&password, &salt, iterations);
            (salt, salted)
        }
        (None, Some(salted), Some(salt)) => (salt, salted),
        (None, Some(_), None) => {
            return refuse("You must supply 'salt' with 'saltedpassword' to add-scram");
        }
        (None, None, _) => {
            return refuse("You must supply one of 'password' or 'saltedpassword' to add-scram");
        }
    };
    check_iterations(name, iterations)?;
    let credential = hash.credential(&salted, &salt, iterations);
    let record = UserScramCredentialRecord {
        name: Str::from(user),
        mechanism: hash.code(),
        salt: credential.salt,
        stored_key: credential.stored_key,
        server_key: credential.server_key,
        iterations,
        ..UserScramCredentialRecord::default()
    };
    let record = MetadataRecord::UserScramCredential(record).encode(0);
    record.map_err(|error| Error::Refused(error.to_string()))
}

fn check_iterations(mechanism: &str, iterations: i32) -> Result<(), Error> {
    for (is_wrong, sign, bound) in [
        (iterations < ITERATIONS_MIN, ">=", ITERATIONS_MIN),
        (iterations > ITERATIONS_MAX, "<=", ITERATIONS_MAX),
    ] {
        if is_wrong {
            let name = mechanism.replace('-', "_");
            return refuse(format!(
                "The 'iterations' value must be {sign} {bound} for add-scram using {name}"
            ));
        }
    }
    Ok(())
}

/// The options between the brackets.
struct Options(BTreeMap<String, String>);

impl Options {
    fn parse(text: &str) -> Result<Self, Error> {
        let mut options = BTreeMap::new();
        for option in text.split(',') {
            let Some((name, value)) = option.split_once('=') else {
                return refuse(format!("No equals sign found in SCRAM component: {option}"));
            };
            let quoted = value.strip_prefix('"').and_then(|value| value.strip_suffix('"'));
            options.insert(name.to_owned(), quoted.unwrap_or(value).to_owned());
        }
        Ok(Self(options))
    }

    fn decoded(&mut self, name: &str, shown: &str) -> Result<Option<Vec<u8>>, Error> {
        let Some(text) = self.0.remove(name) else { return Ok(None) };
        match BASE64.decode(&text) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(_) => refuse(format!("Failed to decode given {shown}: {text}")),
        }
    }

    fn unknown(&self) -> Option<String> {
        let names: Vec<&str> = self.0.keys().map(String::as_str).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }
}
