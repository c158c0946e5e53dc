//! Regular expressions that match as POSIX's do: of the leftmost matches, the longest wins.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use regex_automata::nfa::thompson::pikevm::PikeVM;
use regex_automata::util::captures::Captures;
use regex_automata::{Anchored, Input, MatchKind, meta};

use super::regex_budget::Budget;
use super::regex_syntax::{Translation, invalid};
use crate::Result;

const PATTERN_BYTES_MAX: usize = 32 << 10;
const COMPILED_BYTES_MAX: usize = 16 << 20;
/// A search keeps the groups for each state of the automaton.
const SLOTS_MAX: usize = 1 << 20;
const CACHED_MAX: usize = 32;
const CACHED_BYTES_MAX: usize = 2 * COMPILED_BYTES_MAX;

/// The last compiled expressions, since most queries use the same few for every row.
static CACHE: Mutex<VecDeque<Arc<Regex>>> = Mutex::new(VecDeque::new());

pub(super) struct Regex {
    pattern: String,
    flags: String,
    /// Finds where a match starts.
    leftmost: meta::Regex,
    /// Finds where it ends, and its groups.
    extent: PikeVM,
    is_greedy: bool,
    /// The most steps that a search takes for one byte.
    width: usize,
}

impl Regex {
    pub(super) fn cached(pattern: &str, flags: &str) -> Result<Arc<Regex>> {
        if let Some(found) =
            CACHE.lock().iter().find(|regex| regex.pattern == pattern && regex.flags == flags)
        {
            return Ok(found.clone());
        }
        let regex = Arc::new(Regex::new(pattern, flags)?);
        let mut cache = CACHE.lock();
        cache.push_front(regex.clone());
        cache.truncate(CACHED_MAX);
        while cache.iter().map(|regex| regex.leftmost.memory_usage()).sum::<usize>()
            > CACHED_BYTES_MAX
        {
            cache.pop_back();
        }
        Ok(regex)
    }

    fn new(pattern: &str, flags: &str) -> Result<Regex> {
        let too_complex = || invalid("regular expression is too complex");
        if pattern.len() + flags.len() > PATTERN_BYTES_MAX {
            return Err(too_complex());
        }
        let Translation { text, is_greedy, atoms, .. } = Translation::new(pattern, flags)?;
        let config =
            meta::Config::new().nfa_size_limit(Some(COMPILED_BYTES_MAX)).onepass(false).dfa(false);
        let leftmost = meta::Builder::new().configure(config).build(&text).map_err(|error| {
            error
                .syntax_error()
                .map_or_else(too_complex, |_| invalid("invalid range, count or escape"))
        })?;
        let extent = PikeVM::builder()
            .configure(PikeVM::config().match_kind(MatchKind::All))
            .build(&text)
            .map_err(|_| too_complex())?;
        if extent.get_nfa().states().len() * leftmost.captures_len() > SLOTS_MAX {
            return Err(too_complex());
        }
        Ok(Regex {
            pattern: pattern.into(),
            flags: flags.into(),
            // Each step copies the groups.
            width: atoms.saturating_mul(1 + leftmost.captures_len() / 16),
            leftmost,
            extent,
            is_greedy: is_greedy != Some(false),
        })
    }

    pub(super) fn is_match(&self, text: &str) -> Result<bool> {
        let (mut budget, input) = (Budget::new(self.width), Input::new(text).earliest(true));
        Ok(budget
            .test(self.extent.get_nfa(), &input)?
            .unwrap_or_else(|| self.leftmost.is_match(text)))
    }

    /// Returns the matches from a byte offset on. An empty match may directly follow another match.
    pub(super) fn matches(
        self: Arc<Self>,
        text: &str,
        mut from: usize,
    ) -> impl Iterator<Item = Result<(Range<usize>, Captures)>> {
        let (mut cache, mut budget) = (None, Budget::new(self.width));
        std::iter::from_fn(move || {
            text.get(from..)?;
            let rest = Input::new(text).range(std::mem::replace(&mut from, usize::MAX)..);
            if let Err(error) = budget.charge(self.extent.get_nfa(), &rest) {
                return Some(Err(error));
            }
            let start = self.leftmost.find(rest)?.start();
            let input =
                Input::new(text).range(start..).anchored(Anchored::Yes).earliest(!self.is_greedy);
            if let Err(error) = budget.charge(self.extent.get_nfa(), &input) {
                return Some(Err(error));
            }
            let mut groups = self.extent.create_captures();
            self.extent.search(
                cache.get_or_insert_with(|| self.extent.create_cache()),
                &input,
                &mut groups,
            );
            let range = groups.get_match()?.range();
            from = range.end;
            if range.is_empty() {
                from += text[from..].chars().next().map_or(1, char::len_utf8);
            }
            Some(Ok((range, groups)))
        })
    }
}
