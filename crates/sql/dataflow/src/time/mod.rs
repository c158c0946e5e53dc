//! The two times of a view: the clock for `now()`, and the watermark of each input.
//!
//! Both move only between two flushes of all operators, while no change is queued. After a flush,
//! no change has a time below the [`Bound`] of its column.

mod bound;
mod watermarks;

pub(crate) use self::bound::{Bound, Marks, offset_of};
pub(crate) use self::watermarks::Watermarks;

/// What the operators of a task know of time.
#[derive(Default)]
pub(crate) struct Time {
    pub(crate) clock_ms: i64,
    /// When the next row enters or leaves, as of the last flush.
    pub(crate) due_ms: Option<i64>,
    /// By input, in microseconds.
    pub(crate) watermarks: Vec<i64>,
    /// The rows that this task has dropped because they were behind a watermark.
    pub(crate) late_rows: i64,
    /// The rows since its start that were more than a day in the future.
    pub(crate) future_rows: i64,
}

impl Time {
    /// Moves the clock, but never back. A flush must follow.
    pub(crate) fn set_clock(&mut self, now_ms: i64) {
        (self.clock_ms, self.due_ms) = (self.clock_ms.max(now_ms), None);
    }

    pub(crate) fn watermark(&self, input: usize) -> i64 {
        self.watermarks.get(input).copied().unwrap_or(i64::MIN)
    }

    fn raise(&mut self, input: usize, watermark: i64) {
        if watermark > self.watermark(input) {
            self.watermarks.resize(self.watermarks.len().max(input + 1), i64::MIN);
            self.watermarks[input] = watermark;
        }
    }
}
