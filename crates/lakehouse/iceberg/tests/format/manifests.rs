//! The snapshot producer, and the manifests that it writes.

use file_formats::avro::{Codec, Writer};
use iceberg::Value::{Float32, Float64, Int32, Int64, Null};
use iceberg::maintenance::MAX_UNCOMMITTED_MS;
use iceberg::value::{decimal, to_bytes};
use iceberg::{
    ColumnStats, Commit, Content, DELETE_FILE_PATH_ID, DataFile, Error, FileChanges, Manifest,
    ManifestFile, Type,
};
use serde_json::json;

use crate::fixture::{Table, changes, schema};

#[test]
fn merged_manifests_keep_sequence_numbers_and_statistics() {
    let mut table = Table::new("id");
    let files: Vec<_> = (1..=101).map(|id| (i64::from(id), table.append(&[Int32(id)]))).collect();
    assert_eq!(table.load(table.current()), table.live);
    let [merged] = &table.live.manifests[..] else { panic!("not merged") };
    assert_eq!((merged.file.files, merged.file.min_sequence_number), ([1, 100, 0], 1));
    let mut found = Vec::new();
    Manifest::scan(&merged.file, &table.store[&merged.file.path], &mut |entry| {
        found.push((entry.sequence_number, entry.file));
        Ok(())
    })
    .unwrap();
    assert_eq!(found, files);
}

#[test]
fn removing_a_file_rewrites_only_its_manifest() {
    let mut table = Table::new("");
    let files: Vec<_> = (0..1002).map(|_| table.data(&[])).collect();
    table.change(&files.iter().collect::<Vec<_>>(), &[]).unwrap();
    table.change(&[], &[&files[1001]]).unwrap();
    assert!(table.live.manifests.iter().map(|it| it.file.files).eq([[1000, 0, 0], [0, 1, 1]]));
}

#[test]
fn partition_values_are_widened_and_summarized() {
    let mut table = Table::new("id, price, ratio");
    let old = [
        table.data(&[Int32(-3), decimal(-1), Float32(f32::NAN)]),
        table.data(&[Null, decimal(300), Float32(-2.0)]),
    ];
    table.change(&old.each_ref(), &[]).unwrap();
    let (mut commit, mut wider) = (Commit::new(&table.metadata), schema());
    wider.fields[0].ty = Type::Long;
    wider.fields[1].ty = Type::Decimal { precision: 30, scale: 2 };
    wider.fields[2].ty = Type::Double;
    commit.set_schema(&table.metadata, wider);
    table.apply(&commit).unwrap();
    let new = table.data(&[Int64(1 << 40), decimal(5), Float64(-1.0)]);
    table.change(&[&new], &[&old[1]]).unwrap();
    assert_eq!(table.load(table.current()), table.live);
    let summaries = table.live.manifests[0].file.partitions.clone().unwrap();
    let found: Vec<_> = summaries
        .into_iter()
        .map(|it| (it.contains_null, it.contains_nan, [it.lower, it.upper]))
        .collect();
    let expected = [
        (true, false, [Int64(-3), Int64(1 << 40)]),
        (false, false, [decimal(-1), decimal(300)]),
        (false, true, [Float64(-2.0), Float64(-1.0)]),
    ];
    assert_eq!(found, expected.map(|it| (it.0, Some(it.1), it.2.each_ref().map(to_bytes))));
}

#[test]
fn the_summary_follows_from_the_files() {
    let mut table = Table::new("");
    let (first, second) = (table.data(&[]), table.data(&[]));
    let deletes = table.deletes(&first, 7);
    for (changes, expected) in [
        (changes(&[&first], &[]), ["append", "100", "0"]),
        (changes(&[&second, &deletes], &[]), ["overwrite", "200", "7"]),
        (FileChanges { rewrite_of: Some(2), ..changes(&[], &[&first]) }, ["replace", "100", "0"]),
        (FileChanges { remove_all: true, ..changes(&[], &[]) }, ["delete", "0", "0"]),
        (changes(&[], &[]), ["append", "0", "0"]),
    ] {
        table.commit(&changes).unwrap();
        let keys = ["operation", "total-records", "total-position-deletes"];
        assert_eq!(keys.map(|key| &table.current().summary[key]), expected);
        assert_eq!(table.load(table.current()), table.live);
    }
    assert_eq!(table.live.manifests, []);
}

