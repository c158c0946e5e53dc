//! What was written is what is read.

use iceberg::value::decimal;
use iceberg::{Content, DataFile, Field, Schema, Type, Value};
use iceberg_files::{Copied, DataWriter, Layout, Positions, read_deletes, write_deletes};

use crate::{Scan, field, finish, layout, write};

struct Random(u64);

impl Random {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 32) % limit
    }

    fn fields(&mut self, depth: u32) -> Vec<Field> {
        (0..=self.below(3)).map(|_| self.field(depth)).collect()
    }

    fn field(&mut self, depth: u32) -> Field {
        use Type::*;
        let ty = match self.below(if depth == 0 { 3 } else { 6 }) {
            0 => Decimal { precision: self.below(38) as u8 + 1, scale: 1 },
            1 => [Boolean, Int, Long, Float, Double, Date, Time][self.below(7) as usize].clone(),
            2 => [Timestamp, Timestamptz, String, Uuid, Fixed(3), Binary][self.below(6) as usize]
                .clone(),
            3 => Struct(self.fields(depth - 1)),
            4 => List(self.field(depth - 1).into()),
            _ => {
                Map(Field { required: true, ..self.field(0) }.into(), self.field(depth - 1).into())
            }
        };
        Field { required: self.below(3) == 0, ..field(0, ty) }
    }

    fn bytes(&mut self, length: u64) -> Value {
        Value::Bytes((0..length).map(|_| self.below(256) as u8).collect())
    }

    fn row(&mut self, fields: &[Field]) -> Vec<Value> {
        fields.iter().map(|field| self.value(field)).collect()
    }

    fn value(&mut self, field: &Field) -> Value {
        let (small, number) = (self.below(4), self.below(1 << 32) as i32);
        match &field.ty {
            _ if !field.required && self.below(4) == 0 => Value::Null,
            Type::Boolean => Value::Boolean(small < 2),
            Type::Int | Type::Date => Value::Int32(number),
            Type::Float => Value::Float32(number as f32),
            Type::Double => Value::Float64(number.into()),
            Type::Decimal { precision, .. } => {
                let highest = 10_i128.pow((*precision).into()) - 1;
                decimal([highest, -highest, 0, i128::from(number) % highest][small as usize])
            }
            Type::String => Value::text("é".repeat(small as usize)),
            Type::Uuid => self.bytes(16),
            Type::Fixed(length) => self.bytes((*length).into()),
            Type::Binary => self.bytes(small),
            Type::Struct(fields) => Value::Struct(self.row(fields)),
            Type::List(element) => Value::Array((0..small).map(|_| self.value(element)).collect()),
            Type::Map(key, value) => {
                Value::Map((0..small).map(|_| (self.value(key), self.value(value))).collect())
            }
            _ => Value::Int64(i64::from(number) << 30),
        }
    }
}

#[test]
fn generated_rows_are_read_in_order_by_position_and_in_a_copy() {
    for seed in 0..100 {
        let mut random = Random(seed);
        let mut schema = Schema::new(random.fields(4));
        schema.assign_ids(0);
        let layout = Layout::new(&schema).unwrap();
        let count = if seed % 20 == 0 { 2500 } else { 30 };
        let rows: Vec<_> = (0..count).map(|_| random.row(&schema.fields)).collect();
        let (file, _) = write(&layout, &rows, rows.len() * 2 / 3);
        let mut scan = Scan::new(&layout, &file);
        assert_eq!(scan.rows().unwrap(), rows, "seed {seed}");
        for position in [count - 1, 3, 3, count / 2, 0] {
            scan.reader.seek(position);
            assert_eq!(scan.next().unwrap(), Some((position, rows[position as usize].clone())));
        }

        let (deleted, kept): (Vec<_>, Vec<_>) = (0..count).partition(|_| random.below(2) == 0);
        let (mut scan, mut copy) = (Scan::new(&layout, &file), DataWriter::new(&layout));
        scan.reader = scan.reader.without(deleted.into_iter().collect());
        copy_all(&mut scan, &mut copy);
        let kept: Vec<_> = kept.iter().map(|position| rows[*position as usize].clone()).collect();
        assert_eq!(Scan::new(&layout, &finish(copy).0).rows().unwrap(), kept, "seed {seed}");
    }
}

/// Returns the number of pauses.
fn copy_all(scan: &mut Scan, to: &mut DataWriter) -> usize {
    let mut pauses = 0;
    loop {
        match scan.reader.copy(to).unwrap() {
            Copied::Need(range) => scan.supply(range).unwrap(),
            Copied::More => pauses += 1,
            Copied::End => return pauses,
        }
    }
}

