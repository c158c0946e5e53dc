//! `document.id.strategy`: how a document gets its `_id`.

use bson::oid::ObjectId;
use bson::spec::BinarySubtype;
use bson::{Binary, Bson, Document, Uuid};
use connector::{Refused, Setting, SettingError, Settings};

use super::config::unknown_class;
use super::model::{Input, Side};
use super::projection::Projection;
use super::settings::{
    FIELDS, FIELDS_TYPE, ID, KEY_FIELDS, KEY_FIELDS_TYPE, KEY_LIST, KEY_TYPE, UUID_FORMAT,
    VALUE_LIST, VALUE_TYPE,
};

pub(super) enum IdStrategy {
    ObjectId,
    Uuid {
        is_binary: bool,
    },
    /// Topic, partition and offset.
    KafkaMetadata,
    FullKey,
    Partial(Side, Projection),
    /// The field `_id`, as it is or as a binary UUID.
    Provided {
        side: Side,
        is_uuid: bool,
    },
}

impl IdStrategy {
    pub(super) fn read(settings: &Settings) -> Result<Self, SettingError> {
        // The strategy's own settings take precedence over those of the projectors.
        let partial = |side, own: [&Setting; 2], general: [&Setting; 2]| {
            let pick = |index: usize| match settings.given(own[index].name) {
                Some(value) if !value.trim().is_empty() => *own[index],
                _ => *general[index],
            };
            let missing = || SettingError::new(own[0].name, "must be allowlist or blocklist");
            let projection = Projection::read(settings, &pick(0), &pick(1))?;
            Ok::<_, SettingError>(IdStrategy::Partial(side, projection.ok_or_else(missing)?))
        };
        Ok(match crate::simple_name(settings.required(&ID)?) {
            "BsonOidStrategy" => IdStrategy::ObjectId,
            "UuidStrategy" => IdStrategy::Uuid {
                is_binary: settings.required(&UUID_FORMAT)?.eq_ignore_ascii_case("binary"),
            },
            "KafkaMetaDataStrategy" => IdStrategy::KafkaMetadata,
            "FullKeyStrategy" => IdStrategy::FullKey,
            "PartialKeyStrategy" => {
                partial(Side::Key, [&KEY_TYPE, &KEY_LIST], [&KEY_FIELDS_TYPE, &KEY_FIELDS])?
            }
            "PartialValueStrategy" => {
                partial(Side::Value, [&VALUE_TYPE, &VALUE_LIST], [&FIELDS_TYPE, &FIELDS])?
            }
            "ProvidedInKeyStrategy" => IdStrategy::Provided { side: Side::Key, is_uuid: false },
            "ProvidedInValueStrategy" => IdStrategy::Provided { side: Side::Value, is_uuid: false },
            "UuidProvidedInKeyStrategy" => IdStrategy::Provided { side: Side::Key, is_uuid: true },
            "UuidProvidedInValueStrategy" => {
                IdStrategy::Provided { side: Side::Value, is_uuid: true }
            }
            other => return Err(unknown_class(&ID, other)),
        })
    }

    pub(super) fn uses_only_key(&self) -> bool {
        matches!(
            self,
            IdStrategy::FullKey
                | IdStrategy::Partial(Side::Key, _)
                | IdStrategy::Provided { side: Side::Key, .. }
        )
    }

    pub(super) fn generate(&self, input: &mut Input<'_>) -> Result<Bson, Refused> {
        Ok(match self {
            IdStrategy::ObjectId => Bson::ObjectId(ObjectId::new()),
            IdStrategy::Uuid { is_binary } => {
                let mut bytes = input.env.random().uuid();
                // Version 4, variant 1.
                (bytes[6], bytes[8]) = (bytes[6] & 0x0f | 0x40, bytes[8] & 0x3f | 0x80);
                let uuid = Uuid::from_bytes(bytes);
                if *is_binary { Binary::from_uuid(uuid).into() } else { uuid.to_string().into() }
            }
            IdStrategy::KafkaMetadata => {
                let (origin, offset) = (&input.record.origin, input.record.offset);
                Bson::String(format!("{}#{}#{offset}", origin.topic, origin.partition))
            }
            IdStrategy::FullKey => Bson::Document(source(input, Side::Key)?.clone()),
            IdStrategy::Partial(side, projection) => {
                let mut fields = source(input, *side)?.clone();
                // An _id cannot contain itself unless it is asked for.
                if !projection.names("_id") {
                    fields.remove("_id");
                }
                projection.apply(&mut fields);
                if fields.is_empty() {
                    return Err(Refused(format!(
                        "the {} has none of the _id's fields",
                        side.name()
                    )));
                }
                Bson::Document(fields)
            }
            IdStrategy::Provided { side, is_uuid } => {
                let id = source(input, *side)?.get("_id").filter(|id| **id != Bson::Null);
                let id =
                    id.ok_or_else(|| Refused(format!("the {} has no field _id", side.name())))?;
                if *is_uuid { uuid(id)? } else { id.clone() }
            }
        })
    }
}

fn source<'a>(input: &'a mut Input<'_>, side: Side) -> Result<&'a mut Document, Refused> {
    let missing = || Refused(format!("the record has no {} to build the _id from", side.name()));
    input.document(side)?.ok_or_else(missing)
}

fn uuid(id: &Bson) -> Result<Bson, Refused> {
    match id {
        Bson::Binary(Binary { subtype: BinarySubtype::Uuid | BinarySubtype::UuidOld, .. }) => {
            Ok(id.clone())
        }
        _ => (id.as_str().and_then(|text| Uuid::parse_str(text).ok()))
            .map(|uuid| Binary::from_uuid(uuid).into())
            .ok_or_else(|| Refused("the field _id is not a UUID".to_owned())),
    }
}
