//! Keeps a branch, or a topic that is restored under another name, from those who cannot read its source.
//!
//! ACLs go by name. So the copy gets the source's DENYs before it has records, and a name is rejected
//! to which an ALLOW for a prefix applies that the source lacks. Only Read matters: a copy is there to
//! be written to.

use std::collections::BTreeSet;

use client_core::{AclRule, Admin, Cluster, ResourcePattern};
use wire::acl::{ALL, ALLOW, DENY, LITERAL, PREFIXED, READ, TOPIC};
use wire::{ErrorCode, Str};

use crate::brokers::retrying;
use crate::{Error, Openness};

type Acl = (ResourcePattern, AclRule);

/// The ACLs on topics of a cluster; none without an authorizer.
#[derive(Default)]
pub(crate) struct CopyAccess {
    acls: Vec<Acl>,
    /// The spellings of the principal that makes the copy. It gains nothing, since it has the records.
    caller: Vec<String>,
    allows_without_acls: bool,
}

impl CopyAccess {
    pub(crate) async fn read(cluster: &Cluster) -> Result<Self, Error> {
        retrying(cluster.env(), &|| Box::pin(Self::read_once(cluster))).await
    }

    async fn read_once(cluster: &Cluster) -> Result<Self, Error> {
        let admin = Admin::new(cluster);
        let mut acls = match admin.describe_acls(None).await.map_err(Error::from) {
            Err(error) if error.has_code(ErrorCode::SecurityDisabled) => Vec::new(),
            Err(error) if error.has_code(ErrorCode::ClusterAuthorizationFailed) => {
                let text = "a copy under another name gets the DENY ACLs of its source, which you \
                            may not list; this needs Describe and Alter on the cluster";
                return Err(Error::Rejected(text.to_owned()));
            }
            acls => acls?,
        };
        acls.retain(|(pattern, _)| pattern.resource_type == TOPIC);
        if acls.is_empty() {
            return Ok(Self::default());
        }
        let mut caller = Vec::new();
        if let Some(own) = admin.whoami().await? {
            // A tenant's user sees the ACLs without the tenant.
            let local = own.name.strip_prefix(&format!("{}/", own.tenant));
            caller.extend(local.map(|name| format!("User:{name}")));
            caller.push(format!("User:{}", own.name));
        }
        let allows_without_acls = Openness::read(cluster).await? == Openness::TopicsWithoutAcls;
        Ok(Self { acls, caller, allows_without_acls })
    }

    /// # Errors
    /// Somebody could read `copy` who cannot read `source`.
    pub(crate) fn check(&self, source: &str, copy: &str) -> Result<(), Error> {
        let has_acls = |topic: &str| self.acls.iter().any(|(on, _)| on.covers(TOPIC, topic));
        let stays_bare = !has_acls(copy) && self.denials(source, copy).is_empty();
        if self.allows_without_acls && has_acls(source) && stays_bare {
            return Err(Error::Rejected(format!(
                "everybody could read {copy}, since no ACL applies to that name and \
                 allow.everyone.if.no.acl.found is set; add the ACLs of {source} for it first"
            )));
        }
        let gaining = Vec::from_iter(self.gaining(source, copy)).join(", ");
        if gaining.is_empty() {
            return Ok(());
        }
        Err(Error::Rejected(format!(
            "an ACL or role for a prefix of {copy} lets these principals read it, but not {source}: \
             {gaining}. Choose another name, or first allow or deny them Read on {copy} by its name"
        )))
    }

    /// Adds the DENYs of `source` that `copy` lacks, and describes them.
    pub(crate) async fn deny(
        &self,
        cluster: &Cluster,
        source: &str,
        copy: &str,
    ) -> Result<Vec<String>, Error> {
        let denials = &self.denials(source, copy);
        if !denials.is_empty() {
            let admin = &Admin::new(cluster);
            retrying(cluster.env(), &|| {
                Box::pin(async move { Ok(admin.create_all_acls(denials).await?) })
            })
            .await?;
        }
        let described =
            |(_, rule): &Acl| format!("denied {} Read on {copy}, as on {source}", rule.principal);
        Ok(denials.iter().map(described).collect())
    }

    fn reads(&self, topic: &str, permission: i8) -> Vec<&Acl> {
        let applies = |(pattern, rule): &&Acl| {
            rule.permission == permission
                && matches!(rule.operation, ALL | READ)
                && pattern.covers(TOPIC, topic)
        };
        self.acls.iter().filter(applies).collect()
    }

