//! Bounds the searches of one call, which cannot be cancelled.
//!
//! At worst a search tries every atom of the pattern at every byte that it reads. Where that could
//! be much, a lazy DFA first finds how far it reads. The DFA starts empty and gives up when its
//! cache is full, so the outcome depends only on the arguments, as retractions require.

use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::NFA;
use regex_automata::{Input, MatchKind};

use crate::{Error, Result, code};

const STEPS_MAX: usize = 1 << 28;
/// Up to this many steps, a search is assumed to read the whole text.
const UNMEASURED_STEPS_MAX: usize = STEPS_MAX / 8;
/// What starting a search counts.
const START_STEPS: usize = 16;

pub(super) struct Budget {
    /// The steps for one byte.
    width: usize,
    steps: usize,
    /// For the start of a match, and for its extent.
    probes: [Option<Box<(DFA, Cache)>>; 2],
}

impl Budget {
    pub(super) fn new(width: usize) -> Self {
        Self { width, steps: 0, probes: [None, None] }
    }

    /// Returns whether there is a match, or `None` if the caller may search for itself.
    pub(super) fn test(&mut self, nfa: &NFA, input: &Input<'_>) -> Result<Option<bool>> {
        if self.after(input.get_span().len()) <= STEPS_MAX {
            return Ok(None);
        }
        self.probe(nfa, input).map(|(_, is_match)| Some(is_match)).ok_or_else(exceeded)
    }

    /// Counts a search before it runs. An anchored one looks for the longest match.
    pub(super) fn charge(&mut self, nfa: &NFA, input: &Input<'_>) -> Result<()> {
        let mut bytes = input.get_span().len();
        if self.after(bytes) > UNMEASURED_STEPS_MAX
            && let Some((read, _)) = self.probe(nfa, input)
        {
            bytes = read;
        }
        self.steps = self.after(bytes);
        if self.steps > STEPS_MAX { Err(exceeded()) } else { Ok(()) }
    }

    fn after(&self, bytes: usize) -> usize {
        (bytes + 1).saturating_mul(self.width).saturating_add(self.steps + START_STEPS)
    }

    /// Returns the bytes that a search reads, and whether it finds a match.
    fn probe(&mut self, nfa: &NFA, input: &Input<'_>) -> Option<(usize, bool)> {
        let is_anchored = input.get_anchored().is_anchored();
        let probe = &mut self.probes[usize::from(is_anchored)];
        if probe.is_none() {
            let config = DFA::config()
                .match_kind(if is_anchored { MatchKind::All } else { MatchKind::LeftmostFirst })
                .unicode_word_boundary(true)
                .minimum_cache_clear_count(Some(0));
            let dfa = DFA::builder().configure(config).build_from_nfa(nfa.clone()).ok()?;
            let cache = dfa.create_cache();
            *probe = Some(Box::new((dfa, cache)));
        }
        let (dfa, cache) = probe.as_deref_mut()?;
        let before = cache.search_total_len();
        let found = dfa.try_search_fwd(cache, input).ok()?;
        Some((cache.search_total_len().saturating_sub(before), found.is_some()))
    }
}

fn exceeded() -> Error {
    Error::new(
        code::PROGRAM_LIMIT_EXCEEDED,
        "regular expression is too complex for a text of this length",
    )
}
