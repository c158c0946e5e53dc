//! The members of a consumer, share or streams group as stored in its records.

use std::collections::BTreeMap;
use std::sync::Arc;

use wire::Str;

/// The records about members by member id. `S` is a member's subscription, `C` its assignment.
#[derive(Clone, Debug)]
pub(crate) struct Members<S, C> {
    by_id: BTreeMap<Str, Member<S, C>>,
    /// The number of members that have a subscription.
    size: usize,
}

/// The records about one member.
#[derive(Clone, Debug)]
pub(crate) struct Member<S, C> {
    /// `None` if the member has not joined yet or has left.
    pub(crate) subscription: Option<Arc<S>>,
    /// `None` before the first assignment.
    pub(crate) current: Option<Arc<C>>,
}

impl<S, C> Members<S, C> {
    pub(crate) fn new() -> Self {
        Self { by_id: BTreeMap::new(), size: 0 }
    }

    pub(crate) fn len(&self) -> usize {
        self.size
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.size == 0
    }

    /// A member and its subscription.
    pub(crate) fn get(&self, member_id: &str) -> Option<(&Member<S, C>, &Arc<S>)> {
        let member = self.by_id.get(member_id)?;
        member.subscription.as_ref().map(|subscription| (member, subscription))
    }

    /// All members and their subscriptions.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Str, &Member<S, C>, &Arc<S>)> {
        self.by_id.iter().filter_map(|(member_id, member)| {
            member.subscription.as_ref().map(|subscription| (member_id, member, subscription))
        })
    }

    /// The ids that any record is about.
    pub(crate) fn recorded_ids(&self) -> impl Iterator<Item = &Str> {
        self.by_id.keys()
    }

    /// Replaces a subscription, and returns the previous one.
    pub(crate) fn set_subscription(
        &mut self,
        member_id: &Str,
        value: Option<Arc<S>>,
    ) -> Option<Arc<S>> {
        self.size += usize::from(value.is_some());
        let before = self.change(member_id, |it| std::mem::replace(&mut it.subscription, value));
        self.size -= usize::from(before.is_some());
        before
    }

    /// Replaces an assignment, and returns the previous one.
    pub(crate) fn set_current(&mut self, member_id: &Str, value: Option<Arc<C>>) -> Option<Arc<C>> {
        self.change(member_id, |member| std::mem::replace(&mut member.current, value))
    }

    fn change<T>(&mut self, member_id: &Str, change: impl FnOnce(&mut Member<S, C>) -> T) -> T {
        let new = || Member { subscription: None, current: None };
        let member = match self.by_id.get_mut(member_id) {
            Some(member) => member,
            None => self.by_id.entry(member_id.detach()).or_insert_with(new),
        };
        let before = change(member);
        if member.subscription.is_none() && member.current.is_none() {
            self.by_id.remove(member_id);
        }
        before
    }
}

/// Increments a subscriber count.
pub(crate) fn count(counts: &mut BTreeMap<Str, usize>, key: &Str) {
    match counts.get_mut(key) {
        Some(count) => *count += 1,
        None => drop(counts.insert(key.clone(), 1)),
    }
}

/// Decrements a subscriber count.
pub(crate) fn uncount(counts: &mut BTreeMap<Str, usize>, key: &Str) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
