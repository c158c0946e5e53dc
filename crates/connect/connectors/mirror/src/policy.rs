//! Replication policies: the names of replicated and internal topics.

use connector::{SettingError, Settings};

use crate::settings::{
    IDENTITY_POLICY, INTERNAL_SEPARATOR, POLICY, SEPARATOR, SOURCE_ALIAS, TARGET_ALIAS,
};

pub(crate) const HEARTBEATS: &str = "heartbeats";

/// The policy of the flow from one cluster to another.
#[derive(Clone, Debug)]
pub(crate) struct Policy {
    pub(crate) source: String,
    pub(crate) target: String,
    separator: String,
    internal_separator: String,
    keeps_names: bool,
}

impl Policy {
    pub(crate) fn new(settings: &Settings) -> Result<Self, SettingError> {
        let separator = settings.required(&SEPARATOR)?.trim();
        let internal = if settings.boolean(&INTERNAL_SEPARATOR)? { separator } else { "." };
        Ok(Policy {
            source: settings.required(&SOURCE_ALIAS)?.trim().to_owned(),
            target: settings.required(&TARGET_ALIAS)?.trim().to_owned(),
            separator: separator.to_owned(),
            internal_separator: internal.to_owned(),
            keeps_names: settings.required(&POLICY)?.eq_ignore_ascii_case(IDENTITY_POLICY),
        })
    }

    /// Heartbeat topics are renamed under both policies, since their names show the path they took.
    fn is_renamed(&self, topic: &str) -> bool {
        !self.keeps_names || topic.ends_with(HEARTBEATS)
    }

    /// The name on the target of a topic of the source.
    pub(crate) fn remote_name(&self, topic: &str) -> String {
        if self.is_renamed(topic) {
            format!("{}{}{topic}", self.source, self.separator)
        } else {
            topic.to_owned()
        }
    }

    /// The aliases in a topic's name, nearest first, and its name in the cluster where it began.
    fn path<'a>(&self, mut topic: &'a str) -> (Vec<&'a str>, &'a str) {
        let mut aliases = Vec::new();
        while let Some((alias, rest)) = topic.split_once(&self.separator)
            && self.is_renamed(topic)
            && !rest.trim_start_matches(&self.separator).is_empty()
        {
            aliases.push(alias);
            topic = rest;
        }
        (aliases, topic)
    }

    /// Whether the topic came from the target, directly or through other clusters.
    pub(crate) fn is_cycle(&self, topic: &str) -> bool {
        self.path(topic).0.contains(&self.target.as_str())
    }

    /// Whether a flow within one cluster would copy its own output.
    pub(crate) fn is_own_output(&self, topic: &str) -> bool {
        !self.is_renamed(topic) || self.path(topic).0.first() == Some(&self.source.as_str())
    }

    pub(crate) fn is_heartbeats(&self, topic: &str) -> bool {
        self.path(topic).1 == HEARTBEATS
    }

    pub(crate) fn is_internal(&self, topic: &str) -> bool {
        let dot = &self.internal_separator;
        topic.starts_with("__")
            || topic.starts_with(system_topics::OTTLA_PREFIX)
            || topic.starts_with('.')
            || (topic.starts_with("mm2") && topic.ends_with(&format!("{dot}internal")))
            || topic.ends_with(&format!("{dot}checkpoints{dot}internal"))
    }

    /// The name of the offset-syncs topic, which has the alias of the cluster that it is not on.
    pub(crate) fn offset_syncs_topic(&self, is_on_source: bool) -> String {
        let (dot, other) =
            (&self.internal_separator, if is_on_source { &self.target } else { &self.source });
        format!("mm2-offset-syncs{dot}{other}{dot}internal")
    }

    pub(crate) fn checkpoints_topic(&self) -> String {
        let dot = &self.internal_separator;
        format!("{}{dot}checkpoints{dot}internal", self.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(more: &[(&str, &str)]) -> Policy {
        let aliases = [("source.cluster.alias", "A"), ("target.cluster.alias", "B")];
        Policy::new(&aliases.iter().chain(more).copied().collect()).unwrap()
    }

    #[test]
    fn the_default_policy_sends_no_topic_back() {
        let policy = policy(&[]);
        assert_eq!(policy.remote_name("C.orders"), "A.C.orders");
        let topics = ["B.orders", "C.B.orders", "orders.B", "B", "B.", "BB.orders"];
        assert_eq!(topics.map(|it| policy.is_cycle(it)), [true, true, false, false, false, false]);
        assert!(policy.is_heartbeats("C.D.heartbeats") && !policy.is_heartbeats("my-heartbeats"));
        assert!(policy.is_own_output("A.orders") && !policy.is_own_output("C.orders"));
        assert!(policy.is_internal("_ottla_mirrors"));
    }

    #[test]
    fn the_identity_policy_renames_only_heartbeats() {
        let policy = policy(&[("replication.policy.class", IDENTITY_POLICY)]);
        assert_eq!(["B.x", "heartbeats"].map(|it| policy.remote_name(it)), ["B.x", "A.heartbeats"]);
        assert!(!policy.is_cycle("B.x") && policy.is_cycle("B.heartbeats"));
    }

    #[test]
    fn internal_topics_follow_the_separator_unless_told_not_to() {
        let custom = policy(&[("replication.policy.separator", "_")]);
        assert_eq!(custom.checkpoints_topic(), "A_checkpoints_internal");
        assert_eq!(custom.offset_syncs_topic(true), "mm2-offset-syncs_B_internal");
        assert!(custom.is_internal("C_checkpoints_internal") && !custom.is_internal("x_internal"));
        let plain = policy(&[
            ("replication.policy.separator", "_"),
            ("replication.policy.internal.topic.separator.enabled", "false"),
        ]);
        assert_eq!(plain.offset_syncs_topic(false), "mm2-offset-syncs.A.internal");
    }
}
