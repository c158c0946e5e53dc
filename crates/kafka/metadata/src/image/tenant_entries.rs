//! How the ACLs and client quotas of a tenant are stored among those of the cluster.
//!
//! Every resource of a tenant's ACL has the prefix, the cluster too (`acme.kafka-cluster`). So an
//! authorizer that knows nothing of tenants grants nothing outside the prefix.

use wire::Str;
use wire::acl::{LITERAL, PREFIXED};

use super::tenants::{RESOURCE_SEPARATOR, USER_SEPARATOR, after};
use super::{Acl, QuotaEntity, Tenant};

const WILDCARD: Str = Str::from_static("*");
const USER: Str = Str::from_static("user");

impl Acl {
    /// The name of the tenant that a stored ACL belongs to, if such a tenant exists.
    pub fn tenant(&self) -> Option<&str> {
        let (tenant, _) = self.principal.split_once(':')?.1.split_once(USER_SEPARATOR)?;
        after(tenant, RESOURCE_SEPARATOR, &self.resource_name).map(|_| tenant)
    }

    /// A stored ACL as its tenant sees it.
    pub fn local(&self) -> Option<Self> {
        let tenant = self.tenant()?;
        let (kind, name) = self.principal.split_once(':')?;
        let principal = Str::from(format!("{kind}:{}", after(tenant, USER_SEPARATOR, name)?));
        let name = after(tenant, RESOURCE_SEPARATOR, &self.resource_name)?;
        let (resource_name, pattern_type) = match (name, self.pattern_type) {
            ("", PREFIXED) => (WILDCARD, LITERAL),
            // Only the operator can store these. The second would turn into the wildcard.
            ("", _) | ("*", LITERAL) => return None,
            (name, pattern_type) => (Str::copy_from(name), pattern_type),
        };
        Some(Self { resource_name, pattern_type, principal, ..self.clone() })
    }
}

impl Tenant {
    /// One of its ACLs as it is stored. One that is invalid stays invalid.
    pub fn stored_acl(&self, acl: Acl) -> Acl {
        let principal = match acl.principal.split_once(':') {
            Some((kind, name)) => Str::from(format!("{kind}:{}", self.stored_user(name))),
            None => acl.principal.clone(),
        };
        let (resource_name, pattern_type) = match (&*acl.resource_name, acl.pattern_type) {
            ("", pattern_type) => (Str::new(), pattern_type),
            ("*", LITERAL) => (self.stored(""), PREFIXED),
            (name, pattern_type) => (self.stored(name), pattern_type),
        };
        Acl { resource_name, pattern_type, principal, ..acl }
    }

    /// A stored ACL as this tenant sees it; `None` if it is not one of its own.
    pub fn local_acl(&self, stored: &Acl) -> Option<Acl> {
        (stored.tenant()? == &*self.name).then(|| stored.local())?
    }

    /// The stored user of its quotas for the default user.
    pub fn default_quota_user(&self) -> Str {
        self.stored_user("")
    }

    /// The stored user of its quotas that name only a client id.
    pub fn any_quota_user(&self) -> Str {
        self.stored_user(&WILDCARD)
    }

    /// One of its quota entities as it is stored; `None` for one that a tenant cannot have.
    pub fn stored_entity(&self, entity: &QuotaEntity) -> Option<QuotaEntity> {
        let is_allowed = |kind: &Str| *kind == USER || *kind == "client-id";
        if entity.is_empty() || !entity.keys().all(is_allowed) {
            return None;
        }
        let user = match entity.get(&USER) {
            None => self.any_quota_user(),
            Some(None) => self.default_quota_user(),
            Some(Some(name)) if name.is_empty() || *name == WILDCARD => return None,
            Some(Some(name)) => self.stored_user(name),
        };
        let mut stored = entity.clone();
        stored.insert(USER, Some(user));
        Some(stored)
    }

    /// A stored quota entity as this tenant sees it; `None` if it is not one of its own.
    pub fn local_entity(&self, stored: &QuotaEntity) -> Option<QuotaEntity> {
        let user = after(&self.name, USER_SEPARATOR, stored.get(&USER)?.as_ref()?)?;
        let mut entity = stored.clone();
        match user {
            "*" => entity.remove(&USER),
            "" => entity.insert(USER, None),
            name => entity.insert(USER, Some(Str::copy_from(name))),
        };
        (!entity.is_empty()).then_some(entity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(name: &'static str) -> Tenant {
        Tenant { name: name.into(), ..Tenant::default() }
    }

    #[test]
    fn every_acl_comes_back_as_it_was_and_only_to_its_tenant() {
        let (acme, other) = (tenant("acme"), tenant("ac"));
        for name in ["*", "t", "ac.t", "acme.", ".", "kafka-cluster"] {
            for principal in ["User:*", "User:ann", "User:ac/bob", "Group:a:b", "User:"] {
                for pattern_type in [LITERAL, PREFIXED] {
                    let acl = Acl {
                        resource_type: 2,
                        resource_name: name.into(),
                        pattern_type,
                        principal: principal.into(),
                        host: WILDCARD,
                        operation: 3,
                        permission_type: 3,
                    };
                    let stored = acme.stored_acl(acl.clone());
                    assert!(stored.resource_name.starts_with("acme."), "{stored:?}");
                    assert_eq!(other.local_acl(&stored), None);
                    assert_eq!(acme.local_acl(&stored), Some(acl));
                }
            }
        }
    }

    #[test]
    fn every_quota_entity_comes_back_as_it_was_and_only_to_its_tenant() {
        let (acme, other) = (tenant("acme"), tenant("ac"));
        let names = [None, Some(None), Some(Some(Str::from("ac/ann")))];
        for (user, client) in names.iter().flat_map(|a| names.iter().map(move |b| (a, b))).skip(1) {
            let parts = [(USER, user), (Str::from("client-id"), client)].into_iter();
            let entity = parts.filter_map(|(kind, name)| Some((kind, name.clone()?))).collect();
            let stored = acme.stored_entity(&entity).expect("an entity");
            assert_eq!(other.local_entity(&stored), None);
            assert_eq!(acme.local_entity(&stored), Some(entity));
        }
        assert_eq!(acme.stored_entity(&[(Str::from("ip"), None)].into()), None);
    }
}
