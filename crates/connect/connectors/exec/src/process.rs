//! A running program, and the lines that go to it and come from it.

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::time::Duration;

use bytes::{Buf as _, Bytes, BytesMut};
use env::Env;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// A longer line ends the program.
pub(crate) const LINE_BYTES_MAX: usize = 8 << 20;
/// Bytes for which there is room when the program is read.
const CHUNK_BYTES: usize = 64 << 10;
/// How much of what a program says on its stream for errors is kept: the end.
const STDERR_BYTES_MAX: usize = 2_000;
/// How long a program may take to end after its output has.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long its last words are waited for: what it has started may hold that stream open.
const STDERR_TIMEOUT: Duration = Duration::from_millis(100);
/// What a program gets of this process's environment, where secrets may be.
const VARIABLES: [&str; 7] = ["PATH", "HOME", "LANG", "LC_ALL", "TMPDIR", "TZ", "SSL_CERT_FILE"];

pub(crate) struct Process {
    program: env::Program,
    /// What the program has not read yet.
    outgoing: BytesMut,
    /// What it has written and nobody has looked at.
    incoming: BytesMut,
    /// How many bytes of it have no end of a line.
    searched: usize,
    has_errors: bool,
    has_printed: bool,
    /// The last that it said on its stream for errors.
    words: Vec<u8>,
}

/// How a program ended.
pub(crate) struct End {
    /// Whether it says itself that all is good.
    pub(crate) is_good: bool,
    /// Its status and last words.
    pub(crate) reason: String,
}

impl Process {
    pub(crate) fn start(env: &Env, path: &Path) -> io::Result<Self> {
        let variables = VARIABLES.iter().filter_map(|name| Some((*name, std::env::var_os(name)?)));
        let variables: Vec<(&str, OsString)> = variables.collect();
        Ok(Process {
            program: env.run_program(path, &variables)?,
            outgoing: BytesMut::new(),
            incoming: BytesMut::new(),
            searched: 0,
            has_errors: true,
            has_printed: false,
            words: Vec::new(),
        })
    }

    /// Adds a line to those that the program gets while [`Process::lines`] waits.
    pub(crate) fn tell(&mut self, message: &Value) {
        self.tell_line(message.to_string().as_bytes());
    }

    pub(crate) fn tell_line(&mut self, line: &[u8]) {
        self.outgoing.extend_from_slice(line);
        self.outgoing.extend_from_slice(b"\n");
    }

    /// How many bytes the program has not read yet.
    pub(crate) fn unread(&self) -> usize {
        self.outgoing.len()
    }

    /// Waits for whole lines; `None` if there will be no more. Nothing is lost if this is dropped.
    ///
    /// # Errors
    /// A line is too long.
    pub(crate) async fn lines(&mut self) -> Result<Option<Bytes>, String> {
        loop {
            let fresh = &self.incoming[self.searched..];
            if let Some(at) = fresh.iter().rposition(|byte| *byte == b'\n') {
                let lines = self.incoming.split_to(self.searched + at + 1).freeze();
                self.searched = 0;
                let lines = self.without_stray(lines);
                if !lines.is_empty() {
                    return Ok(Some(lines));
                }
            }
            self.searched = self.incoming.len();
            if self.searched > LINE_BYTES_MAX {
                return Err(format!("wrote a line longer than {LINE_BYTES_MAX} bytes"));
            }
            if !self.exchange().await.unwrap_or(false) {
                return Ok(None);
            }
        }
    }

    /// Treats lines without a JSON object, which a stray `print` has written, as standard error.
    fn without_stray(&mut self, lines: Bytes) -> Bytes {
        let each = || lines.split_inclusive(|byte| *byte == b'\n');
        // Text without a line break may stand before a record, which must not vanish with it.
        let has_object = |line: &&[u8]| line.contains(&b'{');
        if each().all(|line| has_object(&line)) {
            return lines;
        }
        let (kept, stray): (Vec<_>, Vec<_>) = each().partition(has_object);
        let stray = stray.concat();
        if !stray.trim_ascii().is_empty() && !std::mem::replace(&mut self.has_printed, true) {
            tracing::warn!("a custom connector prints lines without JSON, which are ignored");
        }
        self.words.extend(stray);
        self.trim_words();
        kept.concat().into()
    }

    fn trim_words(&mut self) {
        let extra = self.words.len().saturating_sub(STDERR_BYTES_MAX);
        self.words.drain(..extra);
    }

    /// Moves bytes on whichever stream is ready. Returns whether the output is still open. The order
    /// is random, so that a flood on one stream holds up no other.
    async fn exchange(&mut self) -> io::Result<bool> {
        let env::Program { input, output, errors, .. } = &mut self.program;
        self.incoming.reserve(CHUNK_BYTES);
        tokio::select! {
            read = output.read_buf(&mut self.incoming) => return read.map(|count| count > 0),
            count = write(input, &self.outgoing), if !self.outgoing.is_empty() => {
                self.outgoing.advance(count);
            }
            read = errors.read_buf(&mut self.words), if self.has_errors => {
                self.has_errors = read.is_ok_and(|count| count > 0);
                self.trim_words();
            }
        }
        Ok(true)
    }

    /// Waits until the program has ended, and kills it if that takes too long.
    pub(crate) async fn end(mut self) -> End {
        let words = async {
            while self.has_errors {
                let read = self.program.errors.read_buf(&mut self.words).await;
                self.has_errors = read.is_ok_and(|count| count > 0);
            }
        };
        _ = tokio::time::timeout(STDERR_TIMEOUT, words).await;
        let status = self.program.wait(EXIT_TIMEOUT).await;
        let how = match &status {
            Ok(status) => format!("ended with {status}"),
            Err(error) => error.to_string(),
        };
        let from = self.words.len().saturating_sub(STDERR_BYTES_MAX);
        let words = String::from_utf8_lossy(&self.words[from..]);
        let reason = match words.trim() {
            "" => how,
            words => format!("{how}; stderr: {words}"),
        };
        End { is_good: status.is_ok_and(|status| status.success()), reason }
    }

    /// Lets the program end. One that listens first gets what it has not read yet, and hears of the
    /// end by that of its input; others are asked to end.
    pub(crate) async fn stop(mut self, listens: bool) {
        match &mut self.program.input {
            Some(input) if listens => {
                _ = tokio::time::timeout(EXIT_TIMEOUT, input.write_all(&self.outgoing)).await;
            }
            _ => self.program.terminate(),
        }
        _ = self.program.wait(EXIT_TIMEOUT).await;
    }
}

/// Writes some of the bytes. A program that has closed its input gets none any more.
async fn write(input: &mut Option<impl AsyncWrite + Unpin>, bytes: &[u8]) -> usize {
    loop {
        match input {
            None => std::future::pending().await,
            Some(open) => match open.write(bytes).await {
                Ok(count) => return count,
                Err(_) => *input = None,
            },
        }
    }
}
