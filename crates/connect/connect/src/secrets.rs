//! Hides the secrets in a config from a user who may read it, but not change it.
//!
//! A definition says that a setting is a password, but converters and Java plugins have none here,
//! and a URL or a header can contain one. So names and values count too, and a doubt hides.

use connector::{Setting, SettingType};

/// Parts of a name that has a secret, and of what precedes one in a value.
const WORDS: [&str; 14] = [
    "password",
    "passwd",
    "passphrase",
    "pwd",
    "secret",
    "token",
    "credential",
    "authorization",
    "jaas",
    "user.info",
    "apikey",
    "keyfile",
    "license",
    "connection.string",
];

fn names_secret(name: &str) -> bool {
    let name = name.trim().to_ascii_lowercase().replace(['_', '-'], ".");
    let is_key = name.ends_with(".key") || name.ends_with("accountkey") || name.ends_with("sig");
    is_key || name.ends_with("auth") || WORDS.iter().any(|word| name.contains(word))
}

/// Whether a value is a URL with a login, or has a part such as `password=` or `Authorization:`.
fn contains_secret(value: &str) -> bool {
    let has_login = (value.contains("://") || value.starts_with("jdbc:")) && value.contains('@');
    let mut labels = value.split(['=', ':']);
    labels.next_back();
    has_login || labels.any(|label| names_secret(label.trim_end_matches('"')))
}

/// `defined` are the settings of the connector's class, as far as they are known.
pub(crate) fn is_secret(name: &str, value: &str, defined: &[Setting]) -> bool {
    // A placeholder only says where the secret is.
    let inner = value.strip_prefix("${").and_then(|it| it.strip_suffix('}'));
    if value.is_empty() || inner.is_some_and(|it| it.contains(':') && !it.contains('}')) {
        return false;
    }
    let is_password = |it: &Setting| it.name == name && it.setting_type == SettingType::Password;
    defined.iter().any(is_password) || names_secret(name) || contains_secret(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_found_by_definition_name_and_value() {
        let defined = [Setting::password("pin", "")];
        for (name, value, expected) in [
            ("pin", "1", true),
            ("database.password", "x", true),
            ("value.converter.basic.auth.user.info", "a:b", true),
            ("aws.secret.access.key", "x", true),
            ("producer.override.sasl.jaas.config", "x", true),
            ("connection.uri", "mongodb://ann:x@db", true),
            ("connection.url", "jdbc:postgresql://db/shop?user=ann&password=x", true),
            ("headers", "Accept:*/*|X-Api-Key: x", true),
            ("body", r#"{"api_key": "x"}"#, true),
            ("database.password", "${file:/run/db:password}", false),
            ("connection.url", "jdbc:postgresql://db/shop?user=ann", false),
            ("topics", "tokens,passwords", false),
            ("key.converter", "StringConverter", false),
        ] {
            assert_eq!(is_secret(name, value, &defined), expected, "{name}={value}");
        }
    }
}
