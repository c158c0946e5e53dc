//! Keys of records.

use serde::Deserialize;
use system_topics::schema_ids::RESERVATION_KEY;

use super::json::to_string;

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    Schema {
        subject: String,
        version: i32,
    },
    /// The settings of a subject, of a context, or without either of the registry.
    Config(Option<String>),
    Mode(Option<String>),
    /// Written to learn where the topic ends.
    Noop,
    /// Begins a new range of IDs. To other registries, this and the next two are a [`Key::Noop`].
    ReservedIds,
    /// What an ID of a context stands for, whichever versions are deleted.
    Id(String, i32),
    /// The ID after which a context continues.
    Counter(String),
    /// A key as another registry has spelled it. It is only written.
    Verbatim(String),
    DeleteSubject(String),
    ClearSubject(Option<String>),
    Context(String),
}

/// The only tenant outside of Confluent's cloud.
pub(crate) const TENANT: &str = "default";

#[derive(Deserialize)]
struct Read {
    keytype: String,
    subject: Option<String>,
    version: Option<i32>,
    context: Option<String>,
}

/// The further fields of a `NOOP` key that Ottla has written.
#[derive(Deserialize)]
struct Own {
    ottla: String,
    context: String,
    id: Option<i32>,
}

fn read_own(bytes: &[u8]) -> Option<Key> {
    let Own { ottla, context, id } = serde_json::from_slice(bytes).ok()?;
    match ottla.as_str() {
        "id" => Some(Key::Id(context, id?)),
        "counter" => Some(Key::Counter(context)),
        _ => None,
    }
}

fn write_own(kind: &str, context: &str, rest: &str) -> String {
    let context = to_string(&context);
    format!(r#"{{"keytype":"NOOP","magic":0,"ottla":"{kind}","context":{context}{rest}}}"#)
}

impl Key {
    /// Reads a key. None for one that this registry does not know, such as those of associations.
    ///
    /// # Errors
    /// The bytes are no key.
    pub(crate) fn read(bytes: &[u8]) -> Result<Option<Self>, serde_json::Error> {
        let Read { keytype, subject, version, context } = serde_json::from_slice(bytes)?;
        // An empty subject is left out.
        let named = || subject.clone().unwrap_or_default();
        Ok(Some(match keytype.as_str() {
            "SCHEMA" => Self::Schema { subject: named(), version: version.unwrap_or_default() },
            "CONFIG" => Self::Config(subject),
            "MODE" => Self::Mode(subject),
            "NOOP" if bytes == RESERVATION_KEY.as_bytes() => Self::ReservedIds,
            "NOOP" => read_own(bytes).unwrap_or(Self::Noop),
            "DELETE_SUBJECT" => Self::DeleteSubject(named()),
            "CLEAR_SUBJECT" => Self::ClearSubject(subject),
            "CONTEXT" => Self::Context(context.unwrap_or_default()),
            _ => return Ok(None),
        }))
    }

    /// Writes a key. Registries before 2021 wrote `null` for the registry's own settings; to replace
    /// such a record, `with_null` has to say so.
    pub(crate) fn write(&self, with_null: bool) -> String {
        let of_subject = |keytype: &str, subject: Option<&str>| {
            let subject = match subject {
                Some("") => String::new(),
                Some(subject) => format!("\"subject\":{},", to_string(&subject)),
                None if with_null => "\"subject\":null,".to_owned(),
                None => String::new(),
            };
            format!("{{\"keytype\":\"{keytype}\",{subject}\"magic\":0}}")
        };
        match self {
            Self::Schema { subject, version } => {
                let subject = match subject.as_str() {
                    "" => String::new(),
                    subject => format!("\"subject\":{},", to_string(&subject)),
                };
                format!("{{\"keytype\":\"SCHEMA\",{subject}\"version\":{version},\"magic\":1}}")
            }
            Self::Config(subject) => of_subject("CONFIG", subject.as_deref()),
            Self::Mode(subject) => of_subject("MODE", subject.as_deref()),
            Self::Noop => "{\"keytype\":\"NOOP\",\"magic\":0}".to_owned(),
            Self::ReservedIds => RESERVATION_KEY.to_owned(),
            Self::Id(context, id) => write_own("id", context, &format!(",\"id\":{id}")),
            Self::Counter(context) => write_own("counter", context, ""),
            Self::Verbatim(text) => text.clone(),
            Self::DeleteSubject(subject) => of_subject("DELETE_SUBJECT", Some(subject)),
            Self::ClearSubject(subject) => of_subject("CLEAR_SUBJECT", subject.as_deref()),
            Self::Context(context) => {
                let context = to_string(&context);
                format!(
                    "{{\"keytype\":\"CONTEXT\",\"tenant\":\"{TENANT}\",\"context\":{context},\
                     \"magic\":0}}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_those_of_confluent() {
        let subject = || "a\"b".to_owned();
        for (key, text) in [
            (
                Key::Schema { subject: subject(), version: 3 },
                r#"{"keytype":"SCHEMA","subject":"a\"b","version":3,"magic":1}"#,
            ),
            (Key::Config(Some(subject())), r#"{"keytype":"CONFIG","subject":"a\"b","magic":0}"#),
            (Key::Config(None), r#"{"keytype":"CONFIG","magic":0}"#),
            (Key::Mode(None), r#"{"keytype":"MODE","magic":0}"#),
            (Key::ReservedIds, r#"{"keytype":"NOOP","magic":0,"ottla":"reserved-ids"}"#),
            (Key::Noop, r#"{"keytype":"NOOP","magic":0}"#),
            (
                Key::DeleteSubject(subject()),
                r#"{"keytype":"DELETE_SUBJECT","subject":"a\"b","magic":0}"#,
            ),
            (Key::ClearSubject(None), r#"{"keytype":"CLEAR_SUBJECT","magic":0}"#),
            (
                Key::Context(".c".to_owned()),
                r#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0}"#,
            ),
        ] {
            assert_eq!(key.write(false), text);
            assert_eq!(Key::read(text.as_bytes()).unwrap(), Some(key));
        }
    }

    #[test]
    fn older_and_newer_keys_are_read() {
        let read = |text: &str| Key::read(text.as_bytes());
        let old = r#"{"keytype":"CONFIG","subject":null,"magic":0}"#;
        assert_eq!(read(old).unwrap(), Some(Key::Config(None)));
        assert_eq!(Key::Config(None).write(true), old);
        let of_karapace = r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#;
        let key = Key::Schema { subject: "s".to_owned(), version: 1 };
        assert_eq!(read(of_karapace).unwrap(), Some(key));
        assert_eq!(read(r#"{"keytype":"ASSOC","subject":"s"}"#).unwrap(), None);
        assert!(read("").is_err() && read("[]").is_err() && read("{}").is_err());
    }
}
