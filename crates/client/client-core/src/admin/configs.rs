//! Describes and changes configurations.

use wire::extension::tag::PUBLIC_SOURCES;
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::describe_configs_response::DescribeConfigsResourceResult;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
    ListConfigResourcesRequest,
};
use wire::{ApiKey, ErrorCode, Str};

use super::{Admin, TOPIC_RESOURCE};
use crate::CallFuture;
use crate::connection::Connection;
use crate::error::{Error, check};

/// A configuration as the server describes it.
pub type ConfigEntry = DescribeConfigsResourceResult;

/// A change of a configuration. The numbers of the variants are those in requests.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigChange {
    Set(Str),
    /// Removes the value, so that the default applies.
    Delete,
    /// Adds entries to a list.
    Append(Str),
    /// Removes entries from a list.
    Subtract(Str),
}

impl ConfigChange {
    fn code(&self) -> i8 {
        match self {
            Self::Set(_) => 0,
            Self::Delete => 1,
            Self::Append(_) => 2,
            Self::Subtract(_) => 3,
        }
    }

    fn value(self) -> Option<Str> {
        match self {
            Self::Set(value) | Self::Append(value) | Self::Subtract(value) => Some(value),
            Self::Delete => None,
        }
    }
}

/// A resource that can have configurations.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    /// 2 topic, 4 broker, 8 logger of a broker, 16 client metrics, 32 group.
    pub kind: i8,
    /// Empty for the defaults of all brokers.
    pub name: Str,
}

/// The resource types of brokers and of their loggers.
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;

const ENCRYPTION_KEY: &str = "encryption.key";

/// The configurations of one resource, or why it has none.
type DescribedConfigs = Result<Vec<ConfigEntry>, Error>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Detail {
    Synonyms,
    PublicSynonyms,
    Documentation,
}

impl Admin {
    /// Connects to the server that must handle the request: a broker itself describes and changes
    /// its own configurations.
    async fn connection_for(&self, kind: i8, name: &Str) -> Result<Connection, Error> {
        match name.parse::<i32>() {
            Ok(id) if kind == BROKER || kind == BROKER_LOGGER => {
                if self.cluster.config().controllers {
                    self.controller(id).await
                } else {
                    self.cluster.broker(id).await
                }
            }
            _ => self.cluster.control().await,
        }
    }

    async fn controller(&self, id: i32) -> Result<Connection, Error> {
        let nodes = self.describe_cluster(false).await?.brokers;
        let node = nodes.into_iter().find(|node| node.broker_id == id);
        let unknown = || Error::refused(ErrorCode::BrokerNotAvailable.code(), None);
        let node = node.ok_or_else(unknown)?;
        self.cluster.to(&node.host, u16::try_from(node.port).map_err(|_| unknown())?).await
    }

