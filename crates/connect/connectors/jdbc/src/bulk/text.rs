//! The text format of `COPY`, which serves every type.

use crate::cell::Cell;
use crate::postgres_text::borrowed;

pub(super) fn lines(rows: &[Vec<Cell>]) -> String {
    let size = |row: &Vec<Cell>| row.iter().map(|it| it.size() + 1).sum::<usize>();
    let mut out = String::with_capacity(rows.iter().map(size).sum());
    let mut buffer = String::new();
    for row in rows {
        for (at, cell) in row.iter().enumerate() {
            if at > 0 {
                out.push('\t');
            }
            match borrowed(cell, &mut buffer) {
                Some(text) => escape(&mut out, text),
                None => out.push_str("\\N"),
            }
        }
        out.push('\n');
    }
    out
}

fn escape(out: &mut String, text: &str) {
    let mut written = 0;
    for (at, byte) in text.bytes().enumerate() {
        let escaped = match byte {
            b'\\' => "\\\\",
            b'\t' => "\\t",
            b'\n' => "\\n",
            b'\r' => "\\r",
            _ => continue,
        };
        out.push_str(&text[written..at]);
        out.push_str(escaped);
        written = at + 1;
    }
    out.push_str(&text[written..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_value_ends_a_column_a_row_or_the_data() {
        let text = |it: &str| Cell::Text(it.into());
        let rows = [
            vec![Cell::Integer(-1), Cell::Null, text("\\N")],
            vec![text("ä\t\r\n\\.\n"), text(""), Cell::Bytes(vec![255].into())],
        ];
        assert_eq!(lines(&rows), "-1\t\\N\t\\\\N\nä\\t\\r\\n\\\\.\\n\t\t\\\\xff\n");
    }
}
