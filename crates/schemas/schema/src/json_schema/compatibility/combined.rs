//! `allOf`, `anyOf` and `oneOf`: parts of one schema are matched with parts of the other.

use super::{Comparison, Findings};
use crate::Error;
use crate::json_schema::shape::{Combined, Rule};

impl Comparison<'_> {
    pub(super) fn combined(
        &mut self,
        reader: &Combined,
        writer: &Combined,
        findings: &mut Findings,
    ) -> Result<(), Error> {
        let (one_read, one_written) = (reader.parts.len() == 1, writer.parts.len() == 1);
        let fits = reader.rule == writer.rule
            || reader.rule == Rule::Any
            || (one_written && (one_read || reader.rule == Rule::One))
            || (one_read && writer.rule == Rule::All);
        if !fits {
            findings.add(self.policy, "COMBINED_TYPE_CHANGED", "");
            return Ok(());
        }
        let (read, written) = (&reader.distinct, &writer.distinct);
        if written.len() < read.len() && reader.rule == Rule::All {
            findings.add(self.policy, "PRODUCT_TYPE_EXTENDED", "");
        } else if written.len() > read.len() && writer.rule != Rule::All {
            findings.add(self.policy, "SUM_TYPE_NARROWED", "");
        }
        let mut fitting = Vec::with_capacity(written.len());
        for written in written {
            let mut places = Vec::new();
            for (at, read) in read.iter().enumerate() {
                if self.reads(*read, *written)? {
                    places.push(at);
                }
            }
            fitting.push(places);
        }
        if matches(&fitting, read.len()) < read.len().min(written.len()) {
            findings.add(self.policy, "COMBINED_TYPE_SUBSCHEMAS_CHANGED", "");
        }
        Ok(())
    }
}

/// The size of a maximum bipartite matching. `fitting` lists, for each item, which of the `count`
/// slots it can take.
fn matches(fitting: &[Vec<usize>], count: usize) -> usize {
    let mut owners: Vec<Option<usize>> = vec![None; count];
    let mut pairs = 0;
    for start in 0..fitting.len() {
        // Searches for an augmenting path to a free slot.
        let mut came_from: Vec<Option<usize>> = vec![None; count];
        let mut queue = vec![start];
        let mut free = None;
        while let (Some(thing), None) = (queue.pop(), free) {
            for &place in &fitting[thing] {
                if came_from[place].is_some() {
                    continue;
                }
                came_from[place] = Some(thing);
                match owners[place] {
                    Some(owner) => queue.push(owner),
                    None => {
                        free = Some(place);
                        break;
                    }
                }
            }
        }
        pairs += usize::from(free.is_some());
        while let Some(place) = free {
            let thing = came_from[place];
            // The item that moves here frees its old slot for its predecessor on the path.
            free = owners.iter().position(|owner| *owner == thing && thing.is_some());
            owners[place] = thing;
        }
    }
    pairs
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn things_move_to_make_room() {
        assert_eq!(matches(&[vec![0, 1], vec![0]], 2), 2);
        assert_eq!(matches(&[vec![0], vec![0, 1], vec![1, 2]], 3), 3);
        assert_eq!(matches(&[vec![0], vec![0], vec![0]], 3), 1);
        assert_eq!(matches(&[vec![], vec![2]], 3), 1);
        assert_eq!(matches(&[vec![0, 1], vec![0, 1], vec![0, 1]], 2), 2);
    }
}
