//! Lists who has which role, for the command line and the console.

use std::collections::BTreeMap;

use metadata::Acl;

use super::{RoleBinding, RoleMember, Scope};

/// A binding of a predefined role, or the membership in a custom one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleAssignment {
    /// The tenant whose names the role and the scope have.
    pub tenant: Option<String>,
    /// As it is stored: `Group:acme/billing`.
    pub principal: String,
    pub role: String,
    /// `None` for a custom role.
    pub scope: Option<Scope>,
    /// Whether all of its ACLs exist.
    pub is_complete: bool,
}

impl RoleAssignment {
    /// Judges a tenant's ACLs as the tenant sees them: as stored, its wildcard looks like a prefix
    /// that lacks ACLs.
    pub fn all(acls: Vec<Acl>, is_tenant: impl Fn(&str) -> bool) -> Vec<Self> {
        let mut by_tenant = BTreeMap::<Option<String>, Vec<Acl>>::new();
        for acl in acls {
            let tenant = acl.tenant().filter(|name| is_tenant(name)).map(str::to_owned);
            let acl = if tenant.is_some() { acl.local() } else { Some(acl) };
            by_tenant.entry(tenant).or_default().extend(acl);
        }
        let mut all = Vec::new();
        for (tenant, acls) in by_tenant {
            let mut add = |principal: String, role, scope, is_complete| {
                let principal = match &tenant {
                    Some(tenant) => principal.replacen(':', &format!(":{tenant}/"), 1),
                    None => principal,
                };
                all.push(Self { tenant: tenant.clone(), principal, role, scope, is_complete });
            };
            for (RoleBinding { principal, role, scope }, is_complete) in RoleBinding::all(&acls) {
                add(principal, role.name.to_owned(), Some(scope), is_complete);
            }
            for RoleMember { role, principal } in acls.iter().filter_map(RoleMember::of) {
                add(principal, role, None, true);
            }
        }
        all
    }
}
