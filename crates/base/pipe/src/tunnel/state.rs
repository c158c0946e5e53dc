//! The channels of a tunnel, and the frames that wait for its socket.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};

use super::frame::{Event, Kind, Violation, header};

/// The bytes of one channel that can be on their way or unread. Nothing else limits their memory.
pub(super) const WINDOW_BYTES: usize = 128 << 10;
/// A reader that has made room for the rest of a message gets up to this much credit more.
const EXTENSION_BYTES_MAX: usize = 2 << 20;
/// The largest frame. With this many bytes queued for the socket, a channel's writer waits.
const FRAME_BYTES_MAX: usize = 128 << 10;
/// The bounds of one write to the socket.
const BATCH_FRAMES_MAX: usize = 64;
pub(super) const BATCH_BYTES: usize = 128 << 10;
const CHANNELS_MAX: usize = 1 << 16;
/// Opening a channel queues frames that need no credit, so their number needs a bound of its own.
const QUEUED_FRAMES_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(super) struct State {
    channels: BTreeMap<u32, Channel>,
    /// Frames with their channels.
    output: VecDeque<(u32, Bytes)>,
    /// The tunnel's task, while there is no output.
    pump: Option<Waker>,
    woken: Vec<Waker>,
    last_id: u32,
    /// Whether a channel was opened since the last look for idleness.
    was_used: bool,
    is_retired: bool,
}

#[derive(Debug, Default)]
struct Channel {
    input: BytesMut,
    /// Bytes that the other side was allowed to send, and that are not read yet.
    granted: usize,
    /// Bytes that may be sent.
    credit: usize,
    /// Bytes in the tunnel's output.
    queued: usize,
    /// The other side has closed it, or the tunnel has ended.
    has_ended: bool,
    /// The channel's task, while it waits for input, and while it waits for room.
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Channel {
    fn new(credit: usize) -> Self {
        Self { granted: WINDOW_BYTES, credit, ..Self::default() }
    }

    fn end(&mut self, woken: &mut Vec<Waker>) {
        self.has_ended = true;
        woken.extend(self.reader.take().into_iter().chain(self.writer.take()));
    }
}

impl State {
    pub(super) fn take_woken(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.woken)
    }

    pub(super) fn takes_channels(&self) -> bool {
        !self.is_retired && self.last_id < u32::MAX && self.channels.len() < CHANNELS_MAX
    }

    pub(super) fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Returns the ID of a new channel, which has no credit until the other side accepts it.
    pub(super) fn open(&mut self) -> Option<u32> {
        if !self.takes_channels() {
            return None;
        }
        self.last_id += 1;
        self.was_used = true;
        self.channels.insert(self.last_id, Channel::new(0));
        self.signal(Kind::Open, self.last_id, WINDOW_BYTES);
        Some(self.last_id)
    }

    pub(super) fn close(&mut self, id: u32) {
        if self.channels.remove(&id).is_some_and(|channel| !channel.has_ended) {
            self.signal(Kind::Close, id, 0);
        }
    }

    /// Retires the tunnel if it has had no channel since the last call, and returns whether it has.
    pub(super) fn retire_if_idle(&mut self) -> bool {
        let is_idle = !std::mem::take(&mut self.was_used) && self.channels.is_empty();
        self.is_retired |= is_idle;
        is_idle
    }

    /// The socket is closed. What has arrived can still be read.
    pub(super) fn end(&mut self) {
        self.is_retired = true;
        self.output.clear();
        self.channels.values_mut().for_each(|channel| channel.end(&mut self.woken));
    }

    /// Applies what the other side has sent. Returns whether that has opened the channel.
    pub(super) fn receive(
        &mut self,
        id: u32,
        event: Event<'_>,
        accepts: bool,
    ) -> Result<bool, Violation> {
        match (event, self.channels.get_mut(&id)) {
            (Event::Open { credit }, None) if accepts && id > self.last_id => {
                return self.accept(id, credit);
            }
            (Event::Open { .. }, _) => return Err(Violation::Open(id)),
            // This side has closed the channel, and the other one does not know that yet.
            (_, None) => {}
            (Event::Credit(bytes), Some(channel)) => {
                channel.credit = channel.credit.saturating_add(bytes);
                self.woken.extend(channel.writer.take());
            }
            (Event::Data(data), Some(channel)) => {
                if channel.input.len() + data.len() > channel.granted {
                    return Err(Violation::Credit(id));
                }
                channel.input.extend_from_slice(data);
                self.woken.extend(channel.reader.take());
            }
            (Event::Close, Some(channel)) => channel.end(&mut self.woken),
        }
        Ok(false)
    }

