//! Names and texts inside commands that take no parameters.

/// Quotes a name, whatever characters it has.
pub(crate) fn name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes the name of a table with its schema.
pub(crate) fn table(schema: &str, table: &str) -> String {
    format!("{}.{}", name(schema), name(table))
}

/// Quotes a text.
pub(crate) fn text(text: &str) -> String {
    let quoted = text.replace('\'', "''");
    // A backslash means something only in texts that begin with E, and then always.
    if quoted.contains('\\') {
        format!(" E'{}'", quoted.replace('\\', "\\\\"))
    } else {
        format!("'{quoted}'")
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn quotes_stay_inside() {
        assert_eq!(super::name(r#"a"; DROP"#), r#""a""; DROP""#);
        assert_eq!(super::text("it's"), "'it''s'");
        assert_eq!(super::text(r"a\'b"), r" E'a\\''b'");
    }
}
