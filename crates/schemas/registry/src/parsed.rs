//! A schema of any language, read together with those it refers to.

use schema::tags::{self, TagChange, Tagged};
use schema::{Checks, Incompatibility, ReferencedSchema, avro, json_schema, protobuf};

use crate::error::Error;
use crate::state::{Filter, State, Version};
use crate::stored::{Kind, Policy, Reference};
use crate::subject::Subject;

#[derive(Clone, Debug)]
pub(crate) enum Parsed {
    Avro(avro::Schema),
    Json(json_schema::Schema),
    Protobuf(Box<protobuf::Schema>),
}

/// The schemas that another one needs; each needs only earlier ones.
#[derive(Debug, Default)]
pub(crate) struct Referenced {
    schemas: Vec<(String, std::sync::Arc<str>)>,
}

impl Referenced {
    /// Looks references up, and those of what they lead to. The latest version is written in where
    /// one asks for it.
    ///
    /// # Errors
    /// One leads nowhere, or there are too many.
    pub(crate) fn find(
        state: &State,
        subject: &str,
        references: &mut [Reference],
        filter: Filter,
    ) -> Result<Self, Error> {
        let mut found = Self::default();
        let mut open = Vec::new();
        for reference in references {
            let version = found.follow(state, subject, reference, filter, &mut open)?;
            reference.version = version;
        }
        Ok(found)
    }

    /// Returns the version that a reference means.
    fn follow(
        &mut self,
        state: &State,
        parent: &str,
        reference: &Reference,
        filter: Filter,
        open: &mut Vec<String>,
    ) -> Result<i32, Error> {
        let Reference { name, subject, version } = reference;
        if name.is_empty() || subject.is_empty() || *version == 0 {
            let what = format!(
                "Invalid reference: a reference needs name, subject and version, not {name:?}, \
                 {subject:?} and {version}"
            );
            return Err(Error::InvalidSchema(what));
        }
        let target = Subject::read(subject).within(parent).qualified();
        let found = state.find(&target, *version, filter).ok_or_else(|| {
            Error::InvalidSchema(format!(
                "No schema reference found for subject \"{target}\" and version {version}"
            ))
        })?;
        if open.contains(name) || self.schemas.iter().any(|(known, _)| known == name) {
            return Ok(found.version);
        }
        if open.len() >= schema::limits::MAX_NESTING {
            let most = schema::limits::MAX_NESTING;
            let what = format!("schema references are nested more than {most} levels deep");
            return Err(Error::InvalidSchema(what));
        }
        open.push(name.clone());
        for inner in &found.references {
            self.follow(state, &found.subject, inner, filter, open)?;
        }
        open.pop();
        self.schemas.push((name.clone(), found.schema.clone()));
        if self.schemas.len() > schema::limits::MAX_REFERENCES {
            let most = schema::limits::MAX_REFERENCES;
            return Err(Error::InvalidSchema(format!(
                "the schema has more than {most} references"
            )));
        }
        Ok(found.version)
    }
}

impl Parsed {
    /// Reads a schema.
    ///
    /// # Errors
    /// It breaks a rule of its language.
    pub(crate) fn read(
        kind: Kind,
        text: &str,
        referenced: &Referenced,
        checks: Checks,
    ) -> Result<Self, Error> {
        let references: Vec<ReferencedSchema<'_>> = referenced
            .schemas
            .iter()
            .map(|(name, schema)| ReferencedSchema { name, schema })
            .collect();
        Ok(match kind {
            Kind::Avro => Self::Avro(avro::Schema::parse(text, &references, checks)?),
            Kind::Json => Self::Json(json_schema::Schema::parse(text, &references, checks)?),
            Kind::Protobuf => {
                Self::Protobuf(Box::new(protobuf::Schema::parse(text, &references, checks)?))
            }
            Kind::Other => {
                let what = "Invalid schema type: expected AVRO, JSON or PROTOBUF";
                return Err(Error::InvalidSchema(what.to_owned()));
            }
        })
    }

