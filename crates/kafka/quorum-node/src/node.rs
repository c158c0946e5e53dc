//! The driver's task: feeds inputs to the state machine and executes its commands.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Executor, Instant, watch};
use quorum::message::Token;
use quorum::{BOOTSTRAP_SNAPSHOT, Command, Destination, Event, Machine, Now, Refusal, VoterSet};
use tokio::sync::{mpsc, oneshot};

use crate::convert::Payload;
use crate::disk_full_retry::DiskFullRetry;
use crate::error::{AppendError, Error};
use crate::input::{Appended, Input};
use crate::metadata_log::MetadataLog;
use crate::rpc::RpcSender;
use crate::settings::Settings;
use crate::snapshot::{Download, SnapshotStore};
use crate::snapshot_cycle::SnapshotCycle;
use crate::statistics::Recorder;
use crate::status::Status;
use crate::voter_checkpoint::VoterCheckpoint;

/// The maximum number of inputs that share one log flush.
const INPUTS_PER_FLUSH_MAX: usize = 256;

/// The state machine, its log and the pending requests.
pub(crate) struct Node {
    pub(crate) env: Env,
    pub(crate) settings: Settings,
    pub(crate) machine: Machine,
    pub(crate) log: MetadataLog,
    pub(crate) store: SnapshotStore,
    pub(crate) sender: Arc<dyn RpcSender>,
    pub(crate) inputs: mpsc::Receiver<Input>,
    pub(crate) input_sender: mpsc::Sender<Input>,
    pub(crate) status: watch::Sender<Status>,
    pub(crate) leader_address: watch::Sender<Option<Destination>>,
    pub(crate) voters: watch::Sender<VoterSet>,
    /// The executor of the node and its requests; `None` for the control runtime.
    pub(crate) thread: Option<Executor>,
    pub(crate) cycle: SnapshotCycle,
    pub(crate) checkpoint: VoterCheckpoint,
    pub(crate) started: Instant,
    pub(crate) waiting: Waiting,
    pub(crate) download: Option<Download>,
    pub(crate) recorder: Recorder,
}

/// The pending operations, by token.
#[derive(Default)]
pub(crate) struct Waiting {
    next_token: u64,
    pub(crate) appends: BTreeMap<Token, PendingAppend>,
    pub(crate) requests: BTreeMap<Token, oneshot::Sender<Payload>>,
    pub(crate) upgrades: BTreeMap<Token, oneshot::Sender<Result<i64, Refusal>>>,
}

pub(crate) struct PendingAppend {
    pub(crate) records: Vec<Bytes>,
    pub(crate) epoch: i32,
    pub(crate) answer: oneshot::Sender<Result<Appended, AppendError>>,
}

impl Waiting {
    fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }
}

/// Adapts the environment's random number generator for the state machine.
pub(crate) struct EnvRandom<'a>(pub(crate) &'a env::Random);

impl quorum::Random for EnvRandom<'_> {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }
}

/// Whether the node keeps running.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    GoOn,
    Stop,
}

impl Node {
    /// Runs until shutdown or a fatal error.
    pub(crate) async fn run(mut self) -> Result<(), Error> {
        let mut next = self.step(Event::Tick).await?;
        while next == Next::GoOn {
            next = self.settle().await?;
            if next == Next::GoOn {
                next = self.turn().await?;
            }
        }
        self.checkpoint_voter_state(true).await?;
        let Self { env, log, .. } = self;
        env.blocking(move || log.close()).await
    }

    /// Waits for inputs or a deadline, and handles what there is.
    async fn turn(&mut self) -> Result<Next, Error> {
        let deadline = self.next_deadline();
        let first = match deadline {
            Some(deadline) => tokio::select! {
                biased;
                input = self.inputs.recv() => input,
                () = self.env.sleep_until(deadline) => None,
            },
            None => self.inputs.recv().await,
        };
        let mut next = match first {
            Some(input) => self.handle(input).await?,
            None => self.step(Event::Tick).await?,
        };
        for _ in 1..INPUTS_PER_FLUSH_MAX {
            if next == Next::Stop {
                return Ok(next);
            }
            let Ok(input) = self.inputs.try_recv() else { break };
            next = self.handle(input).await?;
        }
        if next == Next::GoOn {
            self.drive_snapshots().await?;
        }
        Ok(next)
    }

    fn next_deadline(&self) -> Option<Instant> {
        let machine = self.machine.next_deadline();
        let millis = machine.into_iter().chain(self.cycle.next_deadline()).min()?;
        Some(self.started + Duration::from_millis(millis))
    }

    pub(crate) fn now(&self) -> Now {
        let since = self.env.now().saturating_duration_since(self.started);
        let ms = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
        Now { ms, wall_ms: self.env.clock().wall_ms() }
    }

