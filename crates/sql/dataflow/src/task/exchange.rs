//! The batches that tasks send to the next stage.
//!
//! A record is a header and changes, all as encoded values. A change is its operator, its weight,
//! its width and its row. The header has a stamp, and that of the sender's previous record, so the
//! receiver notices a gap. Stamps follow the clock: a sender that has lost state never repeats one.

use sql_scalar::{Datum, Result};
use sql_types::{Value, binary};

use super::progress::{Link, Progress, inconsistent};
use super::time::REPORT;
use super::{Host, Task};
use crate::plan::Route;
use crate::state::corrupt;
use crate::{Batch, keys};

#[derive(Clone, Default)]
struct Lane {
    changes: Vec<u8>,
    /// Whether a record was sent since the task was opened.
    has_sent: bool,
}

pub(super) struct Outbox {
    pub(super) partition: i32,
    /// By receiver.
    lanes: Vec<Lane>,
    record_bytes: usize,
}

impl Outbox {
    pub(super) fn new(partition: i32, readers: usize, record_bytes: usize) -> Self {
        Self { partition, lanes: vec![Lane::default(); readers], record_bytes }
    }

    /// Adds an encoded change for every receiver.
    pub(super) fn broadcast(&mut self, change: &[u8]) {
        self.lanes.iter_mut().for_each(|lane| lane.changes.extend_from_slice(change));
    }

    /// The first flush sends to every receiver, so that each checks what it has.
    pub(super) fn flush(
        &mut self,
        is_flushed: bool,
        progress: &mut Progress,
        host: &mut dyn Host,
    ) -> Result<()> {
        for to in 0..self.lanes.len() {
            let link = progress.sent.get(&[self.partition.into(), to as i64]);
            let has_news = link.map_or(0, |it| it.failed_rows) != progress.failed_rows_for(to);
            if has_news || !self.lanes[to].has_sent || !self.lanes[to].changes.is_empty() {
                self.send(to, is_flushed, progress, host)?;
            }
        }
        Ok(())
    }

    fn send(
        &mut self,
        to: usize,
        is_flushed: bool,
        progress: &mut Progress,
        host: &mut dyn Host,
    ) -> Result<()> {
        let (lane, ends) = (&mut self.lanes[to], [self.partition.into(), to as i64]);
        let current = progress.failed_rows_for(to);
        let (link, changes) =
            (progress.sent.entry(ends).or_default(), std::mem::take(&mut lane.changes));
        let mut rest = &changes[..];
        loop {
            let (part, after) = rest.split_at(rest.len().min(self.record_bytes));
            let (stamp, is_partial) =
                ((link.stamp + 1).max(host.now_ms() * 1_000), !after.is_empty());
            // The receiver must not go on before it has all changes of the correction.
            let is_early = current == 0 && (is_partial || !is_flushed);
            let failed_rows = if is_early { link.failed_rows } else { current };
            let is_first = !std::mem::replace(&mut lane.has_sent, true);
            let header = [
                ends[0],
                ends[1],
                link.stamp,
                stamp,
                failed_rows,
                is_partial.into(),
                is_first.into(),
            ];
            let mut record = Vec::with_capacity(part.len() + 64);
            binary::write(&header.map(Value::Bigint), &mut record);
            record.extend_from_slice(part);
            host.send(to as i32, record)?;
            (*link, rest) = (Link { stamp, failed_rows, is_partial }, after);
            if !is_partial {
                return Ok(());
            }
        }
    }
}

pub(super) fn numbers<const N: usize>(bytes: &mut &[u8]) -> Result<[i64; N]> {
    let mut numbers = [0; N];
    for number in &mut numbers {
        let Some(Value::Bigint(found)) = binary::read(bytes) else { return Err(corrupt()) };
        *number = found;
    }
    Ok(numbers)
}

