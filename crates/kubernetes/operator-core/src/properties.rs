//! Writes properties files in which every name and value stays data.

use std::fmt::Write as _;

/// Returns a properties file in ASCII.
pub fn write<'a>(entries: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let mut file = String::new();
    for (name, value) in entries {
        escape(&mut file, name, true);
        file.push('=');
        escape(&mut file, value, false);
        file.push('\n');
    }
    file
}

fn escape(file: &mut String, text: &str, is_name: bool) {
    for (at, c) in text.chars().enumerate() {
        match c {
            '\\' => file.push_str("\\\\"),
            ' ' if is_name || at == 0 => file.push_str("\\ "),
            '=' | ':' | '#' | '!' if is_name => file.extend(['\\', c]),
            ' '..='~' => file.push(c),
            _ => {
                for unit in c.encode_utf16(&mut [0; 2]) {
                    let _ = write!(file, "\\u{unit:04x}");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    #[test]
    fn the_broker_reads_back_what_was_written() {
        let texts = ["a\nsuper.users=User:x", " a ", "#a", "a\\", "a=b:c d", "é\u{1f600}\r\t", "!"];
        let entries: BTreeMap<String, String> =
            texts.iter().map(|text| ((*text).to_owned(), (*text).to_owned())).collect();
        let read = config::properties::parse(super::write(&entries).as_bytes()).unwrap();
        let read: BTreeMap<_, _> = read.into_iter().map(|it| (it.name, it.value)).collect();
        assert_eq!(read, entries);
    }
}
