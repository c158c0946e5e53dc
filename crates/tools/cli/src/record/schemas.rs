//! Keys and values that are serialized with a schema of Schema Registry.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use client_core::ConsumedRecord;
use kafka_tools::error::Error;
use schema_client::{Client, Decoder, Format, ParsedSchema, Part, Registry, Style};
use system_topics::{REGISTRY, SCHEMAS};
use web::Authorization;
use wire::Str;

use super::write::is_missing;
use crate::Context;
use crate::client_file::credentials;
use crate::discovery::{Service, broker_settings};

const HINT: &str = "name it with --schema-registry";

/// Where Schema Registry is.
#[derive(Debug, clap::Args)]
pub struct RegistryOption {
    /// The URL of Schema Registry (or OTTLA_SCHEMA_REGISTRY). The default is `schema.registry.url`
    /// in `--config`, or the registry that a broker runs or uses.
    #[arg(long, global = true, env = "OTTLA_SCHEMA_REGISTRY", hide_env = true, value_name = "URL")]
    schema_registry: Option<String>,
}

impl RegistryOption {
    /// Finds the registry. `basic.auth.user.info` goes only to one that the user has named, and the
    /// Kafka client's login only to one that a node runs.
    pub(crate) async fn client(&self, context: &Context<'_>) -> Result<Client, Error> {
        let Context { env, admin, properties, .. } = context;
        let named =
            self.schema_registry.as_deref().or_else(|| properties.get("schema.registry.url"));
        let url = match named {
            Some(url) => Some(url.to_owned()),
            None => used_by_broker(context).await,
        };
        let own = if url.is_none() || credentials(properties).is_some() {
            Box::pin(Service::find(admin, properties, &REGISTRY, url.as_deref()))
                .await
                .ok()
                .flatten()
        } else {
            None
        };
        let unknown = || Error::Refused(format!("no Schema Registry is known; {HINT}"));
        let url = own.as_ref().map(|it| it.url.clone()).or(url).ok_or_else(unknown)?;
        let shares_tls = own.is_some()
            && !properties.pairs().any(|(name, _)| name.starts_with("schema.registry.ssl."));
        let setting = |name: &str| match name.strip_prefix("schema.registry.") {
            Some(short) if shares_tls && short.starts_with("ssl.") => properties.get(short),
            _ => properties.get(name).filter(|_| named.is_some() || name.contains(".ssl.")),
        };
        let client = Client::from_settings(env, &url, setting).map_err(Error::Refused)?;
        let login = own.and_then(|it| it.login).map(Authorization::from);
        Ok(client.with_default_credentials(login.as_ref()))
    }

    async fn find(&self, context: &Context<'_>) -> Result<Registry, Error> {
        Ok(self.client(context).await?.into())
    }

    /// Whether the topic's subject exists. Unlike any other request, this does not make a node's
    /// unused registry create its topics.
    pub(crate) async fn has_subject(
        &self,
        context: &Context<'_>,
        topic: &str,
        part: Part,
    ) -> Result<bool, Error> {
        let cluster = context.admin.cluster();
        let is_named =
            self.schema_registry.is_some() || context.properties.has("schema.registry.url");
        // A tenant cannot see its registry's topic.
        if !is_named
            && is_missing(cluster, &Str::from_static(SCHEMAS)).await?
            && cluster.tenant().await?.is_none()
            && used_by_broker(context).await.is_none()
        {
            return Ok(false);
        }
        let found = self.find(context).await?.by_subject(&part.subject(topic), None).await;
        Ok(found.map_err(|error| Error::Refused(error.message))?.is_some())
    }

    /// The latest schema of the topic's subject.
    pub(super) async fn latest(
        &self,
        context: &Context<'_>,
        (topic, part): (&str, Part),
    ) -> Result<Arc<ParsedSchema>, Error> {
        let subject = part.subject(topic);
        let found = self.find(context).await?.by_subject(&subject, None).await;
        let found = found.map_err(|error| Error::Refused(error.message))?;
        found.ok_or_else(|| Error::Refused(format!("subject {subject} does not exist")))
    }
}

