//! The loop of one connection.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use env::{Instant, SocketReader, SocketWriter, panic_message};
use tokio::sync::futures::OwnedNotified;
use tokio::time::Sleep;

use crate::counters::Counters;
use crate::end::End;
use crate::foreign::recognize;
use crate::handler::{Call, Connection, Outcome, Reply, Waiting};
use crate::input::{Front, Head, Input, PREFIX};
use crate::memory::Held;
use crate::open_connections::{Member, Registration};
use crate::output::Output;
use crate::server::Shared;
use crate::times::{Leaving, Timeline};
use crate::turn::{REQUESTS_PER_TURN, Turn};
use crate::unordered::{UNCHARGED_BYTES, Unordered};
use crate::wakes::Wakes;

/// The capacity that an idle connection keeps for requests whose replies are being sent.
const KEPT_LEAVING: usize = 4;
/// Bytes of buffered replies at which they are sent before more requests are handled.
const OUTPUT_BATCH: usize = 64 * 1024;
/// Replies held back for batching. A producer has five requests in flight, and must not stall.
const HELD_REPLIES_MAX: usize = 2;
/// Replies are not held back for a request larger than this.
const HELD_FOR_BYTES_MAX: usize = 256 * 1024;

/// A connection with all its state. Dropping it closes the connection.
pub(crate) struct Served {
    pub(crate) reader: SocketReader,
    pub(crate) writer: SocketWriter,
    pub(crate) context: Arc<Connection>,
    shared: Arc<Shared>,
    registration: Registration,
    input: Input,
    output: Output,
    requests: VecDeque<Request>,
    wakes: Wakes,
    unordered: Unordered,
    /// Requests whose replies are in the output, or had none.
    leaving: Vec<Leaving>,
    turn: Turn,
    /// When bytes were last received.
    arrived: Instant,
    /// The cached time of this turn, refreshed after work that takes time: reading the clock is a
    /// large part of the cost of a request.
    now: Option<Instant>,
    /// Bytes of memory in replies that wait for their turn.
    parked: usize,
    /// The last request must complete before the next one is handled.
    exclusive: bool,
    held: Held,
    /// The request at the front of the input, and the bytes that it was charged.
    reading: Option<(Head, u32)>,
    seen_first: bool,
    /// No request is handled before this mute ends.
    muted: Option<Pin<Box<Sleep>>>,
    /// No request is handled before there is reply memory again.
    relief: Option<Pin<Box<OwnedNotified>>>,
    /// Bytes of replies currently charged to the shared budget.
    counted: usize,
    /// No more requests are handled: a reply closes the connection, or the input is invalid.
    sealed: bool,
    /// The reason to close once all earlier requests have completed.
    last: Option<End>,
    /// The reason to close once the output is sent.
    closing: Option<End>,
}

/// A request whose reply is not in the output yet.
struct Request {
    state: State,
    charge: u32,
    line: Timeline,
}

enum State {
    Waiting(Waiting),
    Done(Reply),
}

/// The reason why no further request is handled now.
enum Stop {
    /// The input has no complete request.
    Starved,
    /// The connection waits for an event that will wake the task.
    Blocked,
    /// Replies have to be sent first.
    OutputFull,
    /// It is the turn of other connections.
    TurnOver,
}

/// What the client has to do before the connection can make progress.
enum Owed {
    /// Read its replies. No request is read meanwhile.
    Taking,
    /// Send the rest of a request.
    Sending,
}

impl Served {
    pub(crate) fn new(
        (reader, writer): (SocketReader, SocketWriter),
        context: Arc<Connection>,
        shared: Arc<Shared>,
        registration: Registration,
    ) -> Self {
        let held = Held::new(Arc::clone(&shared.requests));
        registration.counters().connections_opened.add(1);
        let arrived = shared.env.now();
        Self {
            reader,
            writer,
            context,
            shared,
            registration,
            input: Input::default(),
            output: Output::default(),
            requests: VecDeque::new(),
            wakes: Wakes::default(),
            unordered: Unordered::default(),
            leaving: Vec::new(),
            turn: Turn::default(),
            arrived,
            now: None,
            parked: 0,
            exclusive: false,
            held,
            reading: None,
            seen_first: false,
            muted: None,
            relief: None,
            counted: 0,
            sealed: false,
            last: None,
            closing: None,
        }
    }

