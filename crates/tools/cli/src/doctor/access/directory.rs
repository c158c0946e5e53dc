//! Loads the LDAP groups as a broker does, and compares them with the direct memberships.

use std::collections::{BTreeMap, BTreeSet};

use config::ServerConfig;
use env::Env;
use ldap::{Graph, LdapServers, Memberships, Settings, UserGroups};
use security::Role;
use wire::acl::ALLOW;

use super::{Access, Findings, JWKS_URL};
use crate::show::counted;

pub(super) struct Directory {
    settings: Settings,
    graph: Graph,
    memberships: Memberships,
}

async fn load(env: &Env, config: &ServerConfig) -> Result<Option<Directory>, String> {
    let Some(settings) = Settings::read(config).map_err(|it| it.to_string())? else {
        return Ok(None);
    };
    let servers = LdapServers::new(env.files(), &settings).map_err(|it| it.to_string())?;
    let graph = ldap::load_graph(&servers, &settings).await.map_err(|it| it.to_string())?;
    Ok(Some(Directory { memberships: graph.memberships(), settings, graph }))
}

pub(super) async fn read(
    env: &Env,
    config: &ServerConfig,
    findings: &mut Findings,
) -> Option<Directory> {
    let directory = load(env, config).await.unwrap_or_else(|error| {
        let remedy =
            "A broker is not ready without them: check the ldap.* settings and the servers.";
        findings.bad(format!("cannot load the groups: {error}"), remedy);
        None
    })?;
    let Memberships { users, ambiguous, .. } = &directory.memberships;
    findings.good(format!("loaded the groups of {}", counted(users.len() as i64, "user")));
    for (name, dns) in ambiguous {
        findings.warning(
            format!("group {name} grants nothing, because several entries have that name: {dns:?}"),
            "Rename them, or exclude all but one from the search.",
        );
    }
    findings.affected(
        "the DENY ACLs of all groups apply to users with an ambiguous name or group",
        users.iter().filter(|it| it.1.is_unknown).map(|it| it.0.as_str()),
        "Make the names unique.",
    );
    Some(directory)
}

impl Directory {
    pub(super) fn look(&self, access: &Access<'_>, findings: &mut Findings) {
        let rules = rules_by_group(access);
        let (mut changes, mut moved) = (BTreeMap::<_, Vec<&str>>::new(), Vec::new());
        for (user, new) in &self.memberships.users {
            let old = UserGroups { names: self.graph.direct_groups(user), ..UserGroups::default() };
            let gained =
                new.names.iter().filter(|it| !old.names.contains(it)).map(|it| (it, JOINS));
            let lost = old.names.iter().filter(|it| !new.names.contains(it)).map(|it| (it, LEAVES));
            for (group, change) in gained.chain(lost) {
                changes.entry((group.clone(), change)).or_default().push(user);
            }
            if self.settings.tenant_of(&old).ok() != self.settings.tenant_of(new).ok() {
                moved.push(user.as_str());
            }
        }
        for user in access.local_users.iter().filter(|user| !access.is_shared("local", user)) {
            for group in self.graph.direct_groups(&user.to_lowercase()) {
                changes.entry((group, LOCAL)).or_default().push(user);
            }
        }
        for ((group, (what, remedy)), users) in changes {
            let Some(kinds) = rules.get(group.as_str()) else { continue };
            let kinds = kinds.iter().copied().collect::<Vec<_>>().join(", ");
            findings.affected(&format!("Group:{group} ({kinds}) {what}"), users, remedy);
        }
        findings.affected(
            "indirect or ambiguous groups change whether, or to which tenant, these users log in",
            moved,
            JOINS.1,
        );
        if access.has(JWKS_URL) {
            self.look_at_tokens(access, findings);
        }
    }

    fn look_at_tokens(&self, access: &Access<'_>, findings: &mut Findings) {
        const SHARE_USERS: &str =
            "If the provider has the directory's users, add token:* to principal.shared.names.";
        if access.has("confluent.oauth.groups.claim.name") {
            let is_in_ldap = |it: &str| {
                it.strip_prefix("Group:").is_some_and(|it| self.memberships.groups.contains(it))
            };
            findings.affected("a token that names these LDAP groups no longer makes a super user",
        access.super_users().filter(|it| is_in_ldap(it) && !access.is_shared("token", it)),
        "If the provider has the same group, add token:Group:NAME to principal.shared.names.");
        }
        if access.has_ldap_logins() {
            let needs_no_group = self.settings.tenant_of(&UserGroups::default()).is_ok();
            let others = self.memberships.without_groups.iter().filter(|_| needs_no_group);
            let users = self.memberships.users.keys().chain(others).map(String::as_str);
            findings.affected(
                "these LDAP users can no longer log in with a token",
                users.filter(|user| !access.is_shared("token", user)),
                SHARE_USERS,
            );
            if needs_no_group && !self.memberships.has_all_users && !access.is_shared("token", "*")
            {
                findings.warning(
                    "LDAP users without a group can no longer log in with a token",
                    SHARE_USERS,
                );
            }
        }
    }
}

/// What happens to the members of a group, with the remedy.
type Change = (&'static str, &'static str);

const JOINS: Change = (
    "will also apply to its indirect members",
    "If that is wrong, change the groups, or set ldap.indirect.groups.enable=false with the upgrade.",
);
const LEAVES: Change =
    ("is ambiguous, and will no longer grant anything to", "Make the names unique.");
const LOCAL: Change = (
    "will no longer apply to these local users",
    "If they are the directory's users, add local:NAME to principal.shared.names.",
);

/// The kinds of rules that name each group, in the cluster or in a tenant.
fn rules_by_group<'a>(access: &'a Access<'_>) -> BTreeMap<&'a str, BTreeSet<&'static str>> {
    let of_acls = access.acls.iter().map(|acl| {
        (Role::split(&acl.principal).1, if acl.permission_type == ALLOW { "ALLOW" } else { "DENY" })
    });
    let of_tenants = access.tenants.iter().filter_map(|tenant| tenant.settings.get("super.users"));
    let super_users = access.super_users().chain(of_tenants.flat_map(|list| list.split(';')));
    let mut rules = BTreeMap::<_, BTreeSet<_>>::new();
    for (principal, kind) in of_acls.chain(super_users.map(|it| (it.trim(), "super.users"))) {
        let Some(group) = principal.strip_prefix("Group:") else { continue };
        let inside = group
            .split_once('/')
            .filter(|it| access.tenants.iter().any(|tenant| tenant.name == it.0));
        rules.entry(inside.map_or(group, |it| it.1)).or_default().insert(kind);
    }
    rules
}
