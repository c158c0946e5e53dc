//! CSV (RFC 4180) whose cells a spreadsheet neither runs nor changes.

/// Tells spreadsheets that the file is UTF-8.
pub(super) const BYTE_ORDER_MARK: &str = "\u{feff}";
/// Digits that a spreadsheet keeps of a number.
const DIGITS_MAX: usize = 15;

pub(super) fn row(cells: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let quoted = cells.into_iter().map(|cell| {
        let cell = cell.as_ref();
        let guard = if needs_guard(cell) { "'" } else { "" };
        format!("\"{guard}{}\"", cell.replace('"', "\"\""))
    });
    quoted.collect::<Vec<_>>().join(",") + "\r\n"
}

/// Whether a cell would become a formula, a date or another number. A leading apostrophe is guarded
/// too, so that removing one always restores the text.
fn needs_guard(cell: &str) -> bool {
    let is_formula = cell.starts_with(['\t', '\r', '\n', '\''])
        || cell.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    let is_numeric = cell.contains(|it: char| it.is_ascii_digit())
        && cell.chars().all(|it| it.is_ascii_digit() || ".,-+/:%eE ".contains(it));
    (is_formula || is_numeric) && !is_short_number(cell)
}

fn is_short_number(cell: &str) -> bool {
    let unsigned = cell.strip_prefix('-').unwrap_or(cell);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    is_digits(whole)
        && is_digits(fraction)
        && (whole == "0" || !whole.starts_with('0'))
        && unsigned.bytes().filter(u8::is_ascii_digit).count() <= DIGITS_MAX
}

#[cfg(test)]
mod tests {
    use super::row;

    #[test]
    fn cells_stay_as_they_are() {
        assert_eq!(row(["a,\"b\"\n", ""]), "\"a,\"\"b\"\"\n\",\"\"\r\n");
        for cell in ["0", "-5", "19.99", "123456789012345", "e", "2026-01-02T10:00:00Z", "a=1"] {
            assert_eq!(row([cell]), format!("\"{cell}\"\r\n"));
        }
        for cell in [
            "=1+1",
            " =A1",
            "+1",
            "-A1",
            "@SUM(A1)",
            "\t1",
            "'a",
            "007",
            "1e5",
            "1-2",
            "3/4",
            "9007199254740993",
        ] {
            assert_eq!(row([cell]), format!("\"'{cell}\"\r\n"));
        }
    }
}
