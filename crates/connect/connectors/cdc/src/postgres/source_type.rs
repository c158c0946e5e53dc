//! The name, length and scale of a column's type, as the JDBC driver reports them to Debezium.

use super::form::{CatalogKind, CatalogType};
use crate::table::SourceType;

const UNLIMITED: i64 = i32::MAX as i64;

/// Describes a type as change events have it.
pub(super) fn streamed(of: &CatalogType, modifier: i32) -> SourceType {
    let (length, scale) = size(of, modifier);
    let base = base_name(of).to_owned();
    SourceType { name: of.name.clone(), length: Some(length), scale: Some(scale), base }
}

fn base_name(of: &CatalogType) -> &str {
    match &of.kind {
        CatalogKind::Domain(inner, _) | CatalogKind::Array(inner) => base_name(inner),
        CatalogKind::Plain | CatalogKind::Enum(_) => &of.name,
    }
}

/// Describes a type as snapshot events have it, which also depends on the column's default.
pub(super) fn in_snapshot(of: &CatalogType, modifier: i32, default: Option<&str>) -> SourceType {
    let is_serial = default.is_some_and(|default| default.contains("nextval("));
    let streamed = streamed(of, modifier);
    let name = match of.name.as_str() {
        "int2" if is_serial => "smallserial",
        "int4" if is_serial => "serial",
        "int8" if is_serial => "bigserial",
        "numeric" if modifier < 0 => {
            return SourceType { length: Some(0), scale: None, ..streamed };
        }
        _ => return streamed,
    };
    SourceType { name: name.to_owned(), ..streamed }
}

fn size(of: &CatalogType, modifier: i32) -> (i64, i64) {
    match &of.kind {
        CatalogKind::Domain(base, modifier) => return size(base, *modifier),
        CatalogKind::Array(element) => return size(element, modifier),
        CatalogKind::Enum(_) => return (UNLIMITED, 0),
        CatalogKind::Plain => {}
    }
    let given = (modifier >= 0).then_some(i64::from(modifier));
    // The length of a time is that of its text, with a point and the fraction.
    let time = |whole: i64| match given.unwrap_or(6) {
        0 => (whole, 0),
        1 => (whole + 3, 1),
        digits => (whole + 1 + digits, digits),
    };
    match of.name.as_str() {
        "bool" | "char" => (1, 0),
        "int2" => (5, 0),
        "int4" | "oid" => (10, 0),
        "int8" => (19, 0),
        "float4" => (8, 8),
        "float8" => (17, 17),
        "numeric" => given.map_or((131_089, 0), |given| ((given - 4) >> 16, (given - 4) & 0xffff)),
        "bpchar" | "varchar" => (given.map_or(UNLIMITED, |given| given - 4), 0),
        "bit" | "varbit" => (given.unwrap_or(UNLIMITED), 0),
        "date" => (13, 0),
        "time" => time(8),
        "timetz" => time(14),
        "timestamp" => time(22),
        "timestamptz" => time(28),
        "interval" => (49, given.map_or(6, |given| given & 0xffff)),
        _ => (UNLIMITED, 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(name: &str) -> CatalogType {
        CatalogType { name: name.to_owned(), kind: CatalogKind::Plain }
    }

    #[test]
    fn a_domain_of_an_array_has_the_base_of_its_elements() {
        let kind = CatalogKind::Array(Box::new(plain("bpchar")));
        let array = CatalogType { name: "_bpchar".to_owned(), kind };
        let kind = CatalogKind::Domain(Box::new(array), 6);
        let domain = streamed(&CatalogType { name: "codes".to_owned(), kind }, -1);
        assert_eq!((&*domain.name, &*domain.base), ("codes", "bpchar"));
    }

    /// The numbers are those of Debezium 3.6.1.
    #[test]
    fn lengths_and_scales_equal_those_of_debezium() {
        for (name, modifier, expected) in [
            ("varchar", 14, (10, 0)),
            ("text", -1, (UNLIMITED, 0)),
            ("numeric", (10 << 16) + 2 + 4, (10, 2)),
            ("numeric", -1, (131_089, 0)),
            ("time", 0, (8, 0)),
            ("timetz", 2, (17, 2)),
            ("timestamptz", -1, (35, 6)),
        ] {
            assert_eq!(size(&plain(name), modifier), expected, "{name}");
        }
        let serial = in_snapshot(&plain("int8"), -1, Some("nextval('t_id_seq'::regclass)"));
        assert_eq!(serial.name, "bigserial");
        assert_eq!(in_snapshot(&plain("numeric"), -1, None).scale, None);
    }
}