    /// Returns the configurations of resources of one type, such as
    /// [`TOPIC_RESOURCE`].
    ///
    /// # Errors
    /// The whole request failed.
    pub fn describe_configs<'a>(
        &'a self,
        resource_type: i8,
        names: &'a [Str],
    ) -> CallFuture<'a, Vec<(Str, DescribedConfigs)>> {
        Box::pin(async move {
            let request = describe(resource_type, names, None);
            Ok(described(self.cluster.call_control_once(&request).await?))
        })
    }

    /// Returns the named configurations of resources of one type, from `broker` or else from any.
    ///
    /// # Errors
    /// The whole request failed.
    pub fn describe_named_configs<'a>(
        &'a self,
        broker: Option<i32>,
        kind: i8,
        names: &'a [Str],
        keys: &'a [Str],
    ) -> CallFuture<'a, Vec<(Str, DescribedConfigs)>> {
        Box::pin(async move {
            let request = describe(kind, names, Some(keys));
            Ok(described(match broker {
                Some(id) => self.cluster.broker(id).await?.call(&request).await?,
                None => self.cluster.call(&request).await?,
            }))
        })
    }

    /// Returns the setting that encrypts a new topic like the first of these existing ones that is
    /// encrypted at rest. Describe on the topics is enough, except with Apache Kafka and older
    /// brokers. A topic that the client may not describe does not count, and is logged.
    ///
    /// # Errors
    /// The request failed, or a topic does not exist.
    pub fn encryption_of<'a>(&'a self, topics: &'a [Str]) -> CallFuture<'a, Option<(Str, Str)>> {
        let describe = move || async move {
            let (mut denied, keys) = (Vec::new(), [Str::from_static(ENCRYPTION_KEY)]);
            let request = describe(TOPIC_RESOURCE, topics, Some(&keys[..]));
            for (topic, entries) in described(self.cluster.call_control_once(&request).await?) {
                let entries = match entries {
                    Err(Error::Refused { code: ErrorCode::TopicAuthorizationFailed, .. }) => {
                        denied.push(topic.to_string());
                        continue;
                    }
                    entries => entries?,
                };
                let entry = entries.into_iter().find(|entry| *entry.name == *ENCRYPTION_KEY);
                if let Some(key) = entry.and_then(|it| it.value).filter(|key| !key.is_empty()) {
                    return Ok(Some((Str::from_static(ENCRYPTION_KEY), key)));
                }
            }
            if !denied.is_empty() {
                tracing::warn!(
                    "cannot tell whether these topics are encrypted at rest, so topics derived from \
                     them inherit no key; grant DescribeConfigs on: {}",
                    denied.join(", ")
                );
            }
            Ok(None)
        };
        Box::pin(async move {
            if topics.is_empty() { Ok(None) } else { self.cluster.retrying(describe).await }
        })
    }

    /// Returns the configurations of one resource with the sources of their values.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_config_synonyms<'a>(
        &'a self,
        kind: i8,
        name: &'a Str,
    ) -> CallFuture<'a, Vec<ConfigEntry>> {
        self.describe_one(kind, name, Detail::Synonyms)
    }

    /// The same as other clients get it: what the cluster has set itself has the source of a default.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_public_configs<'a>(
        &'a self,
        kind: i8,
        name: &'a Str,
    ) -> CallFuture<'a, Vec<ConfigEntry>> {
        self.describe_one(kind, name, Detail::PublicSynonyms)
    }

    /// Returns the configurations of one resource with their sources and documentation.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn describe_documented_configs<'a>(
        &'a self,
        kind: i8,
        name: &'a Str,
    ) -> CallFuture<'a, Vec<ConfigEntry>> {
        self.describe_one(kind, name, Detail::Documentation)
    }

    fn describe_one<'a>(
        &'a self,
        kind: i8,
        name: &'a Str,
        detail: Detail,
    ) -> CallFuture<'a, Vec<ConfigEntry>> {
        Box::pin(async move {
            let connection = self.connection_for(kind, name).await?;
            let mut request = describe(kind, std::slice::from_ref(name), None);
            request.include_synonyms = true;
            request.include_documentation = detail == Detail::Documentation;
            // Earlier versions have no tagged fields.
            if detail == Detail::PublicSynonyms
                && connection.version(ApiKey::DescribeConfigs, 4)? == 4
            {
                request.unknown_tagged_fields.push(PUBLIC_SOURCES, bytes::Bytes::new());
            }
            let found = described(connection.call(&request).await?);
            found.into_iter().next().map_or(Ok(Vec::new()), |(_, entries)| entries)
        })
    }

    /// Changes configurations of one resource and keeps its others.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn alter_configs<'a>(
        &'a self,
        resource_type: i8,
        name: &'a Str,
        changes: Vec<(Str, ConfigChange)>,
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            let connection = self.connection_for(resource_type, name).await?;
            alter(&connection, resource_type, name, changes).await
        })
    }

    /// Changes configurations of a broker that is down and cannot do it itself. If another broker
    /// does not forward the change, it goes to the active controller, which clients may not reach.
    ///
    /// # Errors
    /// The controller cannot be reached, or rejects the request.
    pub fn alter_configs_of_absent_broker(
        &self,
        broker: i32,
        changes: Vec<(Str, ConfigChange)>,
    ) -> CallFuture<'_, ()> {
        Box::pin(async move {
            let name = Str::from(broker.to_string());
            let forwarded = async {
                alter(&self.cluster.control().await?, BROKER, &name, changes.clone()).await
            };
            if forwarded.await.is_ok() {
                return Ok(());
            }
            let quorum = self.describe_quorum().await?;
            let leader =
                quorum.nodes.into_iter().find(|node| node.node_id == quorum.state.leader_id);
            let mut result = Err(Error::refused(ErrorCode::LeaderNotAvailable.code(), None));
            for listener in leader.into_iter().flat_map(|node| node.listeners) {
                let altered = async {
                    let connection = self.cluster.to(&listener.host, listener.port).await?;
                    alter(&connection, BROKER, &name, changes.clone()).await
                };
                result = altered.await;
                if result.is_ok() {
                    break;
                }
            }
            result
        })
    }

    /// Returns the resources of these types that have their own configurations. An empty list means
    /// all types.
    ///
    /// # Errors
    /// The server rejects the request.
    pub fn list_config_resources<'a>(
        &'a self,
        kinds: &'a [i8],
    ) -> CallFuture<'a, Vec<ConfigResource>> {
        Box::pin(async move {
            let request = ListConfigResourcesRequest {
                resource_types: kinds.to_vec(),
                ..ListConfigResourcesRequest::default()
            };
            let response = self.cluster.call_control_once(&request).await?;
            check(response.error_code, None)?;
            let resources = response.config_resources.into_iter().map(|resource| ConfigResource {
                kind: resource.resource_type,
                name: resource.resource_name,
            });
            Ok(resources.collect())
        })
    }
}

