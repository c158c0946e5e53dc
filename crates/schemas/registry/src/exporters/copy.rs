//! Copies schemas to another registry over its HTTP interface.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::sync::Arc;

use schema::Identity;
use schema_client::{Client, RequestError, SchemaRegistry};
use serde::Serialize;
use sorting::SharedSort as _;
use web::Method;
use web::header::HeaderName;
use web::url::encode;

use super::exporter::Info;
use crate::error::Error;
use crate::registry::Registry;
use crate::state::Version;
use crate::stored::{Kind, Metadata, Reference, RuleSet, to_string};
use crate::subject::Subject;

/// Tells the other registry who asks, as Confluent's exporters do.
const EXPORTER: HeaderName = HeaderName::from_static("confluent-schema-exporter-name");

/// Why schemas are not copied.
#[derive(Debug)]
pub(super) enum Failure {
    /// The other registry is away or busy.
    Retriable(String),
    Refused(String),
}

/// What is in the other registry of an exporter's subjects, as far as this registry knows.
#[derive(Default)]
pub(super) struct Copied {
    versions: BTreeMap<VersionKey, Exported>,
    /// Deleted here for ever, but perhaps not there.
    gone: VecDeque<VersionKey>,
    /// Subjects that take schemas with their ids.
    open: HashSet<String>,
}

/// A subject and the number of one of its versions.
type VersionKey = (Arc<str>, i32);

/// A version in the other registry.
struct Exported {
    id: i32,
    identity: Identity,
    is_deleted: bool,
}

impl Copied {
    /// With versions that were deleted here since something was copied.
    pub(super) fn without(gone: Vec<VersionKey>) -> Self {
        Self { gone: gone.into(), ..Self::default() }
    }
}

fn key_of(version: &Version) -> VersionKey {
    (Arc::clone(&version.subject), version.version)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Copy<'a> {
    id: i32,
    version: i32,
    schema_type: Kind,
    schema: &'a str,
    references: Vec<Reference>,
    #[serde(skip_serializing_if = "Option::is_none")]
    metadata: Option<&'a Metadata>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rule_set: Option<&'a RuleSet>,
}

/// The destination registry of an exporter.
pub(super) struct Destination<'a> {
    client: Client,
    /// Its host and port, for messages.
    address: String,
    info: &'a Info,
    /// The ID of this cluster.
    own: &'a str,
}

impl<'a> Destination<'a> {
    pub(super) fn new(registry: &Registry, info: &'a Info, own: &'a str) -> Result<Self, Failure> {
        let invalid = |error: Error| Failure::Refused(error.to_string());
        let (target, credentials) =
            (info.target().map_err(invalid)?, info.credentials().map_err(invalid)?);
        let address = format!("{}:{}", target.host, target.port);
        let tls = registry.settings().tls.clone().filter(|_| target.is_tls);
        if target.is_tls && tls.is_none() {
            return Err(Failure::Refused(format!(
                "{address} requires TLS, which is not configured"
            )));
        }
        let credentials = credentials.map(Into::into);
        let server = SchemaRegistry { host: target.host, port: target.port, tls, credentials };
        let mut client = Client::new(registry.cluster().env(), server).with_base_path(&target.path);
        // A name that is not a valid header value is left out.
        if let Ok(name) = info.name.parse() {
            client = client.with_header(EXPORTER, name);
        }
        Ok(Self { client, address, info, own })
    }

    /// Makes the other registry have these versions. They come in the order of their ids: what a
    /// schema refers to is registered before it, and deleted after it.
    pub(super) async fn copy(
        &self,
        versions: Vec<Arc<Version>>,
        copied: &mut Copied,
    ) -> Result<(), Failure> {
        self.delete_copies(&versions, copied).await?;
        self.delete_for_ever(&versions, copied).await?;
        for version in &versions {
            let there = copied.versions.get(&key_of(version));
            let is_same = |there: &Exported| {
                there.identity == version.identity && there.is_deleted == version.is_deleted
            };
            if there.is_some_and(is_same) {
                continue;
            }
            let subject = self.info.renamed(&version.subject, self.own);
            if !copied.open.contains(&subject) {
                self.open(&subject).await?;
                copied.open.insert(subject.clone());
            }
            self.register(&subject, version).await?;
            let there = Exported { id: version.id, identity: version.identity, is_deleted: false };
            copied.versions.insert(key_of(version), there);
        }
        self.delete_copies(&versions, copied).await
    }

