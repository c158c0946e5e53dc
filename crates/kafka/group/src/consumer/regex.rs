//! Subscriptions by pattern (kafka-semantics 132).
//!
//! Matching all topics may take long, so it is done outside of the machine: [`ResolveRegexes`] goes
//! out and [`RegexesResolved`] comes back. Patterns have the syntax of RE2. They take linear time,
//! and a pattern that needs much memory is rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regex_automata::nfa::thompson::pikevm::{Cache, PikeVM};
use regex_automata::nfa::thompson::{self, BuildError};
use regex_automata::util::syntax;
use regex_automata::{Anchored, Input};
use sorting::CollectMap as _;
use wire::Str;

use super::hash::TopicHashes;
use super::member::Subscription;
use super::part::{Part, Resolved};
use super::request::ConsumerHeartbeat;
use super::state::ConsumerGroup;
use crate::cluster::ClusterView;
use crate::context::Context;
use crate::epoch::Epoch;
use crate::error::Error;
use crate::record::Record;

/// The shortest time between two matches of a group's patterns.
const REFRESH_MIN_MS: i64 = 10_000;
/// After this time the response is not expected any more.
const ANSWER_MAX_MS: i64 = 5 * 60_000;
/// The maximum number of bytes of a compiled pattern. That also bounds the time of a match.
const COMPILED_BYTES_MAX: usize = 256 << 10;

/// A member with a pattern.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PatternReader {
    /// The member's principal, such as `User:alice`.
    pub principal: Str,
    /// The member's address, as Java writes it.
    pub host: Str,
}

/// Requests the topics that match a group's patterns.
#[derive(Clone, Debug, PartialEq)]
pub struct ResolveRegexes {
    pub group_id: Str,
    pub regexes: Vec<Str>,
    /// The requesting member. Topics that it is not authorized to describe do not match.
    pub reader: PatternReader,
    /// The snapshot whose topics are matched.
    pub cluster: ClusterView,
    /// The time of the request.
    pub now_ms: i64,
}

/// The topics that match a group's patterns.
#[derive(Clone, Debug, PartialEq)]
pub struct RegexesResolved {
    pub group_id: Str,
    pub resolved: Vec<(Str, Resolved)>,
}

impl ResolveRegexes {
    /// Matches the patterns. The time grows with the number of topics, so this belongs on a thread
    /// that may block.
    pub fn resolve(self) -> RegexesResolved {
        self.resolve_after("")
    }

    /// Matches the patterns against the topics that begin with `prefix`, whose names are matched
    /// without it.
    pub fn resolve_after(self, prefix: &str) -> RegexesResolved {
        let names = self.cluster.topic_names();
        let version = self.cluster.version();
        let resolve = |regex: Str| {
            let topics = match compile(&regex) {
                Ok(compiled) => matching(&compiled, &names, prefix),
                // The pattern was compiled before, when its member joined.
                Err(_) => BTreeSet::new(),
            };
            (regex, Resolved { topics, version, timestamp_ms: self.now_ms })
        };
        RegexesResolved {
            group_id: self.group_id,
            resolved: self.regexes.into_iter().map(resolve).collect(),
        }
    }
}

fn compile(regex: &str) -> Result<PikeVM, Box<BuildError>> {
    let limit = thompson::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX));
    // Topic names are ASCII, so ASCII classes are enough.
    let ascii = syntax::Config::new().unicode(false).utf8(false);
    let build = |regex: &str| {
        let builder = &mut PikeVM::builder();
        builder.syntax(ascii).thompson(limit.clone()).build(regex).map_err(Box::new)
    };
    // The pattern must be valid without the group around it: `a)|(b` is not.
    build(regex)?;
    build(&format!(r"(?:{regex})\z"))
}

/// The names that match the whole pattern.
fn matching(compiled: &PikeVM, names: &[Str], prefix: &str) -> BTreeSet<Str> {
    let mut cache = Cache::new(compiled);
    let mut is_match =
        |name: &str| compiled.is_match(&mut cache, Input::new(name).anchored(Anchored::Yes));
    names
        .iter()
        .filter(|name| name.strip_prefix(prefix).is_some_and(&mut is_match))
        .cloned()
        .collect()
}

/// How a heartbeat changes the patterns of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// The member has the same pattern.
    None,
    /// The member has another pattern, whose topics are not known yet.
    Unresolved,
    /// The member has another pattern, whose topics are known.
    Resolved,
}

impl ConsumerGroup {
    /// Patterns are matched with the permissions of the member whose heartbeat requests it, as in
    /// Apache Kafka.
    pub(super) fn note_pattern_reader(&mut self, request: &ConsumerHeartbeat) {
        let PatternReader { principal, host } = &self.pattern_reader;
        if *principal != request.principal || *host != request.client.host {
            self.pattern_reader = PatternReader {
                principal: request.principal.detach(),
                host: request.client.host.detach(),
            };
        }
    }

    /// Compares a member's pattern with the one before. Requests a match if there is a new pattern
    /// or a new topic, or if the last match is old.
    pub(super) fn update_regexes(
        &mut self,
        before: Option<&Subscription>,
        after: &Subscription,
        records: &mut Vec<Record>,
        ctx: &mut Context<'_>,
    ) -> Result<Change, Error> {
        let old = before.and_then(Subscription::pattern);
        let new = after.pattern();
        let (mut change, mut is_due) = (Change::None, false);
        if old != new {
            change = Change::Unresolved;
            if let Some(old) = old
                && self.regex_counts.get(old) == Some(&1)
            {
                records.push(self.record(Part::Regex(old.clone(), None)));
            }
            match new {
                Some(new) if !self.regex_counts.contains_key(new) => {
                    compile(new).map_err(|error| invalid(new, &error))?;
                    is_due = true;
                }
                Some(new) if self.regexes.contains_key(new) => change = Change::Resolved,
                None if old.is_some() => change = Change::Resolved,
                Some(_) | None => {}
            }
        }
        self.maybe_resolve(old, new, is_due, ctx);
        Ok(change)
    }

