//! The tenants as the operator sees them. Only a tenant's own rules apply to its users.

use client_core::TenantDescription;
use kafka_tools::error::Error;
use metadata::Acl;
use security::Principal;
use wire::Str;

use super::{Rights, Settings};
use crate::Context;

/// The tenants of the cluster; none for a user who is inside one.
pub(crate) struct Tenants(Vec<TenantDescription>);

impl Tenants {
    pub(crate) async fn read(context: &Context<'_>) -> Result<Self, Error> {
        if context.admin.cluster().tenant().await?.is_some() {
            return Ok(Self(Vec::new()));
        }
        Ok(Self(context.admin.describe_tenants().await?))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&TenantDescription> {
        self.0.iter().find(|tenant| tenant.name == name)
    }

    /// The tenant of a user, group or role, and the principal's name there.
    pub(super) fn of(&self, stored: &Principal) -> Option<(&TenantDescription, Principal)> {
        let (tenant, name) = stored.name.split_once('/')?;
        Some((self.get(tenant)?, Principal { name: Str::copy_from(name), ..stored.clone() }))
    }
}

impl Rights {
    /// The rules inside a tenant, with its own names.
    pub(super) fn inside(&self, tenant: &TenantDescription) -> Result<Self, Error> {
        let own = self.acls.iter().filter(|acl| acl.tenant() == Some(&tenant.name));
        let acls: Vec<Acl> = own.filter_map(|acl| acl.local()).collect();
        let value = |name: &str| tenant.settings.get(name).map_or("", |value| value.trim());
        let settings = Settings {
            super_users: value("super.users").to_owned(),
            allows_without_acls: value("allow.everyone.if.no.acl.found")
                .eq_ignore_ascii_case("true"),
            is_complete: true,
            names: system_topics::Names::default(),
            readers: metadata::SecretReaders::All,
        };
        Self::new(acls, settings)
    }
}

#[cfg(test)]
mod tests {
    use security::{Operation, Resource, Role, RoleBinding, Scope};

    use super::super::{ELSEWHERE, groups_of};
    use super::*;

    #[test]
    fn only_the_rules_of_a_tenant_apply_to_its_users() {
        let grant = |principal: &str, topic: &str| {
            let role = Role::named("DeveloperRead").unwrap();
            RoleBinding::new(role, principal, Scope::Topic(topic.to_owned())).unwrap().acls()
        };
        let acls = [grant("Group:billing", "*"), grant("User:acme/bob", "acme.orders")].concat();
        let super_users = "User:root".to_owned();
        let settings = Settings {
            super_users,
            allows_without_acls: true,
            is_complete: true,
            names: system_topics::Names::default(),
            readers: metadata::SecretReaders::All,
        };
        let cluster = Rights::new(acls, settings).unwrap();
        let tenants = Tenants(vec![TenantDescription {
            name: "acme".to_owned(),
            settings: [("super.users".to_owned(), "User:admin".to_owned())].into(),
            ..TenantDescription::default()
        }]);
        let may_read = |user: &str| {
            let (tenant, user) = tenants.of(&Principal::user(Str::copy_from(user)))?;
            let (rights, groups) =
                (cluster.inside(tenant).unwrap(), groups_of(&user, &["billing".to_owned()]));
            let topic = Resource::Topic("orders");
            Some(rights.decide((&user, &groups), Operation::Read, topic, ELSEWHERE).is_allowed())
        };
        let found = ["acme/admin", "acme/bob", "acme/ann", "acme/root", "kafka/host"].map(may_read);
        assert_eq!(found, [Some(true), Some(true), Some(false), Some(false), None]);
    }
}
