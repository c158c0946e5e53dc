//! Remembers what a connection has done with a group's offsets, which tells a consumer from a tool.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use parking_lot::Mutex;

use crate::request::Request;

/// With more facts than this, all are forgotten.
const FACTS_MAX: usize = 100_000;

#[derive(Clone, Copy, Hash)]
pub(super) enum Fact<'a> {
    /// It has read the offsets of named partitions. All consumers do, and some tools.
    Read,
    /// The same with `require_stable`, which the Java and librdkafka consumers set, and their admin
    /// clients by default do not.
    ReadStable,
    /// It has moved the offset of this topic and partition.
    Moved(&'a str, i32),
}

#[derive(Default)]
pub(super) struct ConnectionFacts(Mutex<BTreeSet<u64>>);

fn key(request: &Request, group: &str, fact: Fact<'_>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one((request.connection.id(), group, fact))
}

impl ConnectionFacts {
    /// Returns whether the fact is new.
    pub(super) fn add(&self, request: &Request, group: &str, fact: Fact<'_>) -> bool {
        let key = key(request, group, fact);
        let mut facts = self.0.lock();
        if facts.len() >= FACTS_MAX {
            facts.clear();
        }
        facts.insert(key)
    }

    pub(super) fn has(&self, request: &Request, group: &str, fact: Fact<'_>) -> bool {
        self.0.lock().contains(&key(request, group, fact))
    }
}

/// Notes an OffsetFetch that names its partitions.
pub(crate) fn note_offset_fetch(request: &Request, group: &str, require_stable: bool) {
    if request.broker.identity.history.follows(request) {
        let fact = if require_stable { Fact::ReadStable } else { Fact::Read };
        request.broker.history.connections.add(request, group, fact);
    }
}
