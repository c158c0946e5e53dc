//! Predicts the next member of a JSON object. Most records of a topic have the same order, and comparing
//! the expected name costs a fraction of reading a name and looking it up.

use std::sync::atomic::{AtomicUsize, Ordering};

use schema::json::is_plain;
use sql_scalar::Field;

/// For the start of an object and then for each field, the field that has last followed it. Threads may
/// share it, since a wrong prediction only costs time. The default predicts nothing.
#[derive(Default)]
pub(super) struct MemberOrder(Box<[AtomicUsize]>);

const NONE: usize = usize::MAX;

impl MemberOrder {
    /// Begins with the order of the fields. `rest` is a field that no member fills.
    pub(super) fn new(fields: &[Field], rest: Option<usize>) -> Self {
        let is_member =
            |at: &usize| Some(*at) != rest && fields.get(*at).is_some_and(|it| is_plain(&it.name));
        let next = (0..=fields.len()).map(|at| Some(at).filter(is_member).unwrap_or(NONE));
        MemberOrder(next.map(AtomicUsize::new).collect())
    }

    /// Returns a field whose name is [plain](is_plain). `after` is one more than the position of the last
    /// member's field, or 0.
    #[inline]
    pub(super) fn predict(&self, after: usize) -> Option<usize> {
        Some(self.0.get(after)?.load(Ordering::Relaxed)).filter(|at| *at != NONE)
    }

    /// Notes that a member has had exactly the name of a field.
    pub(super) fn learn(&self, after: usize, at: usize, name: &str) {
        if let Some(next) = self.0.get(after)
            && next.load(Ordering::Relaxed) != at
            && is_plain(name)
        {
            next.store(at, Ordering::Relaxed);
        }
    }
}
