//! Logins that an upgrade rejects. Tokens and tickets cannot be listed, so these are candidates.

use security::Role;

use super::{Access, Findings, JWKS_URL};

pub(super) fn look(access: &Access<'_>, findings: &mut Findings) {
    let has_kerberos = access.settings("sasl.enabled.mechanisms").any(|it| it.contains("GSSAPI"));
    for (source, login, is_used) in [
        ("token", "a token", access.has(JWKS_URL)),
        ("directory", "an LDAP password", access.has_ldap_logins()),
        ("kerberos", "Kerberos", has_kerberos),
    ] {
        let super_users = access.super_users().filter_map(|user| user.strip_prefix("User:"));
        let super_users = super_users.filter(|name| !access.local_users.contains(*name));
        // LDAP logins never had the names of local users.
        let local = access.local_users.iter().map(String::as_str).filter(|_| source != "directory");
        findings.affected(
            &format!("these local users and super users can no longer log in with {login}"),
            local.chain(super_users).filter(|name| is_used && !access.is_shared(source, name)),
            &format!(
                "If one of them does so rightfully, add {source}:NAME to principal.shared.names."
            ),
        );
    }
    if access.has("sasl.oauthbearer.tenant.claim.name")
        && !access.has("sasl.oauthbearer.cluster.principals")
    {
        let outside = access
            .acls
            .iter()
            .filter(|acl| !access.tenants.iter().any(|tenant| acl.tenant() == Some(&tenant.name)));
        let named = outside.map(|acl| Role::split(&acl.principal).1).chain(access.super_users());
        let may_use_tokens = |principal: &&str| match principal.strip_prefix("User:") {
            Some(name) => name != "ANONYMOUS" && !access.local_users.contains(name),
            None => principal.starts_with("Group:"),
        };
        let named: Vec<&str> = named.filter(may_use_tokens).collect();
        findings.affected(
            "tokens without the tenant claim will be rejected, which can affect",
            if named.is_empty() { vec!["User:*"] } else { named },
            "List those who belong outside tenants in sasl.oauthbearer.cluster.principals.",
        );
    }
}
