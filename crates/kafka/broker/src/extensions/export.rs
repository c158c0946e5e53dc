//! ExportCredentials: the SCRAM keys, and the stored settings of groups and tenants, and the marks of
//! disabled users.

use metadata::{Image, ResourceType};
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::Str;
use wire::extensions::export_credentials_response::{ExportedCredential, ExportedSetting};
use wire::extensions::{ExportCredentialsRequest, ExportCredentialsResponse};

use super::Refused;
use crate::request::Request;

pub(super) async fn handle(
    request: &Request,
    _: ExportCredentialsRequest,
) -> Result<ExportCredentialsResponse, Refused> {
    let all = request.image.scram.credentials.iter();
    let credentials = all.map(|((mechanism, user), credential)| ExportedCredential {
        user: user.clone(),
        mechanism: *mechanism,
        iterations: credential.iterations,
        salt: credential.salt.clone(),
        stored_key: credential.stored_key.clone(),
        server_key: credential.server_key.clone(),
        ..ExportedCredential::default()
    });
    Ok(ExportCredentialsResponse {
        credentials: credentials.collect(),
        settings: settings(&request.image),
        has_settings: true,
        ..Default::default()
    })
}

fn settings(image: &Image) -> Vec<ExportedSetting> {
    let mut all = Vec::new();
    for kind in [ResourceType::Broker, ResourceType::Group] {
        let is_exported =
            |name: &str| kind == ResourceType::Group || config::tenant::split(name).is_some();
        for (resource, own) in image.configs.of_type(kind) {
            let exported = own.iter().filter(|(name, _)| is_exported(name));
            all.extend(exported.map(|(name, value)| ExportedSetting {
                resource_type: kind.code(),
                resource: resource.clone(),
                name: name.clone(),
                value: value.clone(),
                ..ExportedSetting::default()
            }));
        }
    }
    all.extend(image.scram.disabled.iter().map(|(user, since_ms)| ExportedSetting {
        resource_type: ResourceType::Broker.code(),
        name: Str::from(format!("{DISABLED_USER_PREFIX}{user}")),
        value: Str::from(since_ms.to_string()),
        ..ExportedSetting::default()
    }));
    all
}
