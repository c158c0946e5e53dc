//! Faults: their kinds, their times, and their effects on node, disk and network.

use std::time::Duration;

use env::{DiskFault, DiskOperation, Random, Sim, SimNode};

use crate::history::{Event, History};
use crate::plan::Plan;
use crate::rot;

/// One fault, or the end of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// Kills the process (`kill -9`). It starts again after this many ms.
    Kill(u64),
    /// Simulates a power loss. The node starts again after this many ms.
    PowerLoss(u64),
    /// Simulates a power loss right after the next acknowledgement, when the least data may be on
    /// the disk. The node starts again after this many ms.
    PowerLossAtAck(u64),
    /// Simulates a power loss right after a log has started a new segment, when the previous
    /// segment may not be on the disk yet. The node starts again after this many ms.
    PowerLossAtRoll(u64),
    /// Asks the node to stop. It starts again after this many ms.
    Stop(u64),
    /// Limits the free space of the disk to this many pages.
    DiskFull(u64),
    /// Frees the space again. The node is killed and started, as after an operator has cleaned up.
    DiskFreed,
    /// Delays work that waits for the disk by up to this many ms; 0 ends the delay.
    SlowDisk(u64),
    /// Makes an operation on a log directory fail with an I/O error, after this many successful
    /// ones.
    DiskErrors(DiskOperation, usize, u64),
    /// Ends the I/O errors and starts the node again. If syncs have failed, there is also a power
    /// loss: the kernel never writes pages that it wrongly believes clean.
    DiskHealed,
    /// Sets the node's wall clock off by this many ms.
    Clock(i64),
    /// Flips a bit of a stored record batch. The number selects which one.
    BitRot(u64),
    /// Resets the connections of this client.
    Reset(usize),
    /// Separates this client from the node.
    Cut(usize),
    /// Connects all clients to the node again.
    Heal,
    /// Delays all network traffic by up to this many ms.
    Latency(u64),
}

/// Clock jumps stay below one hour, from which on the timestamps of clients are invalid.
const CLOCK_JUMP_MAX_MS: i64 = 25 * 60_000;

/// Chooses the faults of a run. All of them end before `end`.
pub(crate) fn draw(
    random: &Random,
    end: Duration,
    dirs: usize,
    clients: usize,
) -> Vec<(Duration, Fault)> {
    let mut faults = Vec::new();
    let end = end.as_millis() as u64;
    let pause = |random: &Random| if random.chance(1, 2) { 0 } else { random.below(3_000) };
    for _ in 0..1 + random.below(6) {
        let at = 200 + random.below(end - 200);
        let until = (at + 300 + random.below(5_000)).min(end);
        let mut add = |at, fault| faults.push((Duration::from_millis(at), fault));
        match random.below(21) {
            0..3 => add(at, Fault::Kill(pause(random))),
            3 => add(at, Fault::PowerLoss(pause(random))),
            4..6 => add(at, Fault::PowerLossAtAck(pause(random))),
            6..8 => add(at, Fault::Stop(pause(random))),
            8 => {
                add(at, Fault::DiskFull(random.below(12)));
                add(until, Fault::DiskFreed);
            }
            9..11 => {
                add(at, Fault::SlowDisk(1 + random.below(800)));
                add(until, Fault::SlowDisk(0));
            }
            11 => {
                let operations = [
                    DiskOperation::Open,
                    DiskOperation::Read,
                    DiskOperation::Write,
                    DiskOperation::Sync,
                    DiskOperation::Rename,
                ];
                let operation = operations[random.below(5) as usize];
                let dir = random.below(dirs as u64) as usize;
                add(at, Fault::DiskErrors(operation, dir, random.below(4)));
                add(until, Fault::DiskHealed);
            }
            12 => {
                let jump = random.below(2 * CLOCK_JUMP_MAX_MS as u64) as i64 - CLOCK_JUMP_MAX_MS;
                add(at, Fault::Clock(jump));
            }
            13 => add(at, Fault::Reset(random.below(clients as u64) as usize)),
            14 | 15 => add(at, Fault::BitRot(random.below(u64::MAX))),
            16 => {
                add(at, Fault::Cut(random.below(clients as u64) as usize));
                add(until, Fault::Heal);
            }
            17..20 => add(at, Fault::PowerLossAtRoll(pause(random))),
            _ => {
                add(at, Fault::Latency(1 + random.below(300)));
                add(until, Fault::Latency(0));
            }
        }
    }
    faults.sort_by_key(|(at, _)| *at);
    faults
}

