//! A file as text in UTF-8, whatever its encoding is.

use std::io::{self, BufRead, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use env::File;

use crate::records::RECORD_BYTES_MAX;

/// Bytes that are read at a time; the first ones tell the encoding.
const CHUNK_BYTES: usize = 256 << 10;

pub(crate) struct Text {
    file: File,
    /// Where the file is read next.
    at: u64,
    raw: Vec<u8>,
    decoder: Decoder,
    ready: Vec<u8>,
    /// How many of those were taken.
    taken: usize,
    is_at_end: bool,
    /// The line of the next byte.
    line: u64,
    /// The bytes taken since [`Text::restart`].
    since_record: usize,
}

impl Text {
    /// `charset` is the name of the encoding, if it is known.
    pub(crate) fn new(file: File, charset: Option<&'static Encoding>) -> io::Result<Self> {
        let mut first = vec![0; CHUNK_BYTES];
        let count = file.read_at(&mut first, 0)?;
        first.truncate(count);
        let encoding = charset.unwrap_or_else(|| guess(&first));
        Ok(Text {
            file,
            at: 0,
            raw: Vec::new(),
            // It takes a mark at the beginning away, and obeys it.
            decoder: encoding.new_decoder(),
            ready: Vec::new(),
            taken: 0,
            is_at_end: false,
            line: 1,
            since_record: 0,
        })
    }

    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    /// Notes that a record begins.
    pub(crate) fn restart(&mut self) {
        self.since_record = 0;
    }

    fn decode(&mut self) -> io::Result<()> {
        let begin = self.raw.len();
        self.raw.resize(begin + CHUNK_BYTES, 0);
        let count = self.file.read_at(&mut self.raw[begin..], self.at)?;
        self.raw.truncate(begin + count);
        self.at += count as u64;
        self.is_at_end = count == 0;
        let room = self.decoder.max_utf8_buffer_length_without_replacement(self.raw.len());
        self.ready.resize(room.unwrap_or(CHUNK_BYTES * 4), 0);
        self.taken = 0;
        let (result, read, written) = self.decoder.decode_to_utf8_without_replacement(
            &self.raw,
            &mut self.ready,
            self.is_at_end,
        );
        self.ready.truncate(written);
        self.raw.drain(..read);
        if let DecoderResult::Malformed(..) = result {
            let (name, at) = (self.decoder.encoding().name(), self.at - self.raw.len() as u64);
            let text = format!("invalid {name} at byte {at}; set the file's charset");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        Ok(())
    }
}

impl BufRead for Text {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.since_record > RECORD_BYTES_MAX + CHUNK_BYTES {
            let text = format!("a record is larger than {RECORD_BYTES_MAX} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        while self.taken == self.ready.len() && !self.is_at_end {
            self.decode()?;
        }
        Ok(&self.ready[self.taken..])
    }

    fn consume(&mut self, count: usize) {
        let taken = &self.ready[self.taken..self.taken + count];
        self.line += taken.iter().filter(|byte| **byte == b'\n').count() as u64;
        self.taken += count;
        self.since_record += count;
    }
}

impl Read for Text {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let ready = self.fill_buf()?;
        let count = ready.len().min(buffer.len());
        buffer[..count].copy_from_slice(&ready[..count]);
        self.consume(count);
        Ok(count)
    }
}

/// Finds the encoding by the beginning of a file.
fn guess(first: &[u8]) -> &'static Encoding {
    if let Some((encoding, _)) = Encoding::for_bom(first) {
        return encoding;
    }
    // Most signs of texts in UTF-16 have a zero as one of their two bytes.
    let zeros = |odd: usize| {
        let bytes = first.iter().take(1_000).skip(odd).step_by(2);
        bytes.clone().filter(|byte| **byte == 0).count() * 2 > bytes.count()
    };
    if first.len() > 1 && zeros(1) {
        return UTF_16LE;
    }
    if first.len() > 1 && zeros(0) {
        return UTF_16BE;
    }
    if let Some(declared) = declared(first) {
        return declared;
    }
    match std::str::from_utf8(first) {
        Ok(_) => UTF_8,
        // The last sign may be cut off.
        Err(error) if error.error_len().is_none() => UTF_8,
        Err(_) if looks_western(first) => {
            tracing::warn!(
                "a file is not valid UTF-8, and is read as windows-1252; set file.charset, or \
                 csv.file.charset for CSV"
            );
            WINDOWS_1252
        }
        // Decoding reports the byte, and asks for the character set.
        Err(_) => UTF_8,
    }
}

/// Western text has accented letters one or two at a time. Cyrillic, Greek and East Asian encodings
/// have whole words of such bytes, and damaged UTF-8 has valid sequences.
fn looks_western(bytes: &[u8]) -> bool {
    let is_letter = |byte: &u8| *byte >= 0xC0;
    !bytes.windows(4).any(|run| run.iter().all(|byte| !byte.is_ascii()))
        && !bytes.windows(3).any(|run| run.iter().all(is_letter))
        && !bytes.windows(2).any(|pair| matches!(pair, [0xC2 | 0xC3, 0x80..=0xBF]))
        && !bytes.iter().any(|byte| matches!(byte, 0x81 | 0x8D | 0x8F | 0x90 | 0x9D))
}

/// The encoding in the first line of an XML document.
fn declared(first: &[u8]) -> Option<&'static Encoding> {
    let end = first.iter().position(|byte| *byte == b'>')?;
    let line = std::str::from_utf8(&first[..end]).ok()?.strip_prefix("<?xml")?;
    let (_, after) = line.split_once("encoding")?;
    let after = after.trim_start_matches(['=', ' ']);
    let name = after.strip_prefix(['"', '\''])?.split(['"', '\'']).next()?;
    Encoding::for_label(name.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encodings_are_found() {
        let wide: Vec<u8> = "id;name".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for (bytes, expected) in [
            (&b"\xef\xbb\xbfid"[..], UTF_8),
            (b"\xff\xfei\0", UTF_16LE),
            (&wide, UTF_16LE),
            (b"caf\xe9, cr\xe8me", WINDOWS_1252),
            (b"\xcc\xee\xf1\xea\xe2\xe0 in windows-1251", UTF_8),
            (b"caf\xc3\xa9 and caf\xe9 mixed", UTF_8),
            ("café".as_bytes(), UTF_8),
            (b"<?xml version='1.0' encoding='ISO-8859-2'?>", encoding_rs::ISO_8859_2),
            (b"", UTF_8),
        ] {
            assert_eq!(guess(bytes), expected, "{bytes:?}");
        }
    }
}