    /// Deletes what is deleted here, but not for ever.
    async fn delete_copies(
        &self,
        versions: &[Arc<Version>],
        copied: &mut Copied,
    ) -> Result<(), Failure> {
        for version in versions.iter().rev().filter(|version| version.is_deleted) {
            let there = copied.versions.get_mut(&key_of(version));
            if let Some(there) = there.filter(|there| !there.is_deleted) {
                let subject = self.info.renamed(&version.subject, self.own);
                self.delete(&subject, version.version, false).await?;
                there.is_deleted = true;
            }
        }
        Ok(())
    }

    /// Deletes what is no longer here.
    async fn delete_for_ever(
        &self,
        versions: &[Arc<Version>],
        copied: &mut Copied,
    ) -> Result<(), Failure> {
        let here: HashMap<VersionKey, i32> =
            versions.iter().map(|version| (key_of(version), version.id)).collect();
        // A number can be given again when its whole subject was deleted.
        let lost =
            copied.versions.iter().filter(|(key_of, there)| here.get(key_of) != Some(&there.id));
        let mut lost: Vec<_> = lost.map(|(key_of, there)| (there.id, key_of.clone())).collect();
        lost.shared_sort_by(|a, b| b.cmp(a));
        copied.gone.extend(lost.into_iter().map(|(_, key_of)| key_of));
        while let Some(key_of) = copied.gone.front() {
            let (subject, version) = key_of;
            if self.info.takes(subject) {
                let renamed = self.info.renamed(subject, self.own);
                self.delete(&renamed, *version, false).await?;
                self.delete(&renamed, *version, true).await?;
            }
            copied.versions.remove(key_of);
            copied.gone.pop_front();
        }
        Ok(())
    }

    /// Lets a subject take schemas with the ids and versions that they have here.
    async fn open(&self, subject: &str) -> Result<(), Failure> {
        let path = format!("/mode/{}?force=true", encode(subject));
        self.send(Method::PUT, &path, r#"{"mode":"IMPORT"}"#.to_owned()).await
    }

    async fn register(&self, subject: &str, version: &Version) -> Result<(), Failure> {
        let references = version.references.iter().map(|reference| {
            let target = Subject::read(&reference.subject).within(&version.subject).qualified();
            Reference { subject: self.info.renamed(&target, self.own), ..reference.clone() }
        });
        let copy = Copy {
            id: version.id,
            version: version.version,
            schema_type: version.kind,
            schema: &version.schema,
            references: references.collect(),
            metadata: version.metadata.as_deref(),
            rule_set: version.rule_set.as_deref(),
        };
        let path = format!("/subjects/{}/versions", encode(subject));
        self.send(Method::POST, &path, to_string(&copy)).await
    }

    async fn delete(&self, subject: &str, version: i32, permanent: bool) -> Result<(), Failure> {
        let query = if permanent { "?permanent=true" } else { "" };
        let path = format!("/subjects/{}/versions/{version}{query}", encode(subject));
        // It may be deleted already.
        match self.client.send(Method::DELETE, &path, String::new()).await {
            Err(error) if error.status() != Some(404) => Err(self.failure("DELETE", &path, &error)),
            _ => Ok(()),
        }
    }

    async fn send(&self, method: Method, path: &str, body: String) -> Result<(), Failure> {
        let sent = self.client.send(method.clone(), path, body).await;
        sent.map(drop).map_err(|error| self.failure(method.as_str(), path, &error))
    }

    fn failure(&self, method: &str, path: &str, error: &RequestError) -> Failure {
        let message = match error.status() {
            Some(_) => format!("{}: {method} {path}: {error}", self.address),
            None => error.to_string(),
        };
        let is_retriable = error.is_retriable() || error.status() == Some(429);
        if is_retriable { Failure::Retriable(message) } else { Failure::Refused(message) }
    }
}
