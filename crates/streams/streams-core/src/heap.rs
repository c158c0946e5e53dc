//! A priority queue by time that breaks ties as Java's `PriorityQueue` does.
//!
//! Punctuators that are due together, and the test driver's records with equal timestamps, then
//! come in the order that they have in Kafka Streams.

pub(crate) struct Heap<T>(Vec<(i64, T)>);

impl<T> Default for Heap<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> Heap<T> {
    pub(crate) fn peek(&self) -> Option<&(i64, T)> {
        self.0.first()
    }

    pub(crate) fn push(&mut self, time: i64, item: T) {
        let mut at = self.0.len();
        self.0.push((time, item));
        while at > 0 && time < self.0[(at - 1) / 2].0 {
            self.0.swap(at, (at - 1) / 2);
            at = (at - 1) / 2;
        }
    }

    pub(crate) fn pop(&mut self) -> Option<(i64, T)> {
        let heap = &mut self.0;
        let first = (!heap.is_empty()).then(|| heap.swap_remove(0));
        let mut at = 0;
        while 2 * at + 1 < heap.len() {
            let left = 2 * at + 1;
            let right_is_less = heap.get(left + 1).is_some_and(|right| right.0 < heap[left].0);
            let child = left + usize::from(right_is_less);
            if heap[at].0 <= heap[child].0 {
                break;
            }
            heap.swap(at, child);
            at = child;
        }
        first
    }
}
