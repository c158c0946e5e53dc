//! `kafka-delegation-tokens`: creates, renews, expires and shows delegation tokens.

use bytes::Bytes;
use client_core::{Admin, DelegationToken, Principal};
use env::Env;
use wire::Str;
use wire::shape::base64;

use crate::connect::admin;
use crate::error::Error;
use crate::options::{Given, Options, Refusal, Refused, Spec, Takes, flag, value};
use crate::table::padded;
use crate::terminal::Terminal;
use convert::DateFormat;

const fn maybe(name: &'static str, shown: &'static str, doc: &'static str) -> Spec {
    Spec { name, takes: Takes::Optionally(shown), doc }
}

pub(crate) const OPTIONS: Options = Options {
    about: "This tool helps to create, renew, expire, or describe delegation tokens.",
    example: "kafka-delegation-tokens --bootstrap-server localhost:9092 --command-config client.properties --create --max-life-time-period -1 --renewer-principal User:alice",
    specs: &[
        value("bootstrap-server", "String", "REQUIRED: The brokers to connect to."),
        value(
            "command-config",
            "String",
            "REQUIRED: An admin client properties file with the authentication settings.",
        ),
        flag("create", "Create a delegation token."),
        flag(
            "describe",
            "Describe the tokens of --owner-principal, or all that you are authorized to see.",
        ),
        flag("expire", "Expire a delegation token."),
        maybe(
            "expiry-time-period",
            "Long",
            "With --expire: milliseconds until expiry; -1 expires it immediately.",
        ),
        maybe("hmac", "String", "The HMAC of the token."),
        maybe(
            "max-life-time-period",
            "Long",
            "With --create: the maximum lifetime in milliseconds; -1 for the broker's default.",
        ),
        maybe("owner-principal", "String", "The token owner, as User:name."),
        flag("renew", "Renew a delegation token."),
        maybe(
            "renew-time-period",
            "Long",
            "With --renew: the renewal period in milliseconds; -1 for the broker's default.",
        ),
        maybe(
            "renewer-principal",
            "String",
            "A principal allowed to renew the token, as User:name. May be repeated.",
        ),
    ],
    required: &[],
    refusal: Refusal::Alone,
};

pub(crate) async fn run(env: &Env, given: &Given, terminal: &mut Terminal) -> Result<(), Error> {
    let action = check(given)?;
    let number = |name: &str| -> Result<i64, Error> {
        let number = given.parsed::<i64>(name)?;
        number.ok_or_else(|| Error::Refused(format!("--{name} requires a number of milliseconds")))
    };
    let owners = principals(given, "owner-principal")?;
    let date = DateFormat::new("yyyy-MM-dd'T'HH:mm")?;
    match action {
        "create" => {
            let renewers = principals(given, "renewer-principal")?;
            let lifetime = number("max-life-time-period")?;
            let shown = list(&renewers);
            terminal.print(format!(
                "Calling create token operation with renewers :{shown} , max-life-time-period \
                 :{lifetime}"
            ))?;
            let admin = admin(env, given, terminal).await?;
            let owner = owners.into_iter().next();
            let token = admin.create_delegation_token(owner, renewers, lifetime).await?;
            terminal.print(format!("Created delegation token with tokenId : {}", token.id))?;
            tell(&[token], &date, terminal)
        }
        "describe" => {
            terminal.print(match &owners[..] {
                [] => "Calling describe token operation for current user.".to_owned(),
                owners => format!("Calling describe token operation for owners: {}", list(owners)),
            })?;
            let admin = admin(env, given, terminal).await?;
            let tokens = admin.describe_delegation_tokens(&owners).await?;
            write!(terminal.out(), "Total number of tokens : {}", tokens.len())?;
            tell(&tokens, &date, terminal)
        }
        action => {
            let hmac = given.one("hmac")?.unwrap_or_default();
            let (period, word) = match action {
                "renew" => (number("renew-time-period")?, "renew"),
                _ => (number("expiry-time-period")?, "expire"),
            };
            terminal.print(format!(
                "Calling {word} token operation with hmac :{hmac} , {word}-time-period :{period}"
            ))?;
            let hmac = decoded(hmac)?;
            let admin = admin(env, given, terminal).await?;
            let expiry = move_expiry(&admin, word, hmac, period).await?;
            let expiry = date.show(expiry);
            let text = format!("Completed {word} operation. New expiry date : {expiry}");
            Ok(write!(terminal.out(), "{text}")?)
        }
    }
}

