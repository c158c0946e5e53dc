//! Broker support for push subscriptions, which run alongside the broker as clients.

use std::net::IpAddr;

use config::PushUrl;
use requests::{Operation, Principal, RequestContext, Resource};
use wire::ErrorCode;
use wire::messages::incremental_alter_configs_request::AlterConfigsResource;

use crate::broker_settings::Refused;
use crate::request::Request;
use crate::state::Broker;

impl Broker {
    /// Whether the current ACLs let a principal read a resource from a host.
    pub fn allows_read(&self, principal: Principal, host: IpAddr, resource: Resource<'_>) -> bool {
        let mut context = RequestContext::of_this_node(0);
        context.access = self.access.clone();
        context.principal = principal;
        context.client_address = (host, 0).into();
        context.may_unlogged(Operation::Read, resource)
    }
}

/// Rejects a URL outside `push.allowed.urls`, as a convenience: the subscription enforces the list.
pub(crate) fn check_url(request: &Request, group: &AlterConfigsResource) -> Result<(), Refused> {
    let value = |name: &str| group.configs.iter().find(|it| it.name == *name)?.value.as_deref();
    let Some(Ok(url)) = value("push.url").map(PushUrl::parse) else { return Ok(()) };
    // A restore names the principal, and must not fail for a subscription that cannot run here.
    if value("push.principal").is_some()
        || url.is_allowed(&request.broker.config().products.push_allowed_urls)
        || !request.may_unlogged(Operation::AlterConfigs, Resource::Group(&group.resource_name))
    {
        return Ok(());
    }
    let message = format!(
        "{url} is not an allowed push target; an administrator must add it to the broker setting \
         push.allowed.urls"
    );
    Err((ErrorCode::PolicyViolation, message))
}
