//! Web addresses whose path may depend on the record.

use std::time::Duration;

use connector::{Data, Refused, Setting, SettingError, SinkRecord};
use connector_io::{Http, TlsSettings, Url, encode};
use convert::java_text;
use env::Env;

/// A web address whose path may have placeholders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) secure: bool,
    /// The path and what follows the question mark.
    target: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    Topic,
    Key,
    Field(String),
}

/// Characters that have a meaning in a path or a query, and stay as they are.
const KEPT: &[u8] = b"/?&=%+:;,@!$'()*";

impl Address {
    /// Reads an address; user and password in it are returned beside it.
    ///
    /// # Errors
    /// It is none.
    pub(crate) fn read(
        setting: &Setting,
        text: &str,
        has_placeholders: bool,
    ) -> Result<(Self, Option<(String, String)>), SettingError> {
        let wrong = |reason: String| SettingError::new(setting.name, reason);
        let url = Url::read(text).map_err(|error| wrong(error.to_string()))?;
        if !["http", "https"].contains(&url.scheme.as_str()) {
            return Err(wrong("does not begin with http:// or https://".to_owned()));
        }
        let place = text.trim().split_once("://").map_or("", |(_, place)| place);
        let target = place.find(['/', '?']).map_or("", |at| &place[at..]);
        let target = target.split('#').next().unwrap_or_default();
        let target = match target.starts_with('/') {
            true => target.to_owned(),
            false => format!("/{target}"),
        };
        let target = match has_placeholders {
            true => pieces(&target).map_err(wrong)?,
            false => vec![Piece::Text(encode(&target, KEPT))],
        };
        let secure = url.is_secure();
        let port = url.port.unwrap_or(if secure { 443 } else { 80 });
        let login = url.user.map(|user| (user, url.password.unwrap_or_default()));
        Ok((Address { host: url.host, port, secure, target }, login))
    }

    /// Returns the path for a record.
    ///
    /// # Errors
    /// The record does not have what a placeholder asks for.
    pub(crate) fn target(&self, record: &SinkRecord) -> Result<String, Refused> {
        let mut target = String::new();
        for piece in &self.target {
            let value = match piece {
                Piece::Text(text) => {
                    target.push_str(text);
                    continue;
                }
                Piece::Topic => record.record.topic.to_string(),
                Piece::Key => text(&record.record.key)
                    .ok_or_else(|| Refused("the address needs a key".to_owned()))?,
                Piece::Field(name) => {
                    let found = record.record.value.field(name);
                    let found = found.map(|(value, schema)| Data {
                        schema: schema.cloned(),
                        value: value.clone(),
                    });
                    found.as_ref().and_then(text).ok_or_else(|| {
                        Refused(format!("the address needs the field {name} of the value"))
                    })?
                }
            };
            target.push_str(&encode(&value, b""));
        }
        Ok(target)
    }

    /// Prepares a connection.
    pub(crate) fn connection(
        &self,
        env: &Env,
        tls: &TlsSettings,
        limit: Duration,
    ) -> Result<Http, String> {
        let tls = self.secure.then_some(tls);
        Http::new(env, (&self.host, self.port), tls, limit).map_err(|error| error.to_string())
    }
}

fn text(data: &Data) -> Option<String> {
    (!data.value.is_null()).then(|| java_text(data))
}

/// Splits `/${topic}/${key}` at its placeholders.
fn pieces(mut text: &str) -> Result<Vec<Piece>, String> {
    let mut pieces = Vec::new();
    while let Some((before, rest)) = text.split_once("${") {
        let (name, after) = rest.split_once('}').ok_or("has ${ without the closing bracket")?;
        pieces.push(Piece::Text(encode(before, KEPT)));
        pieces.push(match name {
            "topic" => Piece::Topic,
            "key" => Piece::Key,
            field => Piece::Field(field.to_owned()),
        });
        text = after;
    }
    pieces.push(Piece::Text(encode(text, KEPT)));
    Ok(pieces)
}

#[cfg(test)]
mod tests {
    use connector::Value;

    use super::*;
    use crate::testing::record;

    const URL: Setting = Setting::string("url", "");

    #[test]
    fn placeholders_are_filled_and_what_users_wrote_stays_text() {
        let text = "https://me:p%40ss@api.example/v1/${topic}/${key}?by=${who}&x=a b";
        let (address, login) = Address::read(&URL, text, true).expect("an address");
        assert_eq!(
            (address.host.as_str(), address.port, address.secure),
            ("api.example", 443, true)
        );
        assert_eq!(login, Some(("me".to_owned(), "p@ss".to_owned())));
        let mut record = record("a/b", 0, r#"{"who": "x&y"}"#);
        record.record.key = Data::plain(Value::text("../k?"));
        let target = address.target(&record).expect("a path");
        assert_eq!(target, "/v1/a%2Fb/..%2Fk%3F?by=x%26y&x=a%20b");
        record.record.key = Data::NULL;
        assert_eq!(address.target(&record).expect_err("no key").0, "the address needs a key");
    }

    #[test]
    fn what_is_no_address_says_why() {
        for (text, reason) in [
            ("localhost:80/x", "has no scheme, such as http://"),
            ("ftp://a/", "does not begin with http:// or https://"),
            ("http://a/${key", "has ${ without the closing bracket"),
        ] {
            let error = Address::read(&URL, text, true).expect_err(text);
            assert_eq!(error.reason, reason);
        }
    }
}
