//! Splits CSV text into rows and fields. Unlike the usual libraries it rejects broken quoting, which
//! would otherwise move data into other fields or swallow the rest of the file.

use std::io::BufRead;

use crate::records::RECORD_BYTES_MAX;

/// A buffer up to this size holds a whole file; a longer one may end inside a row.
const SAMPLE_BYTES_WHOLE: usize = 32 << 10;

#[derive(Clone, Copy, Debug)]
pub(super) struct Syntax {
    pub(super) separator: u8,
    pub(super) quote: u8,
    /// Escapes a quote or itself. Doubled quotes are always understood.
    pub(super) escape: Option<u8>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    bytes: Vec<u8>,
    /// For each field, where it ends and whether it was quoted.
    fields: Vec<(usize, bool)>,
    /// The line on which the row starts.
    pub(super) line: u64,
}

impl Row {
    pub(super) fn len(&self) -> usize {
        self.fields.len()
    }

    /// Returns a field and whether it was quoted.
    pub(super) fn get(&self, at: usize) -> Option<(&[u8], bool)> {
        let (end, is_quoted) = *self.fields.get(at)?;
        let start = at.checked_sub(1).map_or(0, |before| self.fields[before].0);
        Some((&self.bytes[start..end], is_quoted))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        (0..self.len()).filter_map(|at| Some(self.get(at)?.0))
    }

    /// The number of fields with more than white space.
    pub(super) fn filled(&self) -> usize {
        self.iter().filter(|field| !field.trim_ascii().is_empty()).count()
    }

    /// An empty line, or an empty row as spreadsheets save it, with all its separators.
    pub(super) fn is_blank(&self) -> bool {
        self.bytes.trim_ascii().is_empty()
    }

