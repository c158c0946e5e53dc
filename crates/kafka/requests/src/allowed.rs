//! A per-connection authorization cache: clients need the same few permissions for every request.

use std::net::IpAddr;

use parking_lot::{Mutex, MutexGuard};
use security::{Asked, Groups, Operation, Principal, Resource};
use wire::Str;

/// The cache size: more than most clients need, yet faster to scan than the ACLs are to evaluate.
const KEPT: usize = 16;

/// The recently granted permissions of one client, for one generation of the ACLs.
#[derive(Debug, Default)]
pub(crate) struct Allowed(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The generation of the ACLs.
    acls: u64,
    client: Option<(Principal, Groups, IpAddr)>,
    rights: Vec<Right>,
    /// The index to overwrite next once the cache is full.
    next: usize,
}

#[derive(Debug)]
struct Right {
    operation: Operation,
    resource_type: i8,
    name: Str,
}

impl Allowed {
    /// Whether the permission is cached for the ACL generation `acls`.
    pub(crate) fn has(&self, acls: u64, asked: &Asked<'_>) -> bool {
        let state = self.lock();
        state.is_of(acls, asked) && state.rights.iter().any(|right| right.is(asked))
    }

    /// Caches a granted permission.
    pub(crate) fn note(&self, acls: u64, asked: &Asked<'_>) {
        // `AnyTopic` would share its cache key with the topic `*`.
        if asked.resource == Resource::AnyTopic {
            return;
        }
        let mut state = self.lock();
        if !state.is_of(acls, asked) {
            let client = Some((asked.principal.clone(), asked.groups.clone(), asked.host));
            *state = State { acls, client, ..State::default() };
        }
        let right = Right {
            operation: asked.operation,
            resource_type: asked.resource.type_code(),
            name: Str::copy_from(asked.resource.name()),
        };
        let next = state.next;
        if state.rights.len() < KEPT {
            state.rights.push(right);
        } else {
            state.rights[next] = right;
            state.next = (next + 1) % KEPT;
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

impl State {
    fn is_of(&self, acls: u64, asked: &Asked<'_>) -> bool {
        let is_same = |(principal, groups, host): &(Principal, Groups, IpAddr)| {
            principal == asked.principal && groups == asked.groups && *host == asked.host
        };
        self.acls == acls && self.client.as_ref().is_some_and(is_same)
    }
}

impl Right {
    fn is(&self, asked: &Asked<'_>) -> bool {
        self.operation == asked.operation
            && self.resource_type == asked.resource.type_code()
            && *self.name == *asked.resource.name()
            && asked.resource != Resource::AnyTopic
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn only_the_same_question_of_the_same_client_has_the_same_answer() {
        let [ann, bob] = ["ann", "bob"].map(|name| Principal::user(Str::from_static(name)));
        let (groups, billing) = (&Groups::NONE, &Groups::new([Str::from("billing")], false));
        let of = |principal, resource| Asked {
            principal,
            groups,
            host: Ipv4Addr::LOCALHOST.into(),
            operation: Operation::Read,
            resource,
        };
        let (allowed, orders) = (Allowed::default(), of(&ann, Resource::Topic("orders")));
        allowed.note(1, &orders);
        assert!(allowed.has(1, &orders));
        let host = Ipv4Addr::new(10, 0, 0, 1).into();
        for other in [
            of(&bob, Resource::Topic("orders")),
            of(&ann, Resource::Topic("other")),
            of(&ann, Resource::Group("orders")),
            Asked { operation: Operation::Write, ..orders },
            Asked { host, ..orders },
            Asked { groups: billing, ..orders },
        ] {
            assert!(!allowed.has(1, &other), "{other:?}");
        }
        assert!(!allowed.has(2, &orders), "the ACLs have changed");
        allowed.note(1, &of(&ann, Resource::AnyTopic));
        assert!(!allowed.has(1, &of(&ann, Resource::Topic("*"))));
        let others: Vec<String> = (0..KEPT).map(|number| format!("other-{number}")).collect();
        for name in &others {
            allowed.note(1, &of(&ann, Resource::Topic(name)));
        }
        assert!(!allowed.has(1, &orders), "it is forgotten");
        assert!(allowed.has(1, &of(&ann, Resource::Topic(&others[0]))));
    }
}
