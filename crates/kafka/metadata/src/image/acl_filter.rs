//! Filters that select ACLs, for requests that list or delete them.

use wire::Str;
use wire::acl::{ALLOW, ANY, LITERAL, MATCH, PREFIXED, TWO_PHASE_COMMIT, USER, covers};

use super::Acl;

/// Selects ACLs. Its codes are those of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    pub resource_type: i8,
    /// `None` for any name.
    pub resource_name: Option<Str>,
    pub pattern_type: i8,
    /// `None` for any principal.
    pub principal: Option<Str>,
    /// `None` for any host.
    pub host: Option<Str>,
    pub operation: i8,
    pub permission_type: i8,
}

impl AclFilter {
    /// Tells whether all codes for the resources are known.
    pub fn knows_resources(&self) -> bool {
        (ANY..=USER).contains(&self.resource_type) && (ANY..=PREFIXED).contains(&self.pattern_type)
    }

    /// Tells whether the codes of operation and permission are known.
    pub fn knows_entries(&self) -> bool {
        (ANY..=TWO_PHASE_COMMIT).contains(&self.operation)
            && (ANY..=ALLOW).contains(&self.permission_type)
    }

    pub fn matches(&self, acl: &Acl) -> bool {
        let is = |wanted: i8, code: i8| wanted == ANY || wanted == code;
        let is_text =
            |wanted: &Option<Str>, text: &Str| wanted.as_ref().is_none_or(|it| it == text);
        is(self.resource_type, acl.resource_type)
            && self.matches_name(acl)
            && is_text(&self.principal, &acl.principal)
            && is_text(&self.host, &acl.host)
            && is(self.operation, acl.operation)
            && is(self.permission_type, acl.permission_type)
    }

    /// If the filter names one resource pattern: an ACL for it that is not above any that matches.
    pub(super) fn lowest_match(&self) -> Option<Acl> {
        if self.resource_type == ANY || ![LITERAL, PREFIXED].contains(&self.pattern_type) {
            return None;
        }
        Some(Acl {
            resource_type: self.resource_type,
            resource_name: self.resource_name.clone()?,
            pattern_type: self.pattern_type,
            principal: self.principal.clone().unwrap_or_default(),
            host: Str::new(),
            operation: i8::MIN,
            permission_type: i8::MIN,
        })
    }

    fn matches_name(&self, acl: &Acl) -> bool {
        let is_of_type = [ANY, MATCH, acl.pattern_type].contains(&self.pattern_type);
        is_of_type
            && self.resource_name.as_ref().is_none_or(|name| match self.pattern_type {
                MATCH => covers(acl.pattern_type, &acl.resource_name, name),
                _ => *name == acl.resource_name,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_matched_by_the_type_of_their_pattern() {
        let acl = |resource_name, pattern_type| Acl {
            resource_type: 2,
            resource_name: Str::from_static(resource_name),
            pattern_type,
            principal: Str::from_static("User:a"),
            host: Str::from_static("*"),
            operation: 3,
            permission_type: 3,
        };
        let acls = [
            acl("orders", LITERAL),
            acl("*", LITERAL),
            acl("ord", PREFIXED),
            acl("orders", PREFIXED),
            acl("other", PREFIXED),
        ];
        let any = AclFilter {
            resource_type: ANY,
            resource_name: None,
            pattern_type: ANY,
            principal: None,
            host: None,
            operation: ANY,
            permission_type: ANY,
        };
        for (name, pattern_type, found) in [
            (None, ANY, vec![0, 1, 2, 3, 4]),
            (None, PREFIXED, vec![2, 3, 4]),
            (Some("orders"), ANY, vec![0, 3]),
            (Some("orders"), MATCH, vec![0, 1, 2, 3]),
            (Some("orders"), LITERAL, vec![0]),
            (Some("orders"), PREFIXED, vec![3]),
            (Some("ord"), MATCH, vec![1, 2]),
        ] {
            let resource_name = name.map(Str::from_static);
            let filter = AclFilter { resource_name, pattern_type, ..any.clone() };
            let matching = (0..acls.len()).filter(|at| filter.matches(&acls[*at]));
            assert_eq!(matching.collect::<Vec<_>>(), found, "{filter:?}");
        }
        assert!(!AclFilter { operation: 4, ..any.clone() }.matches(&acls[0]));
        assert!(!AclFilter { principal: Some(Str::new()), ..any.clone() }.matches(&acls[0]));
        assert!(!AclFilter { pattern_type: 0, ..any.clone() }.knows_resources());
        assert!(!AclFilter { operation: 16, ..any }.knows_entries());
    }
}
