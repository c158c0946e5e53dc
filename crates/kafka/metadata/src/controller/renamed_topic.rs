//! What a topic's new name would change: who has access to it, and whether it is backed up.
//!
//! **Invariant:** after a rename, or a restore from the trash under another name, nobody but its sender
//! may do more with the topic than before.

use std::collections::BTreeMap;
use std::sync::Arc;

use wire::acl::{
    ALL, ALTER, ALTER_CONFIGS, CREATE, DELETE, DESCRIBE, DESCRIBE_CONFIGS, LITERAL, READ, WRITE,
};
use wire::stored::metadata::MetadataRecord;
use wire::{Str, Uuid};

use super::error::{Error, Reason, Result};
use super::tenants::{Counted, TenantUsage};
use super::{Controller, Random, acls};
use crate::image::Acl;

fn rejected<T>(text: String) -> Result<T> {
    Err(Error::new(Reason::PolicyViolation, text))
}

/// Who asks for a topic's new name.
#[derive(Clone, Debug)]
pub struct Renamer {
    pub principal: Str,
    /// Whether a rejection may name the principal of an ACL.
    pub may_list_acls: bool,
}

/// What becomes of the ALLOW ACLs that name a topic. Its DENY ACLs are always copied: if they left the
/// old name, a rename would lift them for whoever creates that topic again.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Grants {
    Move,
    /// For a restore, since the old name may be that of another topic now.
    Stay,
}

impl Controller {
    /// The ACLs that follow a topic to another name.
    fn following_acls(&self, old: &Str, grants: Grants) -> Vec<(Uuid, Arc<Acl>)> {
        let mut acls = self.image.acls.of_topic(old);
        acls.retain(|(_, acl)| acl.pattern_type == LITERAL && acl.resource_name == *old);
        acls.retain(|(_, acl)| grants == Grants::Move || !acl.allows());
        acls
    }

    /// The records that give the ACLs which name a topic its new name.
    pub(super) fn move_acls(
        &self,
        old: &Str,
        new: &Str,
        grants: Grants,
        random: &mut dyn Random,
    ) -> Result<Vec<MetadataRecord>> {
        let own = self.following_acls(old, grants);
        let mut records = Vec::new();
        let mut new_ids = BTreeMap::new();
        let mut usage = TenantUsage::new(&self.image);
        for (id, acl) in &own {
            if acl.allows() {
                records.push(acls::removal(*id));
            }
            let moved = Acl { resource_name: new.clone(), ..Acl::clone(acl) };
            if self.image.acls.contains(&moved) {
                continue;
            }
            if !acl.allows() {
                let tenant = acl.tenant().and_then(|name| self.image.tenants.get(name));
                usage.add(tenant, &[(Counted::Acls, 1)])?;
            }
            let (new_id, record) = self.acl_record(&moved, random);
            new_ids.insert(*id, new_id);
            records.push(record);
        }
        let new_id = |id| Some(new_ids.get(&id).copied().unwrap_or(id));
        records.extend(self.edit_marks(own.iter().map(|(_, acl)| &**acl), &new_id));
        Ok(records)
    }

