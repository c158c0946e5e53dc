//! AlterConfigs, the legacy API that replaces all settings of a resource. The broker validates
//! broker settings and forwards valid changes to the controller.

use config::{Change, DynamicSettings, Operation, ServerConfig};
use metadata::ResourceType;
use requests::Reply;
use wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, alter_configs_request::AlterConfigsResource,
    alter_configs_response::AlterConfigsResourceResponse,
};
use wire::{Response, Str};

use crate::broker_settings::{self, Refused};
use crate::compaction_switch::{self, Alteration};
use crate::request::Request;
use crate::telemetry;

/// Validates and forwards the changes, and returns the results in request order.
pub(crate) async fn handle(
    request: Request,
    mut message: AlterConfigsRequest,
) -> Reply<AlterConfigsResponse> {
    let config = request.broker.config();
    let asked: Vec<(i8, Str)> =
        message.resources.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
    let mut answers = Vec::new();
    let repeated = broker_settings::repeated(&asked);
    let alterations = message.resources.iter().map(alteration).collect();
    let keyless = Box::pin(compaction_switch::find_rejected(&request, alterations)).await;
    let check = |resource: &AlterConfigsResource| {
        let named = (resource.resource_type, &resource.resource_name);
        let sets = sets(resource);
        let resource_type = broker_settings::check_resource(named, &sets, &repeated)?;
        match resource_type {
            ResourceType::Broker => broker_settings::check_sender(&request, &sets)?,
            ResourceType::Group => broker_settings::check_group(&request.image, &config, &sets)?,
            _ => {}
        }
        check_resource(&config, resource_type, &resource.resource_name, &sets)?;
        keyless.check(resource.resource_type, &resource.resource_name)
    };
    message.resources.retain(|resource| match check(resource) {
        Ok(()) => true,
        Err((error, text)) => {
            answers.push(AlterConfigsResourceResponse {
                error_code: error.code(),
                error_message: Some(Str::from(text)),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name.clone(),
                ..AlterConfigsResourceResponse::default()
            });
            false
        }
    });
    if !message.resources.is_empty() {
        let answer = request.broker.ask_controller(message.into(), request.passed_on()).await;
        let Ok(Response::AlterConfigs(response)) = answer else {
            return Reply::Close("the active controller cannot be reached");
        };
        answers.extend(response.responses);
    }
    broker_settings::sort_as_asked(&mut answers, &asked, |a| (a.resource_type, &a.resource_name));
    Reply::Send(AlterConfigsResponse { responses: answers, ..AlterConfigsResponse::default() })
}

fn sets(resource: &AlterConfigsResource) -> Vec<Change<'_>> {
    let sets = resource.configs.iter().map(|set| Change {
        name: &set.name,
        operation: Operation::Set,
        value: set.value.as_deref(),
    });
    sets.collect()
}

fn check_resource(
    config: &ServerConfig,
    resource_type: ResourceType,
    name: &str,
    sets: &[Change<'_>],
) -> Result<(), Refused> {
    let checked = match resource_type {
        // The legacy API does not support log levels.
        ResourceType::BrokerLogger => {
            return Err(broker_settings::unknown_type(resource_type.code()));
        }
        ResourceType::ClientMetrics => {
            let mut values = sets.iter().filter(|set| set.name == "match").map(|set| set.value);
            values.try_for_each(telemetry::check_match)
        }
        ResourceType::Broker => {
            let settings: DynamicSettings = sets
                .iter()
                .map(|set| (set.name.to_owned(), set.value.unwrap_or_default().to_owned()))
                .collect();
            config.check_broker_replacement(name, settings)
        }
        ResourceType::Group | ResourceType::Topic => Ok(()),
    };
    checked.map_err(broker_settings::refused)
}

fn alteration(resource: &AlterConfigsResource) -> Alteration<'_> {
    Alteration {
        resource_type: resource.resource_type,
        name: &resource.resource_name,
        changes: sets(resource),
        replaces_all: true,
    }
}
