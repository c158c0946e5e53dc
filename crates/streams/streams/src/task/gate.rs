//! Feeds a task from cut to cut. A task may skip the end of a cut, but never ends one unless it has
//! processed exactly the records before it.

use std::sync::Arc;
use std::task::Waker;

use client_core::Record;
use streams_core::{Collector, CutEnd, Error, Task};

use super::input::Input;
use crate::cuts::{Cut, Cuts};
use crate::offsets::TaskTimes;
use crate::watermark::lanes::UNSTAMPED;

/// The entry of a commit that is 1 while the task lacks rows that compaction has moved further on.
/// It is no offset, because a copy of the topic has others.
const INEXACT: &str = "#cut-inexact";

/// A cut through one partition.
#[derive(Clone, Copy, Default)]
struct Limit {
    end: i64,
    label: Option<(&'static str, i64)>,
}

impl Limit {
    fn of(cut: &Cut, input: &Input) -> Self {
        let Some(topic) = cut.topics.get(&*input.partition.0) else { return Self::default() };
        let end = topic.ends.get(input.partition.1 as usize).copied().unwrap_or(0);
        Self { end, label: topic.label }
    }

    fn admits(self, record: &Record) -> bool {
        let number = |name: &str| {
            let header = record.headers.iter().rfind(|it| *it.key == *name.as_bytes())?;
            str::from_utf8(header.value.as_deref()?).ok()?.parse::<i64>().ok()
        };
        record.offset < self.end && self.label.is_none_or(|it| number(it.0) <= Some(it.1))
    }
}

pub(super) struct Gate {
    cuts: Arc<Cuts>,
    waker: Waker,
    /// See [`Cuts::BEGUN`].
    begun: i64,
    passed: i64,
}

impl Gate {
    pub(super) fn new(
        cuts: &Arc<Cuts>,
        times: &TaskTimes,
        waker: &Waker,
        inputs: &mut dyn Iterator<Item = &mut Input>,
    ) -> Self {
        if times.processors.get(INEXACT) == Some(&1) {
            for input in inputs {
                input.exact_from = i64::MAX;
            }
        }
        let [begun, passed] =
            [Cuts::BEGUN, Cuts::PASSED].map(|it| times.processors.get(it).copied().unwrap_or(-1));
        Self { cuts: Arc::clone(cuts), waker: waker.clone(), begun, passed }
    }

    pub(super) fn describe(&self, times: &mut TaskTimes, is_exact: bool) {
        times.processors.insert(INEXACT.to_owned(), i64::from(!is_exact));
        times.processors.insert(Cuts::BEGUN.to_owned(), self.begun);
        times.processors.insert(Cuts::PASSED.to_owned(), self.passed);
    }

    /// Processes at most `count_max` records and cuts, and returns how many.
    pub(super) fn process(
        &mut self,
        inputs: &mut [Input],
        task: &mut Task,
        count_max: usize,
        wall_ms: i64,
        out: &mut dyn Collector,
    ) -> Result<usize, Error> {
        let mut count = 0;
        while count < count_max
            && !task.is_saturated()
            && let Some(cut) =
                self.cuts.next(self.begun.max(self.passed + 1), task.id(), &self.waker)
        {
            let counts = cut.topics.values().map(|topic| topic.ends.len() as i64);
            let tasks = counts.clone().max().unwrap_or(1);
            let end =
                CutEnd { time: cut.time, previous: cut.previous, complete: cut.complete, tasks };
            let limits: Vec<_> = inputs.iter().map(|input| Limit::of(&cut, input)).collect();
            while count < count_max
                && !task.is_saturated()
                && let Some(index) = earliest(inputs, &limits)
            {
                (self.begun, count) = (cut.time, count + 1);
                task.begin_cut(end);
                if let Some(record) = inputs[index].take(UNSTAMPED, task, wall_ms, out)? {
                    task.process(record, wall_ms, out)?;
                }
            }
            let is_fetched = inputs.iter().zip(&limits).all(|(input, limit)| {
                !input.is_empty() || input.position() >= limit.end.max(input.exact_from)
            });
            // The task does not know an added partition until it is started again.
            let own = counts.filter(|it| *it > i64::from(task.id().partition)).count();
            if count == count_max || task.is_saturated() || !is_fetched || own > inputs.len() {
                break;
            }
            if inputs.iter().all(|input| input.position() >= input.exact_from) {
                task.end_cut(end, wall_ms, out)?;
            }
            (self.passed, count) = (cut.time, count + 1);
        }
        Ok(count)
    }
}

/// Returns the input with the earliest fetched record before the cut.
fn earliest(inputs: &[Input], limits: &[Limit]) -> Option<usize> {
    let head = |index: usize| {
        let record = inputs[index].lanes.front().filter(|it| limits[index].admits(it))?;
        Some((record.timestamp, index))
    };
    (0..inputs.len()).filter_map(head).min().map(|it| it.1)
}
