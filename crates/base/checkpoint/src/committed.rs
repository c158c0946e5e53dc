//! A sink's checkpoint, as the metadata of its committed offset.
//!
//! The text has `KEY=VALUE` words after a prefix, and a reader skips those that it does not know.
//! Retention waits for an offset with that prefix.

use std::fmt;

use wire::Uuid;

use crate::Position;

const PREFIX: &str = "ottla-checkpoint ";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub topic_id: Uuid,
    pub position: Position,
    /// Of the position's last record; -1 without one.
    pub leader_epoch: i32,
    /// The sink began here, and has delivered nothing from the partition.
    pub is_start: bool,
}

/// Whether this is the metadata of a job that exists.
pub fn is_checkpoint(metadata: &str) -> bool {
    metadata.starts_with(PREFIX)
}

impl Checkpoint {
    /// A position without a last record.
    pub fn at(topic_id: Uuid, next: i64) -> Self {
        Self { topic_id, position: Position::at(next), leader_epoch: -1, is_start: false }
    }

    /// Reads the metadata of the committed `offset`. A restore or a repartition may have moved that
    /// offset and kept the text, whose last record then says nothing.
    pub fn parse(metadata: &str, offset: i64) -> Option<Self> {
        let words = metadata.strip_prefix(PREFIX)?;
        let value =
            |key: &str| words.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        let mut parts = value("position")?.split(':');
        let next = parts.next()?.parse().ok()?;
        let distance = parts.next()?.parse().ok()?;
        let hash = parts.next()?.parse().ok()?;
        let mut checkpoint = Self::at(value("topic")?.parse().ok()?, offset);
        checkpoint.is_start = value("start").is_some();
        if next == offset {
            checkpoint.position = Position::from((next, distance, hash));
            checkpoint.leader_epoch = value("epoch")?.parse().ok()?;
        }
        Some(checkpoint)
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic_id, position, leader_epoch, is_start } = self;
        let (next, distance, hash): (i64, i64, u32) = (*position).into();
        let start = if *is_start { " start=1" } else { "" };
        write!(
            f,
            "{PREFIX}topic={topic_id} position={next}:{distance}:{hash} epoch={leader_epoch}{start}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = "ottla-checkpoint topic=AQEBAQEBAQEBAQEBAQEBAQ position=12:3:77 epoch=4";

    #[test]
    fn a_checkpoint_keeps_its_stored_form() {
        let checkpoint = Checkpoint::parse(&format!("{STORED} later=1"), 12).unwrap();
        assert_eq!(checkpoint.position.last.map(|it| it.offset), Some(9));
        assert_eq!(checkpoint.to_string(), STORED);
        let start = Checkpoint { is_start: true, ..Checkpoint::at(Uuid([1; 16]), 0) };
        assert_eq!(Checkpoint::parse(&start.to_string(), 0), Some(start));
        assert_eq!(Checkpoint::parse("", 12), None);
    }

    #[test]
    fn a_moved_offset_has_no_last_record() {
        assert_eq!(Checkpoint::parse(STORED, 700), Some(Checkpoint::at(Uuid([1; 16]), 700)));
    }
}
