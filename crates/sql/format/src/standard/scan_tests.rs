//! What a reader remembers between records changes no result, and a scan allocates nothing.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::Arc;

use sql_scalar::{Field, Type};
use sql_types::Value;

use super::{Codec, Convention, Form, Reading, Recent, RowReader, RowWriter, avro_schema};
use crate::{FormatKind, RegistrySchema, Result};

struct Counting;

thread_local! {
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call goes to the system's allocator unchanged.
#[allow(unsafe_code, reason = "counting allocations needs a global allocator")]
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        // SAFETY: the caller keeps the rules of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: the caller keeps the rules of `dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }
}

#[global_allocator]
static COUNTING: Counting = Counting;

fn fields() -> Vec<Field> {
    let all =
        [("id", Type::Int8), ("note", Type::Text), ("shop", Type::Text), ("sum", Type::Float8)];
    all.map(|(name, ty)| Field::new(name, ty)).into()
}

fn avro() -> RegistrySchema {
    let schema = avro_schema("Value", &fields()).unwrap();
    RegistrySchema { id: 1, schema_type: "AVRO".into(), schema, references: Vec::new() }
}

/// It wants all fields but `note`.
fn reader(codec: Codec) -> RowReader {
    RowReader::new(codec, fields(), Some(vec![Some(0), None, Some(1), Some(2)]), Arc::new(avro()))
}

fn read(reader: &RowReader, record: &str) -> Result<Option<[Value; 3]>> {
    let mut row = <[Value; 3]>::default();
    Ok(reader.read(record.as_bytes(), None, &mut row)?.then_some(row))
}

#[test]
fn a_scan_allocates_nothing_for_numbers_and_short_strings() {
    let note = Value::string("an unwanted text that is too long to be stored inline");
    let values = [Value::Bigint(7), note, Value::string("north"), Value::Double(0.5)];
    for kind in [FormatKind::Json, FormatKind::Avro] {
        let codec = Codec { kind, form: Form::Record, convention: Convention::Own };
        let schema = avro();
        let writer = RowWriter::new(codec, fields(), (kind == FormatKind::Avro).then_some(&schema));
        let bytes = writer.unwrap().write(&values).unwrap();
        let reader = reader(codec);
        let mut recent = Recent::default();
        let mut row = <[Value; 3]>::default();
        let mut read = || reader.read_next(&mut recent, Reading::default(), &bytes, None, &mut row);
        assert_eq!(read(), Ok(true));
        let before = ALLOCATIONS.get();
        assert_eq!(read(), Ok(true));
        assert_eq!(ALLOCATIONS.get(), before, "{kind:?}");
        assert_eq!(row, [0, 2, 3].map(|at| values[at].clone()));
    }
}

#[test]
fn the_order_of_earlier_records_changes_nothing() {
    let codec = Codec { kind: FormatKind::Json, form: Form::Record, convention: Convention::Plain };
    let members = [
        r#""id":1"#,
        r#" "id" : 2"#,
        r#""ID":3"#,
        r#""\u0069d":4"#,
        r#""id":"x""#,
        r#""idle":5"#,
        r#""note":{"id":[6]}"#,
        r#""shop":"a\n""#,
        r#""shop":null"#,
        r#""sum":1e2"#,
        r#""sum":"#,
    ];
    let used = reader(codec);
    for number in 0..members.len().pow(3) {
        let chosen = [0, 1, 2].map(|at| members[number / members.len().pow(at) % members.len()]);
        let record = format!("{{{}}}", chosen.join(","));
        // No name is predicted after such white space, which also moves the position of an error.
        let expected = read(&reader(codec), &format!("{{\t{}}}", chosen.join(",\t"))).ok();
        for _ in 0..2 {
            assert_eq!(read(&used, &record).ok(), expected, "{record}");
        }
    }
}

#[test]
fn an_event_with_a_known_schema_reads_as_the_first() {
    let convention = Convention::Debezium;
    let codec = Codec { kind: FormatKind::Json, form: Form::Envelope, convention };
    let row = r#""type":"struct","optional":true,"fields":[{"type":"int64","field":"id"}]"#;
    let schema = format!(
        r#"{{"type":"struct","fields":[{{{row},"field":"after"}},{{{row},"field":"source"}},
            {{"type":"string","field":"op"}}]}}"#
    );
    let event = |rest: &str| format!(r#"{{"schema":{schema}{rest}"#);
    let used = reader(codec);
    let insert = event(r#","payload":{"after":{"id":7},"source":null,"op":"c"}}"#);
    let mut recent = Recent::default();
    let mut read_next = |record: &str| -> Result<Option<[Value; 3]>> {
        let mut row = <[Value; 3]>::default();
        let how = Reading::default();
        Ok(used.read_next(&mut recent, how, record.as_bytes(), None, &mut row)?.then_some(row))
    };
    assert_eq!(read_next(&insert), Ok(Some([Value::Bigint(7), Value::Null, Value::Null])));
    for rest in [
        r#","payload":{"op":"u","after":{"id":8}}}"#,
        r#","payload":{"after":{"id":9},"source":{"id":1},"op":"d"},"more":1}"#,
        r#","payload":{"after":null,"source":null,"op":"c"}}"#,
        r#","payload":{"after":{"id":"x"},"source":null,"op":"c"}}"#,
        r#","payload":{"after":{"id":7},"source":null,"op":"c"}"#,
        r#","payload":{"after":{"id":8},"source":null,"op":"c"}}"#,
        r#","payload":{"after":{"id":7},"source":null,"op":"c"},"payload":{"op":"d"}}"#,
        r#","payload":{"after":{"id":7},"source":{"id":01},"op":"c"}}"#,
        r#","payload":{"after":{"id":7},"source":null,"op":"c"}}}"#,
        r#","payload":null}"#,
        r#"x,"payload":{}}"#,
        "}",
    ] {
        let expected = read(&reader(codec), &event(rest));
        assert_eq!(read(&used, &event(rest)), expected, "{rest}");
        assert_eq!(read_next(&event(rest)), expected, "{rest}");
    }
}
