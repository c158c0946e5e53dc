//! The ACLs of a user.

pub(super) use client_core::new_user::on_prefix;
use client_core::{AclRule, Error as ClientError, ResourcePattern};
use kafka_tools::error::Error;
use security::Role;
pub(crate) use tenant_admin::opens_tenant;
use wire::acl::{ALLOW, DENY, LITERAL};
use wire::{ErrorCode, Str};

use super::super::Context;

/// ACLs with the resources that they are for.
pub(crate) type Rules = Vec<(ResourcePattern, AclRule)>;

/// Returns all ACLs; none if the cluster has no authorizer.
pub(crate) async fn all(context: &Context<'_>) -> Result<Rules, Error> {
    match context.admin.describe_acls(None).await {
        Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => Ok(Vec::new()),
        described => Ok(described?),
    }
}

/// The ACLs of a principal, with those of its roles.
pub(super) fn of(rules: &Rules, principal: &Str) -> Rules {
    let is_own = |rule: &AclRule| *principal == Role::split(&rule.principal).1;
    rules.iter().filter(|(_, rule)| is_own(rule)).cloned().collect()
}

/// Gives an ACL to another principal, as a part of the same role.
pub(super) fn transfer(rule: &mut AclRule, to: &Str) {
    rule.principal = match Role::split(&rule.principal).0 {
        Some(role) => Str::from(format!("{}@{to}", role.name)),
        None => to.clone(),
    };
}

/// Adds ACLs.
///
/// # Errors
/// The cluster has no authorizer, so they would limit nobody.
pub(super) async fn add(context: &Context<'_>, rules: &Rules) -> Result<(), Error> {
    if !rules.is_empty() {
        match context.admin.create_all_acls(rules).await {
            Err(ClientError::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
                return Err(Error::Refused(
                    "the cluster has no authorizer, so ACLs cannot restrict the user: set \
                     authorizer.class.name, or start the node with --secure"
                        .to_owned(),
                ));
            }
            added => added?,
        }
    }
    Ok(())
}

/// The names on which ACLs have this permission, such as `team.*`.
fn names(rules: &Rules, permission: i8) -> Vec<String> {
    let mut names = Vec::new();
    for (pattern, _) in rules.iter().filter(|(_, rule)| rule.permission == permission) {
        let end = if pattern.pattern_type == LITERAL { "" } else { "*" };
        let name = format!("{}{end}", pattern.name);
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn clause(word: &str, names: &[String]) -> Option<String> {
    (!names.is_empty()).then(|| format!("{word} on {}", names.join(", ")))
}

/// Describes a user's ACLs for a column: `team.* logs; DENY on secret`, or `-`.
pub(super) fn summary(rules: &Rules, principal: &Str) -> String {
    let own = of(rules, principal);
    let allowed = Some(names(&own, ALLOW).join(" ")).filter(|it| !it.is_empty());
    let parts = Vec::from_iter(allowed.into_iter().chain(clause("DENY", &names(&own, DENY))));
    if parts.is_empty() { "-".to_owned() } else { parts.join("; ") }
}

/// Describes ACLs for a sentence: `ALLOW on team.*, logs; DENY on secret`.
pub(super) fn in_words(rules: &Rules) -> String {
    let parts = [clause("ALLOW", &names(rules, ALLOW)), clause("DENY", &names(rules, DENY))];
    Vec::from_iter(parts.into_iter().flatten()).join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_are_shown_by_name() {
        let ann = Str::from_static("User:ann");
        let mut rules = on_prefix("team.", &ann);
        assert_eq!(summary(&rules, &ann), "team.*");
        rules[1].0 = ResourcePattern {
            resource_type: 2,
            name: Str::from_static("secret"),
            pattern_type: LITERAL,
        };
        rules[1].1.permission = DENY;
        assert_eq!(summary(&rules, &ann), "team.*; DENY on secret");
        assert_eq!(summary(&rules[1..2].to_vec(), &ann), "DENY on secret");
        assert_eq!(summary(&rules, &Str::from_static("User:bob")), "-");
        assert_eq!(of(&rules, &ann).len(), 3);
    }

    #[test]
    fn a_sentence_names_grants_and_denials_apart() {
        let ann = Str::from_static("User:ann");
        let mut rules = [on_prefix("team.", &ann), on_prefix("hr.", &ann)].concat();
        assert_eq!(in_words(&rules), "ALLOW on team.*, hr.*");
        rules[0].1.permission = DENY;
        assert_eq!(in_words(&rules), "ALLOW on team.*, hr.*; DENY on team.*");
    }
}