async fn move_expiry(admin: &Admin, action: &str, hmac: Bytes, period: i64) -> Result<i64, Error> {
    Ok(match action {
        "renew" => admin.renew_delegation_token(hmac, period).await?,
        _ => admin.expire_delegation_token(hmac, period).await?,
    })
}

fn check(given: &Given) -> Result<&'static str, Error> {
    let actions = ["create", "renew", "expire", "describe"];
    let mut asked = actions.into_iter().filter(|action| given.has(action));
    let (Some(action), None) = (asked.next(), asked.next()) else {
        let text =
            "Command must include exactly one action: --create, --renew, --expire or --describe";
        return Err(Refused(text.to_owned()).into());
    };
    given.require(&["bootstrap-server", "command-config"])?;
    let (needed, excluded): (&[&str], &[&str]) = match action {
        "create" => {
            (&["max-life-time-period"], &["hmac", "renew-time-period", "expiry-time-period"])
        }
        "renew" => (
            &["hmac", "renew-time-period"],
            &["renewer-principal", "max-life-time-period", "expiry-time-period", "owner-principal"],
        ),
        "expire" => (
            &["hmac", "expiry-time-period"],
            &["max-life-time-period", "renew-time-period", "owner-principal"],
        ),
        _ => (&[], &["renew-time-period", "max-life-time-period", "hmac", "expiry-time-period"]),
    };
    given.require(needed)?;
    given.forbid_with(action, excluded)?;
    Ok(action)
}

fn principals(given: &Given, option: &str) -> Result<Vec<Principal>, Error> {
    let read = |text: &String| match text.trim().split_once(':') {
        Some((kind, name)) if !kind.is_empty() && !name.is_empty() => {
            Ok((Str::copy_from(kind), Str::copy_from(name)))
        }
        _ => Err(Error::Refused(format!(
            "expected a string in format principalType:principalName but got {}",
            text.trim()
        ))),
    };
    given.all(option).iter().map(read).collect()
}

fn shown((kind, name): &Principal) -> String {
    format!("{kind}:{name}")
}

/// Formats principals like a list in Java.
fn list(principals: &[Principal]) -> String {
    format!("[{}]", principals.iter().map(shown).collect::<Vec<_>>().join(", "))
}

fn tell(
    tokens: &[DelegationToken],
    date: &DateFormat,
    terminal: &mut Terminal,
) -> Result<(), Error> {
    let mut line = |cells: [&str; 8]| {
        let widths = [15, 30, 15, 15, 25, 15, 15, 15];
        terminal.print(format!("\n{}", padded(cells.into_iter().zip(widths))))
    };
    line([
        "TOKENID",
        "HMAC",
        "OWNER",
        "REQUESTER",
        "RENEWERS",
        "ISSUEDATE",
        "EXPIRYDATE",
        "MAXDATE",
    ])?;
    for token in tokens {
        line([
            &token.id,
            &base64(&token.hmac),
            &shown(&token.owner),
            &shown(&token.requester),
            &list(&token.renewers),
            &date.show(token.issued_ms),
            &date.show(token.expiry_ms),
            &date.show(token.max_ms),
        ])?;
    }
    Ok(())
}

/// Decodes base64.
///
/// # Errors
/// The text is not base64.
fn decoded(text: &str) -> Result<Bytes, Error> {
    let invalid = || Error::Refused(format!("the HMAC '{text}' is not valid base64"));
    let digits = text.trim_end_matches('=').bytes().map(|byte| match byte {
        b'A'..=b'Z' => Some(byte - b'A'),
        b'a'..=b'z' => Some(byte - b'a' + 26),
        b'0'..=b'9' => Some(byte - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    });
    let digits: Vec<u8> = digits.collect::<Option<_>>().ok_or_else(invalid)?;
    let mut bytes = Vec::with_capacity(digits.len() * 3 / 4);
    for chunk in digits.chunks(4) {
        let digit = |at: usize| u32::from(chunk.get(at).copied().unwrap_or(0));
        let bits = digit(0) << 18 | digit(1) << 12 | digit(2) << 6 | digit(3);
        let whole = chunk.len() * 6 / 8;
        if whole == 0 {
            return Err(invalid());
        }
        bytes.extend_from_slice(&bits.to_be_bytes()[1..=whole]);
    }
    Ok(bytes.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hmac_is_read_as_it_is_shown() {
        for bytes in [&b""[..], b"f", b"fo", b"foo", b"\xff\xfe\xfd\xfc"] {
            assert_eq!(decoded(&base64(bytes)).unwrap(), bytes);
        }
        assert!(decoded("a").is_err() && decoded("a b=").is_err());
    }
}