    fn maybe_resolve(
        &mut self,
        old: Option<&Str>,
        new: Option<&Str>,
        mut is_due: bool,
        ctx: &mut Context<'_>,
    ) {
        let is_resolving = self
            .resolving_since_ms
            .map(|since_ms| since_ms..since_ms.saturating_add(ANSWER_MAX_MS))
            .is_some_and(|time| time.contains(&ctx.now_ms));
        if (!is_due && self.regex_counts.is_empty()) || is_resolving {
            return;
        }
        let last_ms = self.regexes.values().map(|it| it.timestamp_ms).max().unwrap_or(i64::MIN);
        // A time in the future means that the clock was set back.
        if (last_ms..=last_ms.saturating_add(REFRESH_MIN_MS)).contains(&ctx.now_ms) {
            return;
        }
        let mut wanted: BTreeMap<&Str, usize> =
            self.regex_counts.iter().map(|(regex, count)| (regex, *count)).collect_map();
        if let Some(old) = old
            && let Some(count) = wanted.get_mut(old)
        {
            *count -= 1;
        }
        if let Some(new) = new {
            *wanted.entry(new).or_default() += 1;
        }
        wanted.retain(|_, count| *count > 0);
        let last_version = self.regexes.values().map(|it| it.version).max().unwrap_or(-1);
        is_due |= wanted.len() != self.regexes.len();
        is_due |= last_version < ctx.newest_topic_version;
        let refresh_ms = i64::from(ctx.settings.consumer.regex_refresh_interval_ms);
        is_due |= !(last_ms..=last_ms.saturating_add(refresh_ms)).contains(&ctx.now_ms);
        if is_due && !wanted.is_empty() {
            let regexes = wanted.into_keys().cloned().collect();
            self.resolving_since_ms = Some(ctx.now_ms);
            ctx.out.perform(ResolveRegexes {
                group_id: self.id.clone(),
                regexes,
                reader: self.pattern_reader.clone(),
                cluster: ctx.cluster.clone(),
                now_ms: ctx.now_ms,
            });
        }
    }

    /// Writes the topics that patterns matched.
    pub(crate) fn regexes_resolved(
        &mut self,
        resolved: Vec<(Str, Resolved)>,
        hashes: &mut TopicHashes,
        ctx: &mut Context<'_>,
    ) {
        self.resolving_since_ms = None;
        let mut regexes = self.regexes.clone();
        let mut is_new = false;
        for (regex, resolved) in resolved {
            if !self.regex_counts.contains_key(&regex) {
                continue;
            }
            let before = regexes.get(&regex).map(|before| &before.topics);
            is_new |= before.map_or(!resolved.topics.is_empty(), |it| *it != resolved.topics);
            let resolved = Arc::new(resolved);
            let part = Part::Regex(regex.clone(), Some(Arc::clone(&resolved)));
            ctx.out.records.push(self.record(part));
            regexes.insert(regex, resolved);
        }
        let names = topic_names(&self.topic_counts, &regexes);
        let metadata_hash = hashes.of(names.into_iter(), &**ctx.cluster);
        if is_new || metadata_hash != self.epoch.metadata_hash {
            let epoch = self.epoch.epoch.saturating_add(1);
            let part = Part::Epoch(Some(Epoch { epoch, metadata_hash }));
            ctx.out.records.push(self.record(part));
            self.checked_in_epoch = Some(epoch);
        }
    }
}

pub(super) fn topic_names<'a>(
    topic_counts: &'a BTreeMap<Str, usize>,
    regexes: &'a BTreeMap<Str, Arc<Resolved>>,
) -> BTreeSet<&'a Str> {
    let by_pattern = regexes.values().flat_map(|resolved| &resolved.topics);
    topic_counts.keys().chain(by_pattern).collect()
}

fn invalid(regex: &str, error: &BuildError) -> Error {
    // The last line has the reason; the lines before show the position.
    let source = std::error::Error::source(error);
    let text = source.map_or_else(|| error.to_string(), ToString::to_string);
    let reason = text.lines().last().unwrap_or_default();
    let reason = kafkas_words(reason.strip_prefix("error: ").unwrap_or(reason));
    Error::InvalidRegularExpression(format!(
        "SubscribedTopicRegex `{regex}` is not a valid regular expression: {reason}."
    ))
}

/// The text for the same error in RE2/J, which Kafka uses.
fn kafkas_words(reason: &str) -> &str {
    const WORDS: [(&str, &str); 13] = [
        ("unclosed group", "missing closing )"),
        ("unopened group", "regexp/syntax: internal error"),
        ("unclosed character class", "missing closing ]"),
        ("invalid character class range", "invalid character class range"),
        ("unrecognized escape sequence", "invalid escape sequence"),
        ("incomplete escape sequence", "trailing backslash at end of expression"),
        ("backreferences are not supported", "invalid escape sequence"),
        ("repetition operator missing expression", "missing argument to repetition operator"),
        ("invalid repetition count range", "invalid repeat count"),
        ("look-around", "invalid or unsupported Perl syntax"),
        ("unrecognized flag", "invalid or unsupported Perl syntax"),
        ("duplicate capture group name", "duplicate capture group name"),
        ("Unicode", "invalid character class range"),
    ];
    let known = WORDS.iter().find(|(ours, _)| reason.starts_with(ours));
    known.map_or(reason, |(_, kafkas)| kafkas)
}
