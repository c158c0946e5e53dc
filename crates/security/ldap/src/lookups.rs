//! Remembers which names are users, for a directory whose users are not loaded.

use std::collections::BTreeMap;

use env::Instant;
use parking_lot::Mutex;

/// Beyond this many names, the oldest answer is forgotten.
const NAMES_MAX: usize = 10_000;

#[derive(Clone, Copy)]
pub(crate) struct Answer {
    pub(crate) is_user: bool,
    pub(crate) at: Instant,
}

/// By name in lower case.
#[derive(Default)]
pub(crate) struct Lookups(Mutex<BTreeMap<String, Answer>>);

impl Lookups {
    pub(crate) fn get(&self, name: &str) -> Option<Answer> {
        self.0.lock().get(&name.to_lowercase()).copied()
    }

    pub(crate) fn insert(&self, name: &str, answer: Answer) {
        let mut answers = self.0.lock();
        answers.insert(name.to_lowercase(), answer);
        if answers.len() > NAMES_MAX
            && let Some(oldest) = answers.iter().min_by_key(|it| it.1.at).map(|it| it.0.clone())
        {
            answers.remove(&oldest);
        }
    }
}
