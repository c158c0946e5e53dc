//! Bounds what a task does between two commits, since its host holds all writes in memory until then.
//!
//! After one piece, the task asks for a commit. If its work goes on for a second piece, it is
//! [suspended](super::suspension). A piece is small while the memory pool refuses the task.

use budget::{Account, Reservation};
use sql_scalar::Result;

use super::Task;
use crate::graph::SLICE_WORK;

const PIECE_BYTES: usize = 8 << 20;
const RETRY_PIECE_BYTES: usize = 1 << 20;
const SMALL_PIECE_BYTES: usize = if cfg!(test) { 1 } else { 256 << 10 };
const SMALL_SLICE_WORK: usize = if cfg!(test) { 3 } else { SLICE_WORK };
/// Work that writes little must not make the transaction time out either.
const PIECE_WORK: usize = 2 << 20;
/// A refused task ends its piece soon. If it cannot, it fails at this much beyond its reservation.
const OVERDRAFT_BYTES_MAX: usize = 32 << 20;
/// Stored results of up to this size are written in one transaction, if the pool can spare the memory.
const WRITTEN_BYTES_MAX: usize = 64 << 20;
/// Such a result is in memory as a row, in the store's write buffer, and in the producer's.
const WRITTEN_COPIES: usize = 3;
const STEP_BYTES: usize = 64 << 10;

pub(super) struct Piece {
    memory: Reservation,
    /// The part of the reservation that the pool has agreed to.
    granted_bytes: usize,
    /// Whether the work was taken up from the store. A piece may have outlasted its transaction.
    pub(super) is_retry: bool,
}

impl Piece {
    pub(super) fn new(account: &Account) -> Self {
        Self { memory: account.reservation(), granted_bytes: 0, is_retry: false }
    }

    fn is_small(&self) -> bool {
        self.granted_bytes < self.memory.bytes()
    }

    pub(super) fn bytes_max(&self) -> usize {
        match (self.is_small(), self.is_retry) {
            (true, _) => SMALL_PIECE_BYTES,
            (false, true) => RETRY_PIECE_BYTES,
            (false, false) => PIECE_BYTES,
        }
    }

    fn cover(&mut self, bytes: usize) -> Result<()> {
        if bytes <= self.memory.bytes() {
            return Ok(());
        }
        let wanted = bytes.next_multiple_of(STEP_BYTES);
        match self.memory.try_resize(wanted) {
            Ok(()) => self.granted_bytes = wanted,
            Err(refusal) if wanted > self.granted_bytes + OVERDRAFT_BYTES_MAX => {
                return Err(refusal.into());
            }
            Err(_) => self.memory.resize_anyway(wanted),
        }
        Ok(())
    }

    /// Reserves for the stored results of one transaction, and returns how many bytes it may write.
    pub(super) fn reserve_results(&mut self) -> usize {
        let mut bytes = WRITTEN_BYTES_MAX;
        while bytes >= 1 << 20 {
            if !self.is_small() && self.memory.try_grow_spare(WRITTEN_COPIES * bytes).is_ok() {
                self.granted_bytes = self.memory.bytes();
                return bytes;
            }
            bytes /= 2;
        }
        SMALL_PIECE_BYTES
    }

    /// Gives back the part of [`Self::reserve_results`] that the results have not taken.
    pub(super) fn release_results(&mut self, unused_bytes: usize) {
        if unused_bytes > SMALL_PIECE_BYTES {
            self.memory.shrink(WRITTEN_COPIES * unused_bytes);
            self.granted_bytes = self.granted_bytes.min(self.memory.bytes());
        }
    }
}

impl Task {
    /// Makes the reservation follow what the task holds and has written.
    pub(super) fn charge(&mut self) -> Result<()> {
        let graph = &mut self.graph;
        self.piece.cover(graph.bytes + graph.buffer_bytes + graph.books.written_bytes)?;
        graph.slice_work = if self.piece.is_small() { SMALL_SLICE_WORK } else { SLICE_WORK };
        Ok(())
    }

    pub(super) fn has_filled_pieces(&self, count: usize) -> bool {
        self.graph.books.written_bytes >= count * self.piece.bytes_max()
            || self.graph.work >= count * PIECE_WORK
    }

    /// Whether the host should commit before it gives the task more input.
    pub fn needs_commit(&self) -> bool {
        // A commit also frees what the operators have gathered.
        let is_crowding = self.piece.is_small() && self.graph.bytes >= SMALL_PIECE_BYTES;
        self.is_suspended() || self.has_filled_pieces(1) || is_crowding
    }

    /// The host is about to commit.
    pub(super) fn end_piece(&mut self) {
        self.graph.books.written_bytes = 0;
        self.graph.work = 0;
        self.piece.memory.shrink(usize::MAX);
        self.piece.granted_bytes = 0;
    }
}