    /// Serves the connection until it closes; returns the reason.
    pub(crate) async fn serve(&mut self) -> End {
        poll_fn(|cx| {
            // The connection is not used again after a panic.
            catch_unwind(AssertUnwindSafe(|| self.poll(cx)))
                .unwrap_or_else(|panic| Poll::Ready(End::Panic(panic_message(&*panic))))
        })
        .await
    }

    /// Serves the connection until it is authenticated; returns the reason if it closes first.
    pub(crate) async fn serve_until(&mut self, is_known: impl Fn() -> bool) -> Option<End> {
        let mut serving = std::pin::pin!(self.serve());
        poll_fn(|cx| match serving.as_mut().poll(cx) {
            Poll::Ready(end) => Poll::Ready(Some(end)),
            Poll::Pending if is_known() => Poll::Ready(None),
            Poll::Pending => Poll::Pending,
        })
        .await
    }

    pub(crate) fn member(&self) -> &Arc<Member> {
        &self.registration.member
    }

    pub(crate) fn counters(&self) -> &Counters {
        self.registration.counters()
    }

    /// One turn: does everything that is possible now, then sleeps until the socket, a waiting
    /// request or free memory wakes the task.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<End> {
        self.now = None;
        self.turn = Turn::default();
        self.registration.member.is_polled.store(true, Ordering::Relaxed);
        let mut waiting_polled = false;
        loop {
            if self.output.is_empty() && !waiting_polled {
                self.poll_waiting(cx);
                self.poll_unordered(cx);
                waiting_polled = true;
            }
            let stop = self.take_requests(cx);
            if matches!(stop, Stop::Starved) && self.may_hold_replies() {
                match self.poll_read(cx) {
                    Poll::Ready(Ok(1..)) => continue,
                    Poll::Ready(Err(error)) => return Poll::Ready(End::Io(error)),
                    Poll::Ready(Ok(0)) | Poll::Pending => {}
                }
            }
            match self.poll_send(cx) {
                Poll::Ready(Ok(())) => self.note_sent(),
                Poll::Ready(Err(error)) => return Poll::Ready(End::Io(error)),
                Poll::Pending => return self.sleep(Some(Owed::Taking)),
            }
            if self.requests.is_empty() && self.closing.is_none() {
                self.closing = self.last.take();
            }
            if let Some(end) = self.closing.take() {
                return Poll::Ready(end);
            }
            if !waiting_polled {
                continue;
            }
            match stop {
                Stop::Blocked => return self.sleep(None),
                Stop::OutputFull if self.turn.may_transfer() => {}
                Stop::Starved if self.turn.may_transfer() => match self.poll_read(cx) {
                    Poll::Ready(Ok(0)) => return Poll::Ready(End::ByPeer),
                    Poll::Ready(Ok(_)) => {}
                    Poll::Ready(Err(error)) => return Poll::Ready(End::Io(error)),
                    Poll::Pending => {
                        return self.sleep(self.reading.map(|_| Owed::Sending));
                    }
                },
                Stop::TurnOver | Stop::OutputFull | Stop::Starved => {
                    cx.waker().wake_by_ref();
                    return self.sleep(None);
                }
            }
        }
    }

    /// Whether to batch the replies with that of a partly read request, if the socket has the rest
    /// of it. Each send wakes the client, which costs about a fifth of a produce request.
    fn may_hold_replies(&self) -> bool {
        !self.output.is_empty()
            && self.leaving.len() <= HELD_REPLIES_MAX
            && self.reading.is_some_and(|(head, _)| head.length <= HELD_FOR_BYTES_MAX)
    }

    /// Ends a turn, and records the memory that the connection holds while it waits.
    fn sleep(&mut self, owed: Option<Owed>) -> Poll<End> {
        let has_requests = !self.requests.is_empty() || !self.unordered.is_empty();
        let waits = has_requests || self.muted.is_some() || self.held.is_waiting();
        let member = &self.registration.member;
        member.waiting.store(waits, Ordering::Relaxed);
        let memory = self.output.memory() + self.parked;
        let (requests_held, replies_held) = match owed {
            Some(Owed::Taking) => (self.held.bytes(), memory),
            Some(Owed::Sending) => (self.held.bytes(), 0),
            None => (0, 0),
        };
        member.requests_held.store(requests_held, Ordering::Relaxed);
        member.replies_held.store(replies_held, Ordering::Relaxed);
        member.is_polled.store(false, Ordering::Relaxed);
        self.count(memory);
        Poll::Pending
    }

    /// Charges unsent replies to the shared budget. Replies sent at once never touch it.
    fn count(&mut self, memory: usize) {
        if memory != self.counted {
            self.shared.replies.change(self.counted, memory);
            self.counted = memory;
        }
    }

    /// Passes complete requests to the handler; returns the reason for stopping.
    fn take_requests(&mut self, cx: &mut Context<'_>) -> Stop {
        loop {
            if self.output.memory() >= OUTPUT_BATCH || self.output.has_file() {
                return Stop::OutputFull;
            }
            if !self.turn.may_handle() {
                return Stop::TurnOver;
            }
            if self.sealed || self.is_full() || self.is_muted(cx) || self.lacks_reply_memory(cx) {
                return Stop::Blocked;
            }
            match self.next_request(cx) {
                Ok(Some((head, frame, charge))) => {
                    self.turn.requests += 1;
                    self.call(cx, head, frame, charge);
                }
                Ok(None) if self.held.is_waiting() => return Stop::Blocked,
                Ok(None) => return Stop::Starved,
                Err(end) => {
                    self.sealed = true;
                    self.last = Some(end);
                }
            }
        }
    }

    /// Whether the next request has to wait for those before it.
    fn is_full(&mut self) -> bool {
        self.exclusive &= !self.requests.is_empty();
        let pending_max = self.shared.limits.pending_requests_max.max(1);
        self.exclusive
            || self.requests.len() >= pending_max
            || self.parked >= OUTPUT_BATCH
            || self.unordered.is_full()
    }

    /// Takes the request at the front of the input, if it is complete and has its memory permit.
    fn next_request(&mut self, cx: &mut Context<'_>) -> Result<Option<(Head, Bytes, u32)>, End> {
        let (head, charge) = match self.reading {
            Some(reading) => reading,
            None => {
                let Some(head) = self.next_head()? else {
                    return Ok(None);
                };
                let handler = &self.shared.handler;
                let max = handler.request_bytes_max(&self.context, head.api_key);
                if head.length > max {
                    return Err(End::TooLong { api_key: head.api_key, length: head.length, max });
                }
                let estimate = handler.estimate(head.api_key, head.api_version, head.length);
                let was_waiting = self.held.is_waiting();
                match self.held.poll_take(cx, (PREFIX + head.length).saturating_add(estimate)) {
                    Poll::Ready(charge) => (head, charge),
                    Poll::Pending => {
                        if !was_waiting {
                            self.counters().memory_waits.add(1);
                        }
                        return Ok(None);
                    }
                }
            }
        };
        match self.input.cut(head.length) {
            Some(frame) => {
                self.reading = None;
                Ok(Some((head, frame, charge)))
            }
            None => {
                self.reading = Some((head, charge));
                Ok(None)
            }
        }
    }

    fn next_head(&mut self) -> Result<Option<Head>, End> {
        if !self.seen_first
            && let Some(prefix) = self.input.prefix()
        {
            if let Some(foreign) = recognize(prefix) {
                return Err(End::Foreign(foreign));
            }
            self.seen_first = true;
        }
        match self.input.front(self.shared.limits.request_bytes_max) {
            Front::Incomplete => Ok(None),
            Front::Head(head) => Ok(Some(head)),
            Front::BadLength(length) => Err(End::BadLength(length)),
        }
    }

    fn call(&mut self, cx: &mut Context<'_>, head: Head, frame: Bytes, charge: u32) {
        self.counters().requests.add(1);
        let (called, arrived, Head { api_key, api_version, .. }) =
            (self.time(), self.arrived, head);
        let line =
            |now| Timeline { api_key, api_version, arrived, called, parked: now, answered: now };
        let state = match self.shared.handler.call(&self.context, frame) {
            Call::Ready(reply) => State::Done(reply),
            Call::Pending(waiting) => self.first_poll(cx, waiting),
            Call::Exclusive(waiting) => {
                self.exclusive = true;
                self.first_poll(cx, waiting)
            }
            Call::Unordered(waiting) => {
                let kept = charge.saturating_sub(UNCHARGED_BYTES);
                self.held.give(charge - kept);
                self.unordered.push(waiting, kept, line(called));
                self.now = None;
                return self.poll_unordered(cx);
            }
        };
        let now = self.tick();
        let line = line(now);
        match state {
            State::Done(reply) if self.requests.is_empty() => {
                self.sealed |= reply.is_close();
                self.finish(reply, charge, line, now);
            }
            State::Done(reply) => {
                self.park(&reply);
                self.requests.push_back(Request { state: State::Done(reply), charge, line });
            }
            waiting @ State::Waiting(_) => {
                self.requests.push_back(Request { state: waiting, charge, line });
            }
        }
    }

    fn first_poll(&mut self, cx: &Context<'_>, mut waiting: Waiting) -> State {
        match self.wakes.poll(cx, &mut waiting) {
            Poll::Ready(reply) => State::Done(reply),
            Poll::Pending => State::Waiting(waiting),
        }
    }

    /// Stores a reply that is ready before its turn.
    fn park(&mut self, reply: &Reply) {
        self.sealed |= reply.is_close();
        self.parked += reply.memory();
    }

    /// Polls waiting requests, and moves replies whose turn has come to the output.
    fn poll_waiting(&mut self, cx: &Context<'_>) {
        if !self.wakes.take(cx) {
            return;
        }
        for index in 0..self.requests.len() {
            if let State::Waiting(waiting) = &mut self.requests[index].state
                && let Poll::Ready(reply) = self.wakes.poll(cx, waiting)
            {
                self.park(&reply);
                self.requests[index].state = State::Done(reply);
                self.requests[index].line.answered = self.tick();
            }
        }
        while self.closing.is_none()
            && let Some(Request { state: State::Done(_), .. }) = self.requests.front()
        {
            if let Some(Request { state: State::Done(reply), charge, line }) =
                self.requests.pop_front()
            {
                self.parked -= reply.memory();
                let now = self.time();
                self.finish(reply, charge, line, now);
            }
        }
    }

    /// Moves unordered replies that are ready to the output.
    fn poll_unordered(&mut self, cx: &mut Context<'_>) {
        for _ in 0..REQUESTS_PER_TURN {
            if self.closing.is_some() {
                return;
            }
            let Some((reply, charge, line)) = self.unordered.next_done(cx) else { return };
            self.sealed |= reply.is_close();
            let answered = self.tick();
            self.finish(reply, charge, Timeline { answered, ..line }, answered);
        }
        cx.waker().wake_by_ref();
    }

    /// Moves a reply whose turn has come to the output.
    fn finish(&mut self, reply: Reply, charge: u32, line: Timeline, turn: Instant) {
        self.held.give(charge);
        if self.leaving.len() == KEPT_LEAVING {
            self.leaving.reserve(REQUESTS_PER_TURN);
        }
        self.leaving.push(self.registration.shard.times.leave(line, &reply, turn));
        match reply.outcome {
            Outcome::Frame(frame) => {
                self.counters().replies.add(1);
                self.output.push(frame);
                if self.context.is_tunnel.load(Ordering::Relaxed) {
                    self.sealed = true;
                    self.closing = Some(End::Tunnel);
                }
            }
            Outcome::Nothing => {}
            Outcome::Last(frame, reason) => {
                self.counters().replies.add(1);
                self.output.push(frame);
                self.closing = Some(End::ByHandler(reason));
            }
            Outcome::Close(reason) => self.closing = Some(End::ByHandler(reason)),
        }
        if reply.mute > Duration::ZERO {
            let until = self.shared.env.now() + reply.mute;
            // An earlier request may have muted the connection for longer.
            if self.muted.as_ref().is_none_or(|muted| muted.deadline() < until) {
                self.muted = Some(Box::pin(self.shared.env.sleep_until(until)));
            }
        }
    }

    fn tick(&mut self) -> Instant {
        let now = self.shared.env.now();
        self.now = Some(now);
        now
    }

    /// The cached time of this turn; reads the clock if there is none.
    fn time(&mut self) -> Instant {
        match self.now {
            Some(now) => now,
            None => self.tick(),
        }
    }

    /// Records the times of requests whose replies were written to the socket.
    fn note_sent(&mut self) {
        if self.leaving.is_empty() {
            return;
        }
        let now = self.tick();
        let times = &self.registration.shard.times;
        self.leaving.iter().for_each(|leaving| times.record(leaving, now));
        if self.leaving.capacity() > KEPT_LEAVING {
            self.leaving = Vec::new();
        } else {
            self.leaving.clear()
        }
    }

    fn is_muted(&mut self, cx: &mut Context<'_>) -> bool {
        if let Some(sleep) = &mut self.muted {
            if sleep.as_mut().poll(cx).is_pending() {
                return true;
            }
            self.muted = None;
        }
        false
    }

    fn lacks_reply_memory(&mut self, cx: &mut Context<'_>) -> bool {
        let replies = &self.shared.replies;
        while replies.is_exceeded() {
            match &mut self.relief {
                Some(relief) => {
                    if relief.as_mut().poll(cx).is_pending() {
                        return true;
                    }
                    self.relief = None;
                }
                None => {
                    let mut relief = Box::pin(Arc::clone(replies.relieved()).notified_owned());
                    // Register before rechecking the budget, so that no notification is missed.
                    relief.as_mut().enable();
                    self.relief = Some(relief);
                }
            }
        }
        self.relief = None;
        false
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.output.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let began = self.stopwatch();
        let (member, counters) = (&self.registration.member, self.registration.counters());
        let sent = self.output.poll_send(cx, &mut self.writer, &mut self.turn, |count| {
            member.moved.add(count as u64);
            counters.bytes_out.add(count as u64);
        });
        self.add_transfer(began);
        sent
    }

    /// The current time, if transfer times are measured.
    fn stopwatch(&self) -> Option<Instant> {
        self.context.transfers.is_measured().then(|| self.shared.env.now())
    }

    fn add_transfer(&self, began: Option<Instant>) {
        if let Some(began) = began {
            let took = self.shared.env.now().saturating_duration_since(began);
            self.context.transfers.add(took);
        }
    }

    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let length = self.reading.map(|(head, _)| head.length);
        let began = self.stopwatch();
        let read = self.input.poll_read(cx, &mut self.reader, length);
        self.add_transfer(began);
        if let Poll::Ready(Ok(count)) = read {
            self.registration.member.moved.add(count as u64);
            self.turn.bytes += count;
            self.counters().bytes_in.add(count as u64);
            self.arrived = self.tick();
        }
        read
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        self.count(0);
        self.requests.clear();
        self.unordered = Unordered::default();
        self.counters().connections_closed.add(1);
        self.shared.handler.disconnected(&self.context);
    }
}
