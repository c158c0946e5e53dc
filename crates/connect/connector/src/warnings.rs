//! What a running task says in its status about data that it cannot keep right.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::JsonObject;

/// Further warnings are dropped until some are cleared.
const COUNT_MAX: usize = 1_000;
/// The key in offsets. Its value is a string, since Kafka Connect's offsets have no nested values.
const OFFSET: &str = "ottla_warnings";
/// An offset has this many warnings, and one for the rest.
const STORED_MAX: usize = 20;
const OVERFLOW: &str = "further warnings about past events are only in the worker's log";

/// The current warnings of a task. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    by_key: BTreeMap<String, String>,
    /// The keys of the warnings about past events.
    lasting: BTreeSet<String>,
    /// How often the cause of a warning has occurred. Offsets do not store this.
    counts: BTreeMap<String, u64>,
}

impl Warnings {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the warning of a key, and returns whether it is new. The text says what is wrong and what
    /// to do, and has neither a secret nor a value of a row. With the key `KIND SCHEMA.TABLE`, SQL
    /// also warns those who read that table.
    pub fn set(&self, key: &str, text: &str) -> bool {
        let all = &mut self.state().by_key;
        let is_new = all.get(key).map_or(all.len() < COUNT_MAX, |known| known != text);
        if is_new {
            all.insert(key.to_owned(), text.to_owned());
        }
        is_new
    }

    /// As [`Self::set`], for a past event that a restarted task would not notice again.
    pub fn set_lasting(&self, key: &str, text: &str) -> bool {
        let is_new = self.set(key, text);
        if is_new {
            self.state().lasting.insert(key.to_owned());
        }
        is_new
    }

    /// Counts an occurrence of what a warning that is set describes, such as a value left null.
    pub fn count(&self, key: &str) {
        let mut state = self.state();
        if let Some(count) = state.counts.get_mut(key) {
            *count += 1;
        } else if state.by_key.contains_key(key) {
            state.counts.insert(key.to_owned(), 1);
        }
    }

    pub fn clear(&self, key: &str) {
        let mut state = self.state();
        state.by_key.remove(key);
        state.lasting.remove(key);
        state.counts.remove(key);
    }

    /// Clears the warnings about past events.
    pub fn dismiss(&self) {
        let mut state = self.state();
        let lasting = std::mem::take(&mut state.lasting);
        state.by_key.retain(|key, _| !lasting.contains(key));
        state.counts.retain(|key, _| !lasting.contains(key));
    }

    pub fn entries(&self) -> BTreeMap<String, String> {
        self.state().by_key.clone()
    }

    /// As [`Self::entries`], with the counts, and the command that dismisses a warning about a past
    /// event.
    pub fn entries_with_advice(&self, connector: &str) -> BTreeMap<String, String> {
        let state = self.state();
        let mut entries = state.by_key.clone();
        for (key, count) in &state.counts {
            if let Some(text) = entries.get_mut(key) {
                *text = format!("{text} (occurrences since the task started: {count})");
            }
        }
        for (_, text) in entries.iter_mut().filter(|it| state.lasting.contains(it.0)) {
            *text = format!("{text} (to dismiss: `ottla connector dismiss-warnings {connector}`)");
        }
        entries
    }

    /// Adds the warnings about past events to an offset, so that none passes an event without them.
    pub fn store(&self, offset: &mut JsonObject) {
        let state = self.state();
        if state.lasting.is_empty() {
            return;
        }
        let mut stored = JsonObject::new();
        for key in state.lasting.iter().take(STORED_MAX) {
            stored.extend(state.by_key.get(key).map(|text| (key.clone(), text.as_str().into())));
        }
        if state.lasting.len() > STORED_MAX {
            stored.insert("~".to_owned(), OVERFLOW.into());
        }
        offset.insert(OFFSET.to_owned(), serde_json::json!(stored).to_string().into());
    }

    /// Sets the warnings that [`Self::store`] has added to an offset.
    pub fn restore(&self, offset: &JsonObject) {
        let Some(stored) = offset.get(OFFSET).and_then(|it| it.as_str()) else { return };
        let Ok(stored) = serde_json::from_str::<BTreeMap<String, String>>(stored) else {
            self.set_lasting("~", OVERFLOW);
            return;
        };
        for (key, text) in stored {
            self.set_lasting(&key, &text);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restarted(warnings: &Warnings) -> Warnings {
        let (mut offset, next) = (JsonObject::new(), Warnings::default());
        warnings.store(&mut offset);
        next.restore(&offset);
        next
    }

    #[test]
    fn a_count_is_shown_until_its_warning_ends() {
        let warnings = Warnings::default();
        for expected in [2, 1] {
            for _ in 0..expected {
                warnings.set_lasting("null", "a value");
                warnings.count("null");
            }
            let shown = &warnings.entries_with_advice("shop")["null"];
            assert!(shown.contains(&format!("started: {expected})")), "{shown}");
            assert_eq!(restarted(&warnings).entries()["null"], "a value");
            warnings.dismiss();
        }
    }

    #[test]
    fn warnings_about_past_events_outlast_restarts_until_they_are_dismissed() {
        let warnings = Warnings::default();
        warnings.set("now", "a condition");
        assert!(restarted(&warnings).entries().is_empty());
        for table in 0..2 * STORED_MAX {
            warnings.set_lasting(&format!("truncate {table}"), "an event");
        }
        assert_eq!(restarted(&restarted(&warnings)).entries().len(), STORED_MAX + 1);
        let shown = warnings.entries_with_advice("shop");
        assert_eq!(shown["now"], "a condition");
        assert!(shown["truncate 0"].contains("`ottla connector dismiss-warnings shop`"));
        warnings.dismiss();
        assert_eq!(warnings.entries().len(), 1);
        assert!(restarted(&warnings).entries().is_empty());
    }
}
