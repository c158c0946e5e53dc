//! Finds the schema that a produce request selects.

use std::sync::Arc;
use std::time::Duration;

use schema::framing::{Part, SchemaId};
use serde_json::Value;

use crate::client::NewSchema;
use crate::{Error, Format, ParsedSchema, Registry, SubjectNames, subject};

/// How long the latest version of a subject counts as that.
const LATEST_TTL: Duration = Duration::from_secs(10);

/// Which schema a request means. Without any field it is the latest of the topic's subject.
#[derive(Clone, Debug, Default)]
pub struct SchemaSelector {
    /// The language that the schema must have. That of `schema` is Avro by default.
    pub format: Option<Format>,
    pub subject: Option<String>,
    pub subject_name_strategy: Option<String>,
    pub schema_id: Option<i32>,
    /// A number or `latest`.
    pub schema_version: Option<Value>,
    pub schema: Option<String>,
}

/// A version of a subject.
#[derive(Debug)]
pub struct SubjectVersion {
    pub subject: String,
    pub version: Option<i32>,
    id: i32,
}

/// One schema of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Selected {
    Latest,
    Version(i32),
    Id(i32),
    /// The schema type and the text.
    Text(&'static str, String),
}

impl SchemaSelector {
    fn selected(&self) -> Result<Selected, Error> {
        match (self.schema_id, &self.schema_version, &self.schema) {
            (None, None, None) => Ok(Selected::Latest),
            (Some(id), None, None) => Ok(Selected::Id(id)),
            (None, None, Some(text)) => Ok(Selected::Text(schema_type(self.format), text.clone())),
            (None, Some(version), None) => {
                let text = version.as_str().map_or_else(|| version.to_string(), str::to_owned);
                match text.parse() {
                    Ok(version @ 1..) => Ok(Selected::Version(version)),
                    _ if text == "latest" || text == "-1" => Ok(Selected::Latest),
                    _ => Err(Error::bad_request(format!(
                        "schema_version must be a positive integer or \"latest\", not {version}"
                    ))),
                }
            }
            _ => Err(Error::bad_request("give only one of a schema ID, a version and a schema")),
        }
    }

    fn strategy(&self) -> Result<SubjectNames, Error> {
        match self.subject_name_strategy.as_deref() {
            None | Some("TOPIC_NAME") => Ok(SubjectNames::OfTopic),
            Some("RECORD_NAME") => Ok(SubjectNames::OfRecord),
            Some("TOPIC_RECORD_NAME") => Ok(SubjectNames::OfBoth),
            Some(other) => Err(Error::bad_request(format!(
                "unknown subject_name_strategy {other}; expected TOPIC_NAME, RECORD_NAME or \
                 TOPIC_RECORD_NAME"
            ))),
        }
    }
}

impl Registry {
    /// The schema that a request selects for the keys or values of a topic, and its subject.
    ///
    /// # Errors
    /// The selector is contradictory, the subject has no such schema, or the registry fails.
    pub async fn select(
        &self,
        (topic, part): (&str, Part),
        selector: &SchemaSelector,
    ) -> Result<(Arc<ParsedSchema>, Arc<SubjectVersion>), Error> {
        let (selected, strategy) = (selector.selected()?, selector.strategy()?);
        let subject = match &selector.subject {
            Some(subject) => subject.clone(),
            None if strategy == SubjectNames::OfTopic => part.subject(topic),
            None => strategy.subject(topic, part, &self.record_name(&selected).await?),
        };
        let key = (subject, selected);
        let is_fresh = |when| self.env().now().saturating_duration_since(when) < LATEST_TTL;
        let place = match self.selections.get(&key) {
            Some((place, when)) if key.1 != Selected::Latest || is_fresh(when) => place,
            _ => {
                // An ID is also accepted from the subjects of the other two strategies, because API
                // v2 has no way to name one.
                let is_open =
                    selector.subject.is_none() && selector.subject_name_strategy.is_none();
                let place = Arc::new(self.place(&key.0, &key.1, is_open.then_some(topic)).await?);
                self.selections.insert(key, (Arc::clone(&place), self.env().now()));
                place
            }
        };
        let schema = self.by_id(SchemaId::Id(place.id), Some(&place.subject)).await?;
        if let Some(format) = selector.format.filter(|format| *format != schema.format()) {
            let (id, found, wanted) = (schema.id, schema.format().name(), format.name());
            return Err(Error::new(42207, format!("schema {id} is {found}, not {wanted}")));
        }
        Ok((schema, place))
    }

    async fn record_name(&self, selected: &Selected) -> Result<String, Error> {
        let name = match selected {
            Selected::Id(id) => self.by_id(SchemaId::Id(*id), None).await?.record_name(),
            Selected::Text(kind, text) => ParsedSchema::unregistered(kind, text)?.record_name(),
            _ => {
                let what = "this subject_name_strategy requires a schema, a schema_id or a subject";
                return Err(Error::bad_request(what));
            }
        };
        name.ok_or_else(|| Error::bad_request("the schema has no name"))
    }

    async fn place(
        &self,
        subject: &str,
        selected: &Selected,
        open_topic: Option<&str>,
    ) -> Result<SubjectVersion, Error> {
        let client = self.client();
        let found = match selected {
            Selected::Id(id) => return self.place_of_id(*id, subject, open_topic).await,
            Selected::Text(schema_type, schema) => {
                let new = NewSchema { subject, schema_type, schema, normalize: None };
                let id = client.register(new).await?;
                // A user who may register a schema need not be authorized to look it up.
                let version = client.look_up(new).await.ok().map(|found| found.version);
                return Ok(SubjectVersion { subject: subject.to_owned(), version, id });
            }
            Selected::Version(version) => client.version(subject, &version.to_string()).await?,
            Selected::Latest => client.version(subject, "latest").await?,
        };
        // The subject differs from the one that was asked for if that is an alias.
        let subject = found.subject.unwrap_or_else(|| subject.to_owned());
        Ok(SubjectVersion { subject, version: Some(found.version), id: found.id })
    }

    async fn place_of_id(
        &self,
        id: i32,
        wanted: &str,
        open_topic: Option<&str>,
    ) -> Result<SubjectVersion, Error> {
        let versions = self.client().versions_of(id, Some(wanted)).await?;
        let find = |wanted: &str| {
            let mut all = versions.iter();
            all.find(|(subject, _)| subject::name(subject) == subject::name(wanted))
        };
        let mut found = find(wanted);
        if let (None, Some(topic)) = (found, open_topic)
            && let Some(name) = self.by_id(SchemaId::Id(id), None).await?.record_name()
        {
            found = find(&name).or_else(|| find(&format!("{topic}-{name}")));
        }
        let (subject, version) = found.ok_or_else(|| {
            Error::new(42207, format!("schema {id} is not registered under subject '{wanted}'"))
        })?;
        Ok(SubjectVersion { subject: subject.clone(), version: Some(*version), id })
    }
}

fn schema_type(format: Option<Format>) -> &'static str {
    match format {
        Some(Format::JsonSchema) => "JSON",
        Some(Format::Protobuf) => "PROTOBUF",
        _ => "AVRO",
    }
}
