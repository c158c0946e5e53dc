//! Acts on the signals in the stream, and writes the chunks that they ask for.

use super::error::PgError;
use super::pgoutput::Cell;
use super::relation::Describer;
use super::source::Origin;
use super::stream::Stream;
use super::{chunks, setup};
use crate::incremental::Signal;
use crate::records::Operation;

impl Stream<'_> {
    /// Returns whether a chunk or a blocking snapshot is due, but would lack a streamed transaction.
    pub(super) async fn must_wait(&mut self) -> Result<bool, PgError> {
        let has_chunk = self.config.options.signals.is_some() && self.incremental.due().is_some();
        if !has_chunk && !self.incremental.is_blocked() {
            return Ok(false);
        }
        let hidden = self.visibility.hidden(self.queries).await?;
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
            self.signaled = setup::capture(self.queries, self.config).await?.tables;
            captured.extend(self.signaled.iter().map(|captured| captured.table.path()));
        }
        let chunk = self.incremental.signal(&signal, &captured);
        let state = self.incremental.state();
        let rows = chunk.as_ref().map_or(0, |chunk| chunk.rows.len());
        let Some(chunk) = chunk.filter(|_| rows > 0) else {
            self.position.incremental = state;
            self.tell().await;
            return Ok(());
        };
        for (at, row) in chunk.rows.into_iter().enumerate() {
            if at + 1 == rows {
                // Only now the whole chunk is handed over.
                self.position.incremental.clone_from(&state);
            }
            let source = self.config.source.value(&Origin {
                snapshot: "incremental",
                ..self.origin(&chunk.mapped.table.path)
            });
            let mut records = Vec::with_capacity(1);
            let rows = (None, Some(row));
            let table = &chunk.mapped.table;
            self.recorder.change(table, Operation::Read, rows, source, "", &mut records);
            self.push(records, 256).await;
        }
        self.tell().await;
        Ok(())
    }

    /// Says what has become of snapshots.
    async fn tell(&mut self) {
        for notice in self.incremental.take_notices() {
            let record = self.recorder.notice(notice);
            self.push(record.into_iter().collect(), 256).await;
        }
    }

    /// Reads a chunk if a signal asked for it and none is on its way.
    pub(super) async fn read_chunk(&mut self) -> Result<(), PgError> {
        let signals = self.config.options.signals.as_ref();
        let Some(signals) = signals.filter(|_| self.incremental.due().is_some()) else {
            return Ok(());
        };
        let mut describer =
            Describer { connection: self.queries, types: self.types, config: self.config };
        let from = (self.env, self.config, signals.as_str());
        chunks::read(&mut self.incremental, from, &mut describer, &self.signaled).await?;
        // The table may have been given up.
        self.position.incremental = self.incremental.state();
        self.tell().await;
        Ok(())
    }
}
