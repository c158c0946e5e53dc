//! The ACLs in the image.

use std::net::IpAddr;
use std::sync::Arc;

use sorting::SharedSort as _;
use wire::acl::{ALLOW, ANY, LITERAL, PREFIXED, TOPIC};
use wire::messages::create_acls_request::AclCreation;
use wire::stored::metadata::{AccessControlEntryRecord, RemoveAccessControlEntryRecord};
use wire::{Str, Uuid};

use super::{AclFilter, Cidr, Tenant};
use crate::error::{ReplayError, Result};
use crate::shared_tree::SharedTree;

/// The first half of the ID of every ACL that locks out a disabled user. The second half is a number.
const LOCKOUT_ID: [u8; 8] = *b"ottla.du";

/// One access control entry. Its codes are those of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// The code for topic, group, cluster and so on.
    pub resource_type: i8,
    /// The name or prefix of the resource, or `*`.
    pub resource_name: Str,
    /// The code for literal or prefixed.
    pub pattern_type: i8,
    /// `User:alice`, for example, or `User:*`.
    pub principal: Str,
    /// An IP address, or `*`.
    pub host: Str,
    pub operation: i8,
    /// The code for deny or allow.
    pub permission_type: i8,
}

impl Acl {
    pub fn allows(&self) -> bool {
        self.permission_type == ALLOW
    }

    /// Its principal, without the role of a binding such as `DeveloperRead@User:ann`.
    pub fn holder(&self) -> &str {
        let kind = self.principal.split(':').next().unwrap_or_default();
        &self.principal[kind.rfind('@').map_or(0, |at| at + 1)..]
    }

    /// Whether its host is this address, or a range that has it. The wildcard names none.
    pub fn names_host(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        self.host.parse::<IpAddr>().is_ok_and(|it| it.to_canonical() == address)
            || self.host.parse::<Cidr>().is_ok_and(|it| it.contains(address))
    }

    /// Whether it is a DENY for a group or a custom role.
    pub fn denies_group(&self) -> bool {
        !self.allows() && matches!(self.holder().split_once(':'), Some(("Group" | "Role", _)))
    }

    /// The resources that it is for. These fields come first in the order of ACLs.
    fn pattern(&self) -> (i8, &Str, i8) {
        (self.resource_type, &self.resource_name, self.pattern_type)
    }

    pub(crate) fn to_record(&self, id: Uuid) -> AccessControlEntryRecord {
        AccessControlEntryRecord {
            id,
            resource_type: self.resource_type,
            resource_name: self.resource_name.clone(),
            pattern_type: self.pattern_type,
            principal: self.principal.clone(),
            host: self.host.clone(),
            operation: self.operation,
            permission_type: self.permission_type,
            ..AccessControlEntryRecord::default()
        }
    }
}

impl From<&AclCreation> for Acl {
    fn from(creation: &AclCreation) -> Self {
        Self {
            resource_type: creation.resource_type,
            resource_name: creation.resource_name.detach(),
            pattern_type: creation.resource_pattern_type,
            principal: creation.principal.detach(),
            host: creation.host.detach(),
            operation: creation.operation,
            permission_type: creation.permission_type,
        }
    }
}

/// All ACLs. Clones share their memory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AclsImage {
    pub acls: SharedTree<Uuid, Arc<Acl>>,
    /// The same ACLs, ordered by resource and principal.
    by_resource: SharedTree<(Arc<Acl>, Uuid), ()>,
    /// Those that lock out disabled users under Apache Kafka. They are not among the others.
    lockouts: SharedTree<Uuid, Arc<Acl>>,
    /// How many of these each user has.
    locked_out: SharedTree<Str, usize>,
}

impl AclsImage {
    pub fn contains(&self, acl: &Acl) -> bool {
        self.starting_at(acl).next().is_some_and(|(found, _)| **found == *acl)
    }

