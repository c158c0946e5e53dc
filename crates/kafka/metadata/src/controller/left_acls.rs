//! The ACLs of a deleted SCRAM user.
//!
//! They stay, as in Apache Kafka, since the same person may now log in with a certificate or through
//! LDAP. A [mark](LeftAclsMark) lists them. Granting one again takes it out of the mark, and the others
//! end in the batch that gives the name to a new SCRAM user. A DENY is never marked, so it stays.

use std::collections::{BTreeMap, BTreeSet};

use wire::stored::metadata::MetadataRecord;
use wire::{Str, Uuid};

use super::{Controller, Random, acls};
use crate::image::{Acl, LeftAclsMark, MarksImage};

/// Some tools change a password by deleting and creating the credential.
const PASSWORD_CHANGE_MS: i64 = 10 * 60_000;
/// So many IDs fit into the value of a setting, beside a principal of the length below.
const MARKED_ACLS_MAX: usize = 1_000;
const PRINCIPAL_BYTES_MAX: usize = 4_096;

/// Who changes credentials, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Administrator {
    pub principal: Str,
    pub now_ms: i64,
}

impl Controller {
    /// Marks the ACLs of users that are being deleted.
    pub(super) fn mark_left_acls(
        &self,
        is_deleted: &dyn Fn(&str) -> bool,
        by: Option<&Administrator>,
    ) -> Vec<MetadataRecord> {
        let by = by.filter(|it| it.principal.len() <= PRINCIPAL_BYTES_MAX);
        let deletion = by.map(|it| (it.now_ms, it.principal.clone()));
        let empty = LeftAclsMark { deletion, ..LeftAclsMark::default() };
        let mut left = BTreeMap::<String, LeftAclsMark>::new();
        for (id, acl) in self.image.acls.acls.iter().filter(|(_, acl)| acl.allows()) {
            for user in acl.users().filter(|user| is_deleted(user)) {
                let mark = left.entry(user).or_insert_with(|| empty.clone());
                if mark.ids.len() == MARKED_ACLS_MAX {
                    mark.is_partial = true;
                } else if mark.ids.last() != Some(id) {
                    mark.ids.push(*id);
                }
            }
        }
        left.iter().map(|(user, mark)| MarksImage::left_acls_record(user, mark)).collect()
    }

    /// Takes ACLs out of the marks, because they are being removed, or granted again.
    pub(super) fn unmark_acls<'a>(
        &self,
        acls: impl Iterator<Item = &'a Acl>,
    ) -> Vec<MetadataRecord> {
        if self.image.marks.left_acls.is_empty() {
            return Vec::new();
        }
        let acls: BTreeSet<&Acl> = acls.collect();
        self.edit_marks(acls.iter().copied(), &|id| {
            self.image.acls.acls.get(&id).filter(|it| !acls.contains(&***it)).map(|_| id)
        })
    }

    /// Replaces or drops the IDs in the marks of the users that `acls` name.
    pub(super) fn edit_marks<'a>(
        &self,
        acls: impl Iterator<Item = &'a Acl>,
        edit: &dyn Fn(Uuid) -> Option<Uuid>,
    ) -> Vec<MetadataRecord> {
        let users: BTreeSet<String> = acls.flat_map(Acl::users).collect();
        let records = users.iter().filter_map(|user| {
            let before = self.image.marks.left_acls.get(user.as_str())?;
            let ids = before.ids.iter().copied().filter_map(edit).collect();
            let after = LeftAclsMark { ids, ..before.clone() };
            (after != *before).then(|| MarksImage::left_acls_record(user, &after))
        });
        records.collect()
    }

    /// Removes what deleted users have left to the new users of their names.
    pub(super) fn end_left_acls(
        &self,
        new_users: &[&Str],
        by: &Administrator,
        random: &mut dyn Random,
    ) -> Vec<MetadataRecord> {
        let all = &self.image.acls.acls;
        let mut records = Vec::new();
        // One ACL can name two users.
        let mut ended = BTreeMap::<Uuid, &Acl>::new();
        for user in new_users {
            let Some(mark) = self.image.marks.left_acls.get(*user) else { continue };
            records.push(MarksImage::left_acls_record(user, &LeftAclsMark::default()));
            let is_password_change = mark.deletion.as_ref().is_some_and(|(at_ms, principal)| {
                *principal == by.principal && by.now_ms.saturating_sub(*at_ms) <= PASSWORD_CHANGE_MS
            });
            if is_password_change {
                continue;
            }
            if mark.is_partial {
                let is_named = |acl: &Acl| acl.users().any(|it| it == user.as_str());
                ended.extend(
                    all.iter().filter(|(_, acl)| is_named(acl)).map(|(id, it)| (*id, &**it)),
                );
            } else {
                ended.extend(mark.ids.iter().filter_map(|id| Some((*id, &**all.get(id)?))));
            }
        }
        // The marks of earlier releases list DENY ACLs too.
        ended.retain(|_, acl| acl.allows());
        records.extend(ended.keys().copied().map(acls::removal));
        let placeholders: BTreeSet<Acl> =
            ended.values().filter_map(|acl| self.placeholder(acl)).collect();
        let added = placeholders.iter().filter(|acl| !self.image.acls.contains(acl));
        records.extend(added.map(|acl| self.acl_record(acl, random).1));
        records
    }

    /// Where a resource without ACLs is open to everybody, an ACL for nobody has to keep it closed.
    fn placeholder(&self, acl: &Acl) -> Option<Acl> {
        let is_needed = self.allows_without_acls(&acl.resource_name);
        let (_, name) = acl.principal.split_once(':').filter(|_| is_needed)?;
        Some(Acl { principal: format!("DeletedUser:{name}").into(), ..acl.clone() })
    }
}
