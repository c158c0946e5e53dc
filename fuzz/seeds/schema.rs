//! Writes corpora for the `schema_*` targets from the tables that the crate's tests use.

use std::fs;
use std::path::Path;

pub(crate) fn write_corpus() -> std::io::Result<()> {
    let root = crate::fuzz_directory();
    let folder = crate::corpus("schema_avro");
    fs::create_dir_all(&folder)?;
    let tables = root.join("../crates/schemas/schema/tests/avro");
    for table in ["canonical.txt", "compatibility.txt"] {
        let text = fs::read_to_string(tables.join(table))?;
        let schemas = text.lines().filter(|line| !line.starts_with(['#', '>']));
        // The name before a schema, in the one table that has them, goes.
        let schemas = schemas.filter_map(|line| line.find(['{', '[', '"']).map(|at| &line[at..]));
        let schemas: Vec<&str> = schemas.collect();
        for (at, pair) in schemas.windows(2).enumerate() {
            let input = format!("{}\0\0{}\0\x02\x04\x02a\x06", pair[0], pair[1]);
            fs::write(folder.join(format!("seed-{table}-{at}")), input)?;
        }
    }
    json_schema(root)?;
    protobuf(root)
}

fn json_schema(root: &Path) -> std::io::Result<()> {
    let folder = crate::corpus("schema_json");
    fs::create_dir_all(&folder)?;
    let tables = root.join("../crates/schemas/schema/tests/json_schema");
    let changes = fs::read_to_string(tables.join("compatibility.txt"))?;
    for (at, case) in changes.split("\n\n").skip(1).enumerate() {
        let schemas: Vec<_> = case.lines().take(2).collect();
        fs::write(folder.join(format!("seed-change-{at}")), schemas.join("\0"))?;
    }
    let records = fs::read_to_string(tables.join("records.txt"))?;
    for (at, case) in records.split("\n\n").skip(1).enumerate() {
        let mut lines = case.lines();
        let schema = lines.next().unwrap_or_default();
        for (record, text) in lines.filter(|line| line.starts_with(' ')).enumerate() {
            let input = format!("{schema}\0true\0{text}");
            fs::write(folder.join(format!("seed-record-{at}-{record}")), input)?;
        }
    }
    Ok(())
}

fn protobuf(root: &Path) -> std::io::Result<()> {
    let folder = crate::corpus("schema_protobuf");
    fs::create_dir_all(&folder)?;
    let tables = root.join("../crates/schemas/schema/tests/protobuf");
    for name in ["order.proto", "thing.proto", "order.descriptor", "thing.descriptor"] {
        fs::copy(tables.join(name), folder.join(format!("seed-{name}")))?;
    }
    let schema = fs::read(tables.join("record.proto"))?;
    let records = fs::read_to_string(tables.join("records.txt"))?;
    let binary = records.lines().filter_map(|line| line.strip_prefix("> "));
    let binary = binary.filter(|line| line.bytes().all(|byte| byte.is_ascii_hexdigit()));
    for (at, text) in binary.enumerate() {
        let digits: Vec<u8> =
            text.chars().filter_map(|c| c.to_digit(16)).map(|d| d as u8).collect();
        let record = digits.chunks(2).map(|pair| pair[0] << 4 | pair[pair.len() - 1]).collect();
        fs::write(
            folder.join(format!("seed-record-{at}")),
            [schema.clone(), vec![0, 0], record].concat(),
        )?;
    }
    let changes = fs::read_to_string(tables.join("compatibility.txt"))?;
    let schema = |line: &str| format!("syntax = \"proto3\"; {line}");
    for (at, case) in changes.split("\n\n").skip(1).enumerate() {
        let schemas = case.lines().filter_map(|line| line.get(4..)).take(2).map(schema);
        fs::write(folder.join(format!("seed-{at}")), schemas.collect::<Vec<_>>().join("\0"))?;
    }
    Ok(())
}
