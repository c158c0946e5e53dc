//! IncrementalAlterConfigs. The broker validates broker settings, since they take effect here, and
//! forwards valid changes to the controller, which stores them (kafka-configs §1 items 4, 6). Log
//! levels are changed locally.

use config::{Change, Operation, RequestError, ServerConfig};
use metadata::ResourceType;
use requests::{Reply, Resource};
use wire::messages::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    incremental_alter_configs_request::AlterConfigsResource,
    incremental_alter_configs_response::AlterConfigsResourceResponse,
};
use wire::{ErrorCode, Response, Str};

use crate::broker_settings::{self, Refused};
use crate::compaction_switch::{self, Alteration};
use crate::loggers::{self, LevelChange};
use crate::request::Request;
use crate::telemetry;

/// Validates and forwards the changes, and returns the results in request order.
pub(crate) async fn handle(
    request: Request,
    mut message: IncrementalAlterConfigsRequest,
) -> Reply<IncrementalAlterConfigsResponse> {
    let config = request.broker.config();
    let asked: Vec<(i8, Str)> =
        message.resources.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
    let mut answers = Vec::new();
    let validate_only = message.validate_only;
    let repeated = broker_settings::repeated(&asked);
    let alterations = message.resources.iter().map(alteration).collect();
    let keyless = Box::pin(compaction_switch::find_rejected(&request, alterations)).await;
    message.resources.retain_mut(|resource| {
        let named = (resource.resource_type, &resource.resource_name);
        let checked = broker_settings::check_resource(named, &any_changes(resource), &repeated);
        let done = checked.and_then(|resource_type| match resource_type {
            ResourceType::BrokerLogger => alter_loggers(&request, resource, validate_only),
            ResourceType::Broker if broker_settings::confine_marks(&request, resource) => Ok(()),
            ResourceType::Broker => {
                broker_settings::check_sender(&request, &any_changes(resource))?;
                crate::restrictions::check_disabling(&request, resource)?;
                if uncordons_fenced_broker(&request, resource) {
                    Ok(())
                } else {
                    check_broker(&config, resource)
                }
            }
            ResourceType::ClientMetrics => check_subscription(resource),
            ResourceType::Group => {
                broker_settings::check_group(&request.image, &config, &any_changes(resource))
                    .and_then(|()| crate::push::check(&request, resource))
            }
            ResourceType::Topic => Ok(()),
        });
        let done =
            done.and_then(|()| keyless.check(resource.resource_type, &resource.resource_name));
        if done.is_ok() && resource.resource_type != ResourceType::BrokerLogger.code() {
            return true;
        }
        let (error, text) = match done {
            Ok(()) => (ErrorCode::None, None),
            Err((error, text)) => (error, Some(Str::from(text))),
        };
        answers.push(AlterConfigsResourceResponse {
            error_code: error.code(),
            error_message: text,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            ..AlterConfigsResourceResponse::default()
        });
        false
    });
    if !message.resources.is_empty() {
        let answer = request.broker.ask_controller(message.into(), request.passed_on()).await;
        let Ok(Response::IncrementalAlterConfigs(response)) = answer else {
            return Reply::Close("the active controller cannot be reached");
        };
        answers.extend(response.responses);
    }
    broker_settings::sort_as_asked(&mut answers, &asked, |a| (a.resource_type, &a.resource_name));
    Reply::Send(IncrementalAlterConfigsResponse {
        responses: answers,
        ..IncrementalAlterConfigsResponse::default()
    })
}

/// A broker that is down cannot uncordon itself, and clients may lack controller credentials.
fn uncordons_fenced_broker(request: &Request, resource: &AlterConfigsResource) -> bool {
    let broker =
        resource.resource_name.parse().ok().and_then(|id| request.image.cluster.broker(id));
    broker.is_some_and(|broker| broker.fenced)
        && matches!(
            any_changes(resource)[..],
            [Change { name: "cordoned.log.dirs", operation: Operation::Delete, .. }]
        )
}

fn check_broker(config: &ServerConfig, resource: &AlterConfigsResource) -> Result<(), Refused> {
    let checked = changes(resource)
        .and_then(|changes| config.check_broker_changes(&resource.resource_name, &changes));
    checked.map_err(broker_settings::refused)
}

/// The broker compiles the expressions that select clients, so it checks them.
fn check_subscription(resource: &AlterConfigsResource) -> Result<(), Refused> {
    let values = resource.configs.iter().filter(|change| change.name == *"match");
    let mut values = values.map(|change| telemetry::check_match(change.value.as_deref()));
    values.find(Result::is_err).unwrap_or(Ok(())).map_err(broker_settings::refused)
}

/// Changes log levels, which belong to this process and are not stored.
fn alter_loggers(
    request: &Request,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), Refused> {
    if !request.may(requests::Operation::AlterConfigs, Resource::Cluster) {
        let error = ErrorCode::ClusterAuthorizationFailed;
        return Err((error, error.text().to_owned()));
    }
    loggers::check_node(request.broker.node_id, &resource.resource_name)?;
    let changes = resource.configs.iter().map(|change| -> LevelChange<'_> {
        let operation = Operation::from_code(change.config_operation).ok();
        (&change.name, operation, change.value.as_deref().unwrap_or_default())
    });
    request.broker.loggers.alter(&changes.collect::<Vec<_>>(), validate_only)
}

/// The changes, treating an unknown operation as SET: the common checks run before operations are
/// validated.
fn any_changes(resource: &AlterConfigsResource) -> Vec<Change<'_>> {
    let changes = resource.configs.iter().map(|change| Change {
        name: &change.name,
        operation: Operation::from_code(change.config_operation).unwrap_or(Operation::Set),
        value: change.value.as_deref(),
    });
    changes.collect()
}

fn changes(resource: &AlterConfigsResource) -> Result<Vec<Change<'_>>, RequestError> {
    let changes = resource.configs.iter().map(|change| {
        Ok(Change {
            name: &change.name,
            operation: Operation::from_code(change.config_operation)?,
            value: change.value.as_deref(),
        })
    });
    changes.collect()
}

fn alteration(resource: &AlterConfigsResource) -> Alteration<'_> {
    Alteration {
        resource_type: resource.resource_type,
        name: &resource.resource_name,
        changes: any_changes(resource),
        replaces_all: false,
    }
}