#[test]
fn columns_are_matched_by_id_and_widened() {
    use Value::{Array, Float32, Float64, Int32, Int64, Null, Struct};
    let money = |precision| field(3, Type::Decimal { precision, scale: 2 });
    let items = |inner| field(4, Type::list(5, Type::Struct(vec![inner])));
    let old = [
        field(1, Type::Int),
        field(2, Type::Float),
        money(5),
        items(field(6, Type::list(7, Type::Int))),
    ];
    let item = Struct(vec![Array(vec![Int32(1), Int32(2)])]);
    let row = vec![Int32(-1), Float32(0.5), decimal(-129), Array(vec![item.clone(), Null, item])];
    let (file, _) = write(&layout(&old), &[row.clone(), row], 2);

    let new = [
        Field::optional(9, "c1", Type::Int),
        items(field(8, Type::String)),
        money(30),
        field(2, Type::Double),
        Field::optional(1, "renamed", Type::Long),
    ];
    let items = Array(vec![Struct(vec![Null]), Null, Struct(vec![Null])]);
    let row = vec![Null, items, decimal(-129), Float64(0.5), Int64(-1)];
    assert_eq!(Scan::new(&layout(&new), &file).rows().unwrap(), [row.clone(), row]);
    assert_eq!(Scan::new(&layout(&new[..1]), &file).rows().unwrap(), [[Null], [Null]]);
}

#[test]
fn only_the_wanted_columns_and_row_groups_are_fetched() {
    let fields = [field(1, Type::Binary), field(2, Type::Struct(vec![field(3, Type::Int)]))];
    let mut random = Random(1);
    let mut rows: Vec<_> = (0..20)
        .map(|n| vec![random.bytes(100_000), Value::Struct(vec![Value::Int32(n)])])
        .collect();
    rows[1][1] = Value::Null;
    let (file, _) = write(&layout(&fields), &rows, 2);

    let mut keys = Scan::new(&Layout::select(&Schema::new(fields.to_vec()), &[3]).unwrap(), &file);
    assert_eq!(keys.rows().unwrap()[..3], [[Value::Int32(0)], [Value::Null], [Value::Int32(2)]]);
    assert!(keys.fetched < 270_000, "{}", keys.fetched);

    let mut scan = Scan::new(&layout(&fields), &file);
    scan.reader.seek(7);
    assert_eq!(scan.next().unwrap(), Some((7, rows[7].clone())));
    assert!(scan.fetched < 470_000, "{}", scan.fetched);
    while scan.next().unwrap().is_some() {
        assert!((200_000..500_000).contains(&scan.reader.memory()));
    }
}

#[test]
fn a_footer_may_exceed_the_first_request() {
    let layout = layout(&[Field::optional(1, "n".repeat(10_000), Type::Int)]);
    let rows: Vec<_> = (0..40).map(|n| vec![Value::Int32(n)]).collect();
    let (file, _) = write(&layout, &rows, 1);
    assert!(file.len() > 400_000);
    assert_eq!(Scan::new(&layout, &file).rows().unwrap(), rows);
}

#[test]
fn memory_and_pauses_are_bounded() {
    let layout = layout(&[field(1, Type::String)]);
    let (mut writer, row) = (DataWriter::new(&layout), [Value::text("x".repeat(1 << 18))]);
    assert!(writer.memory() < 500);
    for position in 0..40 {
        assert_eq!(writer.push(&row).unwrap(), position);
    }
    assert!((2 << 20..5 << 20).contains(&writer.memory()));
    let (file, entry) = finish(writer);
    assert_eq!((entry.split_offsets.len(), entry.split_offsets[0]), (2, 4));
    assert_eq!(copy_all(&mut Scan::new(&layout, &file), &mut DataWriter::new(&layout)), 10);
}

#[test]
fn a_delete_file_names_its_data_file_in_full() {
    let (_, data) = write(&layout(&[field(1, Type::Int)]), &vec![vec![Value::Null]; 300], 300);
    let positions: Positions = [299, 64, 0, 63, 64, 300].into_iter().collect();
    let (file, entry) = write_deletes("deletes".to_owned(), &data, &positions).unwrap();
    assert_eq!((entry.content, entry.record_count), (Content::PositionDeletes, 5));
    assert_eq!((entry.spec_id, &entry.partition), (3, &data.partition));
    assert_eq!(entry.referenced_data_file.as_ref(), Some(&data.path));
    assert_eq!(entry.columns[0].lower.as_deref(), Some(data.path.as_bytes()));
    assert_eq!(entry.columns[0].upper, entry.columns[0].lower);

    let (mut found, other) =
        (Positions::default(), DataFile { path: "other".into(), ..data.clone() });
    read_deletes(file.clone().into(), &other, &mut found).unwrap();
    assert!(found.is_empty());
    read_deletes(file.into(), &data, &mut found).unwrap();
    assert_eq!(found.iter().collect::<Vec<_>>(), [0, 63, 64, 299]);
}
