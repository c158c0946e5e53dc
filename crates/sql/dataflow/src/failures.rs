//! The rows for which an expression has failed.

use sql_scalar::Error;

/// The distinct errors that are remembered between two flushes. All are counted.
const KEPT_MAX: usize = 64;

#[derive(Default)]
pub(crate) struct Failures {
    pub(crate) rows: i64,
    /// Whether it keeps all errors. Its owner then takes them after each slice of work.
    pub(crate) is_exact: bool,
    /// A retraction is matched by its message.
    recent: Vec<(Error, i64)>,
    /// Stands for the errors that had no room.
    overflow: Option<Error>,
}

impl Failures {
    #[cold]
    pub(crate) fn add(&mut self, error: Error, weight: i64) {
        self.rows += weight;
        if self.is_exact {
            match self.recent.last_mut() {
                Some((last, sum)) if last.message == error.message => *sum += weight,
                _ => self.recent.push((error, weight)),
            }
            return;
        }
        match self.recent.iter().position(|(known, _)| known.message == error.message) {
            Some(index) if self.recent[index].1 == -weight => drop(self.recent.remove(index)),
            Some(index) => self.recent[index].1 += weight,
            None if self.recent.len() < KEPT_MAX => self.recent.push((error, weight)),
            None if weight > 0 => self.overflow = Some(error),
            None => {}
        }
    }

    /// Returns the errors and their retractions since the last call.
    pub(crate) fn take_weighted(&mut self) -> Vec<(Error, i64)> {
        std::mem::take(&mut self.recent)
    }

    /// Returns the errors since the last call that were not retracted.
    pub(crate) fn take(&mut self) -> impl Iterator<Item = Error> {
        let remaining = self.recent.drain(..).filter(|(_, weight)| *weight > 0);
        remaining.map(|(error, _)| error).chain(self.overflow.take().filter(|_| self.rows > 0))
    }
}
