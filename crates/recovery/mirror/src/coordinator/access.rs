//! Copies ACLs and quotas, and lists the SCRAM users that cannot be copied.
//!
//! What the link creates is recorded first. It changes and removes only that.

use std::collections::{BTreeMap, BTreeSet};

use client_core::{AclRule, Admin, Cluster, QuotaOp, ResourcePattern};
use serde::{Deserialize, Serialize};
use wire::{ErrorCode, Str};

use super::Notes;
use crate::Error;
use crate::error::During as _;
use crate::state::Key;
use crate::supervisor::Context;

/// Its JSON is part of a stored key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Item {
    /// Resource type, name and pattern type; principal, host, operation and permission.
    Acl((i8, String, i8), (String, String, i8, i8)),
    /// The entity and the quota's name.
    Quota(Vec<(String, Option<String>)>, String),
}

impl Item {
    fn denies(&self) -> bool {
        const DENY: i8 = 2;
        matches!(self, Self::Acl(_, (.., DENY)))
    }

    /// Tells whether both are ACLs, and some resource matches the patterns of both.
    fn overlaps(&self, other: &Self) -> bool {
        const PREFIXED: i8 = 4;
        let (Self::Acl(one, _), Self::Acl(other, _)) = (self, other) else { return false };
        let covers = |(_, name, pattern_type): &(i8, String, i8),
                      (_, other, _): &(i8, String, i8)| {
            match *pattern_type {
                PREFIXED => other.starts_with(name),
                _ => name == "*" || name == other,
            }
        };
        one.0 == other.0 && (covers(one, other) || covers(other, one))
    }
}

/// With the values of quotas.
type Items = BTreeMap<Item, f64>;

pub(super) async fn copy(context: &Context, source: &Cluster) -> Result<Notes, Error> {
    let (source, local, mut notes) =
        (Admin::new(source), Admin::new(&context.local), Notes::default());
    let options = &context.link.options;
    for is_acl in [true, false]
        .into_iter()
        .filter(|is_acl| if *is_acl { options.acls } else { options.quotas })
    {
        let what = if is_acl { "ACLs" } else { "quotas" };
        let read = async |admin| if is_acl { acls(admin).await } else { quotas(admin).await };
        let theirs = match read(&source).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => continue,
            Err(error) if !error.may_pass() => {
                notes.not_copied.push(format!("{what}: {error}"));
                continue;
            }
            theirs => theirs.during(format!("read the source's {what}"))?,
        };
        match read(&local).await {
            Err(client_core::Error::Refused { code: ErrorCode::SecurityDisabled, .. }) => {
                let text = format!("{} ACLs: this cluster has no authorizer", theirs.len());
                notes.not_copied.extend((!theirs.is_empty()).then_some(text));
            }
            ours => {
                let ours = ours.during(format!("read this cluster's {what}"))?;
                reconcile(context, is_acl, (&ours, &theirs), &mut notes).await?;
            }
        }
    }
    if let Ok(theirs) = source.describe_scram(None).await {
        let ours = local.describe_scram(None).await.during("list this cluster's users")?;
        let missing = theirs.iter().filter(|(user, _)| ours.iter().all(|(own, _)| own != user));
        notes.not_copied.extend(missing.map(|(user, _)| {
            format!("the password of user {user}: SCRAM credentials cannot be read, so create the user here")
        }));
    }
    Ok(notes)
}