/// Replaces all faults that cause a power loss.
pub(crate) fn replace_power_losses(faults: &mut [(Duration, Fault)]) {
    for (_, fault) in faults {
        match *fault {
            Fault::PowerLoss(pause)
            | Fault::PowerLossAtAck(pause)
            | Fault::PowerLossAtRoll(pause) => *fault = Fault::Kill(pause),
            Fault::DiskErrors(DiskOperation::Sync, dir, after) => {
                *fault = Fault::DiskErrors(DiskOperation::Write, dir, after);
            }
            _ => {}
        }
    }
}

/// The effect of a fault on the node's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessFault {
    /// Kills the process and starts it after a pause.
    Kill { pause: Duration },
    /// Simulates a power loss and starts the process after a pause.
    PowerLoss { pause: Duration },
    /// Stops the process in an orderly way and starts it after a pause.
    Stop { pause: Duration },
}

/// Everything that faults can affect.
pub(crate) struct FaultTargets<'a> {
    pub(crate) sim: &'a Sim,
    pub(crate) broker: &'a SimNode,
    pub(crate) clients: &'a [SimNode],
    /// The maximum delay of work that waits for a healthy disk.
    pub(crate) disk: Duration,
    /// True if a sync may have failed.
    pub(crate) syncs_failed: bool,
    pub(crate) plan: &'a Plan,
    pub(crate) history: &'a History,
}

/// Returns the name of a log directory.
pub(crate) fn dir(nth: usize) -> String {
    format!("/data{nth}")
}

impl FaultTargets<'_> {
    /// Applies the immediate effect of a fault. Returns the effect on the process, which the caller
    /// must carry out.
    pub(crate) fn strike(&mut self, fault: Fault, random: &Random) -> Option<ProcessFault> {
        let disk = self.broker.disk();
        let ms = Duration::from_millis;
        match fault {
            Fault::Kill(pause) => return Some(ProcessFault::Kill { pause: ms(pause) }),
            Fault::PowerLoss(pause)
            | Fault::PowerLossAtAck(pause)
            | Fault::PowerLossAtRoll(pause) => {
                return Some(ProcessFault::PowerLoss { pause: ms(pause) });
            }
            Fault::Stop(pause) => return Some(ProcessFault::Stop { pause: ms(pause) }),
            Fault::DiskFull(pages) => disk.set_room(pages * 4096),
            Fault::DiskFreed => {
                disk.set_capacity(u64::MAX);
                let pause = ms(random.below(1_000));
                return Some(if random.chance(1, 2) {
                    ProcessFault::Kill { pause }
                } else {
                    ProcessFault::Stop { pause }
                });
            }
            Fault::SlowDisk(longest) => {
                self.broker.set_blocking_delay(Duration::ZERO..=ms(longest).max(self.disk));
            }
            Fault::DiskErrors(operation, nth, after) => {
                self.syncs_failed |= operation == DiskOperation::Sync;
                disk.inject(DiskFault::io(operation).on(&dir(nth)).after(after));
            }
            Fault::DiskHealed => {
                disk.clear_faults();
                let pause = ms(random.below(1_000));
                return Some(if std::mem::take(&mut self.syncs_failed) {
                    ProcessFault::PowerLoss { pause }
                } else {
                    ProcessFault::Kill { pause }
                });
            }
            Fault::Clock(skew) => self.broker.set_clock_skew_ms(skew),
            Fault::BitRot(which) => {
                if let Some(rotten) = rot::strike(disk, self.plan, &Random::seeded(which)) {
                    self.history.add(None, Event::BitRot(rotten));
                }
            }
            Fault::Reset(client) => {
                self.sim.network().reset(self.broker.address(), self.client(client).address());
            }
            Fault::Cut(client) => {
                self.sim.network().cut(self.broker.address(), self.client(client).address());
            }
            Fault::Heal => self.sim.network().heal(),
            Fault::Latency(longest) => {
                self.sim.network().set_latency(Duration::ZERO..=ms(longest));
            }
        }
        None
    }

    /// Ends all faults that are still active, but leaves the clock as it is.
    pub(crate) fn heal(&mut self, random: &Random) -> Option<ProcessFault> {
        self.broker.set_blocking_delay(Duration::ZERO..=self.disk);
        self.sim.network().heal();
        self.sim.network().set_latency(Duration::ZERO..=Duration::from_millis(1));
        self.broker.disk().set_capacity(u64::MAX);
        self.strike(Fault::DiskHealed, random)
    }

    fn client(&self, nth: usize) -> &SimNode {
        &self.clients[nth % self.clients.len()]
    }
}
