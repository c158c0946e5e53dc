//! The SQL that reads a table in the order of its key, from a given key on.

use super::connection::name;
use super::definition::Column;
use super::mapped::Mapped;
use super::types::Type;
use crate::incremental::PendingTable;

/// A column of a key: its text, and how that text is compared with it.
pub(super) fn comparable(column: &Column) -> (String, &'static str, &'static str) {
    let quoted = name(&column.name);
    match column.kind() {
        Some(Type::Binary | Type::VarBinary | Type::Blob) => {
            (format!("HEX({quoted})"), "UNHEX(", ")")
        }
        // They are ordered by their numbers.
        Some(Type::Enum | Type::Set | Type::Bit) => {
            (format!("CAST({quoted} + 0 AS CHAR)"), "CAST(", " AS UNSIGNED)")
        }
        // The server prints a FLOAT with six digits, but compares it as a DOUBLE.
        Some(Type::Float | Type::Double) => {
            (format!("CAST({quoted} * 1e0 AS CHAR)"), "(", " * 1e0)")
        }
        Some(Type::Decimal) => (format!("CAST({quoted} AS CHAR)"), "CAST(", " AS DECIMAL(65, 30))"),
        Some(Type::Integer(_)) => {
            let end = if column.is_unsigned() { " AS UNSIGNED)" } else { " AS SIGNED)" };
            (format!("CAST({quoted} AS CHAR)"), "CAST(", end)
        }
        _ => (format!("CAST({quoted} AS CHAR)"), "", ""),
    }
}

/// A text that takes the collation of what it is compared with, whatever characters it has.
pub(super) fn literal(text: &str) -> String {
    format!("_utf8mb4 x'{}'", hex::encode(text.as_bytes()))
}

/// Compares a key with these texts. The second operator is for the last column, the first for the others.
pub(super) fn compared_with(key: &[&Column], texts: &[String], operators: [&str; 2]) -> String {
    let compared = |at: usize, operator: &str| {
        let (_, begin, end) = comparable(key[at]);
        format!("{} {operator} {begin}{}{end}", name(&key[at].name), literal(&texts[at]))
    };
    // The server finds the place of `a > 1 OR (a = 1 AND b > 2)` in an index, that of
    // `(a, b) > (1, 2)` only by reading all before it.
    let count = key.len().min(texts.len());
    let cases = (0..count).map(|at| {
        let same = (0..at).map(|at| compared(at, "="));
        let parts = same.chain([compared(at, operators[usize::from(at + 1 == count)])]);
        format!("({})", parts.collect::<Vec<_>>().join(" AND "))
    });
    format!("({})", cases.collect::<Vec<_>>().join(" OR "))
}

/// Makes the query for the remaining rows in key order; after the row's columns come those of the key as text.
pub(super) fn select(job: &PendingTable, mapped: &Mapped, key: &[&Column]) -> String {
    let texts = key.iter().enumerate().map(|(at, column)| {
        let (text, ..) = comparable(column);
        format!("{text} AS `key {at}`")
    });
    let names: Vec<String> = mapped.select_list().into_iter().chain(texts).collect();
    let order: Vec<String> = key.iter().map(|column| name(&column.name)).collect();
    let conditions = if job.after.len() == key.len() {
        format!(" WHERE {}", compared_with(key, &job.after, [">", ">"]))
    } else {
        String::new()
    };
    let [database, table] = &job.path;
    format!(
        "SELECT {} FROM {}.{}{conditions} ORDER BY {}",
        names.join(", "),
        name(database),
        name(table),
        order.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_compared_as_their_columns_are_ordered() {
        let column = |name: &str, type_name: &str| Column {
            name: name.to_owned(),
            type_name: type_name.to_owned(),
            ..Column::default()
        };
        let shown = |type_name| {
            let (text, begin, end) = comparable(&column("a", type_name));
            format!("{text} {begin}?{end}")
        };
        assert_eq!(shown("INT UNSIGNED"), "CAST(`a` AS CHAR) CAST(? AS UNSIGNED)");
        assert_eq!(shown("BIGINT"), "CAST(`a` AS CHAR) CAST(? AS SIGNED)");
        assert_eq!(shown("BINARY"), "HEX(`a`) UNHEX(?)");
        assert_eq!(shown("VARCHAR"), "CAST(`a` AS CHAR) ?");
        assert_eq!(literal("a'"), "_utf8mb4 x'6127'");
    }
}
