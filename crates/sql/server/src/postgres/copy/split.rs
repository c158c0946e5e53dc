//! Cuts the input of `COPY` into rows. Its messages may end anywhere.

use bytes::{Buf, BytesMut};
use sql_binder::{CopyFormat, CopyOptions};
use sql_scalar::Result;

use super::{lines, malformed};

pub(super) const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";
pub(super) const END_MARKER: &[u8] = b"\\.";

/// `None` is NULL.
pub(super) type Fields = Vec<Option<Vec<u8>>>;

pub(super) struct Splitter<'a> {
    options: &'a CopyOptions,
    buffer: BytesMut,
    /// How much of the buffer has no end of a line, and whether a quote is open there.
    scanned: (usize, bool),
    awaits_header: bool,
    /// Whether the client has sent everything.
    is_complete: bool,
    has_end_marker: bool,
}

impl<'a> Splitter<'a> {
    pub(super) fn new(options: &'a CopyOptions) -> Self {
        Self {
            options,
            buffer: BytesMut::new(),
            scanned: (0, false),
            awaits_header: options.has_header || options.format == CopyFormat::Binary,
            is_complete: false,
            has_end_marker: false,
        }
    }

    /// `None` ends the input.
    pub(super) fn push(&mut self, data: Option<&[u8]>) {
        self.is_complete = data.is_none();
        self.buffer.extend_from_slice(data.unwrap_or_default());
    }

    pub(super) fn buffered(&self) -> usize {
        self.buffer.len()
    }

    /// Returns `None` if the input has no further whole row.
    pub(super) fn next(&mut self) -> Result<Option<Fields>> {
        while !self.has_end_marker {
            let fields = if self.options.format == CopyFormat::Binary {
                match self.tuple() {
                    Some(tuple) => tuple?,
                    None if self.is_complete && !self.buffer.is_empty() => {
                        return Err(malformed("unexpected EOF in COPY data"));
                    }
                    None => return Ok(None),
                }
            } else {
                let Some(line) = self.line() else { return Ok(None) };
                self.has_end_marker = line == END_MARKER;
                lines::read(&line, self.options)?
            };
            if !std::mem::take(&mut self.awaits_header) && !self.has_end_marker {
                return Ok(Some(fields));
            }
        }
        if self.buffer.trim_ascii().is_empty() {
            self.buffer.clear();
            return Ok(None);
        }
        Err(malformed("received copy data after the end marker"))
    }

    fn line(&mut self) -> Option<BytesMut> {
        let CopyOptions { quote, escape, .. } = *self.options;
        let (is_csv, (at, is_quoted)) = (self.options.format == CopyFormat::Csv, &mut self.scanned);
        let ending = loop {
            match self.buffer.get(*at..).unwrap_or_default() {
                [] if self.is_complete && *at > 0 => break 0,
                [] => return None,
                [b'\r'] if !self.is_complete => return None,
                [b'\n', ..] if !*is_quoted => break 1,
                [b'\r', b'\n', ..] if !*is_quoted => break 2,
                [byte, ..] if is_csv && *byte == quote => *is_quoted = !*is_quoted,
                [byte, ..] if *is_quoted && *byte == escape || !is_csv && *byte == b'\\' => {
                    *at += 1
                }
                _ => {}
            }
            *at += 1;
        };
        let line = self.buffer.split_to(std::mem::take(&mut self.scanned).0.min(self.buffer.len()));
        self.buffer.advance(ending);
        Some(line)
    }

    /// Reads the header, a row or the trailer of the binary format, once all its bytes are there.
    fn tuple(&mut self) -> Option<Result<Fields>> {
        let (mut rest, mut fields) = (&self.buffer[..], Vec::new());
        if self.awaits_header {
            if rest.split_off(..SIGNATURE.len())? != SIGNATURE || rest.try_get_u32().ok()? > 0xffff
            {
                return Some(Err(malformed("COPY file signature or flags not recognized")));
            }
            let extension = rest.try_get_u32().ok()?;
            rest = rest.get(extension as usize..)?;
        } else {
            let count = rest.try_get_i16().ok()?;
            self.has_end_marker = count == -1;
            for _ in 0..count {
                fields.push(match rest.try_get_i32().ok()? {
                    -1 => None,
                    length @ 0.. => Some(rest.split_off(..length as usize)?),
                    _ => return Some(Err(malformed("invalid field size"))),
                });
            }
        }
        let fields = fields.into_iter().map(|it| it.map(<[u8]>::to_vec)).collect();
        self.buffer.advance(self.buffer.len() - rest.len());
        Some(Ok(fields))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(format: CopyFormat, escape: u8) -> CopyOptions {
        let null = if format == CopyFormat::Csv { "" } else { "\\N" }.to_owned();
        CopyOptions { format, delimiter: b',', null, has_header: false, quote: b'"', escape }
    }

    fn read(bytes: &[u8], chunk: usize, options: &CopyOptions) -> Result<Vec<Fields>> {
        let (mut splitter, mut rows) = (Splitter::new(options), Vec::new());
        for data in bytes.chunks(chunk).map(Some).chain([None]) {
            splitter.push(data);
            while let Some(row) = splitter.next()? {
                rows.push(row);
            }
        }
        Ok(rows)
    }

    #[test]
    fn lines_are_read_as_they_were_written_wherever_the_messages_end() {
        let random = env::Random::seeded(1);
        let letter = |_| char::from(b"\\\"\r\n,.Nx1"[random.below(9) as usize]);
        let field = |_| random.chance(5, 6).then(|| (0..random.below(4)).map(letter).collect());
        let rows: Vec<Vec<Option<String>>> =
            (0..3_000).map(|_| (0..=random.below(2)).map(field).collect()).collect();
        let expected: Vec<Fields> = rows
            .iter()
            .map(|row| row.iter().map(|it| it.clone().map(Vec::from)).collect())
            .collect();
        for (format, escape) in
            [(CopyFormat::Text, b'"'), (CopyFormat::Csv, b'"'), (CopyFormat::Csv, b'\\')]
        {
            let options = options(format, escape);
            let bytes: Vec<_> = rows.iter().flat_map(|row| lines::write(row, &options)).collect();
            for chunk in [1, 7, bytes.len()] {
                assert_eq!(read(&bytes, chunk, &options).unwrap(), expected);
            }
        }
    }

    #[test]
    fn arbitrary_input_has_one_meaning() {
        let random = env::Random::seeded(2);
        for _ in 0..20_000 {
            let format =
                [CopyFormat::Text, CopyFormat::Csv, CopyFormat::Binary][random.below(3) as usize];
            let (mut bytes, alphabet) = match format {
                CopyFormat::Binary => ([SIGNATURE, &[0; 8]].concat(), b"\0\0\0\0\0\x01\xff\xff"),
                _ => (Vec::new(), b"\\\"\r\n,.x7"),
            };
            bytes.extend((0..random.below(12)).map(|_| alphabet[random.below(8) as usize]));
            let options = options(format, b'\\');
            assert_eq!(read(&bytes, 1, &options), read(&bytes, 100, &options), "{bytes:?}");
        }
    }
}