    /// The ACLs that a filter selects, ordered by ID. A tenant sees its own, with its own names.
    ///
    /// A filter that names one resource pattern visits only the ACLs of that pattern.
    pub fn select(&self, tenant: Option<&Tenant>, filter: &AclFilter) -> Vec<(Uuid, Arc<Acl>)> {
        let selected = |id: &Uuid, stored: &Arc<Acl>| {
            let acl = match tenant {
                Some(tenant) => Arc::new(tenant.local_acl(stored)?),
                None => Arc::clone(stored),
            };
            filter.matches(&acl).then_some((*id, acl))
        };
        let Some(mut lowest) = filter.lowest_match() else {
            return self.acls.iter().filter_map(|(id, acl)| selected(id, acl)).collect();
        };
        if let Some(tenant) = tenant {
            lowest = tenant.stored_acl(lowest);
        }
        let candidates = self.starting_at(&lowest).take_while(|(acl, _)| {
            acl.pattern() == lowest.pattern()
                && (filter.principal.is_none() || acl.principal == lowest.principal)
        });
        let mut found: Vec<_> = candidates.filter_map(|(acl, id)| selected(id, acl)).collect();
        found.shared_sort_by_key(|(id, _)| *id);
        found
    }

    /// The ACLs that apply to a topic: those for its name, for prefixes of it, and for all topics.
    pub(crate) fn of_topic(&self, name: &str) -> Vec<(Uuid, Arc<Acl>)> {
        let prefixes = (1..=name.len()).filter_map(|len| Some((name.get(..len)?, PREFIXED)));
        let patterns = prefixes.chain([(name, LITERAL), ("*", LITERAL)]);
        let filters = patterns.map(|(name, pattern_type)| AclFilter {
            resource_type: TOPIC,
            resource_name: Some(Str::copy_from(name)),
            pattern_type,
            principal: None,
            host: None,
            operation: ANY,
            permission_type: ANY,
        });
        filters.flat_map(|filter| self.select(None, &filter)).collect()
    }

    /// The ID and the user of each ACL that locks one out.
    pub(crate) fn lockouts(&self) -> impl Iterator<Item = (Uuid, &str)> {
        self.lockouts.iter().map(|(id, acl)| (*id, locked_out_user(acl)))
    }

    /// The users that have such ACLs, by name, each with their number.
    pub(crate) fn locked_out(&self) -> impl Iterator<Item = (&Str, usize)> {
        self.locked_out.iter().map(|(user, len)| (user, *len))
    }

    pub(crate) fn lockout_len(&self, user: &str) -> usize {
        self.locked_out.get(user).copied().unwrap_or(0)
    }

    pub(crate) fn free_lockout_ids(&self) -> impl Iterator<Item = Uuid> {
        let first = u128::from(u64::from_be_bytes(LOCKOUT_ID)) << 64;
        let ids = (first..).map(|number| Uuid(number.to_be_bytes()));
        ids.filter(|id| !self.lockouts.contains_key(id))
    }

    fn remove_lockout(&mut self, id: Uuid) -> bool {
        let Some(acl) = self.lockouts.remove(&id) else { return false };
        let user = locked_out_user(&acl);
        match self.lockout_len(user) {
            0 | 1 => self.locked_out.remove(user),
            len => self.locked_out.insert(Str::copy_from(user), len - 1),
        };
        true
    }

    /// The number of a tenant's ACLs for a type of resource.
    pub(crate) fn count_of(&self, tenant: &Tenant, resource_type: i8) -> usize {
        let prefix = tenant.stored("");
        let from = self.by_resource.iter_from(|(acl, _)| {
            (acl.resource_type, &acl.resource_name) < (resource_type, &prefix)
        });
        let prefixed = from.map(|((acl, _), ())| acl).take_while(|acl| {
            acl.resource_type == resource_type && acl.resource_name.starts_with(&*prefix)
        });
        prefixed.filter(|acl| acl.tenant() == Some(&*tenant.name)).count()
    }

    fn starting_at(&self, lowest: &Acl) -> impl Iterator<Item = &(Arc<Acl>, Uuid)> {
        self.by_resource.iter_from(|(acl, _)| **acl < *lowest).map(|(key, ())| key)
    }