/// The URL of the registry that a broker is set to use, which may be outside the cluster.
async fn used_by_broker(context: &Context<'_>) -> Option<String> {
    let metadata = context.admin.cluster().metadata(Some(&[])).await.ok()?;
    let broker = metadata.brokers.first()?;
    let settings = broker_settings(&context.admin, broker.node_id).await.ok()?;
    let urls = settings.iter().find(|it| &*it.name == "confluent.schema.registry.url")?;
    seen_from_here(urls.value.as_deref()?.split(',').next()?.trim(), &broker.host)
}

/// A URL in which the broker means its own host, with that host.
fn seen_from_here(url: &str, broker: &str) -> Option<String> {
    let (scheme, address) = url.split_once("://")?;
    let own = ["", "0.0.0.0", "[::]", "localhost", "127.0.0.1", "[::1]"];
    Some(match address.rsplit_once(':') {
        Some((host, port)) if own.contains(&host) && broker.contains(':') => {
            format!("{scheme}://[{broker}]:{port}")
        }
        Some((host, port)) if own.contains(&host) => format!("{scheme}://{broker}:{port}"),
        _ => url.to_owned(),
    })
}

/// Serializes JSON by a schema.
pub(super) fn encode(
    schema: &ParsedSchema,
    part: Part,
    json: &[u8],
) -> Result<Option<Bytes>, Error> {
    let refused = |what: String| Error::Refused(format!("invalid {}: {what}", part.name()));
    let json = std::str::from_utf8(json).map_err(|error| refused(error.to_string()))?;
    schema.encode(json, Style::Readable, None).map_err(|error| refused(error.message))
}

/// Why a key or value is not printed as JSON.
enum Undecoded {
    /// It is printed as it is stored.
    Stored(String),
    /// A rule for readers does not allow that either.
    Forbidden(String),
}

fn forbidden(record: &ConsumedRecord, part: Part, why: &str) -> Error {
    Error::Refused(format!(
        "cannot read the {} at partition {}, offset {}: {}",
        part.name(),
        record.partition,
        record.offset,
        crate::show::printable(why)
    ))
}

/// Decodes records. It looks for the registry when the first record names a schema.
pub(crate) struct Decoding<'a> {
    option: &'a RegistryOption,
    registry: &'a OnceLock<Result<Registry, String>>,
    decoder: Option<Decoder<'a>>,
    /// The parts for which a failure was reported.
    warned: Vec<Part>,
}

impl<'a> Decoding<'a> {
    /// `registry` is empty; it keeps the registry once that is found.
    pub(crate) fn new(
        option: &'a RegistryOption,
        registry: &'a OnceLock<Result<Registry, String>>,
    ) -> Self {
        Self { option, registry, decoder: None, warned: Vec::new() }
    }

    /// Replaces the key and the value with their JSON, where they name a schema. Returns those parts.
    ///
    /// # Errors
    /// A rule for readers forbids printing the record.
    pub(super) async fn apply(
        &mut self,
        record: &mut ConsumedRecord,
        context: &mut Context<'_>,
    ) -> Result<Vec<Part>, Error> {
        let mut decoded = Vec::new();
        for part in [Part::Key, Part::Value] {
            match self.json(record, part, context).await {
                Ok(None) => {}
                Ok(Some(json)) => {
                    let bytes = if part == Part::Key { &mut record.key } else { &mut record.value };
                    *bytes = Some(json.into());
                    decoded.push(part);
                }
                Err(Undecoded::Forbidden(why)) => return Err(forbidden(record, part, &why)),
                Err(Undecoded::Stored(why)) => self.warn(record, part, &why, context),
            }
        }
        Ok(decoded)
    }

