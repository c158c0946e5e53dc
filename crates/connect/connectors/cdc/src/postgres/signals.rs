//! Acts on the signals in the stream.

use super::error::PgError;
use super::pgoutput::Cell;
use super::setup;
use super::stream::Stream;
use crate::signal::Signal;

impl Stream<'_> {
    /// Returns whether a blocking snapshot is due, but would lack a streamed transaction.
    pub(super) async fn must_wait(&mut self) -> Result<bool, PgError> {
        if !self.incremental.is_blocked() {
            return Ok(false);
        }
        self.visibility.prune(self.queries).await?;
        let hidden = self.visibility.streamed();
        if hidden != self.incremental.awaited {
            if !hidden.is_empty() {
                tracing::info!("the snapshot waits until transactions {hidden:?} are visible");
            }
            self.incremental.awaited = hidden.to_vec();
            self.position.incremental = self.incremental.state();
            if !self.resume.is_waiting() {
                self.store_position().await;
            }
        }
        Ok(!self.incremental.awaited.is_empty())
    }

    /// Looks whether a new row is a signal.
    pub(super) async fn signal(&mut self, relation: u32, new: &[Cell]) -> Result<(), PgError> {
        let Some((_, names)) = self.signal_table.as_ref().filter(|(id, _)| *id == relation) else {
            return Ok(());
        };
        let text = |cell: &Cell| match cell {
            Cell::Text(text) => Some(String::from_utf8_lossy(text).into_owned()),
            Cell::Null | Cell::Unchanged => None,
        };
        let columns = names.iter().map(String::as_str).zip(new.iter().map(text));
        let signal = Signal::read(columns);
        let mut captured = Vec::new();
        if signal.kind == "execute-snapshot" {
            let capture = setup::capture(self.queries, self.config).await?;
            captured.extend(capture.tables.iter().map(|captured| captured.table.path()));
        }
        self.incremental.signal(&signal, &captured);
        self.position.incremental = self.incremental.state();
        for notice in self.incremental.take_notices() {
            let record = self.recorder.notice(notice);
            self.push(record.into_iter().collect(), 256).await;
        }
        Ok(())
    }
}
