//! Reads frames from a socket, and writes to it from a task that also sends heartbeats.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use amqp_codec::{Frame, Method, put_content, put_heartbeat, put_method};
use amqp_core::Message;
use bytes::BytesMut;
use env::{Env, Instant, SocketReader, SocketWriter, Task};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::mailbox::Mailbox;
use crate::error::Result;

/// The buffer follows the size of the last read, so that idle connections hold little.
const READ_BYTES_MIN: usize = 4 << 10;
const READ_BYTES_MAX: usize = 256 << 10;
/// No further deliveries are encoded while this much waits for the socket.
const BACKLOG_BYTES: usize = 1 << 20;

pub(super) struct Input {
    reader: SocketReader,
    pub(super) buffer: BytesMut,
    read_bytes: usize,
    pub(super) frame_max: usize,
}

impl Input {
    pub(super) fn new(reader: SocketReader, frame_max: usize) -> Self {
        Self { reader, buffer: BytesMut::new(), read_bytes: READ_BYTES_MIN, frame_max }
    }

    /// Reads more bytes. Returns false at the end of the connection. It may be cancelled.
    pub(super) async fn fill(&mut self) -> bool {
        if self.buffer.capacity() - self.buffer.len() < self.read_bytes / 2 {
            self.buffer.reserve(self.read_bytes);
        }
        let count = self.reader.read(&mut self.buffer).await.unwrap_or(0);
        self.read_bytes = (4 * count).clamp(READ_BYTES_MIN, READ_BYTES_MAX);
        count > 0
    }

    /// Reads until the end of the connection.
    pub(super) async fn discard(&mut self) {
        while self.fill().await {
            self.buffer.clear();
        }
    }

    /// Whether the client sends so much that the next read will hardly wait, and so let others run.
    pub(super) fn is_busy(&self) -> bool {
        self.read_bytes == READ_BYTES_MAX
    }

    /// Whether bytes wait to be read. It does not wait.
    pub(super) async fn is_readable(&mut self) -> bool {
        poll_fn(|cx| Poll::Ready(self.reader.poll_readable(cx).is_ready())).await
    }

    pub(super) fn take(&mut self) -> Result<Option<Frame>> {
        Ok(Frame::take(&mut self.buffer, self.frame_max)?)
    }

    /// Returns the next frame; `None` at the end of the connection.
    pub(super) async fn next(&mut self) -> Result<Option<Frame>> {
        loop {
            match self.take()? {
                None if self.fill().await => {}
                frame => return Ok(frame),
            }
        }
    }
}

#[derive(Default)]
struct Shared {
    pending: Mutex<Vec<u8>>,
    /// The bytes that are pending or being written.
    unsent: AtomicUsize,
    heartbeat: Mutex<Option<Duration>>,
    is_closing: AtomicBool,
    wake: Notify,
}

/// Frames are collected until [`flush`](Self::flush).
pub(super) struct Output {
    pub(super) frames: Vec<u8>,
    pub(super) frame_max: usize,
    shared: Arc<Shared>,
    task: Task<()>,
}

impl Drop for Output {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Output {
    /// The mailbox is woken when a backlog has shrunk.
    pub(super) fn new(
        env: &Env,
        writer: SocketWriter,
        mailbox: &Arc<Mailbox>,
        frame_max: usize,
    ) -> Self {
        let shared = Arc::new(Shared::default());
        let writing = write(env.clone(), writer, Arc::clone(&shared), Arc::clone(mailbox));
        Self {
            frames: Vec::new(),
            frame_max,
            shared,
            task: env.spawn("amqp output", Box::pin(writing)),
        }
    }

    pub(super) fn method(&mut self, channel: u16, method: &Method<'_>) {
        put_method(&mut self.frames, channel, method);
    }

    pub(super) fn content(&mut self, channel: u16, method: &Method<'_>, message: &Message) {
        self.method(channel, method);
        put_content(&mut self.frames, channel, &message.properties, &message.body, self.frame_max);
    }

    /// Sends a heartbeat whenever nothing else was sent for `interval`.
    pub(super) fn send_heartbeats(&self, interval: Duration) {
        *self.shared.heartbeat.lock() = Some(interval);
        self.shared.wake.notify_one();
    }

    pub(super) fn unsent(&self) -> usize {
        self.frames.len() + self.shared.unsent.load(Relaxed)
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.unsent() >= BACKLOG_BYTES
    }

    /// Whether the socket has failed.
    pub(super) fn is_broken(&self) -> bool {
        self.task.is_finished()
    }

    pub(super) fn flush(&mut self) {
        if self.frames.is_empty() {
            return;
        }
        self.shared.unsent.fetch_add(self.frames.len(), Relaxed);
        let mut pending = self.shared.pending.lock();
        if pending.is_empty() {
            std::mem::swap(&mut *pending, &mut self.frames)
        } else {
            pending.extend_from_slice(&std::mem::take(&mut self.frames))
        }
        self.shared.wake.notify_one();
    }

    /// Sends what is left, until `deadline` at most.
    pub(super) async fn close(mut self, env: &Env, deadline: Instant) {
        self.flush();
        self.shared.is_closing.store(true, Relaxed);
        self.shared.wake.notify_one();
        tokio::select! {
            biased;
            _ = &mut self.task => {}
            () = env.sleep_until(deadline) => {}
        }
    }
}

async fn write(env: Env, mut writer: SocketWriter, shared: Arc<Shared>, mailbox: Arc<Mailbox>) {
    let mut last_write = env.now();
    let mut timer = Box::pin(env.sleep_until(last_write));
    let mut bytes = Vec::new();
    loop {
        std::mem::swap(&mut bytes, &mut shared.pending.lock());
        if bytes.is_empty() {
            if shared.is_closing.load(Relaxed) {
                return drop(writer.shutdown().await);
            }
            let interval = *shared.heartbeat.lock();
            tokio::select! {
                biased;
                () = shared.wake.notified() => continue,
                () = &mut timer, if interval.is_some() => {}
            }
            let due = last_write + interval.unwrap_or_default();
            if env.now() < due {
                timer.set(env.sleep_until(due));
                continue;
            }
            put_heartbeat(&mut bytes);
            shared.unsent.fetch_add(bytes.len(), Relaxed);
        }
        if writer.write_all(&bytes).await.is_err() {
            return;
        }
        last_write = env.now();
        if shared.unsent.fetch_sub(bytes.len(), Relaxed) >= BACKLOG_BYTES {
            mailbox.wake.notify_one();
        }
        // A buffer is kept for as long as it is well used.
        if bytes.capacity() > READ_BYTES_MIN.max(8 * bytes.len()).min(4 * BACKLOG_BYTES) {
            bytes = Vec::new();
        }
        bytes.clear();
    }
}
