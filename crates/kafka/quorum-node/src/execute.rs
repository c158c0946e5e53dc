//! Executes the state machine's commands.

use std::io::ErrorKind::{QuotaExceeded, StorageFull};
use std::sync::Arc;

use bytes::Bytes;
use quorum::message::{FetchOutcome, PieceContent, Request, RequestId, Response, Token};
use quorum::{Command, ControlRecord, Destination, ElectionState, Event, SnapshotId};
use records::{BatchBuilder, Compression, batches};
use wire::Records;

use crate::control::{control_batch, to_stored};
use crate::convert::{self, Payload};
use crate::disk_full_retry::DiskFullRetry;
use crate::error::{AppendError, Error};
use crate::input::{Appended, Input};
use crate::node::Node;
use crate::quorum_state::{self, QUORUM_STATE_FILE};
use crate::rpc::OutgoingRequest;
use crate::voter_state::VOTER_STATE_FILE;

impl Node {
    /// Runs one command to completion. Returns the resulting event for the state machine, if any.
    pub(crate) async fn execute(&mut self, command: Command) -> Result<Option<Event>, Error> {
        match command {
            Command::PersistElection { election, kraft_version, voters } => {
                self.persist(election, kraft_version, voters).await?;
            }
            Command::PersistVoterStatus { status } => self.persist_voter_status(status).await?,
            Command::AppendControl { base_offset, epoch, records } => {
                self.append_control(base_offset, epoch, &records).await?;
            }
            Command::AppendData { token, base_offset, epoch } => {
                self.append_data(token, base_offset, epoch).await?;
            }
            Command::RejectAppend { token, refusal: quorum::AppendRefusal::NotLeader } => {
                if let Some(append) = self.waiting.appends.remove(&token) {
                    // The caller may have dropped the receiver.
                    let _ = append.answer.send(Err(AppendError::NotLeader { epoch: append.epoch }));
                }
            }
            Command::AppendFetched { bytes, .. } => {
                self.cycle.appended(bytes.len());
                let before = self.log.end_offset();
                self.append_fetched(&bytes).await?;
                self.recorder
                    .statistics
                    .fetched_records
                    .add(self.log.end_offset().abs_diff(before));
            }
            Command::Truncate { end_offset } => {
                tracing::info!(end_offset, "truncating the metadata log to match the leader");
                self.log.truncate(end_offset)?;
            }
            Command::Reply { token, response } => self.reply(token, response)?,
            Command::Send { request_id, to, request } => self.send(request_id, to, request),
            Command::WriteSnapshotPiece { id, position, bytes } => {
                self.keep_piece(id, position, &bytes)?;
            }
            Command::InstallSnapshot { id } => return self.install(id).await.map(Some),
            Command::LeaderChanged { epoch, leader } => match leader {
                Some(leader) => tracing::info!(epoch, leader, "the quorum has a leader"),
                None => tracing::info!(epoch, "the quorum leader is unknown"),
            },
            // The high watermark is published through the status.
            Command::HighWatermarkAdvanced { .. } => {}
            Command::Upgraded { token, result } => {
                if let Some(answer) = self.waiting.upgrades.remove(&token) {
                    let _ = answer.send(result);
                }
            }
            // Handled by the caller.
            Command::ShutdownComplete => {}
            Command::Halt(violation) => {
                let voter_state = self.log.path().join(VOTER_STATE_FILE);
                return Err(Error::Violation { violation, voter_state });
            }
        }
        Ok(None)
    }

    fn send(&self, request_id: RequestId, to: Destination, request: Request) {
        let cluster_id = self.settings.cluster_id.clone();
        let own_log_id = Arc::clone(&self.checkpoint.log_id);
        let log_id = own_log_id.get().copied();
        let response = self.sender.send(to, OutgoingRequest { request, cluster_id, log_id });
        let input_sender = self.input_sender.clone();
        let sending = async move {
            let response = response.await;
            if let Some(id) = response.as_ref().ok().and_then(convert::tags::log_id_of_response) {
                _ = own_log_id.set(id);
            }
            let outcome = response.and_then(convert::response_from_wire);
            // The node may have stopped meanwhile.
            let _ = input_sender.send(Input::Response { request_id, outcome }).await;
        };
        match &self.thread {
            Some(thread) => thread.spawn("quorum-request", sending),
            None => self.env.spawn("quorum-request", sending),
        };
    }

    async fn persist(
        &self,
        election: ElectionState,
        kraft_version: i16,
        voters: Vec<i32>,
    ) -> Result<(), Error> {
        let path = self.log.path().join(QUORUM_STATE_FILE);
        let bytes = quorum_state::encode(&election, kraft_version, &voters);
        let mut retry = DiskFullRetry::default();
        loop {
            let (files, file, bytes) = (self.env.files().clone(), path.clone(), bytes.clone());
            match self.env.blocking(move || files.write_atomically(&file, &bytes)).await {
                Err(error) if matches!(error.kind(), StorageFull | QuotaExceeded) => {
                    let dir = self.log.dir();
                    self.env.blocking(move || dir.check_space()).await;
                    retry.wait(&self.env, &log::Error::NoSpace { path: path.clone() }).await;
                }
                written => return written.map_err(Error::io(&path)),
            }
        }
    }

