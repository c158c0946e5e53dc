//! The fields of a record that a reader wants. A [`Payload`](crate::Payload) skips the others.

use bytes::Bytes;
use connector::Value;

/// A wanted value. Text and bytes stay in the record where its format has them as they are.
#[derive(Clone, Debug, PartialEq)]
pub enum Item<'a> {
    Text(&'a str),
    Bytes(&'a [u8]),
    Value(Value),
}

impl Default for Item<'_> {
    #[inline]
    fn default() -> Self {
        Item::Value(Value::Null)
    }
}

impl Item<'_> {
    /// What stands for a struct whose fields have items of their own.
    #[inline]
    pub(crate) fn entered() -> Self {
        Item::Value(Value::Struct(Vec::new()))
    }

    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Item::Value(Value::Null))
    }

    #[inline]
    pub fn is_struct(&self) -> bool {
        matches!(self, Item::Value(Value::Struct(_)))
    }

    #[inline]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Item::Text(text) => Some(text),
            Item::Bytes(_) => None,
            Item::Value(value) => value.as_text(),
        }
    }

    pub fn to_value(&self) -> Value {
        match self {
            Item::Text(text) => Value::text(*text),
            Item::Bytes(bytes) => Value::Bytes(Bytes::copy_from_slice(bytes)),
            Item::Value(value) => value.clone(),
        }
    }
}

/// Gives each wanted value a position among the [`Item`]s of a record. The record itself has the first.
///
/// A path has the position of a field in the record's schema, then that of a field inside it, and so on.
/// A struct on a path has an item too: null, or a struct without fields.
#[derive(Clone, Debug)]
pub struct Projection {
    pub(crate) root: Wanted,
    count: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) item: usize,
    /// The wanted fields of a struct by their positions; `None` wants the value whole.
    pub(crate) fields: Option<Vec<Option<Wanted>>>,
}

impl Projection {
    /// Wants the record as one value.
    pub fn whole() -> Self {
        Projection { root: Wanted { item: 0, fields: None }, count: 1 }
    }

    /// Wants to know whether the record is a struct, and none of its fields yet.
    pub fn of_struct() -> Self {
        Projection { root: Wanted { item: 0, fields: Some(Vec::new()) }, count: 1 }
    }

    /// Wants a field whole, unless a longer path leads through it. Returns the position of its item.
    pub fn take(&mut self, path: &[usize]) -> usize {
        self.wanted(path).item
    }

    /// As [`Projection::take`], for a struct of which only the fields are wanted that are taken.
    pub fn enter(&mut self, path: &[usize]) -> usize {
        let wanted = self.wanted(path);
        wanted.fields.get_or_insert_default();
        wanted.item
    }

    fn wanted(&mut self, path: &[usize]) -> &mut Wanted {
        let mut wanted = &mut self.root;
        for at in path {
            let fields = wanted.fields.get_or_insert_default();
            if fields.len() <= *at {
                fields.resize(at + 1, None);
            }
            wanted = fields[*at].get_or_insert_with(|| {
                self.count += 1;
                Wanted { item: self.count - 1, fields: None }
            });
        }
        wanted
    }

    /// The number of items of a record.
    #[inline]
    pub fn item_count(&self) -> usize {
        self.count
    }
}

impl Wanted {
    /// What is wanted of the field at a position, if the value is not wanted whole.
    #[inline]
    pub(crate) fn field(&self, at: usize) -> Option<&Wanted> {
        self.fields.as_ref()?.get(at)?.as_ref()
    }

    /// Takes the items from a value that was read whole.
    pub(crate) fn pick(&self, value: Value, items: &mut [Item<'_>]) {
        let item = match (value, &self.fields) {
            (Value::Struct(values), Some(fields)) => {
                for (value, wanted) in values.into_iter().zip(fields) {
                    if let Some(wanted) = wanted {
                        wanted.pick(value, items);
                    }
                }
                Item::entered()
            }
            (value, _) => Item::Value(value),
        };
        items[self.item] = item;
    }
}
