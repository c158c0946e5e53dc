//! Drives a refill as the broker does, with other logs as its peers. The first of them leads.

use std::collections::BTreeMap;

use log::{Error, Log, PeerBatches, ReadRequest, RefillWriter};
use replica::refill::{Local, Offer, Peer, Refill, Reply, Step, Task, Wait};

use crate::support::*;

/// One attempt to fill a log's first missing range.
pub(crate) struct Refilling {
    machine: Refill,
    writer: RefillWriter,
    step: Step,
    offered: BTreeMap<i32, PeerBatches>,
    /// The size of a fetch.
    max_bytes: u32,
}

fn local(log: &Log) -> Local {
    Local {
        leader_epoch: 0,
        log_start_offset: log.log_start_offset(),
        high_watermark: log.log_end_offset(),
        now_ms: NOW,
    }
}

impl Refilling {
    /// `None` if nothing is missing.
    pub(crate) fn begin(log: &Log, peers: usize, max_bytes: u32) -> Option<Self> {
        let writer = log.refill(NOW)?;
        let peer = |id| Peer { id, is_in_sync: true, is_leaving: false };
        let task = Task {
            range: writer.range().clone(),
            replaces_records: writer.replaces_records(),
            is_flushed: writer.range().offsets.end <= log.recovery_point(),
            is_tiered: false,
            may_give_up: true,
            local_id: 100,
            leader: 0,
            peers: (0..peers as i32).map(peer).collect(),
        };
        let mut machine = Refill::new(NOW);
        let step = machine.begin(task, local(log));
        Some(Self { machine, writer, step, offered: BTreeMap::new(), max_bytes })
    }

    /// Runs one step. Returns `false` at a step that ends the attempt.
    pub(crate) fn advance(&mut self, log: &Log, peers: &[&Log]) -> Result<bool, Error> {
        self.step = match self.step {
            Step::Fetch { broker, offset, .. } => {
                let reply = self.fetch(broker, peers[broker as usize], offset);
                self.machine.on_reply(reply, local(log))
            }
            Step::ListLeaderStart { .. } => {
                self.machine.on_leader_start(Some(peers[0].log_start_offset()), local(log))
            }
            Step::Append { broker } => {
                let progress = self.writer.append(&self.offered[&broker])?;
                self.machine.on_written(progress, local(log))
            }
            Step::GiveUp(give_up) => {
                let progress = self.writer.give_up(give_up)?;
                self.machine.on_written(progress, local(log))
            }
            _ => return Ok(false),
        };
        Ok(true)
    }

    fn fetch(&mut self, broker: i32, peer: &Log, offset: i64) -> Reply {
        let starts_later = peer.log_start_offset() > offset;
        let offset = offset.max(peer.log_start_offset());
        let bound = peer.log_end_offset();
        let request =
            ReadRequest { offset, bound, max_bytes: self.max_bytes, at_least_one_batch: true };
        let response = PeerBatches {
            records: peer.reader().read(request).unwrap().read_bytes().unwrap(),
            high_watermark: bound,
        };
        let offer = self.writer.offer_in(&response);
        if matches!(offer, Offer::Batches { .. }) {
            self.offered.insert(broker, response);
        }
        Reply { offer, starts_later }
    }

    /// Runs the attempt to its end. Returns whether another one is worth starting at once.
    pub(crate) fn complete(mut self, log: &mut Log, peers: &[&Log]) -> Result<bool, Error> {
        while self.advance(log, peers)? {}
        match self.step {
            Step::Finish => _ = self.writer.finish()?.put_in_place(log, NOW)?,
            Step::RaiseLogStart(offset) => _ = log.advance_log_start_offset(offset)?,
            Step::Wait(Wait::Flush) => {
                if let Some(job) = log.flush(NOW) {
                    job.run()?;
                    log.flushed(&job);
                }
            }
            Step::StartAgain => {}
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Fills all missing ranges, with fetches of `max_bytes`.
pub(crate) fn refill(log: &mut Log, peers: &[&Log], max_bytes: u32) -> Result<(), Error> {
    while let Some(refilling) = Refilling::begin(log, peers.len(), max_bytes) {
        assert!(refilling.complete(log, peers)?, "the refill waits at {:?}", log.missing().next());
    }
    Ok(())
}
