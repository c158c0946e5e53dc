//! Imported policies, which give arguments to the queues and exchanges that they match.

use amqp_codec::Table;
use java_compat::Regex;
use wire::Str;

/// The values of `apply-to` that match something.
pub(crate) const TARGETS: [&str; 5] =
    ["all", "exchanges", "queues", "classic_queues", "quorum_queues"];

#[derive(Clone, Debug, PartialEq)]
pub struct Policy {
    pub vhost: Str,
    pub name: Str,
    pub pattern: String,
    pub apply_to: String,
    pub priority: i64,
    /// Its definition, spelled as arguments.
    pub arguments: Table,
}

/// What a policy is looked up for.
#[derive(Clone, Copy, Debug)]
pub enum Subject {
    Exchange,
    Queue { is_quorum: bool },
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
        is_kind && Regex::new(&self.pattern).and_then(|regex| regex.find(name)).unwrap_or(false)
    }
}
