//! DescribeConfigs, as this broker sees configurations (kafka-configs §1 item 5).

use std::collections::HashSet;

use config::{Query, describe_broker_loggers};
use metadata::ResourceType;
use requests::{Operation, Resource};
use wire::messages::describe_configs_request::DescribeConfigsResource;
use wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use wire::{ErrorCode, Str};

use crate::authorization::VisibleName;
use crate::broker_settings::Refused;
use crate::push::PUSH_STATUS;
use crate::request::Request;
use crate::share::record_states;
use crate::state::Broker;
use crate::storage::{self, STORAGE};
use crate::traffic::{self, TRAFFIC};
use crate::writers::WRITERS;

/// Reads the current settings and the image. Log levels and writers are local to this process.
pub(crate) async fn handle(
    request: Request,
    message: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let config = request.broker.config();
    requests::describe_configs(&request, &config, &request.image, &message, |resource| {
        match ResourceType::from_code(resource.resource_type) {
            Some(ResourceType::BrokerLogger) => {
                Some(of_process(&request, resource, || loggers(&request, &message, resource)))
            }
            Some(ResourceType::Broker) if asks_for(resource, WRITERS) => {
                Some(of_process(&request, resource, || writers(&request)))
            }
            Some(ResourceType::Broker) if asks_for(resource, TRAFFIC) => {
                Some(of_process(&request, resource, || report(&request, traffic::report)))
            }
            // Hidden from tenants: the report contains the cluster's backup locations.
            Some(ResourceType::Broker)
                if asks_for(resource, STORAGE) && request.access.tenant().is_none() =>
            {
                Some(of_process(&request, resource, || report(&request, storage::report)))
            }
            Some(ResourceType::Group) if asks_for(resource, PUSH_STATUS) => {
                // Push subscriptions belong to the operator, and their errors contain stored names.
                let is_shown = request.access.tenant().is_none();
                let report = request.broker.push_report.get().filter(|_| is_shown);
                let entries = report.map(|report| report(&resource.resource_name));
                Some(of_group(resource, entries.unwrap_or_default()))
            }
            Some(ResourceType::Group) => {
                record_states(&request, resource).map(|entries| of_group(resource, entries))
            }
            _ => None,
        }
    })
}

/// Describes process-local state; fails unless the resource names this broker.
fn of_process(
    request: &Request,
    resource: &DescribeConfigsResource,
    configs: impl FnOnce() -> Vec<DescribeConfigsResourceResult>,
) -> DescribeConfigsResult {
    let (error, text, configs) = match check_broker(request.broker.node_id, &resource.resource_name)
    {
        Ok(()) => (ErrorCode::None, String::new(), configs()),
        Err((error, text)) => (error, text, Vec::new()),
    };
    DescribeConfigsResult {
        error_code: error.code(),
        error_message: Some(Str::from(text)),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        configs,
        ..DescribeConfigsResult::default()
    }
}

fn of_group(
    group: &DescribeConfigsResource,
    entries: Vec<(&'static str, String)>,
) -> DescribeConfigsResult {
    let entry = |(name, value)| DescribeConfigsResourceResult {
        name: Str::from_static(name),
        value: Some(Str::from(value)),
        read_only: true,
        ..DescribeConfigsResourceResult::default()
    };
    DescribeConfigsResult {
        resource_type: group.resource_type,
        resource_name: group.resource_name.clone(),
        configs: entries.into_iter().map(entry).collect(),
        ..DescribeConfigsResult::default()
    }
}

fn asks_for(resource: &DescribeConfigsResource, name: &str) -> bool {
    resource.configuration_keys.as_ref().is_some_and(|keys| *keys == [name])
}

type Report = fn(&Broker, VisibleName<'_>) -> Vec<(String, String)>;

fn visible_name<'a>(request: &Request, topic: &'a str) -> Option<&'a str> {
    request
        .local_name(topic)
        .filter(|_| request.may_unlogged(Operation::Describe, Resource::Topic(topic)))
}

fn report(request: &Request, report: Report) -> Vec<DescribeConfigsResourceResult> {
    let entry = |(name, value): (String, String)| DescribeConfigsResourceResult {
        name: Str::from(name),
        value: Some(Str::from(value)),
        read_only: true,
        ..DescribeConfigsResourceResult::default()
    };
    report(&request.broker, &|topic| visible_name(request, topic)).into_iter().map(entry).collect()
}

fn writers(request: &Request) -> Vec<DescribeConfigsResourceResult> {
    let now_ms = request.broker.env.clock().wall_ms();
    let writers = DescribeConfigsResourceResult {
        name: Str::from(WRITERS),
        value: Some(Str::from(
            request.broker.writers.tell(now_ms, &|topic| visible_name(request, topic)),
        )),
        read_only: true,
        ..DescribeConfigsResourceResult::default()
    };
    vec![writers]
}

fn loggers(
    request: &Request,
    message: &DescribeConfigsRequest,
    resource: &DescribeConfigsResource,
) -> Vec<DescribeConfigsResourceResult> {
    let names: Option<HashSet<&str>> =
        resource.configuration_keys.as_ref().map(|keys| keys.iter().map(Str::as_str).collect());
    let query = Query {
        names: names.as_ref(),
        include_synonyms: message.include_synonyms,
        include_documentation: message.include_documentation,
    };
    let loggers = request.broker.loggers.describe();
    let levels = loggers.iter().map(|(name, level)| (name.as_str(), level.name()));
    let entries = describe_broker_loggers(levels, &query).into_iter();
    entries.map(requests::config_entry).collect()
}

fn check_broker(node_id: i32, name: &str) -> Result<(), Refused> {
    let text = match name.parse::<i32>() {
        Ok(id) if id == node_id => return Ok(()),
        Ok(_) => format!("Unexpected broker id, expected {node_id} but received {name}"),
        Err(_) if name.is_empty() => "Broker id must not be empty".to_owned(),
        Err(_) => format!("Broker id must be an integer, but it is: {name}"),
    };
    Err((ErrorCode::InvalidRequest, text))
}
