//! Gives loads and incremental snapshots their turns in the stream.

use super::error::PgError;
use super::position::{PgPosition, lsn_text};
use super::setup;
use super::source::Origin;
use super::stream::Stream;
use crate::converge::{self, NOT_CAPTURED};
use crate::incremental::Stored;
use crate::load::Turn;
use crate::parking;
use crate::table::Table;

impl Stream<'_> {
    /// Answers all requests for whole tables with one look at the catalog and one offset, since the
    /// attempts of many parked tables are due together.
    pub(super) async fn queue_requested_loads(&mut self) -> Result<(), PgError> {
        let config = self.config;
        let options = &config.options;
        // First, so that an error loses no request.
        let capture = setup::capture(self.queries, config).await?;
        for name in options.converge.take_table_requests() {
            let table = capture.tables.iter().map(|it| &it.table).find(|it| it.name() == name);
            converge::report_request(options, &name, table.is_none().then_some(NOT_CAPTURED));
            let Some(table) = table else { continue };
            match capture.gap_of(table.oid) {
                Some(gap) if parking::fail(options, &table.path(), &gap.message) => {}
                Some(_) => converge::report_request(options, &name, Some(NOT_CAPTURED)),
                None => converge::queue_load(options, &mut self.incremental, table.path()),
            }
        }
        self.position.incremental = self.incremental.state();
        self.store_position().await;
        Ok(())
    }

    /// Runs between two transactions.
    pub(super) async fn load(&mut self) -> Result<(), PgError> {
        let config = self.config;
        self.incremental.adopt_loads(&config.options);
        if self.incremental.is_idle() || self.resume.is_waiting() {
            return Ok(());
        }
        let seen = self.seen;
        // The rows show the table at this position, which a standby must have to take over.
        self.position.note_read(seen);
        let position = PgPosition { number: self.handed_over + 1, ..self.position.clone() };
        let clock = self.env;
        let source = |table: &Table| {
            config.source.value(&Origin {
                at: clock.clock().wall_ms() * 1000,
                snapshot: "incremental",
                commit: position.commit,
                lsn: seen,
                xid: None,
                path: &table.path,
                replicated: None,
            })
        };
        let turn = Turn {
            recorder: self.recorder,
            out: self.out,
            position: &position,
            read: (0, seen),
            shown: &|| lsn_text(seen),
            streamed: self.visibility.streamed(),
            source: &source,
        };
        let stored = Box::pin(self.incremental.take_turn(turn)).await;
        let stored = stored.map_err(|error| PgError::Value(error.to_string()))?;
        if stored != Stored::Unchanged {
            self.position.incremental = self.incremental.state();
        }
        if stored == Stored::Now {
            self.store_position().await;
        }
        Ok(())
    }
}
