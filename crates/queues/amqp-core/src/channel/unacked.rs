//! Delivery tags, and the deliveries that wait for an acknowledgement.

use std::collections::BTreeMap;

use crate::{Code, Exception};

#[derive(Debug)]
pub struct Unacked<T> {
    last_tag: u64,
    deliveries: BTreeMap<u64, T>,
}

impl<T> Default for Unacked<T> {
    fn default() -> Self {
        Self { last_tag: 0, deliveries: BTreeMap::new() }
    }
}

impl<T> Unacked<T> {
    pub fn next_tag(&mut self) -> u64 {
        self.last_tag += 1;
        self.last_tag
    }

    /// Keeps a delivery, or takes one back whose acknowledgement was rolled back.
    pub fn insert(&mut self, tag: u64, delivery: T) {
        self.deliveries.insert(tag, delivery);
    }

    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.deliveries.values()
    }

    /// Moves a delivery to `taken`, with `multiple` also all earlier ones. With `multiple`, the tag
    /// 0 means all.
    ///
    /// # Errors
    /// No delivery with this tag waits for an acknowledgement.
    pub fn take(
        &mut self,
        tag: u64,
        multiple: bool,
        taken: &mut Vec<(u64, T)>,
    ) -> Result<(), Exception> {
        if multiple && tag == 0 {
            taken.extend(self.take_all());
            return Ok(());
        }
        let unknown = || Code::PreconditionFailed.because(format!("unknown delivery tag {tag}"));
        let last = self.deliveries.remove(&tag).ok_or_else(unknown)?;
        while multiple
            && let Some(first) = self.deliveries.first_entry().filter(|it| *it.key() < tag)
        {
            taken.push(first.remove_entry());
        }
        taken.push((tag, last));
        Ok(())
    }

    pub fn take_all(&mut self) -> impl Iterator<Item = (u64, T)> + use<T> {
        std::mem::take(&mut self.deliveries).into_iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delivery_is_acknowledged_once() {
        let mut unacked = Unacked::default();
        for _ in 0..6 {
            let tag = unacked.next_tag();
            unacked.insert(tag, ());
        }
        let mut take = |tag, multiple| {
            let mut taken = Vec::new();
            let result = unacked.take(tag, multiple, &mut taken);
            result.map(|()| taken.iter().map(|(tag, ())| *tag).collect::<Vec<_>>()).ok()
        };
        assert_eq!(take(2, false), Some(vec![2]));
        assert_eq!([take(2, true), take(7, true), take(0, false)], [None, None, None]);
        assert_eq!(take(4, true), Some(vec![1, 3, 4]));
        assert_eq!(take(0, true), Some(vec![5, 6]));
    }
}
