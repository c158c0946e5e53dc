//! The common parts of the tools for consumer, share and streams groups.

pub(crate) mod new_offsets;
pub(crate) mod plan;

use std::time::Duration;

use client_core::Admin;
use env::Env;
use sorting::SharedSort as _;
use wire::Str;
use wire::messages::list_groups_response::ListedGroup;

use crate::connect::admin_with;
use crate::error::Error;
use crate::java::hash_order;
use crate::options::{Given, Refused};
use crate::properties::Properties;
use crate::table::padded;
use crate::terminal::Terminal;

pub(crate) use new_offsets::Offsets;

/// The minimum width of a column of names.
pub(crate) const WIDTH: usize = 15;
/// The options for the new offsets, in the order in which conflicts are checked.
pub(crate) const SCENARIOS: [&str; 8] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

/// The kind of groups that a tool manages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Groups of consumers, with the classic protocol or the new one.
    Consumer,
    Share,
    Streams,
}

impl Kind {
    /// Returns the names of its group types.
    pub(crate) fn types(self) -> &'static [&'static str] {
        match self {
            Self::Consumer => &["Classic", "Consumer"],
            Self::Share => &["Share"],
            Self::Streams => &["Streams"],
        }
    }

    /// Returns the states that its groups can have.
    pub(crate) fn states(self) -> &'static [&'static str] {
        match self {
            Self::Consumer => &[
                "Assigning",
                "CompletingRebalance",
                "Dead",
                "Empty",
                "PreparingRebalance",
                "Reconciling",
                "Stable",
            ],
            Self::Share => &["Dead", "Empty", "Stable"],
            Self::Streams => &["Assigning", "Dead", "Empty", "NotReady", "Reconciling", "Stable"],
        }
    }

    /// Returns the option that names topics.
    fn topic_option(self) -> &'static str {
        if self == Self::Streams { "input-topic" } else { "topic" }
    }

    /// Returns the name of one such group.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer group",
            Self::Share => "share group",
            Self::Streams => "streams group",
        }
    }
}

/// The data that all actions of a tool need.
pub(crate) struct Context<'a> {
    pub(crate) env: &'a Env,
    pub(crate) kind: Kind,
    pub(crate) admin: Admin,
    pub(crate) given: &'a Given,
    pub(crate) terminal: &'a mut Terminal,
}

impl<'a> Context<'a> {
    /// Connects to the cluster in the options, within `--timeout`.
    ///
    /// # Errors
    /// The cluster does not answer, or an option is invalid.
    pub(crate) async fn open(
        env: &'a Env,
        kind: Kind,
        given: &'a Given,
        terminal: &'a mut Terminal,
    ) -> Result<Self, Error> {
        let mut properties = Properties::of(env.files(), given.one("command-config")?, &[])?;
        if let Some(timeout) = given.parsed::<u64>("timeout")? {
            let timeout = Duration::from_millis(timeout).as_millis();
            properties.set_default("default.api.timeout.ms", timeout);
        }
        let admin = admin_with(env, given, terminal, &properties).await?;
        Ok(Self { env, kind, admin, given, terminal })
    }