    fn denials(&self, source: &str, copy: &str) -> Vec<Acl> {
        // No such topic can be created, and its ACL would close all topics.
        if copy == "*" {
            return Vec::new();
        }
        let of = |topic: &str| -> BTreeSet<AclRule> {
            let acls = self.reads(topic, DENY).into_iter();
            acls.map(|(_, rule)| AclRule { operation: READ, ..rule.clone() }).collect()
        };
        let name = Str::copy_from(copy);
        let pattern = ResourcePattern { resource_type: TOPIC, name, pattern_type: LITERAL };
        (&of(source) - &of(copy)).into_iter().map(|rule| (pattern.clone(), rule)).collect()
    }

    /// An ACL that names the copy is somebody's decision about it, and so settles its principal.
    fn gaining(&self, source: &str, copy: &str) -> BTreeSet<&str> {
        let (by_prefix, mut settled) = self
            .reads(copy, ALLOW)
            .into_iter()
            .partition::<Vec<_>, _>(|(on, _)| on.pattern_type == PREFIXED);
        for (topic, permission) in [(source, ALLOW), (source, DENY), (copy, DENY)] {
            settled.extend(self.reads(topic, permission));
        }
        let mut gaining = BTreeSet::new();
        for (_, rule) in by_prefix {
            let is_caller = self.caller.iter().any(|it| it == holder(rule));
            if !is_caller && !settled.iter().any(|(_, other)| includes(other, rule)) {
                gaining.insert(holder(rule));
            }
        }
        gaining
    }
}

/// The principal without the role that the ACL is a part of, as in `DeveloperRead@User:ann`.
fn holder(rule: &AclRule) -> &str {
    let principal = rule.principal.as_str();
    let kind = principal.split(':').next().unwrap_or_default();
    &principal[kind.rfind('@').map_or(0, |at| at + 1)..]
}

/// Whether `rule` applies to every client that `other` applies to.
fn includes(rule: &AclRule, other: &AclRule) -> bool {
    let is_for_tenant = holder(rule).ends_with("/*")
        && holder(other).starts_with(holder(rule).trim_end_matches('*'));
    (holder(rule) == holder(other) || holder(rule) == "User:*" || is_for_tenant)
        && (rule.host == other.host || rule.host.as_str() == "*")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each ACL is `PERMISSION PRINCIPAL NAME`, and a name that ends with `*` is a prefix.
    fn access(acls: &[&str]) -> CopyAccess {
        let acl = |text: &&str| {
            let words = Vec::from_iter(text.split(' '));
            let prefix = words[2].strip_suffix('*');
            let pattern = ResourcePattern {
                resource_type: TOPIC,
                name: Str::copy_from(prefix.unwrap_or(words[2])),
                pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
            };
            let rule = AclRule {
                principal: Str::copy_from(words[1]),
                host: Str::from_static("*"),
                operation: ALL,
                permission: if words[0] == "allow" { ALLOW } else { DENY },
            };
            (pattern, rule)
        };
        let caller = vec!["User:me".to_owned()];
        CopyAccess { acls: acls.iter().map(acl).collect(), caller, allows_without_acls: false }
    }

    #[test]
    fn a_prefix_gives_nobody_the_copy_who_cannot_read_the_source() {
        let grant = "allow DeveloperRead@User:ann test-*";
        let error = access(&[grant]).check("pay", "test-pay").unwrap_err().to_string();
        assert!(error.contains(": User:ann."), "{error}");
        for settling in [
            "allow User:ann pay",
            "allow User:* p*",
            "allow User:ann test-pay",
            "deny User:ann test-pay",
            "deny User:ann pay",
        ] {
            assert!(access(&[grant, settling]).check("pay", "test-pay").is_ok(), "{settling}");
        }
        assert!(access(&["allow User:me test-*"]).check("pay", "test-pay").is_ok());
        assert!(access(&[grant, "allow User:bob pay"]).check("pay", "test-pay").is_err());
    }

    #[test]
    fn a_name_without_acls_is_rejected_where_that_opens_it() {
        let mut access = access(&["allow User:ann pay*"]);
        assert!(access.check("pay", "copy").is_ok());
        access.allows_without_acls = true;
        assert!(access.check("pay", "copy").is_err());
        assert!(access.check("pay", "pay2").is_ok() && access.check("other", "copy").is_ok());
    }
}