    async fn handle(&mut self, input: Input) -> Result<Next, Error> {
        let event = match input {
            Input::Append { epoch, records, answer } => {
                if let Some(error) = self.check_append(&records) {
                    // The caller may have dropped the receiver.
                    let _ = answer.send(Err(error));
                    return Ok(Next::GoOn);
                }
                let (token, record_count) = (self.waiting.token(), records.len() as u32);
                let pending = PendingAppend { records, epoch, answer };
                self.waiting.appends.insert(token, pending);
                Event::Append { token, epoch, record_count }
            }
            Input::Request { request, answer } => {
                let token = self.waiting.token();
                self.waiting.requests.retain(|_, answer| !answer.is_closed());
                self.waiting.requests.insert(token, answer);
                Event::Request { token, request }
            }
            Input::Response { request_id, outcome } => Event::Response { request_id, outcome },
            Input::Resign { epoch } => Event::Resign { epoch },
            Input::Silent { node } => Event::Silent { node },
            Input::UpgradeKRaftVersion { epoch, version, validate_only, answer } => {
                let token = self.waiting.token();
                self.waiting.upgrades.insert(token, answer);
                Event::UpgradeKRaftVersion { token, epoch, version, validate_only }
            }
            Input::SnapshotSource(source) => {
                self.cycle.set_source(source);
                return Ok(Next::GoOn);
            }
            Input::SnapshotWritten { id, result } => {
                let Some(size) = self.cycle.written(id, result, self.now().ms) else {
                    return Ok(Next::GoOn);
                };
                Event::SnapshotWritten { id, size }
            }
            Input::Shutdown { timeout_ms } => Event::Shutdown { timeout_ms },
        };
        self.step(event).await
    }

    fn check_append(&self, records: &[Bytes]) -> Option<AppendError> {
        if records.is_empty() {
            return Some(AppendError::Empty);
        }
        // A record's own header takes at most 21 bytes in this log.
        let size = records.iter().map(|record| record.len() + 21).sum::<usize>()
            + records::layout::BATCH_OVERHEAD;
        let max = self.settings.batch_bytes_max;
        (size > max).then_some(AppendError::TooLarge { size, max })
    }

    /// Passes an event to the state machine, and processes the resulting commands and follow-up
    /// events.
    pub(crate) async fn step(&mut self, event: Event) -> Result<Next, Error> {
        let mut events = VecDeque::from([event]);
        let mut next = Next::GoOn;
        while let Some(event) = events.pop_front() {
            let random = self.env.random().clone();
            let commands = self.machine.handle(event, self.now(), &mut EnvRandom(&random));
            for command in commands {
                self.recorder.observe(&self.env, self.settings.node_id, &command);
                if command == Command::ShutdownComplete {
                    next = Next::Stop;
                } else if let Some(event) = self.execute(command).await? {
                    events.push_back(event);
                }
            }
        }
        Ok(next)
    }

    /// Flushes the log and publishes the resulting status.
    async fn settle(&mut self) -> Result<Next, Error> {
        let mut retry = DiskFullRetry::default();
        while let Some(job) = self.log.flush() {
            let (job, result) = self
                .env
                .blocking(move || {
                    let result = job.run();
                    (job, result)
                })
                .await;
            match result {
                Err(error) if error.is_for_want_of_space() => {
                    self.log.flush_postponed(job);
                    retry.wait(&self.env, &error).await;
                    continue;
                }
                result => result?,
            }
            self.log.flushed(&job);
            let end_offset = job.up_to();
            if self.step(Event::Flushed { end_offset }).await? == Next::Stop {
                return Ok(Next::Stop);
            }
        }
        self.publish();
        self.checkpoint_voter_state(false).await?;
        Ok(Next::GoOn)
    }

    pub(crate) fn publish(&self) {
        let (machine, election) = (&self.machine, self.machine.election());
        // A leader has voted for itself, which its election state does not keep.
        let own = machine.leader().filter(|_| machine.is_leader());
        let vote = election.voted.map(|it| it.id).or(own).unwrap_or(-1);
        self.recorder.statistics.vote.store(vote, Ordering::Relaxed);
        let status = Status {
            epoch: election.epoch,
            leader: machine.leader(),
            is_leader: machine.is_leader(),
            is_alone: machine.is_alone(),
            epoch_start_offset: machine.epoch_start_offset().unwrap_or(0),
            high_watermark: machine.high_watermark().unwrap_or(0),
            leader_high_watermark: machine.leader_high_watermark(),
            log_end_offset: machine.log().end_offset(),
            log_id: self.checkpoint.log_id.get().copied(),
            kraft_version: machine.kraft_version(),
            voters: machine.voters().len(),
            voter_status: machine.voter_status(),
            latest_snapshot: machine.log().latest_snapshot().filter(|id| *id != BOOTSTRAP_SNAPSHOT),
        };
        // Publish the address first, so that it is available once the status shows a new leader.
        let address = machine.leader_address();
        self.leader_address.send_if_modified(|published| {
            let is_new = *published != address;
            *published = address;
            is_new
        });
        if *self.voters.borrow() != *machine.voters() {
            self.voters.send_replace(machine.voters().clone());
        }
        self.status.send_if_modified(|published| {
            let is_new = *published != status;
            *published = status;
            is_new
        });
    }
}