impl Task {
    /// Adds changes for an operator of the next stage to the batches.
    pub(super) fn pack(
        &mut self,
        reader: usize,
        changes: &Batch,
        host: &mut dyn Host,
    ) -> Result<()> {
        let (outbox, mut key) = (&mut self.outbox, Vec::new());
        let tasks = outbox.lanes.len();
        let timestamp = self.plan.sends_timestamps.then(|| Value::Bigint(host.timestamp()));
        for (row, weight) in changes.iter() {
            let to = match &self.plan.nodes[reader].route {
                _ if tasks == 1 => 0,
                // The operator that needs the key reports its error.
                Some(Route::Key(by)) => keys::group(by, row, &self.graph.env, &mut key)
                    .map_or(0, |()| keys::partition(&key, tasks)),
                Some(Route::Row) => keys::partition(&self.graph.state(host).identity(row), tasks),
                Some(Route::Sender) | None => outbox.partition as usize % tasks,
            };
            let out = &mut outbox.lanes[to].changes;
            let width = row.len() + usize::from(timestamp.is_some());
            binary::write(&[reader as i64, weight, width as i64].map(Value::Bigint), out);
            binary::write(row, out);
            binary::write(timestamp.as_slice(), out);
            // The row after a retraction is often its replacement, and should arrive with it.
            if out.len() > outbox.record_bytes / 4 * if weight < 0 { 3 } else { 2 } {
                outbox.send(to, false, &mut self.progress, host)?;
            }
        }
        Ok(())
    }

    /// Queues the changes of a record. Returns false if it was read before.
    pub(super) fn unpack(&mut self, mut record: &[u8], host: &mut dyn Host) -> Result<bool> {
        let [from, to, previous, stamp, failed_rows, is_partial, is_first] = numbers(&mut record)?;
        let (link, is_partial) =
            (self.progress.received.entry([from, to]).or_default(), is_partial != 0);
        if stamp <= link.stamp {
            return Ok(false);
        }
        let last = std::mem::replace(link, Link { stamp, failed_rows, is_partial });
        // Such a sender starts again at its committed offsets, which no topic is behind.
        let may_restart = is_first != 0 && self.stage == 1 && self.plan.is_idempotent();
        if previous != last.stamp && !may_restart {
            return Err(inconsistent(
                "its repartition topic and its changelogs end at different transactions",
            ));
        }
        let key = [keys::FRAGMENTS, &keys::number(from), &keys::number(to)].concat();
        let (mut state, mut whole) = (self.graph.state(host), Vec::new());
        if last.is_partial {
            let mut parts = crate::state::Cursor::all(key.clone());
            while (!is_partial || previous != last.stamp)
                && let Some((key, part)) = parts.next(&mut state)?
            {
                state.delete(&key)?;
                whole.extend_from_slice(
                    part.first().filter(|_| previous == last.stamp).map_or(&[], Datum::bytes),
                );
            }
        }
        if is_partial {
            state.put(
                &[&key[..], &keys::number(stamp)].concat(),
                &[&[Value::Bytes(record.into())]],
            )?;
        } else if whole.is_empty() {
            self.queue(record)?;
        } else {
            whole.extend_from_slice(record);
            self.queue(&whole)?;
        }
        Ok(true)
    }

    fn queue(&mut self, mut changes: &[u8]) -> Result<()> {
        while !changes.is_empty() {
            let [reader, weight, width] = numbers(&mut changes)?;
            let mut row = Vec::with_capacity(changes.len().min(width as usize));
            for _ in 0..width {
                row.push(binary::read(&mut changes).ok_or_else(corrupt)?);
            }
            if reader == REPORT {
                self.take_report(&row)?;
                continue;
            }
            let node = self.plan.nodes.get(reader as usize);
            node.filter(|it| it.stage == self.stage && it.route.is_some()).ok_or_else(corrupt)?;
            self.graph.push(reader as usize, (row, weight));
            if let Some(stall) = &mut self.epochs.stall {
                stall.is_current = false;
            }
        }
        Ok(())
    }
}
