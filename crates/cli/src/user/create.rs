//! `ottla user create`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::{QuotaOp, ScramChange};
use kafka_tools::error::Error;
use security::ScramHash;
use wire::Str;

use super::super::Context;
use super::connection::Connection;
use super::{principal, quotas, rights};

/// How often a password is hashed, as Apache Kafka's tools do it.
const ITERATIONS: i32 = 8_192;

/// What a new user may do.
#[derive(Debug, clap::Args)]
pub struct Create {
    /// The name of the user.
    name: String,
    /// The beginning of the names of topics, groups and transactional ids that the user may use.
    /// Several prefixes are possible.
    #[arg(long, value_name = "TEXT", required_unless_present = "like")]
    prefix: Vec<String>,
    /// Gives the user the rights and quotas of another one.
    #[arg(long, value_name = "USER")]
    like: Option<String>,
    /// The bytes per second that the user may write through each broker, such as 10MB.
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    produce_rate: Option<f64>,
    /// The bytes per second that the user may read from each broker.
    #[arg(long, value_name = "BYTES", value_parser = parse_bytes)]
    consume_rate: Option<f64>,
    /// The share of a thread of each broker that the user may take, in percent.
    #[arg(long, value_name = "PERCENT")]
    request_percentage: Option<f64>,
    /// The partitions that the user may create and delete per second.
    #[arg(long, value_name = "PARTITIONS")]
    mutation_rate: Option<f64>,
    /// Writes the settings for Java and for Kafka's tools to a file that only you can read, instead
    /// of printing the password.
    #[arg(long, value_name = "FILE")]
    save: Option<String>,
}

/// Parses a number of bytes with a unit: 500, 64KB, 10MB, 1GB.
pub(in super::super) fn parse_bytes(text: &str) -> Result<f64, String> {
    let end = text.find(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let (number, unit) = text.split_at(end.unwrap_or(text.len()));
    let factor = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1.0,
        "k" | "kb" => 1e3,
        "m" | "mb" => 1e6,
        "g" | "gb" => 1e9,
        "kib" => 1_024.0,
        "mib" => 1_048_576.0,
        "gib" => 1_073_741_824.0,
        _ => return Err(format!("{unit} is no unit; there are KB, MB, GB, KiB, MiB and GiB")),
    };
    let number: f64 = number.parse().map_err(|_| "expected a number, such as 10MB".to_owned())?;
    let bytes = (number * factor).round();
    if bytes >= 1.0 { Ok(bytes) } else { Err("expected at least one byte".to_owned()) }
}

impl Create {
    /// Creates the user. The password comes last: nobody can log in before rights and quotas hold.
    /// If a step fails, the command can be repeated.
    pub(super) async fn run(self, context: &mut Context<'_>) -> Result<(), Error> {
        let (admin, name) = (&context.admin, Str::copy_from(&self.name));
        self.check()?;
        if !admin.describe_scram(Some(std::slice::from_ref(&name))).await?.is_empty() {
            return Err(Error::Refused(format!(
                "there is a user {name} already; for a new password create another one with --like \
                 {name}, then delete {name}"
            )));
        }
        let (mut rules, mut ops) = (Vec::new(), self.quotas());
        if let Some(like) = &self.like {
            rules = rights::of(&rights::all(context).await?, &principal(like));
            if rules.is_empty() {
                return Err(Error::Refused(format!("{like} has no rights that {name} could get")));
            }
            rules.iter_mut().for_each(|(_, rule)| rule.principal = principal(&name));
            for (key, value) in quotas(context, &Str::copy_from(like)).await? {
                if !ops.iter().any(|op| op.key == key) {
                    ops.push(QuotaOp { key, value: Some(value) });
                }
            }
        }
        let own =
            self.prefix.iter().flat_map(|prefix| rights::on_prefix(prefix, &principal(&name)));
        rules.extend(own);
        if !ops.is_empty() {
            let entity = vec![(Str::from_static("user"), Some(name.clone()))];
            admin.alter_quotas(entity, ops).await?;
        }
        rights::add(context, &rules).await?;
        let password = new_password(context);
        // A request may name a user only once.
        for hash in [ScramHash::Sha256, ScramHash::Sha512] {
            admin.alter_scram(&name, vec![credential(context, hash, &password)]).await?;
        }
        let connection = Connection::new(context, &self.name, password);
        match &self.save {
            None => connection.print(context),
            Some(path) => {
                let text = connection.java();
                let written = context.env.files().write_secret(path, text.as_bytes());
                let failed = |error: std::io::Error| Error::File {
                    path: path.clone(),
                    reason: error.to_string(),
                };
                written.map_err(failed)?;
                context.terminal.complain(format!("created {name}, who connects with {path}"));
                Ok(())
            }
        }
    }

    fn check(&self) -> Result<(), Error> {
        // SCRAM has no other names (RFC 5802), and a quote would end the name in a JAAS line.
        let is_fine = |letter: char| letter.is_ascii_graphic() && !"\"'\\;".contains(letter);
        if self.name.is_empty() || !self.name.chars().all(is_fine) {
            return Err(Error::Refused(
                "a name has letters, digits and signs, but no spaces and quotes".to_owned(),
            ));
        }
        if self.prefix.iter().any(String::is_empty) {
            return Err(Error::Refused(
                "a prefix has at least one letter; rights on everything are for kafka-acls"
                    .to_owned(),
            ));
        }
        Ok(())
    }

    fn quotas(&self) -> Vec<QuotaOp> {
        let given = [
            ("producer_byte_rate", self.produce_rate),
            ("consumer_byte_rate", self.consume_rate),
            ("request_percentage", self.request_percentage),
            ("controller_mutation_rate", self.mutation_rate),
        ];
        let given = given.into_iter().filter(|(_, value)| value.is_some());
        given.map(|(key, value)| QuotaOp { key: Str::from_static(key), value }).collect()
    }
}

/// A password that nobody can guess, without signs that need quotes.
fn new_password(context: &Context<'_>) -> String {
    let mut random = [0; 24];
    context.env.random().fill(&mut random);
    URL_SAFE_NO_PAD.encode(random).replace(['-', '_'], "x")
}

fn credential(context: &Context<'_>, hash: ScramHash, password: &str) -> ScramChange {
    let mut salt = vec![0; 16];
    context.env.random().fill(&mut salt);
    let salted_password = hash.salted(password, &salt, ITERATIONS);
    ScramChange::Upsert { mechanism: hash.code(), iterations: ITERATIONS, salt, salted_password }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_have_units() {
        for (text, bytes) in [("500", 500.0), ("10MB", 1e7), ("1.5 KiB", 1_536.0), ("2g", 2e9)] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }
        for text in ["", "MB", "0", "-1", "1.2.3", "5 apples", "1e3"] {
            assert!(parse_bytes(text).is_err(), "{text}");
        }
    }
}
