//! Reads the sink's tables for a verification, in pages along their sorting key.

use async_trait::async_trait;
use connector::verify::{Form, Scanner, SinkTables, TablePath};
use connector::{Error, Settings, Value};
use serde_json::Value as Json;

use crate::ClickHouse;
use crate::column_type::ColumnType;
use crate::row::VERSION;
use crate::server::{Server, literal, quote};
use crate::settings::Config;
use crate::table::{Column, Table};

/// A page grows from the first number of rows until its values take about this much memory.
const PAGE_BYTES: usize = 8 << 20;
const FIRST_PAGE_ROWS: usize = 16;
/// The memory of a value beside its text.
const VALUE_BYTES: usize = 64;

#[async_trait]
impl SinkTables for ClickHouse {
    fn has_null_arrays(&self) -> bool {
        false
    }

    async fn read(
        &self,
        settings: &Settings,
        topic: &str,
        _: &TablePath,
        scanner: &mut Scanner,
    ) -> Result<(), Error> {
        let config = Config::read(settings)?;
        let (mut server, name) =
            (Server::new(&self.env, &config).map_err(Error::Failed)?, config.table(topic));
        let table = Table::read(&mut server, &name).await?;
        if !table.exists() {
            return Ok(());
        }
        let keys: Vec<&Column> = table.columns.iter().filter(|it| it.is_key).collect();
        let marker = table.delete_marker();
        let is_replacing = [VERSION, marker].iter().all(|it| table.position(it).is_some());
        if !is_replacing || keys.is_empty() || keys.iter().any(|it| it.column_type.accepts_null()) {
            return Err(Error::Failed(format!(
                "table {name} needs {VERSION}, {marker} and a sorting key without nulls"
            )));
        }
        let order = keys.iter().map(|it| quote(&it.name)).collect::<Vec<_>>().join(", ");
        let (items, count) = (select_list(&table, &keys, scanner), scanner.scan.columns.len());
        let (mut condition, mut limit) = (String::new(), FIRST_PAGE_ROWS);
        loop {
            let query = format!(
                "SELECT [{items}] AS _ottla_row FROM {} FINAL WHERE {marker} = 0{condition} \
                 ORDER BY {order} LIMIT {limit}",
                name.quoted()
            );
            let rows = server.rows(&query).await?;
            let mut bytes = 0_usize;
            let mut last: &[Json] = &[];
            for row in &rows {
                let row = row["_ottla_row"].as_array().filter(|it| it.len() == count + keys.len());
                let row = row.ok_or_else(|| {
                    Error::Failed("ClickHouse returned an invalid row".to_owned())
                })?;
                bytes += row
                    .iter()
                    .map(|it| it.as_str().map_or(0, str::len) + VALUE_BYTES)
                    .sum::<usize>();
                let values =
                    row[..count].iter().map(|it| it.as_str().map_or(Value::Null, Value::text));
                scanner.push(&values.collect::<Vec<_>>());
                last = &row[count..];
            }
            if rows.len() < limit {
                return Ok(());
            }
            condition = format!(" AND {}", after(&keys, last));
            limit = (PAGE_BYTES / (bytes / limit)).clamp(1, limit * 8);
        }
    }
}

fn column_of<'a>(table: &'a Table, field: &str) -> Option<&'a Column> {
    table.position(field).or_else(|| table.similar(field).next()).map(|at| &table.columns[at])
}

/// The texts of the scan's columns, then those of the sorting key in hex.
fn select_list(table: &Table, keys: &[&Column], scanner: &mut Scanner) -> String {
    let mut items = Vec::new();
    for column in &scanner.scan.columns {
        let found = column_of(table, &column.field);
        items.push(found.map_or_else(
            || "NULL".to_owned(),
            |it| text(&quote(&it.name), &it.column_type, &column.form),
        ));
        scanner.result.absent_columns.extend(found.is_none().then(|| column.name.clone()));
    }
    items.extend(keys.iter().map(|it| format!("hex(toString({}))", quote(&it.name))));
    items.join(", ")
}

fn text(value: &str, column: &ColumnType, form: &Form) -> String {
    match (column, form) {
        (ColumnType::Nullable(inner), _) => text(value, inner, form),
        (ColumnType::Array(inner), Form::Array(of)) => {
            format!("toJSONString(arrayMap(_e -> {}, {value}))", text("_e", inner, of))
        }
        (ColumnType::DateTime | ColumnType::DateTime64 { .. }, _) => {
            format!("toString({value}, 'UTC')")
        }
        (_, Form::Bytes) => format!("concat('\\\\x', lower(hex({value})))"),
        _ => format!("toValidUTF8(toString({value}))"),
    }
}

/// The condition for the rows after one. A comparison of tuples would not use the index.
fn after(keys: &[&Column], last: &[Json]) -> String {
    keys.iter().zip(last).rfold("0".to_owned(), |rest, (column, hex)| {
        let (name, hex) = (quote(&column.name), literal(hex.as_str().unwrap_or_default()));
        let value = format!("CAST(unhex({hex}), {})", literal(&column.type_name));
        format!("({name} > {value} OR {name} = {value} AND {rest})")
    })
}
