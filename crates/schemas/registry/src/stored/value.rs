//! Values of records.

use schema::Identity;
use serde::{Deserialize, Serialize};

use super::config::{Config, ConfigValue, Mode, ModeValue};
use super::contract::{Metadata, RuleSet};
use super::json::{or_default, to_string};
use super::key::{Key, TENANT};

/// The language of a schema.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Kind {
    #[default]
    Avro,
    Json,
    Protobuf,
    /// Another one, which plug-ins of other registries may bring.
    #[serde(other)]
    Other,
}

impl Kind {
    /// Avro is what a schema is that does not say: it is left out.
    fn is_avro(&self) -> bool {
        *self == Self::Avro
    }
}

/// A schema that another one needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Reference {
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) name: String,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) subject: String,
    /// -1 stands for the latest.
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) version: i32,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaValue {
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "String::is_empty")]
    pub(crate) subject: String,
    pub(crate) version: i32,
    pub(crate) id: i32,
    /// The hash in Base64, where the metadata is stored in another form than it was hashed in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) md5: Option<String>,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Kind::is_avro")]
    pub(crate) schema_type: Kind,
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub(crate) references: Vec<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<Metadata>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rule_set: Option<RuleSet>,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) schema: String,
    #[serde(default, deserialize_with = "or_default")]
    pub(crate) deleted: bool,
}

impl SchemaValue {
    /// The hash by which the schema is known in every context.
    pub(crate) fn identity(&self) -> Identity {
        let stored = self.md5.as_deref().and_then(from_base64);
        stored.unwrap_or_else(|| {
            let (metadata, rules) = (self.metadata.as_ref(), self.rule_set.as_ref());
            identity(&self.schema, &self.references, metadata, rules)
        })
    }
}

pub(crate) fn identity(
    schema: &str,
    references: &[Reference],
    metadata: Option<&Metadata>,
    rule_set: Option<&RuleSet>,
) -> Identity {
    let references = references.iter().map(|reference| schema::Reference {
        name: reference.name.clone(),
        subject: reference.subject.clone(),
        version: reference.version,
    });
    let references: Vec<_> = references.collect();
    let (metadata, rules) = (metadata.map(Metadata::hashed), rule_set.map(RuleSet::hashed));
    Identity::of(schema, &references, metadata.as_ref(), rules.as_ref())
}

fn from_base64(text: &str) -> Option<Identity> {
    let digit = |byte: u8| match byte {
        b'A'..=b'Z' => Some(u128::from(byte - b'A')),
        b'a'..=b'z' => Some(u128::from(byte - b'a') + 26),
        b'0'..=b'9' => Some(u128::from(byte - b'0') + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    };
    // 16 bytes are 21 digits and two bits of one more.
    let digits = text.strip_suffix("==").filter(|digits| digits.len() == 22)?;
    let (last, first) = digits.as_bytes().split_last()?;
    let number = first.iter().try_fold(0_u128, |number, byte| Some(number << 6 | digit(*byte)?))?;
    Some(Identity((number << 2 | digit(*last)? >> 4).to_be_bytes()))
}

#[derive(Serialize, Deserialize)]
struct DeleteSubjectValue {
    subject: String,
    version: i32,
}

#[derive(Serialize, Deserialize)]
struct ReservedIdsValue {
    id: i32,
}

/// What remains of an ID when a version with it is removed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct IdValue {
    /// [`Identity::md5`].
    pub(crate) fingerprint: String,
    pub(crate) subject: String,
    /// A version that an import has replaced. Nobody has deleted its schema, so it stays readable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaced: Option<SchemaValue>,
}

/// What a record says.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Value {
    Schema(Box<SchemaValue>),
    Config(Box<Config>),
    Mode(Mode),
    /// All versions up to this one.
    DeleteSubject(i32),
    ClearSubject,
    Context,
    /// All IDs up to this one.
    ReservedIds(i32),
    Id(Box<IdValue>),
}

