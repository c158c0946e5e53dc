//! Finds who reads the topics that hold secrets only through an ACL for all topics.

use std::collections::BTreeSet;

use client_core::Admin;
use kafka_tools::error::Error;
use metadata::SecretReaders;
use security::{AclRules, Asked, Decision, Operation, Principal, Resource, Role};
use system_topics::Names;

use super::{Rights, Settings, acls_of, groups_of};

/// Returns the principals who read such a topic until an administrator confirms the upgrade.
pub(crate) async fn readers(admin: &Admin) -> Result<BTreeSet<String>, Error> {
    if admin.cluster().tenant().await?.is_some() {
        return Ok(BTreeSet::new());
    }
    let acls = match acls_of(admin).await {
        // There is no authorizer.
        Err(Error::Refused(_)) => return Ok(BTreeSet::new()),
        acls => acls?,
    };
    let settings = Settings::read(admin).await?;
    let readers = settings.readers.clone();
    Ok(by_wildcard(Rights::new(acls, settings)?, &readers))
}

fn by_wildcard(mut rights: Rights, readers: &SecretReaders) -> BTreeSet<String> {
    rights.rules = AclRules::new(&rights.acls).protecting(Names::default(), SecretReaders::NONE);
    let secret = system_topics::all().filter(|row| row.holds_secrets);
    let topics: Vec<_> = secret.map(|row| row.name.replace('*', "default_")).collect();
    let mut found = BTreeSet::new();
    for acl in rights.acls.iter().filter(|acl| acl.resource_name == "*" && readers.includes(acl)) {
        let name = Role::split(&acl.principal).1;
        let Ok(principal) = name.parse::<Principal>() else { continue };
        let groups = groups_of(&principal, &[]);
        let loses = |topic: &String| {
            let (who, topic) = ((&principal, &groups), Resource::Topic(topic));
            rights.decide(who, Operation::Read, topic, Asked::NO_HOST) == Decision::SecretTopic
        };
        if topics.iter().any(loses) {
            found.insert(name.to_owned());
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use security::{RoleBinding, Scope};

    use super::*;

    #[test]
    fn readers_of_all_topics_are_named() {
        let grants = [
            ("DeveloperRead", "Group:analysts", "*"),
            ("DeveloperRead", "User:root", "*"),
            ("DeveloperRead", "User:ann", "orders"),
            ("DeveloperManage", "User:bob", "*"),
        ];
        let acls = grants.map(|(role, who, topic)| {
            let scope = Scope::Topic(topic.to_owned());
            RoleBinding::new(Role::named(role).unwrap(), who, scope).unwrap().acls()
        });
        let super_users = "User:root".to_owned();
        let settings = Settings {
            super_users,
            allows_without_acls: false,
            is_complete: true,
            names: Names::default(),
            readers: SecretReaders::All,
        };
        let found = by_wildcard(Rights::new(acls.concat(), settings).unwrap(), &SecretReaders::All);
        assert_eq!(Vec::from_iter(found), ["Group:analysts"]);
    }
}
