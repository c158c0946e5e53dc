//! Compares a table definition with what a table map event says about the table.

use super::Flavor;
use super::binlog::{LoggedColumn, Storage, TableMap};
use super::charset::Charset;
use super::definition::{Column, Definition, same_name};
use super::server::Charsets;
use super::types::Type;

/// The longest VARCHAR in bytes; the server turns a longer one into TEXT or BLOB.
const VARCHAR_MAX: usize = 65_532;

/// Returns the definition with the character sets and labels that the event states, or the first
/// difference that makes it unfit for the event's rows.
pub(crate) fn verify(
    definition: &Definition,
    map: &TableMap,
    charsets: &Charsets,
    flavor: Flavor,
) -> Result<Definition, String> {
    let visible = definition.columns.len();
    let expected = definition.row_end().map_or(visible, |at| visible.max(at + 1));
    let hashes = if flavor == Flavor::MariaDb { definition.hash_indexes } else { 0 };
    let is_hash = |column: &LoggedColumn| {
        column.storage == Storage::Integer(8)
            && column.name.as_ref().is_none_or(|name| name.starts_with("DB_ROW_HASH_"))
    };
    let extra = map.columns.get(expected..);
    if !extra.is_some_and(|extra| extra.len() <= hashes && extra.iter().all(is_hash)) {
        return Err(format!("it has {} columns in the binlog, not {expected}", map.columns.len()));
    }
    if definition.row_end().is_some_and(|at| map.columns[at].storage != Storage::Timestamp(6)) {
        return Err("its row_end column is not a TIMESTAMP(6) in the binlog".to_owned());
    }
    let mut verified = definition.clone();
    for (column, logged) in verified.columns.iter_mut().zip(&map.columns) {
        adopt(column, logged, charsets);
        if let Some(difference) = difference(column, logged, charsets) {
            return Err(format!(
                "column {} ({}) {difference} in the binlog",
                column.name, column.type_name
            ));
        }
    }
    Ok(verified)
}

/// Takes over what the event states and the schema history may lack.
fn adopt(column: &mut Column, logged: &LoggedColumn, charsets: &Charsets) {
    let Some(stated) = charsets.of_collation(logged.collation) else { return };
    let is_alias = |name: &str| matches!(name, "utf8" | "utf8mb3");
    let is_same = column.charset.as_deref().is_some_and(|own| is_alias(own) && is_alias(stated));
    if column.has_charset() && !is_same {
        column.charset = Some(stated.to_owned());
    }
    // SHOW CREATE TABLE prints a question mark for characters outside the Basic Multilingual Plane.
    if let (Some(labels), Some(charset)) = (&logged.labels, Charset::unicode(stated)) {
        let labels = labels.iter().map(|label| charset.decode(label.clone()));
        if let Some(labels) = labels.collect() {
            column.words = labels;
        }
    }
}

fn difference(column: &Column, logged: &LoggedColumn, charsets: &Charsets) -> Option<String> {
    if let Some(name) = logged.name.as_ref().filter(|name| !same_name(name, &column.name)) {
        return Some(format!("is named {name}"));
    }
    // A column of an unsupported type is an error only if it is read.
    let kind = column.kind()?;
    let charset = charsets.of_collation(logged.collation);
    let is_bytes = matches!(kind, Type::Binary | Type::VarBinary | Type::Blob);
    if !is_stored_as(column, kind, logged.storage, charsets) {
        Some(format!("is stored as {:?}", logged.storage))
    } else if logged.is_nullable && !column.optional && !column.generated {
        Some("is nullable".to_owned())
    } else if matches!(kind, Type::Integer(_))
        && logged.is_unsigned.is_some_and(|is_unsigned| is_unsigned != column.is_unsigned())
    {
        Some("has another signedness".to_owned())
    } else if logged.labels.as_ref().is_some_and(|labels| labels.len() != column.words.len()) {
        Some("has other labels".to_owned())
    } else {
        charset.filter(|it| is_bytes && *it != "binary").map(|it| format!("is text in {it}"))
    }
}

fn is_stored_as(column: &Column, kind: Type, storage: Storage, charsets: &Charsets) -> bool {
    let digits = column.length.unwrap_or(0);
    let width = match kind {
        Type::Binary | Type::VarBinary => Some(1),
        _ => column.charset.as_deref().and_then(|name| charsets.width(name)),
    };
    let own = width.map(|width| column.length.unwrap_or(1) as usize * width as usize);
    let has_bytes = |bytes: usize| own.is_none_or(|own| own == bytes);
    match (kind, storage) {
        (Type::Integer(own), Storage::Integer(bytes)) => own == bytes,
        (Type::Decimal, Storage::Decimal { precision, scale }) => {
            column.decimal() == (precision.into(), scale.into())
        }
        (Type::Bit, Storage::Bit(bits)) => digits.max(1) as usize == bits,
        (Type::Time, Storage::Time(logged))
        | (Type::DateTime, Storage::DateTime(logged))
        | (Type::Timestamp, Storage::Timestamp(logged)) => digits == u32::from(logged),
        // MariaDB's old format of fractions has no length in the binlog.
        (Type::Time, Storage::OldTime)
        | (Type::DateTime, Storage::OldDateTime)
        | (Type::Timestamp, Storage::OldTimestamp) => digits == 0,
        (Type::Char | Type::Binary, Storage::Char(bytes)) => has_bytes(bytes),
        (Type::VarChar | Type::VarBinary, Storage::VarChar { bytes, is_compressed }) => {
            has_bytes(bytes.saturating_sub(is_compressed.into()))
        }
        (Type::VarChar | Type::VarBinary, Storage::Blob { .. }) => own > Some(VARCHAR_MAX),
        (Type::Enum, Storage::Enum(bytes)) => (column.words.len() > 255) == (bytes == 2),
        (Type::Set, Storage::Set(bytes)) => match column.words.len().div_ceil(8) {
            5.. => bytes == 8,
            own => bytes == own,
        },
        (Type::Boolean, Storage::Integer(1))
        | (Type::Float, Storage::Float)
        | (Type::Double, Storage::Double)
        | (Type::Date, Storage::Date)
        | (Type::Year, Storage::Year)
        | (Type::Text | Type::Blob | Type::Json, Storage::Blob { .. })
        | (Type::Json, Storage::Json(_))
        | (Type::Uuid | Type::Inet6, Storage::Char(16))
        | (Type::Inet4, Storage::Char(4))
        | (Type::Point | Type::Geometry, Storage::Geometry(_))
        | (Type::Vector, Storage::Vector(_) | Storage::VarChar { .. }) => true,
        _ => false,
    }
}

/// Returns whether an event has the columns of a MariaDB sequence.
pub(crate) fn is_sequence(map: &TableMap) -> bool {
    let sizes = [8, 8, 8, 8, 8, 8, 1, 8].map(Storage::Integer);
    map.columns.iter().map(|column| column.storage).eq(sizes)
        && map.columns.iter().all(|column| !column.is_nullable)
}