    /// Rejects a name that widens the access to a topic.
    pub(super) fn check_access(
        &self,
        old: &Str,
        new: &Str,
        grants: Grants,
        by: &Renamer,
    ) -> Result<()> {
        let before = self.image.acls.of_topic(old);
        let before: Vec<&Acl> = before.iter().map(|(_, acl)| &**acl).collect();
        let after = [self.image.acls.of_topic(new), self.following_acls(old, grants)].concat();
        let after: Vec<&Acl> = after.iter().map(|(_, acl)| &**acl).collect();
        let has = |acls: &[&Acl], allows: bool, wanted: &Acl| {
            acls.iter().any(|it| it.allows() == allows && covers(it, wanted))
        };
        // Create means nothing for a topic that exists.
        let matters = |acl: &&&Acl| acl.operation != CREATE;
        let mut denials = before.iter().filter(matters).filter(|it| !it.allows());
        if let Some(lifted) = denials.find(|it| !has(&after, false, it)) {
            let whom = self.shown_holder(lifted, by);
            return rejected(format!(
                "The new name would lift a DENY for {whom}, which applies to a prefix of {old}. Add \
                 that DENY for {new} first, or choose a name with the same prefix."
            ));
        }
        // The sender may read the topic and write to the new name, so it could copy the records.
        let is_of_others = |acl: &&&Acl| acl.holder() != by.principal.as_str();
        let mut grants = after.iter().filter(matters).filter(is_of_others).filter(|it| it.allows());
        if let Some(gained) = grants.find(|it| !has(&before, true, it) && !has(&after, false, it)) {
            let whom = self.shown_holder(gained, by);
            return rejected(format!(
                "The new name would give {whom} more access to the topic, through an ACL or role that \
                 applies to {new}. Grant the same on {old} first, or choose another name."
            ));
        }
        // A tenant's users see only its own ACLs.
        let of_tenant = |acls: &[&Acl]| acls.iter().any(|it| it.tenant().is_some());
        let loses_all =
            after.is_empty() && !before.is_empty() || of_tenant(&before) && !of_tenant(&after);
        if loses_all && self.allows_without_acls(new) {
            return rejected(format!(
                "The new name would open the topic to everybody, since no ACL applies to {new} and \
                 allow.everyone.if.no.acl.found is set. Add the topic's ACLs for {new} first."
            ));
        }
        Ok(())
    }

    /// Names the holder of an ACL only to a sender who may list that ACL.
    fn shown_holder<'a>(&self, acl: &'a Acl, by: &Renamer) -> &'a str {
        let sender = by.principal.strip_prefix("User:").unwrap_or_default();
        let tenant = self.image.tenants.of_user(sender);
        let is_visible = tenant.is_none_or(|it| acl.tenant() == Some(it.name.as_str()));
        if by.may_list_acls && is_visible { acl.holder() } else { "a principal" }
    }

    /// Rejects a name with which the scheduled backups would no longer have the topic.
    pub(super) fn check_stays_backed_up(&self, old: &str, new: &str) -> Result<()> {
        let setting = |name: &str| {
            let own = || self.settings.server.static_config().get(name);
            self.image.cluster_settings.setting(name).or_else(own).unwrap_or_default().trim()
        };
        let lists = |name: &str, topic: &str| {
            setting(name).split(',').any(|pattern| system_topics::matches(pattern.trim(), topic))
        };
        let leaves_out = |topic: &str| {
            const SELECTED: &str = "backup.topics";
            const EXCLUDED: &str = "backup.exclude.topics";
            if !setting(SELECTED).is_empty() && !lists(SELECTED, topic) {
                return Some(SELECTED);
            }
            lists(EXCLUDED, topic).then_some(EXCLUDED)
        };
        let is_backed_up =
            !setting(config::cluster::BACKUP_URL).is_empty() && leaves_out(old).is_none();
        match leaves_out(new).filter(|_| is_backed_up) {
            None => Ok(()),
            Some(name) => rejected(format!(
                "The rename would end the topic's backups, since the cluster setting {name} leaves \
                 out {new}. Change that setting first, or choose another name."
            )),
        }
    }
}

/// Whether `acl` is about every request that `other` is about. The members of groups are not known here.
fn covers(acl: &Acl, other: &Acl) -> bool {
    let is_implied = acl.allows()
        && matches!(
            (acl.operation, other.operation),
            (READ | WRITE | DELETE | ALTER, DESCRIBE) | (ALTER_CONFIGS, DESCRIBE_CONFIGS)
        );
    // A tenant's users see only its own ACLs.
    let everybody = acl.tenant().map_or_else(|| "User:*".to_owned(), |it| format!("User:{it}/*"));
    acl.tenant() == other.tenant()
        && (acl.holder() == other.holder() || acl.holder() == everybody)
        && (acl.host == other.host || acl.host == "*")
        && (acl.operation == other.operation || acl.operation == ALL || is_implied)
}