    /// Reads a version that is stored.
    ///
    /// # Errors
    /// It cannot be read, or refers to something that is gone.
    pub(crate) fn stored(state: &State, version: &Version) -> Result<Self, Error> {
        let mut references = version.references.to_vec();
        let referenced = Referenced::find(state, &version.subject, &mut references, Filter::All)?;
        Self::read(version.kind, &version.schema, &referenced, Checks::Stored)
    }

    /// The text that is stored.
    pub(crate) fn text(&self) -> &str {
        match self {
            Self::Avro(schema) => schema.canonical(),
            Self::Json(schema) => schema.canonical(),
            Self::Protobuf(schema) => schema.canonical(),
        }
    }

    /// The schema in the one spelling that all spellings of it share.
    ///
    /// # Errors
    /// That spelling is too large.
    pub(crate) fn normalized(self, referenced: &Referenced) -> Result<Self, Error> {
        Ok(match self {
            Self::Avro(schema) => Self::Avro(schema.normalized()?),
            Self::Json(schema) => {
                Self::read(Kind::Json, &schema.normalized(), referenced, Checks::Stored)?
            }
            Self::Protobuf(schema) => Self::Protobuf(Box::new(schema.normalized()?)),
        })
    }

    /// The text of a schema with other tags in it.
    ///
    /// # Errors
    /// It cannot be read, or what is to get tags is not there.
    pub(crate) fn with_tags(
        kind: Kind,
        text: &str,
        changes: &[TagChange<'_>],
    ) -> Result<String, Error> {
        Ok(match kind {
            Kind::Avro | Kind::Other => tags::change_avro(text, changes)?,
            Kind::Json => tags::change_json(text, changes)?,
            Kind::Protobuf => {
                protobuf::Schema::parse(text, &[], Checks::Stored)?.with_tags(changes)?
            }
        })
    }

    /// The tags in the text of a schema.
    ///
    /// # Errors
    /// It cannot be read.
    pub(crate) fn tags(kind: Kind, text: &str) -> Result<Vec<Tagged>, Error> {
        Ok(match kind {
            Kind::Avro | Kind::Other => tags::find_avro(text)?,
            Kind::Json => tags::find_json(text)?,
            Kind::Protobuf => protobuf::Schema::parse(text, &[], Checks::Stored)?.tags(),
        })
    }

    /// The text in another form, such as with its references written out. An unknown form is the
    /// usual one.
    ///
    /// # Errors
    /// That text is too large.
    pub(crate) fn formatted(&self, format: &str) -> Result<String, Error> {
        Ok(match self {
            Self::Avro(schema) if format == "resolved" => schema.resolved()?,
            Self::Protobuf(schema) if format == "serialized" => schema.serialized(),
            _ => self.text().to_owned(),
        })
    }

    /// Why this schema does not read what another one wrote.
    ///
    /// # Errors
    /// To find out takes too long.
    pub(crate) fn cannot_read(
        &self,
        writer: &Self,
        policy: Policy,
    ) -> Result<Vec<Incompatibility>, Error> {
        Ok(match (self, writer) {
            (Self::Avro(reader), Self::Avro(writer)) => reader.cannot_read(writer)?,
            (Self::Protobuf(reader), Self::Protobuf(writer)) => reader.cannot_read(writer)?,
            (Self::Json(reader), Self::Json(writer)) => {
                let policy = match policy {
                    Policy::Lenient => json_schema::Policy::Lenient,
                    Policy::Strict | Policy::Logical => json_schema::Policy::Strict,
                };
                reader.cannot_read(writer, policy)?
            }
            // Callers compare the languages first.
            _ => Vec::new(),
        })
    }

    /// A hash that is equal for schemas that are the [same](Self::same_as).
    pub(crate) fn fingerprint(&self) -> u64 {
        match self {
            Self::Avro(schema) => schema.fingerprint(),
            Self::Json(schema) => schema.fingerprint(),
            Self::Protobuf(schema) => schema.fingerprint(),
        }
    }

    /// Whether both say the same in the same words.
    pub(crate) fn same_as(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Avro(one), Self::Avro(other)) => one.equivalent(other),
            (Self::Json(one), Self::Json(other)) => one.equivalent(other),
            (Self::Protobuf(one), Self::Protobuf(other)) => one.equivalent(other),
            _ => false,
        }
    }
}
