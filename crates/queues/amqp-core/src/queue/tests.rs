//! Dispatch, limits and acknowledgements of both kinds of queue.

use std::cell::RefCell;
use std::rc::Rc;

use super::*;
use crate::Schedule;
use crate::arguments::{Overflow, Settings};
use crate::dead_letter::Reason;

/// The deliveries to all consumers, in order.
type Log = Rc<RefCell<Vec<(ConsumerId, Item)>>>;

struct Recorder(ConsumerId, Log);

impl Sink for Recorder {
    fn room(&self) -> usize {
        1_000
    }

    fn deliver(&self, item: Item) {
        self.1.borrow_mut().push((self.0, item));
    }
}

fn consumer(id: ConsumerId, prefetch: u16, priority: i64, log: &Log) -> Consumer<Recorder> {
    Consumer { id, prefetch, no_ack: false, priority, sink: Recorder(id, Rc::clone(log)) }
}

fn message(body: &'static str) -> Message {
    Message { body: body.into(), ..Message::default() }
}

fn memory(settings: Settings) -> MemoryQueue<Recorder> {
    MemoryQueue::new(settings, Budget::new(::budget::Account::unlimited(), 1 << 20))
}

fn bodies(dead: Vec<(Item, Reason)>) -> Vec<(bytes::Bytes, Reason)> {
    dead.into_iter().map(|(item, reason)| (item.message.body, reason)).collect()
}

fn at(offset: i64) -> Position {
    Position { level: Reverse(0), offset, origin: (0, 0) }
}

fn arrive(window: &mut Window<Recorder>, offsets: std::ops::Range<i64>) {
    offsets.for_each(|it| window.arrived(Item::acquired(at(it), message(""), 0), 0));
}

fn sent(window: &mut Window<Recorder>, now_ms: i64) -> Vec<(i64, Acknowledgement)> {
    window.advance(now_ms).map(|(position, kind)| (position.offset, kind)).collect()
}

fn delivered(log: &Log) -> Vec<i64> {
    log.take().iter().map(|(_, item)| item.position.offset).collect()
}

#[test]
fn consumers_take_turns_within_their_priority_and_prefetch() {
    let (mut queue, log) = (memory(Settings::default()), Log::default());
    for (id, prefetch, priority) in [(1, 0, 0), (2, 1, 0), (3, 2, 5), (4, 0, 0)] {
        queue.consumers.add(consumer(id, prefetch, priority, &log));
    }
    (0..8).for_each(|_| queue.publish(&message("m"), Schedule::default(), 0).unwrap());
    queue.advance(0);
    assert_eq!(log.take().iter().map(|(id, _)| *id).collect::<Vec<_>>(), [3, 3, 1, 2, 4, 1, 4, 1]);
}

#[test]
fn a_requeued_message_returns_to_its_place() {
    let mut queue = memory(Settings { max_priority: 5, ..Settings::default() });
    for (body, priority) in [("low", 0), ("first", 5), ("second", 200)] {
        queue.publish(&message(body), Schedule { priority, ..Schedule::default() }, 0).unwrap();
    }
    let first = queue.get(0).unwrap();
    queue.settle(None, first, Verdict::Requeue);
    let rest = std::iter::from_fn(|| queue.get(0)).map(|it| (it.message.body, it.deliveries));
    let expected = [("first".into(), 1), ("second".into(), 0), ("low".into(), 0)];
    assert_eq!(rest.collect::<Vec<(bytes::Bytes, u32)>>(), expected);
}

#[test]
fn messages_are_neither_early_nor_late() {
    let mut queue = memory(Settings { message_ttl_ms: Some(50), ..Settings::default() });
    queue
        .publish(&message("delayed"), Schedule { delay_ms: 30, ..Schedule::default() }, 0)
        .unwrap();
    let short = Schedule { ttl_ms: Some(10), ..Schedule::default() };
    queue.publish(&message("short"), short, 0).unwrap();
    assert_eq!((queue.advance(9).len(), queue.ready(), queue.deadline_ms()), (0, 1, Some(10)));
    assert_eq!(bodies(queue.advance(29)), [("short".into(), Reason::Expired)]);
    assert_eq!((queue.ready(), queue.advance(30).len(), queue.ready()), (0, 0, 1));
    assert_eq!(bodies(queue.advance(80)), [("delayed".into(), Reason::Expired)]);
}

#[test]
fn a_full_queue_drops_its_head_or_refuses() {
    let limited =
        |overflow| Settings { max_length_bytes: Some(4), overflow, ..Settings::default() };
    for (overflow, result, dead) in [
        (Overflow::DropHead, Ok(()), Some("old")),
        (Overflow::RejectPublish, Err(Refusal::LengthLimit), None),
        (Overflow::RejectPublishDlx, Err(Refusal::LengthLimit), Some("new")),
    ] {
        let mut queue = memory(limited(overflow));
        queue.publish(&message("old"), Schedule::default(), 0).unwrap();
        assert_eq!(queue.publish(&message("new"), Schedule::default(), 0), result);
        let dead = dead.map(|body| (body.into(), Reason::MaxLength));
        assert_eq!((bodies(queue.advance(0)), queue.ready()), (Vec::from_iter(dead), 1));
    }
}