    fn accept(&mut self, id: u32, credit: usize) -> Result<bool, Violation> {
        if self.output.len() >= QUEUED_FRAMES_MAX {
            return Err(Violation::Backlog);
        }
        self.last_id = id;
        if self.channels.len() >= CHANNELS_MAX {
            self.signal(Kind::Close, id, 0);
            return Ok(false);
        }
        self.was_used = true;
        self.channels.insert(id, Channel::new(credit));
        self.signal(Kind::Credit, id, WINDOW_BYTES);
        Ok(true)
    }

    pub(super) fn poll_readable(&mut self, id: u32, cx: &Context<'_>) -> Poll<()> {
        match self.channels.get_mut(&id) {
            Some(channel) if channel.input.is_empty() && !channel.has_ended => {
                channel.reader = Some(cx.waker().clone());
                Poll::Pending
            }
            _ => Poll::Ready(()),
        }
    }

    /// Takes up to `max` bytes of a channel's input.
    pub(super) fn read(&mut self, id: u32, max: usize) -> BytesMut {
        let Some(channel) = self.channels.get_mut(&id) else { return BytesMut::new() };
        let data = if max < channel.input.len() {
            channel.input.split_to(max)
        } else {
            std::mem::take(&mut channel.input)
        };
        channel.granted -= data.len();
        data
    }

    /// Renews the other side's credit, for a reader that waits for at least `missing` bytes.
    pub(super) fn grant(&mut self, id: u32, missing: usize) {
        let Some(channel) = self.channels.get_mut(&id) else { return };
        let wanted = WINDOW_BYTES + missing.min(EXTENSION_BYTES_MAX);
        let credit = wanted.saturating_sub(channel.granted);
        if credit >= WINDOW_BYTES / 2 && !channel.has_ended {
            channel.granted = wanted;
            self.signal(Kind::Credit, id, credit);
        }
    }

    /// Returns how many bytes the next frame of a channel may have; at least one.
    pub(super) fn poll_room(&mut self, id: u32, cx: &Context<'_>) -> Poll<io::Result<usize>> {
        let Some(channel) = self.channels.get_mut(&id).filter(|it| !it.has_ended) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        if channel.credit == 0 || channel.queued >= FRAME_BYTES_MAX {
            channel.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(Ok(channel.credit.min(FRAME_BYTES_MAX)))
    }

    /// Queues a frame with `count` bytes of data, for which there was room.
    pub(super) fn write(&mut self, id: u32, frame: Bytes, count: usize) {
        if let Some(channel) = self.channels.get_mut(&id).filter(|it| !it.has_ended) {
            channel.credit -= count;
            self.queue(id, frame);
        }
    }

    /// Takes the frames for the next write to the socket.
    pub(super) fn poll_output(&mut self, cx: &Context<'_>) -> Poll<Vec<Bytes>> {
        if self.output.is_empty() {
            self.pump = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let mut batch = Vec::new();
        let mut bytes = 0;
        while batch.len() < BATCH_FRAMES_MAX
            && bytes < BATCH_BYTES
            && let Some((id, frame)) = self.output.pop_front()
        {
            if let Some(channel) = self.channels.get_mut(&id) {
                channel.queued -= frame.len();
                self.woken.extend(channel.writer.take());
            }
            bytes += frame.len();
            batch.push(frame);
        }
        Poll::Ready(batch)
    }

    fn signal(&mut self, kind: Kind, id: u32, value: usize) {
        self.queue(id, Bytes::copy_from_slice(&header(kind, id, value)));
    }

    fn queue(&mut self, id: u32, frame: Bytes) {
        // IDs are not used again, so a channel that exists when a frame leaves existed when it came.
        if let Some(channel) = self.channels.get_mut(&id) {
            channel.queued += frame.len();
        }
        self.output.push_back((id, frame));
        self.woken.extend(self.pump.take());
    }
}