    /// Applies the rules for readers, such as masks, and leaves the key and the value serialized.
    ///
    /// # Errors
    /// A rule for readers forbids printing the record.
    pub(crate) async fn apply_rules(
        &mut self,
        record: &mut ConsumedRecord,
        context: &mut Context<'_>,
    ) -> Result<(), Error> {
        for part in [Part::Key, Part::Value] {
            let stored = if part == Part::Key { record.key.clone() } else { record.value.clone() };
            let is_framed = |it: &Bytes| schema_client::frame(part, it, &record.headers).is_some();
            let Some(stored) = stored.filter(is_framed) else { continue };
            let decoder = match self.decoder(context).await {
                Ok(decoder) => decoder,
                Err(why) => {
                    self.warn(record, part, why, context);
                    continue;
                }
            };
            let applied =
                Box::pin(decoder.apply_rules(&record.topic, part, &stored, &record.headers)).await;
            match applied {
                Ok(None) => {}
                Ok(Some(changed)) if part == Part::Key => record.key = Some(changed),
                Ok(Some(changed)) => record.value = Some(changed),
                Err(error) if error.is_of_rule() => {
                    return Err(forbidden(record, part, &error.message));
                }
                Err(error) => self.warn(record, part, &error.message, context),
            }
        }
        Ok(())
    }

    /// Says once for each part that it is printed as it is stored.
    fn warn(&mut self, record: &ConsumedRecord, part: Part, why: &str, context: &mut Context<'_>) {
        if self.warned.contains(&part) {
            return;
        }
        self.warned.push(part);
        context.terminal.print_error(format!(
            "ottla: {}s that cannot be decoded are printed as they are stored; the first is at \
             partition {}, offset {}: {why}",
            part.name(),
            record.partition,
            record.offset
        ));
    }

    async fn json(
        &mut self,
        record: &ConsumedRecord,
        part: Part,
        context: &mut Context<'_>,
    ) -> Result<Option<String>, Undecoded> {
        let bytes = if part == Part::Key { &record.key } else { &record.value };
        let is_framed =
            |bytes: &&Bytes| schema_client::frame(part, bytes, &record.headers).is_some();
        let Some(bytes) = bytes.as_ref().filter(is_framed) else { return Ok(None) };
        let decoder =
            self.decoder(context).await.map_err(|why| Undecoded::Stored(why.to_owned()))?;
        let decoded = Box::pin(decoder.decode(&record.topic, part, bytes, &record.headers)).await;
        match decoded {
            // Only a JSON Schema's records keep the white space of their producer.
            Ok(Some(it)) if it.schema.format() == Format::JsonSchema => {
                Ok(Some(schema_client::compact(&it.json)))
            }
            Ok(decoded) => Ok(decoded.map(|it| it.json)),
            Err(error) if error.is_of_rule() => Err(Undecoded::Forbidden(error.message)),
            Err(error) => Err(Undecoded::Stored(error.message)),
        }
    }

    /// See [`Decoder::key_encodings`]. Without a registry, no key is decoded.
    pub(super) async fn key_encodings(
        &mut self,
        topic: &str,
        id: i32,
        texts: &[String],
        context: &Context<'_>,
    ) -> Option<Vec<Bytes>> {
        match self.decoder(context).await {
            Ok(decoder) => Box::pin(decoder.key_encodings(topic, id, texts)).await,
            Err(_) => Some(Vec::new()),
        }
    }

    /// Fails with the reason why there is no registry.
    async fn decoder(&mut self, context: &Context<'_>) -> Result<&mut Decoder<'a>, &'a str> {
        let registry = match self.registry.get() {
            Some(registry) => registry,
            None => {
                let found = Box::pin(self.option.find(context)).await;
                self.registry.get_or_init(|| found.map_err(|error| error.to_string()))
            }
        };
        let registry = registry.as_ref().map_err(String::as_str)?;
        Ok(self.decoder.get_or_insert_with(|| Decoder::new(registry, Style::Readable)))
    }
}

#[cfg(test)]
mod tests {
    use super::seen_from_here;

    #[test]
    fn the_brokers_localhost_is_not_ours() {
        for (url, broker, expected) in [
            ("http://localhost:8081", "kafka-1", "http://kafka-1:8081"),
            ("https://:8081", "fd00::1", "https://[fd00::1]:8081"),
            ("http://registry:8081", "kafka-1", "http://registry:8081"),
        ] {
            assert_eq!(seen_from_here(url, broker).as_deref(), Some(expected));
        }
    }
}
