//! Rejects restrictions that Apache Kafka's nodes would ignore.
//!
//! Ottla's controller does so too, but the active one may be Apache Kafka's.

use metadata::Acl;
use metadata::features::TOPIC_CHANGES;
use requests::Operation::Alter;
use requests::error_map;
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::ErrorCode;
use wire::messages::create_acls_response::AclCreationResult;
use wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use wire::messages::{CreateAclsRequest, CreateAclsResponse};

use crate::broker_settings::Refused;
use crate::request::Request;

const SET: i8 = 0;

/// The response to a request with a new DENY for a group or a role. None of its ACLs is added then.
pub(crate) fn reject_acls(
    request: &Request,
    message: &CreateAclsRequest,
) -> Option<CreateAclsResponse> {
    let image = &request.image;
    let mut acls = message.creations.iter().map(Acl::from);
    if !acls.any(|it| it.denies_group() && !image.acls.contains(&it))
        || !request.may_on_own_cluster_unlogged(Alter)
    {
        return None;
    }
    // A controller stays registered when it leaves the quorum, so only Ottla's can tell who counts.
    let controllers = &image.cluster.controllers;
    let has_own = controllers.values().any(|it| it.features.contains_key(TOPIC_CHANGES));
    let ids: Vec<i32> = controllers.keys().copied().filter(|_| !has_own).collect();
    let (error_code, error_message) = error_map::to_wire(&image.check_denies_groups(&ids).err()?);
    let result = AclCreationResult { error_code, error_message, ..AclCreationResult::default() };
    let results = vec![result; message.creations.len()];
    Some(CreateAclsResponse { results, ..CreateAclsResponse::default() })
}

pub(crate) fn check_disabling(
    request: &Request,
    resource: &AlterConfigsResource,
) -> Result<(), Refused> {
    let set = resource.configs.iter().filter(|it| it.config_operation == SET);
    let mut users = set.filter_map(|it| it.name.strip_prefix(DISABLED_USER_PREFIX));
    users.try_for_each(|user| request.image.check_disables(user)).map_err(|error| {
        let (_, message) = error_map::to_wire(&error);
        (ErrorCode::PolicyViolation, message.unwrap_or_default().to_string())
    })
}
