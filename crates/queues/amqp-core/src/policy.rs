//! Policies, which give arguments to the queues and exchanges that they match.

use amqp_codec::Table;
use java_compat::Regex;
use wire::Str;

use crate::topology::Queue;

/// The values of `apply-to` that match something.
pub(crate) const TARGETS: [&str; 5] =
    ["all", "exchanges", "queues", "classic_queues", "quorum_queues"];

#[derive(Clone, Debug)]
pub struct Policy {
    pub vhost: Str,
    pub name: Str,
    pub pattern: Regex,
    pub apply_to: String,
    pub priority: i64,
    /// Whether it changes existing queues. One that an older release has stored does not, until it is
    /// set again: that release could not delete it.
    pub is_live: bool,
    /// Its definition, spelled as arguments.
    pub arguments: Table,
}

/// What a policy is looked up for.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    Exchange,
    Queue { is_quorum: bool },
}

impl Subject {
    pub fn of(queue: &Queue) -> Self {
        Self::Queue { is_quorum: queue.settings.is_quorum }
    }
}

impl Policy {
    pub(crate) fn applies_to(&self, subject: Subject, name: &str) -> bool {
        let is_kind = matches!(
            (&*self.apply_to, subject),
            ("all", _)
                | ("exchanges", Subject::Exchange)
                | ("queues", Subject::Queue { .. })
                | ("classic_queues", Subject::Queue { is_quorum: false })
                | ("quorum_queues", Subject::Queue { is_quorum: true })
        );
        is_kind && !name.is_empty() && self.pattern.find(name).unwrap_or(false)
    }
}
