//! Fetches and parses schemas, with a cache.

use std::sync::Arc;

use env::{Env, Instant};
use schema::framing::SchemaId;

use crate::cache::Cache;
use crate::client::{Client, Schema};
use crate::error::Error;
use crate::select::Selected;
use crate::server::SchemaRegistry;
use crate::{ParsedSchema, ReadRules, SubjectVersion};

/// A schema as a record names it, and the subject that tells in which context to look.
pub(crate) type SchemaKey = (SchemaId, Option<String>);

/// A Schema Registry, and what is known of it.
pub struct Registry {
    client: Client,
    schemas: Cache<SchemaKey, Arc<ParsedSchema>>,
    /// By subject and what was asked for, with the time of the response.
    pub(crate) selections: Cache<(String, Selected), (Arc<SubjectVersion>, Instant)>,
    pub(crate) read_rules: ReadRules,
}

impl From<Client> for Registry {
    fn from(client: Client) -> Self {
        let read_rules = ReadRules::new(client.env());
        Self { client, schemas: Cache::default(), selections: Cache::default(), read_rules }
    }
}

impl Registry {
    /// Sends no request yet.
    pub fn new(env: &Env, server: impl Into<SchemaRegistry>) -> Self {
        Client::new(env, server.into()).into()
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn env(&self) -> &Env {
        self.client.env()
    }

    /// A schema that [`Registry::by_id`] has fetched.
    pub(crate) fn cached(&self, id: SchemaId, subject: Option<&str>) -> Option<Arc<ParsedSchema>> {
        self.schemas.get(&(id, subject.map(str::to_owned)))
    }

    /// The schema with an ID or GUID; see [`Client::schema`].
    ///
    /// # Errors
    /// The registry fails, or has no such schema.
    pub async fn by_id(
        &self,
        id: SchemaId,
        subject: Option<&str>,
    ) -> Result<Arc<ParsedSchema>, Error> {
        if let Some(schema) = self.cached(id, subject) {
            return Ok(schema);
        }
        let schema = self.parse(&self.client.schema(id, subject).await?).await?;
        self.schemas.insert((id, subject.map(str::to_owned)), Arc::clone(&schema));
        Ok(schema)
    }

    /// A version of a subject, by default the latest. It is fetched for each call. `None` if there
    /// is no such subject or version.
    ///
    /// # Errors
    /// The registry fails.
    pub async fn by_subject(
        &self,
        subject: &str,
        version: Option<i32>,
    ) -> Result<Option<Arc<ParsedSchema>>, Error> {
        let version = version.map_or_else(|| "latest".to_owned(), |version| version.to_string());
        match self.client.version(subject, &version).await {
            Err(error) if error.status() == Some(404) => Ok(None),
            found => self.parse(&found?).await.map(Some),
        }
    }

    pub(crate) async fn parse(&self, found: &Schema) -> Result<Arc<ParsedSchema>, Error> {
        let references = self.client.references(found).await?;
        Ok(Arc::new(ParsedSchema::parse(found, &references, self.env().clock())?))
    }
}
