//! The Common Event Format, in which security devices write.

use crate::message::{Kind, Message};

/// Reads what stands after `CEF:` into a message, or returns why it cannot be read.
pub(crate) fn read<'a>(
    text: &'a str,
    mut message: Message<'a>,
) -> Result<Message<'a>, &'static str> {
    let (parts, extension) = parts(text.trim_start());
    let [version, vendor, product, device_version, event_class, name, severity] =
        parts.try_into().map_err(|_| "after CEF: there are too few parts")?;
    message.version = Some(version.parse().map_err(|_| "after CEF: there is no version")?);
    message.kind = Kind::Cef;
    message.device = Some([vendor, product, device_version, event_class]);
    message.name = Some(name);
    message.severity = Some(severity);
    message.extension = Some(self::extension(extension));
    Ok(message)
}

/// Splits the seven parts before the extension.
fn parts(text: &str) -> (Vec<String>, &str) {
    let (mut parts, mut part, mut signs) = (Vec::new(), String::new(), text.char_indices());
    while let Some((at, sign)) = signs.next() {
        match sign {
            '\\' => part.extend(signs.next().map(|(_, escaped)| escaped)),
            '|' => parts.push(std::mem::take(&mut part)),
            _ => part.push(sign),
        }
        if parts.len() == 7 {
            return (parts, &text[at + 1..]);
        }
    }
    // Some devices leave the last sign out if there is no extension.
    parts.push(part);
    (parts, "")
}

/// Reads pairs such as `src=10.0.0.1 msg=two words`: a value ends where the next name begins.
fn extension(text: &str) -> Vec<(String, String)> {
    let is_of_name =
        |sign: char| sign.is_alphanumeric() || matches!(sign, '_' | '.' | '-' | '[' | ']');
    let mut next = 0;
    // Where each name and its value begin.
    let names: Vec<(usize, usize)> = text
        .split(' ')
        .filter_map(|word| {
            let begin = next;
            next += word.len() + 1;
            let (name, _) = word.split_once('=')?;
            let is_name = !name.is_empty() && name.chars().all(is_of_name);
            is_name.then_some((begin, begin + name.len() + 1))
        })
        .collect();
    let ends = names.iter().skip(1).map(|(begin, _)| *begin).chain([text.len()]);
    let pairs = names.iter().zip(ends);
    pairs
        .map(|((begin, value), end)| {
            let name = text[*begin..value - 1].to_owned();
            (name, unescaped(text[*value..end].trim_end()))
        })
        .collect()
}

fn unescaped(text: &str) -> String {
    let (mut value, mut signs) = (String::with_capacity(text.len()), text.chars());
    while let Some(sign) = signs.next() {
        match (sign, signs.as_str().chars().next()) {
            ('\\', Some(escaped @ ('\\' | '=' | '|' | 'n' | 'r'))) => {
                signs.next();
                value.push(match escaped {
                    'n' => '\n',
                    'r' => '\r',
                    other => other,
                });
            }
            _ => value.push(sign),
        }
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_and_pairs() {
        let text = r"0|Ven\|dor|Pro|1.0|100|worm \\ stopped|10|src=10.0.0.1 msg=a\=b two\nlines url=http://x/?q=1&r=2 cs1Label=k";
        let read = read(text, Message::default()).expect("it can be read");
        let device = ["Ven|dor", "Pro", "1.0", "100"].map(str::to_owned);
        assert_eq!((read.version, read.device), (Some(0), Some(device)));
        assert_eq!(read.name.as_deref(), Some(r"worm \ stopped"));
        assert_eq!(read.severity.as_deref(), Some("10"));
        let pairs = [
            ("src", "10.0.0.1"),
            ("msg", "a=b two\nlines"),
            ("url", "http://x/?q=1&r=2"),
            ("cs1Label", "k"),
        ];
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(read.extension, Some(pairs.to_vec()));
    }

    #[test]
    fn a_long_word_is_looked_at_once() {
        // Looking back from each sign to the beginning of the word would take minutes.
        let word = format!("{}{}", "a".repeat(120_000), "=".repeat(120_000));
        let (name, value) = word.split_at(120_000);
        assert_eq!(extension(&word), [(name.to_owned(), value[1..].to_owned())]);
    }

    #[test]
    fn what_is_missing_is_said() {
        let few = super::read("0|a|b", Message::default()).expect_err("parts are missing");
        assert_eq!(few, "after CEF: there are too few parts");
        let bare = super::read("0|a|b|c|d|e|5", Message::default()).expect("no extension is fine");
        assert_eq!(bare.extension, Some(vec![]));
    }
}
