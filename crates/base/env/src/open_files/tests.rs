use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Waker};

use rustix::io::Errno;

use super::connections::{Arrival, Connections, IDLE_MIN};
use super::{FileCache, Priority, Slot};

/// Each port is guaranteed two.
const CAPACITY: usize = 64;
const IDLE_MS: u64 = IDLE_MIN.as_millis() as u64;
const KAFKA: (u16, Priority) = (9092, Priority::Kafka);
const HTTP: (u16, Priority) = (8081, Priority::Service);
const AMQP: (u16, Priority) = (5672, Priority::Service);

#[derive(Default)]
struct Node {
    connections: Arc<Connections>,
    /// With their ports, oldest first.
    open: Vec<(u16, Slot)>,
    now_ms: u64,
    is_short: bool,
}

impl Node {
    /// Admits up to `count` connections, and returns how many. Evicted ones close at once.
    fn connect(&mut self, port: (u16, Priority), count: usize, has_traffic: bool) -> usize {
        for admitted in 0..count {
            let Some(slot) = self.try_admit(port) else { return admitted };
            if has_traffic {
                slot.note_traffic_at(self.now_ms);
            }
            self.open.push((port.0, slot));
            self.open.retain(|(_, slot)| !is_evicted(slot));
        }
        count
    }

    fn try_admit(&self, (port, priority): (u16, Priority)) -> Option<Slot> {
        let Self { now_ms, is_short, .. } = *self;
        let port = ([127, 0, 0, 1], port).into();
        self.connections.try_admit(Arrival { port, priority, now_ms, capacity: CAPACITY, is_short })
    }

    fn count(&self, (port, _): (u16, Priority)) -> usize {
        self.open.iter().filter(|(of, _)| *of == port).count()
    }
}

fn is_evicted(slot: &Slot) -> bool {
    slot.poll_evicted(&Context::from_waker(Waker::noop()), super::Direction::Read).is_ready()
}

#[test]
fn a_leak_on_one_port_ends_at_its_fair_share() {
    let mut node = Node::default();
    assert_eq!(node.connect(HTTP, 100, true), CAPACITY);
    assert_eq!(node.connect(AMQP, 100, true), 2, "the guaranteed number");
    node.now_ms = IDLE_MS;
    node.connect(AMQP, 100, true);
    assert_eq!([node.count(HTTP), node.count(AMQP)], [32, 32]);
    node.connect(KAFKA, 100, true);
    assert_eq!(node.count(KAFKA), 21);
    assert_eq!(node.open.len(), CAPACITY);
}

#[test]
fn busy_kafka_connections_give_way_only_to_the_guaranteed_number() {
    let mut node = Node::default();
    node.connect(KAFKA, 100, true);
    node.now_ms = 10 * IDLE_MS;
    node.open.iter().for_each(|(_, slot)| slot.note_traffic_at(node.now_ms));
    assert_eq!(node.connect(HTTP, 100, false), 2);
}

#[test]
fn connections_without_any_traffic_give_way_on_their_own_port() {
    let mut node = Node::default();
    node.connect(KAFKA, 4, true);
    assert_eq!(node.connect(KAFKA, 100, false), CAPACITY - 4);
    node.now_ms = IDLE_MS;
    assert_eq!(node.connect(KAFKA, 100, true), CAPACITY - 4);
}

#[test]
fn the_least_recently_used_connection_is_evicted() {
    let mut node = Node::default();
    node.connect(HTTP, 100, true);
    for (index, (_, slot)) in node.open.iter().enumerate() {
        slot.note_traffic_at(if index == 17 { 1 } else { 2 });
    }
    let _admitted = node.try_admit(KAFKA).unwrap();
    let evicted = node.open.iter().enumerate().filter(|(_, (_, slot))| is_evicted(slot));
    assert_eq!(evicted.map(|(index, _)| index).collect::<Vec<_>>(), [17]);
}

#[test]
fn evicted_connections_that_stay_open_are_bounded() {
    let mut node = Node::default();
    node.connect(HTTP, 100, true);
    let admitted: Vec<_> = std::iter::from_fn(|| node.try_admit(KAFKA)).collect();
    assert_eq!(admitted.len(), 2);
    node.open.retain(|(_, slot)| !is_evicted(slot));
    assert!(node.try_admit(KAFKA).is_some());
}

#[test]
fn only_the_guaranteed_number_gets_in_if_others_have_used_up_the_descriptors() {
    let mut node = Node { is_short: true, ..Node::default() };
    assert_eq!(node.connect(HTTP, 100, true), 2);
}

#[test]
fn opening_a_file_is_retried_after_caches_have_closed_theirs() {
    #[derive(Default)]
    struct Cache(AtomicUsize);
    impl FileCache for Cache {
        fn close_unused(&self) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
    super::raise();
    let cache = Arc::new(Cache::default());
    super::register_cache(Arc::<Cache>::downgrade(&cache));
    let mut errors = [Errno::MFILE, Errno::NFILE, Errno::IO].into_iter();
    let opened = super::retrying(|| errors.next().map_or(Ok(()), |error| Err(error.into())));
    assert_eq!(Errno::from_io_error(&opened.unwrap_err()), Some(Errno::IO));
    assert_eq!(cache.0.load(Ordering::Relaxed), 2);
}