#[test]
fn a_stalled_queue_leaves_memory_for_others() {
    let budget = Budget::new(::budget::Account::unlimited(), 100_000);
    let mut queues =
        [(); 2].map(|()| MemoryQueue::<Recorder>::new(Settings::default(), budget.clone()));
    while queues[0].publish(&message("m"), Schedule::default(), 0).is_ok() {}
    assert!((45_000..=51_000).contains(&budget.used()));
    assert_eq!(queues[1].publish(&message("m"), Schedule::default(), 0), Ok(()));
    drop(queues);
    assert_eq!(budget.used(), 0);
}

#[test]
fn a_window_holds_what_prefetch_allows_and_puts_back_the_rest() {
    let (mut window, log) = (Window::new(&Settings::default()), Log::default());
    window.consumers.add(consumer(1, 2, 0, &log));
    assert_eq!(window.limit(), 2);
    arrive(&mut window, 0..3);
    assert_eq!((sent(&mut window, 0), delivered(&log)), (vec![], vec![0, 1]));
    assert_eq!(sent(&mut window, 100), [(2, Acknowledgement::PutBack)]);
    window.credit(Some(1));
    window.settle(at(1), Verdict::Accept);
    assert_eq!((sent(&mut window, 100), window.limit()), (vec![(1, Acknowledgement::Accept)], 2));
    window.consumers.remove(1);
    assert_eq!((window.limit(), window.is_idle()), (1, false));
}

#[test]
fn nothing_overtakes_a_requeued_message() {
    let (mut window, log) = (Window::new(&Settings::default()), Log::default());
    window.consumers.add(consumer(1, 1, 0, &log));
    arrive(&mut window, 0..2);
    sent(&mut window, 0);
    window.credit(Some(1));
    window.settle(at(0), Verdict::Requeue);
    assert_eq!(
        sent(&mut window, 0),
        [(0, Acknowledgement::Release), (1, Acknowledgement::PutBack)]
    );
    assert_eq!((delivered(&log), window.limit()), (vec![0], 0));
    window.requeues_stored(window.pending_requeues().unwrap());
    assert_eq!(window.limit(), 1);
}

#[test]
fn a_failover_does_not_deliver_again_what_this_node_has_seen() {
    let (mut window, log) = (Window::new(&Settings::default()), Log::default());
    window.consumers.add(consumer(1, 0, 0, &log));
    arrive(&mut window, 0..3);
    sent(&mut window, 0);
    window.lost_all();
    window.settle(at(0), Verdict::Accept);
    window.settle(at(1), Verdict::Requeue);
    assert_eq!((sent(&mut window, 0), delivered(&log)), (vec![], vec![0, 1, 2]));
    arrive(&mut window, 0..3);
    window.settle(at(2), Verdict::Accept);
    assert_eq!(sent(&mut window, 0), [(0, Acknowledgement::Accept), (2, Acknowledgement::Accept)]);
    assert_eq!(delivered(&log), [1]);
}

#[test]
fn an_acknowledgement_does_not_settle_a_message_that_reuses_the_offset() {
    let mut window = Window::<Recorder>::new(&Settings::default());
    assert!(window.hold(at(0)) && window.hold(at(1)));
    window.lost_all();
    window.settle(at(0), Verdict::Accept);
    for offset in 0..2 {
        assert!(window.hold(Position { origin: (1, 0), ..at(offset) }));
    }
    window.settle(at(1), Verdict::Accept);
    assert_eq!(sent(&mut window, 0), []);
}

#[test]
fn a_rejection_during_a_failover_still_gives_a_dead_letter() {
    let mut window = Window::<Recorder>::new(&Settings::default());
    window.hold(at(0));
    window.lost_all();
    window.settle(at(0), Verdict::Reject);
    arrive(&mut window, 0..1);
    assert_eq!(sent(&mut window, 0), [(0, Acknowledgement::Reject)]);
}

#[test]
fn only_the_active_consumer_gets_messages() {
    let settings = Settings { single_active_consumer: true, ..Settings::default() };
    let (mut window, log) = (Window::new(&settings), Log::default());
    [1, 2].into_iter().for_each(|id| window.consumers.add(consumer(id, 5, 0, &log)));
    assert_eq!(window.limit(), 0);
    window.consumers.activate(Some(2));
    arrive(&mut window, 0..2);
    sent(&mut window, 0);
    assert_eq!(log.take().iter().map(|(id, _)| *id).collect::<Vec<_>>(), [2, 2]);
}
