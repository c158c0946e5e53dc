//! Sends changes of the hidden settings that only brokers write to the controller.

use cluster_settings::Edits;
use metadata::ResourceType;
use requests::{RequestContext, ToController};
use wire::messages::IncrementalAlterConfigsRequest;
use wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use wire::{ApiKey, ErrorCode, Response, Str};

pub(crate) const ALTER_VERSION: i16 = 1;

/// The controller has not stored a change.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct NotStored {
    pub(super) code: ErrorCode,
    pub(super) message: String,
}

impl NotStored {
    pub(crate) fn unreachable() -> Self {
        let message = "the active controller cannot be reached".to_owned();
        Self { code: ErrorCode::RequestTimedOut, message }
    }
}

/// Has the controller store all edits or none.
pub(crate) async fn store(
    controller: &dyn ToController,
    edits: &Edits,
    sender: RequestContext,
) -> Result<(), NotStored> {
    let configs = edits.iter().map(|(name, value)| AlterableConfig {
        name: Str::copy_from(name),
        // The codes of SET and DELETE.
        config_operation: i8::from(value.is_none()),
        value: value.as_deref().map(Str::copy_from),
        ..AlterableConfig::default()
    });
    let resource = AlterConfigsResource {
        resource_type: ResourceType::Broker.code(),
        configs: configs.collect(),
        ..AlterConfigsResource::default()
    };
    let request =
        IncrementalAlterConfigsRequest { resources: vec![resource], ..Default::default() };
    let api = sender.api.map(|_| ApiKey::IncrementalAlterConfigs);
    let context = RequestContext { api, version: ALTER_VERSION, ..sender };
    let result = match controller.send(request.into(), context).await {
        Ok(Response::IncrementalAlterConfigs(response)) => response.responses.into_iter().next(),
        _ => None,
    };
    let result = result.ok_or_else(NotStored::unreachable)?;
    match ErrorCode::from(result.error_code) {
        ErrorCode::None => Ok(()),
        code => {
            let message = result.error_message.as_deref().unwrap_or_else(|| code.text()).to_owned();
            Err(NotStored { code, message })
        }
    }
}
