//! What a worker measures beyond its tasks' counters, and the user's rules for the page.

mod capture;
mod recent;
mod rules;
mod worker;

pub(crate) use capture::{Capture, write_captures};
pub(crate) use recent::{Recent, StateTimes};
pub(crate) use rules::Rules;
pub(crate) use worker::WorkerMeter;