async fn reconcile(
    context: &Context,
    is_acl: bool,
    (ours, theirs): (&Items, &Items),
    notes: &mut Notes,
) -> Result<(), Error> {
    let text = |item: &Item| serde_json::to_string(item).unwrap_or_default();
    let mut copied: BTreeSet<Item> = context.store.with(&context.name, |state| {
        state.copied.iter().filter_map(|text| serde_json::from_str(text).ok()).collect()
    });
    copied.retain(|item| matches!(item, Item::Acl(..)) == is_acl);
    let new = theirs.keys().filter(|item| !ours.contains_key(item) && !copied.contains(item));
    context
        .store
        .write(new.map(|item| Key::Copied(&text(item)).put(&context.name, &true)).collect())
        .await?;
    let local = Admin::new(&context.local);
    // Without a DENY, the other ACLs would grant more than they do on the source.
    let (denials, others): (Vec<_>, Vec<_>) = theirs.iter().partition(|(item, _)| item.denies());
    let mut lacking: Vec<&Item> = Vec::new();
    for (item, value) in denials.into_iter().chain(others) {
        if ours.get(item).is_some_and(|own| own == value || !copied.contains(item)) {
            continue;
        }
        if !item.denies() && lacking.iter().any(|denial| denial.overlaps(item)) {
            notes.not_copied.push(format!("{}: a DENY ACL could not be copied", text(item)));
            continue;
        }
        match set(&local, item, Some(*value)).await {
            Err(error) if !error.may_pass() => {
                // A range that this cluster does not support yet; an invalid ACL denies nothing.
                let is_unsupported = matches!(
                    error,
                    client_core::Error::Refused { code: ErrorCode::UnsupportedVersion, .. }
                );
                lacking.extend((item.denies() && is_unsupported).then_some(item));
                notes.not_copied.push(format!("{}: {error}", text(item)));
            }
            result => result.during("copy an ACL or quota")?,
        }
    }
    for item in copied.iter().filter(|item| !theirs.contains_key(item)) {
        // The DENY that could not be copied may have replaced this one.
        if item.denies() && lacking.iter().any(|denial| denial.overlaps(item)) {
            continue;
        }
        if ours.contains_key(item) {
            set(&local, item, None).await.during("remove an ACL or quota")?;
        }
        context.store.write(vec![Key::Copied(&text(item)).remove(&context.name)]).await?;
    }
    Ok(())
}

async fn acls(admin: &Admin) -> Result<Items, client_core::Error> {
    let item = |(on, rule): (ResourcePattern, AclRule)| {
        let who =
            (rule.principal.to_string(), rule.host.to_string(), rule.operation, rule.permission);
        (Item::Acl((on.resource_type, on.name.to_string(), on.pattern_type), who), 0.0)
    };
    Ok(admin.describe_acls(None).await?.into_iter().map(item).collect())
}

async fn quotas(admin: &Admin) -> Result<Items, client_core::Error> {
    let mut items = Items::new();
    for entry in admin.describe_quotas(&[], false).await? {
        let part = |(kind, name): &(Str, Option<Str>)| {
            (kind.to_string(), name.as_ref().map(Str::to_string))
        };
        let mut entity: Vec<_> = entry.entity.iter().map(part).collect();
        entity.sort();
        items.extend(
            entry
                .values
                .iter()
                .map(|(key, value)| (Item::Quota(entity.clone(), key.to_string()), *value)),
        );
    }
    Ok(items)
}

/// Creates or changes an item, or with `None` removes it.
async fn set(admin: &Admin, item: &Item, value: Option<f64>) -> Result<(), client_core::Error> {
    match item.clone() {
        Item::Acl(
            (resource_type, name, pattern_type),
            (principal, host, operation, permission),
        ) => {
            let pattern = ResourcePattern { resource_type, name: name.into(), pattern_type };
            let rules =
                [AclRule { principal: principal.into(), host: host.into(), operation, permission }];
            match value {
                Some(_) => admin.create_acls(&pattern, &rules).await,
                None => admin.delete_acls(&pattern, &rules).await,
            }
        }
        Item::Quota(entity, key) => {
            let entity = entity.into_iter().map(|(kind, name)| (kind.into(), name.map(Str::from)));
            admin.alter_quotas(entity.collect(), vec![QuotaOp { key: key.into(), value }]).await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_overlap_if_a_resource_matches_both() {
        let acl = |resource_type, name: &str| {
            let (name, pattern_type) = name.strip_suffix("..").map_or((name, 3), |it| (it, 4));
            Item::Acl((resource_type, name.to_owned(), pattern_type), Default::default())
        };
        for (one, other, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("*", "b..", true),
            ("a..", "ab", true),
            ("ab..", "a", false),
            ("ab..", "a..", true),
            ("acme...", "other...", false),
        ] {
            assert_eq!(acl(2, one).overlaps(&acl(2, other)), expected, "{one} {other}");
            assert_eq!(acl(2, other).overlaps(&acl(2, one)), expected, "{other} {one}");
        }
        assert!(!acl(2, "*").overlaps(&acl(3, "*")));
    }
}