async fn alter(
    connection: &Connection,
    resource_type: i8,
    name: &Str,
    changes: Vec<(Str, ConfigChange)>,
) -> Result<(), Error> {
    let change = |(name, change): (Str, ConfigChange)| AlterableConfig {
        name,
        config_operation: change.code(),
        value: change.value(),
        ..AlterableConfig::default()
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type,
            resource_name: name.clone(),
            configs: changes.into_iter().map(change).collect(),
            ..AlterConfigsResource::default()
        }],
        ..IncrementalAlterConfigsRequest::default()
    };
    let response = connection.call(&request).await?;
    for result in response.responses {
        check(result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}

impl Connection {
    /// Returns the named configurations of one resource, as this server has them.
    ///
    /// # Errors
    /// The request failed, or the server rejects it.
    pub fn configs(&self, kind: i8, name: Str, keys: Vec<Str>) -> CallFuture<'_, Vec<ConfigEntry>> {
        Box::pin(async move {
            let request = describe(kind, &[name], Some(&keys));
            let found = described(self.call(&request).await?);
            found.into_iter().next().map_or(Ok(Vec::new()), |(_, entries)| entries)
        })
    }
}

fn describe(resource_type: i8, names: &[Str], keys: Option<&[Str]>) -> DescribeConfigsRequest {
    let resource = |name: &Str| DescribeConfigsResource {
        resource_type,
        resource_name: name.clone(),
        configuration_keys: keys.map(<[Str]>::to_vec),
        ..DescribeConfigsResource::default()
    };
    DescribeConfigsRequest { resources: names.iter().map(resource).collect(), ..Default::default() }
}

fn described(response: DescribeConfigsResponse) -> Vec<(Str, DescribedConfigs)> {
    let results = response.results.into_iter().map(|result| {
        let checked = check(result.error_code, result.error_message.as_deref());
        (result.resource_name, checked.map(|()| result.configs))
    });
    results.collect()
}
