//! The orders of Java's collections, on which the text of `describe()` depends.

/// Sorts items, which are in the order of their insertion, as a `HashMap` of their names iterates.
pub(super) fn sort_as_hash_map<'a, T>(items: &mut [T], name: impl Fn(&T) -> &'a str) {
    java_compat::sort_by_bucket(items, 16, |item| java_compat::string_hash(name(item)));
}

/// A `TreeSet`: a red-black tree. Kafka Streams changes how its members compare while it inserts
/// them, so their order depends on the shape of the tree.
#[derive(Clone, Default)]
pub(super) struct TreeSet(Option<Box<Entry>>);

#[derive(Clone)]
struct Entry {
    member: usize,
    red: bool,
    children: [TreeSet; 2],
}

impl TreeSet {
    /// `after` tells whether the new member is greater than an existing one.
    pub(super) fn insert(&mut self, member: usize, after: &dyn Fn(usize) -> bool) {
        self.insert_below(member, after);
        self.paint(false);
    }

    pub(super) fn members(&self) -> Vec<usize> {
        let Some(entry) = &self.0 else { return Vec::new() };
        [entry.children[0].members(), vec![entry.member], entry.children[1].members()].concat()
    }

    fn insert_below(&mut self, member: usize, after: &dyn Fn(usize) -> bool) {
        let Some(entry) = &mut self.0 else {
            self.0 = Some(Box::new(Entry { member, red: true, children: Default::default() }));
            return;
        };
        let side = usize::from(after(entry.member));
        entry.children[side].insert_below(member, after);
        let child = entry.children[side].0.as_ref().filter(|child| child.red);
        let Some(red) = child.and_then(|child| child.children.iter().position(Self::is_red)) else {
            return;
        };
        entry.red = true;
        if entry.children[1 - side].is_red() {
            entry.children.iter_mut().for_each(|child| child.paint(false));
            return;
        }
        if red != side {
            entry.children[side].lift(red);
        }
        self.lift(side);
        self.paint(false);
    }

    /// Rotates the child on `side` to the top.
    fn lift(&mut self, side: usize) {
        let Some(mut top) = self.0.take() else { return };
        self.0 = Some(match top.children[side].0.take() {
            Some(mut child) => {
                top.children[side] = std::mem::take(&mut child.children[1 - side]);
                child.children[1 - side] = Self(Some(top));
                child
            }
            None => top,
        });
    }

    fn is_red(&self) -> bool {
        self.0.as_ref().is_some_and(|entry| entry.red)
    }

    fn paint(&mut self, red: bool) {
        self.0.iter_mut().for_each(|entry| entry.red = red);
    }
}
