use mysql_async::Value as Raw;

use super::*;
use crate::mutations::mutations;
use crate::mysql::server::Charsets;
use crate::mysql::verify::verify;
use crate::mysql::{Flavor, ddl};

/// `d.t (id int unsigned NOT NULL, a varchar(20) CHARSET latin1, b time(2), c decimal(5,2), j json)`
/// with signedness and character sets.
const MAP: &[u8] = b"\x01d\0\x01t\0\x05\x03\x0f\x13\xf6\xf5\x06\x14\0\x02\x05\x02\x04\x1e\
    \x01\x01\x80\x02\x01\x08";
/// The names, as `binlog_row_metadata=FULL` adds them.
const NAMES: &[u8] = b"\x04\x0b\x02id\x01a\x01b\x01c\x01j";
/// An insert of `(1, 'ö', '-00:00:01.25', -1.5, JSON_OBJECT('v', 9.95))`.
const ROWS: &[u8] =
    b"\x07\0\0\0\0\0\x01\0\x02\0\x05\xff\0\x01\0\0\0\x01\xf6\x7f\xff\xfe\xe7\x7f\xfe\xcd\
    \x13\0\0\0\0\x01\0\x12\0\x0b\0\x01\0\x0f\x0c\0v\xf6\x04\x03\x02\x89\x5f";

fn decoded(map: &[u8], rows: &[u8]) -> Option<Vec<Raw>> {
    let map = TableMap::parse(map, Flavor::MySql)?;
    let layout: Vec<Storage> = map.columns.iter().map(|column| column.storage).collect();
    let event = RowsEvent::parse(30, rows)?;
    let cells = Images::new(&event.images).take(&layout)?;
    layout
        .iter()
        .zip(cells)
        .map(|(storage, cell)| cell.map_or(Some(Raw::NULL), |it| storage.decode(it)))
        .collect()
}

#[test]
fn negative_times_and_decimals_in_json_are_decoded() {
    let bytes = |bytes: &[u8]| Raw::Bytes(bytes.to_vec());
    let expected = [
        Raw::Int(1),
        bytes(b"\xf6"),
        Raw::Int(-1_250_000),
        bytes(b"-1.50"),
        bytes(br#"{"v":9.95}"#),
    ];
    assert_eq!(decoded(MAP, ROWS), Some(expected.to_vec()));
}

#[test]
fn corrupt_events_are_rejected_without_a_panic() {
    let maps = mutations(MAP).filter(|map| decoded(map, ROWS).is_none()).count();
    let rows = mutations(ROWS).filter(|rows| decoded(MAP, rows).is_none()).count();
    assert!(maps > 500 && rows > 500, "{maps} table maps and {rows} row events were rejected");
}

#[test]
fn a_definition_must_fit_the_table_map() {
    let charsets = Charsets {
        collations: [(8, "latin1".to_owned())].into(),
        widths: [("latin1".to_owned(), 1), ("gbk".to_owned(), 2)].into(),
    };
    let check = |columns: &str, map: &[u8]| {
        let ddl = format!("CREATE TABLE t ({columns}, c decimal(5,2), j json) CHARSET gbk");
        let table = ddl::definition(&ddl, Flavor::MySql).expect("parsed");
        let map = TableMap::parse(map, Flavor::MySql).expect("parsed");
        let verified = verify(&table, &map, &charsets, Flavor::MySql);
        verified.map_or_else(|difference| difference, |it| format!("{:?}", it.columns[1].charset))
    };
    let named = [MAP, NAMES].concat();
    for (columns, map, expected) in [
        ("id int unsigned, a varchar(20), b time(2)", &*named, "Some(\"latin1\")"),
        ("id int unsigned, x varchar(20), b time(2)", &*named, "column x (VARCHAR) is named a"),
        ("id int unsigned, a varchar(20)", MAP, "it has 5 columns in the binlog, not 4"),
        ("id int, a varchar(20), b time(2)", MAP, "column id (INT) has another signedness"),
        ("id int unsigned, a varchar(21), b time(2)", MAP, "column a (VARCHAR) is stored as"),
        (
            "id int unsigned, a varbinary(20), b time(2)",
            MAP,
            "column a (VARBINARY) is text in latin1",
        ),
        ("id int unsigned, a varchar(20), b time(2) NOT NULL", MAP, "column b (TIME) is nullable"),
    ] {
        let found = check(columns, map);
        assert!(found.starts_with(expected), "{columns}: {found}");
    }
}
