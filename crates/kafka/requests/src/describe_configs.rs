//! DescribeConfigs: the same on broker and controller listeners.

use std::collections::HashSet;

use config::{
    DynamicSettings, ENCRYPTION_KEY, Entry, Query, RequestError, ServerConfig,
    describe_client_metrics,
};
use metadata::controller::{Error, Reason, validate_topic_name};
use metadata::{ConfigMap, Image, ResourceType, Tenant};
use security::{Operation, Resource};
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use wire::{ErrorCode, Str};

use crate::context::RequestContext;
use crate::error_map;
use crate::tenant::visible_broker_setting;

const DEFAULT_FACTOR: &str = "default.replication.factor";

fn strings(configs: Option<&ConfigMap>) -> DynamicSettings {
    let pairs = configs.into_iter().flatten();
    pairs.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

/// Describes configurations as a node with this configuration sees them.
///
/// `special` can supply the result for a resource, such as BROKER_LOGGER, whose log levels belong
/// to the process. Its broker results are not filtered for tenants here.
pub fn describe_configs(
    context: &RequestContext,
    server: &ServerConfig,
    image: &Image,
    request: &DescribeConfigsRequest,
    special: impl Fn(&DescribeConfigsResource) -> Option<DescribeConfigsResult>,
) -> DescribeConfigsResponse {
    // Deduplicate: a request can name a broker millions of times, and each full result is large.
    let mut whole = HashSet::new();
    let resources = request.resources.iter().filter(|resource| {
        let key = (resource.resource_type, &resource.resource_name);
        resource.configuration_keys.is_some() || whole.insert(key)
    });
    let mut bytes = 0;
    let results = resources.map(|resource| {
        if bytes > ANSWER_BYTES_MAX {
            return too_much(resource);
        }
        let result =
            denied(context, resource).or_else(|| special(resource)).unwrap_or_else(
                || match context.access.tenant() {
                    Some(tenant) if resource.resource_type == ResourceType::Broker.code() => {
                        of_broker_for(tenant, result(server, image, resource, request))
                    }
                    _ => result(server, image, resource, request),
                },
            );
        bytes += size(&result);
        result
    });
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

/// The ACL resource for a config resource.
pub fn config_resource(resource_type: ResourceType, name: &str) -> Resource<'_> {
    match resource_type {
        ResourceType::Topic => Resource::Topic(name),
        ResourceType::Group => Resource::Group(name),
        ResourceType::Broker | ResourceType::BrokerLogger | ResourceType::ClientMetrics => {
            Resource::Cluster
        }
    }
}

/// The error result, if the client may not describe the resource's configs.
fn denied(
    context: &RequestContext,
    resource: &DescribeConfigsResource,
) -> Option<DescribeConfigsResult> {
    let resource_type = ResourceType::from_code(resource.resource_type)?;
    let asked = config_resource(resource_type, &resource.resource_name);
    let error = asked.denied();
    // Dashboards poll the reports for every user, and leave out what they do not get.
    let is_report =
        matches!(resource.configuration_keys.as_deref(), Some([key]) if key.starts_with("ottla."));
    // Whoever copies a topic's records has to know its key, or the copy would not be encrypted.
    // And a job has to know whether its input was restored.
    let is_for_readers = matches!(
        resource.configuration_keys.as_deref(),
        Some([key]) if *key == ENCRYPTION_KEY || *key == system_topics::origin::KEY
    );
    let is_allowed = match resource_type {
        ResourceType::Topic
            if is_for_readers && context.may_unlogged(Operation::Describe, asked) =>
        {
            true
        }
        ResourceType::Broker if is_report => {
            context.may_on_own_cluster_unlogged(Operation::DescribeConfigs)
        }
        ResourceType::Group if is_report => context.may_unlogged(Operation::DescribeConfigs, asked),
        ResourceType::Broker => context.may_on_own_cluster(Operation::DescribeConfigs),
        _ => context.may(Operation::DescribeConfigs, asked),
    };
    (!is_allowed).then(|| DescribeConfigsResult {
        error_code: error.code(),
        error_message: Some(Str::from(error.text())),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..DescribeConfigsResult::default()
    })
}

/// Keeps only the broker configs that a tenant may see, and marks them read-only.
fn of_broker_for(tenant: &Tenant, mut result: DescribeConfigsResult) -> DescribeConfigsResult {
    let rename = |name: &mut Str| {
        visible_broker_setting(tenant, name).map(|visible| *name = Str::from(visible)).is_some()
    };
    result.configs.retain_mut(|entry| {
        entry.read_only = true;
        entry.synonyms.retain_mut(|synonym| rename(&mut synonym.name));
        rename(&mut entry.name)
    });
    result
}

/// Bytes of memory that a response may take.
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// The result once the response is too large. Even nonexistent groups have configs to describe.
fn too_much(resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    DescribeConfigsResult {
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(Str::from(
            "The response would be too large; describe fewer resources per request.",
        )),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..DescribeConfigsResult::default()
    }
}

/// Bytes of memory that a result takes.
fn size(result: &DescribeConfigsResult) -> usize {
    let of = |text: &Option<Str>| text.as_ref().map_or(0, |text| text.len());
    let synonym = |synonym: &DescribeConfigsSynonym| {
        size_of::<DescribeConfigsSynonym>() + synonym.name.len() + of(&synonym.value)
    };
    let entry = |entry: &DescribeConfigsResourceResult| {
        size_of::<DescribeConfigsResourceResult>()
            + entry.name.len()
            + of(&entry.value)
            + of(&entry.documentation)
            + entry.synonyms.iter().map(synonym).sum::<usize>()
    };
    size_of::<DescribeConfigsResult>() + result.configs.iter().map(entry).sum::<usize>()
}

fn result(
    server: &ServerConfig,
    image: &Image,
    resource: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResult {
    // As in Kafka, an absent error message is empty rather than null.
    let result = DescribeConfigsResult {
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        error_message: Some(Str::default()),
        ..DescribeConfigsResult::default()
    };
    match describe(server, image, resource, request) {
        Ok(Some(entries)) => DescribeConfigsResult {
            configs: entries.into_iter().map(config_entry).collect(),
            ..result
        },
        Ok(None) => DescribeConfigsResult {
            error_code: ErrorCode::UnknownTopicOrPartition.code(),
            ..result
        },
        Err(error) => {
            let (error_code, error_message) = error_map::to_wire(&error);
            DescribeConfigsResult { error_code, error_message, ..result }
        }
    }
}

/// The settings of a resource, unless it is a topic that does not exist.
fn describe(
    server: &ServerConfig,
    image: &Image,
    resource: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> Result<Option<Vec<Entry>>, Error> {
    let names: Option<HashSet<&str>> =
        resource.configuration_keys.as_ref().map(|keys| keys.iter().map(Str::as_str).collect());
    let query = Query {
        names: names.as_ref(),
        include_synonyms: request.include_synonyms,
        include_documentation: request.include_documentation,
    };
    let name = &resource.resource_name;
    let own = |resource_type| strings(image.configs.of(resource_type, name).map(|c| &**c));
    let invalid = |text: String| Error::new(Reason::InvalidRequest, text);
    let entries = match ResourceType::from_code(resource.resource_type) {
        Some(ResourceType::Topic) => {
            validate_topic_name(name)?;
            if image.topics.id(name).is_none() {
                return Ok(None);
            }
            let mut entries =
                server.describe_topic(&own(ResourceType::Topic), &query).map_err(invalid_config)?;
            if image.topics.partition(name, 0).is_some_and(|it| image.min_isr(name, it, 1) > 1) {
                replace_one(&mut entries, "min.insync.replicas", 2);
            }
            Ok(entries)
        }
        Some(ResourceType::Broker) => {
            let mut entries =
                server.describe_broker(name, &query).map_err(|error| match error {
                    RequestError::InvalidRequest(text) => invalid(text),
                    RequestError::InvalidConfig(text) => Error::new(Reason::InvalidConfig, text),
                })?;
            if server.given_replicas(DEFAULT_FACTOR).is_none() && image.cluster.grows_topics() {
                replace_one(
                    &mut entries,
                    DEFAULT_FACTOR,
                    image.cluster.default_replication_factor(),
                );
            }
            Ok(entries)
        }
        Some(ResourceType::ClientMetrics) if name.is_empty() => {
            Err(invalid("Client metrics subscription name must not be empty".to_owned()))
        }
        Some(ResourceType::ClientMetrics) => {
            describe_client_metrics(&own(ResourceType::ClientMetrics), &query)
                .map_err(invalid_config)
        }
        Some(ResourceType::Group) if name.is_empty() => {
            Err(invalid("Group name must not be empty".to_owned()))
        }
        Some(ResourceType::Group) => {
            server.describe_group(&own(ResourceType::Group), &query).map_err(invalid_config)
        }
        Some(ResourceType::BrokerLogger) => {
            Err(invalid("Unsupported resource type: BROKER_LOGGER".to_owned()))
        }
        None => Err(invalid(format!("Unexpected resource type UNKNOWN for resource {name}"))),
    };
    entries.map(Some)
}

/// Shows the default that follows the number of brokers, in place of the 1 that the table has.
fn replace_one(entries: &mut [Entry], name: &str, count: i16) {
    let is_one = |entry: &&mut Entry| entry.name == name && entry.value.as_deref() == Some("1");
    let Some(entry) = entries.iter_mut().find(is_one) else { return };
    entry.value = Some(count.to_string());
    if let Some(synonym) = entry.synonyms.first_mut() {
        synonym.value.clone_from(&entry.value);
    }
}

fn invalid_config(error: config::Error) -> Error {
    Error::new(Reason::InvalidConfig, error.to_string())
}

/// Converts a config entry to its wire type.
pub fn config_entry(entry: Entry) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.into_iter().map(|synonym| DescribeConfigsSynonym {
        name: Str::from(synonym.name),
        value: synonym.value.map(Str::from),
        source: synonym.source.code(),
        ..DescribeConfigsSynonym::default()
    });
    DescribeConfigsResourceResult {
        name: Str::from(entry.name),
        value: entry.value.map(Str::from),
        read_only: entry.read_only,
        config_source: entry.source.code(),
        is_sensitive: entry.sensitive,
        synonyms: synonyms.collect(),
        config_type: entry.kind.map_or(0, config::Kind::code),
        documentation: entry.documentation.map(Str::from),
        ..DescribeConfigsResourceResult::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_has_a_bound() {
        let image = Image::default();
        let statics = config::StaticConfig::without_file("/data");
        let server = ServerConfig::new(statics).expect("a configuration");
        let group = |number: usize| DescribeConfigsResource {
            resource_type: ResourceType::Group.code(),
            resource_name: Str::from(number.to_string()),
            ..DescribeConfigsResource::default()
        };
        // Each result takes a megabyte.
        let long = Str::from("x".repeat(1 << 20));
        let request = DescribeConfigsRequest {
            resources: (0..300).map(group).collect(),
            ..DescribeConfigsRequest::default()
        };
        let context = RequestContext::of_this_node(4);
        let response = describe_configs(&context, &server, &image, &request, |resource| {
            let entry = DescribeConfigsResourceResult {
                value: Some(long.clone()),
                ..DescribeConfigsResourceResult::default()
            };
            Some(DescribeConfigsResult {
                resource_name: resource.resource_name.clone(),
                configs: vec![entry],
                ..DescribeConfigsResult::default()
            })
        });
        let refused = ErrorCode::InvalidRequest.code();
        let codes: Vec<bool> = response.results.iter().map(|r| r.error_code == refused).collect();
        assert_eq!(codes.len(), 300);
        assert_eq!(codes.iter().filter(|refused| **refused).count(), 300 - 128);
        assert!(codes.is_sorted());
    }
}