    async fn append_control(
        &mut self,
        base_offset: i64,
        epoch: i32,
        records: &[ControlRecord],
    ) -> Result<(), Error> {
        let records: Vec<_> = records.iter().map(to_stored).collect();
        let now_ms = self.env.clock().wall_ms();
        let batch = control_batch(base_offset, epoch, now_ms, &records)
            .map_err(|error| Error::corrupt_log(base_offset, error))?;
        self.cycle.appended(batch.len());
        self.append(&batch).await
    }

    async fn append_data(
        &mut self,
        token: Token,
        base_offset: i64,
        epoch: i32,
    ) -> Result<(), Error> {
        let append = self.waiting.appends.remove(&token);
        let Some(append) = append else { unreachable!("the machine appends what it was given") };
        let now_ms = self.env.clock().wall_ms();
        let mut batch =
            BatchBuilder::new(base_offset).partition_leader_epoch(epoch).codec(Compression::None);
        for record in &append.records {
            batch.push_key_value(now_ms, None, Some(record));
        }
        let last_offset = batch.next_offset() - 1;
        let batch = batch.build();
        self.cycle.appended(batch.len());
        self.append(&batch).await?;
        // The caller may have dropped the receiver.
        let _ = append.answer.send(Ok(Appended { epoch, base_offset, last_offset }));
        Ok(())
    }

    async fn append(&mut self, batch: &Bytes) -> Result<(), Error> {
        let mut retry = DiskFullRetry::default();
        loop {
            match self.log.append(batch) {
                Err(Error::Log(error)) if error.is_for_want_of_space() => {
                    retry.wait(&self.env, &error).await;
                }
                appended => return appended,
            }
        }
    }

    async fn append_fetched(&mut self, bytes: &Bytes) -> Result<(), Error> {
        let epoch = self.machine.election().epoch;
        let mut retry = DiskFullRetry::default();
        let mut rest = bytes.clone();
        loop {
            let before = self.log.end_offset();
            match self.log.append_fetched(&rest, epoch) {
                Err(Error::Log(error)) if error.is_for_want_of_space() => {
                    // Some of the batches may have been appended.
                    if self.log.end_offset() > before {
                        rest = without(&rest, self.log.end_offset())?;
                    }
                    retry.wait(&self.env, &error).await;
                }
                appended => return appended,
            }
        }
    }

    /// Sends a response, with its payload as a file range.
    fn reply(&mut self, token: Token, mut response: Response) -> Result<(), Error> {
        let Some(answer) = self.waiting.requests.remove(&token) else { return Ok(()) };
        let mut records = Records::default();
        match &mut response {
            Response::Fetch(fetch) => {
                if let Ok(FetchOutcome::Read { offset, max_bytes }) = fetch.result {
                    records = self.log.read(offset, max_bytes)?;
                }
            }
            Response::FetchSnapshot(fetch) => {
                if let Ok(piece) = &mut fetch.result
                    && let PieceContent::Read { max_bytes } = piece.content
                {
                    let len = (piece.size - piece.position).min(max_bytes.into());
                    let file = self.store.open(piece.snapshot)?;
                    records = file.range(piece.position, len).into();
                }
            }
            _ => {}
        }
        // The caller may have dropped the receiver.
        let _ = answer.send(Payload { response, records });
        Ok(())
    }

    fn keep_piece(&mut self, id: SnapshotId, position: u64, bytes: &[u8]) -> Result<(), Error> {
        if position == 0 {
            tracing::info!(snapshot = %id, "downloading a metadata snapshot");
            self.download = Some(self.store.download(id)?);
        }
        match &mut self.download {
            Some(download) if download.id() == id => download.write(position, bytes),
            _ => Ok(()),
        }
    }

    async fn install(&mut self, id: SnapshotId) -> Result<Event, Error> {
        let Some(download) = self.download.take().filter(|download| download.id() == id) else {
            return Ok(Event::SnapshotUnsound { id });
        };
        let store = self.store.clone();
        match self.env.blocking(move || store.install(download)).await? {
            Ok((contents, size)) => {
                self.log.restart_at(id.offset)?;
                self.cycle.snapshot_taken(self.now().ms);
                let (kraft_version, voters) = (contents.kraft_version, contents.voters);
                Ok(Event::SnapshotInstalled { id, size, kraft_version, voters })
            }
            Err(error) => {
                tracing::warn!(
                    snapshot = %id,
                    "the downloaded metadata snapshot is invalid: {error}"
                );
                Ok(Event::SnapshotUnsound { id })
            }
        }
    }
}

/// The batches from `offset` on.
fn without(bytes: &Bytes, offset: i64) -> Result<Bytes, Error> {
    let mut position = 0;
    for batch in batches(bytes) {
        let batch = batch.map_err(|error| Error::corrupt_log(offset, error.to_string()))?;
        if batch.base_offset() >= offset {
            break;
        }
        position += batch.size();
    }
    Ok(bytes.slice(position..))
}
