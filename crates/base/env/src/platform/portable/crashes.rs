//! Crashes are not attributed to jobs on this platform.

pub(crate) fn name(_signal: i32) -> &'static str {
    "a signal"
}

pub(crate) fn intercept(_last_words: fn(i32)) {}
