//! Checks ACLs and quotas that a person has entered.
//!
//! Kafka's API stores any text, so a DENY with a pasted space looks right and denies nothing. Restores,
//! mirror links and removals do not pass here: they must reach whatever is stored.

use std::net::IpAddr;

use wire::acl::{DENY, LITERAL};
use wire::{ErrorCode, Str};

use super::{AclRule, Admin, QuotaEntity, QuotaOp, ResourcePattern, TOPIC_RESOURCE};
use crate::{CallFuture, Error};

const PRINCIPAL_TYPES: [&str; 3] = ["User", "Group", "Role"];
const TOPIC_LEN_MAX: usize = 249;

impl Admin {
    /// Adds ACLs that a person has entered, or none of them if one could never apply.
    ///
    /// # Errors
    /// `InvalidRequest` for such an ACL, or the server rejects the request.
    pub fn add_entered_acls<'a>(
        &'a self,
        acls: &'a [(ResourcePattern, AclRule)],
    ) -> CallFuture<'a, ()> {
        Box::pin(async move {
            acls.iter().try_for_each(|(pattern, rule)| check_entered_acl(pattern, rule))?;
            self.create_all_acls(acls).await
        })
    }

    /// Changes quotas that a person has entered.
    ///
    /// # Errors
    /// `InvalidRequest` if a quota is set for a mistaken name, or the server rejects the request.
    pub fn alter_entered_quotas(
        &self,
        entity: QuotaEntity,
        ops: Vec<QuotaOp>,
    ) -> CallFuture<'_, ()> {
        Box::pin(async move {
            if ops.iter().any(|op| op.value.is_some()) {
                check_entity(&entity)?;
            }
            self.alter_quotas(entity, ops).await
        })
    }
}

/// # Errors
/// `InvalidRequest` if the ACL could never apply to what was meant.
pub fn check_entered_acl(pattern: &ResourcePattern, rule: &AclRule) -> Result<(), Error> {
    check_spaces("resource name", &pattern.name)?;
    for part in rule.principal.splitn(2, ':') {
        if has_stray_space(part) {
            return Err(stray_space("principal", &rule.principal));
        }
    }
    check_principal_type(&rule.principal)?;
    check_spaces("host", &rule.host)?;
    let host = rule.host.as_str();
    let is_address = host == "*" || host.contains('/') || host.parse::<IpAddr>().is_ok();
    if rule.permission == DENY && !is_address {
        return Err(invalid(format!(
            "a DENY for the host {host:?} would match no client; give an IP address, a CIDR range or *"
        )));
    }
    if pattern.resource_type == TOPIC_RESOURCE { check_topic(pattern) } else { Ok(()) }
}

/// Types compare by letter case, so `user:ann` is nobody. Other types may be a Java plugin's.
fn check_principal_type(principal: &str) -> Result<(), Error> {
    let Some((head, _)) = principal.split_once(':') else { return Ok(()) };
    // The principal of a role binding is `ROLE@TYPE:NAME`.
    let given = head.rsplit_once('@').map_or(head, |(_, kind)| kind);
    match PRINCIPAL_TYPES.iter().find(|it| it.eq_ignore_ascii_case(given)) {
        Some(known) if *known != given => Err(invalid(format!(
            "the principal {principal:?} would match nobody; write its type as {known}"
        ))),
        _ => Ok(()),
    }
}

fn check_topic(pattern: &ResourcePattern) -> Result<(), Error> {
    let name = pattern.name.as_str();
    let is_legal = |it: char| it.is_ascii_alphanumeric() || matches!(it, '.' | '_' | '-');
    let why = if name == "*" && pattern.pattern_type == LITERAL {
        return Ok(());
    } else if name.contains('*') {
        "only the literal name * is a wildcard; for the topics with a prefix, give that prefix \
         without * as a prefixed pattern"
    } else if !name.chars().all(is_legal) || name.len() > TOPIC_LEN_MAX {
        "a topic's name has up to 249 ASCII letters, digits, '.', '_' and '-'"
    } else {
        return Ok(());
    };
    Err(invalid(format!("no topic can match {name:?}: {why}")))
}

fn check_entity(entity: &[(Str, Option<Str>)]) -> Result<(), Error> {
    for (kind, name) in entity {
        let Some(name) = name else { continue };
        check_spaces(kind, name)?;
        if let Some(user) = name.strip_prefix("User:").filter(|_| kind.as_str() == "user") {
            return Err(invalid(format!(
                "a quota names its user without the type: give {user:?}, not {:?}",
                name.as_str()
            )));
        }
    }
    Ok(())
}

fn check_spaces(what: &str, text: &str) -> Result<(), Error> {
    if has_stray_space(text) { Err(stray_space(what, text)) } else { Ok(()) }
}

/// Text that is copied from a web page can also have a zero-width space or a byte order mark.
fn has_stray_space(text: &str) -> bool {
    text != text.trim() || text.contains(['\u{200b}', '\u{feff}'])
}

fn stray_space(what: &str, text: &str) -> Error {
    invalid(format!("the {what} {text:?} has a stray space, so it would not match; remove that"))
}

fn invalid(message: String) -> Error {
    Error::Refused { code: ErrorCode::InvalidRequest, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(topic: &'static str, pattern_type: i8, principal: &'static str, host: &str) -> String {
        let pattern =
            ResourcePattern { resource_type: TOPIC_RESOURCE, name: topic.into(), pattern_type };
        let host = Str::copy_from(host);
        let rule = AclRule { principal: principal.into(), host, operation: 3, permission: DENY };
        check_entered_acl(&pattern, &rule).err().map(|it| it.to_string()).unwrap_or_default()
    }

    #[test]
    fn an_acl_that_could_never_apply_is_rejected() {
        assert_eq!(check("*", LITERAL, "User:CN=Ann Lee,O=a:b", "10.0.0.0/8"), "");
        assert_eq!(check("pay.", 4, "DeveloperRead@Group:on call", "::1"), "");
        for (found, expected) in [
            (check("pay ", LITERAL, "User:ann", "*"), "stray space"),
            (check("pay", LITERAL, "User:ann\u{a0}", "*"), "stray space"),
            (check("pay", LITERAL, "User: ann", "*"), "stray space"),
            (check("pay", LITERAL, "User:ann\u{200b}", "*"), "stray space"),
            (check("pay", LITERAL, "user:ann", "*"), "write its type as User"),
            (check("pay", LITERAL, "DeveloperRead@GROUP:a", "*"), "write its type as Group"),
            (check("pay", LITERAL, "User:ann", "laptop"), "would match no client"),
            (check("pay*", LITERAL, "User:ann", "*"), "prefixed pattern"),
            (check("*", 4, "User:ann", "*"), "prefixed pattern"),
            (check("pay,shop", LITERAL, "User:ann", "*"), "no topic can match"),
        ] {
            assert!(found.contains(expected), "{found:?} lacks {expected:?}");
        }
    }

    #[test]
    fn a_quota_names_its_user_without_a_type() {
        let check = |kind: &'static str, name: &'static str| {
            check_entity(&[(kind.into(), Some(name.into()))]).is_ok()
        };
        assert!(check("user", "ann") && check("client-id", "User:ann"));
        assert!(!check("user", "User:ann") && !check("client-id", "app "));
    }
}
