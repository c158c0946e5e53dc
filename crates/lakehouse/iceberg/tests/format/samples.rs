//! A valid input for each parser, which is also the corpus of the fuzz target.

use file_formats::avro::{Codec, Reader, Writer};
use iceberg::{Value, value};

use super::fixture::Table;

const PARTITION_BY: &str = "bucket(4, id), price, day(meta.at)";

pub(crate) fn samples() -> Vec<Vec<u8>> {
    let mut table = Table::new(PARTITION_BY);
    let data = table.append(&[Value::Int32(3), value::decimal(-5), Value::Null]);
    let deletes = table.deletes(&data, 40);
    table.change(&[&deletes], &[]).unwrap();
    let avro = table.store.values().filter(|it| !it.is_empty()).map(|it| uncompressed(it));
    avro.chain([table.metadata.to_bytes(), PARTITION_BY.into()]).collect()
}

/// A mutation of compressed records would rarely get past the codec.
fn uncompressed(file: &[u8]) -> Vec<u8> {
    let mut reader = Reader::new(file).unwrap();
    let mut writer = Writer::new(str::from_utf8(reader.schema).unwrap(), Codec::Null, &[], [0; 16]);
    let block = reader.next_block().unwrap().unwrap();
    for index in 0..block.records {
        writer.push(if index == 0 { &block.bytes } else { &[] }).unwrap();
    }
    writer.end_block().unwrap();
    writer.take()
}
