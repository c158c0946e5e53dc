//! A file as text in UTF-8, decoded by its byte order mark, the setting or its XML declaration.

use std::io::{self, BufRead, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use env::File;

use crate::config::{Config, Format};
use crate::records::RECORD_BYTES_MAX;

/// Bytes that are read at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// An XML declaration ends within so many bytes.
const DECLARATION_BYTES: usize = 1 << 10;

pub(crate) struct Text {
    file: File,
    /// Where the file is read next.
    at: u64,
    raw: Vec<u8>,
    decoder: Decoder,
    /// The name of the setting for the character set.
    setting: &'static str,
    is_charset_set: bool,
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
    pub(crate) fn new(file: File, config: &Config) -> io::Result<Self> {
        let encoding = match config.charset {
            Some(given) => given,
            None if config.format == Format::Xml => {
                let mut first = [0; DECLARATION_BYTES];
                let count = file.read_at(&mut first, 0)?;
                declared(&first[..count]).unwrap_or(UTF_8)
            }
            None => UTF_8,
        };
        Ok(Text {
            file,
            at: 0,
            raw: Vec::new(),
            // It takes a mark at the beginning away, and obeys it.
            decoder: encoding.new_decoder(),
            setting: config.format.charset_setting().name,
            is_charset_set: config.charset.is_some(),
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
        let setting = self.setting;
        if let DecoderResult::Malformed(length, after) = result {
            let name = self.decoder.encoding().name();
            let end = self.at - self.raw.len() as u64;
            let at = end.saturating_sub(u64::from(length) + u64::from(after));
            let text =
                format!("invalid {name} at byte {at}; set {setting} to the file's character set");
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        // UTF-16 without a byte order mark can be valid UTF-8 too.
        let is_start = self.at == count as u64;
        if is_start && !self.is_charset_set && self.ready.iter().take(2).any(|byte| *byte == 0) {
            let text = format!(
                "the text starts with a NUL character, as UTF-16 does; set {setting} to the file's character set"
            );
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

/// The encoding in the first line of an XML document.
fn declared(first: &[u8]) -> Option<&'static Encoding> {
    let end = first.iter().position(|byte| *byte == b'>')?;
    let line = std::str::from_utf8(&first[..end]).ok()?.strip_prefix("<?xml")?;
    let (_, after) = line.split_once("encoding")?;
    let after = after.trim_start_matches(['=', ' ']);
    let name = after.strip_prefix(['"', '\''])?.split(['"', '\'']).next()?;
    // A declaration that can be read as ASCII is not in UTF-16, whatever it says.
    Encoding::for_label(name.as_bytes()).map(Encoding::output_encoding)
}
