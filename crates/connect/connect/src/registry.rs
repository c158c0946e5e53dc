//! Fetches from Schema Registry what a converter needs.

use std::sync::Arc;

use connector::Settings;
use convert::{SchemaRequest, SchemaResponse, SchemaType};
use env::Env;
use schema_client::{Client, NewSchema, ParsedSchema, RequestError, SchemaRegistry, WriterId};

use crate::settings::{SCHEMA_REGISTRY, WorkerSettings};

/// The Schema Registry of a converter.
pub(crate) struct Registry {
    client: Client,
    /// Whether the schemas are those of a database's tables.
    pub(crate) follows_database: bool,
    /// False for the default address, which only a converter that needs a schema may try.
    pub(crate) is_configured: bool,
}

impl Registry {
    pub(crate) fn of(client: Client) -> Self {
        Registry { client, follows_database: false, is_configured: true }
    }

    /// The registry that a converter's settings name, or the worker's, or that of the worker's node.
    ///
    /// # Errors
    /// The address is none.
    pub(crate) fn new(
        env: &Env,
        (connector, converter): (&Settings, &Settings),
        worker: &WorkerSettings,
    ) -> Result<Self, String> {
        let owner =
            worker.owner(|name| connector.given(name)).map_err(|error| error.to_string())?;
        let mut urls =
            [converter, &worker.all].into_iter().filter_map(|it| it.given(SCHEMA_REGISTRY.name));
        let is_of_node =
            worker.tenancy.is_some() || urls.next().is_none_or(|url| url.trim().is_empty());
        let has_owner = owner.is_some() && owner != worker.owner_without_login;
        if let Some(owner) = owner.as_ref().filter(|_| is_of_node) {
            let at = worker.schema_registry.clone().ok_or("the node runs no Schema Registry")?;
            let login =
                at.credentials.as_ref().and_then(|own| client_core::impersonating(own, owner));
            let login = login.ok_or("the node has no password for its Schema Registry")?;
            return Ok(Registry::of(Client::new(
                env,
                SchemaRegistry { credentials: Some(login), ..at },
            )));
        }
        // The worker's login is for the worker's registry only.
        let names_own = converter.given(SCHEMA_REGISTRY.name).is_some();
        let get = |name: &str| {
            // A connector with an owner inherits no login, also not through the worker's converter.
            let is_login = name.contains(".auth.") || name.contains("ssl.key");
            if has_owner && is_login {
                let is_own = |value: &&str| {
                    connector.values().iter().any(|(key, own)| key.ends_with(name) && own == value)
                };
                return converter.given(name).filter(is_own).map(str::trim);
            }
            let of_worker = || worker.all.given(name).filter(|_| !names_own);
            let own = converter.given(name).or_else(of_worker);
            own.map(str::trim).filter(|value| !value.is_empty())
        };
        let url = match (get(SCHEMA_REGISTRY.name), &worker.schema_registry) {
            (None, Some(at)) => return Ok(Registry::of(Client::new(env, at.clone()))),
            (None, None) => "http://localhost:8081",
            (Some(urls), _) => urls,
        };
        // The URL of the node's own registry gets the same login as no URL.
        let of_node = worker.schema_registry.as_ref().and_then(|at| at.credentials.as_ref());
        let login = match &owner {
            Some(owner) => of_node.and_then(|own| client_core::impersonating(own, owner)),
            None => of_node.cloned(),
        };
        let client =
            Client::from_settings(env, url, get)?.with_local(worker.local_registry.clone());
        let registry = Registry::of(client.with_local_credentials(login.as_ref()));
        Ok(Registry { is_configured: get(SCHEMA_REGISTRY.name).is_some(), ..registry })
    }

    /// Returns the version of a schema in the subject that was asked for, or else in its first one.
    ///
    /// # Errors
    /// The registry is unavailable. Records can be read without a version, so other errors are logged.
    pub(crate) async fn version(&self, of: &SchemaResponse) -> Result<Option<i32>, RequestError> {
        let SchemaRequest::Schema { subject, .. } = &of.request else { return Ok(None) };
        let all = match self.client.versions_of(of.id, subject.as_deref()).await {
            Err(error) if !error.is_retriable() && !matches!(error.status(), Some(408 | 429)) => {
                tracing::warn!("schema.compatibility does not apply to schema {}: {error}", of.id);
                return Ok(None);
            }
            all => all?,
        };
        let own = all.iter().find(|(name, _)| Some(name) == subject.as_ref());
        Ok(own.or_else(|| all.first()).map(|(_, version)| *version))
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// Serves a request of a converter. A writer also gets the schema if it must apply its rules.
    pub(crate) async fn answer(
        &self,
        request: SchemaRequest,
    ) -> Result<(SchemaResponse, Option<Arc<ParsedSchema>>), RequestError> {
        let (found, rules) = match &request {
            SchemaRequest::Schema { id, subject } => {
                (self.client.schema(*id, subject.as_deref()).await?, None)
            }
            SchemaRequest::Latest { subject } => {
                // Only writers ask for it.
                let latest = self.client.version(subject, "latest").await?;
                let rules = Box::pin(self.client.writer_rules(&latest)).await?;
                (latest, rules)
            }
            SchemaRequest::Id { subject, schema_type, schema, register, normalize } => {
                let normalize = Some(*normalize);
                let new = NewSchema { subject, schema_type: schema_type.name(), schema, normalize };
                if self.follows_database && *register {
                    Box::pin(crate::migration::end_left_waiver(&self.client, subject)).await?;
                }
                let WriterId { id, rules } = match self.client.writer(new, *register).await {
                    Err(error) if self.follows_database && error.status() == Some(409) => {
                        Box::pin(crate::migration::register(&self.client, new, error)).await?
                    }
                    other => other?,
                };
                let (schema_type, schema) = (*schema_type, schema.clone());
                let references = Vec::new();
                return Ok((
                    SchemaResponse { request, id, schema_type, schema, references },
                    rules,
                ));
            }
        };
        let schema_type = match found.schema_type.as_deref() {
            Some("JSON") => SchemaType::Json,
            Some("PROTOBUF") => SchemaType::Protobuf,
            _ => SchemaType::Avro,
        };
        let references = self.client.references(&found).await?;
        let (id, schema) = (found.id, found.schema);
        Ok((SchemaResponse { request, id, schema_type, schema, references }, rules))
    }
}
