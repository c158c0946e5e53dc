//! Config changes: broker-side validation and the order of the results.

use std::collections::{HashMap, HashSet};

use config::{Change, Operation, RequestError, ServerConfig, check_changes};
use metadata::{Image, ResourceType};
use requests::Resource;
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use wire::{ErrorCode, Str, queue};

use crate::request::Request;
use crate::share::check_dead_letter_topic;

/// The error code and message for a rejected change.
pub(crate) type Refused = (ErrorCode, String);

pub(crate) fn refused(error: RequestError) -> Refused {
    match error {
        RequestError::InvalidRequest(text) => (ErrorCode::InvalidRequest, text),
        RequestError::InvalidConfig(text) => (ErrorCode::InvalidConfig, text),
    }
}

/// Checks the settings of a group that depend on those of the broker.
pub(crate) fn check_group(
    image: &Image,
    config: &ServerConfig,
    changes: &[Change<'_>],
) -> Result<(), Refused> {
    let sets = changes.iter().filter(|change| change.operation == Operation::Set);
    let mut targets =
        sets.filter(|set| set.name == queue::DEAD_LETTER_TOPIC).filter_map(|set| set.value);
    let checked = targets.try_for_each(|name| {
        check_dead_letter_topic(image, config, name).map_err(|text| {
            if image.tenants.local_name(name.trim()).starts_with("__") {
                format!("{}: DLQ topic name must not start with '__'", queue::DEAD_LETTER_TOPIC)
            } else {
                text
            }
        })
    });
    checked.map_err(|text| (ErrorCode::InvalidConfig, text))
}

/// The error for a resource type that has no settings that the request can change.
pub(crate) fn unknown_type(resource_type: i8) -> Refused {
    (ErrorCode::InvalidRequest, format!("Unknown resource type {resource_type}"))
}

/// Resources by type and name.
type ResourceSet<'a> = HashSet<(i8, &'a Str)>;

/// The resources that a request names more than once.
pub(crate) fn repeated(asked: &[(i8, Str)]) -> ResourceSet<'_> {
    let mut seen = ResourceSet::with_capacity(asked.len());
    asked
        .iter()
        .map(|(kind, name)| (*kind, name))
        .filter(|resource| !seen.insert(*resource))
        .collect()
}

/// Runs the checks common to all resource types, and returns the type. The controller does not run
/// them: if a setting is changed twice, it applies the last change.
pub(crate) fn check_resource(
    resource: (i8, &Str),
    changes: &[Change<'_>],
    repeated: &ResourceSet<'_>,
) -> Result<ResourceType, Refused> {
    if repeated.contains(&resource) {
        let text = "Each resource must appear at most once.";
        return Err((ErrorCode::InvalidRequest, text.to_owned()));
    }
    check_changes(changes).map_err(refused)?;
    ResourceType::from_code(resource.0).ok_or_else(|| unknown_type(resource.0))
}

/// Applies the tenant checks to a broker config change. Tenant users are rejected before an error
/// message can leak a setting's value. Activation is checked here because an Apache Kafka
/// controller would store a tenant even if the brokers do not support tenants.
pub(crate) fn check_sender(request: &Request, changes: &[Change<'_>]) -> Result<(), Refused> {
    if request.access.tenant().is_some() {
        let error = ErrorCode::ClusterAuthorizationFailed;
        return Err((error, error.text().to_owned()));
    }
    // They are checked, and their secrets encrypted, by the command that serves them.
    if let Some(change) = changes.iter().find(|it| config::cluster::is_reserved(it.name)) {
        let text = format!("{} is reserved; use `ottla config set cluster`", change.name);
        return Err((ErrorCode::InvalidRequest, text));
    }
    check_disabling(request, changes)?;
    let activates = |change: &Change<'_>| {
        config::tenant::split(change.name).is_some_and(|(_, key)| key == config::tenant::STATE)
            && change.value.map(str::trim) == Some("active")
    };
    match request.image.check_brokers_support_tenants() {
        Err(error) if changes.iter().any(activates) => {
            let text = requests::error_map::to_wire(&error).1.unwrap_or_default();
            Err((ErrorCode::PolicyViolation, text.to_string()))
        }
        _ => Ok(()),
    }
}

/// The controller checks this too, but may not know the user as which brokers log in to each other.
fn check_disabling(request: &Request, changes: &[Change<'_>]) -> Result<(), Refused> {
    let sets = changes.iter().filter(|change| change.operation == Operation::Set);
    for user in sets.filter_map(|change| change.name.strip_prefix(DISABLED_USER_PREFIX)) {
        // The controller rejects other senders, who must not learn the names of the nodes' users.
        if request.may_unlogged(requests::Operation::Alter, Resource::Cluster) {
            let nodes = &request.broker.identity.node_users;
            nodes.check_disabling(&request.image, request, user).map_err(|error| {
                let text = requests::error_map::to_wire(&error).1.unwrap_or_default();
                (ErrorCode::PolicyViolation, text.to_string())
            })?;
        }
    }
    Ok(())
}

/// Gives the users their stored names, if a tenant's user only disables or enables users. Returns
/// whether it does.
pub(crate) fn confine_marks(request: &Request, resource: &mut AlterConfigsResource) -> bool {
    let Some(tenant) = request.access.tenant() else { return false };
    let has_only_marks = resource.resource_name.is_empty()
        && resource.configs.iter().all(|it| it.name.starts_with(DISABLED_USER_PREFIX));
    for change in resource.configs.iter_mut().filter(|_| has_only_marks) {
        let user =
            tenant.stored_user(change.name.strip_prefix(DISABLED_USER_PREFIX).unwrap_or_default());
        change.name = Str::from(format!("{DISABLED_USER_PREFIX}{user}"));
    }
    has_only_marks
}

/// Sorts the per-resource results into request order.
pub(crate) fn sort_as_asked<A>(
    answers: &mut [A],
    asked: &[(i8, Str)],
    resource: impl Fn(&A) -> (i8, &Str),
) {
    let mut places = HashMap::with_capacity(asked.len());
    for (place, (kind, name)) in asked.iter().enumerate() {
        places.entry((*kind, name)).or_insert(place);
    }
    answers.sort_by_cached_key(|answer| places.get(&resource(answer)).copied());
}