#[test]
fn changes_that_another_commit_contradicts_are_conflicts() {
    let mut table = Table::new("");
    let stale = table.data(&[]);
    table.now_ms += MAX_UNCOMMITTED_MS + 1;
    let (kept, gone) = (table.append(&[]), table.append(&[]));
    let (of_kept, of_gone) = (table.deletes(&kept, 1), table.deletes(&gone, 1));
    table.change(&[&of_kept], &[&gone]).unwrap();
    for (changes, message) in [
        (changes(&[], &[&gone]), "no longer in the table"),
        (changes(&[&of_gone], &[]), "no longer in the table"),
        (changes(&[&kept], &[]), "already in the table"),
        (changes(&[&stale], &[]), "more than a day ago"),
        (FileChanges { rewrite_of: Some(2), ..changes(&[], &[&kept]) }, "has lost rows"),
    ] {
        let result = table.commit(&changes);
        assert!(matches!(result, Err(Error::Conflict(it)) if it.contains(message)), "{message}");
    }
}

#[test]
fn deletes_apply_by_path_partition_and_sequence_number() {
    let mut table = Table::new("id");
    let (older, elsewhere) = (table.append(&[Int32(1)]), table.append(&[Int32(2)]));
    let [same_commit, mut shared, mut by_bounds, mut equality] =
        [(); 4].map(|()| table.data(&[Int32(1)]));
    (shared.content, by_bounds.content) = (Content::PositionDeletes, Content::PositionDeletes);
    equality.content = Content::EqualityDeletes;
    let path = Some(older.path.to_string().into());
    by_bounds.columns = vec![ColumnStats {
        field_id: DELETE_FILE_PATH_ID,
        lower: path.clone(),
        upper: path,
        ..ColumnStats::default()
    }];
    table.change(&[&same_commit, &shared, &by_bounds, &equality], &[]).unwrap();
    let newer = table.append(&[Int32(1)]);
    let live = table.load(table.current());
    let of = |data: &DataFile| -> Vec<_> {
        let entry = live.data_files().find(|it| it.file.path == data.path).unwrap();
        live.deletes().of(entry).into_iter().map(|it| &it.file.path).collect()
    };
    assert_eq!(of(&older), [&by_bounds.path, &shared.path, &equality.path]);
    assert_eq!(of(&same_commit), [&shared.path]);
    assert!(of(&elsewhere).is_empty() && of(&newer).is_empty());
}

#[test]
fn a_manifest_is_read_by_field_id_and_must_be_complete() {
    let field = |id: i32, ty| json!({"name": format!("f{id}"), "field-id": id, "type": ty});
    let record = |fields: Vec<_>| json!({"type": "record", "name": "r", "fields": fields});
    let data_file = record(vec![
        field(104, json!("long")),
        field(999, json!({"type": "map", "values": "int"})),
        field(103, json!(["long", "null"])),
        field(102, record(Vec::new())),
        field(101, json!("string")),
        field(100, json!("string")),
    ]);
    let schema = record(vec![field(2, data_file), field(0, json!("int"))]);
    let mut writer = Writer::new(&schema.to_string(), Codec::Zstandard, &[], [1; 16]);
    let header = writer.ready();
    // The map is one block with a negative count and its size.
    writer.push(b"\x10\x01\x06\x02k\x02\x00\x00\x06\x0eparquet\x02p\x02").unwrap();
    writer.end_block().unwrap();
    let bytes = writer.take();
    let file = ManifestFile {
        sequence_number: 9,
        added_snapshot_id: 5,
        files: [1, 0, 0],
        ..ManifestFile::default()
    };
    let entry = Manifest::read(file.clone(), &bytes).unwrap().entries.remove(0);
    assert_eq!((entry.sequence_number, entry.snapshot_id), (9, 5));
    assert_eq!(
        entry.file,
        DataFile { path: "p".into(), size: 8, record_count: 3, ..DataFile::default() }
    );
    assert!(
        Manifest::read(file, &bytes[..header])
            .unwrap_err()
            .to_string()
            .contains("0 files instead of 1")
    );
}
