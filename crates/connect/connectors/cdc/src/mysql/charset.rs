//! Decodes the strings of the binlog, which are in the character set of their column.
//!
//! The server's mappings of legacy character sets differ from those of libraries, so their code
//! tables are read from the server. A change then has the same text as a snapshot of its row.

use std::collections::HashMap;

use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::connection::MySqlError;

#[derive(Debug)]
pub(crate) enum Charset {
    Utf8,
    Utf16Be,
    Utf16Le,
    Utf32,
    /// The characters of one to three bytes, by their big-endian number.
    Table {
        codes: HashMap<u32, char>,
        is_gb18030: bool,
    },
}

impl Charset {
    pub(crate) fn unicode(name: &str) -> Option<Self> {
        match name {
            "utf8" | "utf8mb3" | "utf8mb4" | "binary" => Some(Charset::Utf8),
            "ucs2" | "utf16" => Some(Charset::Utf16Be),
            "utf16le" => Some(Charset::Utf16Le),
            "utf32" => Some(Charset::Utf32),
            _ => None,
        }
    }

    /// Reads the code table of a character set that the server lists, with at most `width` bytes
    /// for a character.
    pub(crate) async fn load(
        connection: &mut Conn,
        name: &str,
        width: u32,
    ) -> Result<Self, MySqlError> {
        let bytes: Vec<String> = (0..256).map(|byte| format!("SELECT {byte} AS n")).collect();
        let bytes = format!("({})", bytes.join(" UNION ALL "));
        let pairs = format!("{bytes} AS a, {bytes} AS b WHERE a.n >= 128");
        let mut ranges = vec![format!("SELECT n FROM {bytes} AS a")];
        if width >= 2 {
            ranges.push(format!("SELECT a.n * 256 + b.n AS n FROM {pairs}"));
        }
        // EUC-JP begins its third plane with 0x8F.
        if width == 3 {
            ranges.push(format!("SELECT 143 * 65536 + a.n * 256 + b.n AS n FROM {pairs}"));
        }
        let (code, mut codes) = (format!("CHAR(n USING {name})"), HashMap::new());
        for range in ranges {
            let query = format!(
                "SELECT n, CONVERT({code} USING utf8mb4) FROM ({range}) AS codes \
                 WHERE HEX({code}) = HEX(CHAR(n)) AND CHAR_LENGTH({code}) = 1"
            );
            let rows: Vec<(u32, Option<Vec<u8>>)> = connection.query(query).await?;
            codes.extend(rows.into_iter().filter_map(|(code, text)| {
                Some((code, String::from_utf8(text?).ok()?.chars().next()?))
            }));
        }
        Ok(Charset::Table { codes, is_gb18030: name == "gb18030" })
    }

    /// Returns `None` if the bytes are not valid in this character set.
    pub(crate) fn decode(&self, bytes: Vec<u8>) -> Option<String> {
        match self {
            Charset::Utf8 => String::from_utf8(bytes).ok(),
            Charset::Utf16Be => utf16(&bytes, u16::from_be_bytes),
            Charset::Utf16Le => utf16(&bytes, u16::from_le_bytes),
            Charset::Utf32 => {
                let (characters, []) = bytes.as_chunks::<4>() else { return None };
                characters.iter().map(|c| char::from_u32(u32::from_be_bytes(*c))).collect()
            }
            Charset::Table { codes, is_gb18030 } => by_table(&bytes, codes, *is_gb18030),
        }
    }
}

fn utf16(bytes: &[u8], unit: impl Fn([u8; 2]) -> u16) -> Option<String> {
    let (units, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(units.iter().map(|pair| unit(*pair))).collect::<Result<_, _>>().ok()
}

fn by_table(mut bytes: &[u8], codes: &HashMap<u32, char>, is_gb18030: bool) -> Option<String> {
    let mut text = String::with_capacity(bytes.len());
    while !bytes.is_empty() {
        let prefixes = bytes.iter().take(3).scan(0, |code, byte| {
            *code = *code << 8 | u32::from(*byte);
            Some(*code)
        });
        match prefixes.enumerate().find_map(|(at, code)| Some((at, codes.get(&code)?))) {
            Some((last, character)) => {
                text.push(*character);
                bytes = &bytes[last + 1..];
            }
            None => {
                let (code, rest) = bytes.split_at_checked(4).filter(|_| is_gb18030)?;
                let gb18030 = encoding_rs::GB18030;
                text.push_str(&gb18030.decode_without_bom_handling_and_without_replacement(code)?);
                bytes = rest;
            }
        }
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_decoded_or_rejected() {
        let codes = HashMap::from([(0x61, 'a'), (0xb1b1, '北'), (0x8f_b0a1, '丂')]);
        let table = Charset::Table { codes, is_gb18030: true };
        let decoded = |charset: &Charset, bytes: &[u8]| charset.decode(bytes.to_vec());
        assert_eq!(
            decoded(&table, b"a\xb1\xb1\x8f\xb0\xa1\x94\x39\xfc\x36").as_deref(),
            Some("a北丂😀")
        );
        assert_eq!(decoded(&table, b"a\xb1"), None);
        assert_eq!(decoded(&Charset::Utf16Be, b"\0a").as_deref(), Some("a"));
        assert_eq!(decoded(&Charset::Utf8, b"\xff"), None);
    }
}