    /// Returns the groups in Java's order. Empty lists of states or types mean all.
    ///
    /// # Errors
    /// A broker refuses the request.
    pub(crate) async fn listed(
        &self,
        states: &[&'static str],
        types: &[&'static str],
    ) -> Result<Vec<ListedGroup>, Error> {
        let states: Vec<Str> = states.iter().map(|state| Str::from(*state)).collect();
        let types = if types.is_empty() { self.kind.types() } else { types };
        let asked: Vec<Str> =
            types.iter().map(|name| Str::copy_from(&name.to_lowercase())).collect();
        let mut groups = self.admin.list_groups(&states, &asked).await?;
        groups.retain(|group| {
            let of_type = types.iter().any(|name| name.eq_ignore_ascii_case(&group.group_type));
            match self.kind {
                Kind::Consumer => {
                    let of_consumers = ["", "consumer"].contains(&&*group.protocol_type);
                    of_consumers && (of_type || group.group_type.is_empty())
                }
                Kind::Share | Kind::Streams => of_type,
            }
        });
        Ok(hash_order(groups, |group| &group.group_id))
    }

    /// Returns the groups in the options, or all groups.
    ///
    /// # Errors
    /// The same as [`Context::listed`].
    pub(crate) async fn groups(&self) -> Result<Vec<Str>, Error> {
        if !self.given.has("all-groups") {
            let mut named: Vec<Str> = Vec::new();
            for name in self.given.all("group") {
                let name = Str::copy_from(name);
                if !named.contains(&name) {
                    named.push(name);
                }
            }
            return Ok(named);
        }
        Ok(self.listed(&[], &[]).await?.into_iter().map(|group| group.group_id).collect())
    }

    /// Lists the groups, with their states if `--state` is given.
    ///
    /// # Errors
    /// A state is unknown, or a broker refuses the request.
    pub(crate) async fn list(&mut self) -> Result<(), Error> {
        let known = self.kind.states();
        let states = words(self.given, "state", "Invalid state list", "Valid states are", known)?;
        let groups = self.listed(&states, &[]).await?;
        if !self.given.has("state") {
            for group in groups {
                self.terminal.print(&*group.group_id)?;
            }
            return Ok(());
        }
        let width = widest(groups.iter().map(|group| &*group.group_id));
        self.terminal.print(padded([("GROUP", width), ("STATE", 0)]))?;
        for group in &groups {
            let cells = [(&*group.group_id, width), (&*group.group_state, 0)];
            self.terminal.print(padded(cells))?;
        }
        Ok(())
    }

    /// Prints an error to standard output, as Apache Kafka's tools for groups do.
    ///
    /// # Errors
    /// The output is closed.
    pub(crate) fn tell_error(&mut self, text: impl std::fmt::Display) -> Result<(), Error> {
        Ok(self.terminal.print(format!("\nError: {text}"))?)
    }

    /// Returns the partitions in the topic options, which have the form `topic` or `topic:0,1`.
    /// Also returns the names of topics that do not exist.
    ///
    /// # Errors
    /// An option is invalid, or no broker answers.
    pub(crate) async fn partitions(&self) -> Result<(Vec<(Str, i32)>, Vec<Str>), Error> {
        let (mut partitions, mut whole) = (Vec::new(), Vec::new());
        for text in self.given.all(self.kind.topic_option()) {
            if text.contains(':') {
                partitions.extend(parse_topic(text)?);
            } else {
                whole.push(Str::copy_from(text));
            }
        }
        let mut missing = Vec::new();
        for topic in whole {
            let found = self.admin.cluster().metadata(Some(std::slice::from_ref(&topic))).await?;
            match found.topics.into_iter().next().filter(|found| found.error_code == 0) {
                None => missing.push(topic),
                Some(found) => {
                    let mut indexes: Vec<i32> =
                        found.partitions.iter().map(|at| at.partition_index).collect();
                    indexes.sort_unstable();
                    partitions.extend(indexes.into_iter().map(|index| (topic.clone(), index)));
                }
            }
        }
        partitions.dedup();
        Ok((partitions, missing))
    }
}

/// Returns the error for a reset without one of [`SCENARIOS`].
pub(crate) fn no_scenario<T>() -> Result<T, Error> {
    let mut all = SCENARIOS.map(|name| format!("[{name}]"));
    all.shared_sort();
    let all = all.join(", ");
    usage(format!("Option '[reset-offsets]' requires one of the following scenarios: [{all}]"))
}

pub(crate) fn widest<'a>(cells: impl Iterator<Item = &'a str>) -> usize {
    cells.map(|cell| cell.chars().count()).max().unwrap_or(0).max(WIDTH)
}

/// Returns a usage error.
pub(crate) fn usage<T>(text: impl Into<String>) -> Result<T, Error> {
    Err(Error::Usage(Refused(text.into())))
}

/// Checks options that need certain actions.
///
/// # Errors
/// An option is given without such an action.
pub(crate) fn available(given: &Given, depending: &[(&str, &[&str])]) -> Result<(), Error> {
    let fits = |actions: &[&str]| actions.iter().any(|action| given.has(action));
    let lacking = depending.iter().filter(|(name, actions)| given.has(name) && !fits(actions));
    let lacking: Vec<&str> = lacking.map(|(name, _)| *name).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    let lacking = lacking.join(", ");
    Err(Error::Refused(format!(
        "Option(s) [{lacking}] are unavailable given other options on the command line"
    )))
}

/// Checks the options of `--describe`.
///
/// # Errors
/// No group is given, or more than one thing to describe.
pub(crate) fn check_describe(given: &Given, parts: &[&str]) -> Result<(), Error> {
    if !given.has("group") && !given.has("all-groups") {
        return usage("Option [describe] takes one of these options: [all-groups], [group]");
    }
    if parts.iter().filter(|part| given.has(part)).count() > 1 {
        let parts = parts.join("], [");
        return usage(format!("Option [describe] takes at most one of these options: [{parts}]"));
    }
    if !given.all("state").is_empty() {
        return usage("Option [describe] does not take a value for [state]");
    }
    Ok(())
}

/// Parses a list such as `stable,empty` and returns the known spellings.
///
/// # Errors
/// A word is unknown.
pub(crate) fn words(
    given: &Given,
    option: &str,
    invalid: &str,
    valid: &str,
    known: &[&'static str],
) -> Result<Vec<&'static str>, Error> {
    let Some(text) = given.one(option)?.filter(|text| !text.is_empty()) else {
        return Ok(Vec::new());
    };
    let find = |word: &str| known.iter().find(|known| known.eq_ignore_ascii_case(word.trim()));
    let found: Option<Vec<&'static str>> =
        text.split(',').map(|word| find(word).copied()).collect();
    found.ok_or_else(|| {
        let known = known.join(", ");
        Error::Usage(Refused(format!("{invalid} '{text}'. {valid}: {known}")))
    })
}

/// Parses `topic:0,1`.
fn parse_topic(text: &str) -> Result<Vec<(Str, i32)>, Error> {
    let refuse = |text: String| Error::Usage(Refused(text));
    let parts: Vec<&str> = text.split(':').collect();
    let &[topic, partitions] = &parts[..] else {
        return Err(refuse(format!(
            "Invalid topic arg '{text}', expected topic name and partitions"
        )));
    };
    let number = |partition: &str| {
        let invalid =
            |_| refuse(format!("Invalid partition '{partition}' specified in topic arg '{text}''"));
        partition.parse::<i32>().map_err(invalid)
    };
    partitions.split(',').map(|at| Ok((Str::copy_from(topic), number(at)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_may_name_partitions() {
        let found = parse_topic("t:0,7").unwrap();
        assert_eq!(found, [(Str::from("t"), 0), (Str::from("t"), 7)]);
        let refused = |text| parse_topic(text).unwrap_err().to_string();
        assert_eq!(refused("t:x"), "Invalid partition 'x' specified in topic arg 't:x''");
        assert_eq!(
            refused("t:0:1"),
            "Invalid topic arg 't:0:1', expected topic name and partitions"
        );
    }
}
