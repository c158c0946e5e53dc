//! What the converters share that keep their schemas in a registry: the settings, the id before the
//! data, and what they remember.

use std::collections::HashMap;
use std::sync::Arc;

use ::schema::framing::{self, Frame};
use bytes::{BufMut, BytesMut};
use connector::{Importance, Schema, SchemaMap, Setting, SettingError, Settings};

use crate::subject::Subjects;
use crate::{Error, SchemaRequest, SchemaResponse, SchemaType, Side};

pub(crate) const URL: Setting = Setting::list(
    "schema.registry.url",
    "URL of Schema Registry. Defaults to the worker's registry.",
)
.or_nothing()
.importance(Importance::High);
pub(crate) const REGISTER: Setting =
    Setting::boolean("auto.register.schemas", "Whether to register new schemas automatically.")
        .default("true");
pub(crate) const NORMALIZE: Setting = Setting::boolean(
    "normalize.schemas",
    "Whether to normalize schemas when they are registered or looked up.",
)
.default("false");
pub(crate) const LATEST: Setting = Setting::boolean(
    "use.latest.version",
    "Whether to write records with the subject's latest schema when \
     auto.register.schemas is false.",
)
.default("false");
pub(crate) const STRICT: Setting = Setting::boolean(
    "latest.compatibility.strict",
    "Whether the latest schema must be backward compatible with the record's schema, for \
     use.latest.version.",
)
.default("true");
pub(crate) const IGNORE_DEFAULTS: Setting = Setting::boolean(
    "ignore.default.for.nullables",
    "Whether a null field stays null even if its schema has a default value.",
)
.default("true");
pub(crate) const GENERALIZED: Setting = Setting::boolean(
    "generalized.sum.type.support",
    "Whether enums and unions have the same Connect representation in all schema formats.",
)
.default("false");

/// Names of a union's schema and of an enum's parameters with [`GENERALIZED`].
pub(crate) const UNION: &str = "org.apache.kafka.connect.data.Union";
pub(crate) const ENUM: &str = "org.apache.kafka.connect.data.Enum";

/// Schemas that are kept; beyond that, all are forgotten.
const KEPT_MAX: usize = 1_000;

/// The ids of schemas that were asked for.
pub(crate) struct Registered {
    schema_type: SchemaType,
    subjects: Subjects,
    pub(crate) register: bool,
    normalize: bool,
    /// By subject, each with its text, the newest last. Comparing a text costs far less than hashing it.
    ids: HashMap<String, Vec<(Arc<str>, i32)>>,
    id_count: usize,
}

impl Registered {
    pub(crate) fn new(
        settings: &Settings,
        side: Side,
        schema_type: SchemaType,
    ) -> Result<Self, SettingError> {
        Ok(Registered {
            schema_type,
            subjects: Subjects::new(settings, side)?,
            register: settings.boolean(&REGISTER)?,
            normalize: settings.boolean(&NORMALIZE)?,
            ids: HashMap::new(),
            id_count: 0,
        })
    }

    /// The subject of records of this name, and the id that a schema has there, if it is known.
    pub(crate) fn find(
        &self,
        topic: &str,
        record: Option<&str>,
        text: &Arc<str>,
    ) -> Result<(String, Option<i32>), Error> {
        let subject = self.subjects.of(topic, record)?;
        let known = self.ids.get(&subject).and_then(|all| all.iter().rfind(|(it, _)| it == text));
        let id = known.map(|(_, id)| *id);
        Ok((subject, id))
    }

    /// The id of a schema.
    ///
    /// # Errors
    /// [`Error::Missing`] if the registry has to be asked.
    pub(crate) fn id(
        &self,
        topic: &str,
        record: Option<&str>,
        text: &Arc<str>,
    ) -> Result<i32, Error> {
        let (subject, id) = self.find(topic, record, text)?;
        id.ok_or_else(|| {
            Error::Missing(Box::new(SchemaRequest::Id {
                subject,
                schema_type: self.schema_type,
                schema: text.to_string(),
                register: self.register,
                normalize: self.normalize,
            }))
        })
    }

    pub(crate) fn remember(&mut self, subject: String, text: impl Into<Arc<str>>, id: i32) {
        if self.id_count >= KEPT_MAX {
            self.ids.clear();
            self.id_count = 0;
        }
        self.id_count += 1;
        self.ids.entry(subject).or_default().push((text.into(), id));
    }

    /// Reads which schema a record names, and takes what is `known` of it.
    ///
    /// # Errors
    /// It names none; [`Error::Missing`] if the registry has to be asked.
    pub(crate) fn known<'a, T: Clone>(
        &self,
        known: &HashMap<SchemaRequest, T>,
        topic: &str,
        (bytes, header): (&'a [u8], Option<&'a [u8]>),
    ) -> Result<(T, Frame<'a>), Error> {
        let frame = Frame::read(bytes, header).ok_or_else(|| {
            Error::data(
                "the bytes do not start with the magic byte and a schema ID; check that they were \
                 written by a Schema Registry serializer",
            )
        })?;
        let request =
            SchemaRequest::Schema { id: frame.id, subject: self.subjects.of_topic(topic) };
        match known.get(&request) {
            Some(known) => Ok((known.clone(), frame)),
            None => Err(Error::Missing(Box::new(request))),
        }
    }

    /// Refuses a schema in another language.
    pub(crate) fn check(&self, response: &SchemaResponse) -> Result<(), Error> {
        let (found, wanted) = (response.schema_type, self.schema_type);
        if found == wanted {
            return Ok(());
        }
        let (id, found, wanted) = (response.id, found.name(), wanted.name());
        Err(Error::Data(format!("schema {id} has the type {found}, not {wanted}")))
    }
}

/// What was made of schemas.
pub(crate) struct Compiled<T> {
    all: SchemaMap<T>,
}

impl<T> Default for Compiled<T> {
    fn default() -> Self {
        Compiled { all: SchemaMap::new(KEPT_MAX) }
    }
}

impl<T: Clone> Compiled<T> {
    pub(crate) fn get(
        &mut self,
        schema: &Arc<Schema>,
        make: impl FnOnce() -> Result<T, Error>,
    ) -> Result<T, Error> {
        self.all.get_or_try_insert(schema, make).cloned()
    }
}

/// Begins a record whose schema has this id.
pub(crate) fn head(id: i32) -> BytesMut {
    let mut out = BytesMut::with_capacity(128);
    out.put_slice(&framing::prefix(id));
    out
}

pub(crate) fn remember<K: Eq + std::hash::Hash, V>(kept: &mut HashMap<K, V>, key: K, value: V) {
    if kept.len() >= KEPT_MAX {
        kept.clear();
    }
    kept.insert(key, value);
}
