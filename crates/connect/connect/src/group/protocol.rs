//! What workers tell each other when their group rebalances, in the bytes of Kafka Connect's
//! versions 0 (`default`), 1 (`compatible`) and 2 (`sessioned`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use wire::{DecodeError, EncodeError, Reader, Str, Writer};

/// The versions by the names of their protocols, in the order in which a worker prefers them.
pub(crate) const PROTOCOLS: [(&str, i16); 3] =
    [("sessioned", 2), ("compatible", 1), ("default", 0)];

/// A connector, or one of its tasks: what is assigned. The connector itself has the number -1.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Unit {
    pub(crate) connector: Arc<str>,
    pub(crate) task: i32,
}

impl Unit {
    pub(crate) const CONNECTOR: i32 = -1;
}

pub(crate) type Units = BTreeSet<Unit>;

/// What a worker says of itself when it joins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct WorkerState {
    /// The address of its REST interface.
    pub(crate) url: String,
    /// How far it has read the settings.
    pub(crate) offset: i64,
    /// What it runs.
    pub(crate) units: Units,
}

/// What the leader gives a worker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Assignment {
    /// Whether workers have to read settings and join again.
    pub(crate) is_behind: bool,
    pub(crate) leader: String,
    pub(crate) leader_url: String,
    /// The settings that the assignment is made for.
    pub(crate) offset: i64,
    /// What the worker gets; in version 0 all that it has.
    pub(crate) assigned: Units,
    pub(crate) revoked: Units,
    /// Milliseconds after which it joins again; 0 for never.
    pub(crate) delay: i32,
    /// Whether all members are nodes. It is a trailing byte, which is left out if they are not.
    pub(crate) has_only_nodes: bool,
}

/// The error with which a leader sends workers back to the settings.
const CONFIG_MISMATCH: i16 = 1;

impl WorkerState {
    /// `current` is the assignment that the worker has.
    pub(crate) fn encode(&self, version: i16, current: &Assignment) -> Result<Bytes, EncodeError> {
        let mut writer = Writer::contiguous();
        writer.i16(version);
        writer.str(&Str::copy_from(&self.url), false)?;
        writer.i64(self.offset);
        if version > 0 {
            let running = Assignment {
                assigned: self.units.clone(),
                revoked: Units::new(),
                has_only_nodes: false,
                ..current.clone()
            };
            let running =
                (!current.leader.is_empty()).then(|| running.encode(version)).transpose()?;
            writer.nullable_bytes(running.as_ref(), false)?;
        }
        Ok(writer.into_bytes())
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?;
        let url = reader.str(false)?.to_string();
        let offset = reader.i64()?;
        let mut units = Units::new();
        if version > 0 && reader.remaining() > 0 {
            let running = reader.nullable_bytes(false)?.filter(|bytes| !bytes.is_empty());
            units = running.map(Assignment::decode).transpose()?.unwrap_or_default().assigned;
        }
        Ok(WorkerState { url, offset, units })
    }
}

impl Assignment {
    pub(crate) fn encode(&self, version: i16) -> Result<Bytes, EncodeError> {
        let mut writer = Writer::contiguous();
        writer.i16(version);
        writer.i16(if self.is_behind { CONFIG_MISMATCH } else { 0 });
        writer.str(&Str::copy_from(&self.leader), false)?;
        writer.str(&Str::copy_from(&self.leader_url), false)?;
        writer.i64(self.offset);
        write_units(&mut writer, &self.assigned)?;
        if version > 0 {
            write_units(&mut writer, &self.revoked)?;
            writer.i32(self.delay);
        }
        if self.has_only_nodes {
            writer.i8(1);
        }
        Ok(writer.into_bytes())
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16()?;
        let mut assignment = Assignment {
            is_behind: reader.i16()? != 0,
            leader: reader.str(false)?.to_string(),
            leader_url: reader.str(false)?.to_string(),
            offset: reader.i64()?,
            assigned: read_units(&mut reader)?,
            ..Assignment::default()
        };
        if version > 0 && reader.remaining() > 0 {
            assignment.revoked = read_units(&mut reader)?;
            assignment.delay = reader.i32()?;
        }
        assignment.has_only_nodes = reader.remaining() > 0 && reader.i8()? == 1;
        Ok(assignment)
    }
}

fn write_units(writer: &mut Writer, units: &Units) -> Result<(), EncodeError> {
    let mut connectors: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for Unit { connector, task } in units {
        connectors.entry(&**connector).or_default().push(*task);
    }
    writer.array_length(connectors.len(), false)?;
    for (connector, tasks) in connectors {
        writer.str(&Str::copy_from(connector), false)?;
        writer.array_length(tasks.len(), false)?;
        tasks.into_iter().for_each(|task| writer.i32(task));
    }
    Ok(())
}

/// Reads an array that may be null. Each element takes bytes, so a count alone costs nothing.
fn read_units(reader: &mut Reader) -> Result<Units, DecodeError> {
    let mut units = Vec::new();
    for _ in 0..reader.i32()? {
        let connector: Arc<str> = reader.str(false)?.as_str().into();
        for _ in 0..reader.i32()? {
            units.push(Unit { connector: Arc::clone(&connector), task: reader.i32()? });
        }
    }
    Ok(Units::from_iter(units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn units(texts: &[(&str, i32)]) -> Units {
        let unit =
            |(connector, task): &(&str, i32)| Unit { connector: (*connector).into(), task: *task };
        texts.iter().map(unit).collect()
    }

    #[test]
    fn what_workers_tell_each_other_comes_back() {
        let assignment = Assignment {
            is_behind: false,
            leader: "connect-1".to_owned(),
            leader_url: "http://localhost:8083/".to_owned(),
            offset: 7,
            assigned: units(&[("a", -1), ("a", 0), ("b", 3)]),
            revoked: units(&[("c", -1)]),
            delay: 300_000,
            has_only_nodes: true,
        };
        for (_, version) in PROTOCOLS {
            let bytes = assignment.encode(version).expect("it is short");
            let mut expected = assignment.clone();
            if version == 0 {
                (expected.revoked, expected.delay) = (Units::new(), 0);
            }
            assert_eq!(Assignment::decode(bytes.clone()).expect("it is whole"), expected);
            for end in 0..bytes.len() {
                // Later fields may be missing, but nothing panics.
                let _ = Assignment::decode(bytes.slice(..end));
            }
            let units = if version == 0 { Units::new() } else { units(&[("a", -1)]) };
            let state = WorkerState { url: "http://h:1/".to_owned(), offset: 3, units };
            let bytes = state.encode(version, &assignment).expect("it is short");
            assert_eq!(WorkerState::decode(bytes).expect("it is whole"), state);
        }
    }

    #[test]
    fn a_worker_with_many_connectors_tells_of_all() {
        let units = (0..500)
            .map(|n| Unit { connector: format!("connector-{n}").into(), task: 0 })
            .collect();
        let state = WorkerState { url: "http://h:1/".to_owned(), offset: 3, units };
        let current = Assignment { leader: "w".to_owned(), ..Assignment::default() };
        let bytes = state.encode(2, &current).expect("it fits");
        assert_eq!(WorkerState::decode(bytes).expect("it is whole"), state);
    }
}
