//! Position delete files.

use bytes::Bytes;
use iceberg::{Content, DataFile, Value};

use crate::{DataWriter, Error, Layout, Positions, Reader, Step, corrupt};

/// Returns the bytes and the manifest entry of a file at `path` that deletes rows of `data`.
pub fn write_deletes(
    path: String,
    data: &DataFile,
    positions: &Positions,
) -> Result<(Vec<u8>, DataFile), Error> {
    let mut writer = DataWriter::new(&Layout::position_deletes()?);
    let mut row = [Value::String(data.path.clone()), Value::Null];
    for position in positions.iter() {
        row[1] = Value::Int64(position.cast_signed());
        writer.push(&row)?;
    }
    let (bytes, mut entry) = writer.finish(path, data.spec_id, data.partition.0.clone())?;
    entry.content = Content::PositionDeletes;
    entry.referenced_data_file = Some(data.path.clone());
    // Readers that do not know `referenced_data_file` look for equal bounds.
    let bound = iceberg::value::to_bytes(&row[0]);
    (entry.columns[0].lower, entry.columns[0].upper) = (bound.clone(), bound);
    Ok((bytes, entry))
}

/// Adds the rows of `data` that a delete file names. It may name other data files too.
pub fn read_deletes(file: Bytes, data: &DataFile, into: &mut Positions) -> Result<(), Error> {
    let mut reader = Reader::new(&Layout::position_deletes()?, file.len() as u64);
    loop {
        match reader.step()? {
            Step::Need(range) => {
                reader.supply(file.slice(range.start as usize..range.end as usize))?;
            }
            Step::Row(_, row) => {
                let [Value::String(path), Value::Int64(position)] = &row[..] else {
                    return Err(corrupt("a position delete lacks its file_path or pos"));
                };
                // As for other readers, a position outside the file deletes nothing.
                if *path == data.path && position.cast_unsigned() < data.record_count {
                    into.insert(position.cast_unsigned());
                }
            }
            Step::End => return Ok(()),
        }
    }
}