    fn field_start(&self) -> usize {
        self.fields.last().map_or(0, |(end, _)| *end)
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum RowError {
    #[error("line {0}: a quoted field is not closed")]
    Unclosed(u64),
    #[error("line {0}: text follows a closing quote; a quote inside a field must be doubled")]
    AfterQuote(u64),
    #[error("line {0}: text follows \\\"; if that is an escaped quote, set csv.escape.char=92")]
    Backslash(u64),
    #[error("line {0}: a row is larger than {RECORD_BYTES_MAX} bytes; check for an unclosed quote")]
    TooLarge(u64),
    #[error("line {0}: {1}")]
    Io(u64, String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Bare,
    Quoted,
    /// After a quote in a quoted field: its end, or half of a doubled quote.
    Quote,
    /// After the closing quote and blanks.
    Closed,
    Escape {
        in_quotes: bool,
    },
}

pub(super) struct Rows<R> {
    pub(super) input: R,
    lines: Lines,
    pub(super) syntax: Syntax,
}

/// Counts lines that end with LF, CRLF or CR.
struct Lines {
    current: u64,
    after_cr: bool,
}

impl Lines {
    /// Returns false for the LF of a CRLF.
    fn count(&mut self, byte: u8) -> bool {
        let is_rest = std::mem::replace(&mut self.after_cr, byte == b'\r') && byte == b'\n';
        self.current += u64::from(matches!(byte, b'\r' | b'\n') && !is_rest);
        !is_rest
    }
}

impl<R: BufRead> Rows<R> {
    pub(super) fn new(input: R, syntax: Syntax) -> Self {
        Rows { input, lines: Lines { current: 1, after_cr: false }, syntax }
    }

    /// The buffered text that has not been read yet.
    pub(super) fn peek(&mut self) -> Result<&[u8], RowError> {
        self.input.fill_buf().map_err(|error| RowError::Io(self.lines.current, error.to_string()))
    }

    /// The whole lines of [`Rows::peek`], or all of it if the text ends there.
    pub(super) fn sample(&mut self) -> Result<&[u8], RowError> {
        let after_cr = self.lines.after_cr;
        let text = self.peek()?;
        let text = text.strip_prefix(b"\n").filter(|_| after_cr).unwrap_or(text);
        let last = text.iter().rposition(|byte| matches!(byte, b'\r' | b'\n'));
        Ok(last.filter(|_| text.len() > SAMPLE_BYTES_WHOLE).map_or(text, |end| &text[..=end]))
    }

    /// Skips physical lines, whatever quotes they contain.
    pub(super) fn skip_lines(&mut self, count: u64) -> Result<(), RowError> {
        let target = self.lines.current + count;
        while self.lines.current < target {
            let Some(&byte) = self.peek()?.first() else { break };
            self.lines.count(byte);
            self.input.consume(1);
        }
        Ok(())
    }

    /// Reads the next row; false at the end of the text.
    pub(super) fn read(&mut self, row: &mut Row) -> Result<bool, RowError> {
        row.bytes.clear();
        row.fields.clear();
        row.line = self.lines.current;
        let mut state = State::Bare;
        while !self.peek()?.is_empty() {
            let piece = self.input.fill_buf().unwrap_or_default();
            let (mut taken, mut is_done) = (0, false);
            while !is_done {
                let text = self.syntax.plain_text(state, &piece[taken..]);
                row.bytes.extend_from_slice(text);
                self.lines.after_cr &= text.is_empty();
                taken += text.len();
                let Some(&byte) = piece.get(taken) else { break };
                taken += 1;
                let line = self.lines.current;
                if self.lines.count(byte) || state != State::Bare {
                    is_done = self.syntax.step(&mut state, row, byte, line)?;
                }
            }
            self.input.consume(taken);
            if row.bytes.len() + row.fields.len() > RECORD_BYTES_MAX {
                return Err(RowError::TooLarge(row.line));
            }
            if is_done {
                return Ok(true);
            }
        }
        match state {
            State::Quoted | State::Escape { in_quotes: true } => Err(RowError::Unclosed(row.line)),
            State::Bare if row.bytes.is_empty() && row.fields.is_empty() => Ok(false),
            _ => self.syntax.step(&mut state, row, b'\n', row.line),
        }
    }
}

impl Syntax {
    /// Returns the start of `rest` that only belongs to the current field, and needs no [step](Self::step).
    fn plain_text(self, state: State, rest: &[u8]) -> &[u8] {
        let separator = match state {
            State::Bare => self.separator,
            State::Quoted => self.quote,
            _ => return &[],
        };
        let special = [separator, self.quote, self.escape.unwrap_or(self.quote), b'\r', b'\n'];
        let is_special = |byte: &u8| special.iter().fold(false, |found, it| found | (it == byte));
        // Without an early exit, the compiler compares a whole block at once.
        let is_plain =
            |block: &&[u8; 16]| !block.iter().fold(false, |found, it| found | is_special(it));
        let skipped = 16 * rest.as_chunks().0.iter().take_while(is_plain).count();
        let length = rest[skipped..].iter().position(is_special);
        length.map_or(rest, |length| &rest[..skipped + length])
    }

    /// Takes one byte, and returns whether it ends the row.
    fn step(self, state: &mut State, row: &mut Row, byte: u8, line: u64) -> Result<bool, RowError> {
        let is_escape = Some(byte) == self.escape && byte != self.quote;
        match *state {
            State::Escape { in_quotes } => {
                *state = if in_quotes { State::Quoted } else { State::Bare };
                if is_escape || byte == self.quote {
                    row.bytes.push(byte);
                } else {
                    row.bytes.extend(self.escape);
                    return self.step(state, row, byte, line);
                }
            }
            State::Bare | State::Quoted if is_escape => {
                *state = State::Escape { in_quotes: *state == State::Quoted };
            }
            State::Quoted if byte == self.quote => *state = State::Quote,
            State::Quoted => row.bytes.push(byte),
            _ if byte == self.separator || matches!(byte, b'\r' | b'\n') => {
                row.fields.push((row.bytes.len(), *state != State::Bare));
                *state = State::Bare;
                return Ok(byte != self.separator);
            }
            State::Quote if byte == self.quote => {
                row.bytes.push(byte);
                *state = State::Quoted;
            }
            State::Quote | State::Closed if matches!(byte, b' ' | b'\t') => *state = State::Closed,
            State::Quote | State::Closed if self.escape.is_none() && row.bytes.ends_with(b"\\") => {
                return Err(RowError::Backslash(line));
            }
            State::Quote | State::Closed => return Err(RowError::AfterQuote(line)),
            // Blanks may precede an opening quote; elsewhere in a field a quote is text, as in 5".
            State::Bare
                if byte == self.quote && row.bytes[row.field_start()..].trim_ascii().is_empty() =>
            {
                row.bytes.truncate(row.field_start());
                *state = State::Quoted;
            }
            State::Bare => row.bytes.push(byte),
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use std::io::BufReader;

    use super::*;

    fn read(text: &[u8], escape: Option<u8>, piece: usize) -> Result<Vec<Vec<Vec<u8>>>, RowError> {
        let syntax = Syntax { separator: b',', quote: b'"', escape };
        let mut rows = Rows::new(BufReader::with_capacity(piece, text), syntax);
        let (mut row, mut all) = (Row::default(), Vec::new());
        while rows.read(&mut row)? {
            all.push(row.iter().map(<[u8]>::to_vec).collect());
        }
        Ok(all)
    }

    #[test]
    fn any_fields_survive_quoting_and_any_text_is_read_alike_in_pieces() {
        let mut state = 1_u64;
        let mut text = |length: usize| -> Vec<u8> {
            let byte = |_| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                b"a \",\\\r\n"[(state >> 33) as usize % 7]
            };
            (0..length).map(byte).collect()
        };
        for round in 0..2_000 {
            let fields = vec![text(round % 5), text(3)];
            let quoted = |field: &[u8]| String::from_utf8_lossy(field).replace('"', "\"\"");
            let line = format!("\"{}\",\"{}\"\r\n", quoted(&fields[0]), quoted(&fields[1]));
            assert_eq!(read(line.repeat(2).as_bytes(), None, 3), Ok(vec![fields; 2]));
            let (noise, escape) = (text(12), (round % 2 == 0).then_some(b'\\'));
            assert_eq!(read(&noise, escape, 1), read(&noise, escape, 64));
            let long = [text(2), vec![b'a'; round % 40], noise].concat();
            assert_eq!(read(&long, escape, 1), read(&long, escape, 64));
        }
    }
}
