//! Bipartite matching whose edges are costly, and so are tested only when they are needed.
//!
//! Two versions of a schema mostly have the same parts in the same order. Each item therefore tries
//! its hint and the free slots first, and only an item that fits none of them makes others move.

use std::collections::BTreeSet;

struct Matching<F> {
    fits: F,
    /// The item in each slot.
    owners: Vec<Option<usize>>,
    free: BTreeSet<usize>,
    /// The slot of each item.
    places: Vec<Option<usize>>,
    /// All slots that an item fits, once they were needed.
    fitting: Vec<Option<Vec<usize>>>,
}

/// Whether every item can get a slot of its own, or else every slot an item. `hints` has an entry for
/// each item: the slot that it probably fits. `fits` takes an item and a slot.
pub(super) fn is_complete<E>(
    hints: &[Option<usize>],
    slots: usize,
    fits: impl FnMut(usize, usize) -> Result<bool, E>,
) -> Result<bool, E> {
    let mut matching = Matching {
        fits,
        owners: vec![None; slots],
        free: (0..slots).collect(),
        places: vec![None; hints.len()],
        fitting: vec![None; hints.len()],
    };
    for (item, hint) in hints.iter().enumerate() {
        if let Some(slot) = hint.filter(|slot| matching.free.contains(slot))
            && (matching.fits)(item, slot)?
        {
            matching.place(item, slot);
        }
    }
    let mut spare_items = hints.len().saturating_sub(slots);
    for item in 0..hints.len() {
        if matching.free.is_empty() || matching.places[item].is_some() || matching.add(item)? {
            continue;
        }
        let Some(left) = spare_items.checked_sub(1) else { return Ok(false) };
        spare_items = left;
    }
    Ok(true)
}

impl<E, F: FnMut(usize, usize) -> Result<bool, E>> Matching<F> {
    /// Returns the slot that the item has left.
    fn place(&mut self, item: usize, slot: usize) -> Option<usize> {
        self.free.remove(&slot);
        self.owners[slot] = Some(item);
        self.places[item].replace(slot)
    }

    /// Gives an item a slot, if there is a way.
    fn add(&mut self, item: usize) -> Result<bool, E> {
        let mut next = self.free.first().copied();
        while let Some(slot) = next {
            if (self.fits)(item, slot)? {
                self.place(item, slot);
                return Ok(true);
            }
            next = self.free.range(slot + 1..).next().copied();
        }
        self.augment(item)
    }

    /// Searches for a chain of items that each move to the next one's slot, the last to a free one.
    fn augment(&mut self, start: usize) -> Result<bool, E> {
        let mut came_from: Vec<Option<usize>> = vec![None; self.owners.len()];
        let mut open = vec![start];
        let mut end = None;
        while let (Some(item), None) = (open.pop(), end) {
            self.find_fitting(item)?;
            for &slot in self.fitting[item].iter().flatten() {
                if came_from[slot].is_some() {
                    continue;
                }
                came_from[slot] = Some(item);
                let Some(owner) = self.owners[slot] else {
                    end = Some(slot);
                    break;
                };
                open.push(owner);
            }
        }
        let is_found = end.is_some();
        while let Some(slot) = end {
            end = came_from[slot].and_then(|item| self.place(item, slot));
        }
        Ok(is_found)
    }

    fn find_fitting(&mut self, item: usize) -> Result<(), E> {
        if self.fitting[item].is_none() {
            let mut slots = Vec::new();
            for slot in 0..self.owners.len() {
                if (self.fits)(item, slot)? {
                    slots.push(slot);
                }
            }
            self.fitting[item] = Some(slots);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::is_complete;

    /// The size of a maximum matching of the items from `item` on, by trying all.
    fn largest(fits: &dyn Fn(usize, usize) -> bool, item: usize, free: &[usize]) -> usize {
        if item == 3 {
            return 0;
        }
        let with = free.iter().filter(|slot| fits(item, **slot)).map(|slot| {
            let rest: Vec<usize> = free.iter().copied().filter(|it| it != slot).collect();
            1 + largest(fits, item + 1, &rest)
        });
        with.fold(largest(fits, item + 1, free), usize::max)
    }

    #[test]
    fn every_graph_of_three_items_is_judged_as_by_trying_all() {
        for slots in 0..=4_usize {
            for edges in 0..1_usize << (3 * slots) {
                let fits = |item: usize, slot: usize| (edges >> (item * slots + slot)) & 1 == 1;
                let expected = largest(&fits, 0, &Vec::from_iter(0..slots)) == slots.min(3);
                for hints in [[None; 3], [Some(1), None, Some(0)]] {
                    let found =
                        is_complete(&hints, slots, |item, slot| Ok::<_, ()>(fits(item, slot)));
                    assert_eq!(found, Ok(expected), "{slots} slots, edges {edges:b}");
                }
            }
        }
    }
}