    pub(crate) fn replay(&mut self, record: &AccessControlEntryRecord) {
        let acl = Arc::new(Acl {
            resource_type: record.resource_type,
            resource_name: record.resource_name.detach(),
            pattern_type: record.pattern_type,
            principal: record.principal.detach(),
            host: record.host.detach(),
            operation: record.operation,
            permission_type: record.permission_type,
        });
        if record.id.0.starts_with(&LOCKOUT_ID) {
            self.remove_lockout(record.id);
            let user = locked_out_user(&acl);
            let len = self.lockout_len(user) + 1;
            self.locked_out.insert(Str::copy_from(user), len);
            self.lockouts.insert(record.id, acl);
            return;
        }
        if let Some(replaced) = self.acls.insert(record.id, Arc::clone(&acl)) {
            self.by_resource.remove(&(replaced, record.id));
        }
        self.by_resource.insert((acl, record.id), ());
    }

    pub(crate) fn replay_removal(&mut self, record: &RemoveAccessControlEntryRecord) -> Result<()> {
        if self.remove_lockout(record.id) {
            return Ok(());
        }
        let removed = self.acls.remove(&record.id).ok_or(ReplayError::UnknownAcl(record.id))?;
        self.by_resource.remove(&(removed, record.id));
        Ok(())
    }

    pub(crate) fn to_records(&self) -> impl Iterator<Item = AccessControlEntryRecord> {
        self.acls.iter().chain(self.lockouts.iter()).map(|(id, acl)| acl.to_record(*id))
    }
}

fn locked_out_user(acl: &Acl) -> &str {
    acl.principal.strip_prefix("User:").unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::Random;
    use crate::testing::FixedRandom;

    fn pick(random: &mut FixedRandom, texts: &[&'static str]) -> Str {
        Str::from(texts[random.below(texts.len() as u64) as usize])
    }

    fn random_acl(random: &mut FixedRandom) -> Acl {
        Acl {
            resource_type: 2 + random.below(2) as i8,
            resource_name: pick(random, &["*", "t", "tu", "acme.", "acme.*", "acme.t", "b.t"]),
            pattern_type: 3 + random.below(2) as i8,
            principal: pick(random, &["User:a", "User:ab", "User:acme/a", "User:acme/*", "User:*"]),
            host: Str::from("*"),
            operation: 3 + random.below(2) as i8,
            permission_type: 3,
        }
    }

    #[test]
    fn the_index_finds_what_a_scan_finds() {
        let (mut random, mut image) = (FixedRandom::default(), AclsImage::default());
        let acme = Tenant { name: "acme".into(), ..Tenant::default() };
        for _ in 0..3_000 {
            let id = Uuid([random.below(200) as u8; 16]);
            if random.below(4) == 0 {
                let removal = RemoveAccessControlEntryRecord { id, ..Default::default() };
                _ = image.replay_removal(&removal);
            } else {
                image.replay(&random_acl(&mut random).to_record(id));
            }
            let acl = random_acl(&mut random);
            assert_eq!(image.contains(&acl), image.acls.values().any(|it| **it == acl));
            let own = image.acls.values().filter(|it| it.tenant() == Some("acme"));
            assert_eq!(image.count_of(&acme, 2), own.filter(|it| it.resource_type == 2).count());
            let filter = AclFilter {
                resource_type: acl.resource_type,
                resource_name: Some(acl.resource_name),
                pattern_type: 1 + random.below(4) as i8,
                principal: (random.below(2) == 0).then_some(acl.principal),
                host: None,
                operation: 1,
                permission_type: 1,
            };
            for tenant in [None, Some(&acme)] {
                let visible = image.acls.iter().filter_map(|(id, acl)| match tenant {
                    Some(tenant) => Some((*id, Arc::new(tenant.local_acl(acl)?))),
                    None => Some((*id, Arc::clone(acl))),
                });
                let scanned: Vec<_> = visible.filter(|(_, acl)| filter.matches(acl)).collect();
                assert_eq!(image.select(tenant, &filter), scanned, "{filter:?}");
            }
        }
    }
}
