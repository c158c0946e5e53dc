//! Controls the whole screen of the terminal and reads keys.

use std::io::{self, IsTerminal, Read, Write};

use env::{Blocking, Env};
use rustix::termios::{self, LocalModes, OptionalActions, Termios};

/// A separate screen. The previous content of the terminal returns when this is dropped.
pub(super) struct Screen {
    before: Termios,
}

const OPEN: &str = "\x1b[?1049h\x1b[?25l";
const CLOSE: &str = "\x1b[?25h\x1b[?1049l";

impl Screen {
    /// Tells whether there is a terminal with a keyboard.
    pub(super) fn is_there() -> bool {
        io::stdout().is_terminal() && io::stdin().is_terminal()
    }

    /// Opens the screen.
    ///
    /// # Errors
    /// The terminal does not support it.
    pub(super) fn open() -> io::Result<Self> {
        let before = termios::tcgetattr(io::stdin())?;
        let mut keys = before.clone();
        // Keys arrive one by one and are not shown. Ctrl-C keeps its meaning.
        keys.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        termios::tcsetattr(io::stdin(), OptionalActions::Now, &keys)?;
        let screen = Self { before };
        screen.write(OPEN)?;
        Ok(screen)
    }

    /// Returns the numbers of columns and rows.
    pub(super) fn size(&self) -> (usize, usize) {
        match termios::tcgetwinsize(io::stdout()) {
            Ok(size) if size.ws_col > 0 && size.ws_row > 0 => {
                (size.ws_col.into(), size.ws_row.into())
            }
            _ => (80, 24),
        }
    }

    /// Replaces the content of the screen with one write, so that it does not flicker.
    ///
    /// # Errors
    /// The terminal is closed.
    pub(super) fn show(&mut self, lines: &[String]) -> io::Result<()> {
        let mut text = String::from("\x1b[H");
        text += &lines.join("\x1b[K\r\n");
        text += "\x1b[K\x1b[J";
        self.write(&text)
    }

    fn write(&self, text: &str) -> io::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes())?;
        out.flush()
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // If the terminal is closed, there is nothing to restore.
        let _ = self.write(CLOSE);
        let _ = termios::tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

/// Reads the keys that the user presses.
pub(super) struct Keys {
    env: Env,
    next: Blocking<Option<u8>>,
}

impl Keys {
    pub(super) fn new(env: &Env) -> Self {
        Self { env: env.clone(), next: env.blocking(read) }
    }

    /// Returns the next key; `None` if the input has ended. The future can be dropped while it
    /// waits.
    pub(super) async fn next(&mut self) -> Option<u8> {
        let key = (&mut self.next).await;
        self.next = self.env.blocking(read);
        key
    }
}

fn read() -> Option<u8> {
    let mut key = [0];
    match io::stdin().read(&mut key) {
        Ok(1..) => Some(key[0]),
        _ => None,
    }
}
