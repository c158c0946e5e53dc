//! The changes of settings that disable and enable users.

use metadata::controller::{AlterConfigsResult, ConfigOp, Error, NewConfigs, OpKind, Reason};
use metadata::{ConfigResource, Image, ResourceType};
use requests::{NodeUsers, RequestContext};
use system_topics::hidden::DISABLED_USER_PREFIX;
use wire::Str;
use wire::messages::incremental_alter_configs_request::AlterConfigsResource;

/// Leaves room for a certificate's distinguished name.
const USER_BYTES_MAX: usize = 1_024;
/// A tenant can disable names that no user has, so its `max.users` does not bound them.
const TENANT_MARKS_MAX: usize = 10_000;

/// Changes of the settings of one resource.
pub(super) trait Values {
    /// Each name with its new value, or `None` if it is deleted.
    fn values(&self) -> Vec<(&Str, Option<&Str>)>;
}

impl Values for Vec<ConfigOp> {
    fn values(&self) -> Vec<(&Str, Option<&Str>)> {
        self.iter()
            .map(|op| (&op.name, op.value.as_ref().filter(|_| op.kind != OpKind::Delete)))
            .collect()
    }
}

impl Values for NewConfigs {
    fn values(&self) -> Vec<(&Str, Option<&Str>)> {
        self.iter().map(|(name, value)| (name, value.as_ref())).collect()
    }
}

/// Whether a tenant's user only disables or enables users of that tenant. These are the only broker
/// settings that it may change.
pub(super) fn is_within_tenant(context: &RequestContext, resource: &AlterConfigsResource) -> bool {
    let Some(tenant) = context.access.tenant() else { return false };
    let is_own = |name: &Str| {
        name.strip_prefix(DISABLED_USER_PREFIX).and_then(|it| tenant.local_user(it)).is_some()
    };
    resource.resource_type == ResourceType::Broker.code()
        && resource.resource_name.is_empty()
        && !resource.configs.is_empty()
        && resource.configs.iter().all(|it| is_own(&it.name))
}

/// Removes the resources with a mark that may not be changed, and returns their results. `image` has to
/// be the one that the change is decided on.
pub(super) fn take_rejected(
    context: &RequestContext,
    image: &Image,
    nodes: &NodeUsers,
    resources: &mut Vec<(ConfigResource, impl Values)>,
) -> AlterConfigsResult {
    let mut rejected = Vec::new();
    resources.retain(|(resource, changes)| {
        if resource.resource_type != ResourceType::Broker {
            return true;
        }
        let mut added = 0;
        let result = changes.values().into_iter().try_for_each(|(name, value)| {
            let Some(user) = name.strip_prefix(DISABLED_USER_PREFIX) else { return Ok(()) };
            let Some(value) = value else { return nodes.check_enabling(image, context, user) };
            check_form(resource, user, value)?;
            added += usize::from(image.scram.disabled.since_ms(user).is_none());
            nodes.check_disabling(image, context, user)?;
            image.check_disables(user)
        });
        let result = result.and_then(|()| check_tenant_limit(context, image, added));
        let is_allowed = result.is_ok();
        rejected.extend((!is_allowed).then(|| (resource.clone(), result)));
        is_allowed
    });
    rejected
}

fn check_tenant_limit(context: &RequestContext, image: &Image, added: usize) -> Result<(), Error> {
    let Some(tenant) = context.access.tenant().filter(|_| added > 0) else { return Ok(()) };
    let own = image.scram.disabled.iter().filter(|(user, _)| tenant.local_user(user).is_some());
    if own.count() + added > TENANT_MARKS_MAX {
        let text = format!(
            "a tenant can have at most {TENANT_MARKS_MAX} disabled users; enable the names of \
             deleted ones"
        );
        return Err(Error::new(Reason::PolicyViolation, text));
    }
    Ok(())
}

fn check_form(resource: &ConfigResource, user: &str, value: &str) -> Result<(), Error> {
    let text = if user.is_empty() {
        format!("{DISABLED_USER_PREFIX} must be followed by the name of a user")
    } else if user.len() > USER_BYTES_MAX {
        format!("the name of a user has at most {USER_BYTES_MAX} bytes, not {}", user.len())
    } else if !resource.name.is_empty() {
        format!("{DISABLED_USER_PREFIX}{user} can only be set for the whole cluster")
    } else if value.trim().parse::<i64>().is_err() {
        format!(
            "{DISABLED_USER_PREFIX}{user} must be a time in ms, not {value:?}; use `ottla user \
             disable` and `ottla user enable`"
        )
    } else {
        return Ok(());
    };
    Err(Error::new(Reason::InvalidConfig, text))
}
