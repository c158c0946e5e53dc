//! Fetches from Schema Registry what a converter needs.

use std::sync::Arc;

use connector::Settings;
use convert::{SchemaRequest, SchemaResponse, SchemaType};
use env::Env;
use schema_client::{Client, NewSchema, RequestError, SchemaRegistry};
use web::Credentials;
use web::client::Target;

use crate::settings::{SCHEMA_REGISTRY, WorkerSettings};

/// The Schema Registry of a converter.
pub(crate) struct Registry(Client);

impl Registry {
    /// The registry that a converter's settings name, or the worker's, or that of the worker's node.
    ///
    /// # Errors
    /// The address is none.
    pub(crate) fn new(
        env: &Env,
        converter: &Settings,
        worker: &WorkerSettings,
    ) -> Result<Self, String> {
        // The worker's login is for the worker's registry only.
        let names_own = converter.given(SCHEMA_REGISTRY.name).is_some();
        let get = |name: &str| {
            let of_worker = || worker.all.given(name).filter(|_| !names_own);
            let own = converter.given(name).or_else(of_worker);
            own.map(str::trim).filter(|value| !value.is_empty())
        };
        let url = match (get(SCHEMA_REGISTRY.name), &worker.schema_registry) {
            (None, Some(at)) => return Ok(Registry(Client::new(env, at.clone()))),
            (None, None) => "http://localhost:8081",
            (Some(url), _) => url.split(',').next().unwrap_or_default().trim(),
        };
        // The address may contain a password.
        let wrong = || {
            "schema.registry.url is not a valid URL; expected http://host:port or \
                 https://host:port"
                .to_owned()
        };
        // A name and a password may stand before the host.
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let (in_url, rest) = match rest.rsplit_once('@') {
            Some((login, rest)) => (Some(login), rest),
            None => (None, rest),
        };
        let target = Target::parse(&format!("{scheme}://{rest}")).ok_or_else(wrong)?;
        let login = ["basic.auth.user.info", "schema.registry.basic.auth.user.info"];
        let login = in_url.or_else(|| login.into_iter().find_map(get));
        let credentials = match login {
            Some(login) => Some(Credentials::parse(login).ok_or_else(|| {
                "basic.auth.user.info must have the form user:password".to_owned()
            })?),
            None => None,
        };
        let tls = target.is_tls.then(|| {
            let get = |name: &str| get(&format!("schema.registry.{name}")).map(str::to_owned);
            Arc::new(tls::Connector::new(tls::Settings::new(get)))
        });
        let at = SchemaRegistry { host: target.host, port: target.port, tls, credentials };
        Ok(Registry(Client::new(env, at).with_base_path(&target.path)))
    }

    /// Serves a request of a converter.
    pub(crate) async fn answer(
        &self,
        request: SchemaRequest,
    ) -> Result<SchemaResponse, RequestError> {
        let (id, found) = match &request {
            SchemaRequest::Schema { id } => (*id, self.0.schema(*id).await?),
            SchemaRequest::Latest { subject } => {
                let found = self.0.version(subject, "latest").await?;
                (found.id, found)
            }
            SchemaRequest::Id { subject, schema_type, schema, register, normalize } => {
                let normalize = Some(*normalize);
                let new = NewSchema { subject, schema_type: schema_type.name(), schema, normalize };
                let id = if *register {
                    self.0.register(new).await?
                } else {
                    self.0.look_up(new).await?.id
                };
                let (schema_type, schema) = (*schema_type, schema.clone());
                return Ok(SchemaResponse {
                    request,
                    id,
                    schema_type,
                    schema,
                    references: Vec::new(),
                });
            }
        };
        let schema_type = match found.schema_type.as_deref() {
            Some("JSON") => SchemaType::Json,
            Some("PROTOBUF") => SchemaType::Protobuf,
            _ => SchemaType::Avro,
        };
        let references = self.0.references(&found).await?;
        Ok(SchemaResponse { request, id, schema_type, schema: found.schema, references })
    }
}