impl Value {
    /// Reads what stands under a key. None for keys without a value.
    ///
    /// # Errors
    /// The bytes are no such value.
    pub(crate) fn read(key: &Key, bytes: &[u8]) -> Result<Option<Self>, serde_json::Error> {
        Ok(Some(match key {
            Key::Schema { .. } => Self::Schema(Box::new(serde_json::from_slice(bytes)?)),
            Key::Config(_) => {
                let ConfigValue { config, .. } = serde_json::from_slice(bytes)?;
                Self::Config(Box::new(config))
            }
            Key::Mode(_) => Self::Mode(serde_json::from_slice::<ModeValue>(bytes)?.mode),
            Key::DeleteSubject(_) => {
                let DeleteSubjectValue { version, .. } = serde_json::from_slice(bytes)?;
                Self::DeleteSubject(version)
            }
            Key::ClearSubject(_) => Self::ClearSubject,
            Key::Context(_) => Self::Context,
            Key::Id(..) => Self::Id(Box::new(serde_json::from_slice(bytes)?)),
            Key::ReservedIds | Key::Counter(_) => {
                Self::ReservedIds(serde_json::from_slice::<ReservedIdsValue>(bytes)?.id)
            }
            Key::Noop | Key::Verbatim(_) => return Ok(None),
        }))
    }

    /// Writes the value of a record with this key.
    pub(crate) fn write(&self, key: &Key) -> String {
        let subject = match key {
            Key::Config(subject) | Key::Mode(subject) | Key::ClearSubject(subject) => {
                subject.clone()
            }
            Key::Schema { subject, .. } | Key::DeleteSubject(subject) => Some(subject.clone()),
            _ => None,
        };
        match self {
            Self::Schema(value) => to_string(value),
            Self::Config(config) => to_string(&ConfigValue { subject, config: (**config).clone() }),
            Self::Mode(mode) => to_string(&ModeValue { subject, mode: *mode }),
            Self::DeleteSubject(version) => {
                let subject = subject.unwrap_or_default();
                to_string(&DeleteSubjectValue { subject, version: *version })
            }
            Self::ClearSubject => match subject {
                Some(subject) => format!("{{\"subject\":{}}}", to_string(&subject)),
                None => "{}".to_owned(),
            },
            Self::Id(value) => to_string(value),
            Self::ReservedIds(id) => to_string(&ReservedIdsValue { id: *id }),
            Self::Context => {
                let Key::Context(context) = key else { return String::new() };
                format!("{{\"tenant\":\"{TENANT}\",\"context\":{}}}", to_string(context))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Values as Confluent's registry 7.9 writes them.
    #[test]
    fn values_are_those_of_confluent() {
        let schema = || Key::Schema { subject: "s".to_owned(), version: 1 };
        for (key, text) in [
            (
                schema(),
                r#"{"subject":"s","version":1,"id":1,"schema":"\"string\"","deleted":false}"#,
            ),
            (
                schema(),
                r#"{"subject":"s","version":2,"id":7,"schemaType":"PROTOBUF","references":[{"name":"a.proto","subject":"a","version":1}],"metadata":{"properties":{"a":"b"}},"ruleSet":{"domainRules":[{"name":"r","kind":"CONDITION","mode":"WRITE","type":"CEL","expr":"true","disabled":false}]},"schema":"","deleted":true}"#,
            ),
            (Key::Config(None), r#"{"compatibilityLevel":"FULL_TRANSITIVE"}"#),
            (
                Key::Config(Some("s".to_owned())),
                r#"{"subject":"s","alias":"t","normalize":true,"compatibilityLevel":"NONE"}"#,
            ),
            (Key::Mode(None), r#"{"mode":"READWRITE"}"#),
            (Key::Mode(Some("s".to_owned())), r#"{"subject":"s","mode":"IMPORT"}"#),
            (Key::DeleteSubject("s".to_owned()), r#"{"subject":"s","version":3}"#),
            (Key::ClearSubject(Some("s".to_owned())), r#"{"subject":"s"}"#),
            (Key::Context(".c".to_owned()), r#"{"tenant":"default","context":".c"}"#),
        ] {
            let value = Value::read(&key, text.as_bytes()).unwrap().unwrap();
            assert_eq!(value.write(&key), text);
        }
    }

    #[test]
    fn newer_values_are_read() {
        let text = r#"{"subject":"s","version":1,"id":1,"md5":"AAECAwQFBgcICQoLDA0ODw==","schemaType":"AVRO","references":null,"new":{},"schema":"1","deleted":false,"offset":1,"ts":2}"#;
        let value: SchemaValue = serde_json::from_str(text).unwrap();
        let hash = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];
        assert_eq!(value.identity(), Identity(hash));
    }
}
